package switching

import (
	"cmp"
	"context"
	"crypto/rand"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/private"
)

// A ReversalResult describes what a reversal has done, also if it has failed after that.
type ReversalResult struct {
	Closed  bool
	Turned  []string
	Deleted []Exported
}

// An Exported is a topic that had diverged.
type Exported struct {
	Topic   string
	Records int64
	Where   string
	Older   string // where the records are that the successor has deleted, or will delete sooner
	// Restored means that the successor has got the records and keeps them as long, so that none were exported.
	Restored bool
	// Original is where the records of the schema registry are as they were written, if those in Where differ.
	Original string
}

// Run closes the topics, and then turns or replaces each. It tries until ctx ends, and can be repeated after any step. keeps I12
func (r *Reversal) Run(ctx context.Context, export Exporter) (result ReversalResult, _ error) {
	names := mirror.Sorted(r.Equal, r.Diverged)
	if _, err := r.Target.CloseTopics(ctx, mirror.Sorted(names, r.Alone), r.Source.ID); err != nil {
		return result, err
	}
	result.Closed = true
	err := client.Retry{}.Do(ctx, func() error {
		err := r.turnOrReplace(ctx, names, export, &result)
		if client.IsTransient(err) && r.Waiting != nil && ctx.Err() == nil {
			r.Waiting(err.Error())
		}
		return err
	})
	return result, err
}

func (r *Reversal) turnOrReplace(ctx context.Context, names []string, export Exporter, result *ReversalResult) error {
	source, target, err := r.Survey(ctx)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !target.Has(name) || target.Described[name].Mirror.State.IsCopy()
	})
	for _, name := range names {
		if t := target.Described[name]; t.ID != r.ids[name] || t.Mirror.State != private.Moved || !source.Has(name) {
			return mirror.ErrChanged(name)
		}
	}
	if err := r.checkSettled(ctx, target, names); err != nil {
		return err
	}
	forks, diverged, err := r.findDiverged(ctx, source, target, names, true)
	if err != nil {
		return err
	}
	equal := mirror.Without(names, diverged)
	if err := r.StoreRole(ctx); err != nil {
		return err
	}
	if err := r.storeOriginals(ctx, source, target, names); err != nil {
		return err
	}
	if err := r.storeRights(ctx); err != nil {
		return err
	}
	if err := r.handOverErasures(ctx, source, target, forks); err != nil {
		return err
	}
	if err := r.prepareState(ctx, source, target, equal); err != nil {
		return err
	}
	if r.all { // the names that this cluster took over in an earlier switch go back too
		unused := slices.DeleteFunc(target.HandedOver(r.Source.ID), target.Has)
		if err := r.Target.StoreNames(ctx, target, unused, private.Mirroring, r.Source.ID); err != nil {
			return err
		}
	}
	if err := r.turn(ctx, source, target, equal); err != nil {
		return err
	}
	result.Turned = mirror.Sorted(result.Turned, equal)
	if err := r.rescueGroups(ctx, source, target, diverged, forks); err != nil {
		return err
	}
	if r.Restore != nil && len(diverged) > 0 {
		if err := r.restoreSchemas(ctx, source, target); err != nil {
			return err
		}
	}
	for _, name := range diverged {
		e, err := r.saveRecords(ctx, source, target, forks[name], export)
		if err != nil {
			return err
		}
		if err := r.Target.DeleteForCopy(ctx, target.Described[name], r.Source.ID); err != nil {
			return err
		}
		result.Deleted = append(result.Deleted, e)
	}
	r.Target.AwaitBrokers(ctx)
	return nil
}

// checkSettled returns a transient error while closed logs can still change.
func (r *Reversal) checkSettled(ctx context.Context, target mirror.Survey, names []string) error {
	ends, endsErr := r.Target.LogEnds(ctx, target.View, private.Moved, names)
	stable, stableErr := r.Target.Offsets(ctx, target.View, client.LastStable, names...)
	if err := cmp.Or(endsErr, stableErr); err != nil {
		return err
	}
	for _, end := range ends {
		if stable[end.To.TopicPartition] < end.To.End {
			return client.Transientf("%s has an open transaction, which must end or time out, or is not replicated yet", end.To)
		}
	}
	return nil
}

// prepareState leaves the state log as a mirror would have that had made these copies.
func (r *Reversal) prepareState(ctx context.Context, source, target mirror.Survey, names []string) error {
	groups, err := r.Target.AllGroups(ctx, target.View, names)
	if err != nil {
		return err
	}
	before := map[string]mirror.Progress{} // by the prefix of a topic's keys
	err = r.former.State.Read(ctx, func(t *mirror.Table) {
		for _, name := range names {
			p := mirror.Get[mirror.Progress](t, mirror.ProgressKey(source.Described[name].ID))
			p.Complete = cmp.Or(p.Complete, mirror.Get[mirror.Run](t, mirror.RunKey).Time)
			before[mirror.TopicPrefix+mirror.IDText(r.ids[name])] = mirror.Progress{
				Complete: p.Complete, Transactions: p.Transactions, Begun: p.Begun,
			}
		}
	})
	if err != nil {
		return err
	}
	return r.State.Update(ctx, func(t *mirror.Table) {
		for key := range t.Values {
			if _, turned := before[path.Dir(key)]; turned && path.Base(key) != "progress" {
				t.Set(key, nil)
			}
		}
		for prefix, p := range before {
			t.Set(prefix+"/progress", p)
		}
		copying.ReleaseGroups(t, target.HandedOver(r.Source.ID))
		for _, g := range groups {
			copying.NoteOwnOffsets(t, g)
		}
		if last := mirror.Get[mirror.Run](t, mirror.RunKey); last.ID == "" || last.Source != r.Source.ID { // the checks need a selection
			from := strings.Join(r.Source.Seeds, ",")
			t.Set(mirror.RunKey, mirror.Run{
				ID: rand.Text(), From: from, Source: r.Source.ID, Selection: r.Selection, Time: time.Now().UnixMilli(), Ended: true,
			})
		}
	})
}

// turn makes closed topics copies, unless they have changed since the survey.
func (r *Reversal) turn(ctx context.Context, source, target mirror.Survey, names []string) error {
	described, err := r.Target.ChangeMirrors(ctx, names, func(t *private.BackupTopic) {
		if successor := source.Described[t.Name]; t.Mirror == target.Described[t.Name].Mirror {
			t.Mirror = private.Mirror{
				State: private.Mirroring, Revision: t.Mirror.Revision,
				Cluster: r.Source.ID, TopicID: mirror.IDText(successor.ID), Created: successor.Mirror.Created + 1,
			}
		}
	})
	if _, others := (mirror.Survey{Described: described}).Split(names, private.Mirroring); err == nil && len(others) > 0 {
		return mirror.ErrChanged(others[0])
	}
	return err
}
