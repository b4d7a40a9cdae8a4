package storage

import "github.com/quire-log/quire/internal/private"

// raiseStart moves the log start offset up. mu is held.
func (l *Log) raiseStart(start Offset, by StartMover, cause string) error {
	if start <= l.StartOffset() {
		return nil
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
	if !l.Tiered() {
		return nil // the next flush saves the epochs, and OpenLog repeats the cut
	}
	return l.diskError(l.epochs.saveUnlessFull(start + 1)) // after a crash, the first epoch bounds the start of a tiered log
}

// DeleteRecords raises the log start offset to offset, never lowers it, and returns the result. DeleteOldSegments later
// deletes the segments below it. It does not ask for limits.
func (l *Log) DeleteRecords(offset Offset) (Offset, error) {
	return l.deleteBelow(offset, private.CauseRequest)
}

func (l *Log) deleteBelow(offset Offset, cause string) (Offset, error) {
	l.mu.Lock()
	defer l.unlock()
	if err := l.usable(); err != nil {
		return 0, err
	}
	if end := l.EndOffset(); offset < 0 || offset > end {
		return 0, &OutOfRangeError{l.partition, offset, l.StartOffset(), end}
	}
	by, cause := moverOf(cause)
	if err := l.raiseStart(offset, by, cause); err != nil {
		return 0, err
	}
	return l.StartOffset(), nil
}

// requestStart raises the log start offset if that is permitted. Otherwise it proposes it, and ApplyStart follows if the proposal is
// committed. mu is held. keeps I35
func (l *Log) requestStart(start Offset, cause string) error {
	if start <= l.StartOffset() {
		return nil
	}
	if l.permitted().Start < start {
		l.limits.Propose(l, Limits{Start: start, Cause: cause})
		return nil
	}
	by, cause := moverOf(cause)
	return l.raiseStart(start, by, cause)
}

// ApplyStart raises the log start offset to that of committed limits. Without a cause, they are the start of a follower's leader.
func (l *Log) ApplyStart(limits Limits) error {
	_, err := l.deleteBelow(limits.Start, limits.Cause)
	return err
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
