package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/journal"
)

// journalFileMin keeps the journal of a tiny volume useful.
const journalFileMin = 32 << 10

// openJournal reads the journal of a directory whose logs are not open, and replaces the one that it had.
func (m *Manager) openJournal(d *dataDir) error {
	m.abandonJournal(d)
	fileBytes := int64(journal.FileBytesMax)
	if usage, err := d.usage(); err == nil && usage.Known() { // all files together take at most 4% of the volume
		fileBytes = min(fileBytes, max(usage.Total/200, journalFileMin))
	}
	if m.o.JournalFileBytes > 0 {
		fileBytes = m.o.JournalFileBytes
	}
	j, err := journal.Open(journal.Options{
		FS: m.o.FS, Dir: d.path, FileBytes: int(fileBytes), Log: m.log,
		Usable: func() error { return cmp.Or(d.offline(), d.checkMounted()) },
		Checkpointed: func() { // so that a recovery writes no more again than the journal holds
			if err := m.writeRecoveryPoints(d); err != nil {
				m.log.Error("checkpoint write failed", "directory", d.path, "error", err)
			}
		},
	})
	if errors.As(err, new(*journal.VersionError)) {
		return &DirError{d.path, err}
	}
	if err != nil {
		return err
	}
	if damage := j.Damage(); damage != nil {
		guard.LogIncomplete.Error(m.log, "the journal is damaged: durable partitions may have lost acknowledged records",
			"directory", d.path, "error", damage)
	}
	d.journal.Store(j)
	return nil
}

// openJournals is openJournal at the start. An error of the disk takes the directory offline.
func (m *Manager) openJournals() error {
	for _, d := range m.dirs {
		if d.offline() != nil || d.metadataOnly {
			continue
		}
		err := m.openJournal(d)
		switch {
		case errors.As(err, new(*DirError)):
			return err
		case err != nil && d == m.metadataDir:
			return dirErrorf(d.path, "the metadata directory cannot be used: %w", err)
		case err != nil:
			d.fail(err)
		}
	}
	return nil
}

// journalRecovered ends the recovery of a directory whose logs were all tried. keeps M7
func (m *Manager) journalRecovered(d *dataDir) {
	var unopened []TopicPartition
	m.mu.RLock()
	for tp, failed := range m.failed {
		if failed.dir == d {
			unopened = append(unopened, tp)
		}
	}
	m.mu.RUnlock()
	if err := d.journal.Load().Recovered(unopened); err != nil {
		m.log.Warn("the journal of the last run is kept", "directory", d.path, "error", err)
	}
}

// replayStray completes a partition's files from the journal before they are set aside. keeps M7
func (m *Manager) replayStray(d *dataDir, tp TopicPartition) error {
	if j := d.journal.Load(); j == nil || !j.Concerns(tp) {
		return nil
	}
	o := m.logOptions(d, tp)
	o.Failed, o.AfterFailure = nil, true
	l, err := storage.OpenLog(o)
	if err != nil {
		return err
	}
	return l.Close()
}

// replayFailedStray is replayStray for a log that has failed or was never opened. It is set aside even if that fails again. keeps M7
func (m *Manager) replayFailedStray(d *dataDir, tp TopicPartition) {
	err := d.offline()
	if err == nil {
		_, err = m.o.FS.Stat(path.Join(d.path, tp.String())) // a missing directory must not be created
	}
	if err == nil {
		err = m.replayStray(d, tp)
	}
	if err != nil {
		m.log.Error("a stray partition may lack its last records, because the journal cannot be replayed into it",
			"partition", tp.String(), "directory", d.path, "error", err)
	}
}

// purgeJournal removes the records of these partitions from the journal's files. An error does not wrap its cause, which may be the
// failure of one other log, and must not pass for one of the directory.
func (d *dataDir) purgeJournal(logs ...TopicPartition) error {
	if j := d.journal.Load(); j != nil && len(logs) > 0 {
		if err := j.Purge(j.After(logs...)); err != nil {
			return fmt.Errorf("removing records from the journal: %v", err)
		}
	}
	return nil
}

// purgeEarlierLog precedes the arrival of a log in d. It has no mark yet, so after a crash the entries of an earlier log of its name
// would be reported as lost.
func (ds *dirSet) purgeEarlierLog(d *dataDir, tp TopicPartition) {
	if err := d.purgeJournal(tp); err != nil {
		ds.log.Warn("the journal keeps records of an earlier log of this name", "partition", tp.String(), "directory", d.path, "error", err)
	}
}

// PurgeFormerLogs removes a topic's records from the journals of the directories that no longer have their logs.
func (m *Manager) PurgeFormerLogs(topic string) (err error) {
	for _, d := range m.dirs {
		j := d.journal.Load()
		if j == nil || d.offline() != nil {
			continue
		}
		former := slices.DeleteFunc(j.Logs(), func(tp TopicPartition) bool {
			h, failed, _ := m.lookup(tp)
			return tp.Topic != topic || failed.dir == d || (h != nil && h.dir == d)
		})
		if failed := d.purgeJournal(former...); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", d.path, failed))
		}
	}
	return err
}

// JournalStats describes the journal of each directory that has one, by path.
func (ds *dirSet) JournalStats() map[string]journal.Stats {
	stats := map[string]journal.Stats{}
	for _, d := range ds.dirs {
		if j := d.journal.Load(); j != nil {
			stats[d.path] = j.Stats()
		}
	}
	return stats
}

// closeJournal removes the journal of an online directory whose logs are closed. It fails if a log may still need it.
func (d *dataDir) closeJournal() error {
	if j := d.journal.Load(); j != nil && d.offline() == nil {
		return j.Close()
	}
	return nil
}

// abandonJournal closes the files of a directory's journal, and leaves them as they are.
func (ds *dirSet) abandonJournal(d *dataDir) {
	if j := d.journal.Load(); j != nil {
		if err := j.Abandon(); err != nil {
			ds.log.Warn("could not close the journal", "directory", d.path, "error", err)
		}
	}
}
