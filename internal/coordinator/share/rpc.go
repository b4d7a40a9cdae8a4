package share

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

// This file converts between Request and Result and the five Kafka RPCs that carry them.

// EncodeRequest returns the RPC for requests, which are of one group and not empty.
func EncodeRequest(op Op, requests []Request) kmsg.Request {
	switch op {
	case Initialize:
		m := &kmsg.InitializeShareGroupStateRequest{GroupID: requests[0].GroupID}
		for id, indexes := range byTopic(requests) {
			t := kmsg.InitializeShareGroupStateRequestTopic{TopicID: id}
			for _, i := range indexes {
				r := requests[i]
				t.Partitions = append(t.Partitions, kmsg.InitializeShareGroupStateRequestTopicPartition{
					Partition: r.Partition, StateEpoch: r.StateEpoch, StartOffset: r.StartOffset,
				})
			}
			m.Topics = append(m.Topics, t)
		}
		return m
	case Read:
		m := &kmsg.ReadShareGroupStateRequest{GroupID: requests[0].GroupID}
		for id, indexes := range byTopic(requests) {
			t := kmsg.ReadShareGroupStateRequestTopic{TopicID: id}
			for _, i := range indexes {
				r := requests[i]
				t.Partitions = append(t.Partitions, kmsg.ReadShareGroupStateRequestTopicPartition{
					Partition: r.Partition, LeaderEpoch: r.LeaderEpoch,
				})
			}
			m.Topics = append(m.Topics, t)
		}
		return m
	case Write:
		m := &kmsg.WriteShareGroupStateRequest{GroupID: requests[0].GroupID}
		for id, indexes := range byTopic(requests) {
			t := kmsg.WriteShareGroupStateRequestTopic{TopicID: id}
			for _, i := range indexes {
				r := requests[i]
				t.Partitions = append(t.Partitions, kmsg.WriteShareGroupStateRequestTopicPartition{
					Partition: r.Partition, StateEpoch: r.StateEpoch, LeaderEpoch: r.LeaderEpoch,
					StartOffset: r.StartOffset, DeliveryCompleteCount: r.Complete,
					StateBatches: encodeBatches[kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch](r.Batches),
				})
			}
			m.Topics = append(m.Topics, t)
		}
		return m
	case Delete:
		m := &kmsg.DeleteShareGroupStateRequest{GroupID: requests[0].GroupID}
		for id, indexes := range byTopic(requests) {
			t := kmsg.DeleteShareGroupStateRequestTopic{TopicID: id}
			for _, i := range indexes {
				r := requests[i]
				t.Partitions = append(t.Partitions, kmsg.DeleteShareGroupStateRequestTopicPartition{
					Partition: r.Partition,
				})
			}
			m.Topics = append(m.Topics, t)
		}
		return m
	case Summary:
		m := &kmsg.ReadShareGroupStateSummaryRequest{GroupID: requests[0].GroupID}
		for id, indexes := range byTopic(requests) {
			t := kmsg.ReadShareGroupStateSummaryRequestTopic{TopicID: id}
			for _, i := range indexes {
				r := requests[i]
				t.Partitions = append(t.Partitions, kmsg.ReadShareGroupStateSummaryRequestTopicPartition{
					Partition: r.Partition, LeaderEpoch: r.LeaderEpoch,
				})
			}
			m.Topics = append(m.Topics, t)
		}
		return m
	}
	panic("unknown share operation")
}

// DecodeRequest is the inverse of EncodeRequest.
func DecodeRequest(m kmsg.Request) (op Op, requests []Request) {
	switch m := m.(type) {
	case *kmsg.InitializeShareGroupStateRequest:
		op = Initialize
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				requests = append(requests, Request{
					Key{m.GroupID, t.TopicID, p.Partition}, State{StateEpoch: p.StateEpoch, StartOffset: p.StartOffset},
				})
			}
		}
	case *kmsg.ReadShareGroupStateRequest:
		op = Read
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				requests = append(requests, Request{Key{m.GroupID, t.TopicID, p.Partition}, State{LeaderEpoch: p.LeaderEpoch}})
			}
		}
	case *kmsg.WriteShareGroupStateRequest:
		op = Write
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				requests = append(requests, Request{Key{m.GroupID, t.TopicID, p.Partition}, State{
					StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch, StartOffset: p.StartOffset,
					Complete: p.DeliveryCompleteCount, Batches: decodeBatches(p.StateBatches),
				}})
			}
		}
	case *kmsg.DeleteShareGroupStateRequest:
		op = Delete
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				requests = append(requests, Request{Key{m.GroupID, t.TopicID, p.Partition}, State{}})
			}
		}
	case *kmsg.ReadShareGroupStateSummaryRequest:
		op = Summary
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				requests = append(requests, Request{Key{m.GroupID, t.TopicID, p.Partition}, State{LeaderEpoch: p.LeaderEpoch}})
			}
		}
	}
	return op, requests
}

// EncodeResponse fills m with the result of each request.
func EncodeResponse(m kmsg.Response, requests []Request, results []Result) {
	for id, indexes := range byTopic(requests) {
		switch m := m.(type) {
		case *kmsg.InitializeShareGroupStateResponse:
			t := kmsg.InitializeShareGroupStateResponseTopic{TopicID: id}
			for _, i := range indexes {
				r := results[i]
				t.Partitions = append(t.Partitions, kmsg.InitializeShareGroupStateResponseTopicPartition{
					Partition: requests[i].Partition, ErrorCode: r.Code, ErrorMessage: r.Message,
				})
			}
			m.Topics = append(m.Topics, t)
		case *kmsg.ReadShareGroupStateResponse:
			t := kmsg.ReadShareGroupStateResponseTopic{TopicID: id}
			for _, i := range indexes {
				r := results[i]
				t.Partitions = append(t.Partitions, kmsg.ReadShareGroupStateResponseTopicPartition{
					Partition: requests[i].Partition, ErrorCode: r.Code, ErrorMessage: r.Message,
					StateEpoch: r.StateEpoch, StartOffset: r.StartOffset,
					StateBatches: encodeBatches[kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch](r.Batches),
				})
			}
			m.Topics = append(m.Topics, t)
		case *kmsg.WriteShareGroupStateResponse:
			t := kmsg.WriteShareGroupStateResponseTopic{TopicID: id}
			for _, i := range indexes {
				r := results[i]
				t.Partitions = append(t.Partitions, kmsg.WriteShareGroupStateResponseTopicPartition{
					Partition: requests[i].Partition, ErrorCode: r.Code, ErrorMessage: r.Message,
				})
			}
			m.Topics = append(m.Topics, t)
		case *kmsg.DeleteShareGroupStateResponse:
			t := kmsg.DeleteShareGroupStateResponseTopic{TopicID: id}
			for _, i := range indexes {
				r := results[i]
				t.Partitions = append(t.Partitions, kmsg.DeleteShareGroupStateResponseTopicPartition{
					Partition: requests[i].Partition, ErrorCode: r.Code, ErrorMessage: r.Message,
				})
			}
			m.Topics = append(m.Topics, t)
		case *kmsg.ReadShareGroupStateSummaryResponse:
			t := kmsg.ReadShareGroupStateSummaryResponseTopic{TopicID: id}
			for _, i := range indexes {
				r := results[i]
				t.Partitions = append(t.Partitions, kmsg.ReadShareGroupStateSummaryResponseTopicPartition{
					Partition: requests[i].Partition, ErrorCode: r.Code, ErrorMessage: r.Message,
					StateEpoch: r.StateEpoch, LeaderEpoch: r.LeaderEpoch, StartOffset: r.StartOffset, DeliveryCompleteCount: r.Complete,
				})
			}
			m.Topics = append(m.Topics, t)
		}
	}
}

// DecodeResponse returns the results in the response to a group's request.
func DecodeResponse(group string, m kmsg.Response) map[Key]Result {
	results := map[Key]Result{}
	switch m := m.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				results[Key{group, t.TopicID, p.Partition}] = Result{State{}, p.ErrorCode, p.ErrorMessage}
			}
		}
	case *kmsg.ReadShareGroupStateResponse:
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				results[Key{group, t.TopicID, p.Partition}] = Result{State{
					StateEpoch: p.StateEpoch, StartOffset: p.StartOffset, Batches: decodeBatches(p.StateBatches),
				}, p.ErrorCode, p.ErrorMessage}
			}
		}
	case *kmsg.WriteShareGroupStateResponse:
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				results[Key{group, t.TopicID, p.Partition}] = Result{State{}, p.ErrorCode, p.ErrorMessage}
			}
		}
	case *kmsg.DeleteShareGroupStateResponse:
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				results[Key{group, t.TopicID, p.Partition}] = Result{State{}, p.ErrorCode, p.ErrorMessage}
			}
		}
	case *kmsg.ReadShareGroupStateSummaryResponse:
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				results[Key{group, t.TopicID, p.Partition}] = Result{State{
					StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch, StartOffset: p.StartOffset, Complete: p.DeliveryCompleteCount,
				}, p.ErrorCode, p.ErrorMessage}
			}
		}
	}
	return results
}

// byTopic returns the indexes of each topic's requests.
func byTopic(requests []Request) map[kmeta.UUID][]int {
	topics := map[kmeta.UUID][]int{}
	for i, r := range requests {
		topics[r.TopicID] = append(topics[r.TopicID], i)
	}
	return topics
}

type writtenBatch = kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch

type wireBatch interface {
	writtenBatch | kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch
}

func encodeBatches[W wireBatch](batches []Batch) (out []W) {
	for _, b := range batches {
		out = append(out, W{
			FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: b.DeliveryState,
			DeliveryCount: b.DeliveryCount,
		})
	}
	return out
}

func decodeBatches[W wireBatch](batches []W) (out []Batch) {
	for _, w := range batches {
		b := writtenBatch(w)
		out = append(out, Batch{
			FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: b.DeliveryState,
			DeliveryCount: b.DeliveryCount,
		})
	}
	return out
}
