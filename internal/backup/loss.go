package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
)

// A cluster that has lost its disks can restart with the same id, and its scheduled backups continue. Prune must not let those empty
// backups replace the last one that has the records. Losses are found by comparing manifests, which also works for the backups of
// older releases. keeps I11

// MissingTopics says that a backup lacks topics of an earlier one, and that this does not look like a planned deletion.
type MissingTopics struct {
	Backup string   `json:"backup"` // the id of the last backup before the loss
	Topics []string `json:"topics"`

	empty []string // the Topics of which the later backup has no records at all, under any topic id
}

func (l *MissingTopics) String() string {
	return fmt.Sprintf("topics of backup %s are gone or began again (%s)", l.Backup, units.Some(l.Topics))
}

// offsets returns the sum of the topic's end offsets. Unlike its size, retention and compaction do not lower that sum.
func (t *Topic) offsets() (n float64) {
	for _, p := range t.Partitions {
		n += float64(p.End)
	}
	return n
}

// preserves reports whether t has kept the data of the earlier topic with its name. With the same topic id, no partition's end offset
// may have fallen below half. With another id, as after a restore, t must have at least as many offsets.
func (t *Topic) preserves(earlier *Topic) bool {
	if t.ID != earlier.ID {
		return t.offsets() >= earlier.offsets()
	}
	for n, was := range earlier.Partitions {
		var end int64
		if n < len(t.Partitions) {
			end = t.Partitions[n].End
		}
		if end < was.End-end {
			return false
		}
	}
	return true
}

// A lossFinder finds the MissingTopics of each good backup. It must be given the backups oldest first.
type lossFinder struct {
	baseline *Manifest // the last backup without a loss
}

// next compares m with the last backup without a loss. Topics are often deleted on purpose, so missing topics count as a loss only
// in three cases: they are more than half of the topics that had records; no topic has kept its id; or one of them has kept its id
// and lost its records, which no command does.
func (f *lossFinder) next(m *Manifest) *MissingTopics {
	if f.baseline == nil || m.LossAccepted {
		f.baseline = m
		return nil
	}
	counted := slices.DeleteFunc(slices.Clone(f.baseline.Topics), func(t *Topic) bool { return t.offsets() == 0 })
	if len(counted) == 0 {
		counted = f.baseline.Topics
	}
	byName := map[string]*Topic{}
	for _, t := range m.Topics {
		byName[t.Name] = t
	}
	keptID := func(earlier *Topic) bool { return byName[earlier.Name] != nil && byName[earlier.Name].ID == earlier.ID }
	loss := &MissingTopics{Backup: f.baseline.ID}
	shortened := false
	for _, earlier := range counted {
		now := byName[earlier.Name]
		if now != nil && now.preserves(earlier) {
			continue
		}
		loss.Topics = append(loss.Topics, earlier.Name)
		shortened = shortened || keptID(earlier)
		if now == nil || now.Bytes() == 0 {
			loss.empty = append(loss.empty, earlier.Name)
		}
	}
	mostLost := 2*len(loss.Topics) > len(counted)
	noIDKept := len(loss.Topics) > 0 && !slices.ContainsFunc(f.baseline.Topics, keptID)
	if mostLost || noIDKept || shortened {
		return loss
	}
	f.baseline = m
	return nil
}

// LossOf returns the loss of a good backup, or nil.
func (s Store) LossOf(ctx context.Context, id string) (*MissingTopics, error) {
	all, err := s.Backups(ctx)
	for _, b := range all {
		if b.ID == id {
			return b.Loss, nil
		}
	}
	return nil, err
}

// checkLoss warns if the plan's backup has MissingTopics. It fails instead if the user did not name the backup,
// and the backup has no records for most of the lost topics that are to be restored.
func (p *Plan) checkLoss(ctx context.Context) error {
	loss, err := p.store.LossOf(ctx, p.Backup.ID)
	if err != nil && p.options.Backup != "" { // an unreadable other backup must not prevent the restore of a named one
		p.warn("The backup was not compared with the earlier ones: %v", err)
		return nil
	}
	if loss == nil {
		return err
	}
	wanted := func(names []string) (n int) {
		for _, name := range names {
			if _, chosen := p.options.Topics[name]; chosen || p.options.Topics == nil {
				n++
			}
		}
		return n
	}
	mostlyEmpty := 2*wanted(loss.empty) > wanted(loss.Topics)
	if p.options.Backup == "" && mostlyEmpty {
		return fmt.Errorf("the newest backup is of a cluster that had lost its data: %s. To restore that data, add --backup %s. "+
			"To restore the newest backup all the same, add --backup %s", loss, loss.Backup, p.Backup.ID)
	}
	p.warn("In this backup %s. To restore their earlier records, add --backup %s.", loss, loss.Backup)
	return nil
}
