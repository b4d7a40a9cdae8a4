package dev

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/node/localcluster"
)

// The bodies of the routes by which a test creates topics, and looks at topics and groups.
type (
	newTopic struct {
		Topic             string            `json:"topic"`
		Partitions        int32             `json:"partitions" zero:"refused"` // by default num.partitions
		ReplicationFactor int16             `json:"replicationFactor"`         // 0: default.replication.factor
		Configs           map[string]string `json:"configs"`
	}
	recordsQuery struct {
		wait
		Topic string `json:"topic"`
		Count int    `json:"count"` // wait for at least this many
	}
	groupQuery struct {
		wait
		Group   string `json:"group"`
		Members *int   `json:"members"` // by default 1
	}
)

// recordList is the response with records. Their bytes are in base64, or null.
type (
	recordList struct {
		Records []storedRecord `json:"records"`
	}
	storedRecord struct {
		Partition int32          `json:"partition"`
		Offset    int64          `json:"offset"`
		Timestamp int64          `json:"timestamp"`
		Key       []byte         `json:"key"`
		Value     []byte         `json:"value"`
		Headers   []recordHeader `json:"headers"`
	}
	recordHeader struct {
		Key   string `json:"key"`
		Value []byte `json:"value"`
	}
)

func (c *control) createTopic(ctx context.Context, t newTopic) (any, error) {
	if t.Partitions < 0 {
		return nil, fmt.Errorf("topic %s: %d is not a number of partitions", t.Topic, t.Partitions)
	}
	topic := kmsg.CreateTopicsRequestTopic{
		Topic: t.Topic, NumPartitions: cmp.Or(t.Partitions, -1), ReplicationFactor: cmp.Or(t.ReplicationFactor, -1),
	}
	for key, value := range t.Configs {
		number := localcluster.WithoutUnit(key, value)
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &number})
	}
	return done{}, c.cluster.CreateTopic(ctx, topic)
}

func (c *control) leader(ctx context.Context, p partitionChoice) (any, error) {
	p = c.resolve(p)
	node, err := c.cluster.Leader(ctx, p.Topic, p.Partition)
	return moved{node}, err
}

func (c *control) records(ctx context.Context, q recordsQuery) (any, error) {
	records, err := c.cluster.Records(ctx, q.Topic, q.Count)
	list := recordList{make([]storedRecord, len(records))}
	for i, r := range records {
		list.Records[i] = storedRecord{r.Partition, r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, []recordHeader{}}
		for _, h := range r.Headers {
			list.Records[i].Headers = append(list.Records[i].Headers, recordHeader(h))
		}
	}
	return list, err
}

func (c *control) waitForGroup(ctx context.Context, q groupQuery) (any, error) {
	return done{}, c.cluster.WaitForGroup(ctx, q.Group, *cmp.Or(q.Members, new(1)))
}
