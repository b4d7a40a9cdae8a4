package writer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record"
)

// Timestamps says what becomes of the timestamps that records bring along.
type Timestamps string

// The zero value means CheckTimestamps.
const (
	CheckTimestamps Timestamps = "check" // keep them, and refuse a record that retention would delete at once
	KeepTimestamps  Timestamps = "keep"
	NewTimestamps   Timestamps = "now"
)

// The causes of refusals for which a command has advice of its own.
var (
	ErrTooLarge     = errors.New("it is too large")
	ErrNoKey        = errors.New("it has no key")
	ErrExpired      = errors.New("retention would delete it at once")
	ErrPlaceUnknown = errors.New("its key's partition is unknown")
)

// Kafka's defaults stand in for configs that the user may not see.
const (
	defaultBatchBytes  = 1<<20 + 12
	defaultRetentionMs = 7 * 24 * 3600 * 1000
)

// A topic is what a Writer knows of its topic.
type topic struct {
	name       string
	id         [16]byte
	partitions int
	led        []int32 // the partitions that had a leader when it was last described
	unreadable bool

	configs       map[string]string // nil if the user may not see them
	compacted     bool
	batchBytesMax int
	retentionMs   int64 // -1 if no record is deleted because of its own timestamp
}

func (t *topic) describe(ctx context.Context, l *logs.Reader, name string) error {
	described, err := l.Topic(ctx, name)
	if err != nil {
		return err
	}
	if len(described.Partitions) == 0 {
		return client.NewError(kerr.UnknownTopicOrPartition, "no such topic %q", name)
	}
	*t = topic{
		name: name, id: described.TopicID, partitions: len(described.Partitions), unreadable: logs.Denies(described, kmsg.ACLOperationRead),
		batchBytesMax: defaultBatchBytes, retentionMs: defaultRetentionMs,
	}
	t.noteLeaders(described)
	if logs.Denies(described, kmsg.ACLOperationDescribeConfigs) {
		return nil
	}
	var configs []kmsg.DescribeConfigsResponseResourceConfig
	err = repeat(ctx, func() (err error) { // another broker may answer, which does not know a new topic yet
		configs, err = l.Admin.Configs(ctx, kmsg.ConfigResourceTypeTopic, name)
		return err
	})
	if client.IsDenied(err) {
		return nil
	} else if err != nil {
		return fmt.Errorf("reading the configs of topic %s: %w", name, err)
	}
	t.configs = map[string]string{}
	for _, c := range configs {
		if c.Value != nil {
			t.configs[c.Name] = *c.Value
		}
	}
	t.compacted = strings.Contains(t.configs["cleanup.policy"], "compact")
	t.batchBytesMax = int(t.number("max.message.bytes", defaultBatchBytes))
	t.retentionMs = t.number("retention.ms", defaultRetentionMs)
	if t.configs["retention.hold.groups"] != "" && t.retentionMs >= 0 { // the groups have not read a new record yet
		if held := t.number("retention.hold.max.ms", -1); held < 0 || held > t.retentionMs {
			t.retentionMs = held
		}
	}
	if !strings.Contains(t.configs["cleanup.policy"], "delete") || t.configs["message.timestamp.type"] == "LogAppendTime" {
		t.retentionMs = -1
	}
	return nil
}

func (t *topic) noteLeaders(described *kmsg.MetadataResponseTopic) {
	t.led = t.led[:0]
	for _, p := range described.Partitions[:t.partitions] {
		if p.Leader >= 0 {
			t.led = append(t.led, p.Partition)
		}
	}
}

func (t *topic) number(key string, otherwise int64) int64 {
	n, err := strconv.ParseInt(t.configs[key], 10, 64)
	if err != nil {
		return otherwise
	}
	return n
}

// validates reports whether the brokers may demand that the schema of a key or value is in the topic's subject.
func (t *topic) validates(isKey bool) bool {
	key := "confluent.value.schema.validation"
	if isKey {
		key = "confluent.key.schema.validation"
	}
	return t.configs == nil || strings.EqualFold(t.configs[key], "true")
}

// checkAge keeps I6.
func (t *topic) checkAge(timestamp time.Time) error {
	if t.retentionMs < 0 || time.Now().UnixMilli()-timestamp.UnixMilli() <= t.retentionMs {
		return nil
	}
	at, retention := timestamp.UTC().Format(time.RFC3339), units.FormatDuration(time.Duration(t.retentionMs)*time.Millisecond)
	if t.configs == nil {
		return refusef("its timestamp is %s, so by default %w, "+
			"and you lack DescribeConfigs on topic %s to see whether it keeps more than %s",
			at, ErrExpired, t.name, retention)
	}
	return refusef("its timestamp is %s, and topic %s keeps records for %s, so %w", at, t.name, retention, ErrExpired)
}

// check refuses what the broker would refuse, so that no record after it is on its way by then.
func (t *topic) check(r *kgo.Record, codec record.Codec) error {
	if t.compacted && r.Key == nil {
		return refused{client.NewError(errors.Join(ErrNoKey, kerr.InvalidRecord), "%v, and topic %s is compacted", ErrNoKey, t.name)}
	}
	if t.configs == nil || client.RecordSizeMax(r) <= int64(t.batchBytesMax) {
		return nil
	}
	builder := record.NewBuilder()
	builder.Codec = codec
	builder.Add(stored(r, nil))
	batch, err := builder.Batch(nil)
	if err != nil || len(batch) <= t.batchBytesMax {
		return err
	}
	return refused{&SizeError{Topic: t.name, Bytes: len(batch), BytesMax: t.batchBytesMax}}
}

// A SizeError is the cause of a refusal that is an ErrTooLarge, if the topic's limit is known.
type SizeError struct {
	Topic           string
	Bytes, BytesMax int
}

func (e *SizeError) Error() string {
	return fmt.Sprintf("%v: it takes %d bytes, and max.message.bytes of topic %s is %d", ErrTooLarge, e.Bytes, e.Topic, e.BytesMax)
}

func (e *SizeError) Unwrap() []error { return []error{ErrTooLarge, kerr.MessageTooLarge} }

// stored converts a record. It appends the headers to a slice that the caller may use again.
func stored(r *kgo.Record, headers []record.Header) record.Record {
	for _, h := range r.Headers {
		headers = append(headers, record.Header(h))
	}
	return record.Record{Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value, Headers: headers}
}

// FromStored converts a record of a batch, and shares its memory.
func FromStored(r *record.Record) *kgo.Record {
	converted := &kgo.Record{Offset: int64(r.Offset), Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		converted.Headers = append(converted.Headers, kgo.RecordHeader(h))
	}
	return converted
}
