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

// onlyIfUnfinished is the custom metadata of a deleteStarted update that gives up an upload. It has no effect if the
// upload's own copyFinished record gets into the log first. keeps I4
const onlyIfUnfinished = "quire-abandon"

type namedPartition struct {
	storage.TopicPartition
	topicID kmeta.UUID
}

// An event is a record of either type. An update has only the segment's ID, and custom metadata in Locator.
type event struct {
	kind      uint32
	partition namedPartition
	segment   remotelog.Segment
	state     int8
}

func (e *event) encode(broker int32, now time.Time) []byte {
	const frameVersion, version, noTags = 1, 0, 0
	s := &e.segment
	b := kbin.AppendCompactString([]byte{frameVersion, byte(e.kind), version}, e.partition.Topic)
	b = append(kbin.AppendInt32(kbin.AppendUuid(b, e.partition.topicID), e.partition.Partition), noTags)
	b = append(kbin.AppendUuid(b, s.ID), noTags)
	if e.kind == updateRecord {
		b = kbin.AppendInt64(kbin.AppendInt32(b, broker), now.UnixMilli())
	} else {
		b = kbin.AppendInt32(kbin.AppendInt64(kbin.AppendInt64(b, int64(s.Base)), int64(s.End-1)), broker)
		b = kbin.AppendCompactArrayLen(kbin.AppendInt64(kbin.AppendInt64(b, s.MaxTimestamp), now.UnixMilli()), len(s.Epochs))
		for _, epoch := range s.Epochs {
			b = append(kbin.AppendInt64(kbin.AppendInt32(b, int32(epoch.Epoch)), int64(epoch.StartOffset)), noTags)
		}
		b = kbin.AppendInt32(b, int32(s.Bytes))
	}
	return append(kbin.AppendCompactNullableBytes(b, s.Locator), byte(e.state), noTags)
}

var errNewerRecord = errors.New("this broker needs an upgrade to read the record's version")

// decodeEvent reads a record's value. Of other record types it returns only the kind.
func decodeEvent(value []byte) (e event, _ error) {
	r, s := &kbin.Reader{Src: value}, &e.segment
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
	e.partition.Topic, e.partition.topicID, e.partition.Partition = r.CompactString(), r.Uuid(), r.Int32()
	skipTags()
	s.ID = r.Uuid()
	skipTags()
	if e.kind == updateRecord {
		r.Span(4 + 8) // broker, event time
	} else {
		s.Base, s.End, _, s.MaxTimestamp, _ = storage.Offset(r.Int64()), storage.Offset(r.Int64())+1, r.Int32(), r.Int64(), r.Int64()
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			s.Epochs = append(s.Epochs, storage.EpochEntry{Epoch: storage.Epoch(r.Int32()), StartOffset: storage.Offset(r.Int64())})
			skipTags()
		}
		s.Bytes = int64(r.Int32())
	}
	s.Locator, e.state = bytes.Clone(r.CompactNullableBytes()), r.Int8()
	if strings.ContainsAny(e.partition.Topic, `/\`) || s.Bytes < 0 || s.End < s.Base || e.state < copyStarted || e.state > deleteFinished {
		return e, errors.New("invalid topic name, size, offsets or state")
	}
	return e, r.Complete()
}

// metadataPartition is Kafka's RemoteLogMetadataTopicPartitioner.
func (p namedPartition) metadataPartition(count int) int32 {
	hash := uint32(1)
	for _, half := range [][]byte{p.topicID[8:], p.topicID[:8]} {
		hash = 31*hash + (binary.BigEndian.Uint32(half) ^ binary.BigEndian.Uint32(half[4:]))
	}
	key := binary.BigEndian.AppendUint32(nil, 31*hash+uint32(p.Partition))
	return int32(kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: key}, count))
}
