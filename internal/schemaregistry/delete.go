package schemaregistry

import (
	"cmp"
	"fmt"
	"slices"
)

// subjectToDeleteFrom returns the subject of the path with all its versions.
func (c *call) subjectToDeleteFrom() (string, []*version, error) {
	subject, err := c.subject(deleteSchemas)
	if err != nil {
		return "", nil, err
	}
	all := c.state.versions(subject, true)
	if len(all) == 0 {
		return "", nil, noSubject(subject)
	}
	return subject, all, nil
}

func deleteSubject(c *call) (any, error) {
	subject, all, err := c.subjectToDeleteFrom()
	if err != nil {
		return nil, err
	}
	live, permanent := withoutDeleted(all), c.flag("permanent")
	switch {
	case !permanent && len(live) == 0:
		return nil, errorf(codeSubjectDeleted, "Subject '%s' was soft deleted. Set permanent=true to delete it permanently", subject)
	case permanent && len(live) > 0:
		return nil, cmp.Or[error](c.checkDeletion(all[:slices.Index(all, live[0])+1], true),
			errorf(codeSubjectNotDeleted, "Subject '%s' was not deleted first before being permanently deleted", subject))
	case permanent:
		return numbersOf(all), c.deletePermanently(all)
	}
	if err := c.checkDeletion(live, false); err != nil {
		return nil, err
	}
	// It names the last of all versions, since it replaces an earlier record of its kind. keeps I5
	c.add(key{Type: deleteSubjectKey, Subject: subject}, deleteSubjectValue{subject, all[len(all)-1].number})
	return numbersOf(live), nil
}

func deleteVersion(c *call) (any, error) {
	number, err := c.versionNumber()
	if err != nil {
		return nil, err
	}
	subject, _, err := c.subjectToDeleteFrom()
	if err != nil {
		return nil, err
	}
	v, permanent := c.state.version(subject, number), c.flag("permanent")
	switch {
	case v == nil:
		return nil, noVersion(number)
	case !permanent && v.deleted:
		return nil, errorf(codeVersionDeleted, "Subject '%s' Version %d was soft deleted. Set permanent=true to delete it permanently",
			subject, v.number)
	case permanent && !v.deleted:
		return nil, cmp.Or[error](c.checkDeletion([]*version{v}, true),
			errorf(codeVersionNotDeleted, "Subject '%s' Version %d was not deleted first before being permanently deleted",
				subject, v.number))
	case permanent:
		return v.number, c.deletePermanently([]*version{v})
	}
	marked := *v
	marked.deleted = true
	c.changes = append(c.changes, marked.change())
	return v.number, c.checkDeletion([]*version{v}, false)
}

// checkDeletion refuses to delete versions of one subject if it is read-only, or if a schema that stays refers to one of them.
func (c *call) checkDeletion(versions []*version, permanent bool) error {
	subject := versions[0].subject
	if isReadOnly(c.state.modeOf(subject)) {
		return readOnlyError(subject)
	}
	return c.checkUnreferenced(versions, permanent)
}

func (c *call) checkUnreferenced(versions []*version, permanent bool) error {
	for _, referrer := range c.state.referrers(versions, permanent) {
		if slices.Contains(versions, referrer) {
			continue
		}
		name := fmt.Sprintf("schema %d", referrer.id)
		if c.may(readSubject, referrer.subject) {
			name = referrer.String()
		}
		return errorf(codeReferenced, "One or more references exist to the schema: %s refers to subject '%s', so delete that first",
			name, versions[0].subject)
	}
	return nil
}

// deletePermanently writes tombstones for versions of one subject. The other records of the subject go with its last version.
func (c *call) deletePermanently(versions []*version) error {
	if err := c.checkDeletion(versions, true); err != nil {
		return err
	}
	subject := versions[0].subject
	c.keepLastID(contextOf(subject))
	for _, v := range versions {
		c.add(v.key(), nil)
	}
	if len(versions) < len(c.state.versions(subject, true)) {
		return nil
	}
	if marked, _ := lookUp(c.state, c.state.deletions, subject); marked {
		c.add(key{Type: deleteSubjectKey, Subject: subject}, nil)
	}
	if _, has := lookUp(c.state, c.state.configs, subject); has {
		c.add(key{Type: configKey, Subject: subject}, nil)
	}
	if _, has := lookUp(c.state, c.state.modes, subject); has {
		c.add(key{Type: modeKey, Subject: subject}, nil)
	}
	return nil
}

// keepLastID precedes the records that may remove the last use of an id. keeps I4
func (c *call) keepLastID(context string) {
	c.add(key{Type: noopKey, Subject: joinName(context, lastIDSubject)}, lastIDValue{c.state.lastID(context)})
}

func deleteContext(c *call) (any, error) {
	context := contextNamed(c.args[0])
	name := joinName(context, "")
	if err := c.require(deleteSchemas, name); err != nil {
		return nil, err
	}
	if len(c.state.subjectsIn(name)) > 0 {
		return nil, errorf(codeContextNotEmpty, "The context '%s' is not empty: delete its subjects permanently first", context)
	}
	if _, exists := lookUp(c.state, c.state.contexts, context); exists {
		c.add(keyOfContext(context), nil)
	}
	return nil, nil
}

// subjectsIn lists the subjects of a context, or the one subject, that a name stands for.
func (s *state) subjectsIn(scope string) []string {
	return sortedKeys(s, s.subjects, func(name string) bool { return isIn(scope, name) })
}

func isIn(scope, name string) bool {
	return name == scope || scope == allContexts || (isContext(scope) && contextOf(name) == contextOf(scope))
}
