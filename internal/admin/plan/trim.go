package plan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
)

// A Trim is the plan to delete the oldest records of some partitions of a topic.
type Trim struct {
	Topic      string `json:"topic"`
	Partitions []Cut  `json:"partitions"`

	topicID [16]byte
}

// A Cut is what a Trim does to one partition.
type Cut struct {
	Partition int32 `json:"partition"`
	Start     int64 `json:"startOffset"`
	NewStart  int64 `json:"newStartOffset"`
	End       int64 `json:"endOffset"`
	// Deleted and Kept count offsets. Compaction and transaction markers make them upper bounds for records.
	Deleted int64 `json:"deleted"`
	Kept    int64 `json:"kept"`
}

// MakeTrim plans to raise the log start of each partition in newStarts. It fails unless all their leaders answer.
func MakeTrim(ctx context.Context, a *client.Admin, topic string, newStarts map[int32]int64) (*Trim, error) {
	var partitions []client.TopicPartition
	for _, n := range slices.Sorted(maps.Keys(newStarts)) {
		partitions = append(partitions, client.TopicPartition{Topic: topic, Partition: n})
	}
	logs, err := readLogs(ctx, a, partitions)
	if err != nil {
		return nil, err
	}
	t := &Trim{Topic: topic, Partitions: []Cut{}}
	for i, log := range logs {
		cut := Cut{Partition: partitions[i].Partition, Start: log.start, NewStart: newStarts[partitions[i].Partition], End: log.end}
		cut.Deleted, cut.Kept = max(cut.NewStart-cut.Start, 0), max(cut.End-max(cut.NewStart, cut.Start), 0)
		t.Partitions, t.topicID = append(t.Partitions, cut), log.topicID
	}
	return t, nil
}

// Totals counts offsets.
func (t *Trim) Totals() (deleted, kept int64) {
	for _, cut := range t.Partitions {
		deleted, kept = deleted+cut.Deleted, kept+cut.Kept
	}
	return deleted, kept
}

// Amount is a phrase such as "up to 3 records".
func (t *Trim) Amount() string {
	deleted, kept := t.Totals()
	if kept == 0 {
		return fmt.Sprintf("all records (up to %d) in %s", deleted, units.Count(int64(len(t.Partitions)), "partition"))
	}
	return "up to " + units.Count(deleted, "record")
}

// Preview holds while the topic is the same, because records that are written later lie beyond the new starts.
func (t *Trim) Preview() *Preview {
	p := &Preview{}
	p.Of(t.topicID)
	for _, cut := range t.Partitions {
		p.Same(cut.Partition, cut.NewStart)
		if cut.NewStart > cut.End {
			const format = "offset %d is beyond the end of partition %d, which is %d"
			p.Obstacle = cmp.Or(p.Obstacle, fmt.Sprintf(format, cut.NewStart, cut.Partition, cut.End))
		}
	}
	deleted, _ := t.Totals()
	if p.AtMost(deleted); deleted > 0 && p.Obstacle == "" {
		p.Sayf(Loss, "This deletes %s of %s, on every replica. It cannot be undone.", t.Amount(), t.Topic)
	}
	return p
}

// A log is a partition as its leader has it.
type log struct {
	topicID    [16]byte
	start, end int64
}

// readLogs returns the log of each partition, in their order.
func readLogs(ctx context.Context, a *client.Admin, partitions []client.TopicPartition) ([]log, error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	topics, err := newReader(Cluster{Admin: a}).topics(ctx, client.TopicsOf(partitions))
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		if err := client.BrokerError(topics[p.Topic].ErrorCode, nil); err != nil {
			return nil, fmt.Errorf("topic %s: %w", p.Topic, client.Needs(err, "Describe on topic "+p.Topic))
		}
	}
	starts, err := a.Bounds(ctx, partitions, client.LogStart, nil)
	if err != nil {
		return nil, err
	}
	ends, err := a.Bounds(ctx, partitions, client.HighWatermark, nil)
	if err != nil {
		return nil, err
	}
	logs := make([]log, len(partitions))
	for i, p := range partitions {
		logs[i] = log{topics[p.Topic].TopicID, starts[i], ends[i]}
	}
	return logs, nil
}
