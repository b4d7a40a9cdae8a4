package jsonschema

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/serde/schema"
)

// A comparison finds what a reader cannot read of a writer's data. In its methods, w is the writer's node and r the reader's.
type comparison struct {
	budget  *schema.Budget
	lenient bool

	findings []finding
	wanted   int   // the comparison stops at so many findings
	err      error // it stops at this too, and reports nothing more
	depth    int

	// entered has the writer's nodes that are being compared. Confluent's registry ends a recursion where it meets one of them
	// again, whatever the reader's node is. skips counts how often that hid a pair that is not itself being compared.
	entered map[*node]bool
	skips   int
	// compatible has the pairs that are being compared, and those that are compatible if these are. trail lists them in order.
	// It keeps schemas whose definitions are used many times from taking exponential time.
	compatible map[pair]bool
	trail      []pair
}

type pair struct{ w, r *node }

// A finding is an incompatibility that is not yet put into words. Most are dropped, because they come from a trial.
type finding struct {
	code          string
	at            *place
	words         *words
	name          string // of a keyword or a property
	written, read any    // what the writer and the reader have at the place
	cause         *finding
}

func (c *comparison) run(w, r *node) ([]finding, error) {
	c.wanted, c.entered, c.compatible = FindingsMax, map[*node]bool{}, map[pair]bool{}
	c.compare(w, r, nil)
	if len(c.findings) > 0 {
		return c.findings, nil
	}
	return nil, c.err // keeps I3
}

// spend reports whether the comparison goes on.
func (c *comparison) spend(steps int) bool {
	if c.err == nil {
		c.err = c.budget.Spend(steps)
	}
	return c.err == nil && len(c.findings) < c.wanted
}

// stepsFor returns the cost of comparing texts, or of looking them up.
func stepsFor(texts ...string) (steps int) {
	const bytesPerStep = 1000
	for _, s := range texts {
		steps += 1 + len(s)/bytesPerStep
	}
	return steps
}

// allowedLeniently are the findings that the policy LENIENT drops.
var allowedLeniently = []string{
	"ADDITIONAL_PROPERTIES_REMOVED", "ADDITIONAL_PROPERTIES_NARROWED", "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
	"OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
	"PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
}

func (c *comparison) report(f finding) {
	isAllowed := c.lenient && slices.Contains(allowedLeniently, f.code)
	if c.spend(1) && !isAllowed {
		c.findings = append(c.findings, f)
	}
}

// breaks compares two nodes, and reports whether that added findings.
func (c *comparison) breaks(w, r *node, at *place) bool {
	before := len(c.findings)
	c.compare(w, r, at)
	return len(c.findings) > before
}

// try compares two nodes without reporting, and returns the first finding or nil.
func (c *comparison) try(w, r *node, at *place) (first *finding) {
	findings, wanted := c.findings, c.wanted
	c.findings, c.wanted = nil, 1
	if c.breaks(w, r, at) {
		first = &c.findings[0]
	}
	c.findings, c.wanted = findings, wanted
	return first
}

func (c *comparison) compare(w, r *node, at *place) {
	if c.depth == CompareDepthMax && c.err == nil {
		c.err = fmt.Errorf("%w: at %s, subschemas nest more than %d levels deep, or one is defined as itself",
			schema.ErrTooCostly, at, CompareDepthMax)
	}
	if !c.spend(1) {
		return
	}
	c.depth++
	defer func() { c.depth-- }()
	entry := w
	w, r = w.followed(), r.followed()
	if !entry.endsRecursion {
		entry = w
	}
	switch {
	case w.isCombination() != r.isCombination():
		c.oneCombination(w, r, at)
	case w.kind != r.kind && !w.isCombination():
		c.typeChanged(w, r, at, nil)
	case c.compatible[pair{entry, r}]:
	case c.entered[entry]:
		c.skips++
	default:
		c.enter(entry, w, r, at)
	}
}

func (c *comparison) typeChanged(w, r *node, at *place, cause *finding) {
	f := finding{code: "TYPE_CHANGED", at: at, words: typeDiffers, written: w, read: r, cause: cause}
	if w.isCombination() {
		f.words = combinationDiffers
	}
	if w.kind != nothing && r.kind != anything {
		c.report(f)
	}
}

// enter compares two nodes of the same kind, and remembers the result if it holds wherever they meet again.
// entry is w, or the reference that led to it.
func (c *comparison) enter(entry, w, r *node, at *place) {
	findings, skips, trail := len(c.findings), c.skips, len(c.trail)
	c.entered[entry], c.compatible[pair{entry, r}] = true, true
	c.trail = append(c.trail, pair{entry, r})
	c.sameKind(w, r, at)
	delete(c.entered, entry)
	if len(c.findings) > findings || c.skips > skips { // keeps I4
		for _, assumed := range c.trail[trail:] {
			delete(c.compatible, assumed)
		}
		c.trail = c.trail[:trail]
	}
}

func (c *comparison) sameKind(w, r *node, at *place) {
	c.bounds(w, r, at)
	switch w.kind {
	case text:
		c.patterns(w, r, at)
	case number:
		c.multiples(w, r, at)
		if r.isInteger && !w.isInteger {
			c.report(finding{code: "TYPE_NARROWED", at: at, words: typeDiffers, written: w, read: r})
		}
	case enum, constant:
		c.values(w, r, at)
	case array:
		c.arrays(w, r, at)
	case object:
		c.objects(w, r, at)
	case allOf, anyOf, oneOf:
		c.combinations(w, r, at)
	case negation:
		if c.try(r.target, w.target, at) != nil {
			c.report(finding{code: "NOT_TYPE_EXTENDED", at: at, words: negationDiffers})
		}
	}
}

func (c *comparison) patterns(w, r *node, at *place) {
	written, read := w.keywords.Get("pattern"), r.keywords.Get("pattern")
	switch {
	case read == nil:
	case written == nil:
		c.report(finding{code: "PATTERN_ADDED", at: at, words: keywordAdded, name: "pattern", read: read})
	case c.spend(stepsFor(read.Text())) && written.Text() != read.Text():
		c.report(finding{code: "PATTERN_CHANGED", at: at, words: keywordDiffers, name: "pattern", written: written, read: read})
	}
}

func (c *comparison) values(w, r *node, at *place) {
	if !c.spend(len(w.values) + len(r.values)) {
		return
	}
	lost := firstMissing(w.values, r.values)
	if lost < 0 {
		return
	}
	f := finding{code: "ENUM_ARRAY_CHANGED", at: at, words: valueMissing}
	if w.kind == constant {
		f.words, f.name, f.written, f.read = keywordDiffers, "const", w.keywords.Get("const"), r.keywords.Get("const")
	} else {
		f.written = w.keywords.Get("enum").Items()[lost]
	}
	if firstMissing(r.values, w.values) < 0 {
		f.code = "ENUM_ARRAY_NARROWED"
	}
	c.report(f)
}

// firstMissing returns the index of the first value that is not among the others, or -1.
func firstMissing[T comparable](values, others []T) int {
	has := make(map[T]bool, len(others))
	for _, other := range others {
		has[other] = true
	}
	return slices.IndexFunc(values, func(value T) bool { return !has[value] })
}
