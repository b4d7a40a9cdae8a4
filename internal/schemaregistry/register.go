package schemaregistry

import (
	"errors"
	"math"
	"slices"
)

// register adds a version to a subject, unless the subject has the schema already.
func register(c *call) (any, error) {
	subject, err := c.subject(registerSchemas)
	if err != nil {
		return nil, err
	}
	if err := checkSubject(subject); err != nil {
		return nil, err
	}
	r, err := c.decodeSchema()
	if err != nil {
		return nil, err
	}
	v, err := c.findOrAdd(subject, r)
	if err != nil {
		return nil, err
	}
	view, err := c.view(v)
	view.Subject, view.Timestamp, view.Deleted = "", 0, nil
	return view, err
}

func checkSubject(subject string) error {
	if subject == "" || subject == allContexts {
		return errorf(codeInvalidSubject, "The subject %q is not valid: it names a context", subject)
	}
	return checkName(subject)
}

// findOrAdd looks for the schema twice: as the request has it, which succeeds in every mode, and with the metadata of a new version.
func (c *call) findOrAdd(subject string, r schemaRequest) (*version, error) {
	refusal := checkRegistration(c.state.modeOf(subject), subject, r)
	config := c.state.configOf(subject)
	isComplete := !r.isEmpty() && !config.addsMetadata()
	if refusal != nil && !isComplete {
		return nil, refusal
	}
	n, err := c.candidateOf(subject, config, r)
	if err != nil {
		return nil, err
	}
	if isComplete {
		if v, err := c.registered(n, r); err != nil || v != nil {
			return v, err
		}
	}
	if refusal != nil {
		return nil, refusal
	}
	if err := c.completeMetadata(n, r); err != nil {
		return nil, err
	}
	if v, err := c.registered(n, r); err != nil || v != nil {
		return v, err
	}
	return c.addVersion(n, r)
}

// registered returns the version that already is what a request asks for, or nil. Outside an import, a request that names a
// version asks for a new one.
func (c *call) registered(n *candidate, r schemaRequest) (*version, error) {
	live := c.state.versions(n.subject, false)
	if r.Version == latest && len(live) > 0 {
		live = live[len(live)-1:]
	}
	if r.namesID() {
		isOther := func(v *version) bool { return v.id != *r.ID || (r.Version > 0 && v.number != r.Version) }
		live = slices.DeleteFunc(slices.Clone(live), isOther)
	} else if r.Version > 0 {
		return nil, nil
	}
	return c.findAmong(live, n)
}

func (c *call) addVersion(n *candidate, r schemaRequest) (v *version, err error) {
	if r.namesID() {
		v, err = c.imported(n, r)
	} else {
		v, err = c.next(n, r)
	}
	if err != nil {
		return nil, err
	}
	v.guid = v.sum()
	context := contextOf(v.subject)
	if _, known := lookUp(c.state, c.state.contexts, context); !known && context != defaultContext {
		c.add(keyOfContext(context), contextValue{defaultTenant, context})
	}
	c.changes = append(c.changes, v.change())
	c.removeDeletedTwins(v)
	return v, nil
}

func checkRegistration(mode, subject string, r schemaRequest) error {
	switch {
	case isReadOnly(mode):
		return readOnlyError(subject)
	case mode != readWrite && !r.namesID():
		return errorf(codeNotPermitted, "Subject %s is not in read-write mode: while its mode is %s, a schema needs an id", subject, mode)
	case mode == readWrite && r.namesID():
		return errorf(codeNotPermitted, "Subject %s is not in import mode: leave out the id, or set the mode to IMPORT", subject)
	}
	return nil
}

// completeMetadata gives a candidate the metadata that it would have as the subject's next version. An import keeps its own.
func (c *call) completeMetadata(n *candidate, r schemaRequest) error {
	if r.namesID() {
		return nil
	}
	c.inherit(n)
	if r.Version == 0 && n.metadata.property(versionProperty) == "" {
		return nil
	}
	number, err := c.nextVersion(n.subject)
	n.metadata = withVersion(n.metadata, number)
	return err
}

// next checks a new schema, and gives it the next version and an id.
func (c *call) next(n *candidate, r schemaRequest) (v *version, err error) {
	if err := c.validate(n); err != nil {
		return nil, err
	}
	v = &version{content: n.content, subject: n.subject}
	if v.number, err = c.nextVersion(v.subject); err != nil {
		return nil, err
	}
	if previous := c.state.version(v.subject, latest); previous != nil && previous.ruleSet != nil {
		return nil, unsupported("rules, and a new version would lose those of " + previous.String())
	}
	problems, err := c.checkCompatibility(n, c.state.versions(v.subject, false))
	if err != nil {
		return nil, err
	}
	if len(problems) > 0 {
		return nil, incompatibleError(n, problems)
	}
	if r.Version > 0 && r.Version != v.number {
		return nil, errorf(codeInvalidSchema, "Version is not one more than previous version: the next version is %d", v.number)
	}
	v.id, err = c.idFor(v)
	return v, err
}

func (c *call) nextVersion(subject string) (int32, error) {
	next := c.state.nextVersion(subject)
	if next > math.MaxInt32 {
		return 0, errorf(codeNotPermitted, "Subject %s has reached the highest version", subject)
	}
	return int32(next), nil
}

// idFor returns the id that the version's content has in its context, or else a new one. keeps I4
func (c *call) idFor(v *version) (int32, error) {
	context := contextOf(v.subject)
	var id int32
	for _, other := range c.state.withGUID(v.sum()) {
		if contextOf(other.subject) == context && other.equal(&v.content) {
			id = max(id, other.id) // an import may have given it several
		}
	}
	if id != 0 {
		return id, nil
	}
	last := c.state.lastID(context)
	if last == math.MaxInt32 {
		return 0, errorf(codeNotPermitted, "The context '%s' has reached the highest id", context)
	}
	return last + 1, nil
}

// imported takes the id and the version from the request. It replaces the version of that number, unless that would change what
// another id stands for.
func (c *call) imported(n *candidate, r schemaRequest) (v *version, err error) {
	v = &version{content: n.content, subject: n.subject, id: *r.ID, number: r.Version}
	if v.id == 0 {
		return nil, invalidSchema(errors.New("its id must be at least 1"))
	}
	if v.number <= 0 {
		if v.number, err = c.nextVersion(v.subject); err != nil {
			return nil, err
		}
	}
	for _, other := range c.state.withID(contextOf(v.subject), v.id) {
		if !other.equal(&v.content) {
			return nil, errorf(codeNotPermitted, "Overwrite new schema with id %d is not permitted: the id belongs to another schema. "+
				"If that schema is softly deleted, delete it permanently first", v.id)
		}
	}
	replaced := c.state.version(v.subject, v.number)
	if replaced == nil || replaced.id == v.id {
		return v, nil
	}
	c.keepLastID(contextOf(v.subject))
	if replaced.equal(&v.content) {
		return v, nil
	}
	if slices.ContainsFunc(v.references, func(ref reference) bool { return c.state.referredTo(v.subject, ref) == replaced }) {
		return nil, invalidSchema(errors.New("it refers to the version that it would replace"))
	}
	return v, c.checkUnreferenced([]*version{replaced}, true)
}

// removeDeletedTwins removes the earlier versions of a subject that have the new version's id and are softly deleted, as Confluent's
// registry does. A version that another schema refers to stays.
func (c *call) removeDeletedTwins(v *version) {
	for _, old := range c.state.versions(v.subject, true) {
		if old.deleted && old.id == v.id && old.number < v.number && len(c.state.referrers([]*version{old}, true)) == 0 {
			c.add(old.key(), nil)
		}
	}
}
