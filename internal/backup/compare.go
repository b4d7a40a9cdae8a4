package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// An Outcome is the result of comparing a partition of a backup with the cluster.
type Outcome string

const (
	Equal     Outcome = "equal"     // the log has each record of the backup, or a later one of its key, and no others in that range
	Removed   Outcome = "removed"   // the log's records are equal, but some records or the topic were deleted since the backup
	Different Outcome = "different" // a restore would not give what the log has
	Unknown   Outcome = "unknown"   // the cluster did not answer
	Absent    Outcome = "absent"    // only the cluster has the partition or topic
)

// A Comparison is the verdict on one partition, or on a topic that is Absent.
type Comparison struct {
	Topic     string
	Partition int32 // -1 for a whole topic
	Outcome   Outcome
	Detail    string // empty if the verdict is Equal
	Records   int64  // the number of equal records, including transaction markers
	Replaced  int64  // the number of records that compaction has removed in favour of a later one with the same key
}

// Compare compares the records of a backup with the logs of its source, or of a cluster that it was restored into.
func (s Store) Compare(ctx context.Context, cluster *Cluster, m *Manifest, t Transfer) (all []Comparison, _ error) {
	c := &comparer{store: s, cluster: cluster, backup: m, transfer: t, limit: t.limiter(), unresponsive: map[string]bool{}}
	err := cluster.Retry(ctx, nil, func() (err error) {
		c.view, err = cluster.View(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	var done int64
	for _, topic := range m.Topics {
		for n := range max(len(topic.Partitions), c.livePartitions(topic)) {
			result := c.compareWithRetries(ctx, topic, int32(n))
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			result.Topic, result.Partition = topic.Name, int32(n)
			all = append(all, result)
			if n < len(topic.Partitions) {
				done += topic.Partitions[n].bytes()
			}
			t.report(done, m.Bytes())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.view.Topics)) {
		if m.topic(name) == nil && !transfer.IsInternal(name) && !c.view.Topics[name].IsInternal {
			all = append(all, Comparison{Topic: name, Partition: -1, Outcome: Absent})
		}
	}
	return all, nil
}

// A comparer holds the state of one call of Compare.
type comparer struct {
	store        Store
	cluster      *Cluster
	backup       *Manifest
	transfer     Transfer
	limit        *ratelimit.Limiter
	view         *client.View
	unresponsive map[string]bool // the addresses of leaders that did not answer, and are not asked again
	// gaveUp means that the comparison of a partition has failed. Later partitions get only one attempt,
	// so that the command waits for a broken cluster only once.
	gaveUp bool
}

// compareWithRetries compares one partition. If the comparison keeps failing, the verdict is Unknown.
func (c *comparer) compareWithRetries(ctx context.Context, t *Topic, number int32) (result Comparison) {
	unanswered := c.cluster.Unanswered()
	try := func() (err error) {
		result, err = c.comparePartition(ctx, t, number)
		if client.IsTransient(err) && !c.gaveUp {
			c.refreshIfPossible(ctx)
		}
		return err
	}
	var err error
	if c.gaveUp {
		err = try()
	} else {
		err = c.cluster.Retry(ctx, nil, try)
	}
	if err == nil {
		return result
	}
	c.gaveUp = true
	address, _, noLeader := c.view.Leader(t.Name, number)
	if noLeader == nil && c.cluster.Unanswered() != unanswered {
		c.unresponsive[address] = true
	}
	return Comparison{Outcome: Unknown, Detail: err.Error()}
}

// refreshIfPossible keeps the old metadata if no broker answers. The next attempt to compare then reports the failure.
func (c *comparer) refreshIfPossible(ctx context.Context) {
	if v, err := c.cluster.View(ctx); err == nil {
		c.view = v
	}
}

func comparisonOf(v Outcome, format string, args ...any) Comparison {
	return Comparison{Outcome: v, Detail: fmt.Sprintf(format, args...)}
}

// recreated reports whether the cluster is the backup's source, and has deleted and recreated topic t since the backup.
func (c *comparer) recreated(t *Topic) bool {
	return c.view.ClusterID == c.backup.ClusterID && kmeta.UUID(c.view.Topics[t.Name].TopicID).String() != t.ID
}

// livePartitions returns how many partitions a topic of the backup has in the cluster.
func (c *comparer) livePartitions(t *Topic) int {
	if c.view.Topics[t.Name] == nil || c.recreated(t) {
		return 0
	}
	return len(c.view.Topics[t.Name].Partitions)
}

func (c *comparer) comparePartition(ctx context.Context, t *Topic, number int32) (Comparison, error) {
	live := c.view.Topics[t.Name]
	switch {
	case live == nil:
		return comparisonOf(Removed, "the cluster has no such topic, or the client lacks Describe on it"), nil
	case c.recreated(t):
		return comparisonOf(Removed, "the topic was deleted, and the one with its name has another id"), nil
	case live.ErrorCode != 0:
		return Comparison{}, transfer.ResponseError(live.ErrorCode, nil, "describing topic %s", t.Name)
	case int(number) >= len(live.Partitions):
		return comparisonOf(Different, "the topic has no such partition"), nil
	}
	s := &source{topic: &sourceTopic{Topic: t, id: live.TopicID}, number: number}
	var err error
	s.leader, s.epoch, err = c.view.Leader(t.Name, number)
	if err != nil {
		return Comparison{}, err
	}
	if c.unresponsive[s.leader] {
		return Comparison{}, fmt.Errorf("its leader %s did not answer", s.leader)
	}
	start, err := c.cluster.ListOffset(ctx, s.log(), client.LogStart)
	if err != nil {
		return Comparison{}, err
	}
	end, err := c.cluster.ListOffset(ctx, s.log(), client.HighWatermark)
	if err != nil {
		return Comparison{}, err
	}
	if int(number) >= len(t.Partitions) {
		return c.absentPartition(ctx, s, start, end)
	}
	p := t.Partitions[number]
	switch {
	case end < p.End:
		return comparisonOf(Different, "the log ends at offset %d, and the backup at %d", end, p.End), nil
	case start < p.Start:
		return comparisonOf(Different, "the log starts at offset %d, and the backup at %d", start, p.Start), nil
	}
	backup := &transfer.RecordReader{From: start, Batches: c.batchesOf(p, start)}
	log := c.cluster.ReadLog(s.log(), start, end, c.limit)
	compacted := strings.Contains(t.Configs["cleanup.policy"], "compact")
	extendLog := func() (_ int64, err error) {
		log.End, err = c.cluster.ListOffset(ctx, s.log(), client.HighWatermark)
		return log.End, err
	}
	result, err := compareRecords(ctx, backup, &transfer.RecordReader{From: start, Batches: log.Next}, p.End, compacted, extendLog)
	logDeletedPrefix := start > p.Start && p.End > p.Start
	if logDeletedPrefix && result.Outcome != Different {
		if result.Detail != "" {
			result.Detail += ", and "
		}
		result.Outcome = Removed
		result.Detail += fmt.Sprintf("the log has deleted offsets %d to %d", p.Start, min(start, p.End)-1)
	}
	return result, err
}

// absentPartition returns the verdict on a partition that only the cluster has. A transaction marker's timestamp comes from a broker,
// unlike a record's. So a marker from before the backup's point proves that the partition existed then.
func (c *comparer) absentPartition(ctx context.Context, s *source, start, end int64) (Comparison, error) {
	log := c.cluster.ReadLog(s.log(), start, end, c.limit)
	for {
		e, err := log.Next(ctx)
		if err != nil {
			return Comparison{}, err
		}
		if e == nil || e.MaxTimestamp() > c.backup.Time.UnixMilli() {
			return comparisonOf(Absent, "the backup has no such partition"), nil
		}
		if e.Magic() == 2 && e.Batch().IsControl() {
			return comparisonOf(Different, "the backup lacks this partition, in which a transaction ended before the backup's point"), nil
		}
	}
}

// batchesOf returns a function that returns the next batch of a partition in the backup, or nil at its end.
func (c *comparer) batchesOf(p *Partition, from int64) func(context.Context) (record.Entry, error) {
	extents := slices.DeleteFunc(slices.Clone(p.Extents), func(e Extent) bool { return e.End <= from })
	var batches []byte
	return func(ctx context.Context) (_ record.Entry, err error) {
		if len(batches) == 0 {
			if len(extents) == 0 {
				return nil, nil
			}
			batches, err = c.store.extent(ctx, c.backup.Packs[extents[0].Pack], extents[0], c.limit)
			if err != nil {
				return nil, err
			}
			extents = extents[1:]
		}
		e, err := record.FirstEntry(batches)
		batches = batches[len(e):]
		return e, err
	}
}
