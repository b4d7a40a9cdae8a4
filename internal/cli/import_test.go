package cli_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestImportAFile(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	utf16 := must.Get(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("id\tname\r\n2\tZoë\r\n"))
	const polish = "id;name\r\n1;\xa3\xf3d\x9f\r\n"
	u.pipe(polish, "produce t --csv", 1, "line 2 is not UTF-8...--encoding")
	u.pipe(polish, "produce t --csv --key-field id --encoding windows-1250", 0, "Wrote 1 record")
	u.pipe(utf16, "produce t --csv --key-field id", 0, "Wrote 1 record")
	u.pipe("id,name\n", "produce t --csv --key-field nme", 1, `no column "nme"; it has id, name`)
	const lines = `{"c":{"id":12345678901234567890}}` + "\n" + `{"c.id":"x"}` + "\n\n" + `{"c":1}`
	u.pipe(lines, "produce t --key-field c.id", 1, `Wrote 2 records...line 4: the key's field "c.id" is missing`)
	u.pipe("k:\x82\xa0\nl:a\x81\x20\n", "produce t -K : --encoding shift_jis", 1, "Wrote 1 record...line 2...--encoding")
	u.prints("consume t --show key,value", `1	{"id":"1","name":"Łódź"}
2	{"id":"2","name":"Zoë"}
12345678901234567890	{"c":{"id":12345678901234567890}}
x	{"c.id":"x"}
k	あ
`)
	for _, flags := range []string{
		"--csv --json", "--time-zone UTC", "--csv --time-zone Mars", "--csv --csv-lines 3", "--csv --date-format iso", "--encoding none",
		"--whole --encoding cp1252", "--csv --decimal-mark x", "--csv --csv-quote x", "--csv --csv-columns ,",
	} {
		u.run("produce t "+flags, command.ExitUsage, "--")
	}
}

func TestAFileIsCheckedBeforeItIsWritten(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	good := "id,name\n" + strings.Repeat("1,"+strings.Repeat("x", 100)+"\n", 50_000) // more than is kept in memory
	for last, want := range map[string]string{
		"2\n": "the row ends", ",x\n": "the key's column", "2," + strings.Repeat("x", 1<<20+1000): "too large",
	} {
		u.pipe(good+last, "produce t --csv --key-field id", 1, "Wrote 0 records...line 50002..."+want)
	}
	u.pipe("id,name\n7,Ann\n", "produce t --csv --key-field id --dry-run", 0,
		"COLUMN FIELD TYPE\nid id text\nname name text\nid (key) text\n\n7\t"+`{"id":"7","name":"Ann"}`+"\nWould write 1 record")
	u.prints("consume t", "")
	rejects := t.TempDir() + "/rejects"
	u.pipe("id,name\n1,a\n2\n3,c\n", "produce t --csv --rejects "+rejects, 1, "line 3...Wrote 2 records...refused 1 record")
	u.pipe(string(must.Get(os.ReadFile(rejects))), "produce t --json", 1, `Wrote 0 records...unknown field "row"`)
}

func TestImportAFileByASchema(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("avsc", 1), quiretest.WithTopic("proto", 1), quiretest.WithTopic("json", 1))
	for format, c := range map[string]struct{ schema, want string }{
		"avsc": {`{"type":"record","name":"O","fields":[{"name":"id","type":"long"},{"name":"zip","type":"string"},
			{"name":"total","type":"double"},{"name":"paid","type":"boolean"},{"name":"age","type":["null","int"]},
			{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}`, `"age":null,`},
		"proto": {`syntax = "proto3"; import "google/protobuf/timestamp.proto"; message O { int32 id = 1; string zip = 2; double total = 3;
			bool paid = 4; optional int32 age = 5; google.protobuf.Timestamp at = 6; }`, ""},
		"json": {`{"$schema":"http://json-schema.org/draft-07/schema#","definitions":{"n":{"type":"integer"}},"required":["id"],
			"properties":{"id":{"$ref":"#/definitions/n"},"zip":{"type":"string"},"age":{"type":"integer"},
			"at":{"type":"string","format":"date-time"}},
			"allOf":[{"properties":{"total":{"type":"number"},"paid":{"enum":[true,false]}}}]}`, ""},
	} {
		u.run("schema register "+format+"-value "+clitest.File(t, "o."+format, c.schema), 0, "")
		u.run("schema register "+format+"-key "+clitest.File(t, "k.avsc", `"long"`), 0, "")
		line := "produce " + format + " --csv --key-field id --subject " + format + "-value --key-subject " + format + "-key"
		const file = "ID;zip;total;paid;age;at\n7;01234;1.002,5;t;NA;25.03.2026 13:00\n"
		u.pipe(file, line, 1, "Wrote 0 records...line 2...--time-zone")
		line += " --time-zone Europe/Berlin"
		for row, want := range map[string]string{
			"8;1;1;perhaps;3;2026-03-25":   "line 3: it does not fit schema",
			"8;1;1;t;1.200;2026-03-25":     `line 3: "1.200" in column "age" is ambiguous...--decimal-mark`,
			"8;1;1;t;1,23E+8;2026-03-25":   `line 3: "1,23E+8" in column "age" looks rounded by a spreadsheet`,
			"8;1;1,23E+11;t;1;1774440000":  `line 3: "1774440000" in column "at" is a number...--date-format`,
			"1.23457E+11;1;1;t;1;2026-3-4": `line 3: "1.23457E+11" in column "ID" looks rounded by a spreadsheet`,
		} {
			u.pipe(file+row, line, 1, "Wrote 0 records..."+want)
		}
		u.pipe(file, line, 0, "Wrote 1 record")
		u.prints("consume "+format+" --show key,value",
			"7\t"+`{"id":7,"zip":"01234","total":1002.5,"paid":true,`+c.want+`"at":"2026-03-25T12:00:00Z"}`+"\n")
	}
}

func TestExportATable(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	u.prints("consume t --csv --fields a,b.c", "a,b.c\n")
	u.pipe(`k:{"a":0.10,"b":{"c":"=1+1"}}`+"\n"+`l:{"d":-5}`, "produce t -K :", 0, "")
	u.run("consume t --csv --show key -n 1", 0, "kafka.key,a,")
	u.prints("consume t --csv --fields a,b.c --show key --bom", "\ufeffkafka.key,a,b.c\nk,0.10,'=1+1\nl,,\n")
	u.prints("consume t --csv", "a,b,d\n"+`0.10,"{""c"":""=1+1""}",`+"\n,,-5\n")
	u.run("consume t --csv --fields e", 0, "no record has a field e")
	u.pipe("text\n", "produce t", 0, "")
	u.run("consume t --csv --fields a", 1, "offset 2 of partition 0 has no fields")
	for _, flags := range []string{"--csv --follow", "--fields a", "--csv --json", "--csv --fields a,"} {
		u.run("consume t "+flags, command.ExitUsage, "--")
	}
}

// tableSchemas have the fields of drawValue. Each has its own way to leave out note, and its own types for price and raw.
var tableSchemas = map[string]string{
	"avsc": `{"type":"record","name":"R","fields":[{"name":"id","type":"long"},{"name":"text","type":"string"},
		{"name":"note","type":["null","string"],"default":null},{"name":"ratio","type":"double"},{"name":"paid","type":"boolean"},
		{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":30,"scale":3}},{"name":"raw","type":"bytes"},
		{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}},{"name":"day","type":{"type":"int","logicalType":"date"}},
		{"name":"state","type":{"type":"enum","name":"S","symbols":["NA","OPEN"]}},{"name":"tags","type":{"type":"array","items":"string"}},
		{"name":"to","default":null,"type":["null",{"type":"record","name":"A","fields":[{"name":"zip","type":"int"},
			{"name":"town","type":"string"}]}]}]}`,
	"proto": `syntax = "proto3"; import "google/protobuf/timestamp.proto";
		message R { int64 id = 1; string text = 2; optional string note = 3; double ratio = 4; bool paid = 5; double price = 6;
			bytes raw = 7; google.protobuf.Timestamp at = 8; string day = 9; S state = 10; repeated string tags = 11; A to = 12; }
		enum S { OPEN = 0; NA = 1; } message A { int32 zip = 1; string town = 2; }`,
	"json": `{"$schema":"http://json-schema.org/draft-07/schema#","type":"object","required":["id","text"],"properties":{
		"id":{"type":"integer"},"text":{"type":"string"},"note":{"type":"string"},"ratio":{"type":"number"},"paid":{"type":"boolean"},
		"price":{"type":"number"},"raw":{"type":"string"},"at":{"type":"string","format":"date-time"},
		"day":{"type":"string","format":"date"},"state":{"enum":["NA","OPEN"]},"tags":{"type":"array"},
		"to":{"type":"object","properties":{"zip":{"type":"integer"},"town":{"type":"string"}}}}}`,
}

func drawValue(t *rapid.T, format string) map[string]any {
	pieces := append(strings.Split("=-+@'\",;\t| \r\n\x00\ufeff1ź", ""), "007", "NA", "null", "{}")
	text := rapid.Map(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 4), func(all []string) string { return strings.Join(all, "") })
	at := time.UnixMicro(rapid.Int64Range(-6e16, 2e17).Draw(t, "at")).UTC()
	value := map[string]any{
		"id": rapid.Int64().Draw(t, "id"), "text": text.Draw(t, "text"), "ratio": rapid.Float64().Draw(t, "ratio"),
		"paid": rapid.Bool().Draw(t, "paid"), "raw": rapid.SliceOfN(rapid.Byte(), 0, 4).Draw(t, "raw"),
		"price": json.Number(rapid.StringMatching(`-?[1-9](\d{20})?\.\d{1,3}`).Draw(t, "price")),
		"at":    at, "day": at.Format(time.DateOnly), "state": rapid.SampledFrom([]string{"NA", "OPEN"}).Draw(t, "state"),
		"tags": rapid.SliceOfN(text, 0, 2).Draw(t, "tags"),
	}
	if format == "avsc" {
		value["raw"] = map[string]any{"base64": value["raw"]}
	}
	if rapid.Bool().Draw(t, "has a note") {
		value["note"] = text.Draw(t, "note")
	}
	if rapid.Bool().Draw(t, "has an address") {
		value["to"] = map[string]any{"zip": rapid.Int32().Draw(t, "zip"), "town": text.Draw(t, "town")}
	}
	return value
}

func TestAnExportImportsAgain(t *testing.T) {
	golden.SkipIfShort(t)
	u, _ := newUser(t, quiretest.WithTopic("avsc", 1), quiretest.WithTopic("proto", 1), quiretest.WithTopic("json", 1))
	for format, schema := range tableSchemas {
		u.run("schema register "+format+"-value "+clitest.File(t, "r."+format, schema), 0, "")
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) { checkRoundTrip(t, u, format) })
		})
	}
}

// checkRoundTrip appends records to the topic of a format, and then their export. The two halves must be equal.
func checkRoundTrip(t *rapid.T, u user, format string) {
	n := rapid.IntRange(1, 6).Draw(t, "records")
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, "=%d:%s\n", i, must.Get(json.Marshal(drawValue(t, format))))
	}
	produce := fmt.Sprintf("produce %s --subject %[1]s-value", format)
	u.pipe(lines.String(), produce+" -K :", 0, "")
	columns := rapid.SampledFrom([]string{
		"key,value", "offset,key --fields id,text,note,ratio,paid,price,raw,at,day,state,tags,to.zip,to.town --bom",
	}).Draw(t, "columns")
	file := u.run(fmt.Sprintf("consume %s --from -%d --csv --show %s", format, n, columns), 0, "")
	u.pipe(file, produce+" --csv --key-field kafka.key", 0, "")

	both := fmt.Sprintf("consume %s --from -%d", format, 2*n)
	printed := json.NewDecoder(strings.NewReader(u.run(both, 0, "")))
	printed.UseNumber()
	values := make([]map[string]any, 2*n)
	for i := range values {
		if err := printed.Decode(&values[i]); err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
	}
	if !reflect.DeepEqual(values[:n], values[n:]) {
		t.Fatalf("%q\ncame back as\n%q\nfrom\n%q", values[:n], values[n:], file)
	}
	if keys := strings.Fields(u.run(both+" --show key", 0, "")); len(keys) != 2*n || !reflect.DeepEqual(keys[:n], keys[n:]) {
		t.Fatalf("the keys are %q", keys)
	}
}

func TestTheRowsOfASlowPipeAreWrittenAsTheyCome(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	stdin, rows := io.Pipe()
	var output clitest.LockedBuffer
	code := make(chan int, 1)
	go func() { code <- cli.Main(strings.Fields("quire produce t --csv "+u.flags), stdin, &output, &output) }()
	defer rows.Close()
	for i, text := range []string{"id;name\n1;Ann\n2;\"B", "o\"\n"} {
		must.Get(io.WriteString(rows, text))
		u.run(fmt.Sprint("consume t --follow --timeout 30s --count ", i+1), 0, "")
	}
	must.Get(io.WriteString(rows, "3\n"))
	if got := <-code; got != 1 || !strings.Contains(output.String(), "Wrote 2 records to t.\nquire produce: line 4") {
		t.Errorf("code %d, with %s", got, output.String())
	}
	u.prints("consume t", `{"id":"1","name":"Ann"}`+"\n"+`{"id":"2","name":"Bo"}`+"\n")
}
