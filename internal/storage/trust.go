package storage

import (
	"sync/atomic"

	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// An endTrust answers whether the end of a log can be trusted.
//
// While the log runs, no power cut loses a record below durableEnd: what its segments have fsynced, and what its journal entries add to
// that. trustjournal.go says when those entries count.
//
// After a restart, a replica uses the marks of its log to vouch for the records that it has acknowledged. marks.go says what each mark
// survives, and trustrecovery.go what a start concludes from an end that it has to cut. trustzeros.go stores what it needs for that.
//
// An endTrust writes no batch and starts no flush. The log tells it what has happened, and trustapi.go passes on its answers.
type endTrust struct {
	log       trustedLog
	partition TopicPartition
	dir       *logfile.Dir
	config    *atomic.Pointer[Config]
	metadata  bool
	owner     journal.Owner

	// synced is how far the segments are fsynced. The recovery point is higher if the log start offset passed it.
	synced      atomic.Int64                   // changed under Log.mu, like the next two
	stream      atomic.Pointer[journal.Stream] // nil unless the journal may have entries under journalMark
	journalMark journalMark
	onSafe      atomic.Pointer[func()] // see Log.OnSafe

	marks           marks
	failureUnmarked atomic.Bool // the log failed, and its failure mark could not be written
	zeros           zeroWrites
	found           startFindings
}

// A trustedLog is what an endTrust needs of its Log.
type trustedLog interface {
	EndOffset() Offset
	Size() int64
	journal() *journal.Journal
	diskError(error) error
	changeFiles(step func() error) error
}

// init precedes any other call.
func (t *endTrust) init(l *Log, owner journal.Owner) {
	t.log, t.owner = l, owner
	t.partition, t.config, t.metadata = l.partition, &l.config, l.metadata
	t.dir, t.marks.dir = l.dir, l.dir
}

func (t *endTrust) syncedEnd() Offset    { return Offset(t.synced.Load()) }
func (t *endTrust) setSynced(end Offset) { t.synced.Store(int64(end)) }

// durableEnd is the offset below which no power cut loses a record. keeps I28
func (t *endTrust) durableEnd() Offset {
	if s := t.entries(); s != nil {
		return s.Durable(t.syncedEnd())
	}
	return t.syncedEnd()
}

// notify calls the function of Log.OnSafe.
func (t *endTrust) notify() {
	if f := t.onSafe.Load(); f != nil {
		(*f)()
	}
}

func (t *endTrust) has(m mark) bool { return t.marks.has(m) }

// set adds or removes a mark. The log is not locked, and set takes no lock if nothing changes.
func (t *endTrust) set(m mark, marked bool) error {
	if t.has(m) == marked {
		return nil
	}
	if marked {
		return t.log.changeFiles(func() error { return t.marks.add(m) })
	}
	return t.log.changeFiles(func() error { return t.marks.remove(m) })
}

// setLoss is Log.SetLossMark.
func (t *endTrust) setLoss(marked bool) error {
	if err := t.set(lossMark, marked); err != nil || !marked {
		return err
	}
	return t.stopVouching()
}

// stopVouching is Log.StopVouching.
func (t *endTrust) stopVouching() error {
	for m := range markCount {
		if markRules[m].loss {
			continue
		}
		if err := t.set(m, false); err != nil {
			return err
		}
	}
	return nil
}

// failed creates the failure mark. The disk may refuse that too, so it is tried again when the log closes, and
// logs with a flush setting do not rely on it.
func (t *endTrust) failed() {
	t.failureUnmarked.Store(t.marks.add(failureMark) != nil)
}

// closed is the second attempt of failed.
func (t *endTrust) closed() {
	if t.failureUnmarked.Load() {
		t.failed()
	}
}

// moved follows the switch to a copy in another log directory, while the log still has the old journal. Log.mu is held.
func (t *endTrust) moved() {
	t.forgetEntries() // the copy has no journal mark
	t.marks.moved()
}
