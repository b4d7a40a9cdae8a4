package logdir

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

const (
	metNoticeable      = "a wrong bit, or damage with intact groups on both sides"
	metReportedLoss    = "a reported loss"
	exceptUnnoticeable = "exception: a loss is not reported, because the damage looks like a torn write or a released file"
)

// Each seed is one life of durable logs, a power cut, and one damage to the journal. Every log opens, none has a wrong or a removed
// record, and each that lacks a safe record reports the loss.
func TestJournalIsDamagedAnywhere(t *testing.T) {
	plan := seeds.Plan{Default: 30, CI: 1000, Long: 1000}
	tally := seeds.NewTally(t, seeds.Bounds{
		metNoticeable:      seeds.AtLeast(0.08),
		metReportedLoss:    seeds.AtLeast(0.01),
		exceptUnnoticeable: seeds.AtMost(0.25),
	})
	for _, seed := range plan.List() {
		synctest.Test(t, func(t *testing.T) {
			life := newDurableLife(t, seed)
			life.live(10 + life.random.IntN(60))
			if err := life.recoverFromDamage(tally); err != nil {
				t.Errorf("seed %d: %v\nsteps: %s", seed, err, strings.Join(life.steps, ", "))
			}
		})
		if t.Failed() {
			return
		}
	}
}

// lastValue is the only record of the journal's last group.
const lastValue = "the last group"

func (d *durableLife) recoverFromDamage(tally *seeds.Tally) error {
	dir := d.o.Dirs[d.random.IntN(2)]
	last := d.create(d.manager, "last", 0)
	storagetest.Must(d.t, d.manager.MoveLog(context.Background(), last.Partition(), dir, nil))
	d.produce(last, lastValue)
	d.fs = d.fs.AfterCrash(d.random.Uint64())
	d.manager.Abort()
	noticeable := d.damageJournal(dir)
	if err := d.restart(); err != nil {
		return err
	}
	reported, excused := false, false
	for tp, known := range d.logs {
		l, lost := d.manager.Log(tp), d.manager.Shortfall(tp).Kind == LostFlushed
		lost = lost || (l != nil && l.InDoubt()) // the election or the only replica reports that
		if l != nil && l.EndOffset() < known.safe {
			reported, excused = reported || lost, excused || !lost
		}
		if !noticeable || lost {
			known.safe = 0
		}
		if err := known.check(d.t, l); err != nil {
			return fmt.Errorf("%s: %w", tp, err)
		}
	}
	tally.Add(map[string]bool{metNoticeable: noticeable, metReportedLoss: reported, exceptUnnoticeable: excused})
	return nil
}

// damageJournal damages one file of a directory's journal. It reports whether that is a wrong bit, or has intact groups on both
// sides. Otherwise the damage can look like a released file or a torn write.
func (d *durableLife) damageJournal(dir string) (noticeable bool) {
	const sector, groupBytesMax = 512, 2048 // a group holds one step of a life
	files := slices.DeleteFunc(d.journalFiles(dir), func(name string) bool { return !isJournalFile(name) })
	if len(files) == 0 {
		return true
	}
	i := d.random.IntN(len(files))
	content := []byte(storagetest.Get(d.t, d.fs, files[i]))
	if len(content) == 0 {
		return true
	}
	lastAt := bytes.Index(content, []byte(lastValue))
	from := d.random.IntN(len(content))
	to := len(content)
	switch d.random.IntN(4) {
	case 0:
		noticeable = true
		to = from + 1
		content[from] ^= 1 << d.random.IntN(8)
	case 1:
		to = min(from+sector, to)
		clear(content[from:to])
	case 2:
		content = content[:from]
	default:
		from, content = 0, nil
	}
	d.steps = append(d.steps, fmt.Sprintf("damage bytes %d to %d of %s", from, to, files[i]))
	if content == nil {
		storagetest.Must(d.t, d.fs.Remove(files[i]))
	} else {
		d.change(files[i], func([]byte) []byte { return content })
	}
	intactBefore := i > 0 || from >= groupBytesMax
	intactAfter := d.journalHasIn(dir, lastValue) && (lastAt < 0 || to <= lastAt/sector*sector)
	return noticeable || (intactBefore && intactAfter)
}

// A parked file is complete before it gets its name, so an invalid last group is no torn write.
func TestDamagedEndOfAParkedFileIsALoss(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, slices.Repeat([]string{strings.Repeat("x", 100<<10)}, 12)...) // more than one group of a parked file
		w.produce(l, "spoiled")
		l.Fail(syscall.EIO)
		time.Sleep(journal.AgeMax)
		w.cutPower(l)
		files := w.journalFiles("/a")
		if len(files) != 1 || isJournalFile(files[0]) || !w.journalHas("spoiled") {
			t.Fatalf("the records must be parked: %v", files)
		}
		w.change(files[0], func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("spoiled"), []byte("XXXXXXX")) })
		if damage, err := journal.Check(w.fs, "/a"); damage == nil || err != nil {
			t.Errorf("Check = %v, %v", damage, err)
		}
		if loss := w.start().Shortfall(l.Partition()); loss.Kind != LostFlushed {
			t.Errorf("the loss is %+v", loss)
		}
	})
}

// A running node knows which groups it has fsynced, so it takes none of them for a torn write when it parks entries.
func TestDamageBeforeParkingIsALoss(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"changed": func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("spoiled"), []byte("XXXXXXX")) },
		"blank":   func(b []byte) []byte { return make([]byte, len(b)) },
		"cut":     func(b []byte) []byte { return b[:bytes.Index(b, []byte("spoiled"))] },
	} {
		t.Run(name, func(t *testing.T) {
			durable(t, func(t *testing.T, w *world, l *storage.Log) {
				w.produce(l, "first", "second", "spoiled")
				w.change(w.journalFiles("/a")[0], damage)
				l.Fail(syscall.EIO)
				time.Sleep(journal.AgeMax)
				w.cutPower(l)
				if loss := w.start().Shortfall(l.Partition()); loss.Kind != LostFlushed {
					t.Errorf("the loss is %+v", loss)
				}
			})
		})
	}
}
