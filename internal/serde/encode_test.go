package serde

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
	"pgregory.net/rapid"

	"github.com/quire-log/quire/internal/serde/avroschema"
	"github.com/quire-log/quire/internal/testing/must"
)

// FuzzFlatMessage checks that whatever a flatMessage writes is what the library writes.
func FuzzFlatMessage(f *testing.F) {
	const schema = `syntax = "proto3"; import "google/protobuf/timestamp.proto"; enum E { A = 0; B = -1; }
		message M { string s_t = 9; optional string o = 8; int32 i = 7; optional int64 l = 6; uint32 u = 5; uint64 v = 10; float f = 4;
			double d = 3; bool b = 2; E e = 1; google.protobuf.Timestamp t = 11; sint32 z = 12; oneof c { bool x = 13; bool y = 14; } }`
	message := must.Get(compileProtobuf(f.Context(), []source{{Name: "m.proto", Text: schema}})).file.Messages().Get(0)
	flat := newFlatMessage(message)
	const row = `{"sT":"é","o":"","i":-1,"l":0,"u":4294967295,"v":7,"f":-0,"d":1e3,"b":true,"e":"B","t":"1969-12-31T23:59:59.5+01:00"}`
	if _, ok := flat.encode(nil, []byte(row)); !ok {
		f.Error("an ordinary row is left to the library")
	}
	f.Add(row)
	for member := range strings.FieldsSeq(`"s_t":"" "sT":"a","s_t":"b" "i":1,"i":2 "o":"\ud800" "i":2147483648 "u":-1 "v":-1 "f":1e39
		"d":NaN "e":"C" "b":0 "z":-1 "x":true,"y":true "i":null "t":"0000-01-01T00:00:00Z" "t":"1970-01-01T00:00:00Z"
		"t":"2020-01-01T00:00:00.0123456789Z" "t":"2020-01-01T0:00:00.0123456789Z"`) {
		f.Add("{" + member + "}")
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, ok := flat.encode(nil, []byte(text))
		if !ok || text != strings.ToValidUTF8(text, "") { // Encode refuses that first
			return
		}
		m := dynamicpb.NewMessage(message)
		must.Succeed(t, protojson.Unmarshal([]byte(text), m))
		if want := must.Get(proto.MarshalOptions{Deterministic: true}.Marshal(m)); !bytes.Equal(got, want) {
			t.Errorf("%x, want %x", got, want)
		}
	})
}

func TestSmallDecimalsHaveTheBytesOfBigOnes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		decimal := &avroType{
			Type: &avroschema.Type{Size: rapid.SampledFrom([]int{0, 8, 16}).Draw(t, "size")}, logical: "decimal",
			precision: rapid.IntRange(6, 18).Draw(t, "precision"), scale: rapid.IntRange(0, 4).Draw(t, "scale"),
		}
		number := rapid.StringMatching(`-?(128|32768|\d{1,15})(\.\d{0,3})?`).Draw(t, "number")
		want, err := decimal.bigDecimalBytes(json.Number(number))
		if got := decimal.smallDecimalBytes(number); got != nil && (err != nil || !bytes.Equal(got, want)) {
			t.Errorf("%x, want %x, %v", got, want, err)
		}
	})
}
