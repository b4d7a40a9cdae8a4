package csvfile

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func readAll(text io.Reader, d Dialect) (rows [][]string, _ error) {
	for row, err := range NewReader(text, d).All() {
		if err != nil {
			return rows, err
		}
		var cells []string
		for _, cell := range row.Cells {
			cells = append(cells, cell.Text)
		}
		rows = append(rows, cells)
	}
	return rows, nil
}

var commas = Dialect{Separator: ',', Quote: '"', RowBytesMax: 40}

var texts = map[string]string{
	"a,b\r\n\n1,\r2,3":                      `[["a" "b"] ["1" ""] ["2" "3"]] <nil>`,
	"\"a\r\nb\rc\",\"\"\"\"\r":              `[["a\r\nb\rc" "\""]] <nil>`,
	`27" monitor, "a,b" , c`:                `[["27\" monitor" "a,b" " c"]] <nil>`,
	"sep=,\nsep=,\n":                        `[["sep=" ""]] <nil>`,
	"a\n\"b\nc\n":                           `[["a"]] line 2: ` + ErrOpenQuote.Error(),
	"\"a\n\"\n\"Best\" monitor\n":           `[["a\n"]] line 3: ` + ErrAfterQuote.Error(),
	"a\n" + strings.Repeat("x", 50):         `[["a"]] line 2: ` + ErrRowTooLong.Error(),
	`"` + strings.Repeat("x\n", 50) + `"`:   `[] line 1: ` + ErrOpenQuote.Error(),
	strings.Repeat("x", 40) + "\r\n" + `""`: `[["` + strings.Repeat("x", 40) + `"] [""]] <nil>`,
}

func TestRows(t *testing.T) {
	for text, want := range texts {
		rows, err := readAll(iotest.OneByteReader(strings.NewReader(text)), commas)
		if got := fmt.Sprintf("%q %v", rows, err); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestAFailedReadEndsNoRow(t *testing.T) {
	rows, err := readAll(io.MultiReader(strings.NewReader("a\nb"), iotest.ErrReader(io.ErrClosedPipe)), commas)
	if len(rows) != 1 || !errors.Is(err, io.ErrClosedPipe) || !strings.HasPrefix(err.Error(), "line 2") {
		t.Errorf("%q, %v", rows, err)
	}
}

func TestLinesOutsideTheBoundsAreNotParsed(t *testing.T) {
	d := commas
	d.FirstLine, d.LastLine = 2, 3
	rows, err := readAll(strings.NewReader("\"open\na\n\"b\nc\"\n\"open"), d)
	if fmt.Sprintf("%q", rows) != `[["a"] ["b\nc"]]` || err != nil {
		t.Errorf("%q, %v", rows, err)
	}
}

func TestFindSeparator(t *testing.T) {
	for text, want := range map[string]string{
		"a\n1\n": ",", "a;b\n1;2,5\n": ";", "Title, long\na\tb\n1\t2\n": "\t", "a,b\n1,\"x;y\"\n": ",", "a|b\n1|2\n": "|",
		"sep=:\r\na,b\r\n": ":", "a, kg;b\n1,5;2\n": ";,", "a, kg\tb\n1,5\t2\n": "\t",
	} {
		separator, rival := FindSeparator(text, Dialect{Quote: '"'})
		if got := strings.TrimRight(string(separator)+string(rival), "\x00"); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// FuzzReader checks that the rows survive being written and read again, and that they are those of encoding/csv where that has any.
func FuzzReader(f *testing.F) {
	for text := range texts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		d := Dialect{Separator: ',', Quote: '"', RowBytesMax: 4*len(text) + 8}
		FindSeparator(text, d)
		rows, err := readAll(strings.NewReader(text), d)
		library := csv.NewReader(strings.NewReader(text))
		library.FieldsPerRecord = -1
		want, libraryErr := library.ReadAll()
		sameRules := libraryErr == nil && !strings.Contains(text, "\r") && !strings.Contains(text, "sep=")
		if sameRules && (err != nil || !slices.EqualFunc(rows, want, slices.Equal)) {
			t.Fatalf("%q, %v; want %q", rows, err, want)
		}
		for _, d.Separator = range Separators {
			written := []byte("\n") // the first line could be Excel's hint
			for _, row := range rows {
				for _, cell := range row {
					written = append(AppendCell(written, cell), byte(d.Separator))
				}
				written[len(written)-1] = '\n'
			}
			if again, err := readAll(strings.NewReader(string(written)), d); err != nil || !slices.EqualFunc(rows, again, slices.Equal) {
				t.Fatalf("%q is read again as %q, %v", rows, again, err)
			}
		}
	})
}
