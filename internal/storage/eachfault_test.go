package storage_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A faultModel also restarts the log.
type faultModel struct{ storagetest.Model }

// play runs a script of steps, flushes (f), rolls (r), truncations by two records (t), clean restarts (s) and kills (k).
// It stops at a step that fails twice, and returns the log if one is open.
func (m *faultModel) play(o *storage.LogOptions, script string) *storage.Log {
	l, err := storage.OpenLog(*o)
	for i := 0; i < len(script) && err == nil; i++ {
		for range 2 {
			switch step := script[i]; step {
			case 'f':
				if err = l.Flush(); err == nil {
					m.Flushed = m.Acked
				}
			case 'r':
				err = l.Roll()
				synctest.Wait()
			case 't':
				m.Acked = len(m.Steps) - 2
				m.Flushed = min(m.Flushed, m.Acked)
				if err = l.Truncate(storage.Offset(m.Acked)); l.Err() == nil {
					m.Steps = m.Steps[:l.EndOffset()]
				}
			case 's', 'k':
				m.stop(l, o, step == 's')
				l, err = storage.OpenLog(*o)
				o.Clean = false
			default:
				err = m.Append(l, step)
			}
			if err == nil || l != nil && l.Err() != nil {
				break
			}
		}
		if l != nil && err == nil {
			err = l.Err()
		}
	}
	return l
}

// stop ends a log and notes in o what the log directory's checkpoints would say.
func (m *faultModel) stop(l *storage.Log, o *storage.LogOptions, cleanly bool) {
	if l == nil {
		return
	}
	if o.Clean = cleanly && l.Close() == nil; o.Clean {
		m.Flushed = m.Acked
	}
	l.Abandon()
	o.RecoveryPoint = l.RecoveryPoint()
}

// Each file operation fails in turn, once or from then on. After a clean stop, a kill or a power cut, and after one more
// flush and power cut, both isolation levels agree with the model.
func TestEachFileOperationFails(t *testing.T) {
	const script = "aAbspaADfrbaBkCarAtbBfrpbBa"
	faults := map[syscall.Errno][]string{
		syscall.EMFILE: {"open", "create", "syncdir"},
		syscall.ENOSPC: {"create", "write", "sync", "mkdir", "rename"},
		syscall.EIO:    {"open", "create", "syncdir", "write", "sync", "mkdir", "rename", "read", "truncate", "remove"},
	}
	run := func(t *testing.T, errno syscall.Errno, n int, lasting bool, ending string) (failed string, err error) {
		mem, seen, healed := storagetest.NewMem(t), 0, false
		mem.FailEvery(errno, func(op, name string) bool {
			// The failure mark is exempt: see TestRestartAfterFailedFsync for a disk that refuses it.
			if healed || !slices.Contains(faults[errno], op) || strings.HasSuffix(name, storage.FailureMarkName) {
				return false
			}
			if seen++; seen == n {
				failed = op + " " + name
			}
			return seen == n || lasting && seen > n
		})
		var m faultModel
		o := storagetest.Options(mem, storagetest.Config())
		m.stop(m.play(&o, script), &o, ending == "stop")
		healed = true
		for round := range 2 {
			least := m.Acked
			if round == 1 || ending == "power cut" || o.Clean {
				mem, least = mem.AfterCrash(uint64(n)), m.Flushed
				o.FS = mem
			}
			l, err := storage.OpenLog(o)
			if err != nil {
				return failed, err
			}
			err = errors.Join(m.Check(l, least), l.Flush())
			m.Flushed = int(l.EndOffset())
			if m.stop(l, &o, false); err != nil {
				return failed, fmt.Errorf("start %d: %w", round, err)
			}
		}
		return failed, nil
	}
	synctest.Test(t, func(t *testing.T) {
		for errno := range faults {
			for turn, ending := range []string{"stop", "kill", "power cut"} {
				for _, lasting := range golden.Scale([]bool{ending == "stop"}, []bool{false, true}) {
					// A quick run still fails every operation, but the endings take turns.
					for n := golden.Scale(1+turn, 1); ; n += golden.Scale(3, 1) {
						failed, err := run(t, errno, n, lasting, ending)
						if err != nil {
							t.Errorf("%v at operation %d (%s), lasting=%v, then %s: %v", errno, n, failed, lasting, ending, err)
						}
						if failed == "" || err != nil {
							break
						}
					}
				}
			}
		}
	})
}

// A cut between two batches leaves a valid file, and a transaction index that names markers which are gone.
func TestLostAbortMarkerAbortsNoLaterTransaction(t *testing.T) {
	const steps = "paAaA"
	for kept := range len(steps) {
		mem, m := storagetest.NewMem(t), new(storagetest.Model)
		l := storagetest.Open(t, mem, storagetest.Config())
		var sizes []int64
		for _, step := range []byte(steps) {
			sizes = append(sizes, l.Size())
			storagetest.Must(t, m.Append(l, step))
		}
		o := storagetest.Options(mem, storagetest.Config())
		storagetest.Must(t, l.Close())
		f, err := mem.OpenFile(o.Dir+"/00000000000000000000.log", os.O_RDWR, 0)
		storagetest.Must(t, err)
		storagetest.Must(t, f.Truncate(sizes[kept]), f.Close())

		o.Clean, o.RecoveryPoint, m.Steps = true, storage.Offset(len(steps)), steps[:kept]
		l, err = storage.OpenLog(o)
		storagetest.Must(t, err)
		storagetest.Must(t, m.Append(l, 'a'), m.Append(l, 'C'))
		if err := m.Check(l, kept+2); err != nil {
			t.Errorf("%d batches kept: %v", kept, err)
		}
		l.Abandon()
	}
}
