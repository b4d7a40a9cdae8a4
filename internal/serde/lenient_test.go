package serde

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestProtobufAsARegistryPrintsIt(t *testing.T) {
	f := newFake(t)
	const nested = `syntax = "proto3"; message M { map<string, string> tags = 1; message A { int32 a = 1; } message B { string b = 2; } }`
	f.register("inner", sr.TypeProtobuf, `syntax = "proto3"; package p; message Inner { int32 n = 1; }`)
	for i, c := range []struct{ schema, payload, want string }{
		{nested, "\x04\x00\x00\x08\x01", `M.A {"a":1}`},    // Java does not count the entry of the map
		{nested, "\x04\x00\x02\x12\x01x", `M.B {"b":"x"}`}, // as Java counts
		{nested, "\x04\x00\x02\x08\x01", `M.A {"a":1}`},    // as Python counts
		{nested, "\x04\x00\x04\x12\x01x", `M.B {"b":"x"}`}, // likewise
		{nested, "\x02\x00", `M {"tags":{}}`},              // the first message, spelled out
		{nested, "\x01\x00", `M {"tags":{}}`},              // without zigzag
		{nested, "\x00\x48\x05", `M {"tags":{},"9":5}`},
		{`syntax = "proto3"; import public "inner.proto";`, "\x00\x08\x01", `p.Inner {"n":1}`},
		{`syntax = "proto3"; option (a.b) = {c: 1};
			message M { optional int32 n = 1 [(rules).min = 1, json_name = "N"]; }`, "\x00", `M {}`},
		{`message M { required int32 n = 1; optional string s = 2 [default = "d"]; optional group G = 3 { optional int32 g = 1; }
			extensions 10; } extend M { optional bool e = 10; }`,
			"\x00\x12\x01\xff\x1b\x08\x01\x1c\x50\x01", "M {\"s\":\"\uFFFD\",\"G\":{\"g\":1},\"[e]\":true}"},
		{`edition = "2023"; message M { int32 n = 1 [features.field_presence = IMPLICIT]; int32 m = 2; }`, "\x00", `M {"n":0}`},
		{`syntax = "proto3"; package google.protobuf; message Timestamp { string s = 1; }`,
			"\x00\x0a\x01x", `google.protobuf.Timestamp {"s":"x"}`},
		{`syntax = "proto3"; import "google/protobuf/struct.proto"; import "google/protobuf/duration.proto";
			message M { google.protobuf.Value v = 1; google.protobuf.Duration d = 2; }`,
			"\x00\x0a\x00\x12\x0d\x08\x01\x10\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
			`M {"v":{},"d":{"seconds":"1","nanos":-1}}`},
	} {
		id := f.register(fmt.Sprint("s", i), sr.TypeProtobuf, c.schema, "inner.proto=inner")
		if d := f.client.Decode(t.Context(), Field{Data: append(id, c.payload...)}, Auto); d.Message+" "+string(d.JSON) != c.want {
			t.Errorf("%q by %.50s: got %s of %s, want %s", c.payload, c.schema, describe(d), d.Message, c.want)
		}
	}
	e := must.Get(f.client.Encoder(t.Context(), "s0", "B"))
	if got := must.Get(e.Encode([]byte("{}")))[idPrefixBytes:]; string(got) != "\x04\x00\x02" {
		t.Errorf("the indexes of M.B are %q", got)
	}
}

func TestWritingIsExact(t *testing.T) {
	f := newFake(t)
	const (
		cents   = `{"properties":{"p":{"multipleOf":0.01},"q":{"type":"number"}}}`
		either  = `{"oneOf":[{"multipleOf":0.3},{"multipleOf":0.5}]}`
		draft4  = `{"$schema":"http://json-schema.org/draft-04/schema#","maximum":5,"exclusiveMaximum":true}`
		draft19 = `{"$schema":"https://json-schema.org/draft/2019-09/schema",
			"items":[{"$recursiveRef":"#"}],"additionalItems":false,"type":"array"}`
		decimal  = `{"type":"fixed","name":"D","size":2,"logicalType":"decimal","precision":4,"scale":2}`
		defaults = `{"type":"record","name":"R","fields":[{"name":"wrong","type":"int","default":null},
			{"name":"b","type":"bytes","default":"\u00ff"},{"name":"d","type":{"type":"int","logicalType":"date"},"default":1},
			{"name":"u","type":["null","string"],"default":"x"}]}`
		nested = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"items","type":{"type":"array","items":
			["null",{"type":"record","name":"I","fields":[{"name":"b","type":"int"},{"name":"c","type":"int"}]}]}}]}`
	)
	for i, c := range []struct {
		kind               sr.SchemaType
		schema, text, want string // without want, it is text
	}{
		{sr.TypeJSON, cents, `{"p":19.99,"q":0.001}`, ""},
		{sr.TypeJSON, cents, `{"p":19.995}`, "19.995 is not a multiple of 0.01"},
		{sr.TypeJSON, cents, `{"p":19.990000000000000001}`, "not a multiple"},
		{sr.TypeJSON, cents, `{"p":1e-99999999}`, "not a multiple"},
		{sr.TypeJSON, `{"multipleOf":2}`, `9007199254740993`, "not a multiple"},
		{sr.TypeJSON, either, `0.9`, ""},
		{sr.TypeJSON, either, `1.5`, "oneOf"},
		{sr.TypeJSON, either, `0.7`, "oneOf"},
		{sr.TypeJSON, `{"properties":{"multipleOf":{"const":{"multipleOf":1}}}}`, `{"multipleOf":{}}`, "const"},
		{sr.TypeJSON, draft4, `4.5`, ""},
		{sr.TypeJSON, draft4, `5`, "exclusiveMaximum"},
		{sr.TypeJSON, draft19, `[[[]]]`, ""},
		{sr.TypeJSON, draft19, `[[1]]`, "type"},
		{sr.TypeJSON, draft19, `[[],[]]`, "does not fit"},
		{sr.TypeAvro, decimal, `-99.99`, ""},
		{sr.TypeAvro, decimal, `1.005`, "more than 2 digits after the point"},
		{sr.TypeAvro, decimal, `100`, "more than 2 digits before the point"},
		{sr.TypeAvro, `"int"`, `2147483648`, "too large for an int"},
		{sr.TypeAvro, `"long"`, `1.5`, "not of the type long"},
		{sr.TypeAvro, `{"type":"int","logicalType":"date"}`, `"2020-01-02T00:00:00Z"`, `"2020-01-02"`},
		{sr.TypeAvro, `{"type":"int","logicalType":"date"}`, `"2020-01-02T03:00:00Z"`, "more precise"},
		{sr.TypeAvro, `{"type":"int","logicalType":"time-millis"}`, `"12:34:56.789"`, `"12h34m56.789s"`},
		{sr.TypeAvro, `{"type":"long","logicalType":"timestamp-millis"}`, `"2020-01-02T03:04:05.0006Z"`, "more precise"},
		{sr.TypeAvro, `{"type":"long","logicalType":"timestamp-nanos"}`, `"3000-01-01T00:00:00Z"`, "not of the type long"},
		{sr.TypeAvro, `{"type":"long","logicalType":"local-timestamp-millis"}`, `"2020-01-02T03:04:05+01:00"`, "write it like"},
		{sr.TypeAvro, defaults, `{"wrong":1}`, `{"wrong":1,"b":{"base64":"/w=="},"d":"1970-01-02","u":"x"}`},
		{sr.TypeAvro, defaults, `{}`, "the field wrong (whose default is not of its type) is missing"},
		{sr.TypeAvro, nested, `{"items":[{"b":1},{}]}`, "4 fields are missing: a, items.0.c, items.1.b, items.1.c"},
	} {
		f.register(fmt.Sprint("s", i), c.kind, c.schema)
		data, err := must.Get(f.client.Encoder(t.Context(), fmt.Sprint("s", i), "")).Encode([]byte(c.text))
		got := string(f.client.Decode(t.Context(), Field{Data: data}, Schema).JSON)
		if err != nil && (c.want == "" || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s by %.60s: %v, want %s", c.text, c.schema, err, c.want)
		} else if err == nil && got != cmp.Or(c.want, c.text) {
			t.Errorf("%s by %.60s: got %s, want %s", c.text, c.schema, got, c.want)
		}
	}
}

func TestSchemaOfARecordIsFoundInItsContext(t *testing.T) {
	named := func(field string) sr.Schema {
		return sr.Schema{Schema: fmt.Sprintf(`{"type":"record","name":"P","fields":[{"name":%q,"type":"int"}]}`, field)}
	}
	referring := sr.Schema{Schema: `"P"`, References: []sr.SchemaReference{{Name: "P", Subject: "p", Version: 1}}}
	const guid = "30313233-3435-3637-3839-616263646566"
	registry := serveSchemas(t, map[string]any{
		"/schemas/ids/1":                          named("default"),
		"/schemas/ids/1?subject=t-value":          referring,
		"/schemas/ids/1/subjects?subject=t-value": []string{":.staging:t-value"},
		"/schemas/ids/1?subject=t-key":            http.StatusNotFound,
		"/subjects/p/versions/1":                  named("default"),
		"/subjects/:.staging:p/versions/1":        named("staging"),
		"/schemas/guids/" + guid:                  named("guid"),
		"/schemas/ids/2":                          sr.Schema{Type: sr.TypeJSON, Schema: "{}"},
	})
	for _, c := range []struct {
		field Field
		want  string
	}{
		{Field{Topic: "t", Data: []byte("\x00\x00\x00\x00\x01\x02")}, `avro {"staging":1}`},
		{Field{Topic: "u", Data: []byte("\x00\x00\x00\x00\x01\x02")}, `avro {"default":1}`},
		{Field{Topic: "t", Data: []byte("\x00\x00\x00\x00\x01\x02"), IsKey: true}, `avro {"default":1}`},
		{Field{Data: []byte("\x00\x00\x00\x00\x01\x02"), Header: []byte("other")}, `avro {"default":1}`},
		{Field{Data: []byte("\x010123456789abcdef\x02")}, `avro {"guid":1}`},
		{Field{Data: []byte("\x01only looks like a GUID")}, ""},
		{Field{Data: []byte("\x00\x00\x00\x00\x02" + `["NaN",NaN,-Infinity]`)}, `json-schema ["NaN","NaN","-Infinity"]`},
	} {
		if got := describe(registry.Decode(t.Context(), c.field, Auto)); got != c.want {
			t.Errorf("%q of %q: got %s, want %s", c.field.Data, c.field.Topic, got, c.want)
		}
	}
}

func TestTemplates(t *testing.T) {
	f := newFake(t)
	f.registerOrders()
	f.register("protobuf", sr.TypeProtobuf, `syntax = "proto3"; import "google/protobuf/timestamp.proto"; message I { bool b = 1; }
		message M { oneof o { int64 a = 1; string b = 2; } repeated I items = 3; M next = 4; google.protobuf.Timestamp at = 5; }`)
	f.register("json", sr.TypeJSON, `{"$ref":"#/$defs/n","$defs":{"n":{"properties":{"a":{"oneOf":[{"type":"null"},{"type":"string"}]},
		"b":{"enum":["x","y"]},"c":{"type":"array","items":{"$ref":"#/$defs/n"}},"d":{"type":["null","integer"],"default":3}}}}}`)
	for _, c := range []struct{ subject, message, want string }{
		{"avro", "", `{"id":0,"status":"open","note":"","to":{"city":""},"at":"1970-01-01T00:00:00Z","total":0,"tags":{},"parts":[]}`},
		{"protobuf", "M", `{"a":"0","items":[{"b":false}],"next":null,"at":"1970-01-01T00:00:00Z"}`},
		{"json", "", `{"a":"","b":"x","c":[],"d":3}`},
	} {
		e := must.Get(f.client.Encoder(t.Context(), c.subject, c.message))
		got := must.Get(e.Template())
		if _, err := e.Encode(got); string(got) != c.want || err != nil {
			t.Errorf("%s: got %s, %v\nwant %s", c.subject, got, err, c.want)
		}
	}
}

// FuzzAvroSchema checks that whatever decodes is JSON, and that whatever encodes decodes.
func FuzzAvroSchema(f *testing.F) {
	f.Add(strings.Replace(orderSchema, `"shop.Address"`, `"float"`, 1), []byte("\x02\x02\x00\x00\x02\x02\x01\x00\x00"), `{"id":1}`)
	f.Add(`["null",{"type":"bytes","logicalType":"big-decimal"},{"type":"int","logicalType":"date"}] // a`,
		[]byte("\x02\x06\x02\x01\x02"), `1.5`)
	f.Add(`{"type":"map","values":["F",{"type":"array","items":{"type":"fixed","name":"F","size":12,"logicalType":"duration"}}]}`,
		[]byte{0}, `{"a":[]}`)
	f.Fuzz(func(t *testing.T, schema string, payload []byte, value string) {
		c, err := compileAvro([]source{{Text: schema}})
		if err != nil {
			return
		}
		if text, _, err := c.decode(payload); err == nil && !json.Valid(text) {
			t.Fatalf("it decodes to %s", text)
		}
		template := must.Get(c.template(""))
		if !json.Valid(template) {
			t.Fatalf("the template is %s", template)
		}
		for _, text := range [][]byte{template, []byte(value)} {
			if written, err := c.encode(nil, text, ""); err == nil {
				if _, _, err := c.decode(written); err != nil && err != errTooLarge {
					t.Fatalf("%s does not decode again: %v", text, err)
				}
			}
		}
	})
}

// FuzzProtobufPrinter compares the printer with the library's, wherever that has a result.
func FuzzProtobufPrinter(f *testing.F) {
	const schema = `syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
		import "google/protobuf/timestamp.proto"; enum E { A = 0; B = 1; }
		message M { M m = 1; repeated float f = 2; map<sint64, E> e = 3; bytes b = 4; optional fixed64 u = 5; oneof o { bool x = 6; }
			google.protobuf.Any any = 7; google.protobuf.Value v = 8; google.protobuf.Timestamp t = 9; string s = 10; double d = 11; }`
	s := must.Get(compileProtobuf(f.Context(), []source{{Name: "m.proto", Text: schema}}))
	f.Add([]byte("\x0a\x02\x30\x00\x15\xcd\xcc\xcc\x3d\x1a\x04\x08\x01\x10\x07\x22\x01\xff\x29\xff\xff\xff\xff\xff\xff\xff\xff"))
	f.Add([]byte("\x3a\x09\x0a\x03x/M\x12\x02\x30\x01\x42\x02\x08\x00\x4a\x02\x08\x01\x52\x01\x01"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		p := protobufPrinter{types: s.types, anysLeft: 100, textMax: outputMax}
		m, err := p.unmarshal(payload, s.file.Messages().Get(0))
		if err != nil {
			return
		}
		got := p.appendMessage(nil, m, 0)
		if p.err != nil {
			return
		} else if !json.Valid(got) {
			t.Fatalf("it prints %s", got)
		}
		want, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, Resolver: s.types}.Marshal(m.Interface())
		if err == nil && !p.hasUnknown && !sameJSON(got, want) {
			t.Fatalf("it prints %s, and the library %s", got, want)
		}
	})
}

func TestFilterReadsTimesWithoutAZone(t *testing.T) {
	for _, text := range []string{"day = 2020-01-02T00:00:00Z", "local > 2020-01-02T04:00+01:00", "local = 2020-01-02T03:04:05.500Z"} {
		if !must.Get(ParseFilter(text, false)).Passes([]byte(`{"day":"2020-01-02","local":"2020-01-02T03:04:05.5"}`)) {
			t.Errorf("%s does not pass", text)
		}
	}
}
