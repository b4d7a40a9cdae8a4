package tiered

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// States of a remote segment, as Kafka numbers them.
const (
	copyStarted int8 = iota
	copyFinished
	deleteStarted
	deleteFinished
)

// Types of the records in __remote_log_metadata.
const (
	segmentRecord = 0 // RemoteLogSegmentMetadataRecord
	updateRecord  = 1 // RemoteLogSegmentMetadataUpdateRecord
)

// onlyIfUnfinished is the custom metadata of a deleteStarted update that abandons an upload. The update has no effect if the
// upload's own copyFinished record gets into the log first. keeps I4
const onlyIfUnfinished = "quire-abandon"

// A namedPartition identifies a partition by both the name and the id of its topic, as the records of __remote_log_metadata do.
type namedPartition struct {
	storage.TopicPartition
	topicID kmeta.UUID
}

// An event is a segment record or an update record. In an update, segment has only its ID, and the custom metadata in Locator.
type event struct {
	kind      uint32
	partition namedPartition
	segment   remotelog.Segment
	state     int8
}

func (e *event) encode(broker int32, now time.Time) []byte {
	const frameVersion, version, noTags = 1, 0, 0
	s := &e.segment
	b := []byte{frameVersion, byte(e.kind), version}
	b = kbin.AppendCompactString(b, e.partition.Topic)
	b = kbin.AppendUuid(b, e.partition.topicID)
	b = kbin.AppendInt32(b, e.partition.Partition)
	b = append(b, noTags)
	b = kbin.AppendUuid(b, s.ID)
	b = append(b, noTags)
	if e.kind == updateRecord {
		b = kbin.AppendInt32(b, broker)
		b = kbin.AppendInt64(b, now.UnixMilli())
	} else {
		b = kbin.AppendInt64(b, int64(s.Base))
		b = kbin.AppendInt64(b, int64(s.End-1))
		b = kbin.AppendInt32(b, broker)
		b = kbin.AppendInt64(b, s.MaxTimestamp)
		b = kbin.AppendInt64(b, now.UnixMilli())
		b = kbin.AppendCompactArrayLen(b, len(s.Epochs))
		for _, epoch := range s.Epochs {
			b = kbin.AppendInt32(b, int32(epoch.Epoch))
			b = kbin.AppendInt64(b, int64(epoch.StartOffset))
			b = append(b, noTags)
		}
		b = kbin.AppendInt32(b, int32(s.Bytes))
	}
	b = kbin.AppendCompactNullableBytes(b, s.Locator)
	return append(b, byte(e.state), noTags)
}

func batchOf(now time.Time, records ...record.Record) (record.Batch, error) {
	b := record.NewBuilder()
	for _, r := range records {
		r.Timestamp = now.UnixMilli()
		b.Add(r)
	}
	return b.Batch(nil)
}

var errNewerRecord = errors.New("this broker needs an upgrade to read the record's version")

// decodeEvent decodes a record's value. For Kafka's other record types, it sets only the event's kind.
func decodeEvent(value []byte) (e event, _ error) {
	r := &kbin.Reader{Src: value}
	s := &e.segment
	skipTags := func() {
		for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
			r.Uvarint()
			r.Span(int(r.Uvarint()))
		}
	}
	frameVersion := r.Uvarint()
	e.kind = r.Uvarint()
	switch version := r.Uvarint(); {
	case frameVersion != 1 || !r.Ok():
		return e, errors.New("invalid frame")
	case e.kind > updateRecord:
		return e, nil
	case version != 0:
		return e, fmt.Errorf("%w: %d", errNewerRecord, version)
	}
	e.partition.Topic = r.CompactString()
	e.partition.topicID = r.Uuid()
	e.partition.Partition = r.Int32()
	skipTags()
	s.ID = r.Uuid()
	skipTags()
	if e.kind == updateRecord {
		r.Span(4 + 8) // broker, event time
	} else {
		s.Base = storage.Offset(r.Int64())
		s.End = storage.Offset(r.Int64()) + 1
		r.Int32() // broker
		s.MaxTimestamp = r.Int64()
		r.Int64() // event time
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			s.Epochs = append(s.Epochs, storage.EpochEntry{Epoch: storage.Epoch(r.Int32()), StartOffset: storage.Offset(r.Int64())})
			skipTags()
		}
		s.Bytes = int64(r.Int32())
	}
	s.Locator = bytes.Clone(r.CompactNullableBytes())
	e.state = r.Int8()
	validState := e.state >= copyStarted && e.state <= deleteFinished
	if strings.ContainsAny(e.partition.Topic, `/\`) || s.Bytes < 0 || s.End < s.Base || !validState {
		return e, errors.New("invalid topic name, size, offsets or state")
	}
	return e, r.Complete()
}

// metadataPartition returns the partition of __remote_log_metadata that has p's records, as Kafka's RemoteLogMetadataTopicPartitioner.
func (p namedPartition) metadataPartition(count int) int32 {
	hash := uint32(1)
	for _, half := range [][]byte{p.topicID[8:], p.topicID[:8]} {
		hash = 31*hash + (binary.BigEndian.Uint32(half) ^ binary.BigEndian.Uint32(half[4:]))
	}
	key := binary.BigEndian.AppendUint32(nil, 31*hash+uint32(p.Partition))
	return int32(kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: key}, count))
}
