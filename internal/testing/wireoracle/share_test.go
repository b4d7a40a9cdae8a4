package wireoracle

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The acknowledge types.
const (
	gap int8 = iota
	accept
	releaseRecord
	reject
	renew
)

type (
	acquired = kmsg.ShareFetchResponseTopicPartitionAcquiredRecord
	ack      = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
)

// newShareGroup must precede the creation of the group's topic. Kafka shows a config before it applies it,
// but applies it before any later change of the metadata.
func (h *history) newShareGroup(configs ...string) string {
	group := h.newName("group")
	for _, config := range append(configs, "share.auto.offset.reset=earliest") {
		h.configure(kmsg.ConfigResourceTypeGroupConfig, group, config)
	}
	return group
}

// subscribe returns when the group has share partitions for a topic.
func (h *history) subscribe(group, topic string) {
	for _, c := range h.clients() {
		beat := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: group, MemberID: clusterID, SubscribedTopicNames: []string{topic}}
		h.await("an assignment in "+c.name, func() (any, bool) {
			r := ask[*kmsg.ShareGroupHeartbeatResponse](h, c, groupCoordinator, beat)
			beat.MemberEpoch = r.MemberEpoch
			return r, r.Assignment != nil && len(r.Assignment.TopicPartitions) > 0
		})
	}
}

// A member is a share consumer with a session on one broker.
type member struct {
	group, id string
	broker    int32
	epochs    map[*client]int32 // of its next request
	held      []acquired
}

func (h *history) newMember(group string, broker int32) *member {
	return &member{group: group, id: h.newName("member"), broker: broker, epochs: map[*client]int32{}}
}

func (m *member) nextEpoch(c *client) int32 {
	m.epochs[c]++
	return m.epochs[c] - 1
}

// anyShareFetch draws the limits of a ShareFetch.
func (h *history) anyShareFetch() kmsg.ShareFetchRequest {
	return kmsg.ShareFetchRequest{
		Version: h.version(kmsg.ShareFetch, 1, 2), MaxWaitMillis: longWaitMillis, MinBytes: 1, MaxBytes: ampleBytes,
		MaxRecords: pick[int32](h, 1, 7, 50, 500), BatchSize: pick[int32](h, 1, 10, 500), ShareAcquireMode: pick[int8](h, 0, 1),
	}
}

// fetch completes the member's next ShareFetch, of partitions of one topic.
func (m *member) fetch(r kmsg.ShareFetchRequest, acks map[int32][]ack, partitions ...*partition) builder {
	return func(c *client) kmsg.Request {
		request, topic := r, kmsg.ShareFetchRequestTopic{TopicID: c.topicIDs[partitions[0].topic]}
		for _, p := range partitions {
			topic.Partitions = append(topic.Partitions,
				kmsg.ShareFetchRequestTopicPartition{Partition: p.index, AcknowledgementBatches: acks[p.index]})
		}
		request.GroupID, request.MemberID, request.ShareSessionEpoch = &m.group, &m.id, m.nextEpoch(c)
		request.Topics = []kmsg.ShareFetchRequestTopic{topic}
		return &request
	}
}

// acknowledge makes the member's next ShareAcknowledge.
func (m *member) acknowledge(version int16, p *partition, acks ...ack) builder {
	renews := false
	part := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: p.index}
	for _, a := range acks {
		part.AcknowledgementBatches = append(part.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch(a))
		renews = renews || slices.Contains(a.AcknowledgeTypes, renew)
	}
	return func(c *client) kmsg.Request {
		return &kmsg.ShareAcknowledgeRequest{
			Version: version, GroupID: &m.group, MemberID: &m.id, ShareSessionEpoch: m.nextEpoch(c), IsRenewAck: renews,
			Topics: []kmsg.ShareAcknowledgeRequestTopic{
				{TopicID: c.topicIDs[p.topic], Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{part}},
			},
		}
	}
}

func ackOf(r acquired, types ...int8) ack {
	return ack{FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: types}
}

// A delivery is one attempt to deliver a record.
type delivery struct {
	partition int32
	offset    int64
	attempt   int16
}

// drain reads a topic without open transactions as a share group, which releases every seventh record once.
// Each cluster must deliver what a consumer reads from Kafka. They may divide it into responses differently.
func (h *history) drain(group string, isolation int8, topic []*partition) {
	h.settle()
	h.subscribe(group, topic[0].topic)
	limits := h.anyShareFetch()
	limits.MaxRecords, limits.MaxBytes = pick[int32](h, 20, 50, 50, 500), pick[int32](h, 100_000, 1<<20, ampleBytes)
	for _, broker := range brokers {
		led := slices.DeleteFunc(slices.Clone(topic), func(p *partition) bool { return p.leader != broker })
		due := map[delivery]bool{}
		for _, p := range led {
			for _, offset := range h.readableOffsets(p, isolation) {
				due[delivery{p.index, offset, 1}] = true
			}
		}
		h.note("a share group read a backlog", len(due) > int(limits.MaxRecords))
		clients := h.clients()
		if isolation == readCommitted && slices.ContainsFunc(led, func(p *partition) bool { return p.start > 0 }) {
			clients = []*client{h.quire} // Kafka fails if the log starts inside an aborted batch
		}
		for _, c := range clients {
			h.drainBroker(c, h.newMember(group, broker), limits, led, maps.Clone(due))
		}
	}
}

func (h *history) readableOffsets(p *partition, isolation int8) (all []int64) {
	for next := p.start; next < p.end; {
		f := fetchOf(p, next)
		f.isolation = isolation
		r := both[*kmsg.FetchResponse](h, p.leader, f.build).Topics[0].Partitions[0]
		batches, _ := splitBatches(r.RecordBatches)
		if len(batches) == 0 {
			h.Fatalf("no batch at offset %d of %+v", next, *p)
		}
		aborted := abortedBatches(r)
		for _, b := range batches {
			for next = max(next, b.FirstOffset); next < b.end(); next++ {
				if !b.isControl() && !slices.Contains(aborted, b.FirstOffset) {
					all = append(all, next)
				}
			}
		}
	}
	return all
}

func (h *history) drainBroker(c *client, m *member, limits kmsg.ShareFetchRequest, led []*partition, due map[delivery]bool) {
	limits.MaxWaitMillis = 500
	acks := map[int32][]ack{}
	for len(due) > 0 {
		h.await("deliveries by "+c.name, func() (any, bool) {
			r := ask[*kmsg.ShareFetchResponse](h, c, m.broker, m.fetch(limits, acks, led...)(c))
			if len(h.flatten(c, r).errors()) > 0 {
				h.Fatalf("DIFFERENCE: %s answered a ShareFetch with %s", c.name, describe(r))
			}
			clear(acks)
			for _, t := range r.Topics {
				for _, p := range t.Partitions {
					if len(p.AcquiredRecords) > 0 {
						acks[p.Partition] = h.receive(c, p, due)
					}
				}
			}
			return fmt.Sprint(len(due), " are due"), len(acks) > 0
		})
	}
}

// receive takes a partition's deliveries from those that are due, and returns their acknowledgements.
func (h *history) receive(c *client, p kmsg.ShareFetchResponseTopicPartition, due map[delivery]bool) (acks []ack) {
	batches, _ := splitBatches(p.Records)
	for _, r := range p.AcquiredRecords {
		var types []int8
		for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
			d := delivery{p.Partition, offset, r.DeliveryCount}
			holds := func(b batch) bool { return !b.isControl() && b.FirstOffset <= offset && offset < b.end() }
			hasRecord := slices.ContainsFunc(batches, holds)
			switch {
			case hasRecord != due[d]:
				h.Fatalf("DIFFERENCE: %s acquired %+v: has a record %v, is due %v", c.name, d, hasRecord, due[d])
			case !hasRecord:
				types = append(types, gap)
			case offset%7 == 0 && d.attempt == 1:
				types = append(types, releaseRecord)
				due[delivery{p.Partition, offset, 2}] = true
			default:
				types = append(types, accept)
			}
			delete(due, d)
		}
		acks = append(acks, ackOf(r, types...))
	}
	return acks
}
