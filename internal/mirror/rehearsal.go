package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/transfer"
)

// A rehearsal opens copies while their source stays in use. This file ends one, and notices one that was ended halfway. keeps I9, I15

// findAbandoned returns those of some names that are handed over and have no copy, although their source's topic is still in use.
// A source that a promotion would have closed is in use while it is open and not empty. Any other is if it is known to have grown.
func (l *link) findAbandoned(ctx context.Context, source, target survey, names []string) (abandoned []string, _ error) {
	if len(names) == 0 {
		return nil, nil
	}
	ends, err := l.source.offsets(ctx, source.View, client.HighWatermark, names...)
	if err != nil {
		return nil, err
	}
	err = l.state.read(ctx, func(t *table) {
		for p, end := range ends {
			state, kept := source.described[p.Topic].Mirror.State, target.kept[p.Topic]
			opened := openingOf(t, p.Topic, kept).Ends
			switch {
			case state == private.Moved:
				continue
			case l.source.brokers > 0 && !state.ReadOnly():
				opened = nil
			case opened == nil && kept.TopicID != "": // 0.7.0 has opened its copy, and has not stored where
				continue
			}
			if end > opened.of(p.Partition) {
				abandoned = append(abandoned, p.Topic)
			}
		}
	})
	return sorted(abandoned), err
}

func (l *link) checkNotAbandoned(ctx context.Context, source, target survey, handedOver []string) error {
	abandoned, err := l.findAbandoned(ctx, source, target, handedOver)
	if err != nil || len(abandoned) == 0 {
		return err
	}
	return fmt.Errorf("these topics are in use at the source, but were deleted in the target after their promotion: %s. "+
		"Have them copied with quire mirror reserve, or leave them out with --exclude-topic", units.Some(abandoned))
}

// checkHandedOver is checkNotAbandoned as a task of the running mirror.
func (c *copier) checkHandedOver(ctx context.Context) error {
	target, err := c.target.survey(ctx)
	if err != nil || len(target.keptNames(private.Promoted)) == 0 {
		return err
	}
	source, err := c.source.survey(ctx)
	if err != nil || c.runsOtherWay(source, target) {
		return err
	}
	return c.checkNotAbandoned(ctx, source, target, c.findUncopied(source, target, c.chooses).handedOver)
}

// A Rehearsal is promoted topics that are to be deleted and copied anew. It has changed nothing until End.
type Rehearsal struct {
	Topics   []string // with those that are deleted already
	Written  int64    // the offsets that they have got since they were opened
	Warnings []string

	*link
	last run
	ids  map[string][16]byte
	left []string // the names that stay handed over
}

// NewRehearsal plans to give the named topics back to the mirror, or all that the target has taken over and the source has.
func NewRehearsal(ctx context.Context, source, target *transfer.Cluster, names []string) (*Rehearsal, error) {
	l, err := openLink(ctx, source, target)
	if err != nil {
		return nil, err
	}
	r := &Rehearsal{link: l}
	return r, target.Retry(ctx, nil, func() error { return r.plan(ctx, names) })
}

func (r *Rehearsal) plan(ctx context.Context, names []string) error {
	source, target, err := r.survey(ctx)
	if err != nil {
		return err
	}
	r.last, err = r.lastRun(ctx)
	if err := cmp.Or(err, target.checkKeepsNames(), r.checkSource(source, target, target.names(private.MirrorState.IsCopy))); err != nil {
		return err
	}
	if r.last.Source != r.source.id {
		return errors.New("the last mirror into the cluster of --bootstrap-server, if it had one, was not from the cluster of --from")
	}
	closed := slices.DeleteFunc(target.allNames(), func(name string) bool { // by an earlier run
		m := target.described[name].Mirror
		return m.State != private.Moved || m.Cluster != r.source.id || m.FormerSource != r.source.id
	})
	handedOver := target.handedOver(r.source.id)
	r.Topics = slices.DeleteFunc(sorted(handedOver, closed), func(name string) bool { return source.Topics[name] == nil })
	for _, name := range without(names, r.Topics) {
		if !target.mirrorOf(name).State.IsCopy() {
			return fmt.Errorf("topic %q was not promoted from the cluster of --from, or that has no such topic", name)
		}
	}
	if len(names) > 0 {
		r.Topics = without(r.Topics, without(r.Topics, names))
	}
	r.left, r.ids = without(handedOver, r.Topics), map[string][16]byte{}
	for _, name := range r.Topics {
		if err := r.checkRehearsed(source, target, name); err != nil {
			return err
		}
		r.ids[name] = target.described[name].ID
	}
	own := slices.DeleteFunc(target.names(func(s private.MirrorState) bool { return s == "" }), func(name string) bool {
		return transfer.IsInternal(name) || target.kept[name].State == private.Promoted
	})
	if err := r.choose(r.last.Selection); err != nil {
		return err
	}
	if err := r.findRole(ctx, source, target); err != nil {
		return err
	}
	ofRights, err := r.warnOfRehearsedRights(ctx)
	if err != nil {
		return err
	}
	r.Warnings = slices.Concat(
		naming("These topics stay promoted, and are not copied: %s.", r.left),
		naming("These topics were created in the standby, and stay there: %s.", own), ofRights)
	return r.compareLogs(ctx, source, target)
}

// checkRehearsed fails unless the source is still the main cluster of a topic, as far as the clusters know.
func (r *Rehearsal) checkRehearsed(source, target survey, name string) error {
	original := source.mirrorOf(name)
	created := max(target.described[name].Mirror.Created, target.kept[name].Created)
	switch {
	case original.State == private.Moved:
		return fmt.Errorf("topic %s has moved away from the cluster of --from, so nothing was deleted. "+
			"If that was a rehearsal, first run quire mirror failover %[1]s in that cluster", name)
	case r.followsTarget(original):
		return fmt.Errorf("%w: the cluster of --bootstrap-server is the main cluster of topic %s, so nothing was deleted", ErrTurned, name)
	case isHandedOver(original, r.target.id) && original.Created > created:
		return fmt.Errorf("topic %s was opened last in the cluster of --from, so nothing was deleted. "+
			"If that was the rehearsal, exchange the two addresses. Otherwise run quire mirror reverse", name)
	case !isSourceOf(source.Topics[name], target.described[name].Mirror):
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
func (r *Rehearsal) compareLogs(ctx context.Context, source, target survey) error {
	existing := slices.DeleteFunc(slices.Clone(r.Topics), func(name string) bool { return !target.has(name) })
	endings := map[string]ending{}
	ends, endsErr := r.target.offsets(ctx, target.View, client.HighWatermark, existing...)
	err := r.state.read(ctx, func(t *table) {
		for _, name := range existing {
			endings[name] = get[ending](t, endingKey(r.ids[name]))
		}
	})
	if err := cmp.Or(endsErr, err); err != nil {
		return err
	}
	r.Written = 0
	for p, end := range ends {
		written := max(end-endings[p.Topic].of(p.Partition), 0)
		if p.Topic == metadata.SchemasTopic {
			if written, err = r.countSchemaChanges(ctx, target, p, end-written); err != nil {
				return err
			}
		}
		r.Written += written
	}
	forks, err := r.findForks(ctx, source, target, endings, false)
	var lacking []string
	for _, f := range forks {
		name := f.original.log.Topic
		opened := min(endings[name].of(f.original.log.Partition), f.copied.end)
		lost, expired := max(f.at, f.copied.start) < opened, f.copied.start < min(f.original.start, opened)
		if lost || (expired && r.keepsDeleted()) {
			lacking = append(lacking, name)
		}
	}
	if len(lacking) > 0 {
		return errOnlyHere("lost or deleted some of", sorted(lacking)...)
	}
	return err
}

// countSchemaChanges counts the records from an offset on, but for the one that skips ids.
func (r *Rehearsal) countSchemaChanges(ctx context.Context, target survey, p client.TopicPartition, from int64) (n int64, _ error) {
	log, err := r.target.span(ctx, p, target.View)
	if err != nil {
		return 0, err
	}
	var skip schemaregistry.IDSkip
	c := newCursor(r.target, log.log, max(from, log.start), log.end, nil)
	for err = c.advance(ctx); c.record != nil; err = c.advance(ctx) {
		if skip.See(c.record); !skip.Done && !c.Control {
			n++
		}
	}
	return n, err
}

// End closes the topics, reserves their names, and deletes them. It tries until ctx ends, and can be repeated after any step.
func (r *Rehearsal) End(ctx context.Context) error {
	described, err := r.target.changeMirrors(ctx, r.Topics, func(t *private.BackupTopic) {
		if t.ID == r.ids[t.Name] && !t.Mirror.State.ReadOnly() {
			t.Mirror.State, t.Mirror.Cluster, t.Mirror.FormerSource = private.Moved, r.source.id, r.source.id
		}
	})
	if err == nil {
		err = r.reserve(ctx, r.Topics, r.left, r.last)
	}
	for i := 0; i < len(r.Topics) && err == nil; i++ {
		switch t, exists := described[r.Topics[i]]; {
		case !exists:
		case t.Mirror.State != private.Moved:
			err = errChanged(t.Name)
		default:
			err = r.target.deleteForCopy(ctx, t, r.source.id)
			deadline.Renew(ctx)
		}
	}
	if err == nil {
		r.target.awaitBrokers(ctx)
	}
	return err
}
