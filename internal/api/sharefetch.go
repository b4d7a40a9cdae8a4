package api

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/share/sharefetch"
	"github.com/quire-log/quire/internal/wire"
)

// ShareFetch, versions 1-2: v2 adds the acquire mode and renewals. Package sharefetch describes the behaviour.
// As in Fetch, the response is encoded by hand around regions of segment files.
func (h *Shares) handleFetch(ctx context.Context, req *wire.Request) wire.Response {
	var r kmsg.ShareFetchRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	in := sharefetch.Request{Epoch: r.ShareSessionEpoch, Renew: r.IsRenewAck, Fetch: &sharefetch.Fetch{
		MaxWait: time.Duration(r.MaxWaitMillis) * time.Millisecond, MinBytes: int64(r.MinBytes),
		MaxBytes:   int64(min(r.MaxBytes, h.fetchQuotaBytes(req))),
		MaxRecords: int64(r.MaxRecords), BatchSize: int64(r.BatchSize), AcquireMode: r.ShareAcquireMode,
	}}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			in.Partitions = append(in.Partitions, sharePartitionRequest(t.TopicID, p.Partition, p.AcknowledgementBatches))
		}
	}
	for _, t := range r.ForgottenTopicsData {
		for _, p := range t.Partitions {
			in.Fetch.Forget = append(in.Fetch.Forget, kmeta.TopicIDPartition{TopicID: t.TopicID, Partition: p})
		}
	}
	result, err := h.serveMember(ctx, req, r.GroupID, r.MemberID, &in)
	body := h.encodeFetch(req, result, err)
	binary.BigEndian.PutUint32(body.Buf, uint32(h.throttleShareFetch(req, body.Len())))
	return wire.Stream(req, body, result.Release)
}

func (h *Shares) encodeFetch(req *wire.Request, result sharefetch.Response, err error) *wire.Body {
	body := &wire.Body{Buf: make([]byte, 4, 128)} // the throttle time
	appendShareError(body, err)
	body.Buf = kbin.AppendInt32(body.Buf, int32(result.LockDuration.Milliseconds()))
	body.Buf = kbin.AppendCompactArrayLen(body.Buf, len(result.Topics))
	leaders := shareLeaders{node: h.Node, conn: req.Conn}
	for _, t := range result.Topics {
		body.Buf = kbin.AppendCompactArrayLen(kbin.AppendUuid(body.Buf, t[0].TopicID), len(t))
		size := int64(0)
		for _, p := range t {
			size += appendSharePartition(body, p, &leaders)
		}
		body.Buf = wire.AppendNoTags(body.Buf, true)
		if topic := h.Image().TopicByID(t[0].TopicID); topic != nil && size > 0 {
			h.Observer.Fetched(topic, size)
			req.Client().Fetched(topic.Name, size)
		}
	}
	b := kbin.AppendCompactArrayLen(body.Buf, len(leaders.endpoints))
	for _, e := range leaders.endpoints {
		b = wire.AppendString(kbin.AppendInt32(b, e.NodeID), e.Host, true)
		b = appendCompactNullableString(kbin.AppendInt32(b, e.Port), e.Rack)
		b = wire.AppendNoTags(b, true)
	}
	body.Buf = wire.AppendNoTags(b, true)
	return body
}

func appendShareError(body *wire.Body, err error) int16 {
	code, message := shareError(err)
	body.NoteError(code)
	body.Buf = appendCompactNullableString(kbin.AppendInt16(body.Buf, code), message)
	return code
}

func appendCompactNullableString(dst []byte, s *string) []byte {
	if s == nil {
		return wire.AppendNullableString(dst, "", true, true)
	}
	return wire.AppendString(dst, *s, true)
}

// appendSharePartition returns the size of the partition's records.
func appendSharePartition(body *wire.Body, p *sharefetch.PartitionResponse, leaders *shareLeaders) (size int64) {
	body.Buf = kbin.AppendInt32(body.Buf, p.Partition)
	code := appendShareError(body, p.FetchErr)
	appendShareError(body, p.AckErr)
	leader, epoch := leaders.hint(p.TopicIDPartition, code)
	body.Buf = wire.AppendNoTags(kbin.AppendInt32(kbin.AppendInt32(body.Buf, leader), epoch), true)
	var regions []vfs.Region
	if p.Records != nil {
		size, regions = p.Records.Size, p.Records.Regions
	}
	body.Buf = wire.AppendBytesLen(body.Buf, int(size), true)
	for _, r := range regions {
		body.AddRegion(r)
	}
	b := kbin.AppendCompactArrayLen(body.Buf, len(p.Acquired))
	for _, a := range p.Acquired {
		b = kbin.AppendInt64(kbin.AppendInt64(b, a.First), a.Last)
		b = wire.AppendNoTags(kbin.AppendInt16(b, a.DeliveryCount), true)
	}
	body.Buf = wire.AppendNoTags(b, true)
	return size
}
