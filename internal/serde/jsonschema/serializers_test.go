package jsonschema

import (
	"errors"
	"flag"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/schemajudge"
)

var serializers = flag.String("serializers", "testdata/serializers.json.zst", "a file that testdata/serializers/generate has written")

// A serializedGroup has the records that each language's serializer has written under a schema, and those that none has.
type serializedGroup struct {
	Kind, Schema string
	Written      map[string][]string
	Refused      []string
}

// isException reports whether the check may refuse what a language writes, as dialects.go says.
func (g serializedGroup) isException(language string) bool {
	isPythonsTuple := strings.Contains(g.Schema, "prefixItems") && !strings.Contains(g.Schema, "$schema")
	return (isPythonsTuple && language != "Python") || (language == "Java" && strings.Count(g.Schema, `"unevaluated`) > 1)
}

// keeps I6
func TestWhatConfluentsSerializersWritePasses(t *testing.T) {
	passed, refused, refusedByAll := map[string]int{}, map[string]int{}, map[string]int{}
	for _, g := range must.Get(schemajudge.Read[serializedGroup](*serializers)) {
		checker := must.Get(NewChecker(g.Schema, nil))
		isUsed := false
		for language, records := range g.Written {
			for _, record := range records {
				isUsed = true
				if err := checker.Check([]byte(record)); err == nil {
					passed[g.Kind+" "+language]++
				} else if !g.isException(language) {
					t.Errorf("%s writes %s under %.500s: %v", language, record, g.Schema, err)
				}
			}
		}
		for _, record := range g.Refused {
			if isUsed {
				refusedByAll[g.Kind]++
			}
			if isUsed && errors.Is(checker.Check([]byte(record)), ErrMismatch) {
				refused[g.Kind]++
			}
		}
	}
	t.Logf("passed: %v; refused: %v of %v", passed, refused, refusedByAll)
	for _, kind := range []string{"model", "pattern", "random"} {
		if least := min(passed[kind+" Java"], passed[kind+" JavaScript"], passed[kind+" Python"]); least < 200 {
			t.Errorf("a serializer has written only %d records under the schemas of the kind %s", least, kind)
		}
		if 100*refused[kind] < 90*refusedByAll[kind] {
			t.Errorf("the kind %s: only %d of %d records are refused that no serializer writes", kind, refused[kind], refusedByAll[kind])
		}
	}
}
