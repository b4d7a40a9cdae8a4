package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A cluster that has lost its disks can return with the same id, and its scheduled backups go on. Those must not take the place
// of the last backup with its records. A loss is found from the manifests, so also in the backups of older releases. keeps I11

// A Loss says that a backup lacks topics of an earlier one, and that this does not look like a planned deletion.
type Loss struct {
	Backup string   `json:"backup"` // the last one before the loss
	Topics []string `json:"topics"`

	empty []string // those of Topics of which the backup has no record at all, under any id
}

func (l *Loss) String() string {
	return fmt.Sprintf("topics of backup %s are gone or began again (%s)", l.Backup, Some(l.Topics))
}

// Some shortens a list of names.
func Some(names []string) string {
	const shown = 10
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// offsets is how many offsets the topic has ever used. Retention and compaction do not lower it.
func (t *Topic) offsets() (n float64) {
	for _, p := range t.Partitions {
		n += float64(p.End)
	}
	return n
}

// succeeds reports whether t is the earlier topic and no partition has lost most of its log, or is a full replacement such as
// its restore.
func (t *Topic) succeeds(earlier *Topic) bool {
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

// A lossFinder is given the good backups, oldest first.
type lossFinder struct{ whole *Manifest }

// next compares m with the last backup without a loss. Topics are deleted on purpose all the time, so lost topics are a loss only
// if they are more than half of those that had records, if no topic has kept its id, or if one of them has: no command shortens a log.
func (f *lossFinder) next(m *Manifest) *Loss {
	if f.whole == nil || m.LossAccepted {
		f.whole = m
		return nil
	}
	counted := slices.DeleteFunc(slices.Clone(f.whole.Topics), func(t *Topic) bool { return t.offsets() == 0 })
	if len(counted) == 0 {
		counted = f.whole.Topics
	}
	byName := map[string]*Topic{}
	for _, t := range m.Topics {
		byName[t.Name] = t
	}
	keptID := func(earlier *Topic) bool { return byName[earlier.Name] != nil && byName[earlier.Name].ID == earlier.ID }
	loss, shortened := &Loss{Backup: f.whole.ID}, false
	for _, earlier := range counted {
		now := byName[earlier.Name]
		if now != nil && now.succeeds(earlier) {
			continue
		}
		loss.Topics = append(loss.Topics, earlier.Name)
		shortened = shortened || keptID(earlier)
		if now == nil || now.Bytes() == 0 {
			loss.empty = append(loss.empty, earlier.Name)
		}
	}
	emptied := len(loss.Topics) > 0 && !slices.ContainsFunc(f.whole.Topics, keptID)
	if 2*len(loss.Topics) > len(counted) || emptied || shortened {
		return loss
	}
	f.whole = m
	return nil
}

// LossOf returns the loss of a good backup, or nil.
func (s Store) LossOf(ctx context.Context, id string) (*Loss, error) {
	all, err := s.Backups(ctx)
	for _, b := range all {
		if b.ID == id {
			return b.Loss, nil
		}
	}
	return nil, err
}

// checkLoss refuses the newest backup if it would restore nothing of most lost topics that the user wants.
func (p *Plan) checkLoss(ctx context.Context) error {
	loss, err := p.store.LossOf(ctx, p.Backup.ID)
	if err != nil && p.options.Backup != "" { // another backup that cannot be read must not stop this one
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
	if p.options.Backup == "" && 2*wanted(loss.empty) > wanted(loss.Topics) {
		return fmt.Errorf("the newest backup is of a cluster that had lost its data: %s. To restore that data, add --backup %s. "+
			"To restore the newest backup all the same, add --backup %s", loss, loss.Backup, p.Backup.ID)
	}
	p.warn("In this backup %s. To restore their earlier records, add --backup %s.", loss, loss.Backup)
	return nil
}
