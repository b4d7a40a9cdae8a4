package jsonschema

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/serde/orderedjson"
	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

var (
	judgeSeed  = flag.Uint64("judge.seed", 1, "the seed of the pairs that are recorded")
	judgePairs = flag.Int("judge.pairs", 2200, "how many pairs are recorded")
	judgeFile  = flag.String("judge.file", "testdata/generated.json.zst", "the record of the generated pairs")
)

func TestJudgeOnGeneratedPairs(t *testing.T) {
	t.Parallel()
	cases := schemajudge.Cases(t, *judgeFile, "JSON", func() []schemajudge.Pair { return generatePairs(*judgeSeed, *judgePairs) })
	failures, others := 0, 0
	schemajudge.Replay(t, cases, Parse, func(d schemajudge.Difference) bool {
		switch {
		case failsInJudge(d):
			failures++
		case hasNestedFractionAcrossDrafts(d), hasInvalidReference(d), hasQuirk(d):
			t.Log("intended: ", d)
			others++
		default:
			return false
		}
		return true
	})
	t.Logf("the registry failed in %d comparisons", failures)
	if others > len(cases)/300 { // the conditions above are wider than the differences that they describe
		t.Errorf("%d differences pass as intended", others)
	}
}

// failsInJudge reports that Confluent's registry answered with status 500, and Quire with a verdict.
// Among the causes are a const of null, a multipleOf below 1 that changes, a lowered exclusiveMaximum, and an anyOf that contains itself.
func failsInJudge(d schemajudge.Difference) bool { return d.Want == "an error" }

// hasNestedFractionAcrossDrafts reports a constant that Confluent's registry takes for changed only because the draft has changed.
func hasNestedFractionAcrossDrafts(d schemajudge.Difference) bool {
	isLate := func(v schemajudge.Version) bool { return strings.Contains(v.Text, "/draft/20") }
	hasFraction := strings.Contains(fmt.Sprint(d.Earlier), `"const":{"b":1e-7`)
	return isLate(d.Earlier) != isLate(d.New) && hasFraction && strings.HasPrefix(d.Want, "incompatible")
}

// hasQuirk reports a verdict about a late draft that depends on what should not matter: on the order of the keywords beside a list of
// types, or on an unknown keyword beside contains.
func hasQuirk(d schemajudge.Difference) bool {
	sources := slices.Concat([]schema.Source{{Text: d.Earlier.Text}, {Text: d.New.Text}}, d.Earlier.References, d.New.References)
	isAboutVerdict := d.Aspect == "verdict" || d.Aspect == "codes"
	return isAboutVerdict && slices.ContainsFunc(sources, func(source schema.Source) bool {
		json, err := parseJSON(source.Text)
		return err == nil && draftOf(json, draft7) == draft2020 && containsQuirk(json)
	})
}

func containsQuirk(v *orderedjson.Value) bool {
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return v.Get(name) != nil })
	}
	dependsOnOrder := v.Get("type").Kind() == orderedjson.Array && has("enum", "if", "$ref") && len(v.Names()) > 2
	return dependsOnOrder || (has("contains") && has("x-note", "additionalItems")) ||
		slices.ContainsFunc(v.Items(), containsQuirk) ||
		slices.ContainsFunc(v.Names(), func(name string) bool { return containsQuirk(v.Get(name)) })
}

// hasInvalidReference reports that the registry refused a reference, so that it never saw the schema. Quire refuses that one too.
func hasInvalidReference(d schemajudge.Difference) bool {
	v := d.Earlier
	if d.Of == "new" {
		v = d.New
	}
	return d.Want == "refused" && slices.ContainsFunc(v.References, func(s schema.Source) bool { return validate(s.Text) != nil })
}

func TestJudgeOnOddCases(t *testing.T) {
	t.Parallel()
	pairs, departs := oddPairs(t)
	cases := schemajudge.Cases(t, "testdata/odd.json.zst", "JSON", func() []schemajudge.Pair { return pairs })
	if !slices.EqualFunc(pairs, cases, func(p schemajudge.Pair, c schemajudge.Case) bool { return p.Name == c.Name }) {
		t.Fatal("odd.txt has changed: record the registry's answers again")
	}
	differs := map[string]bool{}
	schemajudge.Replay(t, cases, Parse, func(d schemajudge.Difference) bool {
		differs[d.Name] = true
		return departs[d.Name] || failsInJudge(d)
	})
	for name := range departs {
		if !differs[name] {
			t.Errorf("%s no longer differs", name)
		}
	}
}

// oddPairs reads testdata/odd.txt, which describes its format. departs has the names of the pairs that are marked as different.
func oddPairs(t testing.TB) (pairs []schemajudge.Pair, departs map[string]bool) {
	departs = map[string]bool{}
	file, err := os.ReadFile("testdata/odd.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(file)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		line, isMarked := strings.CutPrefix(line, "! ")
		if isMarked {
			departs[line] = true
		}
		for _, draft := range []string{"", "2020"} {
			version := func(text string) schemajudge.Version {
				parts := strings.Split(text, " & ")
				v := schemajudge.Version{Text: inDraft(parts[0], draft)}
				for _, part := range parts[1:] {
					name, text, _ := strings.Cut(part, "=")
					v.References = append(v.References, schema.Source{Name: name, Text: inDraft(text, draft)})
				}
				return v
			}
			earlier, next, _ := strings.Cut(line, " | ")
			pairs = append(pairs, schemajudge.Pair{Name: line, Earlier: version(earlier), New: version(next)})
		}
	}
	return pairs, departs
}

func inDraft(text, draft string) string {
	members, isObject := strings.CutPrefix(text, "{")
	if draft == "" || !isObject {
		return text
	}
	if !strings.HasPrefix(members, "}") {
		members = "," + members
	}
	return fmt.Sprintf(`{"$schema":%q%s`, draftAddresses[draft], members)
}
