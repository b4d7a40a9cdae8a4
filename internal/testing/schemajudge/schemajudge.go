// Package schemajudge compares a schema.Parser with the recorded answers of Confluent's schema registry.
//
// A record holds pairs of schemas, and what the registry answered: whether it accepts each, the texts that it stores, and its
// verdicts in both directions. Tests replay it without a registry. To record it again, name a registry whose global level is BACKWARD:
//
//	QUIRE_TEST_REGISTRY=http://localhost:8081 go test ./internal/serde/jsonschema -run Judge
//
// Recording leaves subjects behind whose names begin with "judge-".
package schemajudge

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/serde/schema"
)

// A Version is the text of a schema with its references, as a schema.Parser takes them.
type Version struct {
	Text       string
	References []schema.Source `json:",omitempty"`
}

// A Pair is two versions of a schema. A Pair whose New is empty asks only about the text of Earlier.
type Pair struct {
	Name    string `json:",omitempty"` // for the reader of a failure, such as the kind of change
	Earlier Version
	New     Version  `json:",omitzero"`
	Formats []string `json:",omitempty"` // the values of the format parameter with which to ask for Earlier
}

// Stored is what a registry makes of one Version.
type Stored struct {
	Refused    bool   `json:",omitempty"`
	Canonical  string `json:",omitempty"`
	Normalized string `json:",omitempty"` // empty if the registry refuses the version with normalize=true
}

// A Verdict says whether a reader reads a writer's data.
type Verdict struct {
	Incompatible bool     `json:",omitempty"`
	Codes        []string `json:",omitempty"` // sorted, and each only once
	Failed       bool     `json:",omitempty"` // there was an error in place of a verdict
}

// Answers are all that is asked about a Pair. There are verdicts only if both versions are accepted.
type Answers struct {
	Earlier, New      Stored            `json:",omitzero"`
	Backward, Forward Verdict           `json:",omitzero"`
	Formatted         map[string]string `json:",omitempty"` // by format, without those on which the registry fails
}

// A Case is a Pair with the registry's answers.
type Case struct {
	Pair
	Answers Answers
}

// Cases returns the cases of a record. If QUIRE_TEST_REGISTRY is set, it first asks that registry about the pairs, and writes the file.
// schemaType is AVRO, PROTOBUF or JSON.
func Cases(t testing.TB, file, schemaType string, pairs func() []Pair) []Case {
	t.Helper()
	if url := os.Getenv("QUIRE_TEST_REGISTRY"); url != "" {
		cases, err := Ask(t.Context(), url, schemaType, pairs())
		if err != nil {
			t.Fatal(err)
		}
		if err := Write(file, cases); err != nil {
			t.Fatal(err)
		}
	}
	cases, err := Read[Case](file)
	if err != nil || len(cases) == 0 {
		t.Fatalf("%s has %d cases: %v", file, len(cases), err)
	}
	return cases
}

// A Difference is an answer in which a parser departs from the registry, or from an invariant of package schema.
type Difference struct {
	Case
	Aspect    string // acceptance, canonical, normalized, formatted, verdict, codes, I2 or I5
	Of        string // earlier, new, backward, forward or a format
	Got, Want string
}

func (d Difference) String() string {
	return fmt.Sprintf("%s: %s (%s)\n    got: %s\n   want: %s\nearlier: %v\n    new: %v",
		d.Name, d.Aspect, d.Of, d.Got, d.Want, d.Earlier, d.New)
}

// Replay fails the test for each Difference, unless known reports that it is intended. known may be nil.
func Replay(t testing.TB, cases []Case, parse schema.Parser, known func(Difference) bool) {
	t.Helper()
	const shownMax = 30
	failures, intended, incompatible := map[string]int{}, 0, 0
	shown := 0
	for _, c := range cases {
		if c.Answers.Backward.Incompatible || c.Answers.Forward.Incompatible {
			incompatible++
		}
		for _, d := range Differences(c, parse) {
			if known != nil && known(d) {
				intended++
				continue
			}
			failures[d.Aspect]++
			if shown++; shown <= shownMax || testing.Verbose() {
				t.Error(d)
			}
		}
	}
	t.Logf("%d cases, %d incompatible; %d intended differences; others: %v", len(cases), incompatible, intended, failures)
}

// Differences puts a Case's questions to a parser.
func Differences(c Case, parse schema.Parser) []Difference {
	r := replay{Case: c, parse: parse}
	earlier := r.version("earlier", c.Earlier, c.Answers.Earlier)
	if earlier != nil {
		r.formats(earlier)
	}
	if c.New.Text == "" {
		return r.differences
	}
	next := r.version("new", c.New, c.Answers.New)
	if earlier != nil && next != nil {
		r.verdict("backward", next, earlier, schema.Backward, c.Answers.Backward)
		r.verdict("forward", next, earlier, schema.Forward, c.Answers.Forward)
	}
	return r.differences
}

type replay struct {
	Case
	parse       schema.Parser
	differences []Difference
}

func (r *replay) expect(aspect, of, got, want string) {
	if got != want {
		r.differences = append(r.differences, Difference{r.Case, aspect, of, got, want})
	}
}

// version returns the parsed schema if both the parser and the registry accept it.
func (r *replay) version(of string, v Version, want Stored) schema.Schema {
	s, err := r.parse(v.Text, v.References)
	if err == nil {
		err = s.Validate()
	}
	switch {
	case err != nil && !want.Refused:
		r.expect("acceptance", of, err.Error(), "accepted")
	case err == nil && want.Refused:
		r.expect("acceptance", of, "accepted", "refused")
	}
	if err != nil || want.Refused {
		return nil
	}
	r.expect("canonical", of, s.Canonical(), want.Canonical)
	r.expect("normalized", of, normalized(s), want.Normalized)
	r.stable(of, s.Canonical(), v.References, schema.Schema.Canonical)
	r.stable(of, normalized(s), v.References, normalized)
	return s
}

func (r *replay) formats(s schema.Schema) {
	for format, want := range r.Answers.Formatted {
		got, err := s.Formatted(format)
		if err != nil {
			got = err.Error()
		}
		r.expect("formatted", format, got, want)
	}
}

// normalized is empty if the schema cannot be normalized.
func normalized(s schema.Schema) string {
	text, err := s.Normalized()
	if err != nil {
		return ""
	}
	return text
}

func (r *replay) stable(of, text string, references []schema.Source, format func(schema.Schema) string) {
	if text == "" {
		return
	}
	if again, err := r.parse(text, references); err != nil {
		r.expect("I2", of, err.Error(), text)
	} else {
		r.expect("I2", of, format(again), text)
	}
}

func (r *replay) verdict(of string, next, earlier schema.Schema, d schema.Direction, want Verdict) {
	const steps = 1_000_000
	found, err := next.Compare(earlier, d, schema.NewBudget(steps))
	got := Verdict{Incompatible: len(found) > 0, Failed: err != nil}
	for _, i := range found {
		got.Codes = append(got.Codes, i.Code)
		if i.Code == "" || i.Problem == "" || i.Remedy == "" {
			r.expect("I5", of, fmt.Sprintf("%+v", i), "a code, a problem and a remedy")
		}
	}
	slices.Sort(got.Codes)
	got.Codes = slices.Compact(got.Codes)
	aspect := "codes"
	if got.Incompatible != want.Incompatible || got.Failed != want.Failed {
		aspect = "verdict"
	}
	r.expect(aspect, of, got.String(), want.String())
}

func (v Verdict) String() string {
	switch {
	case v.Failed:
		return "an error"
	case v.Incompatible:
		return fmt.Sprint("incompatible ", v.Codes)
	}
	return "compatible"
}
