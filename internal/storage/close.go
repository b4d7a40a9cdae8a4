package storage

// Close flushes the log, trims preallocated files, and writes the producer snapshot and window at the end offset. It
// returns after the log's goroutines have ended.
func (l *Log) Close() error {
	l.background.Stop()
	unlock := l.lockAndStop(forClosing)
	if l.closed {
		unlock()
		return l.Err()
	}
	if err := l.Err(); err != nil {
		l.closeFiles()
		unlock()
		return err
	}
	err := l.extendEpochs(l.EndOffset())
	unlock()
	if err == nil {
		err = l.Flush()
	}
	if err == nil && l.filesUnsynced() {
		err = l.syncs.Do(true, l.sync)
	}
	if err == nil {
		err = l.ListSegments()
	}
	defer l.lockAndStop(forClosing)()
	if l.closed {
		return err
	}
	if err == nil {
		err = l.finishClose()
	}
	l.closeFiles()
	return l.diskError(err)
}

// extendEpochs saves new leader epochs the cheap way, if the batches could give them all again. Those of compacted or remote segments
// cannot. It is for a start, a stop and the checkpoint, where thousands of logs do so at once.
func (l *Log) extendEpochs(end Offset) error {
	if len(l.list()) > 1 || l.Tiered() {
		return nil
	}
	return l.epochs.extendInPlace(end)
}

// finishClose writes the files that a start after a clean shutdown relies on. mu is held.
func (l *Log) finishClose() error {
	if err := l.epochs.save(l.EndOffset()); err != nil {
		return err
	}
	if err := l.active.seg.saveTxnIndex(); err != nil {
		return err
	}
	if err := l.saveTxnChecksums(); err != nil {
		return err
	}
	if err := l.refreshFilterMark(); err != nil {
		return err
	}
	if l.active.mark.CRCOf(l.active.seg.base) == 0 {
		if err := l.active.markSegment(); err != nil {
			return err
		}
	}
	if err := l.active.finish(true); err != nil {
		return err
	}
	created, err := l.producers.Save()
	if err != nil {
		return err
	}
	if created || !l.active.nameSynced || l.renamesUnsynced {
		if err := l.dir.Sync(); err != nil {
			return err
		}
	}
	l.syncedFirstBase.Store(int64(l.FirstBaseOffset()))
	return nil
}

// Abandon closes without writing anything, as after a failure.
func (l *Log) Abandon() {
	l.background.Stop()
	defer l.lockAndStop(forClosing)()
	l.closeFiles()
}

// closeFiles closes the log. Regions that readers hold stay readable. mu is held.
func (l *Log) closeFiles() {
	if l.closed {
		return
	}
	l.closed = true
	l.epochs.close()
	l.trust.closed()
	l.active.release()
	for _, s := range l.list() {
		s.retire()
	}
}
