package cli_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

const validatesValues = "confluent.value.schema.validation=true"

func TestProducePrintsTheBrokersReason(t *testing.T) {
	u, _ := newUser(t, withRegistry, quiretest.WithTopic("users", 1, "cleanup.policy=compact", validatesValues))
	u.pipe(orderV1, "schema register users-value -", 0, "")
	u.pipe(`{"total":1}`, "produce users --subject users-value", 1, "it has no key...needs --key")
	u.pipe("text", "produce users --key k -z gzip", 1, "was refused: The value has no schema id...--subject")
}

func TestProduceNamesTheRefusedLine(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 3, "cleanup.policy=compact"))
	const keyed, keyless = `{"key":"k","value":"v"}` + "\n", `{"value":"v"}` + "\n"
	u.pipe(strings.Repeat(keyed, 40)+keyless+keyed+keyless, "produce t --json --partition 1", 1, "line 41 was refused...needs --key")
}

func TestProduceSuggestsASubjectOnlyWhereOneIsMissing(t *testing.T) {
	u, _ := newUser(t, withRegistry,
		quiretest.WithTopic("t", 1, validatesValues, "schema.value.data.validation=refuse", "confluent.key.schema.validation=true"))
	u.pipe(orderV1, "schema register t-value -", 0, "")
	u.pipe(`{"total":1}`, "produce t --subject t-value --key k", 1, "The key has no schema id...--key-subject")
	u.pipe("\x00\x00\x00\x00\x01", "produce t --whole", 1, "field total, a number is cut short or too large\n")
	u.pipe(`{"value":"text"}`, "produce t --json", 1, "a serializer that uses the schema registry; name the topic's subjects")
}

func TestProduceCompresses(t *testing.T) {
	u, address := newUser(t, quiretest.WithTopic("t", 1))
	u.pipe("text", "produce t -z gzip", 0, "Wrote 1 record")
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics("t")))
	defer cl.Close()
	fetches := cl.PollRecords(t.Context(), 1)
	must.Succeed(t, fetches.Err())
	if codec := fetches.Records()[0].Attrs.CompressionType(); codec != uint8(kgo.CodecGzip) {
		t.Errorf("the codec is %d", codec)
	}
}

func TestValidationWithoutARegistryWarns(t *testing.T) {
	u, _ := newUser(t, withoutRegistry, quiretest.WithTopic("t", 1))
	const warning = "will refuse every value, because no broker serves a schema registry"
	u.run("topic config t --dry-run "+validatesValues, 0, warning)
	u.atTerminal("n\n", "topic config t "+validatesValues, 1, warning)
	u.pipe("text", "produce t", 0, "Wrote 1 record")
	u.run("topic config t "+validatesValues, 0, warning)
	u.run("topic create new -c "+validatesValues, 0, warning)
	u.atTerminal("", "topic config t segment.ms=1h", 0, "")
	u.atTerminal("", "topic config t --reset confluent.value.schema.validation", 0, "")
}

func TestValidationWithoutASubjectWarns(t *testing.T) {
	u, _ := newUser(t, withRegistry, quiretest.WithTopic("t", 1),
		quiretest.WithTopic("named", 1, validatesValues, "confluent.value.subject.name.strategy=RecordNameStrategy"))
	for _, subject := range []string{"t-value", "t-key", "O"} {
		u.pipe(orderV1, "schema register "+subject+" -", 0, "")
	}
	u.run("topic config named --dry-run --reset confluent.value.subject.name.strategy", 0, "the subject named-value has no schema")
	u.atTerminal("", "topic config t "+validatesValues, 0, "")
	u.run("schema delete t-value --dry-run", 0, "Validation will then refuse...in topic t.")
	u.run("schema delete O", 1, "Validation will then refuse...in topic named...--yes")
	if plan := u.run("schema delete t-key --dry-run", 0, ""); strings.Contains(plan, "Validation") {
		t.Errorf("no topic validates its keys: %s", plan)
	}
}

func TestToolsAndRestoresWarnOfValidation(t *testing.T) {
	const warning = "will refuse every value, because no broker serves a schema registry"
	u, _ := newUser(t, withoutRegistry, quiretest.WithTopic("t", 1))
	u.run("kafka-topics --create --topic new --config "+validatesValues, 0, warning)
	u.run("kafka-configs --alter --topic t --add-config "+validatesValues, 0, warning)
	store := "file://" + t.TempDir()
	u.run("backup create "+store, 0, "")
	u.run("backup restore --dry-run --topic t=copy "+store, 0, "Topic copy "+warning)
}

func TestARestoreBringsBackRecordsThatValidationWouldRefuse(t *testing.T) {
	u, _ := newUser(t, withRegistry, quiretest.WithTopic("t", 1))
	u.pipe("before validation", "produce t", 0, "")
	u.run("topic config t --yes schema.value.data.validation=refuse "+validatesValues, 0, "")
	store := "file://" + t.TempDir()
	u.run("backup create "+store, 0, "")
	u.run("backup restore --yes --topic t=copy "+store, 0, "Topic copy will refuse every value...Restored 1 topic")
	u.run("consume copy", 0, "before validation")
}

func TestCountingInvalidDataNamesItsClient(t *testing.T) {
	u, address := newUser(t, withRegistry, quiretest.WithTopic("t", 1, "schema.value.data.validation=count"))
	u.pipe(orderV1, "schema register t-value -", 0, "")
	u.pipe(`{"total":1}`, "produce t --subject t-value", 0, "Wrote 1 record")
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID("billing"), kgo.DefaultProduceTopic("t")))
	defer cl.Close()
	noID, unknownID, noData := kgo.StringRecord("text"), kgo.SliceRecord([]byte{0, 0, 0, 0, 9}), kgo.SliceRecord([]byte{0, 0, 0, 0, 1})
	must.Succeed(t, cl.ProduceSync(t.Context(), noID, unknownID, noData).FirstErr())
	must.Eventually(t, "the records are counted", func() bool { return strings.Contains(u.run("cluster status", 0, ""), "counted 3") })
	u.run("cluster status", 0, `"billing"...counted 3...field total`)
}

func TestStatusNamesAPatternThatCannotBeChecked(t *testing.T) {
	u, _ := newUser(t, withRegistry, quiretest.WithTopic("t", 1, validatesValues, "schema.value.data.validation=refuse"))
	u.pipe(`{"$schema":"http://json-schema.org/draft-07/schema#","pattern":"^(?!b)(a|bb)*$"}`, "schema register t-value -", 0, "")
	u.pipe("\x00\x00\x00\x00\x01\""+strings.Repeat("a", 900_000)+`"`, "produce t --whole", 1, "cannot be checked")
	u.run("cluster status", 0, "a record for t ...could not be checked...^(?!b)(a|bb)*$")
}

func TestAnErasureKnowsThatItsTopicValidatesKeys(t *testing.T) {
	u, _ := newUser(t, withRegistry, quiretest.WithTopic("t", 1, "cleanup.policy=compact", "confluent.key.schema.validation=true"))
	u.pipe(`"string"`, "schema register t-key -", 0, "")
	for _, key := range []string{"ann", "bob"} {
		const headers = `"headers":[{"key":"__key_schema_id","valueBase64":"AAAAAAE="}]`
		u.pipe(`{"key":"`+key+`","value":"Paris",`+headers+"}", "produce t --json", 0, "")
	}
	u.run("erase --topic t --key ann --tombstone --yes", 0, "Wrote 1 tombstone")
	u.run("consume t --json --format raw", 0, `"bob"...__key_schema_id..."ann"...__key_schema_id`)
	u.run("schema delete t-key --yes", 0, "")
	u.run("erase --topic t --key bob --tombstone --yes", 1, "nothing was erased...names no schema")
	u.run("consume t --json --format raw", 0, `"bob"...Paris`)
}
