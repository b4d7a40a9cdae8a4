package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/serde"
)

// subjectPageMax bounds a page of subjects, each of which costs two requests to the registry.
const subjectPageMax = 200

// A subjectList says in Registry which one it is of: "built-in", "external" or "none".
type subjectList struct {
	Registry string                 `json:"registry"`
	Total    int                    `json:"total"`
	Subjects []serde.SubjectSummary `json:"subjects"`
}

// searchSubjects applies the ACLs of the built-in registry to an external one too, since the console asks that with its own login.
// keeps I3
func searchSubjects(c *call) (any, error) {
	offset, limit := int(c.number("offset", 0, 0, math.MaxInt32)), int(c.number("limit", 50, 1, subjectPageMax))
	if c.invalid != nil {
		return nil, c.invalid
	}
	registry := c.callersRegistry()
	if registry == nil {
		return subjectList{Registry: "none", Subjects: []serde.SubjectSummary{}}, nil
	}
	subjects, err := registry.Subjects(c.ctx)
	if err != nil {
		return nil, unavailable("%v", err)
	}
	matches := c.searched()
	subjects = slices.DeleteFunc(subjects, func(s string) bool { return !matches(s) || !schemaregistry.MayRead(c.session, s) })
	list := subjectList{Registry: "external", Total: len(subjects)}
	if registry.IsBuiltIn() {
		list.Registry = "built-in"
	}
	subjects = subjects[min(offset, len(subjects)):]
	if list.Subjects, err = registry.Summarize(c.ctx, subjects[:min(limit, len(subjects))]); err != nil {
		return nil, unavailable("%v", err)
	}
	return list, nil
}

// subject returns the subject of the parameter name, if the caller may read it. A path could not hold every name. keeps I3
func (c *call) subject() (string, *serde.Registry, error) {
	name := c.query.Get("name")
	if !schemaregistry.MayRead(c.session, name) {
		return "", nil, Errorf(http.StatusForbidden,
			"%s may not read subject %.200q: that needs Describe on its topic, or Read on topic %s",
			c.session.Principal, name, schemaregistry.Topic)
	}
	if name == "" || name == "." || name == ".." {
		return "", nil, badRequest("name=%q: expected a subject", name)
	}
	registry := c.callersRegistry()
	if registry == nil {
		return "", nil, errNoRegistry
	}
	return name, registry, c.invalid
}

func describeSubject(c *call) (any, error) {
	version := int(c.number("version", -1, 1, math.MaxInt32))
	name, registry, err := c.subject()
	if err != nil {
		return nil, err
	}
	v, err := registry.DescribeVersion(c.ctx, name, version)
	if err != nil {
		return nil, registryFailure(err)
	}
	v.Schema = serde.Readable(v.Schema)
	page := subjectPage{SubjectVersion: v, Allowed: []string{}}
	if registry.IsBuiltIn() {
		page.Allowed = append(page.Allowed, schemaregistry.MayChange(c.session, name)...)
		page.ValidatedTopics = c.topicsThatValidate(name)
	}
	if m := topicSubject().FindStringSubmatch(name); m != nil && c.node.Image().Topic(m[1]) != nil && c.seesTopic(m[1]) {
		page.Topic = m[1]
	}
	return page, nil
}

type subjectPage struct {
	serde.SubjectVersion
	Topic   string   `json:"topic,omitempty"` // after which the subject is named, if that exists
	Allowed []string `json:"allowed"`
	// ValidatedTopics may check their records by this subject.
	ValidatedTopics []string `json:"validatedTopics,omitempty"`
}

// ownSubjectsPatience keeps a registry that is down from delaying a topic's produce form.
const ownSubjectsPatience = 2 * time.Second

// listOwnSubjects lists the subjects that are named after a topic's keys and values, as far as the registry answers.
func listOwnSubjects(c *call) (any, error) {
	t, err := c.topic()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(c.ctx, ownSubjectsPatience)
	defer cancel()
	registry := c.callersRegistry()
	isAbsent := func(subject string) bool { return !registry.HasSubject(ctx, subject) }
	own := map[string][]string{"subjects": slices.DeleteFunc([]string{t.Name + "-key", t.Name + "-value"}, isAbsent)}
	if warnings := c.warningsOf(c.demandsOf(t.Name)); warnings != nil {
		own["warnings"] = warnings
	}
	return own, nil
}

// compareVersions returns the hunks of a unified diff.
func compareVersions(c *call) (any, error) {
	versions := [2]int64{c.number("from", 0, 1, math.MaxInt32), c.number("to", -1, 1, math.MaxInt32)}
	name, registry, err := c.subject()
	if err != nil {
		return nil, err
	}
	if versions[0] == 0 {
		return nil, badRequest("from is missing: expected the number of a version")
	}
	api, err := registry.Client()
	if err != nil {
		return nil, registryFailure(err)
	}
	var texts [2][]byte
	for i, version := range versions {
		s, err := api.SchemaByVersion(c.ctx, name, int(version))
		if err != nil {
			return nil, registryFailure(err)
		}
		texts[i] = comparedText(serde.VersionOf(s))
	}
	_, hunks, differs := strings.Cut(string(diff.Diff("from", texts[0], "to", texts[1])), "\n@@")
	if differs {
		hunks = "@@" + hunks
	}
	return map[string]string{"diff": hunks}, nil
}

// comparedText includes the references, because two versions may differ in those alone.
func comparedText(v serde.SubjectVersion) (text []byte) {
	for _, r := range v.References {
		text = fmt.Appendf(text, "// reference %q: subject %q, version %d\n", r.Name, r.Subject, r.Version)
	}
	return append(text, serde.Readable(v.Schema)...)
}

// registryFailure converts an error of package sr. A refusal of the console's own login must not sign the user out.
func registryFailure(err error) error {
	if failure, failed := errors.AsType[*url.Error](err); failed {
		return unavailable("the schema registry does not answer: %v", failure.Err)
	}
	refusal, refused := errors.AsType[*sr.ResponseError](err)
	if !refused {
		return unavailable("%.300v", err)
	}
	message := cmp.Or(refusal.Message, http.StatusText(refusal.StatusCode))
	if refusal.StatusCode == http.StatusNotFound || refusal.StatusCode == http.StatusForbidden {
		return Errorf(refusal.StatusCode, "%.500s", message)
	}
	return unavailable("the schema registry answers with HTTP status %d: %.500s", refusal.StatusCode, message)
}
