package logdir

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/storage"
)

// Only a full start can report a loss or a doubt, so the journal that shows one stays.
var errJournalShowsLoss = errors.New("it shows that records may be lost")

// HasJournal reports whether a directory has files of a journal.
func (m *Manager) HasJournal() bool {
	return slices.ContainsFunc(m.dirs, func(d *dataDir) bool {
		j := d.journal.Load()
		return j != nil && j.HasFiles()
	})
}

// DrainJournals moves the records of the journals into the segments, and removes the journals. It is for a node that stops before it
// has loaded its logs, and Abort follows it. The stored high watermarks stay, so the next start still finds what the crash has lost.
func (m *Manager) DrainJournals(owner Owner) (err error) {
	m.SetOwner(owner)
	for _, d := range m.dirs {
		if failed := m.drainJournal(d); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", d.path, failed))
		}
	}
	return err
}

func (m *Manager) drainJournal(d *dataDir) error {
	j := d.journal.Load()
	if j == nil || d.offline() != nil {
		return d.offline()
	}
	if j.Damage() != nil || j.InDoubt() {
		return errJournalShowsLoss
	}
	for _, f := range d.found.live {
		if j.Concerns(f.tp) && m.managed(f.tp) == nil {
			if err := m.replayUnopened(d, f.tp); err != nil {
				return err
			}
		}
	}
	if err := j.Recovered(nil); err != nil {
		return err
	}
	return j.Close()
}

func (m *Manager) replayUnopened(d *dataDir, tp TopicPartition) error {
	o := m.logOptions(d, tp)
	o.Failed, o.LogStart = nil, 0 // only committed metadata deletes records
	l, err := storage.OpenLog(o)
	if err != nil {
		return err
	}
	defer l.Abandon() // Close would list segments that nothing has checked
	return l.Flush()
}
