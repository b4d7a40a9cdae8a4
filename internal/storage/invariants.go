package storage

import "github.com/quire-log/quire/internal/base/invariants"

// checkInvariants allocates nothing while they hold, so that tests can still count an append's allocations.
func (l *Log) checkInvariants() {
	segs, start, flushed, end := l.list(), l.StartOffset(), l.RecoveryPoint(), l.EndOffset()
	if active := segs[len(segs)-1]; active != l.active.seg || active.base > end {
		invariants.Fail("storage I1: %s ends at %d, and its last segment begins at %d", l.name, end, active.base)
	}
	for i, s := range segs[1:] {
		if segs[i].base >= s.base {
			invariants.Fail("storage I1: %s has segment %d after %d", l.name, s.base, segs[i].base)
		}
	}
	if start > flushed || flushed > end {
		invariants.Fail("storage I3: %s has start %d, recovery point %d and end %d", l.name, start, flushed, end)
	}
	if l.producers.EndOffset() != end {
		invariants.Fail("storage I6: %s ends at %d, and its producer state at %d", l.name, end, l.producers.EndOffset())
	}
	epochs := l.epochs.list()
	for i, e := range epochs {
		if e.StartOffset > end || i > 0 && (e.Epoch <= epochs[i-1].Epoch || e.StartOffset <= epochs[i-1].StartOffset) {
			invariants.Fail("storage I14: %s ends at %d and has the epochs %v", l.name, end, epochs)
		}
	}
}
