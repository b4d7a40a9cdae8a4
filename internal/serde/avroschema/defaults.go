package avroschema

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// hasQuotedNumber reports whether the default is a string for a float or a double. That is how NaN and the infinities are written.
func (f *Field) hasQuotedNumber() bool {
	isFloat := f.Type != nil && (f.Type.Kind == "float" || f.Type.Kind == "double") // the Type of a forwardUse is still nil
	return isFloat && f.Default.Kind() == orderedjson.String
}

var javaDouble = lazy.Regexp(
	`^[-+]?(NaN|Infinity|((\d+\.?\d*|\.\d+)([eE][-+]?\d+)?|0[xX][[:xdigit:].]+[pP][-+]?\d+)[fFdD]?)$`)

// parseJavaDouble accepts what Java's Double.parseDouble accepts.
func parseJavaDouble(text string) (_ float64, ok bool) {
	text = strings.TrimFunc(text, func(r rune) bool { return r <= ' ' })
	if !javaDouble().MatchString(text) {
		return 0, false
	}
	if strings.HasSuffix(text, "NaN") {
		text = "NaN" // Go allows no sign
	}
	number, err := strconv.ParseFloat(strings.TrimRight(text, "fFdD"), 64)
	return number, err == nil || errors.Is(err, strconv.ErrRange)
}

// A defaultChecker checks defaults as Java does. It looks only at the kind of a value: any string suits an enum or a fixed.
type defaultChecker struct {
	stepsLeft int
	field     *Field // whose default is being checked
	early     *Type  // a type that failed only because its definition is not complete at the field
	enclosing *Type  // a record around the field that was tried for an object. Java gives up there, and tries no other branch
}

func checkDefaults(types []*Type) error {
	c := defaultChecker{stepsLeft: DefaultStepsMax}
	for _, t := range types {
		for i := range t.Fields {
			f, at := &t.Fields[i], place{t.Name, t.Fields[i].Name}
			c.field, c.early = f, nil
			valid := f.Default == nil || c.defaultSuits(f, 0)
			switch {
			case c.enclosing != nil:
				return at.errorf("the default cannot hold a value of the record %.200q, which contains the field", c.enclosing.Name)
			case valid:
			case c.stepsLeft < 0:
				return at.errorf("the defaults are too large or too deep to check: simplify this one")
			case c.early != nil:
				return at.errorf("the default needs the type %.200q, whose definition must end before this field", c.early.Name)
			default:
				return at.errorf("the default %.200s is not a value of the type %s", f.Default, describe(f.Type))
			}
		}
	}
	return nil
}

func (c *defaultChecker) defaultSuits(f *Field, depth int) bool {
	return f.hasQuotedNumber() || c.suits(f.Default, f.Type, depth)
}

func (c *defaultChecker) suits(v *orderedjson.Value, t *Type, depth int) bool {
	if depth > 2*DepthMax { // a union adds a level to each of the value's own
		c.stepsLeft = 0
	}
	if c.stepsLeft--; c.stepsLeft < 0 {
		return false
	}
	if t.closed > c.field.parsedAt { // Java takes a type that is not complete yet for a record
		if v.Kind() != orderedjson.Object {
			c.early = t
			return false
		}
		if t.opened <= c.field.parsedAt {
			c.enclosing = t
			return false
		}
	}
	switch t.Kind {
	case "null":
		return v.Kind() == orderedjson.Null
	case "boolean":
		return v.Kind() == orderedjson.Bool
	case "int":
		return isInteger(v, 32)
	case "long":
		return isInteger(v, 64)
	case "float", "double":
		return v.Kind() == orderedjson.Number
	case "union":
		return slices.ContainsFunc(t.Branches, func(branch *Type) bool { return c.suits(v, branch, depth+1) })
	case "array":
		isWrong := func(item *orderedjson.Value) bool { return !c.suits(item, t.Item, depth+1) }
		return v.Kind() == orderedjson.Array && !slices.ContainsFunc(v.Items(), isWrong)
	case "map":
		isWrong := func(key string) bool {
			c.stepsLeft -= len(key) / bytesPerStep
			return !c.suits(v.Get(key), t.Item, depth+1)
		}
		return v.Kind() == orderedjson.Object && !slices.ContainsFunc(v.Names(), isWrong)
	case "record":
		isWrong := func(f Field) bool {
			c.stepsLeft -= 1 + len(f.Name)/bytesPerStep
			if member := v.Get(f.Name); member != nil {
				return !c.suits(member, f.Type, depth+1)
			}
			return f.Default == nil || !c.defaultSuits(&f, depth+1)
		}
		return v.Kind() == orderedjson.Object && !slices.ContainsFunc(t.Fields, isWrong)
	}
	return v.Kind() == orderedjson.String
}

func isInteger(v *orderedjson.Value, bits int) bool {
	const digitsMax = len("-9223372036854775808")
	if len(v.Text()) > digitsMax || !v.IsInteger() {
		return false
	}
	_, err := strconv.ParseInt(v.Text(), 10, bits)
	return err == nil
}
