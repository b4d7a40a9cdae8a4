package avroschema

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

func TestOddCasesAgreeWithTheJudge(t *testing.T) {
	schemajudge.Replay(t, schemajudge.Cases(t, "testdata/odd.json.zst", "AVRO", oddPairs), Parse, isIntended)
}

// isIntended reports whether a difference from Confluent's registry is deliberate.
func isIntended(d schemajudge.Difference) bool {
	has := func(part string) bool { return strings.Contains(d.Earlier.Text, part) }
	switch d.Aspect {
	case "codes": // the registry has no errorType for a field that matches two of the writer's, and drops its other findings
		return d.Want == "incompatible []"
	case "verdict": // it fails on such a field even in a branch of a union that has another name, and so reads nothing
		return d.Want == "incompatible []" && has(`[{"type":"record","name":"Q"`)
	case "canonical": // Java 17 prints some numbers with more digits than later releases do
		return has("2e23")
	case "normalized": // the registry sorts the alias ".e" against I2, and fails on a quote in a property's name
		return has("2e23") || has(`".e"`) || has(`"a\"b":1`)
	}
	return false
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
