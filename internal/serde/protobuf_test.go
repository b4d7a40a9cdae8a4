package serde

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestAWideMessageIsBoundedByWhatItPrints(t *testing.T) {
	text := proto3 + "message Row { repeated Row rows = 1; string body = 2;"
	for i := 3; i <= 200; i++ {
		text += fmt.Sprintf("string customer_attribute_%d = %[1]d;", i)
	}
	c := must.Get(compileProtobuf(t.Context(), []source{{Name: "root", Text: text + "}"}}))
	decode := func(emptyRows, bodyBytes int) error {
		payload := []byte("\x00" + strings.Repeat("\x0a\x00", emptyRows) + "\x12")
		_, _, err := c.decode(protowire.AppendString(payload, strings.Repeat("x", bodyBytes)))
		return err
	}
	must.Succeed(t, decode(0, 100_000))
	must.Succeed(t, decode(0, 2_600_000))
	if err := decode(5000, 2_600_000); !errors.Is(err, errTooLarge) {
		t.Errorf("many empty rows: %v", err)
	}
}

func TestRecordsOfKafkaJSHaveNoMessageIndexes(t *testing.T) {
	const text = proto3 + `message Order { string item = 1; int32 n = 2; double total = 3; } message Other {}`
	c := must.Get(compileProtobuf(t.Context(), []source{{Name: "root", Text: text}}))
	for payload, want := range map[string]string{
		"\x0a\x03tea\x10\x02": `"item":"tea"`, "\x10\x02": `"n":2`, "\x19\x00\x00\x00\x00\x00\x00\xf8\x3f": `"total":1.5`, "": "{",
	} {
		if got, message, err := c.decode([]byte(payload)); err != nil || message != "Order" || !strings.Contains(string(got), want) {
			t.Errorf("%q gives the %s %s, %v", payload, message, got, err)
		}
	}
	if got, _, err := c.decode([]byte("\x78\x01")); !errors.Is(err, errIndexes) {
		t.Errorf("a payload with an unknown field gives %s, %v", got, err)
	}
}

func TestBuiltInTypesNeedNoImport(t *testing.T) {
	const text = proto3 + `package shop; message M {
		google.protobuf.Timestamp at = 1; .google.type.DayOfWeek day = 2; google.protobuf.Field.Kind kind = 3; }`
	c, err := compileProtobuf(t.Context(), []source{{Name: "root", Text: text}})
	must.Succeed(t, err)
	const record = `{"at":"2020-01-02T03:04:05Z","day":"MONDAY","kind":"TYPE_BOOL"}`
	if got, _, err := c.decode(must.Get(c.encode(nil, []byte(record), ""))); err != nil || string(got) != record {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestProtobufInputErrorsNameTheField(t *testing.T) {
	const text = proto3 + `import "google/protobuf/timestamp.proto";
		message M { int32 id = 1; google.protobuf.Timestamp paid_at = 2; repeated string tags = 3; }`
	c := must.Get(compileProtobuf(t.Context(), []source{{Name: "root", Text: text}}))
	for record, field := range map[string]string{`{"id":1,"paidAt":"today"}`: "paidAt", `{"id":1,"tags":"a"}`: "tags"} {
		if _, err := c.encode(nil, []byte(record), ""); err == nil || !strings.Contains(err.Error(), "in the field "+field) {
			t.Errorf("%s: %v", record, err)
		}
	}
}

func TestProtobufInputErrorsNameAMessageThatWasNotChosen(t *testing.T) {
	const text = proto3 + `package shop; message Item { string sku = 1; } message Order { int32 id = 1; }`
	c := must.Get(compileProtobuf(t.Context(), []source{{Name: "root", Text: text}}))
	if _, err := c.encode(nil, []byte(`{"id":1}`), ""); err == nil || !strings.Contains(err.Error(), "first message, shop.Item") {
		t.Errorf("got %v", err)
	}
}
