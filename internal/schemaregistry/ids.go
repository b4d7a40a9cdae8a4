package schemaregistry

import (
	"cmp"
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// versionsWithID returns the versions that have the id of the path, and that the caller may read.
//
// Each context has its own ids, so a deserializer adds the subject of its topic as a parameter. The id is then looked for under that
// subject in its context, under that subject in the other contexts, and last anywhere in the default context.
func (c *call) versionsWithID() (all []*version, preferred *version, _ error) {
	id, err := strconv.ParseInt(c.args[0], 10, 32)
	if err != nil {
		return nil, nil, errorf(http.StatusNotFound, "HTTP 404 Not Found")
	}
	name := c.state.resolveAlias(c.fullName(c.query.Get("subject")))
	context, subject := splitName(name)
	all = c.state.withID(context, int32(id))
	if subject != "" && !slices.ContainsFunc(all, isUnder(name)) {
		if context != defaultContext {
			all = nil
		} else if elsewhere := c.withIDInOtherContext(subject, int32(id)); elsewhere != nil {
			all = elsewhere
			name = joinName(contextOf(all[0].subject), subject)
		}
	}
	if len(all) == 0 {
		return nil, nil, errorf(codeNoSchema, "Schema %d not found", id)
	}
	if all, err = c.readable(all); err != nil {
		return nil, nil, err
	}
	return all, representative(all, name), nil
}

// representative chooses the version whose subject and number are shown with an id: one of the preferred subject, else one that is
// not deleted, else the last of the first subject. keeps I5
func representative(all []*version, preferred string) *version {
	rank := func(v *version) (n int) {
		if v.subject != preferred {
			n += 2
		}
		if v.deleted {
			n++
		}
		return n
	}
	return slices.MinFunc(all, func(a, b *version) int { return cmp.Or(rank(a)-rank(b), bySubjectLastFirst(a, b)) })
}

func bySubjectLastFirst(a, b *version) int {
	return cmp.Or(cmp.Compare(a.subject, b.subject), cmp.Compare(b.number, a.number))
}

func isUnder(subject string) func(*version) bool {
	return func(v *version) bool { return v.subject == subject }
}

func (c *call) withIDInOtherContext(subject string, id int32) []*version {
	for _, context := range c.state.contextNames()[1:] {
		if all := c.state.withID(context, id); slices.ContainsFunc(all, isUnder(joinName(context, subject))) {
			return all
		}
	}
	return nil
}

// readable leaves out the versions that the caller may not read, and fails if none is left. keeps I8
func (c *call) readable(all []*version) ([]*version, error) {
	some := slices.DeleteFunc(slices.Clone(all), func(v *version) bool { return !c.may(readSubject, v.subject) })
	if len(some) == 0 && c.require(readSubject, all[0].subject) != nil {
		return nil, errorf(codeForbidden, "%s may not read schema %s: that needs DESCRIBE on the topic of one of its subjects, "+
			"or READ on the topic %q", c.session.Principal, c.args[0], Topic)
	}
	return some, nil
}

func schemaByID(c *call) (any, error) {
	_, v, err := c.versionsWithID()
	if err != nil {
		return nil, err
	}
	view, err := c.view(v)
	view.ID = 0
	if c.flag("fetchMaxId") {
		view.MaxID = c.state.lastID(contextOf(v.subject))
	}
	return view, err
}

func textByID(c *call) (any, error) {
	_, v, err := c.versionsWithID()
	if err != nil {
		return nil, err
	}
	view, err := c.view(v)
	return bareText(view.Schema), err
}

// usesOfID returns the last version of each subject that has the id of the path.
func (c *call) usesOfID() ([]*version, error) {
	all, _, err := c.versionsWithID()
	if !c.flag("deleted") {
		all = withoutDeleted(all)
	}
	sameSubject := func(a, b *version) bool { return a.subject == b.subject }
	return slices.CompactFunc(slices.SortedFunc(slices.Values(all), bySubjectLastFirst), sameSubject), err
}

func subjectsByID(c *call) (any, error) {
	uses, err := c.usesOfID()
	var subjects []string
	for _, v := range uses {
		subjects = append(subjects, v.subject)
	}
	return page(c, subjects), err
}

func versionsByID(c *call) (any, error) {
	type use struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	uses, err := c.usesOfID()
	var all []use
	for _, v := range uses {
		all = append(all, use{v.subject, v.number})
	}
	return page(c, all), err
}

// versionsWithGUID returns the versions that have the GUID of the path, and that the caller may read. There may be none.
func (c *call) versionsWithGUID() ([]*version, error) {
	raw, err := hex.DecodeString(strings.ReplaceAll(c.args[0], "-", ""))
	if err != nil || len(raw) != len(guid{}) {
		return nil, nil
	}
	all := c.state.withGUID(guid(raw))
	if len(all) == 0 {
		return nil, nil
	}
	return c.readable(all)
}

func schemaByGUID(c *call) (any, error) {
	all, err := c.versionsWithGUID()
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errorf(codeNoSchema, "Schema %.100s not found", c.args[0])
	}
	view, err := c.view(representative(all, ""))
	view.Subject, view.Version, view.ID = "", 0, 0
	return view, err
}

func idsByGUID(c *call) (any, error) {
	type contextID struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}
	all, err := c.versionsWithGUID()
	ids := map[string]int32{}
	for _, v := range all {
		ids[contextOf(v.subject)] = max(ids[contextOf(v.subject)], v.id)
	}
	list := []contextID{}
	for _, context := range c.state.contextNames() {
		if id, ok := ids[context]; ok {
			list = append(list, contextID{context, id})
		}
	}
	return list, err
}
