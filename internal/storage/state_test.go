package storage

import (
	"errors"
	"log/slog"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/segments"
)

// The tests of this file use the parts of a Log without one.

func memDir(t *testing.T) *logfile.Dir {
	fsys := vfs.NewMem()
	if err := fsys.MkdirAll("/data/t-0", 0o755); err != nil {
		t.Fatal(err)
	}
	return logfile.NewDir(fsys, "/data/t-0")
}

// A journalOnly is a log that has nothing but a journal.
type journalOnly struct {
	trustedLog
	j *journal.Journal
}

func (l journalOnly) journal() *journal.Journal { return l.j }

func TestDurabilityJoinsSegmentsAndJournal(t *testing.T) {
	dir := memDir(t)
	j, err := journal.Open(journal.Options{FS: dir.FS, Dir: "/data", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := j.Close(); err != nil {
			t.Error(err)
		}
	}()
	owner := journal.Owner{Flush: func() error { return nil }, Changed: func() {}, StartWriteback: func() {}}
	trust := &endTrust{log: journalOnly{j: j}, dir: dir, owner: owner}
	w := &journalWriter{trust: trust}
	expect := func(when string, logEnd, end Offset, needsFlush bool) {
		t.Helper()
		w.awaitEntries()
		if trust.durableEnd() != end || w.needsFlush(logEnd) != needsFlush {
			t.Fatalf("%s: durable below %d, needs a flush: %v; want %d and %v",
				when, trust.durableEnd(), w.needsFlush(logEnd), end, needsFlush)
		}
	}
	if newMark := w.add(j, 0, 1, []byte("a")); !newMark {
		t.Fatal("the first append did not ask for an fsync of the directory")
	}
	expect("before the mark is durable", 1, 0, true)
	trust.setSynced(1)
	w.add(j, 1, 2, []byte("b"))
	expect("after the first flush", 2, 2, false)
	w.add(nil, 2, 3, []byte("c"))
	w.add(j, 3, 4, []byte("d"))
	expect("after an append that was left out", 4, 1, true)
	trust.setSynced(3)
	expect("after the segments have that append", 4, 4, false)
	if err := trust.withdrawEntries(); err != nil {
		t.Fatal(err)
	}
	expect("after the withdrawal", 4, 3, true)

	trust.setSynced(4)
	flush := func(end Offset) {
		w.beginFlush()
		trust.setSynced(end)
	}
	w.add(j, 4, 5, make([]byte, journal.LargeRoundBytes+1))
	expect("after a large append", 5, 4, true)
	flush(5)
	w.add(j, 5, 6, []byte("e"))
	expect("after a large flush", 6, 5, true)
	flush(6)
	w.add(j, 6, 7, []byte("f"))
	expect("after a small flush", 7, 7, false)
}

func TestFlushTimerCountsFromTheOldestAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var config atomic.Pointer[Config]
		var background segments.Background
		defer background.Stop()
		var retry atomic.Bool
		flushed := make(chan time.Time)
		config.Store(&Config{FlushMessages: math.MaxInt64, FlushMs: 1000})
		timer := newFlushTimer(&config, &background, nil, func() bool {
			flushed <- time.Now()
			return retry.Swap(false)
		})
		expect := func(what string, since time.Time, want time.Duration) {
			t.Helper()
			if got := (<-flushed).Sub(since); got != want {
				t.Errorf("%s came after %v, want %v", what, got, want)
			}
			synctest.Wait()
		}
		began := time.Now()
		timer.schedule()
		time.Sleep(600 * time.Millisecond)
		timer.schedule()
		expect("the flush of two appends", began, time.Second)

		began = time.Now()
		retry.Store(true)
		timer.schedule()
		synctest.Wait()
		config.Store(&Config{FlushMessages: math.MaxInt64, FlushMs: 10})
		timer.reconsider()
		expect("the flush after a lower flush.ms", began, 10*time.Millisecond)
		expect("its retry", began, 10*time.Millisecond+flushRetry)
	})
}

type namedFilter struct {
	BatchFilter
	name string
}

func (f namedFilter) Fingerprint() string { return f.name }

func TestFilterStateRemembersOneFilter(t *testing.T) {
	dir, first, second := memDir(t), namedFilter{name: "first"}, namedFilter{name: "second"}
	f := &filterState{dir: dir}
	if f.pending(nil) || !f.pending(first) || f.marked() {
		t.Error("a new log must have every filter pending, and no mark")
	}
	reopened := &filterState{dir: dir}
	if err := errors.Join(f.store(filterMark{fingerprint: first.name}), reopened.load()); err != nil {
		t.Fatal(err)
	}
	if reopened.pending(first) || !reopened.pending(second) {
		t.Error("only the stored filter must be done after a restart")
	}
	if err := f.distrust(); err != nil || !f.pending(first) {
		t.Errorf("a distrusted filter is not pending: %v", err)
	}
}

type confirmingTier struct {
	RemoteTier
	end Offset
}

func (c confirmingTier) ConfirmedEnd() Offset { return c.end }

// I20
func TestRemoteLinkConfirmsNothingWithoutATier(t *testing.T) {
	var r remoteLink
	if _, err := r.tierFor(3); !errors.Is(err, ErrRemoteNotLoaded) || r.confirmedEnd(5) != 5 || r.unfenced() {
		t.Errorf("without a tier: error %v, confirmed end %d", err, r.confirmedEnd(5))
	}
	for _, end := range []Offset{9, 20} {
		r.attach(func() RemoteTier { return confirmingTier{end: end} })
	}
	if _, err := r.tierFor(3); err != nil || r.confirmedEnd(5) != 9 {
		t.Errorf("with the first tier: error %v, confirmed end %d, want 9", err, r.confirmedEnd(5))
	}
}
