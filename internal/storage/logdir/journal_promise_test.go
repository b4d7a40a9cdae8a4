package logdir

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// Each seed is one life of durable logs on a disk whose segments are at times slow to fsync, so that the journal fills. Each promise is
// checked when it is made: a second Manager starts on what the disk has synced by then, and must find the records.
func TestJournalHistories(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("slow fsyncs on a fake clock need the tag invariants")
	}
	plan := seeds.Plan{Default: 3, CI: 80, Long: 300}
	const situation = "a full journal"
	tally := seeds.NewTally(t, seeds.Bounds{situation: seeds.AtLeast(0.35)})
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newPromiseHistory(t, seed)
				for range 40 {
					h.step()
				}
				tally.Add(map[string]bool{situation: h.filled})
			})
		})
	}
}

type promiseHistory struct {
	*durableLife
	slow   atomic.Bool // the fsyncs of segments take a second
	filled bool
}

func newPromiseHistory(t *testing.T, seed uint64) *promiseHistory {
	h := &promiseHistory{durableLife: newDurableLife(t, seed)}
	h.config.SegmentBytes <<= 9 * (seed % 2) // with room for large appends
	h.wrap = func(disk vfs.FS) vfs.FS {
		return storagetest.SlowSyncFS{FS: disk, Delay: func(name string) time.Duration {
			if h.slow.Load() && strings.HasSuffix(name, ".log") {
				return time.Second
			}
			return 0
		}}
	}
	h.whileFailed = h.checkPromises
	h.manager.Abort()
	storagetest.Must(t, h.restart())
	return h
}

func (h *promiseHistory) step() {
	tp := TopicPartition{Topic: "t", Partition: h.random.Int32N(2)}
	known, l := h.logs[tp], h.manager.Log(tp)
	switch n := h.random.IntN(16); {
	case n <= 1:
		h.slow.Store(!h.slow.Load())
		h.steps = append(h.steps, fmt.Sprint("slow segments: ", h.slow.Load()))
	case n <= 3 && known != nil:
		h.steps = append(h.steps, "burst "+tp.String())
		for range 30 {
			batch := h.nextBatch(known)
			batch.SetBaseOffset(0)
			storagetest.Must(h.t, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{})))
			synctest.Wait()
			known.safe = max(known.safe, l.SafeEnd()) // it can fall again
			h.filled = h.filled || h.manager.JournalStats()[h.manager.managed(tp).dir.path].Fill == 1
		}
	case n == 4 && known != nil && h.config.SegmentBytes > 2*journal.LargeRoundBytes:
		h.steps = append(h.steps, "copy a large batch "+tp.String())
		value := strings.Repeat("x", journal.LargeRoundBytes) + string(seeds.NthPayload(len(h.steps), 2000))
		batch := batchOf(value)
		batch.SetBaseOffset(l.EndOffset())
		known.values = append(known.values, value)
		storagetest.Must(h.t, storagetest.ErrOf(l.AppendAsFollower(batch)), l.MakeDurable())
		known.safe = l.EndOffset()
	default:
		storagetest.Must(h.t, h.durableLife.step())
	}
	h.checkPromises()
	synctest.Wait()
	h.failing.Store(false)
	h.checkPromises()
}

// checkPromises starts a Manager on what the disk has synced. Each log must reach its SafeEnd, and what MakeDurable has returned for.
func (h *promiseHistory) checkPromises() {
	for tp, known := range h.logs {
		if l := h.manager.Log(tp); l.Durable() {
			known.safe = max(known.safe, l.SafeEnd())
		}
	}
	o := h.o
	o.FS, o.Log = h.fs.Synced(), nil
	o.Events = func(e storage.Event) {
		if e.Kind == storage.EventJournalDamaged {
			h.t.Errorf("SAFETY: a power cut is reported as damage: %s", e.Cause)
		}
	}
	after, err := OpenManager(o)
	storagetest.Must(h.t, err)
	defer after.Abort()
	storagetest.Must(h.t, after.LoadLogs(context.Background(), h.owner, nil))
	for tp, known := range h.logs {
		if err := known.check(h.t, after.Log(tp)); err != nil {
			h.t.Fatalf("SAFETY: after a power cut now, %s: %v\nsteps: %s", tp, err, strings.Join(h.steps, ", "))
		}
	}
}
