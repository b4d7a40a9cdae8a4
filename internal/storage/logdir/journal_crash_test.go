package logdir

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// Each seed is one life of durable logs. It is run once for each of its file operations, with a power cut there and another during
// the recovery. No record below SafeEnd is lost, and none that was removed returns.
func TestJournalCrashesAtEveryOperation(t *testing.T) {
	golden.SkipIfShort(t)
	plan := seeds.Plan{Default: 1, CI: 2, Long: 4}
	for _, seed := range plan.List() {
		for cut, ended := 1, false; !ended && !t.Failed(); cut += golden.Scale(11, 1) {
			synctest.Test(t, func(t *testing.T) {
				life := newDurableLife(t, seed)
				life.fs.CrashAfter(cut)
				ended = life.live(50)
				if err := life.recover(rand.New(rand.NewPCG(seed, uint64(cut)))); err != nil {
					t.Errorf("seed %d, cut at operation %d: %v\nsteps: %s", seed, cut, err, strings.Join(life.steps, ", "))
				}
			})
		}
	}
}

// A durableLife is a Manager with durable logs, and what they must and may hold.
type durableLife struct {
	*world
	random  *rand.Rand
	config  storage.Config
	logs    map[TopicPartition]*durableLog
	values  int
	steps   []string
	failing atomic.Bool // the fsyncs of the journal fail

	valueBytesMax int
	// wrap, if not nil, lies between the disk and a restarted Manager.
	wrap func(vfs.FS) vfs.FS
	// whileFailed, if not nil, is called while the entries of a log are parked.
	whileFailed func()
}

type durableLog struct {
	values  []string // by offset: all that the log may have
	safe    Offset   // it must have those below
	start   Offset   // it may lack those below
	deleted Offset   // it must lack those below
	dropped bool     // its deletion has begun
}

func newDurableLife(t *testing.T, seed uint64) *durableLife {
	d := &durableLife{world: durableWorld(t, "/a", "/b"), random: rand.New(rand.NewPCG(seed, 45)), logs: map[TopicPartition]*durableLog{}}
	d.config = d.owner.ConfigFor("")
	d.config.SegmentBytes, d.valueBytesMax = 1500, 800
	d.owner.ConfigFor = func(string) storage.Config { return d.config }
	d.o.JournalFileBytes = 1024 << (seed % 3)
	d.o.RecoveryThreads = 1
	d.owner.HighWatermark = func(TopicPartition) (Offset, bool) { return 1 << 40, true }
	d.fs.FailEvery(syscall.EIO, func(op, name string) bool { return d.failing.Load() && op == "sync" && isJournalFile(name) })
	d.start()
	return d
}

// live runs steps until the power is cut, and reports whether it was not.
func (d *durableLife) live(steps int) (ended bool) {
	for range steps {
		err := d.step()
		synctest.Wait()
		if d.failing.Swap(false) {
			time.Sleep(2 * time.Second) // the journal is used again
		}
		for tp, known := range d.logs {
			if l := d.manager.Log(tp); l != nil && l.Durable() && l.Err() == nil {
				known.safe = max(known.safe, l.SafeEnd())
			}
		}
		if _, crashed := d.fs.Stat("/a"); crashed != nil {
			return false
		}
		if err != nil {
			d.t.Fatalf("after %v: %v", d.steps, err)
		}
	}
	return true
}

func (d *durableLife) step() error {
	m, tp := d.manager, TopicPartition{Topic: "t", Partition: d.random.Int32N(2)}
	known, l := d.logs[tp], m.Log(tp)
	do := func(name string) { d.steps = append(d.steps, name+" "+tp.String()) }
	switch n := d.random.IntN(32); {
	case known == nil:
		do("create")
		d.logs[tp] = &durableLog{}
		return storagetest.ErrOf(m.CreateLog(tp, topicIDOf("t"))) // the same id, as after a reassignment
	case n == 0:
		do("delete")
		known.dropped = true
		if err := m.DeleteLog(tp); err != nil {
			return err
		}
		delete(d.logs, tp)
		return nil
	case n <= 3:
		to := known.start + Offset(d.random.IntN(len(known.values)-int(known.start)+1))
		do(fmt.Sprint("truncate to ", to))
		known.safe = min(known.safe, to)
		if err := m.Truncate(tp, to); err != nil {
			return err
		}
		known.values = known.values[:to]
		return nil
	case n <= 5:
		to := known.start + Offset(d.random.IntN(len(known.values)-int(known.start)+1))
		do(fmt.Sprint("delete records to ", to))
		known.start = to
		if err := m.DeleteRecordsDurably(tp, to); err != nil {
			return err
		}
		known.deleted = to
		m.retention.applyTo(m.managed(tp))
		return nil
	case n == 6:
		do("move")
		return m.MoveLog(context.Background(), tp, d.o.Dirs[d.random.IntN(2)], nil)
	case n == 7:
		do("kill")
		m.Abort()
		return d.restart()
	case n == 8:
		do("stop")
		if err := m.Close(1); err != nil {
			return err
		}
		return d.restart()
	case n == 9:
		do("append while not durable")
		l.SetConfig(storage.DefaultConfig())
		defer l.SetConfig(d.config)
	case n == 10:
		do("append with a failing journal")
		d.failing.Store(true)
	case n == 11:
		do("purge")
		return m.managed(tp).dir.purgeJournal(tp)
	case n <= 17:
		do("copy")
		batches := slices.Concat(d.nextBatch(known), d.nextBatch(known))
		if _, err := l.AppendAsFollower(batches); err != nil {
			return err
		}
		if err := l.MakeDurable(); err != nil {
			return err
		}
		known.safe = l.EndOffset()
		return nil
	case n == 18:
		do("wait for the checkpoint")
		time.Sleep(time.Duration(d.random.IntN(40)) * time.Second)
		return nil
	case n == 19 && len(known.values) > 0:
		do("fail, park and reopen")
		return d.failAndReopen(l, known)
	default:
		do("append")
	}
	b := d.nextBatch(known)
	b.SetBaseOffset(0)
	return storagetest.ErrOf(l.Append(b, storage.AppendOptions{}))
}

// failAndReopen fails a log, has its entries parked, and opens it again.
func (d *durableLife) failAndReopen(l *storage.Log, known *durableLog) error {
	tp, dir := l.Partition(), d.manager.managed(l.Partition()).dir
	l.Fail(syscall.EIO)
	if err := dir.purgeJournal(tp); err != nil {
		return err
	}
	if d.whileFailed != nil {
		d.whileFailed()
	}
	if !d.manager.reopenFailed(dir, foundDir{tp.String(), tp}, nil) {
		return fmt.Errorf("%s does not open again", tp)
	}
	if end := d.manager.Log(tp).EndOffset(); end != Offset(len(known.values)) {
		return fmt.Errorf("%s ends at %d after it was opened again", tp, end)
	}
	return nil
}

func (d *durableLife) nextBatch(known *durableLog) record.Batch {
	d.values++
	value := fmt.Sprint(d.values, " ", string(seeds.Payload(d.random, d.valueBytesMax)))
	b := batchOf(value)
	b.SetBaseOffset(Offset(len(known.values)))
	known.values = append(known.values, value)
	return b
}

func (d *durableLife) restart() error {
	if d.o.FS = d.fs; d.wrap != nil {
		d.o.FS = d.wrap(d.fs)
	}
	m, err := OpenManager(d.o)
	if err != nil {
		return err
	}
	d.manager = m
	d.t.Cleanup(m.Abort)
	if err := m.LoadLogs(context.Background(), d.owner, nil); err != nil {
		return err
	}
	for _, dir := range m.Dirs() {
		if dir.Err != nil || len(dir.Failed) > 0 {
			return fmt.Errorf("%s: %v, %v", dir.Path, dir.Err, dir.Failed)
		}
	}
	return nil
}

// recover cuts the power, does so again during the next start, and checks the start after that.
func (d *durableLife) recover(random *rand.Rand) error {
	d.fs = d.fs.AfterCrash(random.Uint64())
	d.manager.Abort()
	d.fs.CrashAfter(1 + random.IntN(60))
	_ = d.restart() // the cut may fail it
	d.fs = d.fs.AfterCrash(random.Uint64())
	d.manager.Abort()
	if err := d.restart(); err != nil {
		return err
	}
	if damage := d.causes(storage.EventJournalDamaged); len(damage) > 0 {
		return fmt.Errorf("a power cut is reported as damage: %v", damage)
	}
	for _, l := range d.manager.Logs() {
		if d.logs[l.Partition()] == nil {
			return fmt.Errorf("the deleted log %s is back", l.Partition())
		}
	}
	for tp, known := range d.logs {
		if err := known.check(d.t, d.manager.Log(tp)); err != nil {
			return fmt.Errorf("%s: %w", tp, err)
		}
	}
	return nil
}

func (known *durableLog) check(t *testing.T, l *storage.Log) error {
	if l == nil && (known.dropped || len(known.values) == 0) {
		return nil
	}
	if l == nil {
		return errors.New("the log is gone")
	}
	start, end := l.StartOffset(), l.EndOffset()
	if start > known.start || start < known.deleted || end < known.safe || end > Offset(len(known.values)) {
		return fmt.Errorf("it has %d to %d; want a start in [%d, %d] and an end in [%d, %d]",
			start, end, known.deleted, known.start, known.safe, len(known.values))
	}
	if got, want := valuesOf(t, l), known.values[start:end]; !slices.Equal(got, want) {
		return fmt.Errorf("it has the values %.5q, want %.5q", got, want)
	}
	return nil
}
