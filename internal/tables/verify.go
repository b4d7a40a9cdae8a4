package tables

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables/columns"
	"github.com/quire-log/quire/internal/tables/datafile"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/transfer"
)

// problemsMax bounds the Problems of a Verdict.
const problemsMax = 20

// A Verdict is what Verify has found.
type Verdict struct {
	Rows int64
	// Compared counts the rows whose record the topic still has.
	Compared int64
	Lag      int64
	Problems []string
}

// A verifier goes through a table's row groups, and through its topic beside them.
type verifier struct {
	*Snapshot
	Verdict
	cluster *transfer.Cluster
	topic   *topic
	isOwn   bool // the topic is the table's, so it can be compared
	// isPartial means that only some rows are compared, so that a record may lack one.
	isPartial bool
	erased    *erasedkeys.Set

	next       []int64 // of each partition: the offsets below it are done
	erasedRows int64
}

func newVerifier(s *Snapshot, c *transfer.Cluster) *verifier {
	return &verifier{Snapshot: s, cluster: c, next: make([]int64, len(s.state.Partitions))}
}

// Verify reads every file of the table. It checks that each committed record has one row with its offset, timestamp and key, that no
// other row exists unless the topic may have deleted its record, and that no erased key is left.
func (s *Snapshot) Verify(ctx context.Context, c *transfer.Cluster) (Verdict, error) {
	v := newVerifier(s, c)
	if err := c.Retry(ctx, nil, func() error { return v.askCluster(ctx) }); err != nil {
		return v.Verdict, err
	}
	for _, f := range s.stored.Files() {
		if err := s.stored.CheckFile(ctx, f); err != nil {
			return v.Verdict, withRemedy(s.name, err)
		}
		if err := v.compareFile(ctx, f); err != nil {
			return v.Verdict, err
		}
	}
	rest := map[int32]*stretch{}
	for i, p := range s.state.Partitions {
		rest[int32(i)] = &stretch{end: p.Next}
	}
	if err := v.compare(ctx, rest); err != nil {
		return v.Verdict, err
	}
	if v.erasedRows > 0 {
		v.notef("it has %s of erased keys", units.Count(v.erasedRows, "row"))
	}
	err := s.stored.CheckHint(ctx)
	if errors.Is(err, iceberg.ErrOldHint) {
		v.notef("%v: run quire table run", err)
		return v.Verdict, nil
	}
	return v.Verdict, err
}

func (v *verifier) notef(format string, args ...any) {
	if len(v.Problems) < problemsMax {
		v.Problems = append(v.Problems, fmt.Sprintf(format, args...))
	}
}

func (v *verifier) askCluster(ctx context.Context) (err error) {
	if v.topic, err = describe(ctx, v.cluster, v.name); err != nil {
		return err
	}
	requests, err := requestsFor(ctx, v.cluster, &v.state, v.topic)
	if err != nil {
		return err
	}
	v.erased, v.Problems = erasedkeys.NewSet(requests...), v.problems(v.topic, requests)
	v.isOwn = v.state.isOf(v.topic) && len(v.topic.logs) >= len(v.next)
	if v.isOwn {
		v.Lag = v.state.lag(v.topic)
	}
	return nil
}

// A stretch is the next offsets of a partition, up to end, with their rows.
type stretch struct {
	rows []datafile.Place
	end  int64
}

func (v *verifier) compareFile(ctx context.Context, f iceberg.File) error {
	return eachGroup(ctx, v.stored, f, len(v.next), func(places []datafile.Place) error { return v.compareRows(ctx, places) })
}

func (v *verifier) compareRows(ctx context.Context, places []datafile.Place) error {
	stretches := map[int32]*stretch{}
	for _, p := range places {
		s := stretches[p.Partition]
		if s == nil {
			if v.isPartial {
				v.next[p.Partition] = p.Offset
			}
			s = &stretch{end: v.next[p.Partition]}
			stretches[p.Partition] = s
		}
		v.Rows++
		switch {
		case p.Offset < s.end || p.Offset >= v.state.Partitions[p.Partition].Next:
			v.notef("the row at offset %d of partition %d is there twice, or out of order", p.Offset, p.Partition)
		case erases(ctx, v.erased, p):
			v.erasedRows++
		default:
			s.rows, s.end = append(s.rows, p), p.Offset+1
		}
	}
	return v.compare(ctx, stretches)
}

// compare repeats its reading if a leader changes, or retention deletes the next records.
func (v *verifier) compare(ctx context.Context, stretches map[int32]*stretch) error {
	isRepeated := false
	err := v.cluster.Retry(ctx, nil, func() (err error) {
		if isRepeated {
			found, err := describe(ctx, v.cluster, v.name)
			if err != nil {
				return err
			}
			v.topic, v.isOwn = found, found.id == v.topic.id && len(found.logs) >= len(v.next)
		}
		isRepeated = true
		return v.read(ctx, stretches)
	})
	for partition, s := range stretches {
		v.next[partition] = s.end
	}
	return err
}

func (v *verifier) read(ctx context.Context, stretches map[int32]*stretch) error {
	if !v.isOwn {
		return nil
	}
	f := fetcher{cluster: v.cluster, visit: func(partition int32, r logs.Record) error {
		v.compareRecord(partition, r, stretches[partition])
		v.next[partition] = int64(r.Offset) + 1
		return nil
	}}
	for partition, s := range stretches {
		from := max(v.next[partition], v.state.Partitions[partition].Start, v.topic.starts[partition])
		s.rows = slices.DeleteFunc(s.rows, func(p datafile.Place) bool { return p.Offset < from })
		f.add(v.topic.logs[partition], from, min(s.end, v.topic.ends[partition]))
	}
	if err := f.read(ctx, nil); err != nil {
		return err
	}
	for _, s := range stretches {
		v.passRowsBelow(s, s.end)
	}
	return nil
}

// passRowsBelow goes past rows whose records the topic has not sent.
func (v *verifier) passRowsBelow(s *stretch, offset int64) {
	for ; len(s.rows) > 0 && s.rows[0].Offset < offset; s.rows = s.rows[1:] {
		if !v.state.Compacted && !v.topic.compacted && !v.isPartial {
			v.notef("the topic has no record for the row at offset %d of partition %d", s.rows[0].Offset, s.rows[0].Partition)
		}
	}
}

func (v *verifier) compareRecord(partition int32, r logs.Record, s *stretch) {
	offset := int64(r.Offset)
	v.passRowsBelow(s, offset)
	if len(s.rows) == 0 || s.rows[0].Offset > offset {
		at := erasedkeys.Position{Offset: r.Offset}
		// An erasure by a key's text can reach a row, and not its record, if quire erase lacks the registry.
		mayBeErased := v.erased.Erases(partition, at, r.Key) || (v.erased.Covers(partition, at) && !serde.IsText(r.Key))
		if r.Outcome == logs.Committed && !mayBeErased && !v.isPartial {
			v.notef("the record at offset %d of partition %d has no row", offset, partition)
		}
		return
	}
	row := s.rows[0]
	s.rows = s.rows[1:]
	v.Compared++
	hasKey := bytes.Equal(row.Key, r.Key) && (row.Key == nil) == (r.Key == nil)
	if r.Outcome != logs.Committed || !hasKey || row.Timestamp != columns.Timestamp(r.Record) {
		v.notef("the row at offset %d of partition %d is not that of the topic's record", offset, partition)
	}
}
