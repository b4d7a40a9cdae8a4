package schemaregistry

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/serde/schema"
	"github.com/quire-log/quire/internal/testing/must"
)

// A memoryTopic is a registry without a node. Its requests are decided and replayed as those of a leader are.
type memoryTopic struct {
	t       testing.TB
	records []record.Record
	state   *state
}

func newMemoryTopic(t testing.TB) *memoryTopic {
	return &memoryTopic{t: t, state: newState(position{})}
}

func batchOf(t testing.TB, r record.Record) record.Batch {
	builder := record.NewBuilder()
	builder.Add(record.Record{Key: r.Key, Value: r.Value, Timestamp: 1})
	batch, err := builder.Batch(nil)
	must.Succeed(t, err)
	record.Batch(batch).SetBaseOffset(r.Offset)
	return batch
}

func (m *memoryTopic) produce(key, value []byte) {
	r := record.Record{Offset: record.Offset(m.state.next.Offset), Key: slices.Clone(key), Value: slices.Clone(value)}
	m.records = append(m.records, r)
	must.Succeed(m.t, m.state.replay(batchOf(m.t, r), false, func(Damage) {}))
}

func (m *memoryTopic) serve(method, url, body string) Response {
	c, err := newCall(acl.Session{}, Request{method, url, []byte(body)})
	if err != nil {
		return failure(err)
	}
	c.options = &Options{BatchBytes: func() int { return 1 << 20 }}
	d, err := New(Options{}).decide(m.t.Context(), c, m.state)
	if err != nil {
		return failure(err)
	}
	if len(d.changes) == 0 {
		return New(Options{}).whole(m.t.Context(), d.response)
	}
	batches, err := encodeBatches(d, 1<<20)
	if err != nil {
		return failure(err)
	}
	var reader record.Reader
	for _, batch := range batches {
		must.Succeed(m.t, reader.Reset(batch, batchBytesMax))
		for reader.Next() {
			m.produce(reader.Record().Key, reader.Record().Value)
		}
	}
	return d.response
}

func (m *memoryTopic) expect(method, url, body string, words ...string) {
	m.t.Helper()
	response := m.serve(method, url, body)
	for _, word := range words {
		if !strings.Contains(string(response.Body), word) {
			m.t.Errorf("%s %s: %d %.500s, want %s", method, url, response.Status, response.Body, word)
		}
	}
}

// compactAndRestart keeps the last record of each key unless it is a tombstone, and reads the topic from its start.
func (m *memoryTopic) compactAndRestart() {
	last := map[string]record.Offset{}
	for _, r := range m.records {
		last[string(r.Key)] = r.Offset
	}
	m.records = slices.DeleteFunc(m.records, func(r record.Record) bool { return r.Value == nil || last[string(r.Key)] != r.Offset })
	end := m.state.next
	m.state = newState(position{})
	for _, r := range m.records {
		must.Succeed(m.t, m.state.replay(batchOf(m.t, r), true, func(Damage) {}))
	}
	m.state.next = end
}

func recordSchema(doc any) string {
	return fmt.Sprintf(`{"schema":"{\"type\":\"record\",\"name\":\"R\",\"doc\":\"%v\",\"fields\":[]}"}`, doc)
}

// The key and the schema are spelled as by a registry that sorts the members of JSON objects.
func TestARecordIsReplacedUnderItsOwnKey(t *testing.T) {
	m := newMemoryTopic(t)
	m.produce([]byte(`{"keytype":"SCHEMA","magic":1,"subject":"s","version":1}`),
		[]byte(`{"id":7,"schema":"{\"doc\":\"1\",\"fields\":[],\"name\":\"R\",\"type\":\"record\"}","subject":"s","version":1}`))
	m.produce([]byte(`{"keytype":"CONFIG","subject":null,"magic":0}`), []byte(`{"compatibilityLevel":"FULL"}`))
	m.expect("POST", "/subjects/s/versions", recordSchema(1), `"id":7`)
	m.expect("DELETE", "/subjects/s/versions/1", "", "1")
	m.expect("DELETE", "/subjects/s/versions/1?permanent=true", "", "1")
	m.expect("DELETE", "/config", "", "FULL")
	m.compactAndRestart()
	m.expect("GET", "/schemas/ids/7", "", "40403")
	m.expect("GET", "/config", "", "BACKWARD")
	m.expect("POST", "/subjects/s/versions", recordSchema(2), `"id":8`)
}

func TestADamagedRecordStopsNothingElse(t *testing.T) {
	m := newMemoryTopic(t)
	key := func(version int) []byte {
		return fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"s","version":%d,"magic":1}`, version)
	}
	m.expect("POST", "/subjects/s/versions", recordSchema(1), `"id":1`)
	m.produce(nil, []byte("no key"))
	m.produce([]byte("\xff{"), []byte("{}"))
	m.produce([]byte(`{"keytype":"CONFIG","magic":0}`), []byte(`{"compatibilityLevel":3}`))
	m.produce([]byte(`{"keytype":"OF_A_LATER_VERSION","magic":0}`), []byte("?"))
	m.produce(key(2), []byte(`{"subject":"s","version":2,"id":40,"schema":"\"cut sh`))
	m.produce(key(3), []byte("\x00\x00"))
	if listed := m.state.damage(); len(listed) != 5 {
		t.Errorf("the damaged records are %v", listed)
	}
	m.expect("GET", "/schemas/ids/1", "", `"subject":"s"`)
	m.expect("POST", "/subjects/s/versions", recordSchema(4), `"id":42`, `"version":4`)
	m.produce(key(2), nil)
	if listed := m.state.damage(); len(listed) != 4 {
		t.Errorf("after a tombstone for one, the damaged records are %v", listed)
	}
}

func TestReplayNoticesAGap(t *testing.T) {
	noop := record.Record{Offset: 1, Key: []byte(`{"keytype":"NOOP","magic":0}`)}
	if err := newState(position{}).replay(batchOf(t, noop), false, nil); !errors.Is(err, errGap) {
		t.Errorf("got %v", err)
	}
}

func TestReferencesInACycleAreRefused(t *testing.T) {
	m := newMemoryTopic(t)
	for i, names := range [][2]string{{"a", "b"}, {"b", "a"}} {
		m.produce(fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, names[0]),
			fmt.Appendf(nil, `{"id":%d,"schema":"\"int\"","references":[{"name":%q,"subject":%[2]q,"version":1}]}`, i+1, names[1]))
	}
	m.expect("POST", "/subjects/c/versions", `{"schema":"\"int\"","references":[{"name":"a","subject":"a","version":1}]}`, "42201", "cycle")
}

func TestALargeSchemaIsRefused(t *testing.T) {
	m := newMemoryTopic(t)
	m.expect("POST", "/subjects/s/versions", recordSchema(strings.Repeat("x", 1<<20)), "42209", "max.message.bytes")
	m.expect("POST", "/subjects/s/versions", recordSchema(strings.Repeat("x", schema.TextBytesMax)), "42209", "the limit is")
	m.expect("GET", "/subjects", "", "[]")
}

// No record may break the routes, or keep a new schema from being registered in another context.
func FuzzRecord(f *testing.F) {
	f.Add(`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`, `{"id":1,"schema":"\"int\"","metadata":{"tags":{"a":["b"]}}}`)
	f.Add(`{"keytype":"SCHEMA","subject":"s","version":2}`, `{"id":2,"schema":"x","ruleSet":{"domainRules":[{"tags":["t"]}]}}`)
	f.Add(`{"keytype":"CONFIG","subject":"s"}`, `{"alias":"s","compatibilityLevel":"?"}`)
	f.Add(`{"keytype":"DELETE_SUBJECT","subject":"s"}`, `{"version":-1}`)
	f.Fuzz(func(t *testing.T, key, value string) {
		m := newMemoryTopic(t)
		m.expect("POST", "/subjects/s/versions", recordSchema(1), `"id":1`)
		m.produce([]byte(key), []byte(value))
		for _, url := range []string{"/schemas?format=resolved&aliases=true", "/subjects", "/config/s", "/quire/damaged-records"} {
			if response := m.serve("GET", url, ""); response.Status >= 500 {
				t.Errorf("%s: %s", url, response.Body)
			}
		}
		m.serve("POST", "/subjects/s/versions", recordSchema(2))
		m.serve("DELETE", "/subjects/s", "")
		if !strings.Contains(key, "GLOBAL") && !strings.Contains(key, ".other") {
			m.expect("POST", "/subjects/:.other:s/versions", recordSchema(3), `"id":1`)
		}
	})
}

func TestATombstoneEndsTheDamageOfAStrayRecord(t *testing.T) {
	m := newMemoryTopic(t)
	m.produce([]byte("oops"), []byte("hello"))
	m.produce([]byte("other"), []byte("hello"))
	m.produce([]byte("oops"), nil)
	if damage := m.state.damage(); len(damage) != 1 || damage[0].Key != "other" {
		t.Errorf("the damage is %+v", damage)
	}
}
