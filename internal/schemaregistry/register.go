package schemaregistry

import (
	"errors"
	"math"
)

// register adds a version to a subject, unless the subject has the schema already.
func register(c *call) (any, error) {
	subject, err := c.subject(registerSchemas)
	if err != nil {
		return nil, err
	}
	if subject == "" || subject == allContexts {
		return nil, errorf(codeInvalidSubject, "The subject %q is not valid: it names a context", c.args[0])
	}
	if err := checkName(subject); err != nil {
		return nil, err
	}
	r, err := c.decodeSchema()
	if err != nil {
		return nil, err
	}
	n, err := c.candidateOf(subject, r)
	if err != nil {
		return nil, err
	}
	v, err := c.registered(n, r)
	if err == nil && v == nil {
		v, err = c.addVersion(n, r)
	}
	if err != nil {
		return nil, err
	}
	view, err := c.view(v)
	view.Subject, view.Timestamp, view.Deleted = "", 0, nil
	return view, err
}

// registered returns the version that already is what a request asks for, or nil.
func (c *call) registered(n *candidate, r schemaRequest) (*version, error) {
	var eligible []*version
	live := c.state.versions(n.subject, false)
	for i, v := range live {
		isWanted := r.Version == 0 || r.Version == v.number || (r.Version == latest && i == len(live)-1)
		if isWanted && (!r.namesID() || *r.ID == v.id) {
			eligible = append(eligible, v)
		}
	}
	return c.findAmong(eligible, n)
}

func (c *call) addVersion(n *candidate, r schemaRequest) (*version, error) {
	mode := c.state.modeOf(n.subject)
	if err := checkRegistration(mode, n.subject, r); err != nil {
		return nil, err
	}
	v := &version{content: n.content, subject: n.subject}
	var err error
	if mode == importing {
		err = c.prepareImport(v, r)
	} else {
		err = c.prepareNext(v, n, r)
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
	case mode == importing && !r.namesID():
		return errorf(codeNotPermitted, "Subject %s is not in read-write mode: while its mode is IMPORT, a schema needs an id", subject)
	case mode != importing && r.namesID():
		return errorf(codeNotPermitted, "Subject %s is not in import mode: leave out the id, or set the mode to IMPORT", subject)
	}
	return nil
}

// prepareNext checks a new schema, and gives it the next version and an id.
func (c *call) prepareNext(v *version, n *candidate, r schemaRequest) (err error) {
	if err := c.validate(n); err != nil {
		return err
	}
	if v.number, err = c.nextVersion(v.subject); err != nil {
		return err
	}
	if r.Version > 0 && r.Version != v.number {
		return errorf(codeInvalidSchema, "Version is not one more than previous version: the next version is %d", v.number)
	}
	if previous := c.state.version(v.subject, latest); previous != nil && previous.ruleSet != nil {
		return unsupported("rules, and a new version would lose those of " + previous.String())
	}
	problems, err := c.checkCompatibility(n, c.state.versions(v.subject, false))
	if err != nil {
		return err
	}
	if len(problems) > 0 {
		return incompatibleError(n, problems)
	}
	if r.Version != 0 || v.metadata.property(versionProperty) != "" {
		v.metadata = withVersion(v.metadata, v.number)
	}
	v.id, err = c.idFor(v)
	return err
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
			id = other.id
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

// prepareImport takes the id and the version from the request. It replaces no other schema.
func (c *call) prepareImport(v *version, r schemaRequest) (err error) {
	v.id, v.number = *r.ID, r.Version
	if v.id == 0 {
		return invalidSchema(errors.New("its id must be at least 1"))
	}
	if v.number <= 0 {
		if v.number, err = c.nextVersion(v.subject); err != nil {
			return err
		}
	}
	for _, other := range c.state.withID(contextOf(v.subject), v.id) {
		if !other.equal(&v.content) {
			return errorf(codeNotPermitted, "Overwrite new schema with id %d is not permitted: the id belongs to another schema. "+
				"If that schema is softly deleted, delete it permanently first", v.id)
		}
	}
	if other := c.state.version(v.subject, v.number); other != nil && other.id != v.id {
		return errorf(codeNotPermitted, "The import would replace %v, which has id %d: delete that permanently first", other, other.id)
	}
	return nil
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
