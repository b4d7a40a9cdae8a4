package jsonschema

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

func validate(text string, references ...schema.Source) error {
	s, err := Parse(text, references)
	if err != nil {
		return err
	}
	return s.Validate()
}

func parse(t *testing.T, text string) *document {
	t.Helper()
	json, err := Parse(text, nil)
	d, ok := json.(*document)
	if err != nil || !ok {
		t.Fatal(err)
	}
	return d
}

// joinN joins the texts that a format gives for the numbers below n. The format may use the number and its successor.
func joinN(n int, format string) string {
	var texts []string
	for i := range n {
		texts = append(texts, strings.NewReplacer("<i>", fmt.Sprint(i), "<next>", fmt.Sprint(i+1)).Replace(format))
	}
	return strings.Join(texts, ",")
}

func nested(n int, before, inner, after string) string {
	return strings.Repeat(before, n) + inner + strings.Repeat(after, n)
}

func TestRefusalNamesThePlace(t *testing.T) {
	t.Parallel()
	var targets []string
	for i := range 20 {
		targets = append(targets, `{"$ref":"#`+strings.Repeat("/not", i)+`"}`)
	}
	large := nested(20, `{"not":`, `{"title":"`+strings.Repeat("x", TargetBytesMax/16)+`"}`, "}")
	for text, want := range map[string]string{
		"{\n\"a\":}":                           "not valid JSON: line 2, column 5",
		`"string"`:                             `#: expected a schema`,
		`{"properties":{"a":{"type":"text"}}}`: `#/properties/a/type: "text" is not null, boolean,`,
		`{"items":[{},{"minLength":"1"}]}`:     `#/items/1/minLength: expected an integer of 32 bits, found "1"`,
		`{"patternProperties":{"(":{}}}`:       "#/patternProperties: error parsing regexp: missing closing )",
		`{"not":{"$ref":"#/definitions/a"}}`:   "#/not: $ref leads to #/definitions, which does not exist",
		`{"$ref":"a.json#/not"}`:               "a.json#/not/required: expected an array of strings",
		`{"$ref":"https://example.invalid/a"}`: `#: $ref "https://example.invalid/a" is not among the schema's references`,
		`{"$ref":"file:///schemas/a.json"}`:    `#: $ref "file:///schemas/a.json" is not among the schema's references`,

		nested(orderedjson.DepthMax, `{"not":`, "{}", "}"):                "nested more than 1000 levels deep",
		`{"anyOf":[` + strings.Repeat("true,", SubschemasMax) + `{}]}`:    "#/anyOf/199999: the schema has more than 200000 subschemas",
		`{"a":[` + strings.Repeat(`{"$id":""},`, AddressesMax+1) + `{}]}`: "the schema goes beyond 100000 addresses",
		`{"$id":"` + strings.Repeat("a", AddressBytesMax+1) + `"}`:        "#: $id gives an address of more than 1024 bytes",
		`{"pattern":"` + strings.Repeat("a", PatternBytesMax+1) + `"}`:    "#/pattern: the pattern is longer than 16384 bytes",
		`{"anyOf":[` + strings.Join(targets, ",") + `],` + large[1:]:      "the targets of $ref have more than 16777216 bytes",
	} {
		err := validate(text, schema.Source{Name: "a.json", Text: `{"not":{"required":true}}`})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: error = %v, want %s", text, err, want)
		}
	}
}

// Folding the case of these classes would take minutes.
func TestPatternsThatIgnoreCase(t *testing.T) {
	if err := validate(`{"anyOf":[` + joinN(60, `{"pattern":"(?i)<i>`+strings.Repeat(`[\\u0000-\\uffff]`, 800)+`"}`) + `]}`); err != nil {
		t.Error(err)
	}
}

// A serializer names a reference by a URL, or by a name that is relative to the schema's $id.
func TestReferencesWithHosts(t *testing.T) {
	for _, name := range []string{"https://example.invalid/shop/address.json", "address.json"} {
		for _, draft := range []string{"", "2020"} {
			text := inDraft(`{"$id":"https://example.invalid/shop/order.json","items":{"$ref":"address.json#/not"}}`, draft)
			if err := validate(text, schema.Source{Name: name, Text: `{"not":{}}`}); err != nil {
				t.Errorf("%s with the reference %s: %v", text, name, err)
			}
		}
	}
}

func TestExplanations(t *testing.T) {
	const (
		open     = `{"type":"object","properties":{"id":{"type":"string"}}}`
		withNote = `{"type":"object","properties":{"id":{"type":"string"},"note":{"type":"string"}}}`
	)
	nullable := func(s string) string {
		return `{"properties":{"lines":{"items":{"oneOf":[{"type":"null"},` + s + `]}}}}`
	}
	for _, c := range []struct {
		earlier, next string
		direction     schema.Direction
		want          string
	}{
		{open, withNote, schema.Backward, `OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL note: the new schema restricts the property
			note, but the earlier schema is open and does not list it, so its records may have any value there; leave the property out,
			or give it the schema {}. To add properties, the earlier schema must have "additionalProperties": false at the root. If it
			is too late for that, and no record has other properties, set the subject's compatibilityPolicy to LENIENT`},
		{nullable(withNote), nullable(open), schema.Forward, `COMBINED_TYPE_SUBSCHEMAS_CHANGED lines[].note: the earlier schema
			restricts the property lines[].note, but the new schema is open and does not list it, so its records may have any value
			there; keep the property as the earlier schema has it`},
		{`{"type":["string","null"]}`, `{"type":"string"}`, schema.Backward, `TYPE_CHANGED the root: the root is a string or null in
			the earlier schema, but a string in the new schema; keep it a string or null, written as in the earlier schema`},
		{`{"type":"string","enum":["a"]}`, `{"type":"string","enum":["a","{at}"]}`, schema.Forward, `COMBINED_TYPE_SUBSCHEMAS_CHANGED
			the root: the root may be "{at}" in the new schema, but the enum of the earlier schema lacks that value;
			remove "{at}" from the enum`},
		{`{"items":[{"maximum":2.5}]}`, `{"items":[{"maximum":0.1}]}`, schema.Backward, `MAXIMUM_DECREASED [0]: [0] has maximum 0.1
			in the new schema, which is stricter than 2.5 in the earlier schema; set maximum to 2.5, or remove it`},
		{`{"multipleOf":0.3}`, `{"multipleOf":0.1}`, schema.Backward, ``},
		{`{"multipleOf":0.3}`, `{"multipleOf":0.1}`, schema.Forward, `MULTIPLE_OF_EXPANDED the root: the root has multipleOf 0.1 in the ` +
			`new schema, but 0.3 in the earlier schema; keep multipleOf 0.3`},
		{`{"const":null}`, `{"const":null,"title":"A"}`, schema.Backward, ``},
		{`{"type":1}`, `{}`, schema.Backward, `INVALID_SCHEMA the root: the earlier schema is invalid: #/type: expected a type's name or ` +
			`an array of them, found 1; delete the earlier version, or register the new schema under another subject`},
	} {
		found, err := parse(t, c.next).Compare(parse(t, c.earlier), c.direction, schema.NewBudget(1000))
		got := ""
		for _, i := range found {
			got += fmt.Sprintf("%s %s: %s; %s", i.Code, i.Path, i.Problem, i.Remedy)
		}
		if err != nil || got != strings.Join(strings.Fields(c.want), " ") {
			t.Errorf("%s after %s: %v\n got: %s\nwant: %s", c.next, c.earlier, err, got, c.want)
		}
	}
}

func TestLenientPolicy(t *testing.T) {
	for _, c := range [][3]string{
		{`{"type":"object"}`, `{"properties":{"a":{"type":"string"}},"additionalProperties":false}`, ""},
		{`{"properties":{"a":{}}}`, `{"additionalProperties":false}`, ""},
		{`{"type":"object"}`, `{"properties":{"a":{"type":"string"}},"required":["a"]}`, "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"},
		{`{"additionalProperties":{"type":"null"}}`, `{"properties":{"a":{"type":"string"}}}`, "TYPE_CHANGED"},
	} {
		found, err := parse(t, c[1]).CompareLeniently(parse(t, c[0]), schema.Backward, schema.NewBudget(1000))
		got := ""
		for _, i := range found {
			got += i.Code
		}
		if err != nil || got != c[2] {
			t.Errorf("%s after %s = %q, %v, want %q", c[1], c[0], got, err, c[2])
		}
	}
}

func TestCostlySchemas(t *testing.T) {
	t.Parallel()
	// chain has 60 definitions, each of which uses the next one twice.
	chain := func(link, last string) string {
		link = strings.ReplaceAll(link, "<ref>", `"$ref":"#/$defs/d<next>"`)
		return `{"$ref":"#/$defs/d0","$defs":{` + joinN(60, `"d<i>":`+link) + `,"d60":` + last + `}}`
	}
	const properties, alternatives = `{"properties":{"a":{<ref>},"b":{<ref>}}}`, `{"anyOf":[{<ref>},{<ref>,"title":"B"}]}`
	web := `{"$ref":"#/$defs/d0","$defs":{` + joinN(30, `"d<i>":{"properties":{ALL}}`) + `}}`
	web = strings.ReplaceAll(web, "ALL", joinN(30, `"p<i>":{"$ref":"#/$defs/d<i>"}`))
	constants := func(n int) string { return `{"oneOf":[` + joinN(n, `{"const":<i>}`) + `]}` }
	backtracks := `{"patternProperties":{"^(a|aa)+\\1$":{}}}`
	for _, c := range []struct{ name, earlier, next, want string }{
		{"shared definitions", chain(properties, `{"type":"integer"}`), chain(properties, `{"type":"number"}`), "0 findings"},
		{"a shared change", chain(properties, `{"type":"number"}`), chain(properties, `{"type":"integer"}`), "100 findings"},
		{"mutual recursion", web, web, "0 findings"},
		{"mutual recursion in a late draft", inDraft(web, "2020"), inDraft(web, "2020"), "0 findings"},
		{"many constants", constants(2000), constants(2001), "0 findings"},
		{"nested alternatives", `{"type":"string"}`, chain(alternatives, `{"type":"null"}`), "too costly"},
		{"a cycle", `{"type":"string"}`, `{"anyOf":[{"$ref":"#"}]}`, "at the root, subschemas nest more than 10000 levels deep"},
		{"backtracking", `{"properties":{"` + strings.Repeat("a", 80) + `b":{}}}`, backtracks, "in matching patternProperties"},
	} {
		found, err := parse(t, c.next).Compare(parse(t, c.earlier), schema.Backward, schema.NewBudget(200_000))
		got := fmt.Sprint(len(found), " findings")
		if got != c.want && (!errors.Is(err, schema.ErrTooCostly) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %s and %v, want %s", c.name, got, err, c.want)
		}
		if got == c.want && err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// I3: whatever the budget is, the verdict is the true one or none.
func TestSmallBudgets(t *testing.T) {
	for _, p := range generatePairs(7, 150) {
		earlier, earlierErr := Parse(p.Earlier.Text, p.Earlier.References)
		next, nextErr := Parse(p.New.Text, p.New.References)
		if err := errors.Join(earlierErr, nextErr); err != nil {
			t.Fatal(err)
		}
		want, wantErr := next.Compare(earlier, schema.Backward, schema.NewBudget(100_000))
		for steps := 0; steps < 60 && wantErr == nil; steps++ {
			found, err := next.Compare(earlier, schema.Backward, schema.NewBudget(steps))
			if err == nil && (len(found) > 0) != (len(want) > 0) {
				t.Fatalf("%v with %d steps: %v, want %v", p, steps, found, want)
			}
		}
	}
}

func FuzzParseAndCompare(f *testing.F) {
	for _, p := range generatePairs(1, 40) {
		f.Add(p.Earlier.Text, p.New.Text, `{"$id":"urn:a","$defs":{"part":{"$anchor":"x","items":{"$ref":"#"}}}}`)
	}
	f.Fuzz(func(t *testing.T, earlier, next, referenced string) {
		references := []schema.Source{{Name: "other.json", Text: referenced}}
		pair := schemajudge.Pair{
			Earlier: schemajudge.Version{Text: earlier, References: references},
			New:     schemajudge.Version{Text: next, References: references},
		}
		// No registry has answered, so only the invariants count.
		for _, d := range schemajudge.Differences(schemajudge.Case{Pair: pair}, Parse) {
			if d.Aspect == "I2" || d.Aspect == "I5" {
				t.Error(d)
			}
		}
	})
}
