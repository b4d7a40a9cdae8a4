package orderedjson

import (
	"strings"
	"testing"
)

var examples = []struct {
	text    string
	options Options
	want    string
}{
	{` {"b":1, "a":[true,null], "b":{}} `, Options{}, `{"b":{},"a":[true,null]}`},
	{`"\u00e9\/<\u001f\u0008\n\ud83d\ude00"`, Options{}, `"é/<\u001F\b\n😀"`},
	{`[-0,-0.0,1.50,1e2,1e7,0.0001,1e999,12345678901234567890]`, Options{},
		`[0,-0.0,1.5,100.0,1.0E7,1.0E-4,"Infinity",12345678901234567890]`},
	{`[-0.0,1.50,1e2,1.5e1,12e-1,0.000001,0.00000012,0e3]`, Options{Decimals: true}, `[0.0,1.50,1E+2,15,1.2,0.000001,1.2E-7,0E+3]`},
	{"/* a */[\"//\", // b\n1]", Options{Comments: true}, `["//",1]`},
	{`[NaN,-Infinity,"NaN"]`, Options{NonFinite: true}, `["NaN","-Infinity","NaN"]`},
	{"{\"\xff\":\"\\ud83d\"}", Options{}, "{\"\uFFFD\":\"\uFFFD\"}"},
	{`{} x`, Options{TrailingText: true}, `{}`},
	{`{} x`, Options{}, `line 1, column 4: more text follows the JSON value`},
	{"[1,\n /* a */ 2]", Options{}, `line 2, column 2: invalid character '/' looking for beginning of value`},
	{`{"a":[1`, Options{}, `line 1, column 8: the JSON ends too early`},
	{`1e9999999999`, Options{Decimals: true}, `line 1, column 13: the exponent of 1e9999999999 is out of range`},
	{strings.Repeat("[", DepthMax+1), Options{}, `line 1, column 1002: the JSON is nested more than 1000 levels deep`},
	{strings.Repeat("1", NumberDigitsMax+1), Options{}, `line 1, column 1002: a number has more than 1000 digits`},
}

func TestParseAndPrint(t *testing.T) {
	for _, e := range examples {
		v, err := Parse(e.text, e.options)
		got := v.String()
		if err != nil {
			got = err.Error()
		}
		if got != e.want {
			t.Errorf("%.80s gives %s, want %s", e.text, got, e.want)
		}
	}
}

func TestSorted(t *testing.T) {
	v, err := Parse(`{"ﬁ":1,"😀":2,"a":[{"b":1,"B":2}]}`, Options{})
	if got, want := v.Sorted().String(), `{"a":[{"B":2,"b":1}],"😀":2,"ﬁ":1}`; err != nil || got != want {
		t.Errorf("sorted = %s, %v, want %s", got, err, want)
	}
}

func FuzzParse(f *testing.F) {
	for _, e := range examples {
		f.Add(e.text, e.options.Comments, e.options.Decimals)
	}
	f.Fuzz(func(t *testing.T, text string, comments, decimals bool) {
		options := Options{Comments: comments, Decimals: decimals}
		v, err := Parse(text, options)
		if err != nil {
			return
		}
		options.TrailingText = true
		if decoded, err := Parse(text+"\n!", options); err != nil || decoded.String() != v.String() {
			t.Errorf("%s is %s with more text after it, %v", v, decoded, err)
		}
		if again, err := Parse(v.String(), options); err != nil || again.String() != v.String() { // I2
			t.Errorf("%s became %s, %v", v, again, err)
		}
	})
}
