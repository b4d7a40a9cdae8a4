package simulation

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type topicPartition struct {
	topic     string
	partition int32
}

func (tp topicPartition) compare(other topicPartition) int {
	return cmp.Or(cmp.Compare(tp.topic, other.topic), cmp.Compare(tp.partition, other.partition))
}

func (c *cluster) createPartitioned(topic string, partitions int32) error {
	req := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: topic, NumPartitions: partitions, ReplicationFactor: 3, Configs: c.topicConfigs()},
	}}
	resp, err := req.RequestWith(c.t.Context(), c.anyBroker())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (c *cluster) addPartitions(topic string, total int32) error {
	req := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: total}}}
	resp, err := req.RequestWith(c.t.Context(), c.anyBroker())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (c *cluster) partitionsOf(topics ...string) (all []topicPartition) {
	img := c.image()
	for _, name := range topics {
		if t := img.Topic(name); t != nil {
			for i := range t.Partitions {
				all = append(all, topicPartition{name, int32(i)})
			}
		}
	}
	return all
}

func (c *cluster) leaderOf(tp topicPartition) int32 {
	if t := c.image().Topic(tp.topic); t != nil && int(tp.partition) < len(t.Partitions) {
		return t.Partitions[tp.partition].Leader
	}
	return -1
}

func (c *cluster) produceTo(tp topicPartition, p producer, text string) error {
	p.partition = tp.partition
	return errorOf(c.produce(c.leaderOf(tp), tp.topic, p, text))
}

func (c *cluster) fetchFrom(tp topicPartition, offset int64) (*kmsg.FetchResponseTopicPartition, error) {
	return c.fetch(c.leaderOf(tp), tp.topic, offset, func(req *kmsg.FetchRequest) { req.Topics[0].Partitions[0].Partition = tp.partition })
}

func appendPartitions(all []topicPartition, topic string, partitions []int32) []topicPartition {
	for _, partition := range partitions {
		all = append(all, topicPartition{topic, partition})
	}
	return all
}

func byTopic(all []topicPartition) map[string][]int32 {
	partitions := map[string][]int32{}
	for _, tp := range all {
		partitions[tp.topic] = append(partitions[tp.topic], tp.partition)
	}
	return partitions
}
