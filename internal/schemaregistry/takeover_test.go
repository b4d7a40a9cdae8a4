package schemaregistry

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

// readSample reads a topic that another registry wrote, and that registry's answers. A line of the file has tabs between its parts:
// the word "record", a key and a value, which is null for a tombstone and "" if it is empty; or a method, a URL, a body and the
// answer. Karapace's lists of subjects were sorted.
func readSample(t *testing.T, file string) (m *memoryTopic, steps []step) {
	text, err := os.ReadFile(file)
	must.Succeed(t, err)
	m = newMemoryTopic(t)
	for line := range strings.Lines(string(text)) {
		switch parts := strings.Split(strings.TrimSuffix(line, "\n"), "\t"); {
		case parts[0] != "record":
			steps = append(steps, step{parts[0], parts[1], parts[2], parts[3]})
		case parts[2] == "null":
			m.produce([]byte(parts[1]), nil)
		default:
			m.produce([]byte(parts[1]), []byte(strings.TrimPrefix(parts[2], `""`)))
		}
	}
	return m, steps
}

// expectFields allows an answer to have more fields than the recorded one.
func (m *memoryTopic) expectFields(s step) {
	m.t.Helper()
	var got, want any
	response := m.serve(s.Method, s.URL, s.Body)
	must.Succeed(m.t, json.Unmarshal(response.Body, &got))
	must.Succeed(m.t, json.Unmarshal([]byte(s.Answer), &want))
	gotFields, isObject := got.(object)
	if wantedFields, ok := want.(object); ok && isObject {
		maps.DeleteFunc(gotFields, func(name string, _ any) bool { return wantedFields[name] == nil })
	}
	if !reflect.DeepEqual(got, want) {
		m.t.Errorf("%s %s %s\n got: %s\nwant: %s", s.Method, s.URL, s.Body, response.Body, s.Answer)
	}
}

func TestTheTopicOfAnotherRegistryIsTakenOver(t *testing.T) {
	for registry, lastID := range map[string]int{"confluent": 51, "karapace": 11} { // each has deleted that id permanently
		t.Run(registry, func(t *testing.T) {
			m, steps := readSample(t, "testdata/"+registry+".txt")
			if damaged := m.state.damage(); len(damaged) > 0 || len(steps) == 0 {
				t.Fatalf("%d requests, damaged records: %v", len(steps), damaged)
			}
			for _, s := range steps {
				m.expectFields(s)
			}
			m.expect("DELETE", "/subjects/soft?permanent=true", "", "[1]")
			m.expect("DELETE", "/config", "", "FULL")
			m.compactAndRestart()
			m.expect("GET", "/subjects/soft/versions?deleted=true", "", "40401")
			m.expect("GET", "/config", "", "BACKWARD")
			m.expect("POST", "/subjects/new/versions", recordSchema(1), fmt.Sprintf(`"id":%d,`, lastID+1))
		})
	}
}

func TestRecordsAreWrittenAsConfluentWritesThem(t *testing.T) {
	m, _ := readSample(t, "testdata/confluent.txt")
	for _, r := range m.records {
		k, err := decodeKey(string(r.Key))
		must.Succeed(t, err)
		if k.Type != schemaKey || r.Value == nil {
			continue
		}
		v, err := decodeVersion(k, string(r.Value))
		must.Succeed(t, err)
		key, value, err := v.change().encode()
		if err != nil || string(key) != string(r.Key) || string(value) != string(r.Value) {
			t.Errorf("got %s %s (%v)\nwant %s %s", key, value, err, r.Key, r.Value)
		}
	}
}

// store writes version 1 of a subject, with id 1. moreKey continues its key.
func (m *memoryTopic) store(subject, avroType, moreKey string) {
	m.produce(fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1%s}`, subject, moreKey),
		fmt.Appendf(nil, `{"subject":%q,"version":1,"id":1,"schema":"\"%s\""}`, subject, avroType))
}

func TestARecordThatLostItsRaceInRedpandaIsIgnored(t *testing.T) {
	m := newMemoryTopic(t)
	m.store("s", "int", `,"seq":0,"node":0`)
	m.store("s", "long", `,"seq":0,"node":1`)
	m.expect("GET", "/schemas/ids/1", "", "int")
	m.expect("DELETE", "/subjects/s/versions/1", "", "1")
	m.compactAndRestart()
	m.expect("GET", "/schemas/ids/1", "", "int")
	m.expect("GET", "/quire/damaged-records", "", "[]")
}

func TestAnIDWithTwoMeaningsIsReportedUntilOneIsCleared(t *testing.T) {
	m := newMemoryTopic(t)
	m.store("old", "long", "")
	m.expect("DELETE", "/subjects/old", "", "[1]")
	m.store("new", "int", "")
	m.expect("GET", "/quire/damaged-records", "", "stands for two schemas")
	m.produce([]byte(`{"keytype":"CLEAR_SUBJECT","subject":null,"magic":0}`), []byte(`{"subject":null}`))
	m.expect("GET", "/schemas/ids/1?subject=old", "", "int")
	m.expect("GET", "/quire/damaged-records", "", "[]")
}
