package storage

// Written reports whether the active segment is open and has records. Close then has several files to fsync.
func (l *Log) Written() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.active.file != nil && l.active.seg.size.Load() > 0
}

// Rewriting reports whether a Rewrite is running.
func (l *Log) Rewriting() bool { return len(l.rewriting) > 0 }

// SegmentsShowStart reports whether the name of the first segment gives the log start offset, after a crash too.
func (l *Log) SegmentsShowStart() bool {
	return !l.Tiered() && l.StartOffset() <= min(l.FirstBaseOffset(), Offset(l.syncedFirstBase.Load()))
}

// StoredRecoveryPoint is the recovery point for the checkpoint. It does not follow the log start offset past unflushed records, which a
// crash can bring back. keeps I2
func (l *Log) StoredRecoveryPoint() Offset { return min(l.RecoveryPoint(), l.trust.syncedEnd()) }

// MarkDeleted renames the log's directory to its -delete form (durably); the caller removes it later.
func (l *Log) MarkDeleted(newDir string) error {
	defer l.lockAndStop(forClosing)()
	if err := l.dir.MoveTo(newDir); err != nil {
		return l.diskError(err)
	}
	if err := l.syncParent(); err != nil {
		return l.fail(err)
	}
	l.trust.forgetEntries()
	place := *l.placement.Load()
	place.Journal = nil // the partition's name may go to another log
	l.placement.Store(&place)
	return nil
}

// Fail takes the log offline because of err, such as a failure of its directory. A log that is offline keeps its first cause.
func (l *Log) Fail(err error) { l.takeOffline(err) }
