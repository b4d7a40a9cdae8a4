package jsonschema

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// bytesPerCheckStep is how much text a check reads in one step.
const bytesPerCheckStep = 16

// scalar applies the keywords that have no subschemas, except those of arrays and objects.
func (c *check) scalar(s location, v value) error {
	if types := s.json.Get("type"); types != nil && !c.hasType(v, types) {
		return v.errorf("the type must be %v, but it is %v", types, v.Kind())
	}
	if allowed := s.keyword("enum").json; allowed != nil && !c.isAmong(v, allowed.Items()...) {
		return v.errorf("%.100v is not in the enum %.200v", v.Value, allowed)
	}
	if allowed := s.keyword("const").json; allowed != nil && !c.isAmong(v, allowed) {
		return v.errorf("%.100v is not the const %.200v", v.Value, allowed)
	}
	switch v.Kind() {
	case orderedjson.Number:
		return c.number(s, v)
	case orderedjson.String:
		return c.text(s, v)
	}
	return nil
}

var typeOfKind = [...]kind{
	orderedjson.Null: null, orderedjson.Bool: boolean, orderedjson.Number: number,
	orderedjson.String: text, orderedjson.Array: array, orderedjson.Object: object,
}

func (c *check) hasType(v value, types *orderedjson.Value) bool {
	switch {
	case types.Kind() == orderedjson.Array:
		is := func(t *orderedjson.Value) bool { return c.hasType(v, t) }
		return c.spend(len(types.Items())) == nil && slices.ContainsFunc(types.Items(), is)
	case types.Text() == "integer":
		return v.IsInteger() || (v.Kind() == orderedjson.Number && c.exact(v.Value).IsInt())
	}
	return kind(types.Text()) == typeOfKind[v.Kind()]
}

func (c *check) isAmong(v value, allowed ...*orderedjson.Value) bool {
	if v.Kind() == orderedjson.String { // with a step for each member, a long enum would use up the budget of a valid record
		const membersPerStep = 32
		isSame := func(other *orderedjson.Value) bool { return other.Kind() == v.Kind() && other.Text() == v.Text() }
		steps := (1 + len(allowed)/membersPerStep) * (1 + len(v.Text())/bytesPerCheckStep)
		return c.spend(steps) == nil && slices.ContainsFunc(allowed, isSame)
	}
	identity := c.identity(v.Value)
	return slices.ContainsFunc(allowed, func(other *orderedjson.Value) bool { return c.identity(other) == identity })
}

// identity is equal for equal values, whatever the order of their members and the spelling of their numbers.
func (c *check) identity(v *orderedjson.Value) string { return string(c.appendIdentity(nil, v)) }

func (c *check) appendIdentity(dst []byte, v *orderedjson.Value) []byte {
	if c.spend(1+len(v.Text())/bytesPerCheckStep) != nil {
		return dst
	}
	switch dst = append(dst, '(', byte(v.Kind())); v.Kind() {
	case orderedjson.Number:
		dst = append(dst, c.exact(v).RatString()...)
	case orderedjson.Array:
		for _, item := range v.Items() {
			dst = c.appendIdentity(dst, item)
		}
	case orderedjson.Object:
		for _, name := range slices.Sorted(slices.Values(v.Names())) {
			dst = c.appendIdentity(orderedjson.AppendString(dst, name), v.Get(name))
		}
	default:
		dst = v.Append(dst)
	}
	return append(dst, ')')
}

// exact returns a number without rounding, so that 19.99 is a multiple of 0.01. It ends the check if the exponent is too large for that.
func (c *check) exact(v *orderedjson.Value) *big.Rat {
	const exponentDigitsMax = 3
	if _, exponent, _ := strings.Cut(v.Text(), "E"); len(exponent) <= len("+")+exponentDigitsMax && c.err == nil {
		if n, ok := new(big.Rat).SetString(v.Text()); ok && c.spend(1+(n.Num().BitLen()+n.Denom().BitLen())/strconv.IntSize) == nil {
			return n
		}
	}
	c.err = c.fail(fmt.Errorf("the exponent of %.40v is too large to be checked", v))
	return new(big.Rat)
}

// numberBounds lists the keywords that bound a number, each with the sign of the comparison that it refuses.
var numberBounds = []struct {
	inclusive, exclusive string
	beyond               int
}{{"minimum", "exclusiveMinimum", -1}, {"maximum", "exclusiveMaximum", 1}}

func (c *check) number(s location, v value) error {
	for _, b := range numberBounds {
		inclusive, exclusive := s.json.Get(b.inclusive), s.json.Get(b.exclusive)
		if exclusive.Text() == "true" { // in draft 4
			exclusive = inclusive
		}
		if inclusive.Kind() == orderedjson.Number && c.exact(v.Value).Cmp(c.exact(inclusive)) == b.beyond {
			return v.errorf("%.40v is beyond the %s %.40v", v.Value, b.inclusive, inclusive)
		}
		if exclusive.Kind() == orderedjson.Number && c.exact(v.Value).Cmp(c.exact(exclusive)) != -b.beyond {
			return v.errorf("%.40v is not within the %s %.40v", v.Value, b.exclusive, exclusive)
		}
	}
	if divisor := s.json.Get(multipleOf); divisor.Kind() == orderedjson.Number {
		if n, d := c.exact(v.Value), c.exact(divisor); d.Sign() == 0 || !n.Quo(n, d).IsInt() {
			return v.errorf("%.40v is not a multiple of %.40v", v.Value, divisor)
		}
	}
	return nil
}

func (c *check) text(s location, v value) error {
	if err := c.spend(len(v.Text()) / bytesPerCheckStep); err != nil {
		return err
	}
	if source := s.keyword("pattern"); source.json != nil && !c.matches(source, source.json.Text(), v.Text()) {
		return v.errorf("%.100v does not match the pattern %.200v", v.Value, source.json)
	}
	return checkCount(s, v, "Length", utf8.RuneCountInString(v.Text()))
}

func (c *check) matches(at location, source, text string) bool {
	if c.err == nil && c.patterns[source] == nil {
		began := time.Now()
		p, err := compileExactly(source)
		if err != nil {
			c.err = at.errorf("%w", err)
		} else if c.patternBudget.Spend(int(time.Since(began).Microseconds())) != nil { // the next check goes on with the next pattern
			c.err = ErrSlow
		}
		c.patterns[source] = p
	}
	if c.err != nil {
		return false
	}
	found, err := c.patterns[source].matches(text, c.patternBudget)
	if err != nil {
		c.err = at.errorf("%w; simplify %.200q", ErrSlow, source)
	}
	return found
}
