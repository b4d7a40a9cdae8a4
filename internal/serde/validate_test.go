package serde

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

const (
	validatedAvro = `{"type":"record","name":"R","fields":[{"name":"ok","type":"boolean"},{"name":"n","type":"int"},
		{"name":"tags","type":{"type":"array","items":"string"}},{"name":"next","type":["null","R"]}]}`
	validatedProto3 = `syntax="proto3"; message M { string s = 1; M next = 2; repeated fixed32 n = 3; map<string, int32> m = 9;
		message Inner { int32 i = 1; } }`
	validatedProto2 = `message M { required string s = 1; optional group G = 2 { required int32 i = 1; } extensions 5 to 9; }
		extend M { optional M more = 5; }`
	validatedJSON = `{"properties":{"n":{"type":"integer"}}}`
)

var validations = []struct{ language, schema, payload, problem string }{
	{"AVRO", validatedAvro, "\x01\x02\x02\x02a\x00\x00", ""},
	{"AVRO", validatedAvro, "\x01\x02\x01\x04\x02a\x00\x00", ""},
	{"AVRO", validatedAvro, "\x01\x02\x01\x06\x02a\x00\x00", "field tags, a block has another size"},
	{"AVRO", validatedAvro, "", "field ok, the data ends"},
	{"AVRO", validatedAvro, "\x01\xff\xff\xff\xff\x7f\x00\x00", "field n, a number"},
	{"AVRO", validatedAvro, "\x01\x02\x02\x02\xff\x00\x00", "field tags.0, the text is not UTF-8"},
	{"AVRO", validatedAvro, "\x01\x02\x02\x01", "negative"},
	{"AVRO", validatedAvro, "\x01\x02\x00\x02\x07", "field next.ok, the boolean"},
	{"AVRO", validatedAvro, "\x01\x02\x00\x04", "no branch 2"},
	{"AVRO", validatedAvro, "\x01\x02\x00\x00xy", "2 bytes are left"},
	{"AVRO", validatedAvro, strings.Repeat("\x01\x02\x00\x02", avroDepthMax), "too deeply"},
	{"AVRO", `{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\x0f\x00", "too many empty values"},
	{"AVRO", `{"type":"error","name":"E","fields":[{"name":"n","type":"int"}]}`, "\x02", ""},
	{"AVRO", `"bytes"`, "anything", ""},
	{"PROTOBUF", validatedProto3, "\x00\x0a\x01a\x1a\x041234\x1d1234\x78\x01", ""},
	{"PROTOBUF", validatedProto3, "\x02\x00", ""},
	{"PROTOBUF", validatedProto3, "\x04\x00\x00\x08\x01", ""}, // Inner, for Java
	{"PROTOBUF", validatedProto3, "\x04\x00\x02\x08\x01", ""}, // and for Python
	{"PROTOBUF", validatedProto3, "\x02\x02", "indexes"},
	{"PROTOBUF", validatedProto3, "", "indexes"},
	{"PROTOBUF", validatedProto3, "\x00\x12\x02\x08\x01", "field next.s, the wire type is 0"},
	{"PROTOBUF", validatedProto3, "\x00\x4a\x03\x0a\x01\xff", "field m.key, the text is not UTF-8"},
	{"PROTOBUF", validatedProto3, "\x00\x1a\x03123", "field n, a number"},
	{"PROTOBUF", validatedProto3, "\x00\x00", "tag"},
	{"PROTOBUF", validatedProto3, "\x00" + strings.Repeat("\x7b", 200), "too deeply"},
	{"PROTOBUF", validatedProto2, "\x00\x0a\x01\xff\x13\x08\x01\x14", ""},
	{"PROTOBUF", validatedProto2, "\x00\x0a\x00\x13\x14", "field g.i, a value is required"},
	{"PROTOBUF", "message M { enum E { A = 1; } required E e = 1; }", "\x00\x08\x01", ""},
	{"PROTOBUF", "message M { enum E { A = 1; } required E e = 1; }", "\x00\x08\x02", "field e, a value is required"},
	{"PROTOBUF", validatedProto2, "\x00\x0a\x00\x2a\x00", "field more.s, a value is required"},
	{"JSON", validatedJSON, `{"n":1}`, ""},
	{"JSON", validatedJSON, `{"n":"1"}`, "/n: the type must be"},
	{"JSON", validatedJSON, `{} x`, "not JSON"},
	{"JSON", validatedJSON, "\"\xff\"", "not UTF-8"},
	{"JSON", `{"$ref":"#"}`, `1`, "would not end"},
}

func TestValidationNamesTheField(t *testing.T) {
	for _, c := range validations {
		err := must.Get(NewValidator(t.Context(), c.language, c.schema, nil)).Validate([]byte(c.payload))
		if (err == nil) != (c.problem == "") || !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%s %.40q: got %v, want %q", c.language, c.payload, err, c.problem)
		}
	}
}

// The Avro and Protobuf libraries must read whatever passes.
func FuzzValidation(f *testing.F) {
	for _, c := range validations {
		f.Add([]byte(c.payload))
	}
	decoders := map[codec]Validator{}
	decoders[must.Get(compileAvro([]source{{Text: validatedAvro}}))] = must.Get(NewValidator(f.Context(), "AVRO", validatedAvro, nil))
	for _, text := range []string{validatedProto2, validatedProto3} {
		compiled := must.Get(compileProtobuf(f.Context(), []source{{Name: rootSource, Text: text}}))
		decoders[compiled] = newProtobufValidator(compiled)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		for decoder, validator := range decoders {
			if validator.Validate(payload) == nil && len(payload) < 2*nestingMax { // a longer one can be too deep to print
				_, _, err := decoder.decode(payload)
				must.Succeed(t, err)
			}
		}
	})
}
