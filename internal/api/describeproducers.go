package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire"
)

// DescribeProducers, version 0: the producer state of this broker's replicas. Quire sorts it by producer id; Kafka does not.
func (h *Data) handleDescribeProducers(_ context.Context, req *wire.Request) wire.Response {
	var m kmsg.DescribeProducersRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	img := h.Image()
	resp := m.ResponseKind().(*kmsg.DescribeProducersResponse)
	var size responseSize
	for i := range m.Topics {
		t := &m.Topics[i]
		rt := kmsg.NewDescribeProducersResponseTopic()
		rt.Topic = t.Topic
		invalid := controller.CheckTopicName(t.Topic)
		allowed := req.Allowed(acl.Read, acl.Topic, t.Topic)
		for _, partition := range t.Partitions {
			rp := kmsg.NewDescribeProducersResponseTopicPartition()
			rp.Partition = partition
			_, log, code := h.replicaOf(img, t.Topic, partition, -1, (*replica.Partition).CheckReplica)
			if invalid != nil {
				rp.ErrorCode, rp.ErrorMessage = kerr.InvalidTopicException.Code, new(invalid.Error())
			} else if !allowed {
				rp.ErrorCode = codeTopicAuthorization
			} else if code != codeNone {
				rp.ErrorCode = code
			} else {
				rp.ActiveProducers = activeProducers(log)
			}
			if err := size.add(req, &rp); err != nil {
				return wire.Close(err)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return wire.Reply(resp)
}

func activeProducers(log *storage.Log) []kmsg.DescribeProducersResponseTopicPartitionActiveProducer {
	producers := log.Producers().All()
	slices.SortFunc(producers, func(a, b storage.ProducerInfo) int { return cmp.Compare(a.ProducerID, b.ProducerID) })
	all := make([]kmsg.DescribeProducersResponseTopicPartitionActiveProducer, 0, len(producers))
	for _, p := range producers {
		a := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		a.ProducerID, a.ProducerEpoch = p.ProducerID, int32(p.ProducerEpoch)
		a.LastSequence, a.LastTimestamp = p.LastSequence, p.LastTimestamp
		a.CoordinatorEpoch, a.CurrentTxnStartOffset = p.CoordinatorEpoch, int64(p.CurrentTxnStart)
		all = append(all, a)
	}
	return all
}
