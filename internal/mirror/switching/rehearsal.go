package switching

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/transfer"
)

// A rehearsal opens copies while their source stays in use. This file ends one. keeps I15

// A Rehearsal is promoted topics that are to be deleted and copied anew. It has changed nothing until End.
type Rehearsal struct {
	Topics   []string // with those that are deleted already
	Written  int64    // the offsets that they have got since they were opened
	Warnings []string

	*mirror.Link
	last mirror.Run
	ids  map[string][16]byte
	left []string // the names that stay handed over
}

// NewRehearsal plans to give the named topics back to the mirror, or all that the target has taken over and the source has.
func NewRehearsal(ctx context.Context, source, target *transfer.Cluster, names []string) (*Rehearsal, error) {
	l, err := mirror.OpenLink(ctx, source, target)
	if err != nil {
		return nil, err
	}
	r := &Rehearsal{Link: l}
	return r, target.Retry(ctx, nil, func() error { return r.plan(ctx, names) })
}

func (r *Rehearsal) plan(ctx context.Context, names []string) error {
	source, target, err := r.Survey(ctx)
	if err != nil {
		return err
	}
	r.last, err = r.LastRun(ctx)
	if err != nil {
		return err
	}
	if err := r.CheckSource(source, target, target.Names(private.MirrorState.IsCopy)); err != nil {
		return err
	}
	if r.last.Source != r.Source.ID {
		return errors.New("the last mirror into the cluster of --bootstrap-server, if it had one, was not from the cluster of --from")
	}
	closed := slices.DeleteFunc(target.AllNames(), func(name string) bool { // by an earlier run
		m := target.Described[name].Mirror
		return m.State != private.Moved || m.Cluster != r.Source.ID || m.FormerSource != r.Source.ID
	})
	handedOver := target.HandedOver(r.Source.ID)
	r.Topics = slices.DeleteFunc(mirror.Sorted(handedOver, closed), func(name string) bool { return source.Topics[name] == nil })
	for _, name := range mirror.Without(names, r.Topics) {
		if !target.MirrorOf(name).State.IsCopy() {
			return fmt.Errorf("topic %q was not promoted from the cluster of --from, or that has no such topic", name)
		}
	}
	if len(names) > 0 {
		r.Topics = mirror.Without(r.Topics, mirror.Without(r.Topics, names))
	}
	r.left, r.ids = mirror.Without(handedOver, r.Topics), map[string][16]byte{}
	for _, name := range r.Topics {
		if err := r.checkRehearsed(source, target, name); err != nil {
			return err
		}
		r.ids[name] = target.Described[name].ID
	}
	own := slices.DeleteFunc(target.Names(func(s private.MirrorState) bool { return s == "" }), func(name string) bool {
		return transfer.IsInternal(name) || target.Kept[name].State == private.Promoted
	})
	if err := r.Choose(r.last.Selection); err != nil {
		return err
	}
	if err := r.FindRole(ctx, source, target); err != nil {
		return err
	}
	ofRights, err := warnOfRehearsedRights(ctx, r.Link)
	if err != nil {
		return err
	}
	r.Warnings = slices.Concat(
		mirror.Naming("These topics stay promoted, and are not copied: %s.", r.left),
		mirror.Naming("These topics were created in the standby, and stay there: %s.", own), ofRights)
	return r.compareLogs(ctx, source, target)
}

// checkRehearsed fails unless the source is still the main cluster of a topic, as far as the clusters know.
func (r *Rehearsal) checkRehearsed(source, target mirror.Survey, name string) error {
	original := source.MirrorOf(name)
	created := max(target.Described[name].Mirror.Created, target.Kept[name].Created)
	switch {
	case original.State == private.Moved:
		return fmt.Errorf("topic %s has moved away from the cluster of --from, so nothing was deleted. "+
			"If that was a rehearsal, first run quire mirror failover %[1]s in that cluster", name)
	case r.FollowsTarget(original):
		return fmt.Errorf("%w: the cluster of --bootstrap-server is the main cluster of topic %s, so nothing was deleted", mirror.ErrTurned,
			name)
	case mirror.IsHandedOver(original, r.Target.ID) && original.Created > created:
		return fmt.Errorf("topic %s was opened last in the cluster of --from, so nothing was deleted. "+
			"If that was the rehearsal, exchange the two addresses. Otherwise run quire mirror reverse", name)
	case !mirror.IsSourceOf(source.Topics[name], target.Described[name].Mirror):
		return errOnlyHere("recreated", name)
	}
	return nil
}

func errOnlyHere(verb string, topics ...string) error {
	return fmt.Errorf("nothing was deleted, because only the standby has records from before the rehearsal. The main cluster has %s: %s. "+
		"Save what you need, delete those topics with quire topic delete, and run the command again. Or name only the other topics",
		verb, strings.Join(topics, ", "))
}

// compareLogs counts what was written, and fails if the source lacks earlier records that a running mirror would have kept.
func (r *Rehearsal) compareLogs(ctx context.Context, source, target mirror.Survey) error {
	existing := slices.DeleteFunc(slices.Clone(r.Topics), func(name string) bool { return !target.Has(name) })
	endings := map[string]mirror.Ending{}
	ends, endsErr := r.Target.Offsets(ctx, target.View, client.HighWatermark, existing...)
	err := r.State.Read(ctx, func(t *mirror.Table) {
		for _, name := range existing {
			endings[name] = mirror.Get[mirror.Ending](t, mirror.EndingKey(r.ids[name]))
		}
	})
	if err := cmp.Or(endsErr, err); err != nil {
		return err
	}
	r.Written = 0
	for p, end := range ends {
		written := max(end-endings[p.Topic].Of(p.Partition), 0)
		if p.Topic == metadata.SchemasTopic {
			if written, err = r.countSchemaChanges(ctx, target, p, end-written); err != nil {
				return err
			}
		}
		r.Written += written
	}
	forks, err := comparing.FindForks(ctx, r.Link, source, target, endings, false)
	var lacking []string
	for _, f := range forks {
		name := f.Original.Log.Topic
		opened := min(endings[name].Of(f.Original.Log.Partition), f.Copied.End)
		lost, expired := max(f.At, f.Copied.Start) < opened, f.Copied.Start < min(f.Original.Start, opened)
		if lost || (expired && copying.KeepsDeleted(r.Link)) {
			lacking = append(lacking, name)
		}
	}
	if len(lacking) > 0 {
		return errOnlyHere("lost or deleted some of", mirror.Sorted(lacking)...)
	}
	return err
}

// countSchemaChanges counts the records from an offset on, but for the one that skips ids.
func (r *Rehearsal) countSchemaChanges(ctx context.Context, target mirror.Survey, p client.TopicPartition, from int64) (n int64, _ error) {
	log, err := comparing.SpanOf(ctx, r.Target, p, target.View)
	if err != nil {
		return 0, err
	}
	var skip schemaregistry.IDSkip
	c := comparing.NewCursor(r.Target, log.Log, max(from, log.Start), log.End, nil)
	for err = c.Advance(ctx); c.Record != nil; err = c.Advance(ctx) {
		if skip.See(c.Record); !skip.Done && !c.Control {
			n++
		}
	}
	return n, err
}

// End closes the topics, reserves their names, and deletes them. It tries until ctx ends, and can be repeated after any step.
func (r *Rehearsal) End(ctx context.Context) error {
	described, err := r.Target.ChangeMirrors(ctx, r.Topics, func(t *private.BackupTopic) {
		if t.ID == r.ids[t.Name] && !t.Mirror.State.ReadOnly() {
			t.Mirror.State, t.Mirror.Cluster, t.Mirror.FormerSource = private.Moved, r.Source.ID, r.Source.ID
		}
	})
	if err == nil {
		err = reserve(ctx, r.Link, r.Topics, r.left, r.last)
	}
	for i := 0; i < len(r.Topics) && err == nil; i++ {
		switch t, exists := described[r.Topics[i]]; {
		case !exists:
		case t.Mirror.State != private.Moved:
			err = mirror.ErrChanged(t.Name)
		default:
			err = r.Target.DeleteForCopy(ctx, t, r.Source.ID)
			deadline.Renew(ctx)
		}
	}
	if err == nil {
		r.Target.AwaitBrokers(ctx)
	}
	return err
}
