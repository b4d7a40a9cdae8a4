package schemaregistry

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/serde/schema"
)

const (
	defaultLevel = "BACKWARD"
	transitive   = "_TRANSITIVE"
	lenient      = "LENIENT"
	// problemsMax bounds the incompatibilities in a response.
	problemsMax = 50
)

var levels = []string{"NONE", "BACKWARD", "FORWARD", "FULL", "BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE"}

func directionsOf(level string) []schema.Direction {
	switch strings.TrimSuffix(level, transitive) {
	case "NONE":
		return nil
	case "FORWARD":
		return []schema.Direction{schema.Forward}
	case "FULL":
		return []schema.Direction{schema.Forward, schema.Backward}
	}
	return []schema.Direction{schema.Backward}
}

// A problem is an incompatibility of a new schema with an earlier version.
type problem struct {
	schema.Incompatibility
	earlier   *version // nil if the schema conflicts with its own metadata
	direction schema.Direction
}

// String says which reader breaks, where, and what would help.
func (p problem) String() string {
	if p.Code == reservedFieldCode {
		return fmt.Sprintf("The config has validateFields, and %s. To make the change compatible, %s.", p.Problem, p.Remedy)
	}
	who := fmt.Sprintf("A reader with the new schema cannot read data that was written with version %d", p.earlier.number)
	if p.direction == schema.Forward {
		who = fmt.Sprintf("A reader with version %d cannot read data that is written with the new schema", p.earlier.number)
	}
	return fmt.Sprintf("%s: %s. To make the change compatible, %s.", who, p.Problem, p.Remedy)
}

// checkCompatibility compares a candidate with earlier versions, as its subject's level demands. It returns the problems with the
// last version that has any.
func (c *call) checkCompatibility(n *candidate, earlier []*version) ([]problem, error) {
	level := n.config.Level
	if group := n.config.Group; group != "" {
		inOtherGroup := func(v *version) bool { return v.metadata.property(group) != n.metadata.property(group) }
		earlier = slices.DeleteFunc(slices.Clone(earlier), inOtherGroup)
	}
	if len(earlier) > 1 && !strings.HasSuffix(level, transitive) {
		earlier = earlier[len(earlier)-1:]
	}
	if problems := checkReservedFields(n, earlier); len(problems) > 0 || len(directionsOf(level)) == 0 {
		return problems[:min(len(problems), problemsMax)], nil
	}
	for _, v := range slices.Backward(earlier) {
		if problems, err := c.compare(n, v); err != nil || len(problems) > 0 {
			return problems[:min(len(problems), problemsMax)], err
		}
	}
	return nil, nil
}

// A lenientSchema is one of a language that has a second, lenient set of rules.
type lenientSchema interface {
	CompareLeniently(earlier schema.Schema, d schema.Direction, b *schema.Budget) ([]schema.Incompatibility, error)
}

func (c *call) compare(n *candidate, v *version) (problems []problem, _ error) {
	directions := directionsOf(n.config.Level)
	if v.language != n.language {
		return []problem{{schema.Incompatibility{
			Code:    "SCHEMA_TYPE_CHANGED",
			Problem: fmt.Sprintf("they are of a different schema type, %s and %s", n.language, v.language),
			Remedy:  "keep the schemaType " + v.language + ", or use another subject",
		}, v, directions[0]}}, nil
	}
	earlier, err := c.parseStored(v)
	if err != nil {
		return nil, err
	}
	compare := n.parsed.Compare
	if s, ok := n.parsed.(lenientSchema); ok && n.config.Policy == lenient {
		compare = s.CompareLeniently
	}
	for _, d := range directions {
		found, err := compare(earlier, d, c.budget)
		if err != nil {
			return nil, tooCostly()
		}
		for _, i := range found {
			problems = append(problems, problem{i, v, d})
		}
	}
	return problems, nil
}

// messages returns the problems in the shape of Confluent's messages, which tools search for the errorType and the earlier version.
func messages(n *candidate, problems []problem) []string {
	all := []string{}
	for _, p := range problems {
		all = append(all, fmt.Sprintf("{errorType:'%s', description:'%v', additionalInfo:'%s'}", p.Code, p, p.Path))
	}
	if len(problems) == 0 {
		return all
	}
	if earlier := problems[0].earlier; earlier != nil {
		all = append(all, fmt.Sprintf("{oldSchemaVersion: %d}", earlier.number), fmt.Sprintf("{oldSchema: '%.2000s'}", earlier.text))
	}
	return append(all, fmt.Sprintf("{validateFields: '%t', compatibility: '%s'}", isTrue(n.config.ValidateFields), n.config.Level))
}

// incompatibleError begins with the words that clients match.
func incompatibleError(n *candidate, problems []problem) error {
	e := errorf(codeIncompatible, "Schema being registered is incompatible with an earlier schema for subject \"%s\", details: [%s]",
		n.subject, strings.Join(messages(n, problems), ", "))
	e.problems = problems
	return e
}

// A compatibilityResult has messages only if the request asks for them.
type compatibilityResult struct {
	Compatible bool     `json:"is_compatible"`
	Messages   []string `json:"messages,omitzero"`
}

// testCompatibility tests a schema against one version, or against those that a registration would compare it with.
// With verbose=true, the messages are in Confluent's shape. With explain=true, which only Quire has, they are plain sentences.
func testCompatibility(c *call) (any, error) {
	subject, err := c.subject(readSubject)
	if err != nil {
		return nil, err
	}
	r, err := c.decodeSchema()
	if err != nil {
		return nil, err
	}
	if c.flag("explain") && len(c.args) == 1 {
		return c.tryRegistration(subject, r)
	}
	earlier, err := c.versionsToTest(subject)
	if err != nil {
		return nil, err
	}
	n, err := c.candidateToTest(subject, r)
	if e, ok := errors.AsType[*Error](err); ok && e.Code == codeInvalidSchema && c.flag("verbose") {
		return compatibilityResult{Messages: []string{e.Message}}, nil
	} else if err != nil {
		return nil, err
	}
	problems, err := c.checkCompatibility(n, earlier)
	result := compatibilityResult{Compatible: len(problems) == 0}
	if c.flag("explain") {
		result.Messages = sentences(problems)
	} else if c.flag("verbose") {
		result.Messages = messages(n, problems)
	}
	return result, err
}

// tryRegistration runs all steps of a registration, and stores nothing.
func (c *call) tryRegistration(subject string, r schemaRequest) (any, error) {
	_, err := c.findOrAdd(subject, r)
	if err = cmp.Or(checkSubject(subject), err); err == nil && len(c.changes) > 0 {
		_, err = encodeBatches(decision{state: c.state, changes: c.changes}, c.options.BatchBytes())
	}
	c.changes = nil
	if err == nil {
		return compatibilityResult{Compatible: true}, nil
	}
	switch e := asError(err); {
	case e.problems != nil:
		return compatibilityResult{Messages: sentences(e.problems)}, nil
	case e.status() == http.StatusUnprocessableEntity:
		return compatibilityResult{Messages: []string{e.Message}}, nil
	}
	return nil, err
}

func sentences(problems []problem) (all []string) {
	for _, p := range problems {
		all = append(all, p.String())
	}
	return all
}

// candidateToTest inherits no metadata, as in Confluent's registry. With explain=true it does, so that the verdict is that of a
// registration.
func (c *call) candidateToTest(subject string, r schemaRequest) (*candidate, error) {
	if r.isEmpty() {
		return nil, invalidSchema(errors.New("it is empty"))
	}
	n, err := c.candidateOf(subject, c.state.configOf(subject), r)
	if err != nil {
		return nil, err
	}
	if c.flag("explain") {
		c.inherit(n)
	}
	return n, c.validate(n)
}

func (c *call) versionsToTest(subject string) ([]*version, error) {
	if len(c.args) == 1 {
		return c.state.versions(subject, false), nil
	}
	number, err := c.versionNumber()
	if err != nil {
		return nil, err
	}
	if v := c.state.version(subject, number); v != nil && !v.deleted {
		return []*version{v}, nil
	} else if number != latest {
		return nil, noVersion(number)
	}
	return nil, nil
}
