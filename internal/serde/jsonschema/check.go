package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/schema"
)

// The check of a record may take checkSteps, and checkStepsPerByte more for each of its bytes, up to checkStepsMax.
const (
	checkSteps        = 1_000_000
	checkStepsPerByte = 8
	checkStepsMax     = 32_000_000
)

// ErrMismatch matches the error of a record that was checked, and does not fit.
var ErrMismatch = errors.New("the record does not fit")

// ErrSlow says that the patterns have used up a check's time. A stalled process can cause that, so it is no verdict on the record.
var ErrSlow = errors.New("the schema's patterns take too long")

var errEndless = errors.New("checking it would not end, or take too long")

// A Checker checks records against a schema. It ignores the keyword format. It is safe for concurrent use.
type Checker struct {
	root location

	mu       sync.Mutex // guards the caches below
	resolver *resolver
	patterns map[string]*pattern
}

// NewChecker takes the arguments of Parse. keeps I5
func NewChecker(text string, references []schema.Source) (*Checker, error) {
	json, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	r, root, err := newResolver(json, references)
	return &Checker{root: root, resolver: r, patterns: map[string]*pattern{}}, err
}

// Check returns why a JSON text does not fit the schema, or nil.
func (c *Checker) Check(text string) error {
	json, err := orderedjson.Parse(text, orderedjson.Options{Decimals: true})
	if err != nil {
		return fmt.Errorf("it is not JSON: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	steps := min(checkSteps+checkStepsPerByte*len(text), checkStepsMax)
	run := &check{Checker: c, budget: schema.NewBudget(steps), patternBudget: schema.NewBudget(steps)}
	_, mismatch := run.schema(c.root, value{Value: json})
	return cmp.Or(run.err, mismatch)
}

// A check is the check of one record. Its methods return a mismatch, which a keyword such as anyOf may forgive.
type check struct {
	*Checker
	// Only patterns are charged for their time. They have a budget of their own, so that no verdict depends on the machine's load.
	budget, patternBudget *schema.Budget

	scopes []string // the base address of each subschema that is being applied, the outermost first
	err    error    // why there is no verdict
}

// A value is a part of a record.
type value struct {
	*orderedjson.Value
	at *place
}

// A mismatch is put into words only if it is reported, because alternatives have many.
type mismatch struct {
	at     *place
	format string
	args   []any
	parts  alternatives // of a combination
}

func (m *mismatch) Error() string {
	text := m.at.String() + ": " + fmt.Sprintf(m.format, m.args...)
	if len(m.parts) > 0 {
		text += " (" + m.parts.String() + ")"
	}
	return text
}

func (m *mismatch) Unwrap() error { return ErrMismatch }

func (v value) errorf(format string, args ...any) error {
	return &mismatch{at: v.at, format: format, args: args}
}

// evaluated has the items or members of a value that a subschema has applied to, by their position.
type evaluated []int

// fail ends the check without a verdict.
func (c *check) fail(err error) error {
	c.err = cmp.Or(c.err, err)
	return c.err
}

func (c *check) spend(steps int) error {
	if c.budget.Spend(steps) != nil || len(c.scopes) > CompareDepthMax {
		return c.fail(errEndless)
	}
	return c.err
}

// keyword returns the argument of a keyword. Its json is nil if the subschema lacks the keyword, or its draft does.
func (l location) keyword(name string) location {
	if _, known := keywordsByDraft[l.draft][name]; !known || l.json.Get(name) == nil {
		return location{}
	}
	return l.member(name)
}

// schema applies a subschema to a value.
func (c *check) schema(s location, v value) (seen evaluated, err error) {
	if s.json.Kind() == orderedjson.Bool && s.json.Text() == "false" {
		return nil, v.errorf("the schema allows nothing here")
	}
	if err := c.spend(1); err != nil || s.json.Kind() != orderedjson.Object {
		return nil, err
	}
	if s, err = s.entered(); err != nil {
		return nil, c.fail(err)
	}
	c.scopes = append(c.scopes, s.base)
	defer func() { c.scopes = c.scopes[:len(c.scopes)-1] }()

	seen, err = c.references(s, v)
	if onlyRefers := s.json.Get("$ref") != nil && s.draft < draft2020; err != nil || onlyRefers {
		return seen, err
	}
	if err := c.scalar(s, v); err != nil {
		return nil, err
	}
	for _, apply := range []func(location, value) (evaluated, error){c.array, c.object, c.dependencies, c.combinations, c.condition} {
		more, err := apply(s, v)
		if err = cmp.Or(err, c.spend(len(more)/8)); err != nil {
			return nil, err
		}
		seen = append(seen, more...)
	}
	return c.unevaluated(s, v, seen)
}

func (c *check) references(s location, v value) (seen evaluated, _ error) {
	for _, keyword := range []string{"$ref", "$dynamicRef", "$recursiveRef"} {
		ref := s.json.Get(keyword)
		if ref == nil || (keyword != "$ref" && s.draft < draft2020) {
			continue
		}
		target, err := c.resolver.resolve(s, ref.Text())
		if err != nil {
			return nil, c.fail(s.errorf("%s %w", keyword, err))
		}
		if keyword != "$ref" {
			target = c.dynamicTarget(target, fragmentOf(ref.Text()))
		}
		more, err := c.schema(target, v)
		if err != nil {
			return nil, err
		}
		seen = append(seen, more...)
	}
	return seen, nil
}

// dynamicTarget returns the outermost subschema that declares the same dynamic anchor as the target of a reference.
func (c *check) dynamicTarget(target location, anchor string) location {
	declares := func(l location) bool {
		if anchor == "" {
			return l.json.Get("$recursiveAnchor").Text() == "true"
		}
		return l.json.Get("$dynamicAnchor").Text() == anchor
	}
	if declares(target) && c.spend(len(c.scopes)) == nil {
		for _, base := range c.scopes {
			if outer := c.resolver.known[base+"#"+anchor]; declares(outer) {
				return outer
			}
		}
	}
	return target
}

func (c *check) combinations(s location, v value) (seen evaluated, _ error) {
	for _, k := range []kind{allOf, anyOf, oneOf} {
		parts := s.keyword(string(k))
		var mismatches alternatives
		fitting := 0
		for i := range parts.json.Items() {
			more, err := c.schema(parts.item(i), v)
			if err != nil && (k == allOf || c.err != nil) {
				return nil, err
			}
			if err != nil {
				mismatches = mismatches.with(err)
			} else {
				fitting++
			}
			seen = append(seen, more...)
		}
		switch {
		case fitting == 0 && len(mismatches) > 0:
			return nil, &mismatch{at: v.at, format: "it fits no part of %s", args: []any{k}, parts: mismatches}
		case fitting > 1 && k == oneOf:
			return nil, v.errorf("it fits %d parts of oneOf", fitting)
		}
	}
	if forbidden := s.keyword("not"); forbidden.json != nil {
		if _, err := c.schema(forbidden, v); err == nil {
			return nil, v.errorf("it fits what the keyword not forbids")
		}
	}
	return seen, nil
}

// alternatives are the mismatches of the parts of a combination.
type alternatives []error

// with keeps the first few mismatches, and only one part of each. The whole tree can grow exponentially with the record's depth.
func (a alternatives) with(err error) alternatives {
	const keptMax = 3
	if len(a) == keptMax {
		return a
	}
	if m, ok := errors.AsType[*mismatch](err); ok && len(m.parts) > 1 {
		m.parts = alternatives{m.parts[len(m.parts)-1]} // the first is often just the null of an optional field
	}
	return append(a, err)
}

func (a alternatives) String() string {
	var texts []string
	for _, err := range a {
		texts = append(texts, shortened(err.Error()))
	}
	return strings.Join(texts, "; ")
}

func (c *check) condition(s location, v value) (evaluated, error) {
	test := s.keyword("if")
	if test.json == nil {
		return nil, nil
	}
	seen, err := c.schema(test, v)
	if err != nil {
		return c.schema(s.member("else"), v)
	}
	more, err := c.schema(s.member("then"), v)
	return slices.Concat(seen, more), err
}
