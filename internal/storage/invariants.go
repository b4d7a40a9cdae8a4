package storage

import "github.com/quire-log/quire/internal/invariants"

// unlock releases mu after a change of the log. Builds with invariants first check those that need no I/O.
func (l *Log) unlock() {
	defer l.mu.Unlock()
	if invariants.Enabled && l.usable() == nil {
		l.checkInvariants()
	}
}

func (l *Log) checkInvariants() {
	segs, start, flushed, end := l.list(), l.StartOffset(), l.RecoveryPoint(), l.EndOffset()
	active := segs[len(segs)-1]
	invariants.Check(active == l.active.seg && active.base <= end, "storage I1: %s ends at %d, and its last segment begins at %d", l.name, end, active.base)
	for i, s := range segs[1:] {
		if segs[i].base >= s.base {
			invariants.Check(false, "storage I1: %s has segment %d after %d", l.name, s.base, segs[i].base)
		}
	}
	invariants.Check(start <= flushed && flushed <= end, "storage I3: %s has start %d, recovery point %d and end %d", l.name, start, flushed, end)
	invariants.Check(l.producers.EndOffset() == end, "storage I6: %s ends at %d, and its producer state at %d", l.name, end, l.producers.EndOffset())
	epochs := l.epochs.list()
	for i, e := range epochs {
		if e.StartOffset > end || i > 0 && (e.Epoch <= epochs[i-1].Epoch || e.StartOffset <= epochs[i-1].StartOffset) {
			invariants.Check(false, "storage I14: %s ends at %d and has the epochs %v", l.name, end, epochs)
		}
	}
}
