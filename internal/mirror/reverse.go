package mirror

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/client"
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
	names := sorted(r.Equal, r.Diverged)
	if _, err := r.target.closeTopics(ctx, sorted(names, r.Alone), r.source.id); err != nil {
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
	source, target, err := r.survey(ctx)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !target.has(name) || target.described[name].Mirror.State.IsCopy()
	})
	for _, name := range names {
		if t := target.described[name]; t.ID != r.ids[name] || t.Mirror.State != private.Moved || !source.has(name) {
			return errChanged(name)
		}
	}
	if err := r.checkSettled(ctx, target, names); err != nil {
		return err
	}
	forks, diverged, err := r.findDiverged(ctx, source, target, names, true)
	if err != nil {
		return err
	}
	equal := without(names, diverged)
	if err := r.storeRole(ctx); err != nil {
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
		unused := slices.DeleteFunc(target.handedOver(r.source.id), target.has)
		if err := r.target.storeNames(ctx, target, unused, private.Mirroring, r.source.id); err != nil {
			return err
		}
	}
	if err := r.turn(ctx, source, target, equal); err != nil {
		return err
	}
	result.Turned = sorted(result.Turned, equal)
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
		if err := r.target.deleteForCopy(ctx, target.described[name], r.source.id); err != nil {
			return err
		}
		result.Deleted = append(result.Deleted, e)
	}
	r.target.awaitBrokers(ctx)
	return nil
}

func errChanged(topic string) error { return fmt.Errorf("another command has changed topic %s", topic) }

// checkSettled returns a transient error while closed logs can still change.
func (r *Reversal) checkSettled(ctx context.Context, target survey, names []string) error {
	ends, endsErr := r.target.logEnds(ctx, target.View, private.Moved, names)
	stable, stableErr := r.target.offsets(ctx, target.View, client.LastStable, names...)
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
func (r *Reversal) prepareState(ctx context.Context, source, target survey, names []string) error {
	groups, err := r.target.groups(ctx, target.Addresses(), names)
	if err != nil {
		return err
	}
	before := map[string]progress{} // by the prefix of a topic's keys
	err = r.former.state.read(ctx, func(t *table) {
		for _, name := range names {
			p := get[progress](t, progressKey(source.described[name].ID))
			p.Complete = cmp.Or(p.Complete, get[run](t, runKey).Time)
			before[topicPrefix+idText(r.ids[name])] = progress{Complete: p.Complete, Transactions: p.Transactions, Begun: p.Begun}
		}
	})
	if err != nil {
		return err
	}
	return r.state.update(ctx, func(t *table) {
		for key := range t.values {
			if _, turned := before[path.Dir(key)]; turned && path.Base(key) != "progress" {
				t.set(key, nil)
			}
		}
		for prefix, p := range before {
			t.set(prefix+"/progress", p)
		}
		releaseGroups(t, target.handedOver(r.source.id))
		for _, g := range groups {
			noteOwnOffsets(t, g)
		}
		if last := get[run](t, runKey); last.ID == "" || last.Source != r.source.id { // the checks need a selection
			from := strings.Join(r.source.Seeds, ",")
			t.set(runKey, run{
				ID: rand.Text(), From: from, Source: r.source.id, Selection: r.Selection, Time: time.Now().UnixMilli(), Ended: true,
			})
		}
	})
}

// turn makes closed topics copies, unless they have changed since the survey.
func (r *Reversal) turn(ctx context.Context, source, target survey, names []string) error {
	described, err := r.target.changeMirrors(ctx, names, func(t *private.BackupTopic) {
		if successor := source.described[t.Name]; t.Mirror == target.described[t.Name].Mirror {
			t.Mirror = private.Mirror{
				State: private.Mirroring, Revision: t.Mirror.Revision,
				Cluster: r.source.id, TopicID: idText(successor.ID), Created: successor.Mirror.Created + 1,
			}
		}
	})
	if _, others := (survey{described: described}).split(names, private.Mirroring); err == nil && len(others) > 0 {
		return errChanged(others[0])
	}
	return err
}
