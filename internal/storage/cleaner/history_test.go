package cleaner

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

const historyRetentionMs = 3000

// A history is a compacted log whose transactions overlap, and span segments, groups of segments and cleanings.
type history struct {
	t         *testing.T
	random    *rand.Rand
	mem       *vfs.Mem
	cfg       storage.Config
	log       *storage.Log
	now       int64
	producers [3]historyProducer

	written    []*written // by offset
	cleaned    Offset     // the cleaner's checkpoint
	replicated Offset     // every replica has the log up to here
}

type historyProducer struct {
	epoch    int16
	sequence int32
	open     *transaction
}

type transaction struct {
	producer      int64
	first, marker Offset // the marker is -1 while it is open
	committed     bool
	lastSeen      int64 // when the log last had one of its records before a cleaning
}

// A written record is a marker, a tombstone, or has its offset as its value.
type written struct {
	key               string
	tombstone, marker bool
	txn               *transaction // nil outside of transactions
	firstCleaned      int64        // when a cleaning first could have reached it, or 0
	gone              bool
}

func (w *written) visible() bool { return !w.marker && (w.txn == nil || w.txn.committed) }

// TestHistories compares a log with a model after each cleaning and each restart.
func TestHistories(t *testing.T) {
	plan := seeds.Plan{Default: 20, CI: 100, Long: 200}
	tally := seeds.NewTally(t, seeds.Bounds{
		"a removed marker":         seeds.AtLeast(0.5),
		"a removed tombstone":      seeds.AtLeast(0.5),
		"a removed aborted record": seeds.AtLeast(0.5),
	})
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runHistory(t, seed, tally) })
	}
}

func runHistory(t *testing.T, seed uint64, tally *seeds.Tally) {
	h := &history{t: t, random: rand.New(rand.NewPCG(seed, 0)), mem: storagetest.NewMem(t), cfg: storagetest.Config(), now: 10_000}
	h.cfg.Compact, h.cfg.Delete, h.cfg.DeleteRetentionMs = true, false, historyRetentionMs
	h.cfg.SegmentBytes = 250 << h.random.IntN(3)
	h.log = storagetest.Open(t, h.mem, h.cfg)
	defer func() { h.log.Abandon() }()
	for range 200 {
		h.now += h.random.Int64N(200)
		id := h.random.Int64N(int64(len(h.producers)))
		switch step := h.random.IntN(20); {
		case step < 8:
			h.write(id)
		case step < 10:
			h.write(-1)
		case step < 14:
			h.end(id, h.random.IntN(2) == 0)
		case step < 15:
			must.Succeed(t, h.log.Roll())
		case step < 16:
			h.replicated += Offset(h.random.Int64N(int64(h.log.EndOffset()-h.replicated) + 1))
		case step < 19:
			h.clean([]int64{2, 5, 1000}[h.random.IntN(3)])
		default:
			h.restart()
		}
	}
	removed := func(kind func(*written) bool) bool {
		return slices.ContainsFunc(h.written, func(w *written) bool { return w.gone && kind(w) })
	}
	tally.Add(map[string]bool{
		"a removed marker":         removed(func(w *written) bool { return w.marker }),
		"a removed tombstone":      removed(func(w *written) bool { return w.tombstone && w.visible() }),
		"a removed aborted record": removed(func(w *written) bool { return !w.marker && !w.visible() }),
	})
	h.finish()
}

// write appends a batch to a producer's transaction, or without a producer if id is -1.
func (h *history) write(id int64) {
	b := record.NewBuilder()
	b.Codec = []record.Codec{record.None, record.LZ4}[h.random.IntN(2)]
	count := 1 + h.random.Int32N(3)
	var txn *transaction
	if id >= 0 {
		p := &h.producers[id]
		p.open = cmp.Or(p.open, &transaction{producer: id, first: h.log.EndOffset(), marker: -1})
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = id, p.epoch, p.sequence, record.AttrTransactional
		p.sequence += count
		txn = p.open
	}
	for range count {
		keys := []int{4, 60}[h.random.IntN(2)] // some records are soon superseded, and some stay
		w := &written{key: fmt.Sprint(h.random.IntN(keys)), tombstone: h.random.IntN(4) == 0, txn: txn}
		r := record.Record{Timestamp: h.now, Key: []byte(w.key)}
		if !w.tombstone {
			r.Value = fmt.Append(nil, len(h.written))
		}
		b.Add(r)
		h.written = append(h.written, w)
	}
	batch, err := b.Batch(nil)
	must.Succeed(h.t, err)
	if _, err := h.log.Append(batch, storage.AppendOptions{LeaderEpoch: 1}); err != nil {
		h.violation("the next batch of producer %d is refused: %v", id, err)
	}
}

// end appends a marker, perhaps for a transaction without records. Producer 0 keeps its epoch, as before transaction version 2.
func (h *history) end(id int64, commit bool) {
	p := &h.producers[id]
	txn := cmp.Or(p.open, &transaction{producer: id, first: h.log.EndOffset()})
	txn.marker, txn.committed, p.open = h.log.EndOffset(), commit, nil
	if id > 0 {
		p.epoch, p.sequence = p.epoch+1, 0
	}
	marker := record.AppendEndTxnMarker(nil, id, p.epoch, commit, 1, h.now)
	_, err := h.log.Append(marker, storage.AppendOptions{LeaderEpoch: 1, Origin: storage.FromCoordinator})
	must.Succeed(h.t, err)
	h.written = append(h.written, &written{marker: true, txn: txn})
}

// clean runs one round with a map of so many keys.
func (h *history) clean(keys int64) {
	h.log.SetReplicatedOffset(h.replicated)
	view, err := viewOf(h.log, h.cleaned, h.log.EndOffset())
	must.Succeed(h.t, err)
	plan := planClean(h.now, view)
	if plan.Limit <= plan.First {
		return
	}
	for offset, w := range h.written {
		if Offset(offset) < plan.Limit {
			w.firstCleaned = cmp.Or(w.firstCleaned, h.now)
		}
		if w.txn != nil && !w.marker && !w.gone {
			w.txn.lastSeen = h.now
		}
	}
	round := cleanRound{memory: (keys + 2) * mapSlotSize, loadFactor: 0.9}
	if h.random.IntN(4) == 0 {
		round.outputLimit = 150
	}
	h.cleaned, _, err = round.run(h.t.Context(), h.log, plan.First, plan.Limit, h.now)
	must.Succeed(h.t, err)
	h.check()
}

// restart may also remove all that is derived from the batches. The log is then like that of a new follower.
func (h *history) restart() {
	must.Succeed(h.t, h.log.Close())
	if h.random.IntN(2) == 0 {
		dir := storagetest.Options(h.mem, h.cfg).Dir
		for _, name := range storagetest.FileNames(h.mem, dir) {
			producerState := strings.HasSuffix(name, logfile.SnapshotSuffix) || strings.HasSuffix(name, logfile.WindowSuffix)
			if producerState || strings.HasSuffix(name, "index") {
				must.Succeed(h.t, h.mem.Remove(dir+"/"+name))
			}
		}
		h.cleaned = 0
	}
	h.log = storagetest.Open(h.t, h.mem, h.cfg)
	h.check()
}

// finish ends all transactions, and cleans until nothing more can expire.
func (h *history) finish() {
	for id := range int64(len(h.producers)) {
		h.end(id, false)
	}
	end := h.log.EndOffset()
	for range 4 {
		h.now += historyRetentionMs
		h.end(0, false) // makes the log dirty, and supersedes nothing
		must.Succeed(h.t, h.log.Roll())
		h.replicated = h.log.EndOffset()
		h.clean(1000)
	}
	h.checkCompacted(end)
}
