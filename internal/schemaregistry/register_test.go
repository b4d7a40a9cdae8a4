package schemaregistry

import (
	"strings"
	"testing"
)

func TestACheckHasTheVerdictOfARegistration(t *testing.T) {
	m := newMemoryTopic(t)
	const older, newer, check = `{"schema":"\"int\""}`, `{"schema":"\"long\""}`, "/compatibility/subjects/s/versions?explain=true"
	m.expect("POST", check, recordSchema(strings.Repeat("x", 1<<20)), "false", "too large")
	m.expect("POST", check, newer, "true")
	m.expect("POST", "/subjects/s/versions", older, `"id":1`)
	m.expect("POST", "/subjects/s/versions", newer, `"id":2`)
	m.expect("POST", check, older, "true")
	m.expect("POST", check, `{"schema":"\"string\""}`, "false", `["A reader with`)
	m.expect("PUT", "/mode/s", `{"mode":"READONLY"}`, "READONLY")
	m.expect("POST", check, `{"schema":"\"double\""}`, "false", "read-only")
}

func TestALongHistoryTakesAVersionAfterARestart(t *testing.T) {
	m := newMemoryTopic(t)
	const size = 900_000
	for i := range stepsMax*bytesPerStep/size + 2 {
		m.expect("POST", "/subjects/s/versions", recordSchema(strings.Repeat("x", size+i)), `"id"`)
	}
	m.compactAndRestart()
	m.expect("POST", "/subjects/s/versions", recordSchema(strings.Repeat("y", size)), `"id"`)
}

func TestTheLenientPolicyKeepsTheLevelThatApplied(t *testing.T) {
	m := newMemoryTopic(t)
	m.expect("PUT", "/config", `{"compatibility":"FULL"}`, "FULL")
	m.expect("PUT", "/config/s", `{"compatibilityPolicy":"LENIENT"}`, "LENIENT")
	m.expect("GET", "/config/s?defaultToGlobal=true", "", "FULL", "LENIENT")
}

func TestScalarsMayBeQuotedOrNot(t *testing.T) {
	m := newMemoryTopic(t)
	m.expect("PUT", "/config/s", `{"normalize":"true"}`, `"normalize":true`)
	m.expect("POST", "/subjects/a/versions", `{"schema":"\"int\"","metadata":{"properties":{"n":2,"id":"3"}}}`, `"n":"2"`, `"id":"3"`)
	m.expect("POST", "/subjects/b/versions", `{"schema":"\"int\"","references":[{"name":"a","subject":"a","version":"1"}]}`, `"id":2`)
	m.expect("POST", "/subjects/c/versions", `{"schema":"\"int\"","version":"one"}`, "400")
}
