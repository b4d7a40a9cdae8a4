package storage

import "errors"

// These methods give other packages the answers of the log's endTrust, and let a replica say what it vouches for.

// SafeEnd is the offset below which records may be acknowledged: the end offset, unless the log is durable (I28).
// The function of OnSafe is called when it has risen. It can fall for the time of a flush; what was safe stays so.
func (l *Log) SafeEnd() Offset {
	if l.Durable() {
		return min(l.trust.durableEnd(), l.EndOffset())
	}
	return l.EndOffset()
}

// OnSafe sets a function that is called after an fsync. It must not block. The log is not locked.
func (l *Log) OnSafe(f func()) { l.trust.onSafe.Store(&f) }

// LostFlushed reports whether OpenLog found a loss that no power cut explains: of all segments, or of records below the
// recovery point.
func (l *Log) LostFlushed() bool { return l.trust.found.lostFlushed }

// LossMarked returns what SetLossMark last stored, also in an earlier run.
func (l *Log) LossMarked() bool { return l.trust.has(lossMark) }

// SetLossMark durably records that the log lost committed records, or that this no longer matters. A loss implies StopVouching.
func (l *Log) SetLossMark(marked bool) error { return l.trust.setLoss(marked) }

// StopVouching removes every mark which says that the log has all records that it acknowledged.
func (l *Log) StopVouching() error { return l.trust.stopVouching() }

// FsyncMarked returns what SetFsyncMark last stored, also in an earlier run.
func (l *Log) FsyncMarked() bool { return l.trust.has(fsyncMark) }

// SetFsyncMark durably records whether the log has fsynced every record that it acknowledged.
func (l *Log) SetFsyncMark(marked bool) error { return l.trust.set(fsyncMark, marked) }

// CacheMarked reports whether the log has lost no write since MarkCached was called, in this run or an earlier one.
func (l *Log) CacheMarked() bool { return l.trust.has(cacheMark) }

// MarkCached records that the log has every record that it acknowledged.
func (l *Log) MarkCached() error { return l.trust.set(cacheMark, true) }

// InDoubt reports whether a recovery has cut a write that may have been acknowledged, in this run or an earlier one.
func (l *Log) InDoubt() bool { return l.trust.has(doubtMark) }

// Torn reports whether a recovery has cut a batch that looked unfinished, and that may have bypassed the journal.
func (l *Log) Torn() bool { return l.trust.has(tornMark) }

// EndDoubt durably records that the log has all committed records again.
func (l *Log) EndDoubt() error {
	return errors.Join(l.trust.set(doubtMark, false), l.trust.set(tornMark, false))
}
