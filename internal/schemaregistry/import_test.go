package schemaregistry

import (
	"fmt"
	"strings"
	"testing"
)

func importOf(id, version int, body string) string {
	return fmt.Sprintf(`{"id":%d,"version":%d,%s`, id, version, strings.TrimPrefix(body, "{"))
}

func TestAnImportKeepsTheHighestID(t *testing.T) {
	for name, requests := range map[string][][3]string{
		"it clears a deleted subject": {{"DELETE", "/subjects/s"}, {"PUT", "/mode/s", `{"mode":"IMPORT"}`}},
		"it clears all contexts":      {{"DELETE", "/subjects/s"}, {"PUT", "/mode/" + allContexts, `{"mode":"IMPORT"}`}},
		"it replaces a version": {
			{"PUT", "/mode/s?force=true", `{"mode":"IMPORT"}`},
			{"POST", "/subjects/s/versions", importOf(9, 1, recordSchema(9))},
			{"POST", "/subjects/s/versions", importOf(2, 1, recordSchema(2))},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMemoryTopic(t)
			m.expect("POST", "/subjects/s/versions", recordSchema(1), `"id":1`)
			for _, r := range requests {
				if response := m.serve(r[0], r[1], r[2]); response.Status != 200 {
					t.Fatalf("%v: %s", r, response.Body)
				}
			}
			next := m.state.lastID(defaultContext) + 1
			m.compactAndRestart()
			m.expect("GET", "/schemas/ids/1", "", "40403")
			m.expect("PUT", "/mode/t", `{"mode":"READWRITE"}`, "READWRITE")
			m.expect("POST", "/subjects/t/versions", recordSchema(3), fmt.Sprintf(`"id":%d,`, next))
		})
	}
}

func TestAnImportChangesNothingThatAnotherIDStandsFor(t *testing.T) {
	m := newMemoryTopic(t)
	referrer := `{"schema":"[\"R\"]","references":[{"name":"R","subject":"s","version":1}]}`
	m.expect("POST", "/subjects/s/versions", recordSchema(1), `"id":1`)
	m.expect("POST", "/subjects/user/versions", referrer, `"id":2`)
	m.expect("DELETE", "/subjects/user", "", "[1]")
	m.expect("DELETE", "/subjects/s", "", "[1]")
	m.expect("PUT", "/mode/s", `{"mode":"IMPORT"}`, "42206")
	m.expect("PUT", "/mode/s?force=true", `{"mode":"IMPORT"}`, "IMPORT")
	m.expect("POST", "/subjects/s/versions", importOf(5, 1, recordSchema(5)), "42206")
	m.expect("POST", "/subjects/s/versions", importOf(5, 1, referrer), "42201")
	m.expect("POST", "/subjects/s/versions", importOf(2, 2, recordSchema(5)), "42205")
}

// Confluent's registry deletes them, although the mode of their context does not change.
func TestAnImportIntoTheDefaultContextLeavesTheDeletedSchemasOfOthers(t *testing.T) {
	m := newMemoryTopic(t)
	m.expect("POST", "/subjects/:.other:s/versions", recordSchema(1), `"id":1`)
	m.expect("DELETE", "/subjects/:.other:s", "", "[1]")
	m.expect("PUT", "/mode", `{"mode":"IMPORT"}`, "IMPORT")
	m.expect("GET", "/schemas/ids/1?subject=:.other:", "", `"deleted":true`)
}
