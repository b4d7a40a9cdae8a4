package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

const late = `"$schema":"https://json-schema.org/draft/2020-12/schema",`

var checkCases = []struct{ keywords, fits, misfits string }{
	{`"type":["integer","null"]`, `1.0`, `1.5`},
	{`"enum":[{"a":1,"b":[2]}]`, `{"b":[2.0],"a":1}`, `{"a":1,"b":["2"]}`},
	{`"enum":[1,"2"]`, `"\u0032"`, `"1"`},
	{`"const":9007199254740993`, `9007199254740993`, `9007199254740992`},
	{`"multipleOf":0.01`, `19.99`, `19.999`},
	{`"minimum":1,"exclusiveMaximum":2`, `1`, `2`},
	{`"$schema":"http://json-schema.org/draft-04/schema#","minimum":1,"exclusiveMinimum":true`, `1.1`, `1`},
	{`"maxLength":1`, `"ü"`, `"ab"`},
	{`"pattern":"^(?!admin)"`, `"ann"`, `"admin"`},
	{`"items":[{"type":"null"}],"additionalItems":false`, `[null]`, `[null,1]`},
	{`"uniqueItems":true`, `[1,"1"]`, `[1,1.0]`},
	{`"patternProperties":{"^a":{}},"additionalProperties":false`, `{"ab":1}`, `{"b":1}`},
	{`"propertyNames":{"maxLength":1},"required":["a"]`, `{"a":1}`, `{"a":1,"bc":1}`},
	{`"dependencies":{"a":["b"]}`, `{"b":1}`, `{"a":1}`},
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
}

func TestCheck(t *testing.T) {
	for _, c := range checkCases {
		checker := must.Get(NewChecker("{"+c.keywords+"}", nil))
		if fits, misfits := checker.Check(c.fits), checker.Check(c.misfits); fits != nil || !errors.Is(misfits, ErrMismatch) {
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
	must.Succeed(t, checker.Check("["+strings.Repeat(`"ZW",`, 6000)+`"ZW"]`))
}

func TestAPatternThatUsesUpItsTimeGivesNoVerdict(t *testing.T) {
	checker := must.Get(NewChecker(`{"not":{"pattern":"^(a|aa|a?a)+\\1$"}}`, nil))
	if err := checker.Check(`"` + strings.Repeat("a", 100) + `b"`); !errors.Is(err, ErrSlow) || !strings.Contains(err.Error(), "(a|aa") {
		t.Errorf("got %v", err)
	}
}

func TestPatternsTakeNoStepsFromOtherKeywords(t *testing.T) {
	// The patterns need nearly all steps, as they do after a stall, and the keywords after them need more than the rest.
	const textBytes = 100_000
	patterns := strings.Repeat(`{"pattern":"^a"},`, 16)
	lengths := strings.Repeat(`{"minLength":1},`, 32)
	checker := must.Get(NewChecker(`{"allOf":[`+patterns+lengths+`true]}`, nil))
	if err := checker.Check(`"` + strings.Repeat("a", textBytes) + `"`); err != nil && !errors.Is(err, ErrSlow) {
		t.Error(err)
	}
}

func countMismatches(err error) int {
	count := 1
	if m, ok := errors.AsType[*mismatch](err); ok {
		for _, part := range m.parts {
			count += countMismatches(part)
		}
	}
	return count
}

func TestCheckKeepsFewMismatchesOfNestedAlternatives(t *testing.T) {
	const depth, list = 10, `{"type":"array","items":{"$ref":"#"}}`
	checker := must.Get(NewChecker(`{"anyOf":[`+list+","+list+"]}", nil))
	err := checker.Check(strings.Repeat("[", depth) + "1" + strings.Repeat("]", depth))
	if count := countMismatches(err); !errors.Is(err, ErrMismatch) || count > 3*depth {
		t.Errorf("%d mismatches are kept: %v", count, err)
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
		if checker.Check(record) == nil && !json.Valid([]byte(record)) {
			t.Error("a record that is not JSON has passed")
		}
		if template, err := checker.Template(1 << 10); err == nil && !json.Valid(template) {
			t.Errorf("the template is %s", template)
		}
	})
}
