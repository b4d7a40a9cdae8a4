package schemaregistry

import (
	"slices"
	"strings"
)

// listedSchemasMax bounds a page of GET /schemas whatever its limit, as in Confluent's registry. keeps I9
const listedSchemasMax = 1000

// subjectsWithPrefix lists the subjects that match the parameter subjectPrefix, and that the caller may read.
func (c *call) subjectsWithPrefix(otherwise string) []string {
	prefix := c.subjectPrefix(otherwise)
	return sortedKeys(c.state, c.state.subjects, func(name string) bool { return hasPrefix(name, prefix) && c.may(readSubject, name) })
}

func (c *call) subjectPrefix(otherwise string) string {
	prefix := c.query.Get("subjectPrefix")
	switch {
	case c.context != "" && !strings.HasPrefix(prefix, ":.") && !strings.HasPrefix(prefix, anyContext):
		return joinName(c.context, prefix)
	case !c.query.Has("subjectPrefix"):
		return otherwise
	}
	return prefix
}

// wanted applies the parameters deleted and deletedOnly to versions.
func (c *call) wanted(all []*version) []*version {
	switch {
	case c.flag("deletedOnly"):
		return slices.DeleteFunc(slices.Clone(all), func(v *version) bool { return !v.deleted })
	case c.flag("deleted"):
		return all
	}
	return withoutDeleted(all)
}

func listSubjects(c *call) (any, error) {
	withDeleted, onlyDeleted := c.flag("deleted"), c.flag("deletedOnly")
	isLeftOut := func(name string) bool {
		isDeleted := c.state.version(name, latest) == nil
		if onlyDeleted {
			return !isDeleted
		}
		return isDeleted && !withDeleted
	}
	return page(c, slices.DeleteFunc(c.subjectsWithPrefix(anyContext), isLeftOut)), nil
}

func listSchemas(c *call) (any, error) {
	if c.query.Has("ruleType") {
		return nil, unsupported("rules")
	}
	subjects := c.subjectsWithPrefix("")
	aliases := map[string][]string{}
	if c.flag("aliases") {
		prefix := c.subjectPrefix("")
		for _, name := range sortedKeys(c.state, c.state.configs, func(name string) bool { return hasPrefix(name, prefix) }) {
			config, _ := lookUp(c.state, c.state.configs, name)
			if target := c.state.resolveAlias(name); config.Alias != "" && c.may(readSubject, target) {
				aliases[target] = append(aliases[target], name)
				subjects = append(subjects, target)
			}
		}
		subjects = union(subjects, nil)
	}
	var all []*version
	for _, subject := range subjects {
		versions := c.wanted(c.state.versions(subject, true))
		if c.flag("latestOnly") && len(versions) > 0 {
			versions = versions[len(versions)-1:]
		}
		all = append(all, versions...)
	}
	views := []schemaView{}
	all = page(c, all)
	for _, v := range all[:min(len(all), listedSchemasMax)] {
		view, err := c.view(v)
		if err != nil {
			return nil, err
		}
		view.Aliases = aliases[v.subject]
		views = append(views, view)
	}
	return &schemaList{views, c.query.Has("format")}, nil
}

func listVersions(c *call) (any, error) {
	subject, err := c.subject(readSubject)
	if err != nil {
		return nil, err
	}
	if len(c.state.versions(subject, c.flag("deleted") || c.flag("deletedOnly"))) == 0 {
		return nil, noSubject(subject)
	}
	return page(c, numbersOf(c.wanted(c.state.versions(subject, true)))), nil
}

func numbersOf(versions []*version) (numbers []int32) {
	for _, v := range versions {
		numbers = append(numbers, v.number)
	}
	return numbers
}

// inAnyContext returns the full names under which a subject is looked for. A name without a context also finds the subject in the
// other contexts, so that an application need not know its context.
func (c *call) inAnyContext(name string) []string {
	if contextOf(name) != defaultContext {
		return []string{name}
	}
	var names []string
	for _, context := range c.state.contextNames() {
		names = append(names, joinName(context, name))
	}
	return names
}

// namedVersion returns the version of the path.
func (c *call) namedVersion(withDeleted bool) (*version, error) {
	subject, err := c.subject(readSubject)
	if err != nil {
		return nil, err
	}
	number, err := c.versionNumber()
	if err != nil {
		return nil, err
	}
	for _, name := range c.inAnyContext(subject) {
		if v := c.state.version(name, number); v != nil && (withDeleted || !v.deleted) {
			return v, nil
		}
	}
	if len(c.state.versions(subject, withDeleted)) == 0 {
		return nil, noSubject(subject)
	}
	return nil, noVersion(number)
}

func showVersion(c *call) (any, error) {
	v, err := c.namedVersion(c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	return c.view(v)
}

func showText(c *call) (any, error) {
	v, err := c.namedVersion(c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	view, err := c.view(v)
	return bareText(view.Schema), err
}

func listReferrers(c *call) (any, error) {
	v, err := c.namedVersion(true)
	if err != nil {
		return nil, err
	}
	var ids []int32
	for _, referrer := range c.state.referrers([]*version{v}, c.flag("deleted")) {
		ids = append(ids, referrer.id)
	}
	slices.Sort(ids)
	return page(c, slices.Compact(ids)), nil
}

// versionByMetadata returns the last version that has the properties of the parameters key and value.
func versionByMetadata(c *call) (any, error) {
	subject, err := c.subject(readSubject)
	if err != nil {
		return nil, err
	}
	keys, values := c.query["key"], c.query["value"]
	matches := func(v *version) bool {
		for i := range min(len(keys), len(values)) {
			if v.metadata.property(keys[i]) != values[i] {
				return false
			}
		}
		return v.metadata != nil
	}
	for _, v := range slices.Backward(c.state.versions(subject, c.flag("deleted"))) {
		if matches(v) {
			return c.view(v)
		}
	}
	return nil, c.notFoundUnder(subject)
}

func (c *call) notFoundUnder(subject string) error {
	if len(c.state.versions(subject, c.flag("deleted"))) == 0 {
		return noSubject(subject)
	}
	return errorf(codeNoSchema, "Schema not found")
}

// lookUpSchema returns the version of a subject that has a schema.
func lookUpSchema(c *call) (any, error) {
	subject, err := c.subject(readSubject)
	if err != nil {
		return nil, err
	}
	r, err := c.decodeSchema()
	if err != nil {
		return nil, err
	}
	for _, name := range c.inAnyContext(subject) {
		if r.isEmpty() || (name != subject && len(c.state.versions(name, c.flag("deleted"))) == 0) {
			continue
		}
		if v, err := c.findUnder(name, c.state.configOf(subject), r); v != nil {
			view, err := c.view(v)
			view.Timestamp, view.Deleted = 0, nil
			return view, err
		} else if err != nil && name == subject { // in another context, its references need not exist
			return nil, err
		}
	}
	return nil, c.notFoundUnder(subject)
}

// findUnder looks for a schema with the metadata of the request, and then with what a registration would inherit.
func (c *call) findUnder(subject string, config subjectConfig, r schemaRequest) (*version, error) {
	n, err := c.candidateOf(subject, config, r)
	if err != nil {
		return nil, err
	}
	versions := c.state.versions(subject, c.flag("deleted"))
	if v, err := c.findAmong(versions, n); err != nil || v != nil {
		return v, err
	}
	c.inherit(n)
	return c.findAmong(versions, n)
}

func listContexts(c *call) (any, error) {
	prefix := c.query.Get("contextPrefix")
	return page(c, slices.DeleteFunc(c.state.contextNames(), func(name string) bool { return !strings.HasPrefix(name, prefix) })), nil
}
