package serde

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/quire-log/quire/internal/serde/protoschema"
	"github.com/quire-log/quire/internal/testing/must"

	"github.com/quire-log/quire/internal/serde/schema"
)

const (
	proto3     = `syntax = "proto3"; `
	entryBody  = `{ option map_entry = true; string key = 1; string value = 2; }`
	entryBytes = "\x0a\x06\x0a\x01a\x12\x01b"
)

// inBase64 returns a file descriptor, given in the text format, as a serializer registers it.
func inBase64(text string) string {
	file := &descriptorpb.FileDescriptorProto{}
	if err := prototext.Unmarshal([]byte(text), file); err != nil {
		panic(err)
	}
	return base64.StdEncoding.EncodeToString(must.Get(proto.Marshal(file)))
}

// lenientSchemas break rules of protoc. The payload is of the first message, and the JSON encodes to it again.
var lenientSchemas = []struct{ name, schema, payload, json string }{
	{"entry in lower case", proto3 + `message M { repeated tagsEntry tags = 1; message tagsEntry ` + entryBody + `}`,
		entryBytes, `{"tags":{"a":"b"}}`},
	{"entry shared and elsewhere", proto3 + `message M { repeated E a = 1; repeated E b = 2; E c = 3; } message E ` + entryBody,
		entryBytes + "\x1a\x03\x0a\x01k", `{"a":{"a":"b"},"b":{},"c":{"key":"k","value":""}}`},
	{"entry name taken", proto3 + `message M { map<string, string> t = 1; message TEntry { int32 n = 1; } TEntry e = 2; }`,
		entryBytes + "\x12\x02\x08\x01", `{"t":[{"key":"a","value":"b"}],"e":{"n":1}}`},
	{"entry without a value", proto3 + `message M { repeated E e = 1; message E { option map_entry = true; int32 key = 1; } }`,
		"\x0a\x02\x08\x01", `{"e":[{"key":1}]}`},
	{"map of an enum from 1", proto3 + `message M { map<int32, A> m = 1; } enum A { X = 1; }`,
		"\x0a\x04\x08\x01\x10\x01", `{"m":[{"key":1,"value":"X"}]}`},
	{"unknown options", proto3 + `option php_generic_services = true; option java_package = 1; option java_package = 2;
		message M { option a = b; int32 n = 1 [c = 1, packed = true, lazy = true, features.field_presence = NO]; }`, "\x08\x01", `{"n":1}`},
	{"same JSON name", proto3 + `message M { int32 user_id = 1; int32 userId = 2; }`, "\x08\x01\x10\x02", `{"user_id":1,"userId":2}`},
	{"crossed JSON names", proto3 + `message M { int32 a = 1 [json_name = "b"]; int32 b = 2 [json_name = "a"]; }`,
		"\x08\x01\x10\x02", `{"a":1,"b":2}`},
	{"same enum values", proto3 + `message M { A a = 1; B b = 2; } enum A { UNKNOWN = 0; M = 1; } enum B { UNKNOWN = 0; B = 1; b = 2; }`,
		"\x10\x01", `{"a":"UNKNOWN","b":"B"}`},
	{"enum from 1", proto3 + `message M { A a = 1; A b = 2; } enum A { X = 1; Z = 0; }`, "\x08\x01\x10\x00", `{"a":"X","b":"Z"}`},
	{"aliases", proto3 + `message M { A a = 1; } enum A { X = 0; Y = 0; } enum B { option allow_alias = true; Z = 0; }`, "", `{"a":"X"}`},
	{"empty declarations", proto3 + `message M { A a = 1; oneof o {} } enum A {} extend M {}`, "\x08\x03", `{"a":3}`},
	{"field named as its enum", proto3 + `message M { enum K { X = 0; } K K = 1; oneof n { int32 n = 2; } }`,
		"\x10\x00", `{"K":"X","n":0}`},
	{"proto2 enum in proto3", proto3 + `import "closed.proto"; message M { Closed c = 1; }`, "\x08\x01", `{"c":"ON"}`},
	{"defaults", proto3 + `message M { int32 n = 1 [default = 5]; repeated int32 r = 2 [default = "x"]; }`,
		"\x12\x01\x07", `{"n":0,"r":[7]}`},
	{"reserved", proto3 + `message M { reserved 1, 1 to 3, 9 to 8, 0, 5 to 999999999999; reserved "n", "n"; reserved m; int32 n = 1;
		optional int32 m = 19000; }`, "\x08\x01", `{"n":1}`},
	{"proto2 in proto3", proto3 + `message M { required int32 n = 1; optional group myG = 2 { int32 a = 1; } extensions 1 to 9; }`,
		"\x08\x00\x13\x08\x01\x14", `{"n":0,"myG":{"a":1}}`},
	{"no syntax or labels", `message M { int32 n = 1; repeated int32 r = 2; repeated int32 p = 3 [packed = true]; }`,
		"\x08\x00\x10\x01\x1a\x01\x01", `{"n":0,"r":[1],"p":[1]}`},
	{"imports", proto3 + `import "google/protobuf/empty.proto"; import "google/protobuf/empty.proto"; import "rules.proto";
		import "confluent/type/decimal.proto"; import "confluent/types/decimal.proto"; message M { confluent.type.Decimal d = 1; }`,
		"\x0a\x02\x18\x02", `{"d":{"value":"","precision":0,"scale":2}}`},
	{"services", proto3 + `message M { int32 n = 1; } service M { rpc R(Lost) returns (Lost); }`, "\x08\x01", `{"n":1}`},
	{"extensions", proto3 + `message M { extensions 5; } extend M { required int32 e = 1; Lost l = 2; }
		extend google.protobuf.FieldOptions { int32 o = 1; }`, "\x08\x01", `{"[e]":1}`},
	{"edition 2024", `edition = "2024"; option features = { message_encoding: DELIMITED }; option features.(pb.java).a = true;
		message M { M m = 1; map<int32, M> t = 2; required int32 n = 3; }`,
		"\x0b\x18\x01\x0c\x12\x06\x08\x01\x12\x02\x18\x02\x18\x03", `{"m":{"t":{},"n":1},"t":{"1":{"t":{},"n":2}},"n":3}`},
	{"descriptor", inBase64(`syntax: "proto3" dependency: "google/protobuf/duration.proto" message_type { name: "M"
		field { name: "tags" number: 1 label: LABEL_REPEATED type_name: "tagsEntry" }
		field { name: "a" number: 2 type: TYPE_INT32 oneof_index: 1 }
		field { name: "d" number: 3 type_name: ".google.protobuf.Duration" }
		field { name: "b" number: 4 type: TYPE_INT32 oneof_index: 1 }
		field { name: "o" number: 5 type: TYPE_INT32 proto3_optional: true }
		oneof_decl { name: "empty" } oneof_decl { name: "split" }
		nested_type { name: "tagsEntry" options { map_entry: true }
			field { name: "value" number: 2 type: TYPE_STRING } field { name: "key" number: 1 type: TYPE_STRING } } }`),
		entryBytes + "\x1a\x02\x08\x01\x20\x00", `{"tags":{"a":"b"},"b":0,"d":"1s"}`},
}

func TestSchemasThatProtocRefuses(t *testing.T) {
	f := newFake(t)
	f.register("closed", sr.TypeProtobuf, `enum Closed { OFF = 0; ON = 1; }`)
	for i, c := range lenientSchemas {
		t.Run(c.name, func(t *testing.T) {
			record := string(f.register(fmt.Sprint("s", i), sr.TypeProtobuf, c.schema, "closed.proto=closed")) + "\x00" + c.payload
			if got := describe(f.client.Decode(t.Context(), Field{Data: []byte(record)}, Auto)); got != "protobuf "+c.json {
				t.Fatalf("got %s, want %s", got, c.json)
			}
			e := must.Get(f.client.Encoder(t.Context(), fmt.Sprint("s", i), ""))
			if got, err := e.Encode([]byte(c.json)); string(got) != record {
				t.Errorf("it is written as %q, %v; want %q", got, err, record)
			}
		})
	}
}

func TestDecodingByLenientSchemas(t *testing.T) {
	const mixed = `message M { map<int32, int32> m = 1; repeated tagsEntry tags = 2; message tagsEntry ` + entryBody + `
		message A { int32 a = 1; } message B { int32 b = 1; } }`
	for _, c := range []struct{ schema, payload, want string }{
		{proto3 + `message M { A a = 1; } enum A { X = 1; }`, "\x00", `{"a":"X"}`},
		{proto3 + mixed, "\x04\x00\x02\x08\x01", `{"a":1}`}, // only the declared entry is counted
		{`message M { extensions 1; } extend M { optional int32 a = 1; optional sint32 b = 1; }`, "\x00\x08\x01", `{"1":1}`},
		{`message M { option message_set_wire_format = true; extensions 4 to max; } extend M { optional M m = 4; }`,
			"\x00\x0b\x10\x04\x0c", `{"@unknown":{"base64":"CxAEDA=="}}`},
	} {
		s := must.Get(compileProtobuf(t.Context(), []source{{Name: "m.proto", Text: c.schema}}))
		if got, _, err := s.decode([]byte(c.payload)); string(got) != c.want {
			t.Errorf("%s: got %s, %v; want %s", c.schema, got, err, c.want)
		}
	}
}

var unusableSchemas = []struct{ schema, cause string }{
	{proto3 + `message M { Lost l = 1; }`, "in the field M.l, the type Lost is unknown"},
	{proto3 + `import "lost.proto"; message M { Lost l = 1; }`, "no reference named lost.proto"},
	{proto3 + `import "a.proto"; import "b.proto"; message M { T t = 1; }`, "a.proto and b.proto declare T differently"},
	{proto3 + `message M { int32 a = 1; string b = 1; }`, "conflicting fields"},
	{proto3 + `message M { int32 a = 1; string a = 2; }`, "already declared"},
	{proto3 + `message M { int32 a = 4294967297; }`, "higher than max"},
	{proto3 + `message M {} message M { int32 a = 1; }`, "declares M twice"},
	{proto3 + `message M {} enum A { X = 0; X = 1; }`, "two values named X"},
	{proto3 + `message M {`, "syntax error"},
	{`edition = "2099"; message M {}`, "2099"},
	{`edition = "2023"; message M { M m = 1 [features.message_encoding = NEW]; }`, "features.message_encoding is invalid"},
	{inBase64(`syntax: "proto4"`), "proto4"},
	{"AAAA", "not of a file descriptor"},
}

func TestUnusableSchemaIsReportedAndNotGuessedAround(t *testing.T) {
	f := newFake(t)
	f.register("a", sr.TypeProtobuf, proto3+`message T { int32 a = 1; }`)
	f.register("b", sr.TypeProtobuf, proto3+`message T { sint32 a = 1; }`)
	for i, c := range unusableSchemas {
		id := f.register(fmt.Sprint("s", i), sr.TypeProtobuf, c.schema, "a.proto=a", "b.proto=b")
		for _, payload := range []string{"\x00\x08\x87\x01", "\x00\x08\x01", `{"a":1}`} { // with the second, the record could be a number
			d := f.client.Decode(t.Context(), Field{Data: []byte(string(id) + payload)}, Auto)
			if got := describe(d); d.JSON != nil || !strings.Contains(got, "cannot be used") || !strings.Contains(got, c.cause) {
				t.Errorf("%q by %s: got %s, want %s", payload, c.schema, got, c.cause)
			}
		}
	}

	huge := f.register("huge", sr.TypeProtobuf, "//"+strings.Repeat("x", 3*schema.TextBytesMax))
	if got := describe(f.client.Decode(t.Context(), Field{Data: append(huge, 0, 8, 1)}, Auto)); !strings.Contains(got, "more than 2 MiB") {
		t.Errorf("by a schema that is too large to fetch: got %s", got)
	}

	const byGUID = "\x010123456789abcdef\x00\x08"
	for schema, want := range map[string]string{"message M {": "cannot be used", "message M {}": "does not decode by its schema"} {
		answers := map[string]any{"/schemas/guids/30313233-3435-3637-3839-616263646566": sr.Schema{Type: sr.TypeProtobuf, Schema: schema}}
		if got := describe(serveSchemas(t, answers).Decode(t.Context(), Field{Data: []byte(byGUID)}, Auto)); !strings.Contains(got, want) {
			t.Errorf("by a GUID: got %s, want %s", got, want)
		}
	}
}

// FuzzProtobufSchema checks that whatever decodes is JSON, and that whatever encodes decodes. It also reads each schema as a descriptor.
func FuzzProtobufSchema(f *testing.F) {
	for _, c := range lenientSchemas {
		schema := c.schema
		if raw, err := base64.StdEncoding.DecodeString(schema); err == nil {
			schema = string(raw)
		}
		f.Add(schema, []byte(c.payload), c.json)
	}
	for _, c := range unusableSchemas {
		f.Add(c.schema, []byte("\x08\x01"), "{}")
	}
	f.Fuzz(func(t *testing.T, schema string, payload []byte, value string) {
		for _, text := range []string{schema, base64.StdEncoding.EncodeToString([]byte(schema))} {
			if protoschema.CheckCost(text) != nil {
				continue
			}
			c, err := compileProtobuf(t.Context(), []source{{Name: "m.proto", Text: text}})
			if err != nil {
				continue
			}
			if decoded, _, err := c.decode(append([]byte{0}, payload...)); err == nil && !json.Valid(decoded) {
				t.Fatalf("it decodes to %s", decoded)
			}
			if template, err := c.template(""); err == nil && !json.Valid(template) {
				t.Fatalf("the template is %s", template)
			}
			if written, err := c.encode(nil, []byte(value), ""); err == nil {
				if _, _, err := c.decode(written); err != nil && err != errTooLarge {
					t.Fatalf("%s does not decode again: %v", value, err)
				}
			}
		}
	})
}

func TestEncodingByASchemaThatRedefinesAWellKnownType(t *testing.T) {
	for _, c := range []struct{ declaration, value, want string }{
		{`message Timestamp { string text = 1; }`, `"2020-01-01T00:00:00Z"`, "its own google.protobuf.Timestamp"},
		{`message Duration {}`, `"1s"`, "its own google.protobuf.Duration"},
		{`message Int32Value { repeated int32 value = 1; }`, `1`, "its own google.protobuf.Int32Value"},
		{`message Struct { map<int32, Struct> fields = 1; }`, `{"a":1}`, "its own google.protobuf.Struct"},
		{`message Any { int32 n = 1; }`, `{"@type":"x/google.protobuf.Any","value":{}}`, "its own google.protobuf.Any"},
		{`message Timestamp { int64 seconds = 1; int32 nanos = 2; }`, `"1970-01-01T00:00:01Z"`, "\x00\x08\x01"},
	} {
		text := proto3 + "package google.protobuf; " + c.declaration
		s := must.Get(compileProtobuf(t.Context(), []source{{Name: "m.proto", Text: text}}))
		got, err := s.encode(nil, []byte(c.value), "")
		if string(got) != c.want && !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %q, %v; want %q", c.declaration, got, err, c.want)
		}
	}
}
