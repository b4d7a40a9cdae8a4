package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/tiered"
	"github.com/quire-log/quire/internal/wire"
)

// DeleteRecords, versions 0-2 (v2 is flexible): raises a partition's log start offset, which deletes the records below it.
// It responds when the live followers have raised theirs too.
func (h *Data) handleDeleteRecords(ctx context.Context, req *wire.Request) wire.Response {
	var m kmsg.DeleteRecordsRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	img := h.Image()
	resp := m.ResponseKind().(*kmsg.DeleteRecordsResponse)
	for i := range m.Topics {
		t := &m.Topics[i]
		rt := kmsg.NewDeleteRecordsResponseTopic()
		rt.Topic = t.Topic
		allowed := req.Allowed(acl.Delete, acl.Topic, t.Topic)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			rp := kmsg.NewDeleteRecordsResponseTopicPartition()
			rp.Partition = p.Partition
			rp.LowWatermark = invalidOffset
			rp.ErrorCode = codeTopicAuthorization
			if allowed {
				rp.LowWatermark, rp.ErrorCode = h.deleteRecords(img, t.Topic, p.Partition, p.Offset)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(m.TimeoutMillis)*time.Millisecond)
	defer cancel()
	req.Waits()
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if r := &t.Partitions[i]; r.ErrorCode == codeNone {
				r.ErrorCode = h.awaitLogStart(ctx, t.Topic, r.Partition, r.LowWatermark)
			}
		}
	}
	return wire.Reply(resp)
}

func (h *Data) awaitLogStart(ctx context.Context, topic string, partition int32, offset int64) int16 {
	p := h.Replicas.Partition(topic, partition)
	if p == nil {
		return codeUnknownTopicOrPartition
	}
	err := p.AwaitLogStart(ctx, replica.Offset(offset))
	if err != nil && ctx.Err() != nil {
		return kerr.RequestTimedOut.Code
	}
	code, _ := errorCode(err)
	return code
}

func (h *Data) deleteRecords(img *metadata.Image, topic string, partition int32, offset int64) (lowWatermark int64, code int16) {
	if t := img.Topic(topic); t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return invalidOffset, codeUnknownTopicOrPartition
	}
	if coordinator.IsInternalTopic(topic) || topic == tiered.MetadataTopic {
		return invalidOffset, codeInvalidTopic
	}
	p, log, code := h.leaderOf(img, topic, partition, -1)
	if code != codeNone {
		return invalidOffset, code
	}
	if c := log.Config(); (c.Compact && !c.Delete) || p.Restoring() || p.Mirror().IsCopy() {
		return invalidOffset, codePolicyViolation
	}
	low, err := p.RaiseLogStart(replica.Offset(offset))
	if err != nil {
		code, _ := errorCode(err)
		return invalidOffset, code
	}
	return int64(low), codeNone
}
