package logdir

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// lastWrite covers several sectors. lastWriteWithZeros fills some with zeros, also its last one.
var (
	lastWrite          = strings.Repeat("v", 2000)
	lastWriteWithZeros = lastWrite + strings.Repeat("\x00", 2000)
)

// inDoubtAfter edits the only copy of a log's last write, which begins at byte pos of the segment or of the journal.
func inDoubtAfter(t *testing.T, inJournal bool, edit func(b []byte, pos int) []byte) bool {
	return inDoubtAfterWriting(t, lastWrite, inJournal, edit)
}

func inDoubtAfterWriting(t *testing.T, value string, inJournal bool, edit func(b []byte, pos int) []byte) bool {
	return logAfterWriting(t, value, inJournal, edit).InDoubt()
}

func logAfterWriting(t *testing.T, value string, inJournal bool, edit func(b []byte, pos int) []byte) (recovered *storage.Log) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		storagetest.Must(t, l.SetFsyncMark(true))
		w.produce(l, "first")
		name, pos := l.Dir()+"/00000000000000000000.log", int(l.Size())
		w.produce(l, value)
		if inJournal {
			w.cutPower(l)
			name, pos = w.journalFiles("/a")[0], 512
		} else {
			storagetest.Must(t, l.Flush())
			w.manager.Abort()
			storagetest.Must(t, w.fs.Remove(w.journalFiles("/a")[0]))
		}
		w.change(name, func(b []byte) []byte { return edit(b, pos) })
		w.start()
		w.wantValues(l, "first")
		w.cutPower() // the doubt outlasts its evidence
		recovered = w.start().Log(l.Partition())
	})
	return recovered
}

func TestADamagedLastWritePutsALogInDoubt(t *testing.T) {
	for _, inJournal := range []bool{false, true} {
		for at := range 70 {
			if unchecked := at < 8 || (at >= 12 && at < 16); unchecked && !inJournal {
				continue // no checksum covers a batch's offset and leader epoch, and the batch need not be cut
			}
			if !inDoubtAfter(t, inJournal, func(b []byte, pos int) []byte { b[pos+at] ^= 0x10; return b }) {
				t.Errorf("in the journal %v: a wrong byte %d leaves no doubt", inJournal, at)
			}
		}
	}
}

func TestZerosInARecordHideNoDamage(t *testing.T) {
	for _, inJournal := range []bool{false, true} {
		for _, at := range []int{10, 22, 500, 3000} {
			if !inDoubtAfterWriting(t, lastWriteWithZeros, inJournal, func(b []byte, pos int) []byte { b[pos+at] ^= 0x10; return b }) {
				t.Errorf("in the journal %v: a wrong byte %d leaves no doubt", inJournal, at)
			}
		}
	}
}

func TestATornWriteWithZerosLeavesNoDoubt(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		storagetest.Must(t, l.SetFsyncMark(true))
		w.produce(l, lastWriteWithZeros)
		storagetest.Must(t, l.Flush())
		w.produce(l, strings.ToUpper(lastWriteWithZeros))
		w.manager.Abort()
		for _, name := range []string{l.Dir() + "/00000000000000000000.log", w.journalFiles("/a")[0]} {
			w.change(name, func(b []byte) []byte { clear(b[bytes.Index(b, []byte("VVVVVV"))/512*512+512:][:512]); return b })
		}
		if w.start().Log(l.Partition()).InDoubt() {
			t.Error("the log is in doubt")
		}
		w.wantValues(l, lastWriteWithZeros)
	})
}

func TestASmallWriteThatTheJournalLacksIsNotRemembered(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		storagetest.Must(t, l.SetFsyncMark(true))
		w.produce(l, "first", "second", lastWrite)
		w.manager.Abort()
		for _, name := range []string{l.Dir() + "/00000000000000000000.log", w.journalFiles("/a")[0]} {
			w.change(name, func(b []byte) []byte { return b[:bytes.Index(b, []byte(lastWrite))] })
		}
		if w.start().Log(l.Partition()).Torn() {
			t.Error("the log is torn")
		}
		w.wantValues(l, "first", "second")
	})
}

func TestAnUnfinishedWriteLeavesNoDoubt(t *testing.T) {
	for name, edit := range map[string]func([]byte, int) []byte{
		"its end is missing":        func(b []byte, pos int) []byte { return b[:pos+700] },
		"its first sector is blank": func(b []byte, pos int) []byte { clear(b[pos : pos/512*512+512]); return b },
		"a later sector is blank":   func(b []byte, _ int) []byte { clear(b[1024:1536]); return b },
	} {
		if inDoubtAfter(t, false, edit) || inDoubtAfter(t, true, edit) {
			t.Errorf("%s: the log is in doubt", name)
		}
	}
}

func TestALogRemembersThatItCutATornSegment(t *testing.T) {
	for _, inJournal := range []bool{false, true} {
		torn := logAfterWriting(t, lastWrite, inJournal, func(b []byte, _ int) []byte { clear(b[1024:1536]); return b }).Torn()
		if torn == inJournal {
			t.Errorf("in the journal %v: the log is torn: %v", inJournal, torn)
		}
		if logAfterWriting(t, lastWrite, inJournal, func(b []byte, pos int) []byte { return b[:pos] }).Torn() {
			t.Errorf("in the journal %v: a log that cut nothing is torn", inJournal)
		}
	}
}

func TestAWriteThatTheJournalRestoresLeavesNoDoubt(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		storagetest.Must(t, l.SetFsyncMark(true))
		w.produce(l, "first", "second")
		w.manager.Abort()
		w.change(l.Dir()+"/00000000000000000000.log", func(b []byte) []byte { return bytes.Replace(b, []byte("fir"), []byte("FIR"), 1) })
		if w.start().Log(l.Partition()).InDoubt() {
			t.Error("the log is in doubt")
		}
		w.wantValues(l, "first", "second")
	})
}

func TestOnlyALogThatTookNoRecordIsUnused(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		storagetest.Must(t, w.manager.MarkUsed([]TopicPartition{l.Partition()}))
		interrupted := w.create(w.manager, "new", 0).Partition()
		w.cutPower()
		storagetest.Must(t, w.fs.RemoveAll(l.Dir()))
		if m := w.start(); m.Unused(l.Partition()) || !m.Unused(interrupted) || !m.Unused(TopicPartition{Topic: "new", Partition: 1}) {
			t.Error("a lost log is not told from an interrupted creation")
		}
		w.cutPower()
		w.change("/a/replication-offset-checkpoint", func([]byte) []byte { return nil })
		if w.start().Unused(l.Partition()) {
			t.Error("a log is unused on the word of a damaged checkpoint")
		}
	})
}

func TestAJournalIsDrainedWithoutLoadingTheLogs(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "first", "second")
		w.cutPower(l)
		m := w.open()
		storagetest.Must(t, m.DrainJournals(w.owner))
		w.fs = w.fs.AfterCrash(2)
		m.Abort()
		if left := w.journalFiles("/a"); len(left) > 0 {
			t.Errorf("%q is left", left)
		}
		w.start()
		w.wantValues(l, "first", "second")
	})
}

// The disk keeps what it had before in one sector of the last group, in each of many files.
func TestATornGroupOfABusyJournalLeavesNoDoubt(t *testing.T) {
	for writes := 20; writes < 24; writes++ {
		durable(t, func(t *testing.T, w *world, l *storage.Log) {
			storagetest.Must(t, l.SetFsyncMark(true))
			w.produce(l, slices.Repeat([]string{lastWrite}, writes)...)
			before := map[string]string{}
			for _, name := range w.journalFiles("/a") {
				before[name] = storagetest.Get(t, w.fs, name)
			}
			torn := strings.ToUpper(lastWrite)
			w.produce(l, torn)
			w.manager.Abort()
			for _, name := range w.journalFiles("/a") {
				w.change(name, func(b []byte) []byte {
					if at := bytes.Index(b, []byte(torn)); at >= 0 {
						sector := at/512*512 + 1024
						copy(b[sector:sector+512], append([]byte(before[name]), make([]byte, len(b))...)[sector:])
					}
					return b
				})
			}
			if w.start().Log(l.Partition()).InDoubt() {
				t.Errorf("after %d writes, the log is in doubt", writes)
			}
		}, func(w *world) { w.o.JournalFileBytes = 8192 })
	}
}

func TestAWrongByteCostsATailOneBatch(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "one", "two", "six")
		dir, err := w.manager.SetTailAside(t.Context(), l.Partition(), 0, []byte("{}"))
		storagetest.Must(t, err)
		tails, err := w.manager.Leftovers()
		storagetest.Must(t, err)
		for at := l.Size() / 3; at < l.Size()/3*2; at++ {
			flip := func(b []byte) []byte { b[at] ^= 0x10; return b }
			w.change(dir+"/00000000000000000000.log", flip)
			first, next, err := tails[0].ReadTail(private.TailPosition{})
			storagetest.Must(t, err)
			rest, next, err := tails[0].ReadTail(next)
			storagetest.Must(t, err)
			if next.Skipped > l.Size()/3 || int64(len(first)+len(rest))+next.Skipped != l.Size() {
				t.Errorf("byte %d: read %d and %d bytes, and skipped %d", at, len(first), len(rest), next.Skipped)
			}
			w.change(dir+"/00000000000000000000.log", flip)
		}
	})
}
