package avroschema

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/must"
)

func record(name string, fields ...string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
}

func field(name, typ string) string { return fmt.Sprintf(`{"name":%q,"type":%s}`, name, typ) }

// union has a branch for each number below count.
func union(count int, branch func(i int) string) string {
	var branches []string
	for i := range count {
		branches = append(branches, branch(i))
	}
	return "[" + strings.Join(branches, ",") + "]"
}

// chain defines the records T0 to T(count-1). Each has two fields of the one before it, and T0 has one of the type first.
func chain(count int, first string) string {
	return union(count, func(i int) string {
		if i == 0 {
			return record("T0", field("a", first))
		}
		previous := fmt.Sprintf(`"T%d"`, i-1)
		return record(fmt.Sprint("T", i), field("a", previous), field("b", previous))
	})
}

func parseLine(line string) (schema.Schema, error) {
	v := version(line)
	return Parse(v.Text, v.References)
}

func TestRefusalsNameThePlace(t *testing.T) {
	forwardChain := union(400, func(i int) string { return record(fmt.Sprint("T", i), field("a", fmt.Sprintf(`"T%d"`, (i+1)%400))) })
	longNames := union(400, func(i int) string { return record(fmt.Sprint("T", i)) })
	for _, c := range []struct{ text, want string }{
		{"{\n\"type\" 1}", "line 2, column 8"},
		{`{"type":1 ++ "int"`, `reference "r0": line 1`},
		{record("a.R", field("f", `"U"`)), `field "f" of "a.R": the type "a.U" is not defined`},
		{record("R", field("f-1", `"int"`)), `field "f-1" of "R": the name "f-1" is not valid`},
		{record("R", field("f", `["int","int"]`)), `field "f" of "R": a union has the type "int" twice`},
		{record("R", field("f", `"int","default":"1"`)), `field "f" of "R": the default "1" is not a value of the type int`},
		{record("R", field("f", `"R","default":{}`)), `field "f" of "R": the default cannot hold a value of the record "R"`},
		{record("R", field("f", record("R"))), `the type "R" has two different definitions`},
		{strings.Repeat("[", 1_000_000), "nested more than 1000 levels"},
		{forwardChain, `type "T333": with each type defined at its first use`},
		{record(strings.Repeat("n", 100_000)+".R", field("f", longNames)), "more than 32 MiB"},
		{strings.ReplaceAll(chain(60, `"int","default":0`), `"type":"T`, `"default":{},"type":"T`), "too large or too deep to check"},
	} {
		s, err := parseLine(c.text)
		if err == nil {
			err = s.Validate()
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.100s: got %.500v, want %s", c.text, err, c.want)
		}
	}
}

func TestParseAcceptsWhatOlderRegistriesStored(t *testing.T) {
	for _, text := range []string{
		record("my-app.R", field("a-b", `"int"`)),
		record("R", field("f", `"string","default":null`)),
		record("R", field("f", record("a.S", field("g", `["null","R"]`)))),
	} {
		s, err := Parse(text, nil)
		if err != nil || s.Validate() == nil {
			t.Errorf("%s: Parse gives %v, and only Validate should refuse it", text, err)
		}
		if s, err := parseLine(text + ` ++ "int"`); err != nil || s.Validate() != nil {
			t.Errorf("%s is refused as a reference: %v", text, err)
		}
	}
}

func TestResolved(t *testing.T) {
	s := must.Get(parseLine(record("A") + " ++ " + record("B", field("a", `"A"`)) + ` ++ ["B","A"]`))
	resolved := "[" + record("B", field("a", record("A"))) + `,"A"]`
	for format, want := range map[string]string{"resolved": resolved, "RESOLVED": resolved, "other": `["B","A"]`} {
		if got := must.Get(s.Formatted(format)); got != want {
			t.Errorf("%s: got %s, want %s", format, got, want)
		}
	}
	doubling := chain(300, `"int"`)
	if got := must.Get(must.Get(parseLine(doubling + ` ++ "T299"`)).Formatted("resolved")); len(got) > len(doubling) { // I7
		t.Errorf("%d bytes resolve to %d", len(doubling), len(got))
	}
	if _, err := must.Get(parseLine(chain(400, `"int"`) + " ++ " + `"T0"`)).Formatted("resolved"); err != nil {
		t.Errorf("a reference's unused types count: %v", err)
	}
	deep := chain(300, `"int"`) + " ++ " + record("A", field("a", `"T299"`)) + " ++ "
	deep += strings.Repeat(`{"type":"array","items":`, 200) + `"A"` + strings.Repeat("}", 200)
	if _, err := must.Get(parseLine(deep)).Formatted("resolved"); !errors.Is(err, errTooDeep) {
		t.Errorf("got %v, want %v", err, errTooDeep)
	}
}

func TestIncompatibilitiesExplainThemselves(t *testing.T) {
	order := func(typ string) string { return record("Order", field("f", typ)) }
	optional := func(fields ...string) string {
		return order(`["null",{"type":"array","items":` + record("L", fields...) + "}]")
	}
	enum := func(name, symbols string) string {
		return `{"type":"enum","name":"` + name + `","symbols":[` + symbols + "]}"
	}
	for _, c := range []struct {
		earlier, next string
		direction     schema.Direction
		want          string
	}{
		{optional(), optional(field("n", `"int"`)), schema.Backward, "MISSING_UNION_BRANCH: " +
			"the field Order.f[].n has no default in the new schema, and the earlier schema does not write it; " +
			`give the field a default, or add its earlier name to its "aliases" if it was renamed`},
		{order(`"int"`), record("Order"), schema.Forward, "READER_FIELD_MISSING_DEFAULT_VALUE: " +
			"the new schema does not write the field Order.f, which has no default in the earlier schema; keep the field"},
		{order(`"int"`), order(`"long"`), schema.Forward, "TYPE_MISMATCH: " +
			"the new schema can write Order.f as long, which the earlier schema cannot read as int; keep the type int"},
		{`["null","int"]`, `["int"]`, schema.Backward, "MISSING_UNION_BRANCH: " +
			"the earlier schema can write the top-level value as null, which the union [int] of the new schema lacks; " +
			"add null to the union"},
		{order(enum("E", `"A","B"`)), order(enum("E", `"A"`)), schema.Backward, "MISSING_ENUM_SYMBOLS: " +
			"the earlier schema can write B in Order.f, which the enum of the new schema lacks; " +
			`keep B, or give the enum a "default" symbol`},
		{order(enum("a.E", "")), order(enum("a.F", "")), schema.Backward, "NAME_MISMATCH: " +
			"the type of Order.f is named a.E in the earlier schema and a.F in the new schema; " +
			`keep the name a.E, or add it to the type's "aliases"`},
		{record("R", field("a", `"int"`), field("b", `"int"`)), record("R", field("a", `"int","aliases":["b"]`)), schema.Backward,
			"AMBIGUOUS_FIELD_ALIAS: by its aliases, the field R.a of the new schema matches both a and b of the earlier schema; " +
				"remove the alias b"},
		{chain(60, `"long"`) + ` ++ "T59"`, chain(60, `"int"`) + ` ++ "T59"`, schema.Backward, "TYPE_MISMATCH: " + // I8
			"the earlier schema can write T59" + strings.Repeat(".a", 60) + " as long, which the new schema cannot read as int; " +
			"keep the type long, alone or in a union"},
	} {
		var got []string
		earlier, next := must.Get(parseLine(c.earlier)), must.Get(parseLine(c.next))
		for _, i := range must.Get(next.Compare(earlier, c.direction, schema.NewBudget(1000))) {
			got = append(got, i.Code+": "+i.Problem+"; "+i.Remedy)
		}
		if len(got) != 1 || got[0] != c.want {
			t.Errorf("got  %q\nwant %q", got, c.want)
		}
	}
}

func TestCompareIsBounded(t *testing.T) {
	events := func(count int) string {
		return union(count, func(i int) string { return record(fmt.Sprint("T", i), field("a", `"int"`)) })
	}
	deep := chain(CompareDepthMax+1, `"int"`) + " ++ " + record("A", field("a", fmt.Sprintf(`"T%d"`, CompareDepthMax))) + ` ++ "A"`
	for _, c := range []struct {
		name, text string
		want       error
	}{
		{"a union of 1000 records", events(1000), nil},
		{"a union of 10000 records", events(10_000), schema.ErrTooCostly},
		{"a long chain", deep, schema.ErrTooCostly},
	} {
		s := must.Get(parseLine(c.text))
		if found, err := s.Compare(s, schema.Backward, schema.NewBudget(1_000_000)); len(found) > 0 || !errors.Is(err, c.want) {
			t.Errorf("%s: got %v and %v, want %v", c.name, found, err, c.want)
		}
	}
}

// FuzzParseAndCompare checks I2 and I5. Its texts have the form of a version in odd.txt.
func FuzzParseAndCompare(f *testing.F) {
	for _, p := range append(oddPairs(), generatePairs(1, 50)...) {
		var references string
		for _, r := range p.Earlier.References {
			references += r.Text + " ++ "
		}
		f.Add(references+p.Earlier.Text, p.New.Text)
	}
	f.Fuzz(func(t *testing.T, line, otherLine string) {
		s, err := parseLine(line)
		if err != nil {
			return
		}
		if invalid := s.Validate(); invalid != nil && invalid.Error() == "" {
			t.Fatal("a refusal has no reason")
		}
		references := version(line).References
		stable := func(references []schema.Source, format func(schema.Schema) (string, error)) {
			text, err := format(s)
			if err != nil {
				return
			}
			again, err := Parse(text, references)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			if got, err := format(again); got != text {
				t.Fatalf("%s becomes %s: %v", text, got, err)
			}
		}
		stable(references, func(s schema.Schema) (string, error) { return s.Canonical(), nil })
		stable(references, schema.Schema.Normalized)
		stable(nil, func(s schema.Schema) (string, error) { return s.Formatted("resolved") })
		other, err := parseLine(otherLine)
		if err != nil {
			other = s
		}
		for _, d := range []schema.Direction{schema.Backward, schema.Forward} {
			found, err := s.Compare(other, d, schema.NewBudget(100_000))
			if err != nil && !errors.Is(err, schema.ErrTooCostly) {
				t.Fatal(err)
			}
			for _, i := range found {
				if i.Code == "" || i.Path == "" || !strings.Contains(i.Problem, i.Path) || i.Remedy == "" {
					t.Fatalf("%+v", i)
				}
			}
		}
	})
}

// BenchmarkParse parses and prints a record of 20 optional fields.
func BenchmarkParse(b *testing.B) {
	var fields []string
	for i := range 20 {
		fields = append(fields, field(fmt.Sprint("field", i), `["null","string"],"default":null,"doc":"what it holds"`))
	}
	text := record("shop.Order", fields...)
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		must.Get(Parse(text, nil)).Canonical()
	}
}
