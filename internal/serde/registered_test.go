package serde

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/serde/avroschema"
	"github.com/quire-log/quire/internal/serde/jsonschema"
	"github.com/quire-log/quire/internal/serde/protoschema"
	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/golden"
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

// The schemas are those on which the registry's verdicts are compared with Confluent's. That registers some by which no record can be
// written: they contain themselves without an end, have nothing to choose from, or leave a name or a number open.
func TestWhateverRegistersEncodesAndDecodes(t *testing.T) {
	golden.LeaveToCI(t)
	for dir, language := range map[string]struct {
		parse                schema.Parser
		use                  func([]source) error
		impossible           string
		impossiblePercentMax int
	}{
		"avroschema": {
			avroschema.Parse, func(s []source) error { return roundTrip(compileAvro(s)) },
			`is not of the type \S*[RT]\d*$|T\d+ has no field|must be null|expected one of $|expected \d{10} bytes|duplicate union`, 20,
		},
		"protoschema": {
			protoschema.Parse, func(s []source) error { return roundTrip(compileProtobuf(t.Context(), s)) },
			`required field|has no message|twice|already declared|conflicting|two values|invalid number|is unknown`, 12,
		},
		"jsonschema": {jsonschema.Parse, func(s []source) error { return roundTrip(compileJSONSchema(s), nil) }, `would not end`, 3},
	} {
		read := func(file string) []schemajudge.Case {
			return must.Get(schemajudge.Read[schemajudge.Case](dir + "/testdata/" + file))
		}
		var registered, used, impossible int
		for _, c := range append(read("odd.json.zst"), read("generated.json.zst")[:500]...) {
			v := c.Earlier
			parsed, err := language.parse(v.Text, v.References)
			if err != nil || parsed.Validate() != nil {
				continue
			}
			registered++
			switch err := language.use(append(v.References, source{Name: "root", Text: parsed.Canonical()})); {
			case err == nil:
				used++
			case errors.Is(err, jsonschema.ErrMismatch): // a template knows nothing of bounds
			case must.Get(regexp.MatchString(language.impossible, err.Error())):
				impossible++
			default:
				t.Errorf("%s: %v: %.300q", dir, err, v.Text)
			}
		}
		t.Logf("%s: of %d schemas, %d were used, and %d allow no record", dir, registered, used, impossible)
		if used < 400 || 100*impossible > language.impossiblePercentMax*registered {
			t.Errorf("%s: too few schemas were used", dir)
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
