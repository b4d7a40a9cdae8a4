package serde

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/units"
)

// A Filter tests fields of decoded values. The nil Filter passes everything.
type Filter struct {
	conditions []condition
	ignoreCase bool
}

// A condition compares one field with a value, as in `total > 20`.
type condition struct {
	path     []string // empty for the whole value
	operator string
	text     string // the value, without its quotes
	quoted   bool
	isNumber bool      // text is a number, and was not quoted
	time     time.Time // text as a time, or zero if it is not a time
}

const (
	filterBytesMax = 2000
	quotedPattern  = `"(?:[^"\\]|\\.)*"`
	curlyPattern   = `[“„][^“”]*[”“]|‘[^’]*’` // as word processors and phones write quotes
	namePattern    = `(?:` + quotedPattern + `|` + curlyPattern + `|[^\s"'.=!<>~:]+)`
	pathPattern    = `\.|\.?` + namePattern + `(?:\.` + namePattern + `)*`
	// A colon means equality, so that users can paste a line of a record's JSON.
	operatorPattern = `==?|!=|<=?|>=?|~|:`
	// A value without quotes does not end in a semicolon.
	valuePattern     = quotedPattern + `|` + curlyPattern + `|'[^']*'|[^\s"'=<>~,](?:[^\s",]*[^\s",;])?`
	separatorPattern = `$|,|;|(?i:and)\s|&&`
)

var conditionPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(fmt.Sprintf(`^\s*(%s)\s*(%s)\s*(%s)\s*(?:%s)`,
		pathPattern, operatorPattern, valuePattern, separatorPattern))
})

var curlyQuoted = lazy.Regexp(`^(?:` + curlyPattern + `)$`)

var nameOfPath = lazy.Regexp(namePattern)

// ParseFilter reads conditions such as `status = paid and items.price >= 20`. It returns nil for a blank text.
func ParseFilter(text string, ignoreCase bool) (*Filter, error) {
	if len(text) > filterBytesMax {
		return nil, fmt.Errorf("a filter has at most %d bytes", filterBytesMax)
	}
	f := &Filter{ignoreCase: ignoreCase}
	for strings.TrimSpace(text) != "" {
		m := conditionPattern().FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf(`cannot read %.60q: expected FIELD, one of = != < <= > >= ~, and a value, `+
				`such as status = "paid" and total > 20`, strings.TrimSpace(text))
		}
		f.conditions = append(f.conditions, newCondition(m[1], m[2], m[3], ignoreCase))
		text = text[len(m[0]):]
	}
	if len(f.conditions) == 0 {
		return nil, nil
	}
	return f, nil
}

// newCondition builds a condition from the three parts that conditionPattern has matched.
func newCondition(path, operator, value string, ignoreCase bool) condition {
	c := condition{path: parsePath(path), operator: operator}
	c.text, c.quoted = unquote(value)
	if ignoreCase {
		c.text = strings.ToLower(c.text)
	}
	_, numeric := compareNumbers(c.text, c.text)
	c.isNumber = numeric && !c.quoted
	if t, err := units.ParseTime(c.text); err == nil {
		c.time = t
	}
	return c
}

// parsePath returns the names in a text that pathPattern has matched.
func parsePath(text string) (path []string) {
	if strings.HasPrefix(text, "$.") { // the root in JSONPath
		text = text[1:]
	}
	for _, name := range nameOfPath().FindAllString(text, -1) {
		name, _ = unquote(name)
		path = append(path, name)
	}
	return path
}

func unquote(word string) (_ string, quoted bool) {
	switch word[0] {
	case '"':
		return gjson.Parse(word).Str, true
	case '\'':
		return word[1 : len(word)-1], true
	}
	if curlyQuoted().MatchString(word) {
		runes := []rune(word)
		return string(runes[1 : len(runes)-1]), true
	}
	return word, false
}

// Passes reports whether a JSON text meets all conditions. A nil Filter passes every record.
// Any other Filter rejects a nil text, which stands for a record that has no JSON.
func (f *Filter) Passes(text []byte) bool {
	if f == nil {
		return true
	}
	if text == nil {
		return false
	}
	root := gjson.ParseBytes(text)
	for _, c := range f.conditions {
		if !f.meets(root, c) {
			return false
		}
	}
	return true
}

// meets reports whether a JSON value meets one condition. In an array, "!=" means that no item is equal.
func (f *Filter) meets(root gjson.Result, c condition) bool {
	negated := c.operator == "!="
	if negated {
		c.operator = "="
	}
	matches := f.anyAt(root, c.path, 0, func(v gjson.Result) bool { return f.matches(&c, v) })
	return matches != negated
}

// anyAt reports whether any value at a path passes a test. In an array, every item is tried, unless the path gives an index.
// An absent field is tested as the zero Result, which is null. arrays counts the arrays around v.
func (f *Filter) anyAt(v gjson.Result, path []string, arrays int, test func(gjson.Result) bool) (passed bool) {
	const arraysMax = 16 // gjson parses the text of each nested array again
	switch {
	case v.IsArray() && arrays < arraysMax:
		index := -1
		if len(path) > 0 {
			if n, err := strconv.Atoi(path[0]); err == nil && n >= 0 {
				index = n
			}
		}
		absent := index >= 0
		v.ForEach(func(i, item gjson.Result) bool {
			// A number in the path may also be the name of a field, as in Protobuf without a schema.
			numberIsName := index >= 0 && item.IsObject() && item.Get(path[0]).Exists()
			if index < 0 || numberIsName {
				absent = false
				passed = f.anyAt(item, path, arrays+1, test)
			}
			if !passed && int(i.Num) == index {
				absent = false
				passed = f.anyAt(item, path[1:], arrays+1, test)
			}
			return !passed
		})
		return passed || (absent && test(gjson.Result{}))
	case len(path) == 0:
		return test(v)
	}
	return f.anyAt(f.member(v, path[0]), path[1:], arrays, test)
}

// member returns a member of an object, or the zero Result.
func (f *Filter) member(v gjson.Result, wanted string) (member gjson.Result) {
	if v.IsObject() {
		v.ForEach(func(name, value gjson.Result) bool {
			if name.Str == wanted || (f.ignoreCase && strings.EqualFold(name.Str, wanted)) {
				member = value
			}
			return !member.Exists()
		})
	}
	return member
}

// matches applies a condition's operator to one JSON value.
func (f *Filter) matches(c *condition, v gjson.Result) bool {
	text := cmp.Or(v.Raw, "null")
	if v.Type == gjson.String {
		text = v.Str
	}
	if f.ignoreCase {
		text = strings.ToLower(text)
	}
	if c.operator == "~" {
		return v.Type != gjson.Null && strings.Contains(text, c.text)
	}
	order, numeric := c.compare(v, text)
	if c.operator[0] != '<' && c.operator[0] != '>' {
		return order == 0 && (v.Type != gjson.Null || !c.quoted) // null is not equal to "null"
	}
	if c.operator[0] == '<' {
		order = -order
	}
	ordered := numeric || (v.Type == gjson.String && !c.isNumber)
	allowsEqual := strings.HasSuffix(c.operator, "=")
	return ordered && (order > 0 || (order == 0 && allowsEqual))
}

// compare orders the JSON value v, whose text is given, against the condition's value. It compares them as numbers or as times
// if it can, and otherwise as text. numeric reports that v was read as a number.
func (c *condition) compare(v gjson.Result, text string) (order int, numeric bool) {
	if c.isNumber { // v may be a string, since Protobuf's JSON has 64-bit numbers as strings
		order, numeric = compareNumbers(text, c.text)
	}
	if !numeric {
		order = strings.Compare(text, c.text)
	}
	if c.time.IsZero() {
		return order, numeric
	}
	// Comparing times as text would ignore their zones, and put 05.1Z before 05Z.
	if order != 0 && v.Type == gjson.String {
		for _, layout := range []string{time.RFC3339, localLayout, time.DateOnly} {
			if t, err := time.Parse(layout, v.Str); err == nil {
				order = t.Compare(c.time)
				break
			}
		}
	}
	if t, ok := epochTime(v); ok {
		return t.Compare(c.time), true
	}
	return order, numeric
}

// epochTime reads a number as a time since 1970. It infers the unit from the magnitude, which is right for the years 1974 to 5138.
func epochTime(v gjson.Result) (t time.Time, ok bool) {
	n := v.Int()
	// Protobuf's JSON has 64-bit numbers as strings. A shorter string of digits may be a date, such as 20260131.
	isNumberText := v.Type == gjson.String && n >= 1e9
	switch {
	case v.Type != gjson.Number && !isNumberText:
		return t, false
	case n < 1e11:
		return time.Unix(n, 0), true
	case n < 1e14:
		return time.UnixMilli(n), true
	case n < 1e17:
		return time.UnixMicro(n), true
	}
	return time.Unix(0, n), true
}

// compareNumbers compares two numbers given as text. It is exact even for integers and decimals that a float64 would round.
func compareNumbers(a, b string) (order int, ok bool) {
	y, err := strconv.ParseFloat(b, 64)
	if err != nil || math.IsNaN(y) {
		return 0, false
	}
	x, err := strconv.ParseFloat(a, 64)
	if err != nil || math.IsNaN(x) {
		return 0, false
	}
	mayBeRounded := x == y && a != b
	if mayBeRounded && len(a) <= filterBytesMax && !strings.ContainsAny(a+b, "eEpP") { // an exponent could make a big.Rat huge
		exactA, okA := new(big.Rat).SetString(a)
		exactB, okB := new(big.Rat).SetString(b)
		if okA && okB {
			return exactA.Cmp(exactB), true
		}
	}
	return cmp.Compare(x, y), true
}
