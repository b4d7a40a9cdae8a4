package avroschema

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

func TestOddCasesAgreeWithTheJudge(t *testing.T) {
	schemajudge.Replay(t, schemajudge.Cases(t, "testdata/odd.json.zst", "AVRO", oddPairs), Parse, isIntended)
}

var seed = flag.Uint64("seed", 1, "of the pairs that are generated for QUIRE_TEST_REGISTRY")

func TestGeneratedPairsAgreeWithTheJudge(t *testing.T) {
	pairs := func() []schemajudge.Pair { return generatePairs(*seed, 2400) }
	cases := schemajudge.Cases(t, "testdata/generated.json.zst", "AVRO", pairs)
	verdicts := map[string]int{}
	compared := 0
	for _, c := range cases {
		if !c.Answers.Earlier.Refused && !c.Answers.New.Refused {
			compared++
			for _, code := range slices.Concat(c.Answers.Backward.Codes, c.Answers.Forward.Codes) {
				verdicts[code]++
			}
		}
	}
	t.Logf("%d pairs have verdicts: %v", compared, verdicts)
	if compared < 2000 || len(verdicts) < 6 {
		t.Error("want 2000 pairs with verdicts, and each of the six codes")
	}
	schemajudge.Replay(t, cases, Parse, isIntended)
}

// isIntended reports whether a difference from Confluent's registry is deliberate.
func isIntended(d schemajudge.Difference) bool {
	has := func(part string) bool { return strings.Contains(d.Earlier.Text, part) }
	switch d.Aspect {
	case "acceptance": // the registry never saw the schema, because it had refused a reference
		return d.Want == "refused" && hasInvalidReference(map[string]schemajudge.Version{"earlier": d.Earlier, "new": d.New}[d.Of])
	case "codes": // it has no errorType for a field that matches two of the writer's, and drops its other findings
		return d.Want == "incompatible []" && hasAmbiguousAlias(d)
	case "verdict": // it fails on such a field even in a branch of a union that has another name, and so reads nothing
		return d.Want == "incompatible []" && has(`[{"type":"record","name":"Q"`)
	case "canonical": // Java 17 prints some numbers with more digits than later releases do
		return has("2e23")
	case "normalized": // likewise; it also sorts the alias ".e" against I2, and fails on a quote in a property's name
		return has("2e23") || d.Got == strings.ReplaceAll(d.Want, "1.50000005E10", "1.5E10") || has(`".e"`) || has(`"a\"b":1`)
	}
	return false
}

func hasInvalidReference(v schemajudge.Version) bool {
	for i, r := range v.References {
		if s, err := Parse(r.Text, v.References[:i]); err != nil || s.Validate() != nil {
			return true
		}
	}
	return false
}

func hasAmbiguousAlias(d schemajudge.Difference) bool {
	direction := map[string]schema.Direction{"backward": schema.Backward, "forward": schema.Forward}[d.Of]
	earlier, next := must.Get(Parse(d.Earlier.Text, d.Earlier.References)), must.Get(Parse(d.New.Text, d.New.References))
	found := must.Get(next.Compare(earlier, direction, schema.NewBudget(1_000_000)))
	return slices.ContainsFunc(found, func(i schema.Incompatibility) bool { return strings.Contains(i.Problem, "alias") })
}

func oddPairs() (pairs []schemajudge.Pair) {
	for i, line := range strings.Split(string(must.Get(os.ReadFile("testdata/odd.txt"))), "\n") {
		if line != "" && line[0] != '#' {
			earlier, next, _ := strings.Cut(line, " => ")
			pairs = append(pairs, schemajudge.Pair{Name: fmt.Sprint("odd.txt:", i+1), Earlier: version(earlier), New: version(next)})
		}
	}
	return pairs
}

// version splits a schema from the references that precede it, as in odd.txt.
func version(line string) schemajudge.Version {
	texts := strings.Split(line, " ++ ")
	v := schemajudge.Version{Text: texts[len(texts)-1]}
	for i, text := range texts[:len(texts)-1] {
		v.References = append(v.References, schema.Source{Name: fmt.Sprint("r", i), Text: text})
	}
	return v
}
