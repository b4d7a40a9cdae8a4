package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
	"github.com/quire-log/quire/internal/wire"
)

// ListOffsets, versions 1-11.
//
//	v2   isolation level
//	v4   leader epochs
//	v6   flexible
//	v7   the special timestamp -3; v8 adds -4, v9 -5 and v11 -6
//	v10  a timeout, for answers from tiered storage
const (
	latestTime               = -1
	earliestTime             = -2
	maxTime                  = -3
	earliestLocalTime        = -4
	latestTieredTime         = -5
	earliestPendingTieredAge = -6
)

// specialTimesMin has the first version that supports each special timestamp.
var specialTimesMin = map[int64]int16{
	latestTime: 1, earliestTime: 1, maxTime: 7, earliestLocalTime: 8, latestTieredTime: 9, earliestPendingTieredAge: 11,
}

func (h *Data) handleListOffsets(_ context.Context, req *wire.Request) wire.Response {
	var m kmsg.ListOffsetsRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	img := h.Image()
	twice, received := repeated(&m), time.Now()
	resp := m.ResponseKind().(*kmsg.ListOffsetsResponse)
	handover := private.HasTag(&m.UnknownTags, private.HandoverTag) && fromBroker(req)
	refused := map[storage.TopicPartition]bool{} // a repeated partition gets one answer
	var remoteLookups []func()
	var batchBytesMax int32
	for i := range m.Topics {
		t := &m.Topics[i]
		rt := kmsg.NewListOffsetsResponseTopic()
		rt.Topic = t.Topic
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.ListOffsetsRequestTopicPartition) bool {
			tp := storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			again := refused[tp]
			if twice[tp] {
				refused[tp] = true
			}
			return again
		})
		rt.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, len(t.Partitions))
		byBroker := m.ReplicaID != consumerReplica && fromBroker(req)
		allowed := byBroker || req.Allowed(acl.Describe, acl.Topic, t.Topic)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			rp := &rt.Partitions[j]
			rp.Default()
			rp.Partition = p.Partition
			rp.Timestamp = -1
			rp.Offset = -1
			rp.LeaderEpoch = -1
			if !allowed {
				rp.ErrorCode = codeTopicAuthorization
			} else if twice[storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}] {
				rp.ErrorCode = codeInvalidRequest
			} else if least, special := specialTimesMin[p.Timestamp]; p.Timestamp < 0 && (!special || m.Version < least) {
				rp.ErrorCode = codeUnsupportedVersion
			} else {
				answer := func() {
					found, code := h.listOffset(handover, received, img, &m, t.Topic, p)
					rp.ErrorCode = code
					rp.Timestamp = found.Timestamp
					rp.Offset = int64(found.Offset)
					rp.LeaderEpoch = int32(found.LeaderEpoch)
				}
				if log := h.logOf(t.Topic, p.Partition); p.Timestamp >= 0 && log != nil && log.Tiered() {
					batchBytesMax = max(batchBytesMax, log.Config().MaxMessageBytes)
					remoteLookups = append(remoteLookups, answer)
				} else {
					answer()
				}
			}
		}
		resp.Topics = append(resp.Topics, rt)
	}
	if len(remoteLookups) > 0 {
		req.Waits()
		h.RemoteLookups(remoteLookups, batchBytesMax)
	}
	return wire.Reply(resp)
}

// logOf returns nil if this broker has no open log of the partition.
func (h *Data) logOf(topic string, partition int32) *storage.Log {
	if p := h.Replicas.Partition(topic, partition); p != nil {
		return p.Log()
	}
	return nil
}

// repeated maps the partitions that a request names more than once to true. It may return nil if there are none.
func repeated(m *kmsg.ListOffsetsRequest) map[storage.TopicPartition]bool {
	if len(m.Topics) == 1 && len(m.Topics[0].Partitions) == 1 {
		return nil
	}
	named := map[storage.TopicPartition]bool{}
	for i := range m.Topics {
		for j := range m.Topics[i].Partitions {
			tp := storage.TopicPartition{Topic: m.Topics[i].Topic, Partition: m.Topics[i].Partitions[j].Partition}
			_, again := named[tp]
			named[tp] = again
		}
	}
	return named
}

var noOffset = storage.TimestampOffset{Offset: invalidOffset, Timestamp: -1, LeaderEpoch: -1}

// leaderOf returns a partition that this node leads in the given epoch (-1: any), or else an error code.
func (h *Data) leaderOf(img *metadata.Image, topic string, partition, epoch int32) (*replica.Partition, *storage.Log, int16) {
	return h.replicaOf(img, topic, partition, epoch, (*replica.Partition).CheckLeader)
}

func (h *Data) replicaOf(
	img *metadata.Image, topic string, partition, epoch int32, check func(*replica.Partition, replica.Epoch) error,
) (*replica.Partition, *storage.Log, int16) {
	t := img.Topic(topic)
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return nil, nil, codeUnknownTopicOrPartition
	}
	p := h.Replicas.PartitionByID(t.ID, partition)
	if p == nil {
		return nil, nil, codeNotLeaderOrFollower
	}
	if err := check(p, replica.Epoch(epoch)); err != nil {
		code, _ := errorCode(err)
		return nil, nil, code
	}
	log := p.Log()
	if log == nil {
		return nil, nil, codeKafkaStorageError
	}
	return p, log, codeNone
}

func (h *Data) listOffset(
	handover bool, received time.Time, img *metadata.Image, m *kmsg.ListOffsetsRequest, topic string,
	ask *kmsg.ListOffsetsRequestTopicPartition,
) (storage.TimestampOffset, int16) {
	check := (*replica.Partition).CheckLeader
	if m.ReplicaID == debuggingReplica {
		check = (*replica.Partition).CheckReplica
	}
	p, log, code := h.replicaOf(img, topic, ask.Partition, ask.CurrentLeaderEpoch, check)
	if code != codeNone {
		return noOffset, code
	}
	if m.ReplicaID == consumerReplica && p.Restoring() {
		return noOffset, codeNotLeaderOrFollower
	}
	if handover {
		return storage.TimestampOffset{Offset: p.BeginHandover(), Timestamp: -1, LeaderEpoch: -1}, codeNone
	}
	// A consumer sees offsets up to the limit of its isolation level. Other clients see the whole log.
	current := p.HighWatermarkCurrent()
	visible := log.EndOffset()
	if m.ReplicaID == consumerReplica {
		visible = p.HighWatermark()
		if m.IsolationLevel == 1 {
			visible = p.LastStableOffset()
		}
	}
	// A new leader's high watermark may be behind what the last one showed (KIP-207).
	unavailable := codeNone
	if m.ReplicaID == consumerReplica && !current {
		unavailable = kerr.OffsetNotAvailable.Code
		if m.Version < 5 {
			unavailable = kerr.LeaderNotAvailable.Code
		}
	}
	at := func(offset storage.Offset) (storage.TimestampOffset, int16) {
		return storage.TimestampOffset{Offset: offset, Timestamp: -1, LeaderEpoch: log.Epochs().At(offset)}, codeNone
	}
	deadline := log.RemoteLookupDeadline(received) // for all partitions together
	if m.Version >= 10 && m.TimeoutMillis > 0 {
		deadline = received.Add(time.Duration(m.TimeoutMillis) * time.Millisecond)
	}
	var found storage.TimestampOffset
	var err error
	switch ask.Timestamp {
	case latestTime:
		if unavailable != codeNone {
			return noOffset, unavailable
		}
		_, epoch := p.Leader()
		return storage.TimestampOffset{Offset: visible, Timestamp: -1, LeaderEpoch: epoch}, codeNone
	case earliestTime:
		return at(log.StartOffset())
	case earliestLocalTime:
		return at(log.LocalStartOffset())
	case latestTieredTime:
		if end := remotelog.Of(log).CopiedEnd(); end > log.StartOffset() {
			return at(end - 1)
		}
		return noOffset, codeNone
	case earliestPendingTieredAge:
		if log.Tiered() {
			return at(remotelog.Of(log).CopiedEnd())
		}
		return noOffset, codeNone
	case maxTime:
		found, err = log.OffsetOfMaxTimestamp()
	default:
		found, err = log.OffsetForTimeBy(deadline, ask.Timestamp)
	}
	if err != nil {
		code, _ := errorCode(err)
		if errors.As(err, new(*storage.RemoteError)) { // package tiered logs the cause
			return noOffset, code
		}
		h.Log.Error("a lookup by time failed", "partition", p.TopicPartition().String(), "time", ask.Timestamp, "error", err)
		return noOffset, code
	}
	if found.Offset < 0 || found.Offset >= visible {
		return noOffset, unavailable
	}
	return found, codeNone
}
