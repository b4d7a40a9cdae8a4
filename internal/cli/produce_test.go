package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// keyLines has a line for each of some keys.
func keyLines(n int, suffix string) (lines string) {
	for i := range n {
		lines += fmt.Sprintf("customer-%d%s\n", i, suffix)
	}
	return lines
}

// places counts the different pairs of a key and a partition.
func (u user) places(topic string) int {
	lines := slices.Sorted(strings.Lines(u.run("consume "+topic+" --show partition,key", 0, "")))
	return len(slices.Compact(lines))
}

func TestAKeyGoesWhereItsTopicHasIt(t *testing.T) {
	u, _ := newUser(t)
	const keys = 700 // more than the sample has
	for _, name := range partitioner.Names() {
		u.run("topic create --compact -p 3 "+name, 0, "")
		u.pipe(keyLines(keys, ":old"), "produce -K : --partitioner "+name+" "+name, 0, "")
		u.pipe(keyLines(keys, ""), "produce --tombstone "+name, 0, "Wrote 700 records")
		u.pipe(keyLines(keys+20, ":new"), "produce -K : "+name, 0, "")
		u.pipe(keyLines(keys+20, ":newer"), "produce -K : --partitioner "+name+" "+name, 0, "")
		if got := u.places(name); got != keys+20 {
			t.Errorf("%s: %d keys are in %d places", name, keys+20, got)
		}
	}
	u.run("topic create empty -p 6", 0, "")
	u.pipe(keyLines(20, ":v"), "produce empty -K :", 0, "")
	u.pipe(keyLines(20, ":v"), "produce empty -K : --partitioner murmur2", 0, "")
	if got := u.places("empty"); got != 20 {
		t.Errorf("in an empty topic, keys are not placed as in Java: %d places", got)
	}
	u.run("produce empty --partitioner md5", command.ExitUsage, "expected one of")
	u.run("produce empty --partitioner crc32 -p 0", command.ExitUsage, "give either")
}

func TestAKeyIsFoundInATopicWithoutOnePartitioner(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 2, "cleanup.policy=compact"))
	u.pipe(keyLines(500, ":v"), "produce t -K : -p 1", 0, "")
	u.run("topic add-partitions t --total 5 --yes", 0, "")
	u.pipe(keyLines(500, ":v"), "produce t -K :", 0, "")
	u.pipe("customer-250:v", "produce t -K : -p 4", 0, "")
	u.pipe(keyLines(500, ""), "produce t --tombstone", 0, "Wrote 501 records")
	if got := u.places("t"); got != 501 {
		t.Errorf("the keys are in %d places", got)
	}
	u.pipe("stranger:v", "produce t -K :", 0, "No known partitioner fits...placed by murmur2")
}

func TestAUserWhoMayOnlyWrite(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.root.run("topic create t -p 3", 0, "")
	s.root.run("kafka-acls --add --deny-principal User:eve --operation Read --operation DescribeConfigs --topic t", 0, "")
	s.eve.run("produce t --tombstone --key k", 0, "Wrote 1 record") // an empty topic has no key to miss
	s.eve.pipe("v", "produce t --key k", 0, "You lack Read...Wrote 1 record")
	s.eve.run("produce t --tombstone --key k", 1, "Wrote 0 records...you lack Read...--partitioner")
	s.eve.run("produce t --tombstone --key k --partitioner murmur2", 0, "Wrote 1 record")
	s.eve.pipe(recordOf2020, "produce t --json", 1, "you lack DescribeConfigs...--timestamps")
	s.eve.pipe(strings.Repeat("x", 2<<20), "produce t --whole -z zstd", 1, "Wrote 0 records...too large")
}

func TestARecordThatRetentionWouldDeleteIsRefused(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("week", 1), quiretest.WithTopic("table", 1, "cleanup.policy=compact"),
		quiretest.WithTopic("forever", 1, "retention.ms=-1"), quiretest.WithTopic("stamped", 1, "message.timestamp.type=LogAppendTime"),
		quiretest.WithTopic("held", 1, "retention.hold.groups=g", "retention.hold.max.ms=1209600000"))
	aged := func(days time.Duration) string {
		return fmt.Sprintf(`{"key":"k","value":"%d","timestamp":%d}`+"\n", days, time.Now().Add(-days*24*time.Hour).UnixMilli())
	}
	u.pipe(aged(6)+aged(8)+aged(1), "produce week --json", 1, "Wrote 1 record...line 2 was refused...keeps records for 7d...--timestamps")
	u.pipe(aged(9), "produce week --json --timestamps now", 0, "Wrote 1 record")
	u.prints("consume week --from 1h", "9\n")
	u.pipe(aged(10), "produce week --json --timestamps keep", 0, "Wrote 1 record")
	for _, topic := range []string{"table", "forever", "stamped", "held"} {
		u.pipe(aged(8), "produce --json "+topic, 0, "Wrote 1 record")
	}
}

func TestRejectsCanBeWrittenLater(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1, "max.message.bytes=500"))
	rejects := filepath.Join(t.TempDir(), "rejects")
	u.pipe("fine", "produce t --rejects "+rejects, 0, "Wrote 1 record") // and leaves no file
	future := fmt.Sprintf(`{"key":"k","value":"future","timestamp":%d}`, time.Now().Add(5*time.Hour).UnixMilli())
	lines := strings.Join([]string{
		`{"value":"a"}`, future, `{"value":"b"}`, `{"key":"k","value":"` + strings.Repeat("x", 100_000) + `"}`,
		`{"value":"1","decodedValue":2}`, `{"value":"c"}`,
	}, "\n")
	u.pipe(lines, "produce t --json --dry-run --rejects "+rejects, 1, "Would write 4 records...would refuse 2 records")
	u.pipe(lines, "produce t --json --rejects "+rejects, 1, "line 2 was refused...line 4 was refused...Wrote 3 records...refused 3 records")
	u.prints("consume t", "fine\na\nb\nc\n")
	u.pipe(lines, "produce t --json --rejects "+rejects, 1, "exists")

	u.run("topic config t max.message.bytes=1MiB message.timestamp.after.max.ms=1d", 0, "")
	u.pipe(string(must.Get(os.ReadFile(rejects))), "produce t --json", 1, `Wrote 2 records...line 3: "value" and "decodedValue" differ`)
	u.run("consume t --key k", 0, "future\nxxx")
}

// orderSchemas have an order, a refund that reads its bytes as something else, and an order as JSON.
var orderSchemas = map[string][3]string{
	"avro": {
		`{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"email","type":"string","default":""}]}`,
		`{"type":"record","name":"Refund","fields":[{"name":"cents","type":"long"},{"name":"why","type":"string"}]}`,
		`{"id":7,"email":"ann@example.com"}`,
	},
	"protobuf": {
		`syntax = "proto3"; message Order { int32 id = 1; string email = 2; }`,
		`syntax = "proto3"; message Refund { int32 cents = 1; string why = 2; }`,
		`{"id":7,"email":"ann@example.com"}`,
	},
	"json": {
		`{"$schema":"http://json-schema.org/draft-07/schema#","title":"Order","required":["id"]}`,
		`{"$schema":"http://json-schema.org/draft-07/schema#","title":"Refund"}`,
		`{"id":7,"email":"ann@example.com"}`,
	},
}

// editDecoded replaces a text in the decodedValue of a line only.
func editDecoded(line, old, replacement string) string {
	bytes, decoded, _ := strings.Cut(line, `"decodedValue"`)
	return bytes + `"decodedValue"` + strings.Replace(decoded, old, replacement, 1)
}

func TestThePipeWritesWhatItsLinesShow(t *testing.T) {
	for format, texts := range orderSchemas {
		t.Run(format, func(t *testing.T) {
			order, refund, value := texts[0], texts[1], texts[2]
			u, _ := newUser(t, withRegistry, quiretest.WithTopic("orders", 1), quiretest.WithTopic("staging", 1))
			u.pipe(order, "schema register orders-value -", 0, "")
			u.pipe(value, "produce orders --subject orders-value", 0, "")
			line, raw := u.run("consume orders --json", 0, "decodedValue"), u.run("consume orders --json --format raw", 0, "")
			u.pipe(line+raw, "produce staging --json", 0, "Wrote 2 records")
			u.prints("consume staging", value+"\n"+value+"\n")

			edited := editDecoded(line, "ann@example.com", "")
			if format == "json" {
				u.pipe(edited, "produce staging --json", 1, `"value" and "decodedValue" differ`)
				edited = `{"topic":"orders","decodedValue":{"id":7,"email":""}}`
			}
			u.pipe(edited, "produce staging --json", 0, "Wrote 1 record")
			u.run("consume staging --from 2 --json", 0, `\u0000\u0000\u0000\u0000\u0001..."decodedValue":{"id":7,"email":""}`)
			if stored := u.run("consume staging --from 2 --format raw", 0, ""); strings.Contains(stored, "ann@") {
				t.Errorf("the removed address is stored: %q", stored)
			}

			other := user{t, "--bootstrap-server " + quiretest.Start(t, withRegistry, quiretest.WithTopic("orders", 1)).Addr()}
			other.pipe(refund, "schema register refunds-value -", 0, "")
			other.pipe(line, "produce orders --json", 1, "Wrote 0 records...schema 1 belongs to refunds-value...quire copy")
			other.pipe(order, "schema register orders-value -", 0, "")
			other.pipe(raw, "produce orders --json", 1, "Wrote 0 records...schema 1 belongs to refunds-value")
			other.pipe(line+edited+"\n", "produce orders --json", 0, "Wrote 2 records")
			other.prints("consume orders", value+"\n"+`{"id":7,"email":""}`+"\n")
			other.run("consume orders --json", 0, `\u0000\u0002...\u0000\u0002`)
		})
	}
}

func TestThePipeKeepsNumbersThatAToolHasRounded(t *testing.T) {
	u, _ := newUser(t, withRegistry, quiretest.WithTopic("t", 1))
	const value = `{"id":9007199254740993,"email":"a"}`
	u.pipe(orderSchemas["avro"][0], "schema register t-value -", 0, "")
	u.pipe(value, "produce t --subject t-value", 0, "")
	rounded := editDecoded(u.run("consume t --json", 0, ""), "993", "992")
	u.pipe(rounded, "produce t --json", 0, "Wrote 1 record")
	u.pipe(editDecoded(rounded, `"a"`, `"b"`), "produce t --json", 1, "9007199254740993 was rounded")
	u.prints("consume t", value+"\n"+value+"\n")
}

func TestThePipeWithoutSchemas(t *testing.T) {
	u, _ := newUser(t, withoutRegistry, quiretest.WithTopic("t", 1))
	u.pipe(`{"keyBase64":"AAAAAAEAAAA=","decodedKey":16777216,"value":"{\"a\": 1.0, \"b\":2}","decodedValue":{"b":2,"a":1}}`,
		"produce t --json", 0, "Wrote 1 record")
	u.pipe(`{"decodedValue":{"a":3}}`, "produce t --json", 0, "Wrote 1 record")
	u.prints("consume t", `{"a": 1.0, "b":2}`+"\n"+`{"a":3}`+"\n")
	u.pipe(`{"value":null,"decodedValue":{"a":3}}`, "produce t --json", 1, "differ")
	u.pipe(`{"keyBase64":"AAAAAAEAAAA=","decodedKey":5,"value":"v"}`, "produce t --json", 1, "the key")
	u.pipe(`{"valueBase64":"AAAAAAHYBA==","decodedValue":{"total":300}}`, "produce t --json", 1, "--schema-registry")
}
