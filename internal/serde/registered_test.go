package serde

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/serde/avroschema"
	"github.com/quire-log/quire/internal/serde/jsonschema"
	"github.com/quire-log/quire/internal/serde/protoschema"
	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

// roundTrip encodes the template of a schema, and decodes it again.
func roundTrip(c codec, err error) error {
	if err != nil {
		return err
	}
	text, err := c.template("")
	if err != nil {
		return err
	}
	payload, err := c.encode(nil, text, "")
	if err != nil {
		return err
	}
	_, _, err = c.decode(payload)
	return err
}

// The schemas are those on which the registry's verdicts are compared with Confluent's.
func TestWhateverRegistersEncodesAndDecodes(t *testing.T) {
	for dir, language := range map[string]struct {
		parse schema.Parser
		use   func([]source) error
	}{
		"avroschema":  {avroschema.Parse, func(s []source) error { return roundTrip(compileAvro(s)) }},
		"protoschema": {protoschema.Parse, func(s []source) error { return roundTrip(compileProtobuf(t.Context(), s)) }},
		"jsonschema":  {jsonschema.Parse, func(s []source) error { return roundTrip(compileJSONSchema(s), nil) }},
	} {
		used := 0
		for _, file := range []string{"odd", "generated"} {
			for _, c := range must.Get(schemajudge.Read[schemajudge.Case](dir + "/testdata/" + file + ".json.zst")) {
				v := c.Earlier
				parsed, err := language.parse(v.Text, v.References)
				if err != nil || parsed.Validate() != nil {
					continue
				}
				err = language.use(append(v.References, source{Name: "root", Text: parsed.Canonical()}))
				if err == nil {
					used++
				} else if !errors.Is(err, jsonschema.ErrMismatch) { // a template knows nothing of bounds
					t.Errorf("%s %s: %v: %.200q", dir, file, err, v.Text)
				}
			}
		}
		if used < 500 {
			t.Errorf("%s: only %d schemas were used", dir, used)
		}
	}
}

func TestSchemasAtTheRegistrysLimits(t *testing.T) {
	f := newFake(t)
	nested := func(open, inner, closing string, depth int) string {
		return strings.Repeat(open, depth) + inner + strings.Repeat(closing, depth)
	}
	var references []string
	for i := range 150 {
		f.register(fmt.Sprint("r", i), sr.TypeAvro, fmt.Sprintf(`{"type":"fixed","name":"R%d","size":1}`, i))
		references = append(references, fmt.Sprintf("R%d=r%[1]d", i))
	}
	f.register("references", sr.TypeAvro, `["null","R149"]`, references...)
	f.register("avro", sr.TypeAvro, nested(`{"type":"array","items":`, `"int"`, "}", 990))
	f.register("json", sr.TypeJSON, nested(`{"items":`, "{}", "}", 990))
	f.register("protobuf", sr.TypeProtobuf, `syntax = "proto3";`+nested("message M { map<string, int32> n = 1;", "", "}", 98))
	f.register("patterns", sr.TypeJSON, `{"pattern":"(?i)^(?!admin)Ab[\\u0020-\\u007e]\\p{Alnum}$"}`)
	for subject, text := range map[string]string{
		"references": "null", "avro": "[[]]", "json": "[[]]", "protobuf": `{"n":{"a":1}}`, "patterns": `"aB-1"`,
	} {
		t.Run(subject, func(t *testing.T) {
			e, err := f.client.Encoder(t.Context(), subject, "")
			must.Succeed(t, err)
			data, err := e.Encode([]byte(text))
			if d := f.client.Decode(t.Context(), Field{Data: data}, Schema); err != nil || string(d.JSON) != text {
				t.Error(describe(d), err)
			}
		})
	}
}

func TestOnlyUnknownIDsAreRateLimited(t *testing.T) {
	f := newFake(t)
	for i := range 600 {
		data := f.register(fmt.Sprint("s", i), sr.TypeAvro, fmt.Sprintf(`{"type":"record","name":"R%d","fields":[]}`, i))
		must.Succeed(t, f.client.Decode(t.Context(), Field{Data: data}, Auto).Err)
	}
}
