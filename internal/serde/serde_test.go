package serde

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/quire-log/quire/internal/serde/schema"
)

type fake struct {
	testing.TB
	*srfake.Registry
	client *Registry
}

func open(t testing.TB, settings ...string) *Registry {
	all := map[string]string{}
	for i := 0; i < len(settings); i += 2 {
		all[settings[i]] = settings[i+1]
	}
	r, err := NewRegistry("", all)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

func newFake(t testing.TB) fake {
	server := srfake.New()
	t.Cleanup(server.Close)
	return fake{t, server, open(t, URLKey, server.URL())}
}

// register takes references as NAME=SUBJECT, and returns the start of a record.
func (f fake) register(subject string, kind sr.SchemaType, text string, references ...string) []byte {
	s := sr.Schema{Type: kind, Schema: text}
	for _, r := range references {
		name, subject, _ := strings.Cut(r, "=")
		s.References = append(s.References, sr.SchemaReference{Name: name, Subject: subject, Version: 1})
	}
	id, _, err := f.RegisterSchema(subject, s)
	if err != nil {
		f.Fatal(err)
	}
	return binary.BigEndian.AppendUint32([]byte{0}, uint32(id))
}

func describe(d Decoded) string {
	if d.Err != nil {
		return fmt.Sprintf("%s: %v", d.Format, d.Err)
	}
	return strings.TrimSpace(fmt.Sprintf("%s %s", d.Format, d.JSON))
}

func (f fake) fails(data []byte, want string) {
	f.Helper()
	if d := f.client.Decode(f.Context(), Field{Data: data}, Schema); d.JSON != nil || !strings.Contains(describe(d), want) {
		f.Errorf("got %.300s, want %s", describe(d), want)
	}
}

func TestWithoutARegistry(t *testing.T) {
	for _, c := range []struct {
		format    Format
		hex, want string
	}{
		{Auto, "68656c6c6f", ""},
		{Auto, "7b2261223a317d", `json {"a":1}`},
		{Auto, "00000000077b2261223a317d", `json {"a":1}`},
		{Auto, "0000000007020668", "int 117573224"},
		{Auto, "000000000702066869", "schema: no schema registry is configured"},
		{Auto, "0000018bcfe56800", "int 1700000000000"},
		{Auto, "fffffffe", "int -2"},
		{Auto, "82a16101a162920203", `msgpack {"a":1,"b":[2,3]}`},
		{Auto, "0896011202686910021a030a0178", `protobuf {"1":150,"2":["hi",2],"3":{"1":"x"}}`},
		{Auto, "ffd8ffe000", ""},
		{Raw, "00000001", ""},
		{Uint, "fffffffe", "uint 4294967294"},
		{Int, "fffe", "int -2"},
		{Float, "3ff8000000000000", "float 1.5"},
		{Float, "7fc00000", `float "NaN"`},
		{Int, "010203", "int: no int has 3 bytes"},
		{MsgPack, "9101ff", "msgpack: it is not one MessagePack value"},
		{MsgPack, strings.Repeat("91", 200_000) + "01", "msgpack: it is not one MessagePack value"},
		{Auto, strings.Repeat("31", inputMax+1), "json: it is too large to decode"},
		{Schema, "01", "schema: " + errNoSchemaRef.Error()},
	} {
		data, _ := hex.DecodeString(c.hex)
		if got := describe((*Registry)(nil).Decode(t.Context(), Field{Data: data}, c.format)); got != c.want {
			t.Errorf("%.40s as %s: %.200s, want %s", c.hex, c.format, got, c.want)
		}
	}
	key := []byte("\x00\x01\x00\x01g\x00\x01t\x00\x00\x00\x02")
	if got := describe((*Registry)(nil).Decode(t.Context(), Field{Topic: "__consumer_offsets", Data: key, IsKey: true}, Auto)); !strings.Contains(got, `"group":"g","topic":"t","partition":2`) {
		t.Error(got)
	}
}

const orderSchema = `{"type":"record","name":"Order","namespace":"shop","fields":[
	{"name":"id","type":"long"},{"name":"status","type":{"type":"enum","name":"Status","symbols":["open","paid"]}},
	{"name":"note","type":["null","string"],"default":null},{"name":"to","type":["null","shop.Address"],"default":null},
	{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
	{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
	{"name":"tags","type":{"type":"map","values":"bytes"}},{"name":"parts","type":{"type":"array","items":"Order"},"default":[]}]}`

func (f fake) registerOrders() {
	f.register("address", sr.TypeAvro, `{"type":"record","name":"Address","namespace":"shop","fields":[{"name":"city","type":"string"}]}`)
	f.register("avro", sr.TypeAvro, orderSchema, "shop.Address=address")
}

func TestEncodeAndDecode(t *testing.T) {
	f := newFake(t)
	f.registerOrders()
	f.register("common", sr.TypeProtobuf, `syntax = "proto3"; package shop; message Address { string city = 1; }`)
	f.register("protobuf", sr.TypeProtobuf, `syntax = "proto3"; package shop; import "common.proto"; import "google/protobuf/timestamp.proto";
		import "confluent/meta.proto"; import "google/type/date.proto";
		message Other { int32 n = 1 [(confluent.field_meta).doc = "x"]; }
		message Order { message Item { string name = 1; } int64 order_id = 1; Address to = 2; google.protobuf.Timestamp at = 3; bool paid = 4; }`, "common.proto=common")
	f.register("city", sr.TypeJSON, `{"type":"string","minLength":2}`)
	f.register("json", sr.TypeJSON, `{"type":"object","properties":{"city":{"$ref":"city.json"}},"required":["city"]}`, "city.json=city")
	f.register("outside", sr.TypeJSON, `{"$ref":"file:///etc/passwd"}`)
	f.register("itself", sr.TypeJSON, `{"anyOf":[{"$ref":"#/definitions/a"}],"definitions":{"a":{"not":{"$ref":"#"}}}}`)
	f.register("tree", sr.TypeJSON, `{"allOf":[{"type":"array","items":{"$ref":"#"}},{"type":"array","items":{"$ref":"#"}}]}`)
	const order = `{"id":9007199254740993,"status":"paid","note":"<b>\n","to":{"city":"Zürich"},"at":"2020-01-02T03:04:05.006Z","total":-12.5,"tags":{"a":"text","b":{"base64":"AP8="}},"parts":[]}`
	for _, c := range []struct{ subject, message, text, want string }{
		{"avro", "", order, "avro " + order},
		{"avro", "", strings.Replace(order, `"paid"`, `"lost"`, 1), "does not fit"},
		{"avro", "", strings.Replace(order, `"note"`, `"noet"`, 1), "noet"},
		{"avro", "", strings.NewReplacer(`{"city":"Zürich"}`, `{"shop.Address":{"city":"Zürich"}}`, `"<b>\n"`, `{"string":"<b>\n"}`).Replace(order), "avro " + order},
		{"avro", "", "{", "not JSON"},
		{"avro", "Order", order, "no messages to choose from"},
		{"protobuf", "", `{"n":0}`, `protobuf {"n":0}`},
		{"protobuf", "shop.Order", `{"orderId":7,"to":{"city":"Osaka"},"at":"2020-01-02T03:04:05Z"}`, `protobuf {"order_id":"7","to":{"city":"Osaka"},"at":"2020-01-02T03:04:05Z","paid":false}`},
		{"protobuf", "Item", `{"name":"ink"}`, `protobuf {"name":"ink"}`},
		{"protobuf", "Lost", `{}`, `no message "Lost"`},
		{"protobuf", "", `{"m":1}`, `unknown field "m"`},
		{"json", "", `{ "city": "Lisbon" }`, `json-schema {"city":"Lisbon"}`},
		{"json", "", `{"city":"L"}`, "/city"},
		{"outside", "", `1`, "not among the schema's references"},
		{"itself", "", `1`, "would not end"},
		{"tree", "", `[[[]]]`, `json-schema [[[]]]`},
		{"tree", "", strings.Repeat("[", 60) + strings.Repeat("]", 60), "json-schema " + strings.Repeat("[", 60) + strings.Repeat("]", 60)},
		{"absent", "", `1`, `has no subject "absent"`},
		{"..", "", `1`, "not a subject"},
	} {
		var data []byte
		e, err := f.client.Encoder(t.Context(), c.subject, c.message)
		if err == nil {
			data, err = e.Encode([]byte(c.text))
		}
		if got := describe(f.client.Decode(t.Context(), Field{Data: data}, Auto)); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %s:\n got %s, %v\nwant %s", c.subject, c.text, got, err, c.want)
		}
	}
}

func TestWhatIsEncodedIsWhatWasGiven(t *testing.T) {
	f := newFake(t)
	const events = `[{"type":"record","name":"a.Created","fields":[{"name":"id","type":"int"}]},{"type":"record","name":"Paid","namespace":"a","fields":[
		{"name":"id","type":"int"},{"name":"of","type":["null","Created"],"default":null}]}]`
	const nested = `{"type":"record","name":"A","fields":[{"name":"next","type":["null","A",{"type":"record","name":"B","fields":[{"name":"next","type":["null","A","B"]}]}]}]}`
	const times = `{"type":"array","items":["null",{"type":"int","logicalType":"time-millis"},{"type":"long","logicalType":"timestamp-micros"},{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}]}`
	const spelledOut = `syntax = "proto3"; message M { repeated .M.TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; string value = 2; } }`
	chain := func(end string) string { return strings.Repeat(`{"next":`, 40) + end + strings.Repeat("}", 40) }
	for i, c := range []struct{ schema, text, want string }{ // without want, it is text
		{`["null","float","long"]`, `9007199254740993`, ""},
		{`["float","double"]`, `0.123456789`, ""},
		{`["float","double"]`, `0.12345678901234567890`, "0.12345678901234568"},
		{`["null","float"]`, `0.123456789`, "0.12345679"},
		{`"float"`, `1e60`, "too large for a float"},
		{`{"type":"array","items":["null","double"]}`, `["NaN","-Inf",null]`, ""},
		{times, `["12h34m56.789s","2020-01-02T03:04:05.000006Z","30313233-3435-3637-3839-616263646566"]`, ""},
		{`["null",{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}]`, `12345678901234567890.01`, ""},
		{`{"type":"map","values":"string"}`, `{"base64":"AP8="}`, ""},
		{`"string"`, "\"Z\xfcrich\"", "not UTF-8"},
		{events, `{"id":1,"of":{"id":2}}`, ""},
		{events, `{"Paid":{"id":1}}`, `{"id":1,"of":null}`},
		{events, `{"di":1}`, `no field "di"`},
		{nested, chain("null"), ""},
		{nested, chain("1"), "takes too long"},
		{`{"type":"array","items":{"type":"record","name":"D","fields":[{"name":"s","type":"string","default":"` + strings.Repeat("x", 100_000) + `"}]}}`, "[" + strings.Repeat("{},", 1000) + "{}]", "takes too long"},
		{spelledOut, `{"tags":{"a":"b"}}`, ""},
	} {
		kind := sr.TypeAvro
		if c.schema == spelledOut {
			kind = sr.TypeProtobuf
		}
		f.register(fmt.Sprint("s", i), kind, c.schema)
		var data []byte
		e, err := f.client.Encoder(t.Context(), fmt.Sprint("s", i), "")
		if err == nil {
			data, err = e.Encode([]byte(c.text))
		}
		got := f.client.Decode(t.Context(), Field{Data: data}, Schema)
		if want := cmp.Or(c.want, c.text); err == nil && string(got.JSON) != want || err != nil && (c.want == "" || !strings.Contains(err.Error(), want)) {
			t.Errorf("%.60s by %.60s: got %.200s, %v", c.text, c.schema, describe(got), err)
		}
	}
}

func TestSecondAddressOfASilentRegistry(t *testing.T) {
	f := newFake(t)
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	data := append(f.register("s", sr.TypeAvro, `"int"`), 2)
	if got := describe(open(t, URLKey, silent.URL+","+f.URL()).Decode(t.Context(), Field{Data: data}, Auto)); got != "avro 1" {
		t.Error(got)
	}
}

func TestSchemaIDInAHeader(t *testing.T) {
	f := newFake(t)
	header := f.register("s", sr.TypeAvro, `"string"`)
	if got := describe(f.client.Decode(t.Context(), Field{Data: []byte("\x04hi"), Header: header}, Auto)); got != `avro "hi"` {
		t.Error(got)
	}
}

func TestValuesAndSchemasWithoutEnd(t *testing.T) {
	f := newFake(t)
	f.fails(append(f.register("wrong", sr.TypeAvro, `"int"`), 2, 2), "1 bytes are left")
	f.fails(f.register("itself", sr.TypeAvro, `{"type":"record","name":"A","fields":[{"name":"a","type":"A"}]}`), "schema")
	list := f.register("list", sr.TypeAvro, `{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}`)
	f.fails(append(list, bytes.Repeat([]byte{2}, 100_000)...), "does not decode")
	nulls := f.register("nulls", sr.TypeAvro, `{"type":"array","items":{"type":"array","items":"null"}}`)
	f.fails(append(binary.AppendVarint(nulls, 300_000), bytes.Repeat(append(binary.AppendVarint(nil, 4000), 0), 300_000)...), "too large")
	empty := f.register("empty", sr.TypeAvro, `{"type":"array","items":{"type":"record","name":"E","fields":[{"name":"a","type":"null"}]}}`)
	f.fails(append(binary.AppendVarint(bytes.Clone(empty), 1_000_000), 0), "too large")
	two := append(binary.AppendVarint(empty, 2), 0)
	if d := f.client.Decode(t.Context(), Field{Data: two}, Schema); string(d.JSON) != `[{"a":null},{"a":null}]` {
		t.Errorf("two empty items: %s", describe(d))
	}
	doubling := `{"type":"record","name":"R0","fields":[]}`
	for i := 1; i < 60; i++ {
		doubling = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s},{"name":"b","type":"R%d"}]}`, i, doubling, i-1)
	}
	f.fails(f.register("doubling", sr.TypeAvro, doubling), "too large")
	f.fails(f.register("huge", sr.TypeJSON, `{"title":"`+strings.Repeat("x", 3*schema.TextBytesMax)+`"}`), "more than 2 MiB")

	tree := append(f.register("tree", sr.TypeProtobuf, `syntax = "proto3"; import "google/protobuf/any.proto"; message T { T t = 1; google.protobuf.Any any = 2; }`), 0)
	field := func(number protowire.Number, content []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
	}
	var nested, packed []byte
	for range 5000 {
		nested, packed = field(1, nested), field(2, append(field(1, []byte("x/T")), field(2, packed)...))
	}
	f.fails(append(bytes.Clone(tree), nested...), "recursion")
	f.fails(append(bytes.Clone(tree), packed...), "too large")
	f.fails(f.register("deep", sr.TypeProtobuf, `option (a) = `+strings.Repeat(`{b:'}' /* } */ a:`, 1000)+"1"+strings.Repeat("}", 1000)+";"), "nests more than")
	f.fails(append(bytes.Clone(tree[:idPrefixBytes]), 2, 8), "no message [4]")
	f.fails(f.register("dotted", sr.TypeProtobuf, "option "+strings.Repeat("a.", 20_000)+"a = 1;"), "names are too long")
	long := &descriptorpb.DescriptorProto{Name: new(strings.Repeat("N", 50_000)), Field: slices.Repeat([]*descriptorpb.FieldDescriptorProto{{}}, 1000)}
	f.fails(f.register("long", sr.TypeProtobuf, "message "+*long.Name+"{"+strings.Repeat("message A {}", 1000)+"}"), "names are too long")
	descriptor, err := proto.Marshal(&descriptorpb.FileDescriptorProto{MessageType: []*descriptorpb.DescriptorProto{long}})
	if err != nil {
		t.Fatal(err)
	}
	f.fails(f.register("descriptor", sr.TypeProtobuf, base64.StdEncoding.EncodeToString(descriptor)), "names are too long")
	f.fails(f.register("import", sr.TypeProtobuf, `syntax = "proto3"; import "/etc/passwd"; message M { T t = 1; }`), "no reference named")
}

func TestRegistryFailures(t *testing.T) {
	var requests atomic.Int32
	release := make(chan struct{})
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a redirect was followed") }))
	defer elsewhere.Close()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch user, password, _ := r.BasicAuth(); {
		case user != "ann" || password != "se:cret":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/schemas/ids/1":
			<-release
			fmt.Fprint(w, `{"schema":"\"int\""}`)
		case r.URL.Path == "/schemas/guids/30313233-3435-3637-3839-616263646566":
			fmt.Fprint(w, `{"schema":"\"int\""}`)
		case r.URL.Path == "/schemas/ids/2":
			http.Redirect(w, r, elsewhere.URL, http.StatusFound)
		case r.URL.Path == "/schemas/ids/3":
			fmt.Fprint(w, "<html>")
		case r.URL.Path == "/schemas/ids/5" || r.URL.Path == "/subjects/c/versions/1":
			fmt.Fprint(w, `{"schemaType":"PROTOBUF","schema":"import 'c.proto';","references":[{"name":"c.proto","subject":"c","version":1}]}`)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	trust := []string{URLKey, server.URL, "ssl.truststore.type", "PEM", "ssl.truststore.certificates", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))}
	record := func(id uint32) []byte { return append(binary.BigEndian.AppendUint32([]byte{0}, id), 2) }
	fake{TB: t, client: open(t, URLKey, server.URL)}.fails(record(1), "certificate")
	fake{TB: t, client: open(t, trust...)}.fails(record(1), "check its login")

	f := fake{TB: t, client: open(t, append(trust, UserInfoKey, "ann:se:cret")...)}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if got := describe(f.client.Decode(ended, Field{Data: record(1)}, Auto)); !strings.Contains(got, "does not answer yet") {
		t.Errorf("a slow registry: %s", got)
	}
	close(release)
	if got := describe(f.client.Decode(t.Context(), Field{Data: record(1)}, Auto)); got != "avro 1" {
		t.Errorf("after it has answered: %s", got)
	}
	if got := describe(f.client.Decode(t.Context(), Field{Data: []byte{4}, Header: []byte("\x010123456789abcdef")}, Auto)); got != "avro 2" {
		t.Errorf("by a GUID: %s", got)
	}
	f.fails(record(2), "HTTP status 302")
	f.fails(record(3), "not that of a schema registry")
	f.fails(record(4), "has no schema 4")
	f.fails(record(5), "cycle")
	for id := range uint32(100_000) {
		f.client.Decode(ended, Field{Data: record(id)}, Auto)
	}
	if f.client.loading.Wait(); requests.Load() > 2000 {
		t.Errorf("records with random ids caused %d requests", requests.Load())
	}

	for _, address := range []string{"registry:8081", "http://ann:secret@registry", "file:///etc"} {
		if _, err := NewRegistry("p.", map[string]string{"p.url": address}); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestFilter(t *testing.T) {
	const value = `{"status":"Paid","total":20.5,"id":9007199254740993,"long":"17","a.b":true,"none":null,"sum":12345678901234567.01,"day":"2020-01-02T00:00:00Z","exact":"2020-01-02T03:04:05.006Z","at":"2020-01-02T03:04:05Z","items":[{"n":1},{"n":5,"tags":["x y"]}]}`
	for text, want := range map[string]bool{
		`status = Paid`: true, `status = paid`: false, `"status": "Paid",`: true, `status ~ ai`: true, `status != Paid`: false,
		`total > 20 and total <= 20.50`: true, `total > 3 AND total < 4`: false, `total = "20.5"`: true, `status > 5`: false, `none < 5`: false,
		`id = 9007199254740992`: false, `id = 9007199254740993`: true, `long > 9`: true, `"a.b" = true`: true,
		`none = null`: true, `absent.deeper = null`: true, `absent != 1`: true, `none = "null"`: false, `at >= 2020-01-02T03:00:00Z`: true,
		`exact >= 2020-01-02T03:04:05Z`: true, `exact < 2020-01-02T04:00+01:00`: false, `day = 2020-01-02`: true, `day <= 2020-01-02`: true, `at = 2020-01-02`: false,
		`sum = 12345678901234567.02`: false, `sum > 12345678901234567`: true, `items.0.n != null`: true, `items.1.n = null`: false, `items.2.n = null`: true,
		`items.n = 5`: true, `items.0.n = 5`: false, `items.1.n = 5`: true, `items.n != 5`: false, `items.tags = 'x y'`: true, `. ~ tags`: true, ` `: true,
	} {
		if f, err := ParseFilter(text, false); err != nil || f.Passes([]byte(value)) != want {
			t.Errorf("%s: want %v (%v)", text, want, err)
		}
	}
	if f, _ := ParseFilter("STATUS = pAID", true); !f.Passes([]byte(value)) || f.Passes(nil) {
		t.Error("ignoring case fails, or a value without JSON passes")
	}
	for _, text := range []string{"paid", "a =", "a = b c", "a = b or c = d", `a = "b`, "a => 1", "a <> 1"} {
		if _, err := ParseFilter(text, false); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}

func FuzzDecode(f *testing.F) {
	server := newFake(f)
	server.registerOrders()
	server.register("p", sr.TypeProtobuf, `syntax = "proto3"; message T { repeated T t = 1; string s = 2; map<int32, double> m = 3; }`)
	for _, seed := range []string{"\x00\x00\x00\x00\x02\x02\x02\x00\x00\x02\x02\x01\x00\x00", "\x00\x00\x00\x00\x03\x00\x0a\x00", "\x82\xa1a\x01\xa1b\x90", "\x0a\x02\x08\x01"} {
		f.Add([]byte(seed), `a.0."b" >= 1, c ~ 'd'`)
	}
	f.Fuzz(func(t *testing.T, data []byte, text string) {
		filter, _ := ParseFilter(text, true)
		for _, format := range Formats {
			d := server.client.Decode(t.Context(), Field{Data: data}, Format(format))
			if filter.Passes(d.JSON); d.JSON != nil && (d.Err != nil || !json.Valid(d.JSON)) {
				t.Fatalf("as %s: %s", format, describe(d))
			}
		}
	})
}

// BenchmarkAvroFilter decodes and tests records of 200 bytes.
func BenchmarkAvroFilter(b *testing.B) {
	f := newFake(b)
	f.registerOrders()
	e, err := f.client.Encoder(b.Context(), "avro", "")
	if err != nil {
		b.Fatal(err)
	}
	data, err := e.Encode(fmt.Appendf(nil, `{"id":123456,"status":"paid","note":%q,"to":{"city":"Lisbon"},"at":1700000000000,"total":12.5,"tags":{"a":"b","c":"d"}}`, strings.Repeat("x", 160)))
	if err != nil || len(data) < 195 {
		b.Fatal(len(data), err)
	}
	filter, _ := ParseFilter("to.city = Lisbon and total > 20", false)
	for b.Loop() {
		if d := f.client.Decode(b.Context(), Field{Data: data}, Auto); d.Err != nil || filter.Passes(d.JSON) {
			b.Fatal(describe(d))
		}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "records/s")
}

// Each context of a registry counts its own ids, and has its own subjects.
func TestEncoderStaysInTheSubjectsContext(t *testing.T) {
	party := func(first, second string) string {
		return fmt.Sprintf(`{"type":"record","name":"Parties","fields":[{"name":%q,"type":"string"},{"name":%q,"type":"string"}]}`, first, second)
	}
	payment := sr.Schema{
		Schema:     `{"type":"record","name":"Payment","fields":[{"name":"of","type":"Parties"}]}`,
		References: []sr.SchemaReference{{Name: "Parties", Subject: "parties", Version: 1}},
	}
	answers := map[string]sr.Schema{
		"/schemas/ids/1":                               {Schema: party("payee", "payer")},
		"/subjects/parties/versions/1":                 {Schema: party("payee", "payer")},
		"/subjects/:.staging:parties/versions/1":       {Schema: party("payer", "payee")},
		"/subjects/:.staging:parties/versions/latest":  {Schema: party("payer", "payee")},
		"/subjects/:.staging:payments/versions/latest": payment,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := json.NewEncoder(w).Encode(sr.SubjectSchema{ID: 1, Version: 1, Schema: answers[r.URL.Path]}); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	const parties = `{"payer":"ann","payee":"bob"}`
	for subject, text := range map[string]string{":.staging:parties": parties, ":.staging:payments": `{"of":` + parties + "}"} {
		e, err := open(t, URLKey, server.URL).Encoder(t.Context(), subject, "")
		if err != nil {
			t.Fatal(subject, err)
		}
		if got, err := e.Encode([]byte(text)); string(got) != "\x00\x00\x00\x00\x01\x06ann\x06bob" {
			t.Errorf("%s: %q, %v", subject, got, err)
		}
	}
}
