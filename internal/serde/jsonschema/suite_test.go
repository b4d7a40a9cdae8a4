package jsonschema

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

var suite = flag.String("suite", "", "the directory tests of the JSON Schema Test Suite")

// departures are the groups of the suite in which the checker reads a schema as the registry does, and not as its draft says.
var departures = []string{
	// The registry resolves a $ref otherwise.
	"$ref prevents a sibling $id from changing the base uri", "$ref prevents a sibling id from changing the base uri",
	// It has only the outline of a meta-schema, and fetches no other.
	"validate definition against metaschema", "remote ref, containing refs itself",
	"schema that uses custom metaschema with with no validation vocabulary",
}

// A suiteGroup is a schema with its cases.
type suiteGroup struct {
	Description string
	Schema      json.RawMessage
	Tests       []struct {
		Data  json.RawMessage
		Valid bool
	}
}

func TestCheckAgreesWithTheOfficialSuite(t *testing.T) {
	if *suite == "" {
		t.Skip("needs the suite: run make test SUITE=json-schema")
	}
	for _, d := range []struct {
		name, metaSchema string
		agreedMin        int
	}{
		{"draft4", "http://json-schema.org/draft-04/schema#", 587},
		{"draft6", "http://json-schema.org/draft-06/schema#", 788},
		{"draft7", "http://json-schema.org/draft-07/schema#", 872},
		{"draft2019-09", "https://json-schema.org/draft/2019-09/schema", 1102},
		{"draft2020-12", "https://json-schema.org/draft/2020-12/schema", 1210},
	} {
		t.Run(d.name, func(t *testing.T) {
			var agreed, all int
			for _, file := range must.Get(filepath.Glob(filepath.Join(*suite, d.name, "*.json"))) {
				var groups []suiteGroup
				must.Succeed(t, json.Unmarshal(must.Get(os.ReadFile(file)), &groups))
				for _, g := range groups {
					agreed += g.check(t, d.metaSchema)
					all += len(g.Tests)
				}
			}
			t.Logf("%d of %d cases agree", agreed, all)
			if agreed < d.agreedMin {
				t.Errorf("at least %d must agree", d.agreedMin)
			}
		})
	}
}

// check leaves out a schema that cannot be registered, such as one with a remote reference.
func (g suiteGroup) check(t *testing.T, metaSchema string) (agreed int) {
	text := string(g.Schema)
	var keywords map[string]json.RawMessage
	if json.Unmarshal(g.Schema, &keywords) == nil && keywords["$schema"] == nil { // the older drafts' cases do not name theirs
		keywords["$schema"] = must.Get(json.Marshal(metaSchema))
		text = string(must.Get(json.Marshal(keywords)))
	}
	parsed, err := Parse(text, nil)
	if err == nil {
		err = parsed.Validate()
	}
	if err != nil {
		t.Logf("%s is left out: %v", g.Description, err)
		return 0
	}
	for _, c := range g.Tests {
		if err := must.Get(NewChecker(text, nil)).Check(c.Data); (err == nil) == c.Valid {
			agreed++
		} else if !slices.Contains(departures, g.Description) {
			t.Errorf("%s: %s gives %v", g.Description, strings.Fields(string(c.Data)), err)
		}
	}
	return agreed
}
