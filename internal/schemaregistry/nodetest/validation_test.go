package nodetest

import (
	"crypto/md5"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
)

// An openNode has no logins.
type openNode struct {
	securedNode
	client *kgo.Client
}

func startOpen(t *testing.T) openNode {
	n := must.Get(startNode(t, nil))
	client := must.Get(kgo.NewClient(kgo.SeedBrokers(n.Addr())))
	t.Cleanup(client.Close)
	return openNode{securedNode{n, t, kadm.NewClient(client)}, client}
}

func (n openNode) create(topic string, configs ...string) {
	all := map[string]*string{}
	for _, pair := range configs {
		key, value, _ := strings.Cut(pair, "=")
		all[key] = &value
	}
	must.Get(n.admin.CreateTopic(n.t.Context(), 1, 1, all, topic))
}

// produce sends a record after a null one. refusal is a part of the reason, or "" if the record must pass.
func (n openNode) produce(topic string, r record.Record, refusal string) {
	n.t.Helper()
	b := record.NewBuilder()
	b.Add(record.Record{})
	b.Add(r)
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: n.Image().Topic(topic).ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: must.Get(b.Batch(nil))}},
	}}}
	p := must.Get(req.RequestWith(n.t.Context(), n.client)).Topics[0].Partitions[0]
	if p.ErrorCode == 0 && refusal == "" {
		return
	}
	if p.ErrorCode != kerr.InvalidRecord.Code || len(p.ErrorRecords) != 1 || refusal == "" {
		n.t.Errorf("%q: got %+v, want %q", r.Value, p, refusal)
	} else if e := p.ErrorRecords[0]; e.RelativeOffset != 1 || !strings.Contains(*e.ErrorMessage, refusal) {
		n.t.Errorf("record %d: got %q, want %q", e.RelativeOffset, *e.ErrorMessage, refusal)
	}
}

func withID(id byte) []byte { return []byte{0, 0, 0, 0, id, 2} }

// keeps I10
func TestAValidatedTopicTakesOnlyTheIDsOfItsSubject(t *testing.T) {
	n := startOpen(t)
	n.create("t", "confluent.value.schema.validation=true", "confluent.key.schema.validation=true")
	n.produce("t", record.Record{Value: withID(1)}, "id 1, which is not registered under the subject t-value")
	n.expect("", `POST /subjects/t-key/versions {"schema":"\"long\""}`, 200, `"id":1`)
	n.expect("", `POST /subjects/t-value/versions {"schema":"\"int\""}`, 200, `"id":2`)
	n.produce("t", record.Record{Key: withID(1), Value: withID(2)}, "")
	n.produce("t", record.Record{Key: withID(2)}, "t-key")
	n.produce("t", record.Record{Value: withID(1)}, "t-value")
	n.produce("t", record.Record{Value: []byte("plain text")}, "The value has no schema id")
	n.produce("t", record.Record{Value: []byte{}}, "no schema id")

	guid := md5.Sum([]byte(`"int"`))
	header := func(id []byte) []record.Header {
		return []record.Header{{Key: record.ValueSchemaHeader, Value: id}}
	}
	n.produce("t", record.Record{Value: []byte{2}, Headers: header(append([]byte{1}, guid[:]...))}, "")
	n.produce("t", record.Record{Value: withID(2), Headers: header(withID(1))}, "t-value") // a deserializer reads the header first

	n.expect("", "DELETE /subjects/t-value", 200, "[1]")
	n.expect("", "GET /subjects", 200, "t-key")
	n.produce("t", record.Record{Value: withID(2)}, "was deleted")
}

func TestSubjectsThatAreNamedAfterRecords(t *testing.T) {
	n := startOpen(t)
	const on, strategy = "confluent.value.schema.validation=true", "confluent.value.subject.name.strategy="
	n.create("r", on, strategy+"io.confluent.kafka.serializers.subject.RecordNameStrategy")
	n.create("t", on, strategy+"TopicRecordNameStrategy")
	for i, c := range [][2]string{
		{"a.F", `{"schema":"{\"type\":\"fixed\",\"name\":\"a.F\",\"size\":1}"}`},
		{"p.M.N", `{"schemaType":"PROTOBUF","schema":"package p; message M { message N {} }"}`},
		{"Title", `{"schemaType":"JSON","schema":"{\"title\":\"Title\"}"}`},
	} {
		name, body, r := c[0], c[1], record.Record{Value: withID(byte(i + 1))}
		n.expect("", "POST /subjects/t-other-"+name+"/versions "+body, 200, "")
		n.produce("r", r, "RecordNameStrategy")
		n.expect("", "POST /subjects/"+name+"/versions "+body, 200, "")
		n.produce("r", r, "")
		n.produce("t", r, "t-<its record name>")
		n.expect("", "POST /subjects/t-"+name+"/versions "+body, 200, "")
		n.produce("t", r, "")
	}
}

func TestTheTopicIsProtectedOnceItHasGivenAnID(t *testing.T) {
	n, ctx := startOpen(t), t.Context()
	n.create("_schemas")
	must.Get(n.admin.DeleteTopic(ctx, "_schemas"))
	n.create("_schemas", "cleanup.policy=compact")
	n.expect("", `POST /subjects/s/versions {"schema":"\"int\""}`, 200, `"id":1`)
	n.expect("", "DELETE /subjects/s", 200, "[1]")
	n.expect("", "DELETE /subjects/s?permanent=true", 200, "[1]") // records may still have its id

	if resp, err := n.admin.DeleteTopic(ctx, "_schemas"); err == nil || !strings.Contains(resp.ErrMessage, config.ProtectSchemasKey) {
		t.Errorf("deleting it: %+v", resp)
	}
	var end kadm.Offsets
	end.AddOffset("_schemas", 0, 1, -1)
	expiry := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact,delete")}}
	for want, err := range map[error]error{
		kerr.PolicyViolation:   must.Get(n.admin.DeleteRecords(ctx, end)).Error(),
		kerr.InvalidConfig:     must.Get(n.admin.AlterTopicConfigs(ctx, expiry, "_schemas"))[0].Err,
		kerr.InvalidPartitions: must.Get(n.admin.UpdatePartitions(ctx, 2, "_schemas")).Error(),
	} {
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	must.Get(n.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: config.ProtectSchemasKey, Value: new("false")}}))
	must.Get(n.admin.DeleteTopic(ctx, "_schemas"))
}

func TestADeadLetterQueueCannotBeValidated(t *testing.T) {
	n := startOpen(t)
	n.create("dlq.t", "confluent.value.schema.validation=true")
	enable := []kadm.AlterConfig{{Name: "errors.deadletterqueue.group.enable", Value: new("true")}}
	if r := must.Get(n.admin.AlterTopicConfigs(t.Context(), enable, "dlq.t"))[0]; !strings.Contains(r.ErrMessage, "cannot both") {
		t.Errorf("got %+v", r)
	}
}
