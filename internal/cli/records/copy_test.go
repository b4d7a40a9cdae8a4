package records_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"
	"pgregory.net/rapid"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestACopyDoublesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("t", 2))
	s.pipe("a:1\nb:2\n", "produce t -K :", 0)
	s.run("copy t t", 1, "the same topic")
	s.run("copy t t --to "+s.address, 1, "the same topic")
	s.run("copy tt u", 1, "no such topic")
	s.run("copy t u", 0, "Created topic u with 2 partitions", "Copied 2 records to u.")
	s.pipe("a:3\n", "produce t -K :", 0)
	s.run("copy t u", 0, "Copied 1 record to u, after 2 in earlier runs.")
	s.run("copy t u --key b", 1, "add --append")
	for _, said := range []string{"Copied 1 record", "Copied 0 records"} {
		s.run("copy t u --key b --append", 0, said)
	}
	s.has("u", "1", "2", "2", "3")
	s.run("group delete --yes "+strings.Join(slices.DeleteFunc(strings.Fields(s.run("group list", 0)), func(word string) bool {
		return !strings.HasPrefix(word, "quire-copy-u-")
	}), " "), 0)
	s.run("copy t u", 1, "add --append") // as when the progress has expired
	s.run("topic delete u --yes", 0)
	s.run("copy t u", 0, "Copied 3 records to u.")
	for _, said := range []string{"Copied 2 records", "Copied 0 records"} {
		s.run("copy t few -n 2", 0, said)
	}
}

func TestACopyTakesTheCommittedRecordsOfItsWindow(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("t", 1))
	for _, hours := range []int{5, 1, 9, 4, 2, 7} {
		at := time.Now().Add(-time.Duration(hours) * time.Hour)
		s.pipe(fmt.Sprintf(`{"value":"%d","timestamp":%d}`, hours, at.UnixMilli()), "produce t --json", 0)
	}
	s.run("copy t window --from 6h --until 3h", 0)
	s.has("window", "4", "5")
	producer := s.transactor("open")
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		must.Succeed(t, producer.BeginTransaction())
		must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: fmt.Append(nil, end)}).FirstErr())
		s.pipe("later", "produce t", 0)
		s.run("copy t u --from 6", 0, "Open transactions hold back the last records of 1 partition")
		must.Succeed(t, producer.EndTransaction(t.Context(), end))
	}
	s.committed("t")
	s.run("copy t u --from 6", 0)
	s.has("u", "later", "later", "true")
}

func TestACopyThatRetentionWouldUndoNeedsAChoice(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("t", 1, "retention.ms=-1"), quiretest.WithTopic("u", 1),
		quiretest.WithTopic("stamps", 1, "message.timestamp.type=LogAppendTime"))
	s.pipe(`{"value":"new"}`+"\n"+`{"value":"old","timestamp":1577836800000}`, "produce t --json", 0)
	s.run("copy t u", 1, "Copied 1 record", "offset 1 of partition 0", "retention would delete it at once", "--timestamps")
	s.run("topic config u retention.ms=-1 --yes", 0)
	s.run("copy t u", 0, "Copied 1 record")
	s.has("u --uncommitted", "new", "old")
	s.run("copy t stamps", 1, "would lose their timestamps")
	s.run("copy t stamps --timestamps now", 0, "Copied 2 records")
}

func TestACopyNoticesWhatItsSourceHasRemoved(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("t", 1), quiretest.WithTopic("table", 1, "cleanup.policy=compact"))
	for _, topic := range []string{"t", "table"} {
		s.pipe("a:1\n", "produce -K : "+topic, 0)
		s.run("copy "+topic+" "+topic+"2", 0)
		s.pipe("a:2\nb:3\n", "produce -K : "+topic, 0)
	}
	s.run("topic trim t --before 2 --yes", 0)
	s.run("copy t t2", 0, "offsets 1 to 1 of partition 0 were deleted", "Copied 1 record")
	s.run("copy table table2", 0, "Copied 2 records")
	s.run("topic config table delete.retention.ms=0 --yes", 0)
	s.run("copy table table2", 0, "Copied 0 records")
	s.pipe("a:4\n", "produce table -K :", 0)
	s.run("copy table table2", 1, "might keep deleted keys")
}

func TestAFilteredCopyKeepsNoDeletedKey(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("table", 1, "cleanup.policy=compact"))
	s.pipe(`ann:{"in":"DE"}`+"\n"+`bo:{"in":"FR"}`, "produce table -K : -H from=shop", 0)
	s.pipe("ann\nbo\n", "produce table --tombstone", 0)
	for i, filter := range []string{"--where in=DE", "--value-contains DE", "--header from --where in=DE"} {
		s.run(fmt.Sprint("copy table copy", i, " ", filter), 0)
		s.has(fmt.Sprint("copy", i, " --show key"), "ann", "ann", "bo")
	}
	s.run("copy table ann --where in=DE --key ann", 0)
	s.has("ann --show key", "ann", "ann")
	s.has("table --show key --where in=DE", "ann")
	s.pipe(fmt.Sprintf(`{"key":"cy","value":null,"timestamp":%d}`, time.Now().Add(-2*time.Hour).UnixMilli()), "produce table --json", 0)
	s.run("copy table recent --from 1h --key cy", 0, "Copied 1 record")
}

func TestACopyDoesNotContinueIfDeletedKeysWouldStay(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("t", 1, "cleanup.policy=compact,delete"), quiretest.WithTopic("grows", 2))
	s.pipe("a:1", "produce t -K :", 0)
	s.run("copy t grows", 0)
	s.run("copy t late", 0)
	s.run("produce t --tombstone --key a", 0)
	s.run("topic add-partitions grows --total 5 --yes", 0)
	s.run("copy t grows", 1, "grows has gained partitions")
	s.run("topic trim t --before 2 --yes", 0)
	s.run("copy t late", 1, "might keep deleted keys")
}

func TestAnErasureSparesTheRecordsThatACopyWasAppendedTo(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("fix", 1), quiretest.WithTopic("prod", 1))
	s.pipe("a:own", "produce prod -K :", 0)
	s.pipe("a:fixed", "produce fix -K :", 0)
	for range 2 {
		s.run("copy fix prod --append", 0)
	}
	s.has("prod", "fixed", "own")
	s.run("erase --topic fix --key a --yes", 1, "records of its own", "quire erase --topic prod")
	s.has("prod", "fixed", "own")
}

func TestAnErasureReachesACopyThatWasAppendedToACopy(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("t", 1), quiretest.WithTopic("other", 1))
	s.pipe("a:1\nb:2\n", "produce t -K :", 0)
	s.pipe("b:3", "produce other -K :", 0)
	s.run("copy t u --key a --append", 0)
	s.run("copy t u --key b --append", 0)
	s.has("u", "1", "2")
	s.run("erase --topic t --key a --yes", 0, "No copy is left in topic u")
	s.run("copy other u --append", 0)
	s.has("u", "2", "3")
	s.run("erase --topic other --key b --yes", 1, "records of its own")
	s.run("erase --topic t --key b --yes", 1, "records of its own")
	s.has("u", "2", "3")
}

func TestTheRejectsOfACopyKeepTheirMeaningInTheTarget(t *testing.T) {
	t.Parallel()
	home, away := newSite(t, quiretest.WithTopic("t", 1, "retention.ms=-1")), newSite(t, quiretest.WithTopic("t", 1))
	const schema = `{"type":"record","name":"O","fields":[{"name":"%s","type":"long"},{"name":"%s","type":"long"},` +
		`{"name":"mail","type":"string","default":""}]}`
	home.pipe(fmt.Sprintf(schema, "customer", "cents"), "schema register t-value -", 0)
	away.pipe(fmt.Sprintf(schema, "cents", "customer"), "schema register t-value -", 0)
	home.pipe(`{"timestamp":1577836800000,"decodedValue":{"customer":7,"cents":1999,"mail":"SECRET"}}`, "produce t --json", 0)
	rejects := t.TempDir() + "/rejects"
	home.run("copy t t --drop mail --to "+away.address+" --rejects "+rejects, 1, "refused 1 record")
	away.pipe(string(must.Get(os.ReadFile(rejects))), "produce t --json --timestamps now", 0)
	away.has("t", `{"cents":1999,"customer":7,"mail":""}`)
}

func TestACopyNamesThePartitionsThatItsTargetLacks(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("t", 2))
	s.pipe("a", "produce t", 0)
	s.run("copy t u", 0)
	s.run("topic add-partitions t --total 3 --yes", 0)
	s.pipe("b", "produce t -p 2", 0)
	s.run("copy t u", 1, "quire topic add-partitions u --total 3")
	s.run("topic add-partitions u --total 3 --yes", 0)
	s.run("copy t u", 0)
	s.has("u", "a", "b")
}

func TestARegistryWithoutSchemasIsFound(t *testing.T) {
	t.Parallel()
	home, away := newSite(t, quiretest.WithTopic("t", 1)), newSite(t, quiretest.WithTopic("piped", 1))
	home.pipe(`{"type":"object"}`, "schema register --type json t-value -", 0)
	home.pipe(`{"id":1}`, "produce t --subject t-value", 0)
	away.pipe(home.run("consume t --json", 0), "produce piped --json", 1, "another cluster")
	home.run("copy t t --to "+away.address, 0)
	away.has("t", `{"id":1}`)
}

func TestACopyKeepsEachKeyInOnePartition(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("t", 3), quiretest.WithTopic("wider", 5), quiretest.WithTopic("expected", 5),
		quiretest.WithTopic("narrow", 1))
	var lines string
	for key := range 40 {
		lines += fmt.Sprintf("%d:v\n", key)
	}
	places := func(topic string) []string {
		return slices.Sorted(strings.Lines(s.committed(topic + " --show key,partition")))
	}
	for _, topic := range []string{"t", "expected"} {
		s.pipe(lines, "produce -K : --partitioner crc32 "+topic, 0)
	}
	s.run("copy t wider", 0)
	if got, want := places("wider"), places("expected"); !slices.Equal(got, want) {
		t.Errorf("got %q, want the places of the source's partitioner, %q", got, want)
	}
	for partition := range 3 {
		s.pipe("everywhere:v\n", fmt.Sprint("produce t -K : -p ", partition), 0)
	}
	s.run("copy t same", 0)
	if got, want := places("same"), places("t"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	s.run("copy t narrow", 1, "Add --any-order")
	s.run("copy t narrow --any-order", 0)
	if got := len(places("narrow")); got != 43 {
		t.Errorf("%d records, want 43", got)
	}
}

func TestACopyBringsNoKeyBackThatWasErasedFromItsTarget(t *testing.T) {
	t.Parallel()
	home, away := newSite(t, quiretest.WithTopic("t", 1)), newSite(t)
	home.pipe("ann:old\nbob:old\n", "produce t -K :", 0)
	home.run("copy t t --to "+away.address, 0)
	away.committed("t")
	home.run("erase --topic t --key ann --yes", 0)
	away.pipe(fmt.Sprintf(`{"key":"ann","value":"new","timestamp":%d}`, time.Now().UnixMilli()+1), "produce t --json", 0)
	away.run("copy t t --append --to "+home.address, 0, "Copied 2 records", "Left out 1 record")
	home.has("t --key ann", "new")
}

func TestACopyRemovesFields(t *testing.T) {
	t.Parallel()
	s := newSite(t, quiretest.WithTopic("t", 1))
	s.pipe(`{"id":1}`+"\n"+`{"id":2,"mail":"SECRET"}`+"\n"+`{"mail":"SECRET"`+"\n"+`{"id":4,"mail":"SECRET"}`, "produce t", 0)
	s.run("copy t u --drop mial", 1, "nothing was copied", "did you mean mail?")
	s.run("copy t u --drop Mail", 1, "nothing was copied", "no field Mail, but mail in another letter case")
	s.run("topic describe u", 1, "no such topic")
	s.run("copy t u --drop mail", 1, "Copied 2 records", "offset 2 of partition 0 was not copied", "--rejects")
	rejects := filepath.Join(t.TempDir(), "rejects")
	s.run("copy t u --drop mail --rejects "+rejects, 1, "Copied 1 record", "refused 1 record")
	line := string(must.Get(os.ReadFile(rejects)))
	if strings.Contains(line, "SECRET") || gjson.Get(line, "offset").Int() != 2 {
		t.Errorf("the rejects are %s", line)
	}
	s.pipe(line, "produce u --json", 1, `"value" is missing`)
	s.run("copy t u --drop mail", 0, "Copied 0 records", "Earlier runs have refused 1 record")
	s.has("u --uncommitted", `{"id":1}`, `{"id":2}`, `{"id":4}`)
	s.run("copy t filtered --set mail=x --where id>1", 0, "the filter passes over it")
	s.has("filtered", `{"id":2,"mail":"x"}`, `{"id":4,"mail":"x"}`)
	s.pipe(`{"mail":"SECRET"}`, "produce t --key SECRET", 0)
	s.run("copy t u --drop mail", 0, "has text that was removed from its value")

	s.pipe(personSchemas["avro"], "schema register people-value -", 0)
	s.run("topic create people", 0)
	s.pipe(`{"name":"SECRET","id":1,"cards":[]}`, "produce people --subject people-value", 0)
	s.run("copy people nobody --drop name", 1, "nothing was copied", "--set name=VALUE")
	s.run("copy people nobody --drop a=b", 2, "expected a field")
}

var personSchemas = map[string]string{
	"avro": `{"type":"record","name":"P","fields":[{"name":"id","type":"int"},{"name":"name","type":"string"},{"name":"cards","type":
		{"type":"array","items":{"type":"record","name":"C","fields":[
			{"name":"no","type":["null","string"]},{"name":"limit","type":"double"}]}}}]}`,
	"protobuf": `syntax = "proto3"; message P { int32 id = 1; string name = 2; repeated C cards = 3; }
		message C { optional string no = 1; double limit = 2; }`,
	"json": `{"type":"object","properties":{"id":{"type":"integer"},"name":{"type":"string"},"cards":{"type":"array"}}}`,
}

// personLines makes input for quire produce --json, with tombstones, binary keys, and timestamps in any order.
var personLines = rapid.Custom(func(t *rapid.T) string {
	card := rapid.Custom(func(t *rapid.T) map[string]any {
		return map[string]any{"no": "SECRET" + rapid.String().Draw(t, "no"), "limit": rapid.Float64().Draw(t, "limit")}
	})
	header := map[string]any{"key": rapid.String().Draw(t, "header"), "value": rapid.Ptr(rapid.String(), true).Draw(t, "text")}
	line := map[string]any{
		"keyBase64": append([]byte("k"), rapid.SliceOfN(rapid.Byte(), 0, 1).Draw(t, "key")...),
		"timestamp": time.Now().UnixMilli() - rapid.Int64Range(0, 1e8).Draw(t, "age"),
		"headers":   []any{header},
		"decodedValue": map[string]any{
			"id": rapid.Int32().Draw(t, "id"), "name": "SECRET" + rapid.String().Draw(t, "name"),
			"cards": rapid.SliceOfN(card, 0, 3).Draw(t, "cards"),
		},
	}
	if rapid.IntRange(0, 9).Draw(t, "kind") == 9 {
		delete(line, "decodedValue")
		line["value"] = nil
	}
	return string(must.Get(json.Marshal(line))) + "\n"
})

// contents returns some members of a topic's records as JSON, with each key's records in their order.
func (s site) contents(topic, members string) map[string][]string {
	all := map[string][]string{}
	for line := range strings.Lines(s.committed(topic + " --json")) {
		key := gjson.Get(line, "[key,keyBase64]").Raw
		all[key] = append(all[key], gjson.Get(line, "[timestamp,headers,"+members+"]").Raw)
	}
	return all
}

func TestRecordsOfEverySchemaFormatSurviveACopyAndThePipe(t *testing.T) {
	t.Parallel()
	home, away := newSite(t), newSite(t)
	away.pipe(`"string"`, "schema register unrelated-value -", 0) // so that the ids differ
	for i, format := range []string{"avro", "protobuf", "json"} {
		register := "schema register --type " + format + " "
		home.pipe(personSchemas[format], register+format+"-value -", 0)
		home.run("topic create -p 3 "+format, 0)
		random, lines := rand.New(rand.NewPCG(1, uint64(i))), ""
		for range golden.Scale(100, 2000) {
			lines += personLines.Example(random.Int())
		}
		home.pipe(lines, "produce --json --subject "+format+"-value "+format, 0)
		same := func(s site, topic, members string) {
			t.Helper()
			if got, want := fmt.Sprint(s.contents(topic, members)), fmt.Sprint(home.contents(format, members)); got != want {
				t.Errorf("%s has %.1000s, want %.1000s", topic, got, want)
			}
		}
		home.run("copy "+format+" "+format+"-copy", 0)
		same(home, format+"-copy", "value,valueBase64,decodedValue")
		home.run("copy --to "+away.address+" "+format+" "+format, 0)
		same(away, format, "decodedValue")

		exported := home.run("consume --json "+format, 0)
		for _, s := range []site{home, away} {
			s.run("topic create -p 2 "+format+"-piped", 0)
			s.pipe(personSchemas[format], register+format+"-piped-value -", 0)
			s.pipe(exported, "produce --json "+format+"-piped", 0)
			same(s, format+"-piped", "decodedValue")
		}

		home.run("copy --set name=x --drop cards.no --to "+away.address+" "+format+" "+format+"-clean", 0)
		same(away, format+"-clean", "decodedValue.id,decodedValue.cards.#.limit")
		if raw := away.run("consume --format raw --uncommitted "+format+"-clean", 0); strings.Contains(raw, "SECRET") {
			t.Errorf("%s: a removed value is in %q", format, raw)
		}
	}
}
