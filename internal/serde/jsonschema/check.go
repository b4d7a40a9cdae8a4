package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/quire-log/quire/internal/base/patterns"
	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/schema"
)

// The check of a record may take checkSteps, and checkStepsPerByte more for each of its bytes, up to checkStepsMax.
// A step applies one subschema, in some tens of nanoseconds.
const (
	checkSteps        = 4_000_000
	checkStepsPerByte = 64
	checkStepsMax     = 100_000_000
	// bytesPerCheckStep is how much text a check reads in one step.
	bytesPerCheckStep = 16
)

const (
	// A verdict that took rememberedSteps is kept, because each alternative of a recursive union asks for it again.
	rememberedSteps = 128
	rememberedMax   = 1 << 15
	// pooledRecordMax bounds the records whose check leaves its memory to the next.
	pooledRecordMax = 64 << 10
)

// ErrMismatch matches the error of a record that was checked, and does not fit.
var ErrMismatch = errors.New("the record does not fit")

// An UncheckedError says why there is no verdict on a record. Another attempt would end in the same way. It quotes nothing of the record.
type UncheckedError struct{ Cause error }

func (e *UncheckedError) Error() string { return e.Cause.Error() }

var errEndless = errors.New("checking it would not end, or take too long")

// A Checker checks records against a schema. It is safe for concurrent use, and checks do not wait for each other.
type Checker struct {
	rule     *rule
	root     location
	declared map[string]bool // the names of the schema's properties

	mu       sync.Mutex // guards the resolver, which only Template uses
	resolver *resolver
}

// NewChecker takes the arguments of Parse. keeps I5
func NewChecker(text string, references []schema.Source) (*Checker, error) {
	json, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	r, root, err := newResolver(json, references, draft7) // JavaScript and Python know anchors in a schema that names no draft
	if err != nil {
		return nil, err
	}
	compiled, declared := compile(r, root)
	return &Checker{rule: compiled, declared: declared, root: root, resolver: r}, nil
}

// CheckBytes estimates the memory that Check takes for a record.
func CheckBytes(record []byte) int64 {
	const copiesOfText = 6 // for uniqueItems, and for the characters of a pattern that backtracks
	return jsontape.MemoryBytes(record) + copiesOfText*int64(len(record))
}

var checks = sync.Pool{New: func() any { return new(check) }}

// Check returns why a JSON text does not fit the schema, or an *UncheckedError, or nil.
func (c *Checker) Check(record []byte) error {
	run := checks.Get().(*check)
	*run = check{tape: run.tape, declared: c.declared, stepsLeft: int(min(checkSteps+checkStepsPerByte*int64(len(record)), checkStepsMax))}
	err := run.record(c.rule, record)
	if len(record) <= pooledRecordMax {
		run.tape.Forget()
		checks.Put(run)
	}
	return err
}

// A check is the check of one record. Its methods return a fault, which a keyword such as anyOf may forgive.
type check struct {
	tape      jsontape.Tape
	declared  map[string]bool
	stepsLeft int
	clock     patterns.Clock
	depth     int
	err       error // why there is no verdict

	scopes  []*resource // those with dynamic anchors that are being applied, the outermost first
	scopeID int32       // differs for each state of scopes
	entries int32       // into a scope

	remembered map[question]fault
	savedSteps int // of the verdicts that were remembered
}

type value = jsontape.Value

type question struct {
	rule    *rule
	value   value
	scopeID int32
	reading reading
}

func (c *check) record(r *rule, text []byte) error {
	if err := c.tape.Parse(text); errors.Is(err, jsontape.ErrTooDeep) {
		return &UncheckedError{err}
	} else if err != nil {
		return &schema.Misfit{Cause: fmt.Errorf("it is not JSON: %w", err), Summary: "it is not JSON"}
	}
	switch f := c.apply(r, jsontape.Root, someDialect, nil); {
	case c.err != nil:
		return &UncheckedError{c.err}
	case f.found():
		return &schema.Misfit{Cause: mismatchError(c.explain(f, 0)), Summary: c.summarize(f)}
	}
	return nil
}

// fail ends the check without a verdict.
func (c *check) fail(err error) { c.err, c.stepsLeft = cmp.Or(c.err, err), -1 }

// spend reports whether the check goes on.
func (c *check) spend(steps int) bool {
	if c.stepsLeft -= steps; c.stepsLeft < 0 {
		c.fail(errEndless)
		return false
	}
	return true
}

// apply applies a subschema to a value. If the value fits and seen is not nil, seen gets the parts that the subschema has evaluated.
func (c *check) apply(r *rule, v value, how reading, seen evaluated) fault {
	if r == nil {
		return fault{}
	}
	if r.err != nil {
		c.fail(r.err)
	}
	if !c.spend(1) {
		return fault{r, "", v, 0}
	}
	kind := c.tape.Kind(v)
	if f := c.scalar(r, v, kind, how); f.found() || (kind < orderedjson.Array && r.inPlace == nil) {
		return f
	}
	if kind < orderedjson.Array || seen != nil {
		return c.descend(r, v, how, seen)
	}
	q := question{r, v, c.scopeID, how}
	if f, known := c.remembered[q]; known {
		return f
	}
	before := c.stepsLeft + c.savedSteps
	f := c.descend(r, v, how, nil)
	if steps := before - (c.stepsLeft + c.savedSteps); steps >= rememberedSteps {
		if c.remembered == nil || len(c.remembered) == rememberedMax {
			c.remembered = map[question]fault{}
		}
		c.remembered[q] = f
		c.savedSteps += steps
	}
	return f
}

// descend applies the keywords that have subschemas.
func (c *check) descend(r *rule, v value, how reading, seen evaluated) (f fault) {
	if c.depth++; c.depth > CompareDepthMax {
		c.fail(errEndless)
	}
	scopes, scopeID := len(c.scopes), c.scopeID
	if r.resource != nil && r.resource.dynamicAnchors != nil && c.spend(scopes) && !slices.Contains(c.scopes, r.resource) {
		c.entries++
		c.scopes, c.scopeID = append(c.scopes, r.resource), c.entries
	}
	kind := c.tape.Kind(v)
	rest := r.inPlace.unevaluated(kind)
	var own evaluated
	if seen != nil || rest != nil {
		own = c.newEvaluated(v)
	}
	switch {
	case c.err != nil:
	case kind == orderedjson.Array && r.array != nil:
		f = c.array(r, v, how, own)
	case kind == orderedjson.Object && r.object != nil:
		f = c.object(r, v, how, own)
	}
	if !f.found() && r.inPlace != nil {
		f = c.inPlace(r, v, how, own)
	}
	if !f.found() && rest != nil {
		f = c.unevaluated(rest, v, how, own)
	}
	if !f.found() {
		seen.addAll(own)
	}
	c.depth--
	c.scopes, c.scopeID = c.scopes[:scopes], scopeID
	return f
}
