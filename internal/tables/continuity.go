package tables

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

// This file tells whether a log is still the one that a table has read. keeps I4

func markOf(r logs.Record) mark {
	return mark{End: int64(r.Offset) + 1, Epoch: r.LeaderEpoch, Timestamp: r.Timestamp, Bytes: len(r.Key) + len(r.Value)}
}

// A difference is a place at which a log is not the one that the table has read.
type difference struct{ text string }

func (d *difference) Error() string { return d.text }

func differsf(format string, args ...any) error { return &difference{fmt.Sprintf(format, args...)} }

// check takes a record from the last row on, but below Next. It returns a difference unless the table has seen it.
func (p *position) check(partition int32, r logs.Record) error {
	isLastRow, found := int64(r.Offset) < p.Last.End, markOf(r)
	found.Epoch = p.Last.Epoch
	if isLastRow != (r.Outcome == logs.Committed) || (isLastRow && found != p.Last) {
		return differsf("partition %d has another record at offset %d", partition, r.Offset)
	}
	return nil
}

// checkEpoch finds a truncation after which compaction has removed the record at the offset of the last row.
func (t *table) checkEpoch(ctx context.Context, l transfer.Log, last mark, logStart int64) error {
	if last.End <= logStart || last.Epoch < 0 || last.Epoch >= l.Epoch {
		return nil
	}
	end, err := t.Cluster.EndOfEpoch(ctx, l, last.Epoch)
	if err == nil && end >= 0 && end < last.End {
		return differsf("partition %d has other records from offset %d on", l.Partition, end)
	}
	return err
}

// checkEnds returns a difference if a log is shorter than the table.
func (s *state) checkEnds(ends []int64) error {
	for i, p := range s.Partitions {
		if i >= len(ends) {
			return differsf("it lacks partition %d", i)
		}
		if p.Next > ends[i] {
			return differsf("partition %d ends at offset %d, and the table at %d", i, ends[i], p.Next)
		}
	}
	return nil
}

// noteTruncation takes a difference of the table's own topic into the state, and returns any other error.
func (s *state) noteTruncation(err error) error {
	if d, differs := errors.AsType[*difference](err); differs {
		s.Truncated = d.text
		return nil
	}
	return err
}

// confirmEnds stores a truncation before the log can grow back. Only the high watermark is sure to stay ahead of the table.
func (t *table) confirmEnds(ctx context.Context, found *topic) error {
	if !t.state.isOf(found) || t.state.checkEnds(found.ends) == nil {
		return nil
	}
	if len(found.logs) < len(t.state.Partitions) {
		return client.Transientf("a broker does not know all partitions")
	}
	ends, err := found.bounds(ctx, t.Cluster, client.HighWatermark)
	if err != nil {
		return err
	}
	shorter := t.state.checkEnds(ends)
	if shorter == nil {
		return client.Transientf("the last stable offset is below the table's")
	}
	t.state.Truncated = shorter.Error()
	return t.commit(ctx, iceberg.Change{})
}

// compareLastRecords returns how many partitions still have the record of their last row, or a difference.
func (t *table) compareLastRecords(ctx context.Context, found *topic) (same int, _ error) {
	if err := t.state.checkEnds(found.ends); err != nil {
		return 0, err
	}
	f := fetcher{cluster: t.Cluster, visit: func(partition int32, r logs.Record) error {
		same++
		return t.state.Partitions[partition].check(partition, r)
	}}
	for i, p := range t.state.Partitions {
		if t.state.isOf(found) {
			if err := t.checkEpoch(ctx, found.logs[i], p.Last, found.starts[i]); err != nil {
				return 0, err
			}
		}
		if p.Last.End > found.starts[i] {
			f.add(found.logs[i], p.Last.End-1, p.Last.End)
		}
	}
	err := f.read(ctx, nil)
	return same, err
}

// accept takes the remedy for what has stopped the table, if the user has asked for that.
func (t *table) accept(ctx context.Context, found *topic) error {
	if !t.accepts {
		return nil
	}
	dropped, err := t.remedy(ctx, found)
	if IsStopped(err) {
		t.problems = append(t.problems, err)
		return nil
	} else if err != nil {
		return err
	}
	err = t.commit(ctx, iceberg.Change{Removed: dropped})
	t.accepts, t.trustsRegistry = err != nil, t.state.Stop.Registry
	if err == nil {
		rows, _ := iceberg.Totals(dropped)
		t.done.Dropped += rows
	}
	return err
}

// remedy changes the state in memory so that the table can go on. If nothing else has stopped it, it returns the damaged files to drop.
func (t *table) remedy(ctx context.Context, found *topic) (dropped []iceberg.File, err error) {
	s := &t.state
	switch {
	case s.check(found) == nil && !s.Stop.Registry:
		dropped, err = t.damagedFiles(ctx)
	case found.exists && s.Truncated == "" && !s.isOf(found):
		err = t.adopt(ctx, found)
	}
	if d, differs := errors.AsType[*difference](err); differs {
		return nil, stoppedf("the topic does not continue the table: %s", d.text)
	} else if err != nil {
		return nil, err
	}
	if len(dropped) > 0 {
		s.forgetStarts()
	}
	if s.isOf(found) {
		s.skipToStarts(found)
	}
	return dropped, nil
}

func (t *table) damagedFiles(ctx context.Context) (damaged []iceberg.File, _ error) {
	for _, f := range t.stored.Files() {
		if err := t.stored.CheckFile(ctx, f); objectstore.Damaged(err) {
			damaged = append(damaged, f)
		} else if err != nil {
			return nil, err
		}
	}
	return damaged, nil
}

// adopt gives the table another topic of its name, if that has the table's last records at the same offsets.
func (t *table) adopt(ctx context.Context, found *topic) error {
	if err := t.checkSuccessor(ctx, found); err != nil {
		return err
	}
	s := &t.state
	s.FormerIDs = append(s.FormerIDs, s.TopicID)
	s.ClusterID, s.TopicID = found.clusterID, found.id
	for i := range s.Partitions {
		s.Partitions[i].Last.Epoch = -1
	}
	return nil
}

// checkSuccessor compares the rows of the newest file, if erasures or compaction have removed the last records.
func (t *table) checkSuccessor(ctx context.Context, found *topic) error {
	same, err := t.compareLastRecords(ctx, found)
	if err != nil || same > 0 || !slices.ContainsFunc(t.state.Partitions, func(p position) bool { return p.Last.End > 0 }) {
		return err
	}
	if files := t.stored.Files(); len(files) > 0 {
		v := newVerifier(&Snapshot{t.name, t.stored, t.state}, t.Cluster)
		v.topic, v.isOwn, v.isPartial = found, true, true
		if err := v.compareFile(ctx, files[len(files)-1]); err != nil {
			return err
		}
		if len(v.Problems) > 0 {
			return differsf("%s", v.Problems[0])
		}
		same = int(v.Compared)
	}
	if same == 0 {
		return differsf("it has none of the table's last records")
	}
	return nil
}
