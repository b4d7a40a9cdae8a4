package logdir

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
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

// Each seed is a history of TestJournalHistories, in which loads make the logs change between the journal and rounds. The other steps
// then meet rounds that gather or run. It ends with a power cut at a random operation, and another during the recovery.
func TestRoundHistories(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("slow fsyncs on a fake clock need the tag invariants")
	}
	plan := seeds.Plan{Default: 2, CI: 8, Long: 200, Failed: []uint64{84}}
	const rounds, kept = "rounds", "rounds that beat the journal"
	tally := seeds.NewTally(t, seeds.Bounds{rounds: seeds.AtLeast(0.2), kept: seeds.AtLeast(0.09)})
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newRoundHistory(t, seed)
				for range 3 {
					h.load()
					for range 4 {
						h.step()
					}
				}
				h.fs.CrashAfter(1 + h.random.IntN(200))
				h.load()
				h.whileFailed = nil
				h.live(4)
				if err := h.recover(rand.New(rand.NewPCG(seed, 1))); err != nil {
					t.Errorf("SAFETY: %v\nsteps: %s", err, strings.Join(h.steps, ", "))
				}
				tally.Add(map[string]bool{rounds: strings.Contains(h.said(), "to=trying"), kept: strings.Contains(h.said(), "to=in-place")})
			})
		})
	}
}

type roundHistory struct {
	*promiseHistory
	journalDelay, segmentDelay atomic.Int64
}

func newRoundHistory(t *testing.T, seed uint64) *roundHistory {
	h := &roundHistory{promiseHistory: newPromiseHistory(t, seed)}
	h.config.SegmentBytes, h.o.JournalFileBytes, h.valueBytesMax = 100_000, 128<<10, 4*journal.SmallRoundBytes
	h.o.Log = slog.New(slog.NewTextHandler(h.world, &slog.HandlerOptions{Level: slog.LevelDebug}))
	slowSegments := h.wrap
	h.wrap = func(disk vfs.FS) vfs.FS {
		return storagetest.SlowSyncFS{FS: slowSegments(disk), OnlyIfWritten: true, Delay: func(name string) time.Duration {
			switch {
			case isJournalFile(name):
				return time.Duration(h.journalDelay.Load())
			case strings.HasSuffix(name, ".log"):
				return time.Duration(h.segmentDelay.Load())
			}
			return 0
		}}
	}
	h.manager.Abort()
	storagetest.Must(t, h.restart())
	return h
}

// load appends while the journal becomes slow, and leaves a last append on its way. It ends early at a power cut.
func (h *roundHistory) load() {
	const quickAppends, slowGroup = 4, 500 * time.Millisecond
	segmentDelay := []time.Duration{slowGroup / 5, slowGroup / 5, 2 * slowGroup}[h.random.IntN(3)]
	appends := 12 + h.random.IntN(12)
	h.steps = append(h.steps, fmt.Sprintf("%d appends with segment fsyncs of %v", appends, segmentDelay))
	h.slow.Store(false)
	h.journalDelay.Store(int64(time.Millisecond))
	defer h.journalDelay.Store(0)
	defer h.segmentDelay.Store(0)
	for n := range appends {
		if n == quickAppends {
			h.journalDelay.Store(int64(slowGroup))
			h.segmentDelay.Store(int64(segmentDelay))
		}
		tp := TopicPartition{Topic: "t", Partition: h.random.Int32N(2)}
		if err := h.append(tp, n < appends-1); err != nil {
			if _, crashed := h.fs.Stat("/a"); crashed == nil {
				h.t.Fatalf("after %v: %v", h.steps, err)
			}
			return
		}
	}
}

// append writes one or two batches, and creates the log if necessary.
func (h *roundHistory) append(tp TopicPartition, wait bool) error {
	if h.logs[tp] == nil {
		h.logs[tp] = &durableLog{}
		if _, err := h.manager.CreateLog(tp, topicIDOf("t")); err != nil {
			return err
		}
	}
	known, l := h.logs[tp], h.manager.Log(tp)
	for range 1 + h.random.IntN(2) {
		batch := h.nextBatch(known)
		batch.SetBaseOffset(0)
		if _, err := l.Append(batch, storage.AppendOptions{}); err != nil {
			return err
		}
	}
	if !wait {
		return nil
	}
	err := l.MakeDurable()
	if err == nil {
		known.safe = l.EndOffset()
	}
	return err
}
