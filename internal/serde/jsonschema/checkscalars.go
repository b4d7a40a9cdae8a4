package jsonschema

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/patterns"
	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// The steps of reading a number as a float64 and as a decimal, and of a short match.
const (
	roundSteps = 2
	exactSteps = 16
	matchSteps = 4
)

// scalar applies the keywords that have no subschemas, except those of arrays and objects.
func (c *check) scalar(r *rule, v value, kind orderedjson.Kind, how reading) fault {
	if how == everyDialect && r.disputed&kindBit(kind) != 0 {
		return fault{r, "", v, 0}
	}
	hasType := r.kinds&kindBit(kind) != 0 || (kind == orderedjson.Null && r.isNullable && how == someDialect)
	if !hasType || (kind == orderedjson.Number && r.isInteger && !c.isInteger(v, how)) {
		return fault{r, "type", v, 0}
	}
	for _, ch := range r.choices {
		if !c.isAmong(ch, v, how) {
			return fault{r, ch.keyword, v, 0}
		}
	}
	switch {
	case kind == orderedjson.Number && r.number != nil:
		return c.number(r, v, how)
	case kind == orderedjson.String && r.text != nil:
		return c.text(r, v, how)
	}
	return fault{}
}

// textOf returns a string or a number, and spends the steps for reading it.
func (c *check) textOf(v value) []byte {
	text := c.tape.Text(v)
	c.spend(len(text) / bytesPerCheckStep)
	return text
}

func (c *check) rounded(v value) float64 {
	c.spend(roundSteps + len(c.tape.Text(v))/4)
	return roundNumber(c.tape.Text(v))
}

func (c *check) exact(v value) decimal {
	c.spend(exactSteps)
	return parseDecimal(string(c.textOf(v)))
}

// isInteger is disputed for 1.0, which Java takes for no integer.
func (c *check) isInteger(v value, how reading) bool {
	text := c.textOf(v)
	if !slices.ContainsFunc(text, func(b byte) bool { return b == '.' || b > '9' }) {
		return true
	}
	isFinite := text[len(text)-1] <= '9'
	return how == someDialect && isFinite && c.exact(v).scale() >= 0
}

// orders compares a number with a literal as Java does, and as JavaScript does, which rounds both. The two differ only for a number
// that JavaScript can have written.
func (c *check) orders(v value, rounded float64, with literal) (exactly, roughly int) {
	if rounded != with.rounded {
		order := cmp.Compare(rounded, with.rounded)
		return order, order
	}
	n := c.exact(v)
	if exactly = n.compare(with.exact); exactly == 0 || n.isDouble(rounded) {
		return exactly, 0
	}
	return exactly, exactly
}

func (c *check) isAmong(ch *choice, v value, how reading) bool {
	switch c.tape.Kind(v) {
	case orderedjson.String:
		return ch.texts[string(c.textOf(v))]
	case orderedjson.Number:
		rounded := c.rounded(v)
		return slices.ContainsFunc(ch.numbers[rounded], func(allowed decimal) bool {
			if c.err != nil {
				return true
			}
			exactly, roughly := c.orders(v, rounded, literal{allowed, rounded})
			return how.decides(exactly == 0, roughly == 0)
		})
	}
	return len(ch.others) > 0 && ch.others[string(c.identity(v))]
}

func (c *check) number(r *rule, v value, how reading) fault {
	rounded := c.rounded(v)
	for _, l := range r.number.limits {
		allows := func(order int) bool { return order == -l.beyond || (order == 0 && !l.isExclusive) }
		exactly, roughly := c.orders(v, rounded, l.literal)
		if !how.decides(allows(exactly), allows(roughly)) && !math.IsNaN(rounded) { // in Python, NaN is beyond no limit
			return fault{r, l.keyword, v, 0}
		}
	}
	if r.number.divisor != nil && !c.isMultiple(v, rounded, *r.number.divisor, how) {
		return fault{r, multipleOf, v, 0}
	}
	return fault{}
}

// isMultiple is disputed for 19.99 and 0.01: Java divides exactly, and the others divide floats.
func (c *check) isMultiple(v value, rounded float64, divisor literal, how reading) bool {
	const digitsPerStep = 4
	n := c.exact(v)
	if len(n.digits) > orderedjson.NumberDigitsMax {
		c.fail(fmt.Errorf("a number has more than %d digits", orderedjson.NumberDigitsMax))
	}
	if !c.spend(2*exactSteps + len(n.digits)/digitsPerStep + len(divisor.exact.digits)*digitsPerStep) {
		return false
	}
	exactly := n.isMultipleOf(divisor.exact)
	if !n.isDouble(rounded) {
		return exactly
	}
	quotient := rounded / divisor.rounded
	return how.decides(exactly, quotient == math.Trunc(quotient) && !math.IsInf(quotient, 0))
}

func (c *check) text(r *rule, v value, how reading) fault {
	length, size := r.text.length, len(c.tape.Text(v))
	if fitsAnyway := length.has(size) && length.has((size+utf8.UTFMax-1)/utf8.UTFMax); !fitsAnyway {
		if count := utf8.RuneCount(c.textOf(v)); !length.has(count) {
			return countFault(r, v, "Length", count)
		}
	}
	if r.text.pattern != nil && !c.matches(r.text.pattern, v, how) {
		return fault{r, "pattern", v, 0}
	}
	return fault{}
}

func (c *check) matches(p *patterns.Pattern, v jsontape.Value, how reading) bool {
	text := c.textOf(v)
	if !c.spend(matchSteps) {
		return false
	}
	search := p.InSome
	if how == everyDialect {
		search = p.InAll
	}
	found, err := search(text, &c.clock)
	if err != nil {
		c.fail(fmt.Errorf("%s: %w", c.placeOf(v, c.declaredName), err))
	}
	return found
}
