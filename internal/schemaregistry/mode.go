package schemaregistry

import (
	"cmp"
	"slices"
	"strings"
)

// The modes of a subject or a context.
const (
	readWrite = "READWRITE"
	readOnly  = "READONLY"
	// readOnlyOverride, as the mode of all contexts, also applies to those with a mode of their own.
	readOnlyOverride = "READONLY_OVERRIDE"
	// importing takes schemas with the ids and versions that they had in another registry.
	importing = "IMPORT"
)

type modeView struct {
	Mode string `json:"mode,omitempty"`
}

func (s *state) modeOf(name string) string {
	if mode, _ := lookUp(s, s.modes, allContexts); mode == readOnlyOverride {
		return mode
	}
	return cmp.Or(inherited(s, s.modes, name), readWrite)
}

func isReadOnly(mode string) bool { return mode != readWrite && mode != importing }

func readOnlyError(name string) error {
	return errorf(codeNotPermitted, "No change is permitted: %s is in read-only mode", describeName(name))
}

func showMode(c *call) (any, error) {
	name, err := c.readableScope()
	if err != nil {
		return nil, err
	}
	if c.flag("defaultToGlobal") {
		return modeView{c.state.modeOf(name)}, nil
	}
	mode, has := lookUp(c.state, c.state.modes, name)
	if !has && name != "" {
		return nil, errorf(codeNoMode, "Subject '%s' does not have subject-level mode configured", name)
	}
	return modeView{cmp.Or(mode, readWrite)}, nil
}

func setMode(c *call) (any, error) {
	name := c.scope()
	var asked modeView
	if err := cmp.Or(c.require(changeMode, name), checkName(name), c.decode(&asked)); err != nil {
		return nil, err
	}
	mode := strings.ToUpper(asked.Mode)
	if !slices.Contains([]string{readWrite, readOnly, readOnlyOverride, importing}, mode) {
		return nil, errorf(codeInvalidMode, "Invalid mode %.40q: expected READWRITE, READONLY or IMPORT", asked.Mode)
	}
	if mode == importing && c.state.modeOf(name) != importing && !c.flag("force") {
		isLive := func(subject string) bool { return c.state.version(subject, latest) != nil }
		if slices.ContainsFunc(c.state.subjectsIn(name), isLive) {
			return nil, errorf(codeNotPermitted, "Cannot import since found existing subjects: set force=true to import beside them")
		}
	}
	c.add(key{Type: modeKey, Subject: name}, modeValue{name, mode})
	return asked, nil
}

// deleteMode with recursive=true also deletes the modes of the subjects in a context.
func deleteMode(c *call) (any, error) {
	name := c.scope()
	if err := c.require(changeMode, name); err != nil {
		return nil, err
	}
	mode, has := lookUp(c.state, c.state.modes, name)
	recursive := c.flag("recursive") && isContext(name)
	if !has && !recursive && name != "" {
		return nil, noSubject(name)
	}
	isMeant := func(other string) bool { return other == name || (recursive && contextOf(other) == contextOf(name)) }
	for _, scope := range sortedKeys(c.state, c.state.modes, isMeant) {
		c.add(key{Type: modeKey, Subject: scope}, nil)
	}
	if name == "" {
		mode = cmp.Or(mode, readWrite)
	}
	return modeView{mode}, nil
}
