package serde

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/testing/must"
)

// redaction reads edits such as "a.b c=1". One with an equals sign is a replacement.
func redaction(edits string) *Redaction {
	var drops, sets []string
	for e := range strings.FieldsSeq(edits) {
		if strings.Contains(e, "=") {
			sets = append(sets, e)
		} else {
			drops = append(drops, e)
		}
	}
	return must.Get(ParseRedaction(drops, sets))
}

func registerPeople(f fake) {
	f.register("avro", sr.TypeAvro, `{"type":"record","name":"P","fields":[
		{"name":"n","type":["int","long"]},{"name":"name","type":"string"},{"name":"nick","type":"string","default":"none"},
		{"name":"cards","type":{"type":"array","items":
			["null",{"type":"record","name":"C","fields":[{"name":"no","type":["string","null"]}]}]}},
		{"name":"tags","type":{"type":"map","values":"string"}}]}`)
	f.register("proto", sr.TypeProtobuf, `syntax = "proto3"; message Other { int32 x = 1; }
		message P { int64 n = 1; string name = 2; repeated C cards = 3; message C { optional string no = 1; } }`)
	f.register("json", sr.TypeJSON, `{"type":"object","properties":{"name":{"type":"string"}},"required":["name"]}`)
}

func TestRedaction(t *testing.T) {
	f := newFake(t)
	registerPeople(f)
	const avro = `{"n":1,"name":"SECRET","nick":"SECRET","cards":[{"no":"SECRET"},null],"tags":{"a":"b","mail":"SECRET"}}`
	for _, c := range []struct{ subject, edits, value, want string }{
		{"", "a.b", `{"a":[{"b":"SECRET","c":1.10},[{"\u0062":1,"b":"SECRET"}],3],"b":12345678901234567890}`,
			`{"a":[{"c":1.10},[{}],3],"b":12345678901234567890}`},
		{"", `"x.y" a=0 b=0 c=null d=x e={"f":1} absent=1`, `{"x.y":"SECRET","a":"SECRET","b":7,"c":"SECRET","d":7,"e":[]}`,
			`{"a":"0","b":0,"c":null,"d":"x","e":{"f":1}}`},
		{"", "id", `{"ID":1,"id":"SECRET"}`, `{"ID":1}`},
		{"", "c.mail", `{"C":{"Mail":"SECRET","mails":1}}`, "no field c.mail, but C.Mail in another letter case"},
		{"", "c.mail", `{"c.Mail":"SECRET"}`, "no field c.mail, but c.Mail"},
		{"", "c.mail", `{"c":[{"mail":"SECRET"},{"MAIL":"SECRET"}]}`, "no field c.mail, but c.MAIL"},
		{"", "c.mail", `{"C":{"town":1}}`, `{"C":{"town":1}}`},
		{"", "c.mail C=0", `{"C":{"mail":"SECRET"}}`, `{"C":0}`},
		{"", "mail Mail", `[{"mail":"SECRET"},{"Mail":"SECRET"}]`, `[{},{}]`},
		{"avro", "Nick", avro, "no field Nick, but nick"},
		{"avro", "tags.Mail", avro, "no field tags.Mail, but tags.mail"},
		{"avro", "tags.a", `{"n":1,"name":"","cards":[],"tags":{"a":"SECRET","A":"b"}}`, `"tags":{"A":"b"}`},
		{"proto", "Cards.no", `{"cards":[{"no":"SECRET"}]}`, "no field Cards.no, but cards.no"},
		{"", "a.b.c", `{"a.b":{"c":"SECRET","d":1},"a.b.c":"SECRET","a.c":2}`, `{"a.b":{"d":1},"a.c":2}`},
		{"", "a", `SECRET`, "it is not JSON"},
		{"", "a", `{"a":"SECRET"`, "it is not JSON"},
		{"", "a.b", `{"a":"{\"b\":\"SECRET\"}"}`, "holds JSON of its own"},
		{"", "a", "\x00\x00\x00\x00\x63{\"a\":\"SECRET\"}", "cannot be decoded"},
		{"avro", "name=0 nick cards.no tags.mail", avro, `{"n":1,"name":"0","nick":"none","cards":[{"no":null},null],"tags":{"a":"b"}}`},
		{"avro", "name", avro, "give it a value with --set name=VALUE"},
		{"avro", "n=x", avro, "does not fit its schema: field n"},
		{"proto", "name cards.no n=5", `{"n":1,"name":"SECRET","cards":[{"no":"SECRET"}]}`, `{"n":"5","name":"","cards":[{}]}`},
		{"json", "name=x mail", `{"name":"SECRET","mail":"SECRET"}`, `{"name":"x"}`},
		{"json", "name", `{"name":"SECRET"}`, "does not fit its schema"},
	} {
		data := []byte(c.value)
		if c.subject != "" {
			encoder := must.Get(f.client.Encoder(t.Context(), c.subject, map[string]string{"proto": "P"}[c.subject]))
			data = must.Get(encoder.Encode(data))
		}
		edited, err := redaction(c.edits).Apply(t.Context(), f.client, Field{Data: data})
		got := string(f.client.Decode(t.Context(), Field{Data: edited}, Auto).JSON)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) || strings.Contains(got+string(edited), "SECRET") {
			t.Errorf("%s of %s %s: got %s in %q, want %s", c.edits, c.subject, c.value, got, edited, c.want)
		}
	}
}

func TestRedactionFindsAFieldByEachOfItsNames(t *testing.T) {
	avro := func(field string) string {
		return `{"type":"record","name":"P","fields":[{"name":"id","type":"string"},{"type":["null","string"],` + field + `}]}`
	}
	proto := func(name string) string {
		return `syntax = "proto3"; message P { string id = 1; string ` + name + ` = 2; }`
	}
	names := []string{"email", "mail", "contact"}
	for format, versions := range map[sr.SchemaType][]string{
		sr.TypeAvro:     {avro(`"name":"email"`), avro(`"name":"mail","aliases":["email"]`), avro(`"name":"contact","aliases":["mail"]`)},
		sr.TypeProtobuf: {proto("email"), proto("mail"), proto("contact")},
	} {
		f, values := newFake(t), [][]byte{}
		for i, text := range versions {
			f.register("people-value", format, text)
			encoder := must.Get(f.client.Encoder(t.Context(), "people-value", ""))
			values = append(values, must.Get(encoder.Encode([]byte(`{"id":"KEPT","`+names[i]+`":"SECRET"}`))))
		}
		for _, name := range names {
			for i, value := range values {
				got, err := redaction(name).Apply(t.Context(), f.client, Field{Data: value})
				if err != nil || bytes.Contains(got, []byte("SECRET")) || !bytes.Contains(got, []byte("KEPT")) {
					t.Errorf("version %d of %v without %s is %q, %v", i+1, format, name, got, err)
				}
			}
		}
	}
}

// The buyer's mail becomes its contact. The seller has both fields, and the type of a buyer is renamed too where Avro allows that.
func TestARenamingAppliesOnlyToItsOwnType(t *testing.T) {
	avro := func(buyer, field string) string {
		return `{"type":"record","name":"O","fields":[
			{"name":"buyers","type":{"type":"map","values":{"type":"record",` + buyer + `,"fields":[{"type":"string",` + field + `}]}}},
			{"name":"seller","type":{"type":"record","name":"S","fields":[
				{"name":"mail","type":"string"},{"name":"contact","type":"string"}]}}]}`
	}
	proto := func(name string) string {
		return `syntax = "proto3"; message O { map<string, B> buyers = 1; S seller = 2; }
			message B { string ` + name + ` = 1; } message S { string mail = 1; string contact = 2; }`
	}
	for format, versions := range map[sr.SchemaType][]string{
		sr.TypeAvro: {
			avro(`"name":"old.B"`, `"name":"mail"`), avro(`"name":"new.Buyer","aliases":["B"]`, `"name":"contact","aliases":["mail"]`),
		},
		sr.TypeProtobuf: {proto("mail"), proto("contact")},
	} {
		f, values := newFake(t), [][]byte{}
		for i, name := range []string{"mail", "contact"} {
			f.register("orders-value", format, versions[i])
			text := `{"buyers":{"a":{"` + name + `":"<buyer>"}},"seller":{"mail":"<mail>","contact":"<contact>"}}`
			values = append(values, must.Get(must.Get(f.client.Encoder(t.Context(), "orders-value", "")).Encode([]byte(text))))
		}
		for edit, removed := range map[string]string{
			"buyers.a.mail=x": "<buyer>", "buyers.a.contact=x": "<buyer>", "seller.mail=x": "<mail>", "seller.contact=x": "<contact>",
		} {
			for i, value := range values {
				got := must.Get(redaction(edit).Apply(t.Context(), f.client, Field{Data: value}))
				for _, text := range []string{"<buyer>", "<mail>", "<contact>"} {
					if bytes.Contains(got, []byte(text)) == (text == removed) {
						t.Errorf("version %d of %v with %s is %q", i+1, format, edit, got)
					}
				}
			}
		}
	}
}

func TestRedactionKnowsTheFieldsOfAProtobufMessage(t *testing.T) {
	const schema = `syntax = "proto3"; import "google/protobuf/any.proto";
		message P { optional string id = 1; string iD = 2; google.protobuf.Any extra = 3; } message E { string %s = 1; }`
	f := newFake(t)
	f.register("people-value", sr.TypeProtobuf, fmt.Sprintf(schema, "mail"))
	encoder := must.Get(f.client.Encoder(t.Context(), "people-value", ""))
	value := must.Get(encoder.Encode([]byte(`{"iD":"KEPT","extra":{"@type":"type.googleapis.com/E","mail":"SECRET"}}`)))
	f.register("people-value", sr.TypeProtobuf, fmt.Sprintf(schema, "contact"))
	got, err := redaction("id extra.contact").Apply(t.Context(), f.client, Field{Data: value})
	if err != nil || bytes.Contains(got, []byte("SECRET")) || !bytes.Contains(got, []byte("KEPT")) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestRedactionKeepsWhatItDoesNotEdit(t *testing.T) {
	f := newFake(t)
	registerPeople(f)
	apply := func(edits string, field Field) ([]byte, error) {
		return redaction(edits).Apply(t.Context(), f.client, field)
	}
	encoder := must.Get(f.client.Encoder(t.Context(), "avro", ""))
	person := func(name string) []byte {
		return must.Get(encoder.Encode([]byte(`{"n":{"long":1},"name":"` + name + `","cards":[],"tags":{}}`)))
	}
	if got := must.Get(apply("name=x", Field{Data: person("SECRET")})); !bytes.Equal(got, person("x")) {
		t.Errorf("the branch of a union has changed: %q", got)
	}
	proto := must.Get(must.Get(f.client.Encoder(t.Context(), "proto", "P")).Encode([]byte(`{"name":"SECRET"}`)))
	const headerBytes = idPrefixBytes + 2
	if got := must.Get(apply("name", Field{Header: proto[:headerBytes], Data: proto[headerBytes:]})); got == nil || len(got) > 0 {
		t.Errorf("with the schema in a header, the empty message is %#v", got)
	}
	if _, err := apply("name", Field{Data: slices.Concat(proto, []byte("\x4a\x06SECRET"))}); !errors.Is(err, ErrUnreadable) {
		t.Errorf("a field that the schema lacks: %v", err)
	}
	if got := must.Get(apply("name", Field{})); got != nil {
		t.Errorf("a tombstone became %q", got)
	}
}

func TestRedactionNamesAFieldThatMatchesNothing(t *testing.T) {
	x := redaction("a.emial b")
	must.Get(x.Apply(t.Context(), nil, Field{Data: []byte(`{"a":{"email":1},"b":2}`)}))
	if got, want := x.Unmatched(), "no record has a field a.emial; did you mean a.email?"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	must.Get(x.Apply(t.Context(), nil, Field{Data: []byte(`{"a":{"emial":null}}`)}))
	if got := x.Unmatched(); got != "" {
		t.Error(got)
	}
	for _, wrong := range [][2][]string{{{""}}, {{"."}}, {{"a=1"}}, {{"a b"}}, {nil, {"a"}}, {{"a"}, {"a.b=1"}}} {
		if _, err := ParseRedaction(wrong[0], wrong[1]); err == nil {
			t.Errorf("%q was accepted", wrong)
		}
	}
}

func FuzzRedaction(f *testing.F) {
	f.Add("a.b", "c=1", `{"a":[{"b":1,"c":"x"}],"c":"y"}`)
	f.Add(`"a b"`, `d="`, ` [{"a b":{}},{"d":[]}] `)
	f.Fuzz(func(t *testing.T, drop, set, value string) {
		x, err := ParseRedaction([]string{drop}, []string{set})
		if err != nil || value == "" {
			return
		}
		edited, err := x.Apply(t.Context(), nil, Field{Data: []byte(value)})
		if err != nil {
			return
		}
		again := must.Get(ParseRedaction([]string{drop}, nil))
		_, err = again.Apply(t.Context(), nil, Field{Data: edited})
		if !json.Valid(edited) || (err == nil && again.Unmatched() == "") {
			t.Errorf("the result is %q", edited)
		}
	})
}
