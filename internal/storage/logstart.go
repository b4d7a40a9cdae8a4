package storage

import "github.com/quire-log/quire/internal/private"

// raiseStart moves the log start offset up, if it is lower. storeTieredStart must then follow. The log is locked.
func (l *Log) raiseStart(start Offset, by StartMover, cause string) (raised bool) {
	if start <= l.StartOffset() {
		return false
	}
	if o := l.retention.takeOverride(start); o != nil {
		l.event(EventHoldOverridden, o.end, "%s", o.cause)
	}
	l.start.Store(int64(start))
	if l.RecoveryPoint() < start {
		l.recoveryPoint.Store(int64(start))
	}
	if l.events != nil {
		l.events(Event{Partition: l.partition, Kind: EventLogStart, Offset: start, MovedBy: by, Cause: cause})
	}
	defer l.notifyChange() // the last stable offset may move too
	l.producers.AdvanceLogStart(start)
	l.epochs.truncateFromStart(start)
	return true
}

// storeTieredStart follows raiseStart. The files are locked.
func (l *Log) storeTieredStart() error {
	if !l.Tiered() {
		return nil // the next flush saves the epochs, and OpenLog repeats the cut
	}
	return l.storeEpochs(l.StartOffset() + 1) // after a crash, the first epoch bounds the start of a tiered log
}

// awaitTieredStart is storeTieredStart for a caller without locks. Only a tiered log waits for filesMu.
func (l *Log) awaitTieredStart() error {
	if !l.Tiered() {
		return nil
	}
	return l.WithLock(func(Locked) error { return l.storeTieredStart() })
}

// storeStartLater is the goroutine that ApplyStart starts. An error has failed the log, or the log is closed.
func (l *Log) storeStartLater(<-chan struct{}) {
	for {
		start := l.StartOffset()
		err := l.awaitTieredStart()
		if l.background.Ended("start", func() bool { return err != nil || l.StartOffset() == start }) {
			return
		}
	}
}

// DeleteRecords raises the log start offset to offset, never lowers it, and returns the result. DeleteOldSegments later
// deletes the segments below it. It does not ask for limits.
func (l *Log) DeleteRecords(offset Offset) (Offset, error) {
	if err := l.hideBelow(offset, private.CauseRequest); err != nil {
		return 0, err
	}
	return l.StartOffset(), l.awaitTieredStart()
}

// hideBelow is raiseStart for a caller without locks.
func (l *Log) hideBelow(offset Offset, cause string) error {
	l.lock()
	defer l.unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if end := l.EndOffset(); offset < 0 || offset > end {
		return &OutOfRangeError{l.partition, offset, l.StartOffset(), end}
	}
	by, cause := moverOf(cause)
	l.raiseStart(offset, by, cause)
	return nil
}

// RequestStart is Locked.RaiseStart for a caller that needs no WithLock.
func (l *Log) RequestStart(start Offset, cause string) error {
	l.lock()
	err := l.usable()
	raised := err == nil && l.raiseOrPropose(start, cause)
	l.unlock()
	if !raised {
		return err
	}
	return l.awaitTieredStart()
}

// requestStart is Locked.RaiseStart. The files are locked.
func (l *Log) requestStart(start Offset, cause string) error {
	if !l.raiseOrPropose(start, cause) {
		return nil
	}
	return l.storeTieredStart()
}

// raiseOrPropose raises the log start offset if that is permitted. Otherwise it proposes it, and ApplyStart follows if the proposal is
// committed. The log is locked. keeps I35
func (l *Log) raiseOrPropose(start Offset, cause string) (raised bool) {
	if start <= l.StartOffset() {
		return false
	}
	if l.permitted().Start < start {
		l.limits.Propose(l, Limits{Start: start, Cause: cause})
		return false
	}
	by, cause := moverOf(cause)
	return l.raiseStart(start, by, cause)
}

// ApplyStart raises the log start offset to that of committed limits. Without a cause, they are the start of a follower's leader.
// A committed start waits for no fsync, because the metadata has it after a crash.
func (l *Log) ApplyStart(limits Limits) error {
	if err := l.hideBelow(limits.Start, limits.Cause); err != nil || !l.Tiered() {
		return err
	}
	if limits.Cause == "" {
		return l.awaitTieredStart()
	}
	l.background.Start("start", l.storeStartLater)
	return nil
}

// moverOf turns the Cause of Limits into the fields of an EventLogStart.
func moverOf(cause string) (StartMover, string) {
	switch cause {
	case "":
		return MovedByLeader, "the leader's log starts there"
	case private.CauseRequest:
		return MovedByRequest, "records below it were deleted by request"
	}
	return MovedByRetention, cause
}
