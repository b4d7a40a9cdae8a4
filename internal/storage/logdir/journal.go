package logdir

import (
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/journal"
)

// journalFileMin keeps the journal of a tiny volume useful.
const journalFileMin = 64 << 10

// openJournal reads the journal of a directory whose logs are not open, and replaces the one that it had.
func (m *Manager) openJournal(d *dataDir) error {
	m.abandonJournal(d)
	fileBytes := int64(journal.FileBytesMax)
	if usage, err := m.o.FS.Usage(d.path); err == nil { // all files together take at most 4% of the volume
		fileBytes = min(fileBytes, max(usage.Total/100, journalFileMin))
	}
	if m.o.JournalFileBytes > 0 {
		fileBytes = m.o.JournalFileBytes
	}
	j, err := journal.Open(journal.Options{
		FS: m.o.FS, Dir: d.path, FileBytes: int(fileBytes), Log: m.log,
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
		m.log.Error("the journal is damaged: durable partitions may have lost acknowledged records", "directory", d.path, "error", damage)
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
	err := d.journal.Load().Recovered(func(tp TopicPartition) bool {
		_, failed, _ := m.lookup(tp)
		return failed.dir == d
	})
	if err != nil {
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

// purgeJournal removes the records of these partitions from the journal's files. An error does not wrap its cause, which may be the
// failure of one other log, and must not pass for one of the directory.
func (d *dataDir) purgeJournal(logs ...TopicPartition) error {
	if j := d.journal.Load(); j != nil {
		if err := j.Purge(logs...); err != nil {
			return fmt.Errorf("removing records from the journal: %v", err)
		}
	}
	return nil
}

// closeJournal removes the journal of an online directory whose logs are closed. It fails if a log may still need it.
func (d *dataDir) closeJournal() error {
	if j := d.journal.Load(); j != nil && d.offline() == nil {
		return j.Close()
	}
	return nil
}

// abandonJournal closes the files of a directory's journal, and leaves them as they are.
func (m *Manager) abandonJournal(d *dataDir) {
	if j := d.journal.Load(); j != nil {
		if err := j.Abandon(); err != nil {
			m.log.Warn("could not close the journal", "directory", d.path, "error", err)
		}
	}
}
