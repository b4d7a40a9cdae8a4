package records

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/serde"
)

// importCSV returns the values of an input, one on each line, followed by the error.
func importCSV(input string) (values []string, _ error) {
	table, err := openCSV(strings.NewReader(input), 0, 10_000, func(int) {})
	for err == nil {
		var cells []string
		if cells, _, err = table.next(); err != nil {
			break
		}
		r, err := new(fieldMapper).fromRow(table, cells)
		if err != nil {
			return values, err
		}
		values = append(values, string(r.Value))
	}
	if errors.Is(err, io.EOF) {
		return values, nil
	}
	return values, err
}

func TestCSVAsSpreadsheetsSaveIt(t *testing.T) {
	const want = `[{"id":"01","name":"Müller, \"Al\""} {"id":"2","name":"a\nb"}]`
	const clean = "id,name\n01,\"Müller, \"\"Al\"\"\"\n2,\"a\nb\"\n"
	separated := func(by string) string { return strings.NewReplacer(", ", ", ", ",", by).Replace(clean) }
	for name, input := range map[string]string{
		"clean": clean, "no last line end": strings.TrimSpace(clean),
		"CRLF": strings.ReplaceAll(clean, "\n", "\r\n"), "CR": strings.ReplaceAll(clean, "\n", "\r"),
		"semicolons": separated(";"), "tabs": separated("\t"), "bars": separated("|"), "sep=": "sep=;\r\n" + separated(";"),
		"Windows-1252":           strings.ReplaceAll(clean, "ü", "\xfc"),
		"empty rows":             "\n,\n" + clean + ",\n \n\n",
		"empty columns":          strings.NewReplacer("name\n", "name,,\n", "\"\n", "\",,,\n").Replace(clean),
		"names quoted or padded": strings.Replace(clean, "id,name", `"id", name `, 1),
	} {
		if got, err := importCSV(input); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestABadRowIsNamedByItsLine(t *testing.T) {
	const start = "sep=,\na,b\n\"é\n\",2\n\n"
	for row, want := range map[string]string{
		"1":                                    `line 6: the row ends before the column "b"`,
		"1,2,3":                                "line 6: cell 3 has no column",
		"1,5\" nail":                           "line 6: a quotation mark",
		"1,\"open\n3,4\n":                      "line 6: a quotation mark",
		"1,\xfc":                               "line 6: it is not UTF-8",
		"1,\"" + strings.Repeat("x\n", 50_000): "line 6: the row is too long",
	} {
		if got, err := importCSV(start + row); len(got) != 1 || !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%.20q: %d records and %v, want 1 and %s", row, len(got), err, want)
		}
	}
	for input, want := range map[string]string{"a,b,a\n": `two columns "a"`, "PK\x03\x04": "not text", "": "<nil>"} {
		if _, err := importCSV(input); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", input, err, want)
		}
	}
}

func TestCellsTakeTheTypeOfTheirColumn(t *testing.T) {
	number := serde.Column{Number: true}
	for _, c := range []struct {
		cell   string
		column serde.Column
		want   string
	}{
		{" +007 ", number, "7"}, {"-0,50", number, "-0.50"}, {"0", number, "0"}, {"1E+3", number, "1E+3"},
		{"1.234,5", number, `"1.234,5"`}, {"", number, `""`}, {"007", serde.Column{Text: true, Number: true}, `"007"`},
		{"TRUE", serde.Column{Boolean: true}, "true"}, {"[1]", serde.Column{Nested: true}, "[1]"},
		{"", serde.Column{Nullable: true, Optional: true}, "null"}, {" ", serde.Column{Optional: true}, ""},
	} {
		if got := string(cellJSON(c.cell, c.column, true)); got != c.want {
			t.Errorf("%q in %+v: %s, want %s", c.cell, c.column, got, c.want)
		}
	}
}

func TestRoundedNumbers(t *testing.T) {
	for number, want := range map[string]bool{
		"1,23E+11": true, "-1.23457E+11": true, "1E+11": true, "1E+99999999999999999999": true,
		"1,23456789012E+11": false, "1e+05": false, "1.23E11": false, "1,5E-03": false, "123000000000": false,
	} {
		if err := checkNumber(number, "id", serde.Column{Number: true}, true); (err != nil) != want {
			t.Errorf("%s as an integer: %v", number, err)
		}
		for _, column := range []serde.Column{{Number: true, Float: true}, {Number: true, Text: true}} {
			if err := checkNumber(number, "id", column, true); err != nil {
				t.Errorf("%s as %+v: %v", number, column, err)
			}
		}
	}
}

func FuzzCSV(f *testing.F) {
	f.Add("sep=;\r\na;\"b\"\"\"\r1;\xfc\n")
	f.Add("\",\n\"\na\t\n\t\t\n1")
	f.Fuzz(func(t *testing.T, input string) {
		values, err := importCSV(input)
		for _, v := range values {
			if !json.Valid([]byte(v)) {
				t.Errorf("%s is not JSON; the error is %v", v, err)
			}
		}
	})
}
