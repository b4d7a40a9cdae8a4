package inspect_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

type Offset = storage.Offset

const historyRetentionMs, historyStepMs = 100_000, 5000

// A history runs random steps on a leader and a follower, and compares them with a list of the records.
type history struct {
	*testing.T
	*rand.Rand
	cfg              storage.Config
	leader, follower *historyReplica
	records          []modelRecord // by offset
	committed        [2]Offset     // of the groups a and b
	aheadMs          int64         // bounds the timestamps that are far ahead
	open             int64         // the producer of the open transaction, or -1
}

type modelRecord struct {
	timestamp, appended int64
	time                int64 // from which it expires
}

type historyReplica struct {
	*storage.Log
	disk        *vfs.Mem
	diskFilling atomic.Bool
	overrides   []storage.Event
}

func secret(offset int) []byte { return fmt.Appendf(nil, "<record %d>", offset) }

func (h *history) start(r *historyReplica, logStart Offset, clean bool) *historyReplica {
	o := storagetest.Options(r.disk, h.cfg)
	o.DiskFilling = &r.diskFilling
	o.LogStart, o.Clean, o.Events = logStart, clean, func(e storage.Event) {
		if e.Kind == storage.EventHoldOverridden {
			r.overrides = append(r.overrides, e)
		}
	}
	var err error
	r.Log, err = storage.OpenLog(o)
	storagetest.Must(h, err)
	return r
}

// produce appends a batch whose timestamps are now, a little off, long expired, far ahead or missing.
func (h *history) produce() {
	now, b := time.Now().UnixMilli(), record.NewBuilder()
	if h.open < 0 && h.IntN(8) == 0 {
		h.open = int64(len(h.records))
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = h.open, 0, 0, record.AttrTransactional
	}
	first, undated, largest := len(h.records), h.IntN(12) == 0, int64(-1)
	for range 1 + h.IntN(4) {
		ms := now + []int64{0, 0, 0, 0, 0, -h.Int64N(30_000), -h.Int64N(300_000), h.Int64N(historyStepMs), h.Int64N(h.aheadMs)}[h.IntN(9)]
		if undated {
			ms = -1
		}
		b.Add(record.Record{Timestamp: ms, Value: secret(len(h.records))})
		h.records, largest = append(h.records, modelRecord{ms, now, ms}), max(largest, ms)
	}
	for i := first; i < len(h.records) && (undated || largest > now+historyStepMs); i++ {
		if r := &h.records[i]; undated || r.time > now {
			r.time = now
		}
	}
	batch, err := b.Batch(nil)
	storagetest.Must(h, err, storagetest.ErrOf(h.leader.Append(batch, storage.AppendOptions{})))
}

func (h *history) endTransaction() {
	if now := time.Now().UnixMilli(); h.open >= 0 {
		marker := record.AppendEndTxnMarker(nil, h.open, 0, h.IntN(2) == 0, 0, now)
		storagetest.Must(h, storagetest.ErrOf(h.leader.Append(marker, storage.AppendOptions{Origin: storage.FromCoordinator})))
		h.records, h.open = append(h.records, modelRecord{now, now, now}), -1
	}
}

// replicate lets the follower catch up, as package replica does.
func (h *history) replicate() {
	if start := h.leader.StartOffset(); start > h.follower.EndOffset() {
		storagetest.Must(h, h.follower.TruncateFullyAndStartAt(start))
	}
	for end := h.leader.EndOffset(); h.follower.EndOffset() < end; {
		d, err := h.leader.Read(h.follower.EndOffset(), storage.ReadOptions{Limit: end, MaxBytes: 1 << h.IntN(14), MinOneBatch: true})
		storagetest.Must(h, err)
		var batches bytes.Buffer
		storagetest.Must(h, storagetest.ErrOf(d.Regions[0].WriteTo(&batches)), storagetest.ErrOf(h.follower.AppendAsFollower(batches.Bytes())))
		d.Release()
	}
	storagetest.Must(h, storagetest.ErrOf(h.follower.DeleteRecords(h.leader.StartOffset())))
}

// retain runs a retention check, which must do what was explained before it (I2).
func (h *history) retain(r *historyReplica) {
	hw := r.EndOffset()
	report := inspect.Retention(r.Log, nil, h.cfg, hw, 0)
	storagetest.Must(h, r.ExpireRecords(hw))
	deleted, err := r.DeleteOldSegments(hw)
	storagetest.Must(h, err)
	synctest.Wait()
	explained := slices.IndexFunc(append(report.Segments, inspect.SegmentReport{}), func(s inspect.SegmentReport) bool { return s.DeletedBy == nil })
	if deleted != explained || report.Exact != nil && report.Exact.NextStart != r.StartOffset() {
		h.Fatalf("%d segments were deleted and the log starts at %d, but the report was %+v", deleted, r.StartOffset(), report)
	}
}

func (h *history) checkExact(r *historyReplica) {
	now, want := time.Now().UnixMilli(), r.StartOffset()
	for want < r.EndOffset() && now-h.records[want].time > historyRetentionMs {
		want++
	}
	if h.retain(r); r.StartOffset() != want {
		h.Fatalf("I21: at %d the log starts at %d, want %d of %+v", now, r.StartOffset(), want, h.records)
	}
	var files strings.Builder
	for _, name := range storagetest.FileNames(r.disk, r.Dir()) {
		files.WriteString(storagetest.Get(h.T, r.disk, r.Dir()+"/"+name))
	}
	for offset, m := range h.records {
		if now-m.appended > historyRetentionMs+2*historyStepMs && strings.Contains(files.String(), string(secret(offset))) {
			h.Fatalf("I22: at %d the files have offset %d, %+v: %+v", now, offset, m, r.Segments())
		}
	}
	storagetest.EachRecord(h.T, r.Log, func(got *record.Record) {
		if got.Timestamp != h.records[got.Offset].timestamp {
			h.Fatalf("offset %d has the timestamp %d, want %+v", got.Offset, got.Timestamp, h.records[got.Offset])
		}
	})
	if stable := r.LastStableOffset(r.EndOffset()); r == h.leader && h.open >= int64(r.StartOffset()) && stable != Offset(h.open) || stable < r.StartOffset() {
		h.Fatalf("the last stable offset is %d in a log from %d, with a transaction at %d", stable, r.StartOffset(), h.open)
	}
}

func (h *history) checkHold(r *historyReplica) {
	read, filling := Offset(-1), h.IntN(30) == 0
	r.diskFilling.Store(filling)
	rule := h.cfg.Floor.(hold.Rule)
	if rule.Offsets.Set(nil); r == h.leader {
		offsets := []hold.GroupOffset{{Group: "a", Committed: h.committed[0]}, {Group: "b", Committed: h.committed[1]}}
		if read = min(h.committed[0], h.committed[1]); h.IntN(5) == 0 {
			read, offsets = -1, offsets[1:]
		}
		rule.Offsets.Set(map[*storage.Log][]hold.GroupOffset{r.Log: offsets})
	}
	now, segments, after, start := time.Now().UnixMilli(), r.Segments(), r.Size(), r.StartOffset()
	want, lost := start, false
	for i, s := range segments {
		end := r.EndOffset()
		if i+1 < len(segments) {
			end = segments[i+1].BaseOffset
		}
		after -= s.Bytes
		age, unread := now-s.LargestTimestamp, end > max(read, start)
		capped := r == h.leader && (age > rule.MaxMs || after >= rule.MaxBytes)
		if end > start && (age <= historyRetentionMs || unread && !capped && !filling) {
			break
		}
		want, lost = max(want, end), lost || unread
	}
	r.overrides = nil
	if h.retain(r); r.StartOffset() != want || lost != (len(r.overrides) > 0) {
		h.Fatalf("I23: the log starts at %d with the events %v, want %d: read up to %d, at %d, %+v", r.StartOffset(), r.overrides, want, read, now, segments)
	}
}

func (h *history) step(check func(*historyReplica)) {
	r := []*historyReplica{h.leader, h.follower}[h.IntN(2)]
	switch h.IntN(16) {
	default:
		h.produce()
	case 0, 1, 2:
		time.Sleep(time.Duration(h.Int64N(1<<(10+h.IntN(8)))) * time.Millisecond)
	case 3, 4, 5:
		check(r)
	case 6:
		h.replicate()
	case 7:
		h.endTransaction()
	case 8:
		h.committed[h.IntN(2)] = h.leader.EndOffset() - Offset(h.IntN(min(len(h.records)+2, 40)))
	case 9:
		start, clean := r.StartOffset(), h.IntN(2) == 0
		if clean {
			storagetest.Must(h, r.Close())
		}
		r.Abandon()
		h.start(r, start, clean)
	case 10: // perhaps to a replica that has copied everything just now
		if h.IntN(2) == 0 {
			h.follower.Abandon()
			h.follower = h.start(&historyReplica{disk: storagetest.NewMem(h)}, 0, false)
		}
		h.replicate()
		h.leader, h.follower = h.follower, h.leader
	}
}

func runHistories(t *testing.T, configure func(*history) func(*historyReplica)) {
	plan := seeds.Plan{Default: 8, CI: 30, Long: 60}
	const situation = "retention has deleted half of the records"
	tally := seeds.NewTally(t, seeds.Bounds{situation: seeds.AtLeast(0.5)})
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &history{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), cfg: storagetest.Config(), open: -1, aheadMs: 1 << 40}
				h.cfg.RetentionMs = historyRetentionMs
				check := configure(h)
				h.leader = h.start(&historyReplica{disk: storagetest.NewMem(t)}, 0, false)
				h.follower = h.start(&historyReplica{disk: storagetest.NewMem(t)}, 0, false)
				defer func() { h.leader.Abandon(); h.follower.Abandon() }()
				for range 300 {
					h.step(check)
				}
				tally.Add(map[string]bool{situation: int(h.leader.StartOffset()) > len(h.records)/2})
			})
		})
	}
}

func TestExactRetentionHistories(t *testing.T) {
	runHistories(t, func(h *history) func(*historyReplica) {
		h.cfg.RetentionExact, h.cfg.FileDeleteDelayMs, h.cfg.SegmentBytes = true, 60_000, 1000<<h.IntN(8)
		return h.checkExact
	})
}

func TestRetentionHoldHistories(t *testing.T) {
	runHistories(t, func(h *history) func(*historyReplica) {
		h.cfg.Floor = hold.Rule{Groups: "a,b", MaxMs: historyRetentionMs * (2 + h.Int64N(3)), MaxBytes: 1000 << h.IntN(5), Offsets: new(hold.Offsets)}
		h.cfg.SegmentBytes, h.aheadMs = 500, 20_000
		return h.checkHold
	})
}
