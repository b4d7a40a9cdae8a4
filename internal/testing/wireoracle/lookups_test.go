package wireoracle

import "github.com/twmb/franz-go/pkg/kmsg"

func (h *history) listOffsets() {
	p := h.anyTarget()
	timestamp := -h.Int64N(8) // 0, each special value, and an unknown one
	if h.oneIn(2) {
		timestamp = h.clock + 500 - h.Int64N(pick[int64](h, 3000, 20_000))
	}
	asked := []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.index, CurrentLeaderEpoch: h.anyEpoch(p), Timestamp: timestamp}}
	if h.oneIn(40) {
		asked = append(asked, asked[0])
	}
	r := both[*kmsg.ListOffsetsResponse](h, h.mostlyLeader(p, 8), same(&kmsg.ListOffsetsRequest{
		Version: h.version(kmsg.ListOffsets, 1, 11), ReplicaID: pick[int32](h, -1, -1, -1, -1, -2, p.follower()),
		IsolationLevel: pick[int8](h, 0, readCommitted), TimeoutMillis: longWaitMillis,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: p.topic, Partitions: asked}},
	})).Topics[0].Partitions[0]
	h.note("an offset of an earlier epoch, found by time", timestamp > 0 && r.LeaderEpoch >= 0 && r.LeaderEpoch < p.epoch)
}

func (h *history) offsetForLeaderEpoch() {
	p := h.anyTarget()
	r := both[*kmsg.OffsetForLeaderEpochResponse](h, h.mostlyLeader(p, 8), same(&kmsg.OffsetForLeaderEpochRequest{
		Version: h.version(kmsg.OffsetForLeaderEpoch, 2, 4), ReplicaID: pick(h, -1, -1, -2, p.follower()),
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: p.topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
			{Partition: p.index, CurrentLeaderEpoch: h.anyEpoch(p), LeaderEpoch: h.Int32N(p.epoch+3) - 1},
		}}},
	})).Topics[0].Partitions[0]
	h.note("the end of an earlier epoch", r.EndOffset >= 0 && r.EndOffset < p.end)
}

func (h *history) describeProducers() {
	p := h.anyTarget()
	both[*kmsg.DescribeProducersResponse](h, h.mostlyLeader(p, 3), same(&kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: p.topic, Partitions: []int32{p.index}}},
	}))
}
