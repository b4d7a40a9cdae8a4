package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

const (
	seventh = `"$schema":"http://json-schema.org/draft-07/schema#",`
	late    = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
)

var checkCases = []struct{ keywords, fits, misfits string }{
	{`"type":["integer","null"]`, `1.0`, `1.5`},
	{`"enum":[{"a":1,"b":[2]}]`, `{"b":[2.0],"a":1}`, `{"a":1,"b":["2"]}`},
	{`"enum":[1,"2"]`, `"\u0032"`, `"1"`},
	{`"const":9007199254740992`, `9007199254740992`, `9007199254740993`},
	{`"multipleOf":0.01`, `19.99`, `19.999`},
	{`"minimum":1,"exclusiveMaximum":2`, `1`, `2`},
	{`"$schema":"http://json-schema.org/draft-04/schema#","minimum":1,"exclusiveMinimum":true`, `1.1`, `1`},
	{`"maxLength":1`, `"ü"`, `"ab"`},
	{`"pattern":"^(?!admin)"`, `"ann"`, `"admin"`},
	{`"items":[{"type":"null"}],"additionalItems":false`, `[null]`, `[null,1]`},
	{`"uniqueItems":true`, `[1,"1"]`, `[1,1.0]`},
	{`"patternProperties":{"^a":{}},"additionalProperties":false`, `{"ab":1}`, `{"b":1}`},
	{`"propertyNames":{"maxLength":1},"required":["a"]`, `{"a":1}`, `{"a":1,"bc":1}`},
	{seventh + `"dependencies":{"a":["b"]}`, `{"b":1}`, `{"a":1}`},
	{`"oneOf":[{"minimum":1},{"maximum":2}]`, `3`, `2`},
	{`"if":{"minimum":1},"then":{"not":{"const":2}},"else":false`, `1`, `2`},
	{`"$ref":"#/definitions/a","type":"null","definitions":{"a":{"type":"string"}}`, `""`, `null`},
	{late + `"contains":{"const":1},"maxContains":1`, `[1,2]`, `[1,1]`},
	{late + `"prefixItems":[true],"unevaluatedItems":false`, `[1]`, `[1,2]`},
	{late + `"anyOf":[{"properties":{"a":{"const":1}}},true],"unevaluatedProperties":false`, `{"a":1}`, `{"a":2}`},
	{late + `"$ref":"inner#n","$defs":{"i":{"$id":"inner","$defs":{"n":{"$anchor":"n","type":"null"}}}}`, `null`, `1`},
	{late + `"$dynamicAnchor":"n","maxItems":1,"$ref":"list",
		"$defs":{"l":{"$id":"list","$dynamicAnchor":"n","items":{"$dynamicRef":"#n"}}}`, `[[1]]`, `[[1,2]]`},
	{late + `"$ref":"https://json-schema.org/draft/2019-09/schema"`, `{}`, `1`},
	{`"maxProperties":1,"properties":{"a":{"const":2}}`, `{"a":1,"a":2}`, `{"a":2,"a":1}`},
	{`"multipleOf":7`, `7e999999`, `1e999999`},

	// The dialects disagree about the records below. keeps I6
	// These pass in JavaScript:
	{`"type":"string","nullable":true`, `null`, `1`},
	{`"maximum":9223372036854775807`, `9223372036854776000`, `9223372036854775808`},
	// These pass in Java and Python:
	{`"type":["string","null"],"not":{"type":"string","nullable":true}`, `null`, `""`},
	// These pass in JavaScript and Python:
	{`"multipleOf":0.1`, `0.9000000000000001`, `0.35`},
	{`"contains":{"const":1},"minContains":0,"type":"array"`, `[]`, `1`},
	{`"type":"array","items":{"$ref":"#n"},"$defs":{"n":{"$anchor":"n","type":"null"}}`, `[null]`, `[1]`},
	{`"oneOf":[{"$ref":"#/$defs/n","minimum":2},{"$ref":"#/$defs/n","maximum":1}],"$defs":{"n":{"type":"number"}}`, `1`, `""`},
	// These pass in Python:
	{`"type":"number","minimum":0`, `NaN`, `-Infinity`},
	{`"prefixItems":[{"type":"number"}],"items":false`, `[1]`, `["a"]`},
	{`"type":"object","dependencies":{"a":["b"]}`, `{"a":1}`, `1`},
	// These pass in Java:
	{`"oneOf":[{"type":"integer"},{"type":"number"}]`, `1.0`, `1`},
	{`"oneOf":[{"type":"string","format":"date"},{"type":"string","format":"email"}]`, `"2020-01-01"`, `1`},
	{`"if":{"format":"date"},"then":{"maxLength":10},"else":{"maxLength":11}`, `"12345678901"`, `"123456789012"`},
	// These pass in Java and JavaScript:
	{`"patternProperties":{"^\\w+$":{"type":"null"}},"additionalProperties":{"type":"string"}`, `{"ü":""}`, `{"ü":1}`},
}

func TestCheck(t *testing.T) {
	for _, c := range checkCases {
		checker := must.Get(NewChecker("{"+c.keywords+"}", nil))
		fits, misfits := checker.Check([]byte(c.fits)), checker.Check([]byte(c.misfits))
		if fits != nil || !errors.Is(misfits, ErrMismatch) {
			t.Errorf("%s: %s gives %v, and %s gives %v", c.keywords, c.fits, fits, c.misfits, misfits)
		}
	}
}

func TestCheckTakesManyValuesOfALongEnum(t *testing.T) {
	var codes strings.Builder
	for i := range 250 {
		fmt.Fprintf(&codes, `"c%d",`, i)
	}
	checker := must.Get(NewChecker(`{"items":{"enum":[`+codes.String()+`"ZW"]}}`, nil))
	must.Succeed(t, checker.Check([]byte("["+strings.Repeat(`"ZW",`, 6000)+`"ZW"]`)))
}

func checkText(schema, record string) error {
	return must.Get(NewChecker(schema, nil)).Check([]byte(record))
}

// keeps I7
func TestARecordThatCannotBeCheckedGetsNoVerdict(t *testing.T) {
	doubling := `{"$ref":"#/definitions/0","definitions":{"40":{}`
	for i := range 40 {
		doubling += fmt.Sprintf(`,"%d":{"allOf":[{"$ref":"#/definitions/%d"},{"$ref":"#/definitions/%[2]d"}]}`, i, i+1)
	}
	for _, c := range []struct{ schema, record, cause string }{
		{`{"not":{"items":{"pattern":"^(a|aa|a?a)+\\1$"}}}`, `["` + strings.Repeat("a", 100) + `b"]`, "/0: the pattern `^(a|aa"},
		{`{"not":{"$ref":"#"}}`, `1`, "would not end"},
		{doubling + "}}", `1`, "take too long"},
		{`{"items":{"$ref":"other"}}`, `[1]`, "not among the schema's references"},
		{`{}`, strings.Repeat("[", 1001), "1000 levels"},
	} {
		if err := checkText(c.schema, c.record); !errors.As(err, new(*UncheckedError)) || !strings.Contains(err.Error(), c.cause) {
			t.Errorf("%.100s gives %v", c.schema, err)
		}
	}
}

func TestARecursiveUnionTakesFewSteps(t *testing.T) {
	const depth = 300
	for _, keywords := range []string{`"anyOf"`, `"oneOf"`, late + `"unevaluatedProperties":false,"oneOf"`} {
		parts := `{"type":"number"}`
		for _, op := range []string{"add", "sub", "mul", "div"} {
			parts += `,{"type":"object","properties":{"of":{"$ref":"#"},"op":{"const":"` + op + `"}}}`
		}
		schema := "{" + keywords + ":[" + parts + "]}"
		nested := func(inner string) string {
			return strings.Repeat(`{"of":`, depth) + inner + strings.Repeat(`,"op":"div"}`, depth)
		}
		fits, misfits := checkText(schema, nested("1")), checkText(schema, nested("null"))
		if fits != nil || !errors.Is(misfits, ErrMismatch) {
			t.Errorf("%s: got %v and %v", keywords, fits, misfits)
		}
	}
}

func TestAMismatchNamesItsPlace(t *testing.T) {
	const list = `{"type":"array","items":{"$ref":"#"}}`
	for _, c := range []struct{ schema, record, want string }{
		{`{"items":{"properties":{"a":{"maxLength":1}}}}`, `[{},{"b":[],"a":"xy"}]`, "/1/a: maxLength is 1, but it has 2"},
		{`{"propertyNames":{"pattern":"^a"}}`, `{"a":1,"b":{"c":1}}`, `/b: "b" does not match the pattern "^a"`},
		{`{"required":["a","b","c"]}`, `{"b":1}`, `the root: it lacks the required properties ["a" "c"]`},
		{`{"additionalProperties":false}`, `{"a":1}`, "/a: the schema allows nothing here"},
		{`{"anyOf":[{"type":"null"},{"minimum":2}]}`, `1`, `the root: it fits no part of anyOf (the root: the type must be "null", ` +
			`but it is a number; the root: 1 is beyond the minimum 2)`},
	} {
		if err := checkText(c.schema, c.record); fmt.Sprint(err) != c.want {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
	err := checkText(`{"anyOf":[`+list+","+list+"]}", strings.Repeat("[", 100)+"1"+strings.Repeat("]", 100))
	if !errors.Is(err, ErrMismatch) || len(err.Error()) > 500 {
		t.Errorf("nested alternatives give %v", err)
	}
}

// BenchmarkCheck has the JSON record of BenchmarkDataValidation.
// pydantic puts the null of an optional field last, and other generators put it first.
func TestANestedUnionNamesThePartThatTheValueWasMeantFor(t *testing.T) {
	const (
		cat  = `{"properties":{"kind":{"const":"cat"},"lives":{"maximum":9}}}`
		dog  = `{"properties":{"kind":{"const":"dog"}}}`
		null = `{"type":"null"}`
	)
	for _, parts := range [][]string{{cat, dog}, {dog, cat}, {cat, null}, {null, cat}} {
		schema := `{"anyOf":[{"oneOf":[` + strings.Join(parts, ",") + `]}]}`
		for _, record := range []string{`{"kind":"cat","lives":10}`, `{"lives":10,"kind":"cat"}`} {
			if err := checkText(schema, record); err == nil || !strings.Contains(err.Error(), "/lives: 10 is beyond") {
				t.Errorf("%s under %s: %v", record, schema, err)
			}
		}
	}
}

func BenchmarkCheck(b *testing.B) {
	checker := must.Get(NewChecker(`{"required":["id"],"properties":{"id":{"type":"integer"},"count":{"type":"integer"},
		"paid":{"type":"boolean"},"total":{"type":"number"},"user":{"type":"string"},"note":{"type":"string"}}}`, nil))
	record := []byte(`{"id":1048576,"count":3,"paid":true,"total":19.99,"user":"ann@example.com","note":"nnnnnnnnnn"}`)
	b.SetBytes(int64(len(record)))
	b.ReportAllocs()
	for b.Loop() {
		if err := checker.Check(record); err != nil {
			b.Fatal(err)
		}
	}
}

func FuzzCheck(f *testing.F) {
	for _, c := range checkCases {
		f.Add("{"+c.keywords+"}", c.misfits)
	}
	f.Fuzz(func(t *testing.T, text, record string) {
		checker, err := NewChecker(text, nil)
		if err != nil {
			return
		}
		finite := strings.NewReplacer("NaN", "0", "Infinity", "0").Replace(record)
		if checker.Check([]byte(record)) == nil && !json.Valid([]byte(finite)) {
			t.Error("a record that is not JSON has passed")
		}
		if template, err := checker.Template(1 << 10); err == nil && !json.Valid(template) {
			t.Errorf("the template is %s", template)
		}
	})
}
