package jsonschema

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A fault says that a value does not fit a keyword. It is put into words only if it is reported, because alternatives have many.
// The zero fault means that the value fits. It has four words, which is the most that the compiler keeps in registers.
type fault struct {
	rule    *rule
	keyword string // for a countRange, the end of its keywords' names
	at      value
	count   int32 // of what the keyword counts
}

func (f fault) found() bool { return f.rule != nil }

func countFault(r *rule, v value, suffix string, count int) fault {
	return fault{r, suffix, v, int32(count)}
}

type mismatchError string

func (e mismatchError) Error() string { return string(e) }

func (mismatchError) Unwrap() error { return ErrMismatch }

// explain names the place of a fault, and what is wrong there. nesting counts the combinations whose explanation this is a part of.
func (c *check) explain(f fault, nesting int) string {
	asWritten := func(name []byte) string { return string(name) }
	text := c.placeOf(f.at, asWritten).String() + ": " + c.describe(f, c.show(f.at))
	switch {
	case f.keyword == "anyOf":
		return text + c.explainParts(f.rule.inPlace.anyOf, f.at, nesting)
	case f.keyword == "oneOf" && f.count <= 1:
		return text + c.explainParts(f.rule.inPlace.oneOf, f.at, nesting)
	}
	return text
}

// summarize is explain in the words of the schema alone.
func (c *check) summarize(f fault) string {
	return c.placeOf(f.at, c.declaredName).String() + ": " + c.describe(f, "the value")
}

// declaredName hides a member's name that the schema does not have, because the keys of a map are data.
func (c *check) declaredName(name []byte) string {
	if c.declared[string(name)] {
		return string(name)
	}
	return "*"
}

// describe says what is wrong with a value. Of the record's text, it has only shown.
func (c *check) describe(f fault, shown string) string {
	argument := f.rule.json.Get(f.keyword)
	switch f.keyword {
	case "type":
		if argument == nil {
			return "the schema allows nothing here"
		}
		return fmt.Sprintf("the type must be %.200v, but it is %v", argument, c.tape.Kind(f.at))
	case "enum":
		return fmt.Sprintf("%s is not in the enum %.200v", shown, argument)
	case "const":
		return fmt.Sprintf("%s is not the const %.200v", shown, argument)
	case "minimum", "maximum":
		return fmt.Sprintf("%s is beyond the %s %.40v", shown, f.keyword, argument)
	case "exclusiveMinimum", "exclusiveMaximum":
		if argument.Kind() != orderedjson.Number { // in draft 4
			argument = f.rule.json.Get(strings.ToLower(strings.TrimPrefix(f.keyword, "exclusive")))
		}
		return fmt.Sprintf("%s is not within the %s %.40v", shown, f.keyword, argument)
	case multipleOf:
		return fmt.Sprintf("%s is not a multiple of %.40v", shown, argument)
	case "pattern":
		return fmt.Sprintf("%s does not match the pattern %.200v", shown, argument)
	case "Length", "Items", "Contains", "Properties":
		keyword := "max" + f.keyword
		if least, ok := floatOf(f.rule.json.Get("min" + f.keyword)); ok && float64(f.count) < least {
			keyword = "min" + f.keyword
		}
		return fmt.Sprintf("%s is %.40v, but it has %d", keyword, f.rule.json.Get(keyword), f.count)
	case "uniqueItems":
		return "it repeats an earlier item, and the array has uniqueItems"
	case "contains":
		return "no item fits the keyword contains"
	case "required":
		return fmt.Sprintf("it lacks the required properties %q", c.missing(argument, f.at))
	case "not":
		return "it fits what the keyword not forbids"
	case "anyOf":
		return "it fits no part of anyOf"
	case "oneOf":
		if f.count > 1 {
			return fmt.Sprintf("it fits %d parts of oneOf", f.count)
		}
		return "it fits no part of oneOf"
	}
	return "it does not fit"
}

func (c *check) show(v value) string {
	const bytesMax = 100
	text := c.tape.Text(v)
	shown := strings.ToValidUTF8(string(text[:min(len(text), bytesMax)]), "")
	if c.tape.Kind(v) == orderedjson.String {
		return string(orderedjson.AppendString(nil, shown))
	}
	return strings.Join(strings.Fields(shown), " ")
}

func (c *check) missing(required *orderedjson.Value, object value) (names []string) {
	present := map[string]bool{}
	for _, member := range c.tape.Parts(object) {
		present[string(c.tape.Text(jsontape.NameOf(member)))] = true
	}
	for _, name := range required.Items() {
		if !present[name.Text()] {
			names = append(names, name.Text())
		}
	}
	return names
}

// explainParts checks the first few parts of a combination again, for their faults. Inside another combination, it explains only the
// part that the value was probably meant for, because the whole tree can grow exponentially.
func (c *check) explainParts(parts []*rule, v value, nesting int) string {
	const partsMax, nestingMax = 3, 3
	if nesting > nestingMax {
		return ""
	}
	var faults []fault
	for _, part := range parts[:min(len(parts), partsMax)] {
		if f := c.apply(part, v, someDialect, nil); f.found() && c.err == nil {
			faults = append(faults, f)
		}
	}
	if len(faults) == 0 {
		return ""
	}
	if nesting > 0 {
		faults = []fault{slices.MaxFunc(faults, compareRelevance)}
	}
	var texts []string
	for _, f := range faults {
		texts = append(texts, shortened(c.explain(f, nesting+1)))
	}
	return " (" + strings.Join(texts, "; ") + ")"
}

// compareRelevance orders the faults of alternatives. A const or a type mostly says that the value was meant for another one.
func compareRelevance(a, b fault) int {
	isNot := func(f fault, keyword string) int {
		if f.keyword == keyword {
			return 0
		}
		return 1
	}
	return cmp.Or(isNot(a, "const")-isNot(b, "const"), cmp.Compare(a.at, b.at), isNot(a, "type")-isNot(b, "type"))
}

// placeOf returns the path of a value. That of a member's name is the member's.
func (c *check) placeOf(v value, spell func(name []byte) string) (at *place) {
	for outer := jsontape.Root; outer < v; {
		isObject := c.tape.Kind(outer) == orderedjson.Object
		inner := v
		for i, part := range c.tape.Parts(outer) {
			if isObject && (c.tape.Contains(part, v) || jsontape.NameOf(part) == v) {
				at, inner = at.then("/"+spell(c.tape.Text(jsontape.NameOf(part)))), part
				break
			}
			if c.tape.Contains(part, v) {
				at, inner = at.then("/"+strconv.Itoa(i)), part
				break
			}
		}
		outer = inner
	}
	return at
}
