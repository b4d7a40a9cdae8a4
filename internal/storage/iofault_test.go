package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/golden"
)

// A faultModel is what was written to a log, one record a batch, by a client that retries what may be retried.
type faultModel struct {
	steps   string // of each offset: a or b is that producer's transactional record, A or B its abort, C or D its commit, p a plain record
	acked   int
	flushed int
}

func (m *faultModel) append(l *Log, step byte) error {
	b, o := batch(1, 1000), AppendOptions{}
	switch step {
	case 'a', 'b':
		b = batch(1, 1000, by(int64(step-'a'), 0, int32(strings.Count(m.steps, string(step)))), transactional)
	case 'A', 'B', 'C', 'D':
		b, o.Origin = record.AppendEndTxnMarker(nil, int64(step-'A')%2, 0, step >= 'C', 0, 1000), FromCoordinator
	}
	m.steps += string(step)
	_, err := l.Append(b, o)
	if err == nil {
		m.acked = len(m.steps)
	} else if l.Err() == nil {
		m.steps = m.steps[:m.acked] // I6
	}
	return err
}

// play runs a script of steps, flushes (f), rolls (r), truncations by two records (t), clean restarts (s) and kills (k).
// It stops at a step that fails twice, and returns the log if one is open.
func (m *faultModel) play(o *LogOptions, script string) *Log {
	l, err := OpenLog(*o)
	for i := 0; i < len(script) && err == nil; i++ {
		for range 2 {
			switch step := script[i]; step {
			case 'f':
				if err = l.Flush(); err == nil {
					m.flushed = m.acked
				}
			case 'r':
				err = l.Roll()
				synctest.Wait()
			case 't':
				m.acked = len(m.steps) - 2
				m.flushed = min(m.flushed, m.acked)
				if err = l.Truncate(Offset(m.acked)); l.Err() == nil {
					m.steps = m.steps[:l.EndOffset()]
				}
			case 's', 'k':
				m.stop(l, o, step == 's')
				l, err = OpenLog(*o)
				o.Clean = false
			default:
				err = m.append(l, step)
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
func (m *faultModel) stop(l *Log, o *LogOptions, cleanly bool) {
	if l == nil {
		return
	}
	if o.Clean = cleanly && l.Close() == nil; o.Clean {
		m.flushed = m.acked
	}
	l.Abandon()
	o.RecoveryPoint = l.RecoveryPoint()
}

// visible lists the offsets that a consumer gets of the first n steps.
func (m *faultModel) visible(n int, committed bool) (offsets []Offset) {
	for i, step := range m.steps[:n] {
		if step < 'a' {
			continue
		}
		if committed && step != 'p' {
			end := strings.IndexAny(m.steps[i:n], map[rune]string{'a': "AC", 'b': "BD"}[step])
			if end < 0 {
				break
			}
			if m.steps[i+end] < 'C' {
				continue
			}
		}
		offsets = append(offsets, Offset(i))
	}
	return offsets
}

// consume reads a log batch by batch as a consumer does.
func consume(l *Log, committed bool) (offsets []Offset, _ error) {
	limit := l.EndOffset()
	if committed {
		limit = l.LastStableOffset(limit)
	}
	for at := l.StartOffset(); at < limit; {
		d, err := l.Read(at, ReadOptions{MaxBytes: 1, Limit: limit, MinOneBatch: true})
		if err != nil || d.Size == 0 {
			return offsets, err
		}
		b := make(record.Batch, d.Size)
		_, readErr := d.Regions[0].File.ReadAt(b, d.Regions[0].Pos)
		aborted, err := l.AbortedTransactions(at, d.UpperBound)
		d.Release()
		if err := errors.Join(err, readErr, record.Entry(b).Check()); err != nil {
			return nil, err
		}
		hides := func(a AbortedTransaction) bool {
			return committed && a.ProducerID == b.ProducerID() && a.FirstOffset <= at
		}
		if !b.IsControl() && !slices.ContainsFunc(aborted, hides) {
			offsets = append(offsets, b.BaseOffset())
		}
		at = b.LastOffset() + 1
	}
	return offsets, nil
}

func (m *faultModel) check(l *Log, least int) error {
	end := int(l.EndOffset())
	if end < least || end > len(m.steps) {
		return fmt.Errorf("the log ends at %d, want %d to %d", end, least, len(m.steps))
	}
	for _, committed := range []bool{false, true} {
		got, err := consume(l, committed)
		if want := m.visible(end, committed); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("read_committed=%v of %s: %v, %v, want %v", committed, m.steps[:end], got, err, want)
		}
	}
	return nil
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
		mem, seen, healed := newMem(t), 0, false
		mem.FailEvery(errno, func(op, name string) bool {
			// The failure mark is exempt: see TestRestartAfterFailedFsync for a disk that refuses it.
			if healed || !slices.Contains(faults[errno], op) || strings.HasSuffix(name, failureMarkName) {
				return false
			}
			if seen++; seen == n {
				failed = op + " " + name
			}
			return seen == n || lasting && seen > n
		})
		var m faultModel
		o := testOptions(mem, testConfig())
		m.stop(m.play(&o, script), &o, ending == "stop")
		healed = true
		for round := range 2 {
			least := m.acked
			if round == 1 || ending == "power cut" || o.Clean {
				mem, least = mem.AfterCrash(uint64(n)), m.flushed
				o.FS = mem
			}
			l, err := OpenLog(o)
			if err != nil {
				return failed, err
			}
			err = errors.Join(m.check(l, least), l.Flush())
			m.flushed = int(l.EndOffset())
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

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func errOf[T any](_ T, err error) error { return err }

// A log with a flush setting survives a failed fsync and a restart even if the disk refused the failure mark.
func TestRestartAfterFailedFsync(t *testing.T) {
	mem, cfg := newMem(t), testConfig()
	cfg.FlushMessages = 1
	l := openTest(t, mem, cfg)
	broken := true
	mem.FailEvery(syscall.EIO, func(op, _ string) bool { return broken && op != "write" })
	if _, err := l.Append(batch(1, 1000), AppendOptions{LeaderEpoch: -1}); err == nil {
		t.Fatal("acknowledged without an fsync")
	}
	l.Abandon()
	broken = false
	l = openTest(t, mem, cfg)
	must(t, errOf(l.Append(batch(1, 1000), AppendOptions{})))
	l.Abandon()
	l = openTest(t, mem.AfterCrash(0), cfg)
	defer l.Abandon()
	if l.EndOffset() != 2 {
		t.Errorf("the log ends at %d, want 2", l.EndOffset())
	}
}

func TestDuplicateWaitsForFsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		cfg.FlushMessages = 1
		disk := &countingFS{FS: newMem(t), gate: make(chan struct{})}
		l := openTest(t, disk, cfg)
		defer l.Abandon()
		done := make(chan error, 2)
		for range 2 {
			go func() { done <- errOf(l.Append(batch(1, 1000, by(1, 0, 0)), AppendOptions{})) }()
			synctest.Wait()
		}
		if len(done) > 0 {
			t.Error("acknowledged while the fsync runs")
		}
		close(disk.gate)
		must(t, <-done, <-done)
	})
}

func TestFlushMs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig()
		l := openTest(t, newMem(t), cfg)
		defer l.Abandon()
		for i, step := range []struct {
			flushMs, sleepMs int64
			want             Offset
		}{{5000, 4999, 0}, {5000, 1, 2}, {5000, 100, 2}, {200, 100, 4}, {0, 0, 5}, {math.MaxInt64, 1e9, 5}} {
			cfg.FlushMs = step.flushMs
			l.SetConfig(cfg)
			must(t, errOf(l.Append(batch(1, 1000), AppendOptions{})))
			time.Sleep(time.Duration(step.sleepMs) * time.Millisecond)
			synctest.Wait()
			if got := l.RecoveryPoint(); got != step.want {
				t.Errorf("step %d: flushed to %d, want %d", i, got, step.want)
			}
		}
	})
}

// Index entries that are added after a clean start reach the file, so that retention sees the newest timestamp.
func TestTimeIndexGrowsAfterCleanStart(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	for ms := range int64(3) {
		l, err := OpenLog(o)
		must(t, err)
		if got := l.Segments()[0].LargestTimestamp; ms > 0 && got != ms {
			t.Errorf("largest timestamp %d, want %d", got, ms)
		}
		must(t, errOf(l.Append(batch(1, ms+1), AppendOptions{})), l.Close())
		o.Clean = true
	}
}
