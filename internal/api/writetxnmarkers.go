package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// markerProducersMax limits the producers of one request whose markers are written at once.
const markerProducersMax = 64

// WriteTxnMarkers, versions 1-2: another broker's coordinator ends transactions in partitions that this node leads. v2 adds the
// transaction version: from version 2 on, a marker's epoch is newer than the one that its producer wrote with.
func (h *Transactions) handleWriteTxnMarkers(ctx context.Context, req *wire.Request) wire.Response {
	var m kmsg.WriteTxnMarkersRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	resp := m.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	allowed := req.Has(acl.Alter, acl.Cluster, acl.ClusterName) || req.Allowed(acl.ClusterAction, acl.Cluster, acl.ClusterName)
	// Kafka sends all queued markers in one request, after a leader change several for one producer. It reads only the last
	// result of each producer, and would wait forever for the partitions of the others.
	byProducer := map[int64][]*kmsg.WriteTxnMarkersRequestMarker{}
	for i, q := range m.Markers {
		if byProducer[q.ProducerID] == nil {
			resp.Markers = append(resp.Markers, kmsg.WriteTxnMarkersResponseMarker{ProducerID: q.ProducerID})
		}
		byProducer[q.ProducerID] = append(byProducer[q.ProducerID], &m.Markers[i])
	}
	var writing errgroup.Group
	writing.SetLimit(markerProducersMax)
	for i := range resp.Markers {
		result := &resp.Markers[i]
		writing.Go(func() error {
			for _, q := range byProducer[result.ProducerID] {
				result.Topics = append(result.Topics, h.writeMarker(ctx, q, allowed)...)
			}
			return nil
		})
	}
	_ = writing.Wait() // the results are in resp
	return wire.Reply(resp)
}

func (h *Transactions) writeMarker(
	ctx context.Context, q *kmsg.WriteTxnMarkersRequestMarker, allowed bool,
) (topics []kmsg.WriteTxnMarkersResponseMarkerTopic) {
	var results []error
	if allowed {
		results = h.Coordinator.WriteMarkers(ctx, q)
	}
	for _, t := range q.Topics {
		rt := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
			rp.Partition, rp.ErrorCode = p, codeClusterAuthorization
			if allowed {
				rp.ErrorCode, _ = errorCode(results[0])
				results = results[1:]
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		topics = append(topics, rt)
	}
	return topics
}
