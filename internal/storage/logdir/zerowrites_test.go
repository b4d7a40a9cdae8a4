package logdir

import (
	"bytes"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func spoilValue(b []byte) []byte { return bytes.Replace(b, []byte("vvvv"), []byte("vVvv"), 1) }

func TestAWrongByteThatBlanksASectorHidesNoDamage(t *testing.T) {
	half := strings.Repeat("\x00", 511)
	value := lastWrite + half + "!" + half + lastWrite
	blank := func(b []byte, _ int) []byte { return bytes.Replace(b, []byte(half+"!"), []byte(half+"\x00"), 1) }
	for _, inJournal := range []bool{false, true} {
		if !inDoubtAfterWriting(t, value, inJournal, blank) {
			t.Errorf("in the journal %v: the log is not in doubt", inJournal)
		}
	}
}

// Zeros follow the last batch in a preallocated segment, and where a later write is torn.
func TestZerosAtTheEndOfABatchHideNoDamage(t *testing.T) {
	value := lastWrite + strings.Repeat("\x00", 8)
	for (len(batchOf("first"))+len(batchOf(value)))%512 != 8 {
		value = "v" + value
	}
	if !inDoubtAfterWriting(t, value, false, func(b []byte, _ int) []byte { return append(spoilValue(b), make([]byte, 1024)...) }) {
		t.Error("the log is not in doubt")
	}
}

func TestZerosHideNoDamageHoweverTheyLeaveTheJournal(t *testing.T) {
	flushWithout := func(operation string, errno syscall.Errno) func(*world, *storage.Log) error {
		return func(w *world, l *storage.Log) error {
			w.fs.FailNth(1, errno, func(op, name string) bool { return op == operation && strings.Contains(name, "synced-end") })
			if err := l.Flush(); err == nil || errno == syscall.ENOSPC {
				return err
			}
			return l.Flush()
		}
	}
	for name, leave := range map[string]func(*world, *storage.Log) error{
		"a flush on a full disk":      flushWithout("write", syscall.ENOSPC),
		"a flush without descriptors": flushWithout("create", syscall.EMFILE),
		"a truncation":                func(_ *world, l *storage.Log) error { return l.Truncate(2) },
		"a move": func(w *world, l *storage.Log) error {
			return w.manager.MoveLog(w.t.Context(), l.Partition(), "/b", nil)
		},
	} {
		w := durableWorld(t, "/a", "/b")
		w.bubble(func(t *testing.T) {
			l := w.create(w.start(), "orders", 0)
			w.produce(l, "first", lastWriteWithZeros, "last")
			storagetest.Must(t, l.SetFsyncMark(true), leave(w, l))
			w.fs = w.fs.Synced()
			w.manager.Abort()
			for _, file := range w.journalFiles("/a") {
				storagetest.Must(t, w.fs.Remove(file))
			}
			w.change(l.Dir()+"/00000000000000000000.log", spoilValue)
			if !w.start().Log(l.Partition()).InDoubt() {
				t.Errorf("after %s, the log is not in doubt", name)
			}
		})
	}
}
