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
	// readOnlyOverride acts as readOnly. Despite its name, Confluent's registry lets a nearer mode win over it.
	readOnlyOverride = "READONLY_OVERRIDE"
	// importing takes schemas with the ids and versions that they had in another registry.
	importing = "IMPORT"
	// forwarding is for all contexts only. Like IMPORT, it takes only schemas that come with an id.
	forwarding = "FORWARD"
)

type modeView struct {
	Mode string `json:"mode,omitempty"`
}

func (s *state) modeOf(name string) string {
	return cmp.Or(inherited(s, s.modes, name), readWrite)
}

func isReadOnly(mode string) bool {
	return mode != readWrite && mode != importing && mode != forwarding
}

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
	if !has && !hasDefaults(name) {
		return nil, errorf(codeNoMode, "Subject '%s' does not have subject-level mode configured", name)
	}
	return modeView{cmp.Or(mode, readWrite)}, nil
}

// setMode deletes the mode if the request's is null.
func setMode(c *call) (any, error) {
	name := c.scope()
	var asked struct {
		Mode *string `json:"mode"`
	}
	if err := cmp.Or(c.require(changeMode, name), c.decode(&asked)); err != nil {
		return nil, err
	}
	if asked.Mode == nil {
		c.add(key{Type: modeKey, Subject: name}, nil)
		return asked, checkName(name)
	}
	mode := strings.ToUpper(*asked.Mode)
	if mode == forwarding && name != allContexts {
		return nil, errorf(codeInvalidMode, "Forward mode only supported on global level")
	}
	if err := checkName(name); err != nil {
		return nil, err
	}
	if !slices.Contains([]string{readWrite, readOnly, readOnlyOverride, importing, forwarding}, mode) {
		return nil, errorf(codeInvalidMode, "Invalid mode %.40q: expected READWRITE, READONLY or IMPORT", *asked.Mode)
	}
	if mode == importing && c.state.modeOf(name) != importing && !c.flag("force") {
		if err := c.clearForImport(name); err != nil {
			return nil, err
		}
	}
	c.add(key{Type: modeKey, Subject: name}, modeValue{name, mode})
	return asked, nil
}

// clearForImport frees the ids and versions of a subject or a context, all of whose versions must be softly deleted.
func (c *call) clearForImport(scope string) error {
	isLive := func(subject string) bool { return c.state.version(subject, latest) != nil }
	if slices.ContainsFunc(c.state.subjectsIn(cmp.Or(scope, allContexts)), isLive) { // the default context answers for all
		return errorf(codeNotPermitted, "Cannot import since found existing subjects: set force=true to import beside them")
	}
	if c.state.isReferredToFromOutside(scope) {
		return errorf(codeReferenced, "One or more references exist to the deleted schemas of %s: set force=true to import beside them",
			describeName(scope))
	}
	kept := map[string]bool{}
	for _, subject := range c.state.subjectsIn(scope) {
		if context := contextOf(subject); !kept[context] {
			kept[context] = true
			c.keepLastID(context)
		}
		for _, v := range c.state.versions(subject, true) {
			c.add(v.key(), nil)
		}
	}
	return nil
}

func (s *state) isReferredToFromOutside(scope string) bool {
	for _, subject := range sortedKeys(s, s.subjects, func(name string) bool { return !isIn(scope, name) }) {
		for _, v := range s.versions(subject, true) {
			for _, ref := range v.references {
				if target := s.referredTo(subject, ref); target != nil && isIn(scope, target.subject) {
					return true
				}
			}
		}
	}
	return false
}

// deleteMode with recursive=true also deletes the modes of the subjects in a context.
func deleteMode(c *call) (any, error) {
	name := c.scope()
	if err := c.require(changeMode, name); err != nil {
		return nil, err
	}
	mode, has := lookUp(c.state, c.state.modes, name)
	recursive := c.flag("recursive")
	if !has && !recursive && !hasDefaults(name) {
		return nil, noSubject(name)
	}
	isMeant := func(other string) bool {
		return other == name || (recursive && isContext(name) && contextOf(other) == contextOf(name))
	}
	for _, scope := range sortedKeys(c.state, c.state.modes, isMeant) {
		c.add(key{Type: modeKey, Subject: scope}, nil)
	}
	if hasDefaults(name) {
		mode = cmp.Or(mode, readWrite)
	}
	return modeView{mode}, nil
}
