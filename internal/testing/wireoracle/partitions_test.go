package wireoracle

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A partition has a replica on each broker.
type partition struct {
	topic      string
	index      int32
	leader     int32
	epoch      int32
	epochStart int64 // the end offset at the last election
	offsets
	compacted bool
	changed   bool // since the replicas last agreed on the offsets
}

type offsets struct{ start, stable, end int64 }

const unknownTopic = "unknown"

func (p *partition) follower() int32 { return 3 - p.leader }

func partitionPath(topic string, index int32) string { return fmt.Sprint("/", topic, "/", index) }

func (h *history) partitionOf(f field) *partition {
	for _, p := range h.partitions {
		if strings.HasPrefix(f.of+"/", partitionPath(p.topic, p.index)+"/") {
			return p
		}
	}
	return nil
}

// anyPartition prefers the first partitions, so that their sizes are skewed.
func (h *history) anyPartition() *partition {
	return h.partitions[min(h.IntN(len(h.partitions)), h.IntN(len(h.partitions)))]
}

// anyTarget is anyPartition, or at times one that does not exist.
func (h *history) anyTarget() *partition {
	if h.oneIn(30) {
		return &partition{topic: pick(h, unknownTopic, h.partitions[0].topic), index: 99, leader: 1}
	}
	return h.anyPartition()
}

func (h *history) anyOffset(p *partition) int64 { return p.start + h.Int64N(p.end-p.start+1) }

// anyEpoch is a current leader epoch as a client may send it.
func (h *history) anyEpoch(p *partition) int32 {
	if h.oneIn(10) {
		return p.epoch + pick[int32](h, -1, 1)
	}
	return pick(h, -1, p.epoch)
}

// mostlyLeader returns the follower once in so many times.
func (h *history) mostlyLeader(p *partition, times int) int32 {
	if h.oneIn(times) {
		return p.follower()
	}
	return p.leader
}

// createTopic adds partitions to the history. Each config has the form NAME=VALUE.
func (h *history) createTopic(count int32, configs ...string) (created []*partition) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: h.newName("topic"), NumPartitions: -1, ReplicationFactor: -1}
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	for i := range count {
		p := &partition{topic: topic.Topic, index: i, leader: pick[int32](h, 1, 1, 2)}
		created = append(created, p)
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: i, Replicas: []int32{p.leader, p.follower()}})
	}
	kafka, quire := h.mustSucceed(&kmsg.CreateTopicsRequest{
		Version: 7, TimeoutMillis: longWaitMillis, Topics: []kmsg.CreateTopicsRequestTopic{topic},
	})
	h.kafka.topicIDs[topic.Topic] = responseOf[*kmsg.CreateTopicsResponse](kafka).Topics[0].TopicID
	h.quire.topicIDs[topic.Topic] = responseOf[*kmsg.CreateTopicsResponse](quire).Topics[0].TopicID
	h.Cleanup(func() {
		h.mustSucceed(&kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{topic.Topic}, TimeoutMillis: longWaitMillis})
	})
	for _, p := range created {
		h.awaitLeader(p)
	}
	h.partitions = append(h.partitions, created...)
	return created
}

// probe fetches at the last known end of a partition, in its current epoch.
func (h *history) probe(c *client, broker int32, p *partition, rack string) kmsg.FetchResponseTopicPartition {
	f := fetchOf(p, p.end)
	f.rack, f.maxBytes, f.positions[0].epoch = rack, 1, p.epoch
	return ask[*kmsg.FetchResponse](h, c, broker, f.build(c)).Topics[0].Partitions[0]
}

// awaitLeader returns when all brokers know the leader epoch, and the follower has fetched in it. keeps I1
func (h *history) awaitLeader(p *partition) {
	metadata := &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &p.topic}}}
	isCurrent := func(m kmsg.MetadataResponseTopicPartition) bool {
		return m.Partition == p.index && m.Leader == p.leader && m.LeaderEpoch == p.epoch
	}
	h.awaitEverywhere(fmt.Sprintf("the leader of %+v", *p), func(c *client, broker int32) (any, bool) {
		if t := ask[*kmsg.MetadataResponse](h, c, broker, metadata).Topics[0]; !slices.ContainsFunc(t.Partitions, isCurrent) {
			return t, false
		}
		r := h.probe(c, broker, p, rackOf(p.follower()))
		return r, r.ErrorCode == 0 && (broker != p.leader || r.PreferredReadReplica == p.follower())
	})
}

// settle returns when all four replicas of each partition have the same offsets. keeps I1
func (h *history) settle() {
	for _, p := range h.partitions {
		if !p.changed {
			continue
		}
		h.await(fmt.Sprintf("equal offsets of %+v in Kafka's replicas and Quire's", *p), func() (any, bool) {
			var all []offsets
			for _, c := range h.clients() {
				for _, broker := range brokers {
					r := h.probe(c, broker, p, "")
					all = append(all, offsets{r.LogStartOffset, r.LastStableOffset, r.HighWatermark})
					if r.ErrorCode != 0 || all[len(all)-1] != all[0] {
						return all, false
					}
				}
			}
			p.offsets, p.changed = all[0], false
			return all, true
		})
	}
}

// moveLeader makes the follower the preferred replica, and elects it.
func (h *history) moveLeader(p *partition) {
	h.settle()
	reordered := []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: p.index, Replicas: []int32{p.follower(), p.leader}}}
	h.mustSucceed(&kmsg.AlterPartitionAssignmentsRequest{
		TimeoutMillis: longWaitMillis,
		Topics:        []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: p.topic, Partitions: reordered}},
	})
	h.mustSucceed(&kmsg.ElectLeadersRequest{
		Version: 2, TimeoutMillis: longWaitMillis, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: p.topic, Partitions: []int32{p.index}}},
	})
	p.leader, p.changed = p.follower(), true
	p.epoch++
	p.epochStart = p.end
	h.awaitLeader(p)
}

func (h *history) deleteRecords() {
	h.settle()
	p := h.anyTarget()
	offset := pick(h, -1, -2, 0, p.end+50, h.anyOffset(p), h.anyOffset(p)/2, h.anyOffset(p)/2, h.anyOffset(p)/2)
	if offset < p.end { // inside a batch above it, the clusters would differ in the last stable offset
		offset = min(offset, p.stable)
	}
	r := both[*kmsg.DeleteRecordsResponse](h, h.mostlyLeader(p, 10), same(&kmsg.DeleteRecordsRequest{
		Version: h.version(kmsg.DeleteRecords, 0, 2), TimeoutMillis: longWaitMillis,
		Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: p.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.index, Offset: offset}}},
		},
	}))
	h.note("deleted records", r.Topics[0].Partitions[0].LowWatermark > p.start)
	p.changed = true
	h.settle()
}
