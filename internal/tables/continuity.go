package tables

import (
	"context"
	"fmt"

	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/transfer"
)

// This file tells whether a log is still the one that a table has read, where its offsets do not. keeps I4

func markOf(r logs.Record) mark {
	return mark{End: int64(r.Offset) + 1, Epoch: r.LeaderEpoch, Timestamp: r.Timestamp, Bytes: len(r.Key) + len(r.Value)}
}

// fits reports whether the table has seen a record from its last row on, but below Next.
func (p *position) fits(r logs.Record) bool {
	if int64(r.Offset) >= p.Last.End {
		return r.Outcome != logs.Committed
	}
	found := markOf(r)
	found.Epoch = p.Last.Epoch
	return r.Outcome == logs.Committed && found == p.Last
}

func (t *table) noteTruncation(format string, args ...any) error {
	t.state.Truncated = fmt.Sprintf(format, args...)
	return t.state.checkIdentity(nil)
}

// checkEpoch finds a truncation after which compaction has removed the record at the offset of the last row.
func (t *table) checkEpoch(ctx context.Context, l transfer.Log, last mark, logStart int64) error {
	if last.End <= logStart || last.Epoch < 0 || last.Epoch >= l.Epoch {
		return nil
	}
	end, err := t.Cluster.EndOfEpoch(ctx, l, last.Epoch)
	if err == nil && end >= 0 && end < last.End {
		return t.noteTruncation("%s was truncated to offset %d", l, end)
	}
	return err
}

// accept moves the table past a gap. It gives it another topic of its name if that has the table's last records at the same offsets.
func (t *table) accept(ctx context.Context, found *topic) error {
	s := &t.state
	if s.Truncated != "" {
		return nil
	}
	if s.checkIdentity(found) != nil {
		if err := t.compareLastRecords(ctx, found); err != nil {
			return err
		}
		s.ClusterID, s.TopicID = found.clusterID, found.id
		for i := range s.Partitions {
			s.Partitions[i].Last.Epoch = -1
		}
	}
	s.skipToStarts(found)
	return nil
}

func (t *table) compareLastRecords(ctx context.Context, found *topic) error {
	const differs = "the topic does not continue the table: %s. " + startAnew
	if len(found.logs) < len(t.state.Partitions) {
		return stoppedf(differs, "it has fewer partitions")
	}
	same := 0
	f := fetcher{cluster: t.Cluster, visit: func(partition int32, r logs.Record) error {
		if !t.state.Partitions[partition].fits(r) {
			return stoppedf(differs, fmt.Sprintf("partition %d has another record at offset %d", partition, r.Offset))
		}
		same++
		return nil
	}}
	for i, p := range t.state.Partitions {
		if p.Next > found.ends[i] {
			return stoppedf(differs, fmt.Sprintf("partition %d ends at offset %d, and the table at %d", i, found.ends[i], p.Next))
		}
		if p.Last.End > found.starts[i] {
			f.add(found.logs[i], p.Last.End-1, p.Last.End)
		}
	}
	if err := f.read(ctx, nil); err != nil {
		return err
	}
	if same == 0 && t.state.Started {
		return stoppedf(differs, "it has none of the table's last records")
	}
	return nil
}
