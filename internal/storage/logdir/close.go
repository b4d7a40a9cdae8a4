package logdir

import (
	"errors"
	"sync"
)

// errClosed is returned after Close or Abort.
var errClosed = errors.New("the log manager is closed")

// Close stops the background work, closes every log and writes the checkpoints. A directory whose logs all closed
// without error gets a clean shutdown file with brokerEpoch. The locks are released last. Only the first call of Close
// or Abort does anything.
func (m *Manager) Close(brokerEpoch int64) error {
	if !m.stopWork() {
		return nil
	}
	errs := make([]error, len(m.dirs))
	var group sync.WaitGroup
	for i, d := range m.dirs {
		group.Go(func() { errs[i] = m.closeDir(d, brokerEpoch) })
	}
	group.Wait()
	return errors.Join(append(errs, m.unlock())...)
}

// stopWork stops the background work. Only its first call returns true.
func (m *Manager) stopWork() bool {
	m.mu.Lock()
	first := !m.closed
	m.closed = true
	for _, v := range m.moves {
		v.cancel()
	}
	m.mu.Unlock()
	if !first {
		return false
	}
	m.Stop()
	for i := range m.stripes { // wait for running creations and deletions; new ones see m.closed
		m.stripes[i].Lock()
		m.stripes[i].Unlock() //lint:ignore SA2001 it only waits for the holder
	}
	m.remover.abandon()
	return true
}

func (m *Manager) closeDir(d *dataDir, brokerEpoch int64) error {
	if d.lock == nil {
		return nil
	}
	if d.metadataOnly {
		m.mu.RLock()
		metadata := m.metadataLog
		m.mu.RUnlock()
		if metadata != nil {
			return metadata.Close()
		}
		return nil
	}
	offline := d.offline()
	held := m.logsIn(d, nil)
	// Get the high watermarks first, because the callback may read the logs.
	for _, h := range held {
		m.refreshWatermark(h)
	}
	errs := []error{m.closeLogs(d, held)}
	m.mu.RLock()
	metadata, unrecovered := m.metadataLog, !d.loaded && !d.clean
	for _, f := range m.failed {
		unrecovered = unrecovered || f.dir == d
	}
	m.mu.RUnlock()
	if metadata != nil && d == m.metadataDir {
		errs = append(errs, metadata.Close())
	}
	err := errors.Join(errs...)
	if kept := d.closeJournal(); kept != nil && unrecovered {
		m.log.Warn("the journal is kept", "directory", d.path, "error", kept)
	} else {
		err = errors.Join(err, kept)
	}

	logs := func(into []*managedLog) []*managedLog { return append(into, held...) }
	err = errors.Join(err,
		d.write(recoveryPoints, logs),
		d.write(logStarts, logs),
		d.write(highWatermarks, logs),
		d.writeCleaner())
	switch {
	case offline != nil:
		m.log.Error("log directory is offline and not marked clean", "directory", d.path, "error", offline)
		return nil // the failures of its logs were already reported
	case err != nil:
		m.log.Error("log directory is not marked clean: the next start recovers its logs",
			"directory", d.path, "error", err)
		return err
	case unrecovered:
		m.log.Warn("log directory is not marked clean because some logs were not recovered", "directory", d.path)
		return nil
	}
	return writeCleanMark(m.o.FS, d.path, brokerEpoch)
}

// Abort closes everything without writing, as after a second SIGTERM.
func (m *Manager) Abort() {
	if !m.stopWork() {
		return
	}
	for _, h := range m.logsIn(nil, nil) {
		h.log.Abandon()
	}
	m.mu.RLock()
	metadata := m.metadataLog
	m.mu.RUnlock()
	if metadata != nil {
		metadata.Abandon()
	}
	if err := m.unlock(); err != nil {
		m.log.Warn("could not release the directory lock", "error", err)
	}
}
