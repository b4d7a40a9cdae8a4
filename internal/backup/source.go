package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// A sourceTopic is a topic that is being backed up, as one round sees it.
type sourceTopic struct {
	*Topic
	id        [16]byte
	compacted bool
	effective map[string]string // if not nil, it gets all configs, defaults included
}

// hasID is false for the topics of a Kafka release without topic ids.
func (t *sourceTopic) hasID() bool { return t.id != [16]byte{} }

// readConfigs sets the configs of each topic.
func readConfigs(ctx context.Context, c *Cluster, topics map[string]*sourceTopic) error {
	return c.ReadConfigs(ctx, slices.Sorted(maps.Keys(topics)), func(name string, configs transfer.TopicConfigs) {
		t := topics[name]
		t.Configs, t.compacted = configs.Defining, configs.Compacted()
		if t.effective != nil {
			t.effective = configs.Effective
		}
	})
}

// A source is a partition that is being backed up, as one round sees it.
type source struct {
	*Partition
	topic       *sourceTopic
	number      int32
	leader      string
	epoch       int32
	cut         int64               // the offset up to which the round copies
	recheckLast bool                // the next fetch reads the last copied batch again, to check that the log is the same
	revision    private.LogRevision // the log's revision when the round began
}

func (s *source) String() string { return fmt.Sprintf("%s-%d", s.topic.Name, s.number) }

// A leader is a broker and the partitions that it leads, ordered by topic.
type leader struct {
	address string
	sources []*source
}

func (s *source) log() transfer.Log {
	partition := client.TopicPartition{Topic: s.topic.Name, Partition: s.number}
	return transfer.Log{TopicPartition: partition, TopicID: s.topic.id, Leader: s.leader, Epoch: s.epoch}
}

// logsOf returns the logs of all leaders.
func logsOf(leaders []leader) (logs []transfer.Log) {
	for _, l := range leaders {
		for _, s := range l.sources {
			logs = append(logs, s.log())
		}
	}
	return logs
}
