package nodetest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
)

const (
	checksIDs   = "confluent.value.schema.validation=true"
	refusesData = "schema.value.data.validation=refuse"
)

func TestATopicRefusesDataThatDoesNotFit(t *testing.T) {
	n := startOpen(t)
	for i, c := range []struct{ topic, body, good, bad, reason string }{
		{"a", `{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"n\",\"type\":\"int\"}]}"}`, "2", "\xff", "field n"},
		{"p", `{"schemaType":"PROTOBUF","schema":"message M { optional int32 n = 1; }"}`, "\x00\x08\x01", "\x00\x08", "field n"},
		{"j", `{"schemaType":"JSON","schema":"{\"properties\":{\"n\":{\"maximum\":1}}}"}`, `{"n":1}`, `{"n":2}`, "/n: 2 is beyond"},
	} {
		n.create(c.topic, checksIDs, refusesData, "confluent.key.schema.validation=true", "schema.key.data.validation=refuse")
		n.expect("", "POST /subjects/"+c.topic+"-value/versions "+c.body, 200, "")
		n.expect("", "POST /subjects/"+c.topic+"-key/versions "+c.body, 200, "")
		id := string([]byte{0, 0, 0, 0, byte(i + 1)})
		inHeader := []record.Header{{Key: record.ValueSchemaHeader, Value: []byte(id)}}
		n.produce(c.topic, record.Record{Value: []byte(id + c.bad)}, c.reason)
		n.produce(c.topic, record.Record{Key: []byte(id + c.good), Value: []byte(id + c.good)}, "")
		n.produce(c.topic, record.Record{Key: []byte(id + c.bad)}, "The key does not fit")
		n.produce(c.topic, record.Record{Value: []byte(c.good), Headers: inHeader}, "")
		n.produce(c.topic, record.Record{Value: []byte(c.bad), Headers: inHeader}, c.reason)
	}
}

// keeps I13
func TestARecordThatCannotBeCheckedIsRefusedAtOnce(t *testing.T) {
	n := startOpen(t)
	n.create("t", checksIDs, refusesData)
	n.expect("", `POST /subjects/t-value/versions {"schemaType":"JSON","schema":"{\"pattern\":\"^(?!b)(a|bb)*$\"}"}`, 200, `"id":1`)
	text := func(length int) []byte { return []byte("\x00\x00\x00\x00\x01\"" + strings.Repeat("a", length) + `"`) }
	n.produce("t", record.Record{Value: text(50_000)}, "")
	n.produce("t", record.Record{Value: text(900_000)}, "cannot be checked against the schema with id 1: the root: the pattern `^(?!b)")
}

func TestALargeCompressedRecordIsCheckedToItsEnd(t *testing.T) {
	n := startOpen(t)
	n.create("t", checksIDs, refusesData)
	n.expect("", `POST /subjects/t-value/versions {"schema":"\"string\""}`, 200, `"id":1`)
	producer := must.Get(kgo.NewClient(
		kgo.SeedBrokers(n.Addr()), kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ProducerBatchMaxBytes(32<<20)))
	defer producer.Close()
	for _, c := range []struct {
		size int
		last byte
		want error
	}{{200_000, 'a', nil}, {200_000, 0xff, kerr.InvalidRecord}, {17 << 20, 'a', kerr.InvalidRecord}} {
		value := append(binary.AppendVarint([]byte{0, 0, 0, 0, 1}, int64(c.size)), bytes.Repeat([]byte{'a'}, c.size)...)
		value[len(value)-1] = c.last
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: value}).FirstErr(); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestDataValidationRefusesSettingsThatCannotWork(t *testing.T) {
	n := startOpen(t)
	n.create("t")
	n.create("_schemas")
	for topic, want := range map[string]string{"t": "needs " + checksIDs, "_schemas": "internal topic"} {
		change := []kadm.AlterConfig{{Name: "schema.value.data.validation", Value: new("refuse")}}
		if r := must.Get(n.admin.AlterTopicConfigs(t.Context(), change, topic))[0]; !strings.Contains(r.ErrMessage, want) {
			t.Errorf("got %+v, want %q", r, want)
		}
	}
}
