package tiered

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A trimmedLog is a partition of the remote metadata, whose calls fail, are overtaken, and meet an old high watermark.
type trimmedLog struct {
	*testing.T
	r          *rand.Rand
	batches    []record.Batch
	start, end storage.Offset
	uploads    int
	model      *catalog                    // sees no snapshot
	states     map[storage.Offset][]string // of the model, at the end of each batch
	happened   map[string]bool
}

func (l *trimmedLog) chance(what string, oneIn int) bool {
	hit := l.r.IntN(oneIn) == 0
	l.happened[what] = l.happened[what] || hit
	return hit
}

func (l *trimmedLog) commit(b record.Batch, state []string) storage.Offset {
	b.SetBaseOffset(l.end)
	l.batches, l.end = append(l.batches, b), b.LastOffset()+1
	l.states[l.end] = state
	return l.end
}

func (l *trimmedLog) append(_ context.Context, b record.Batch) (storage.Offset, error) {
	b.SetBaseOffset(l.end)
	must(l, l.model.replay(b))
	return l.commit(b, describe(l.model)), nil
}

func (l *trimmedLog) appendAt(_ context.Context, offset storage.Offset, batches ...record.Batch) (storage.Offset, error) {
	for _, b := range batches {
		if l.chance("a snapshot is overtaken", 60) {
			l.change()
		}
		if offset != l.end {
			return 0, &storage.UnexpectedOffsetError{}
		}
		if offset = l.commit(b, l.states[l.end]); l.chance("a snapshot is interrupted", 60) {
			return 0, errCrashed
		}
	}
	return l.end, nil
}

func (*trimmedLog) mayTrim() bool { return true }

func (l *trimmedLog) deleteBelow(_ context.Context, offset storage.Offset) error {
	l.batches = slices.DeleteFunc(l.batches, func(b record.Batch) bool { return b.LastOffset() < offset })
	l.start = offset
	return nil
}

func (l *trimmedLog) bounds(context.Context) (start, end storage.Offset, _ error) {
	l.happened["a broker skips to a snapshot"] = true
	return l.start, l.end, nil
}

func (l *trimmedLog) read(_ context.Context, from storage.Offset) ([]byte, storage.Offset, error) {
	i := slices.IndexFunc(l.batches, func(b record.Batch) bool { return b.LastOffset() >= from })
	switch {
	case from < l.start:
		return nil, 0, kerr.OffsetOutOfRange
	case i < 0 || l.chance("the high watermark is old", 100):
		return nil, from, nil
	case l.chance("a read fails", 100):
		return nil, 0, errCrashed
	}
	return l.batches[i], l.end, nil
}

// change appends a random record, which may be one that the catalog ignores.
func (l *trimmedLog) change() {
	r, n := l.r, max(l.uploads-l.r.IntN(3), 0)
	id := func(n int) namedPartition {
		return namedPartition{TopicPartition: storage.TopicPartition{Topic: "t", Partition: int32(n % 2)}}
	}
	at := metadata.Offset(n + r.IntN(5))
	e := event{kind: updateRecord, partition: id(n), segment: remotelog.Segment{ID: [16]byte{byte(n)}}, state: int8(1 + r.IntN(3))}
	custom := [][]byte{locator{tieredAt: at}.encode(), untieredAt(at), []byte(onlyIfUnfinished), []byte(replacedByCopy)}
	e.segment.Locator = custom[r.IntN(len(custom))]
	w := snapshotWriter{}
	switch kind := r.IntN(100); {
	case kind == 0:
		w.add(record.Record{Key: fmt.Append(nil, tokenPrefix, l.end)})
	case kind < 3:
		w.add(erasedMark{fingerprint: "f", below: l.end}.record(e.partition))
	case kind < 14:
		l.uploads++
		e = event{kind: segmentRecord, partition: id(l.uploads), segment: remotelog.Segment{
			ID: [16]byte{byte(l.uploads)}, End: storage.Offset(1 + n + r.IntN(9)), Bytes: r.Int64N(99), MaxTimestamp: r.Int64(),
			Epochs: storage.EpochHistory{{Epoch: storage.Epoch(r.IntN(3))}}, Locator: locator{tieredAt: at}.encode(),
		}}
		fallthrough
	default:
		w.add(record.Record{Value: e.encode(1, w.now)})
	}
	must(l, w.err, storagetest.ErrOf(l.append(l.Context(), w.batches[0])))
}

func describe(c *catalog) []string {
	facts := []string{fmt.Sprint(c.start, c.tokens)}
	for id, p := range c.partitions {
		facts = append(facts, fmt.Sprint(id.Partition, p.deleted, p.tieredAt, p.erased))
		for _, s := range p.segments {
			facts = append(facts, fmt.Sprint(id.Partition, *s.Segment, s.state, s.abandoned, s.recordedAt))
		}
	}
	slices.Sort(facts)
	return facts
}

// Whatever a broker has missed, its catalog is that of a partition without snapshots (I10).
func TestSnapshotHistories(t *testing.T) {
	often := seeds.AtLeast(0.2)
	tally := seeds.NewTally(t, seeds.Bounds{
		"a snapshot is overtaken": often, "a snapshot is interrupted": often, "the high watermark is old": often, "a read fails": often,
		"a broker skips to a snapshot": seeds.AtLeast(0.4), "a catalog has missed records": often,
	})
	for _, seed := range (seeds.Plan{Default: 20, CI: 40, Long: 2000}).List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := &trimmedLog{T: t, r: rand.New(rand.NewPCG(seed, 0)), model: newCatalog(nil, 0), happened: map[string]bool{}}
			l.states = map[storage.Offset][]string{0: describe(l.model)}
			tolerate := func(err error) {
				if !errors.Is(err, errCrashed) && !errors.Is(err, errNewLeader) {
					must(t, err)
				}
			}
			brokers := make([]*catalog, 3)
			for range 300 {
				l.change()
				i := l.r.IntN(len(brokers))
				if brokers[i] == nil || l.r.IntN(10) == 0 {
					brokers[i] = newCatalog(l, int32(i))
				}
				c := brokers[i]
				tolerate(c.refresh(t.Context()))
				tolerate(c.trim(t.Context(), l))
				if l.chance("a catalog has missed records", 30) {
					clear(c.tokens)
					for _, p := range c.partitions {
						clear(p.segments)
					}
					tolerate(c.trim(t.Context(), l))
					brokers[i] = nil
				} else if got, want := describe(c), l.states[c.next]; !slices.Equal(got, want) {
					t.Fatalf("SAFETY: tiered I10: at offset %d a catalog has\n%q, want\n%q", c.next, got, want)
				}
			}
			tally.Add(l.happened)
		})
	}
}
