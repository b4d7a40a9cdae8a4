package serde

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/testing/must"
)

// cellsText shows the first value of cells, and returns the others. It panics if they do not fit the type.
func cellsText(t *Type, cells []Cell) (string, []Cell) {
	cell, cells := cells[0], cells[1:]
	switch {
	case cell.Null:
		return "null", cells
	case t.Kind == KindFloat || t.Kind == KindDouble:
		return fmt.Sprint(math.Float64frombits(uint64(cell.Number))), cells
	case t.Kind == KindDecimal:
		return fmt.Sprintf("%de-%d", fromTwosComplement(cell.Bytes), t.Scale), cells
	case t.Kind == KindString || t.Kind == KindBinary:
		return fmt.Sprintf("'%s'", cell.Bytes), cells
	case t.Kind < KindStruct:
		return fmt.Sprint(cell.Number), cells
	}
	var parts []string
	for range map[bool]int64{true: cell.Number, false: 1}[t.Kind >= KindList] {
		for _, f := range t.Fields {
			var text string
			text, cells = cellsText(f.Type, cells)
			if t.Kind < KindList {
				text = f.Name + "=" + text
			}
			if !strings.HasSuffix(text, "=null") || !f.Rare {
				parts = append(parts, text)
			}
		}
	}
	return "(" + strings.Join(parts, " ") + ")", cells
}

var typedSamples = []struct {
	kind            sr.SchemaType
	schema, payload string
	want, loss      string
}{
	{sr.TypeAvro, `{"type":"record","name":"R","fields":[{"name":"u","type":["null","long","string"]},
		{"name":"next","type":["null","R"]}]}`,
		"\x04\x02a\x02\x00\x00", `(u=(long=null string='a') next='{"u":null,"next":null}')`, ""},
	{sr.TypeAvro, `{"type":"array","items":{"type":"bytes","logicalType":"decimal","precision":3,"scale":2}}`,
		"\x04\x04\xfc\x19\x04\x03\xe8\x00", "(-999e-2 null)", "is null"},
	{sr.TypeAvro, `{"type":"map","values":{"type":"long","logicalType":"timestamp-nanos"}}`,
		"\x02\x02k\x01\x00", "('k' (=-1 nanos=999))", ""},
	{sr.TypeAvro, `{"type":"long","logicalType":"timestamp-millis"}`, "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01", "null", "is null"},
	{sr.TypeAvro, `{"type":"int","logicalType":"date"}`, "\x03", "-2", ""},
	{sr.TypeProtobuf, `syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "confluent/type/decimal.proto";
		message M { uint64 n = 1; optional string s = 2; google.protobuf.Timestamp at = 3; confluent.type.Decimal d = 4; M m = 5; }`,
		"\x00\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x1a\x05\x08\x01\x10\xe9\x07\x22\x05\x0a\x01\x7b\x18\x02",
		"(n=18446744073709551615e-0 s=null at=(=1000001 nanos=1) d='1.23' m=null)", ""},
	{sr.TypeProtobuf, `syntax = "proto3"; message M { map<int32, bool> m = 1; }`,
		"\x00\x0a\x04\x08\x07\x10\x01\x10\x01", "(m=(7 1))", "declare"},
	{sr.TypeJSON, `{"properties":{"n":{"type":"integer"},"p":{"type":"number","multipleOf":0.01},"any":{},"self":{"$ref":"#"}}}`,
		`{"x":[1],"p":19.9,"n":9007199254740993,"any":"a","self":{"n":1}}`,
		`(n=9007199254740993 p=1990e-2 any='"a"' self='{"n":1}' _other='{"x":[1]}')`, ""},
	{sr.TypeJSON, `{"type":"array","items":{"type":"number"}}`, `[0.1,0.10000000000000001,0.30000000000000004]`,
		"(0.1 0.1 0.30000000000000004)", ""},
	{sr.TypeJSON, `{"type":"number"}`, `1e-400`, "0", "more digits"},
	{sr.TypeJSON, `{"type":"number","multipleOf":0.01}`, `19.990000000000002`, "1999e-2", "more digits"},
	{sr.TypeJSON, `{"type":"string","format":"date-time"}`, `"1970-01-01T00:00:00.0000010021Z"`, "(=1 nanos=2)", "more digits"},
	{sr.TypeJSON, `{"type":"number"}`, `12345678901234567.89`, "1.2345678901234568e+16", "more digits"},
	{sr.TypeJSON, `{"type":"object","additionalProperties":{"type":"string","format":"date"}}`, `{"a":"1970-01-03","b":"soon"}`,
		"('a' 2 'b' null)", "is null"},
}

// keeps I7
func TestTypedValuesAreExactOrNameTheirLoss(t *testing.T) {
	f := newFake(t)
	reader := TypedReader{Registry: f.client}
	for i, s := range typedSamples {
		data := append(f.register(fmt.Sprint(i), s.kind, s.schema), s.payload...)
		v, err := reader.Read(t.Context(), Field{Data: data})
		must.Succeed(t, err)
		got, rest := cellsText(v.Type, v.Cells)
		if got != s.want || len(rest) > 0 || (v.Loss == nil) != (s.loss == "") || !strings.Contains(fmt.Sprint(v.Loss), s.loss) {
			t.Errorf("sample %d is %s, with the loss %v", i, got, v.Loss)
		}
	}
	for data, want := range map[string]error{
		"text": ErrNoSchema, "\x00\x00\x00\x09\x00123": ErrNoSchema, "\x00\x00\x00\x09\x00": ErrUnknownSchema,
		"\x00\x00\x00\x00\x01\x09": ErrUnreadable, "\x00\x00\x00\x00\x03\x04\x02k\x01\x02k\x01\x00": ErrUnreadable,
	} {
		if _, err := reader.Read(t.Context(), Field{Data: []byte(data)}); !errors.Is(err, want) {
			t.Errorf("%q gives %v, want %v", data, err, want)
		}
	}
}

func FuzzTyped(f *testing.F) {
	server := newFake(f)
	var prefixes [][]byte
	for i, s := range typedSamples {
		prefixes = append(prefixes, server.register(fmt.Sprint(i), s.kind, s.schema))
		f.Add(uint8(i), s.payload)
	}
	reader := TypedReader{Registry: server.client}
	f.Fuzz(func(t *testing.T, schema uint8, payload string) {
		field := Field{Data: []byte(string(prefixes[int(schema)%len(prefixes)]) + payload)}
		v, err := reader.Read(t.Context(), field)
		if err != nil {
			if !errors.Is(err, ErrUnreadable) {
				t.Fatal(err)
			}
			return
		}
		if text, rest := cellsText(v.Type, v.Cells); len(rest) > 0 {
			t.Fatalf("%d cells follow %s", len(rest), text)
		}
	})
}
