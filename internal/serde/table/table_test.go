package table

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	_ "time/tzdata"

	"github.com/quire-log/quire/internal/base/csvfile"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/testing/must"
)

// read returns the records of a text with spaces between them, up to the first failure, which follows them.
func read(text string, o Options) string {
	o.RowBytesMax = 10_000
	t, err := Open(func() io.Reader { return strings.NewReader(text) }, o)
	if err != nil {
		return err.Error()
	}
	return recordsOf(t)
}

func recordsOf(t *Table) string {
	var all []string
	for r, err := range t.Records() {
		if err != nil || r.Refusal != nil {
			return strings.Join(append(all, fmt.Sprintf("line %d: %v", r.Line, cmp.Or(err, r.Refusal))), " ")
		}
		all = append(all, string(r.Key)+string(r.Value))
	}
	return strings.Join(all, " ")
}

func object(fields map[string]serde.Column) *serde.Column {
	return &serde.Column{Nested: true, Fields: func() (map[string]serde.Column, error) { return fields, nil }}
}

func lines(first, last int) csvfile.Dialect { return csvfile.Dialect{FirstLine: first, LastLine: last} }

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const want = `{"id":"01","name":"Müller, \"Al\""} {"id":"2","name":"27\" a"}`
	const clean = "id,name\n01,\"Müller, \"\"Al\"\"\"\n2,27\" a\n"
	separated := func(by string) string { return strings.NewReplacer(", ", ", ", ",", by).Replace(clean) }
	for name, text := range map[string]string{
		"clean": clean, "no last line end": strings.TrimSpace(clean),
		"CRLF": strings.ReplaceAll(clean, "\n", "\r\n"), "CR": strings.ReplaceAll(clean, "\n", "\r"),
		"semicolons": separated(";"), "tabs": separated("\t"), "bars": separated("|"), "sep=": "sep=;\r\n" + separated(";"),
		"spaces after commas":    separated(", "),
		"empty rows":             "\n,\n" + clean + ",\n \n\n",
		"empty columns":          strings.NewReplacer("name\n", "name,,\n", "\"\n", "\",,,\n").Replace(clean),
		"names quoted or padded": strings.Replace(clean, "id,name", `"id",name `, 1),
		"a title":                "Sales report\n\n" + separated(";"),
		"a padded title":         "Sales,\n,\n" + clean,
		"rows numbered from 0":   strings.NewReplacer("id", ",id", "01", "0,01", "\n2", "\n1,2").Replace(clean),
		"rows numbered from 1":   strings.NewReplacer("id", `"",id`, "01", `"1",01`, "\n2", "\n\"2\",2").Replace(clean),
		"protected digits":       strings.Replace(clean, "01", `="01"`, 1),
	} {
		if got := read(text, Options{}); got != want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// Each doubtful file is refused with the flag that then gives its records.
func TestDoubtfulFiles(t *testing.T) {
	names := func(list string, first int) Options {
		return Options{Names: strings.Split(list, ","), Dialect: lines(first, 0)}
	}
	for _, c := range []struct {
		text, refusal string
		remedy        Options
		want          string
	}{
		{"Staff\na;b\nx;y\n", "--csv-lines 2-", Options{Dialect: lines(2, 0)}, `{"a":"x","b":"y"}`},
		{"a\nx, y\nz, z", "--csv-separator", Options{Dialect: csvfile.Dialect{Separator: ';'}}, `{"a":"x, y"} {"a":"z, z"}`},
		{"a,kg;b\n1,5;2\n", "--csv-separator", Options{Dialect: csvfile.Dialect{Separator: ';'}}, `{"a,kg":"1,5","b":"2"}`},
		{"1,x\n", "--csv-columns", names("a,b", 0), `{"a":"1","b":"x"}`},
		{"a,2026\nx,1\n", "--csv-lines 1-", Options{Dialect: lines(1, 0)}, `{"a":"x","2026":"1"}`},
		{"a,a\n1,2\n", "--csv-columns 'a,a_2' --csv-lines 2-", names("a,a_2", 2), `{"a":"1","a_2":"2"}`},
		{",a\n0,x\n7,y\n", "--csv-columns ',a' --csv-lines 2-", names(",a", 2), `{"a":"x"} {"a":"y"}`},
		{"a,b\n,kg\nx,1\ny,2\n", "--csv-columns 'a,b' --csv-lines 3-", names(",b", 3), `{"b":"1"} {"b":"2"}`},
		{"a,b\nx,1\nTotal,1\n", "--csv-lines 1-2", Options{Dialect: lines(1, 2)}, `{"a":"x","b":"1"}`},
		{"a,b\nx,1\n(1 row)\n", "--csv-lines 1-2", Options{Dialect: lines(1, 2)}, `{"a":"x","b":"1"}`},
		{"a,b\nx,y\na,b\n", "--csv-lines 1-2", Options{Dialect: lines(1, 2)}, `{"a":"x","b":"y"}`},
		{"a\tb\n1\t\"\n2\t\"\n", "--csv-quote none", Options{NoQuotes: true}, `{"a":"1","b":"\""} {"a":"2","b":"\""}`},
		{"a,b\n1,\"\n2,\"\n", `--csv-quote '"'`, Options{Dialect: csvfile.Dialect{Quote: '"'}}, `{"a":"1","b":"\n2,"}`},
		{"a\tb\n1\t\"Big\n2\t27\"\n", "--csv-quote none", Options{NoQuotes: true}, `{"a":"1","b":"\"Big"} {"a":"2","b":"27\""}`},
		{"a\tb\tc\n1\t\"\t\"\n", "--csv-quote none", Options{NoQuotes: true}, `{"a":"1","b":"\"","c":"\""}`},
		{"a\tb\n1\t\"Big\" one\n", "--csv-quote none", Options{NoQuotes: true}, `{"a":"1","b":"\"Big\" one"}`},
		{"kafka.key,kafka.offset,a\nk,0,x\n", "--key-field kafka.key", Options{KeyField: "kafka.key"}, `k{"a":"x"}`},
	} {
		if got := read(c.text, Options{}); !strings.Contains(got, c.refusal) {
			t.Errorf("%q: %s, want %s", c.text, got, c.refusal)
		}
		if got := read(c.text, c.remedy); got != c.want {
			t.Errorf("%q with its flags: %s, want %s", c.text, got, c.want)
		}
	}
}

func TestLayouts(t *testing.T) {
	integer := serde.Column{Number: true}
	address := *object(map[string]serde.Column{"zip": integer, "town": {Text: true, Nullable: true}})
	address.Nullable = true
	typed := Options{Value: object(map[string]serde.Column{"order_id": integer, "to": address, "note": {Text: true, Nullable: true}})}
	keyed := Options{Value: typed.Value, KeyField: "K", Key: object(map[string]serde.Column{"k": integer})}
	for _, c := range []struct {
		text    string
		options Options
		want    string
	}{
		{"a,b\r\n1,\"x\r\ny, z\"\r\n", Options{}, `{"a":"1","b":"x\r\ny, z"}`},
		{"a\tb\n1\t\"x\ny\"\n", Options{}, `{"a":"1","b":"x\ny"}`},
		{"a,b\nTotal,1\nx,2\n", Options{}, `{"a":"Total","b":"1"} {"a":"x","b":"2"}`},
		{"a,b\nx,NA\ny,2\nz,3\n", Options{}, `{"a":"x","b":"NA"} {"a":"y"`},
		{"a,b\nx,1\ny,2,3,4,5\nz,3\n", Options{}, `{"a":"x","b":"1"} line 3: the row has 5 cells`},
		{"Account:;7\nFrom:;1.1.2026\na;b;c;d\n1;x;y;z\n", Options{}, `{"a":"1","b":"x"`},
		{"Account;X\nMonth;May\n\nday;sum\n1.5.2026;5\n", Options{}, "line 4 looks like a header below other lines: give --csv-lines 4-"},
		{"Account;7;\nMonth;May;\n;;\nday;to;sum\n1.5.2026;x;5\n", Options{}, "line 4 looks like a header below other lines"},
		{"a,b\nx,1\n\ny,2\nz,3\n", Options{}, `{"a":"x","b":"1"} {"a":"y","b":"2"}`},
		{"kafka.key,a\nbase64:/w==,1\n", Options{KeyField: "kafka.key"}, "line 2: the exported key is not text"},
		{"note,kafka.value\n,{}\n", typed, `{"note":null}`},
		{"a,b\n1,\xfc\n", Options{}, "line 2 is not UTF-8"},
		{"a,b\n1,2\n\ufeffa,b\n", Options{}, "line 3 begins with a byte order mark"},
		{"a,b\n1,2\x00\n", Options{}, "line 2 has a zero byte"},
		{"a\x00,\x00b\x00\n\x00", Options{}, "the input is not text, or is UTF-16"},
		{"PK\x03\x04", Options{}, "the input is not text"},
		{`{"a":1}`, Options{}, "the input is JSON"},
		{"a,b\n1,x\n", Options{Names: []string{"c", "d"}}, "line 1 looks like a header"},
		{"id;a\n4,00638E+12;x\n", Options{KeyField: "id"}, `line 2: "4,00638E+12" in column "id" looks rounded`},
		{"kafka.offset,a\n0,\n", Options{}, "line 2: the row has no fields"},
		{"kafka.transaction,a\naborted,1\n", Options{}, "line 2 is of a transaction that is aborted"},
		{"Orders\nOrder ID,NOTE\n1,x\n", typed, `{"order_id":1,"note":"x"}`},
		{"to.zip,note,to.town\n1,\"\",\n,,\"\"\n", typed, `{"to":{"zip":1,"town":null},"note":""} line 3: column "to.zip" is empty`},
		{"to.zip,note,to.town\n,x,\n", typed, `{"to":null,"note":"x"}`},
		{`"order_id","note"` + "\n" + `"1",""`, typed, `{"order_id":1,"note":null}`},
		{"to,to.zip\n", typed, `the column "to.zip" and an earlier one both set the field to`},
		{"order_id,remark\n", typed, `the schema has no field for the column "remark"; it has note, order_id, to`},
		{"k,note\n007,x\n", keyed, `{"k":7}{"note":"x"}`},
	} {
		if got := read(c.text, c.options); !strings.HasPrefix(got, c.want) {
			t.Errorf("%q: %s, want %s", c.text, got, c.want)
		}
	}
}

// columnOf returns the values of a column of cells, which | separates.
func columnOf(cells string, typ serde.Column, separator rune, o Options) string {
	text := []byte("v\n")
	for cell := range strings.SplitSeq(cells, "|") {
		text = append(csvfile.AppendCell(text, cell), '\n')
	}
	o.Separator, o.Value = separator, object(map[string]serde.Column{"v": typ})
	return strings.NewReplacer(`{"v":`, "", "}", "").Replace(read(string(text), o))
}

func checkColumns(t *testing.T, typ serde.Column, separator rune, o Options, cases map[string]string) {
	t.Helper()
	for cells, want := range cases {
		got := columnOf(cells, typ, separator, o)
		if problem, fails := strings.CutPrefix(want, "!"); (fails && !strings.Contains(got, problem)) || (!fails && got != want) {
			t.Errorf("%s: %s, want %s", cells, got, want)
		}
	}
}

func TestNumbers(t *testing.T) {
	integer, decimal := serde.Column{Number: true}, serde.Column{Number: true, Fraction: true, Nullable: true}
	checkColumns(t, decimal, '\t', Options{}, map[string]string{
		" +007 |-0,50|,5": "7 -0.50 0.5", "1,234.50|1,234|1.234": "1234.50 1234 1.234", "12.000|1.234,5": "12000 1234.5",
		"1 234,5|1\u00a0234": "1234.5 1234", "1'234.50": "1234.50", "12,34,567.5": "1234567.5", "0.125|1.250": "0.125 1.250",
		"(5)|5-|−5": "-5 -5 -5", "-$5.00|$-5|($1,000)": "-5.00 -5 -1000", "19,99 €": "19.99", `NA|\N|1e3`: "null null 1e3",
		"5,-|1.200,- €|-3,--|5,00-": "5.00 1200.00 -3.00 -5.00", "20.–|20.-": "20.00 20.00",
		"1.234": "!--decimal-mark", "1,234": "!--decimal-mark", "1.5|1,5": "!decimal marks differ", "$1|€1": "!currencies differ",
		"12%": "!not a number", "1,2,3": "!not a number", "--5": "!not a number", "5k": "!not a number", "-": "!not a number",
		"1,23E+11": "!rounded", "1,23456789012E+11|1e+05": "1.23456789012E+11 1e+05",
	})
	checkColumns(t, decimal, ',', Options{}, map[string]string{"1.234": "1.234", "1,234": "!--decimal-mark", "1.234|2,5": "1234 2.5"})
	checkColumns(t, integer, ',', Options{}, map[string]string{
		"950|12.000": "!--decimal-mark", "12.0|12.000": "12 12", "1.000.000|12.000": "1000000 12000", "NA": "!not a number",
	})
	checkColumns(t, integer, ',', Options{DecimalMark: ','}, map[string]string{"12.000": "12000", "1.5": "!the decimal mark ','"})
	checkColumns(t, serde.Column{Number: true, Fraction: true, Float: true}, ';', Options{}, map[string]string{
		"1,23E+11|NaN|-inf|'+Inf": `1.23E+11 "NaN" "-Infinity" "Infinity"`,
	})
	checkColumns(t, serde.Column{Boolean: true}, ',', Options{}, map[string]string{"t|F|1|0|WAHR|No": "true false true false true false"})
	checkColumns(t, serde.Column{Symbols: []string{"NA"}, Nullable: true}, ',', Options{}, map[string]string{" NA|NULL": `"NA" null`})
}

func TestDates(t *testing.T) {
	date, timestamp := serde.Column{Time: serde.Date}, serde.Column{Time: serde.Timestamp}
	format := func(name string) (o Options) {
		must.Succeed(t, o.SetDateFormat(name))
		return o
	}
	const march4, march25 = `"2026-03-04"`, `"2026-03-25"`
	for _, cell := range []string{"2026/3/4", "20260304", "4 Mar 2026", "March 4, 2026", "04-MAR-2026", "2026-03-04 00:00:00"} {
		checkColumns(t, date, ';', Options{}, map[string]string{cell: march4})
	}
	checkColumns(t, date, ';', Options{}, map[string]string{
		"04.03.2026|25.03.2026": march4 + " " + march25, "3/4/2026|3/25/2026": march4 + " " + march25, "3/3/2026": `"2026-03-03"`,
		"04.03.2026": "!dmy or mdy", "04.03.2026|25 Mar 2026": "!dmy or mdy", "25/3/2026|3/25/2026": "!both day and month",
		"25.03.26|25.03.2026": "!two digits", "46085": "!--date-format", "260315": "!--date-format", "04032026": "!--date-format",
		"2026-02-30": "!no day", "2026-03-04 12:00": "!time of day", "soon": "!not a date",
	})
	for name, cell := range map[string]string{
		"dmy": "4.3.26", "v=mdy": "03042026", "ymd": "260304", "spreadsheet": "46085", "days": "20516",
	} {
		checkColumns(t, date, ';', format(name), map[string]string{cell + "|2026-03-25": march4 + " " + march25})
	}
	checkColumns(t, date, ';', format("days"), map[string]string{"20260304": "!not a date with --date-format days"})
	checkColumns(t, date, ';', format("mdy"), map[string]string{"25/3/2026": "!no day"})
	checkColumns(t, timestamp, ';', Options{}, map[string]string{
		"2026-03-04 12:00:00.496+00": `"2026-03-04T12:00:00.496Z"`, "2026-03-04T12:00:00-0530": `"2026-03-04T12:00:00-05:30"`,
		"3/25/2026 12:05 AM UTC": `"2026-03-25T00:05:00Z"`, "2026-03-04 12:00:00": "!--time-zone", "1772625600": "!--date-format",
		"20260304": "!--date-format", "2026-03-04 12:00 EST": "!not a timestamp",
	})
	checkColumns(t, timestamp, ';', format("seconds"), map[string]string{"1772625600.25": `"2026-03-04T12:00:00.25Z"`})
	checkColumns(t, timestamp, ';', format("millis"), map[string]string{"-1": `"1969-12-31T23:59:59.999Z"`})
	warsaw := format("spreadsheet")
	must.Succeed(t, warsaw.SetZone("Europe/Warsaw"))
	checkColumns(t, timestamp, ';', warsaw, map[string]string{
		"2026-07-01 1:00 PM|46085,5": `"2026-07-01T11:00:00Z" "2026-03-04T11:00:00Z"`,
		"2026-03-29 02:30":           "!does not occur", "2026-10-25 02:30": "!occurs twice",
	})
	checkColumns(t, serde.Column{Time: serde.LocalTimestamp}, ';', Options{}, map[string]string{
		"2026-03-04 12:00": `"2026-03-04T12:00:00"`, "2026-03-04 12:00+01": "!has a time zone",
	})
	checkColumns(t, serde.Column{Time: serde.TimeOfDay}, ';', Options{}, map[string]string{
		"9:05 pm|1h0m0s": `"21:05:00" "1h0m0s"`, "0": "!--date-format", "25:00": "!not a time of day",
	})
}

// FuzzTable checks that any text gives records that are JSON, or an error.
func FuzzTable(f *testing.F) {
	f.Add("sep=;\r\nTitle\nn;d;\"t\"\r(1.234,5 €);4 Mar 2026;3/25/2026 1:05:00.5 PM +01\n", uint8(0))
	f.Add(",o.n,c,b\n0,1e3,12:00,{\"base64\":\"\"}\n1,NA,0.5,'=1\n", uint8(4))
	number := serde.Column{Number: true, Fraction: true, Optional: true}
	schema := object(map[string]serde.Column{
		"n": number, "d": {Time: serde.Date}, "t": {Time: serde.Timestamp}, "c": {Time: serde.TimeOfDay}, "b": {Bytes: true},
		"o": *object(map[string]serde.Column{"n": number}),
	})
	schema.Open = true
	f.Fuzz(func(t *testing.T, text string, format uint8) {
		o := Options{Value: schema, Dialect: csvfile.Dialect{RowBytesMax: 1000}}
		if format > 0 {
			must.Succeed(t, o.SetDateFormat(DateFormats[int(format)%len(DateFormats)]))
			must.Succeed(t, o.SetZone("+01:00"))
		}
		table, err := Open(func() io.Reader { return strings.NewReader(text) }, o)
		if err != nil {
			return
		}
		for r, err := range table.Records() {
			if err != nil || (r.Refusal == nil && !json.Valid(r.Value)) {
				t.Errorf("a file that was checked gives %s, %v", r.Value, err)
			}
		}
	})
}

// readPaused is read for a text that pauses where it has a ~.
func readPaused(text string, o Options) string {
	start, rest, _ := strings.Cut(text, "~")
	o.RowBytesMax = 10_000
	end := iotest.ErrReader(ErrPaused)
	t, err := Open(func() io.Reader { return io.MultiReader(strings.NewReader(start), end) }, o)
	if err != nil {
		return err.Error()
	}
	end = strings.NewReader(rest)
	return recordsOf(t)
}

func TestATextThatPausesIsReadOnOrRefused(t *testing.T) {
	const whole = "id;note\r\n1;\"a\r\nb\"\r\n2;1,5\r\nTotal;3\r\n4;\r\n"
	for at := range len(whole) {
		want := read(whole, Options{})
		if at <= strings.Index(whole, "\r\n2;") {
			want = ErrPaused.Error()
		}
		if got := readPaused(whole[:at]+"~"+whole[at:], Options{}); !strings.HasSuffix(got, want) {
			t.Errorf("with a pause after %q: got %s, want %s", whole[:at], got, want)
		}
	}
	number := serde.Column{Number: true, Fraction: true}
	typed := Options{Value: object(map[string]serde.Column{"a": number, "b": number})}
	for _, c := range []struct {
		text string
		o    Options
		want string
	}{
		{"a,b\n1.250,1\n~2.5,2\n", typed, `{"a":1.250,"b":1} {"a":2.5,"b":2}`},
		{"a,b\n1.250,1\n~2,\"2,5\"\n", typed, `{"a":1.250,"b":1} line 3: line 3 has a decimal comma`},
		{"a,b\n1,1\n~2,\"2,5\"\n1.250,1\n", typed, `{"a":2,"b":2.5} line 4: "1.250" in column "a" is ambiguous`},
		{"a;b\n1;1\n~2,5;2\n1.250;3\n", typed, `{"a":2.5,"b":2} {"a":1250,"b":3}`},
		{"a;b\n1.5;1\n~2,5;2\n", typed, "decimal marks differ"},
		{"a,b\nx,1\n~Total,1\n", Options{}, `{"a":"x","b":"1"} line 3: line 3 looks like the total`},
		{"a,b\nx,1\n~a,b\n", Options{}, "repeats the header"},
		{"a,b\nx,1\n~\xff,1\n", Options{}, "line 3 is not UTF-8"},
		{"Report\nMarch\n~a;b\n", Options{}, "line 3 seems to have several cells"},
		{"x,1\n~y,2", Options{Names: []string{"a", "b"}}, `{"a":"x","b":"1"} {"a":"y","b":"2"}`},
	} {
		if got := readPaused(c.text, c.o); !strings.Contains(got, c.want) {
			t.Errorf("%q: got %s, want %s", c.text, got, c.want)
		}
	}
}
