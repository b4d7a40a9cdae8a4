package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/transfer"
)

// This file saves the records, schemas and group offsets that only a diverged topic has, before a reversal deletes it. keeps I12, I13

// A Restorer appends the late records of a partition to its successor. It can be called again for the same one.
// Unless it is complete, it has left out records that the successor does not know to be obsolete, and the topic is exported.
type Restorer func(context.Context, transfer.Tail) (complete bool, _ error)

// saveRecords restores or exports the records of one topic.
func (r *Reversal) saveRecords(ctx context.Context, source, target survey, forks []*fork, export Exporter) (e Exported, err error) {
	e.Topic = forks[0].original.log.Topic
	erased, err := r.erasedSince(ctx, source.described[e.Topic], target.described[e.Topic])
	if err != nil {
		return e, err
	}
	for _, f := range forks {
		f.erased = erased
	}
	switch {
	case r.Restore == nil && e.Topic == metadata.SchemasTopic:
		err = r.exportSchemas(ctx, source, target, export, &e)
	case e.Topic == metadata.SchemasTopic:
		e.Restored = true // by restoreSchemas
	default:
		if r.Restore != nil && isSuccessor(source, target, e.Topic) {
			e.Restored, err = r.restoreRecords(ctx, source.described[e.Topic], forks)
		}
		if err == nil && !e.Restored {
			e.Where, err = export(e.Topic, r.former.ownRecords(ctx, forks, &e.Records))
		}
	}
	if err == nil && hasOlder(forks) {
		e.Older, err = export(e.Topic+"+older", r.former.olderRecords(ctx, forks))
	}
	return e, err
}

func (r *Reversal) restoreRecords(ctx context.Context, successor private.BackupTopic, forks []*fork) (complete bool, _ error) {
	var opened opening
	if err := r.former.state.read(ctx, func(t *table) { opened = openingOf(t, successor.Name, successor.Mirror) }); err != nil {
		return false, err
	}
	forks = slices.DeleteFunc(slices.Clone(forks), func(f *fork) bool { return !f.diverged() })
	if slices.ContainsFunc(forks, func(f *fork) bool { return f.copied == span{} }) { // the successor lacks a partition
		return false, nil
	}
	complete = true
	for _, f := range forks {
		whole, err := r.Restore(ctx, transfer.Tail{
			From: r.target.Cluster, Log: f.original.log, Start: f.original.start, End: f.original.end, Fork: f.at,
			Successor: successor.ID, CreatedMs: successor.Mirror.Created, OpenedMs: cmp.Or(opened.Time, successor.Mirror.Created),
		})
		if err != nil {
			return false, fmt.Errorf("restoring %s: %w", f.original.log, err)
		}
		complete = complete && whole && !f.expires
	}
	return complete, nil
}

// A schemaMerge plans to add the late schemas to the new main cluster's.
type schemaMerge struct {
	*schemaregistry.Merge
	fork *fork
	live span
}

// mergeSchemas returns an empty merge unless both clusters have changed their own registry. It need not be among the chosen topics.
func (r *Reversal) mergeSchemas(ctx context.Context, source, target survey) (schemaMerge, error) {
	const name = metadata.SchemasTopic
	m := schemaMerge{Merge: &schemaregistry.Merge{}}
	if !source.has(name) || !target.has(name) || source.mirrorOf(name).State.ReadOnly() || target.described[name].Mirror.State.IsCopy() {
		return m, nil
	}
	forks, diverged, err := r.findDiverged(ctx, source, target, []string{name}, true)
	if err != nil || len(diverged) == 0 {
		return m, err
	}
	m.fork = forks[name][0]
	if m.live, err = r.source.span(ctx, m.fork.original.log.TopicPartition, source.View); err != nil {
		return m, err
	}
	late, lateErr := r.target.readSchemas(ctx, m.fork.original, m.fork.at)
	live, liveErr := r.source.readSchemas(ctx, m.live, m.fork.at)
	if err := cmp.Or(lateErr, liveErr); err != nil {
		return m, err
	}
	m.Merge, err = schemaregistry.NewMerge(late, live)
	return m, err
}

func (s *site) readSchemas(ctx context.Context, log span, fork int64) (_ *schemaregistry.Branch, err error) {
	b, c := schemaregistry.NewBranch(fork), newCursor(s, log.log, log.start, log.end, nil)
	for err = c.advance(ctx); c.record != nil; err = c.advance(ctx) {
		if !c.Control {
			b.See(c.record)
		}
	}
	return b, err
}

func (r *Reversal) warnOfSchemas(ctx context.Context, source, target survey) ([]string, error) {
	if !slices.Contains(source.handedOver(r.target.id), metadata.SchemasTopic) && !slices.Contains(r.Diverged, metadata.SchemasTopic) {
		return nil, nil
	}
	m, err := r.mergeSchemas(ctx, source, target)
	if err != nil {
		return nil, err
	}
	return slices.Concat(
		naming("Both clusters have new versions of a subject. The late ones keep their ids, and the latest schema stays: %s.", m.Moved),
		naming("These late changes to the schemas are left out: %s.", m.LeftOut),
		naming("These late schemas are left out, so records that name them would be decoded wrongly: %s.", m.Clashes),
	), nil
}

// restoreSchemas has the registry's leader add the late schemas. It returns a transient error if one was registered meanwhile.
func (r *Reversal) restoreSchemas(ctx context.Context, source, target survey) error {
	m, err := r.mergeSchemas(ctx, source, target)
	if err == nil && len(m.Clashes) > 0 {
		err = fmt.Errorf("leave out --restore: the late records can only be exported, because the new main cluster cannot have %s",
			m.Clashes[0])
	}
	if err != nil || len(m.Records) == 0 {
		return err
	}
	err = m.Store(ctx, schemaregistry.OverKafka(brokerAt{r.source, m.live.log.Leader}), m.live.log.TopicID, m.live.end)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, schemaregistry.ErrPlanAgain):
		return r.source.blame(client.Transient(err))
	}
	return r.source.blame(fmt.Errorf("adding the late schemas, which can be exported instead if you leave out --restore: %w", err))
}

// A brokerAt sends each request to one broker.
type brokerAt struct {
	site    *site
	address string
}

func (b brokerAt) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return client.Ask[kmsg.Response](ctx, b.site.Direct, b.address, req)
}

// exportSchemas writes records that replace no schema of the new main cluster. If they differ, it also writes the original ones.
func (r *Reversal) exportSchemas(ctx context.Context, source, target survey, export Exporter, e *Exported) error {
	m, err := r.mergeSchemas(ctx, source, target)
	if err != nil {
		return err
	}
	if m.fork == nil {
		return errChanged(e.Topic)
	}
	e.Records = int64(len(m.Records))
	if e.Where, err = export(e.Topic, m.exported); err != nil || len(m.Moved)+len(m.LeftOut)+len(m.Clashes) == 0 {
		return err
	}
	e.Original, err = export(e.Topic+"+original", r.former.ownRecords(ctx, []*fork{m.fork}, new(int64)))
	return err
}

func (m schemaMerge) exported(yield func(*kgo.Record, error) bool) {
	for _, r := range m.Records {
		if !yield(&kgo.Record{Topic: metadata.SchemasTopic, Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value}, nil) {
			return
		}
	}
}

// rescueGroups gives the new main cluster the offsets in diverged topics that the former mirror never set there.
// The deletion would remove them, and the new mirror copies them back.
func (r *Reversal) rescueGroups(ctx context.Context, source, target survey, diverged []string, forks map[string][]*fork) error {
	common := transfer.Offsets{}
	for _, name := range diverged {
		for _, f := range forks[name] {
			if isSuccessor(source, target, name) && f.copied != (span{}) {
				common[f.original.log.TopicPartition] = f.at
			}
		}
	}
	if len(common) == 0 {
		return nil
	}
	groups, err := r.target.groups(ctx, target.Addresses(), diverged)
	if err != nil {
		return err
	}
	groups = within(groups, common)
	present, presentErr := r.former.targetOffsets(ctx, groups)
	err = r.former.state.read(ctx, func(t *table) {
		for i, g := range groups {
			own := get[ownOffsets](t, groupPrefix+g.Name)
			groups[i].Offsets = slices.DeleteFunc(g.Offsets, func(o transfer.GroupOffset) bool {
				_, set := present[g.Name][partitionOf(o)]
				wasSet := len(own[partitionOf(o).String()]) == 1 // and then deleted
				return set || wasSet
			})
		}
	})
	err = cmp.Or(presentErr, err)
	for i := 0; i < len(groups) && err == nil; i++ {
		if len(groups[i].Offsets) > 0 {
			err = r.source.blame(r.source.quick.SetOffsets(ctx, groups[i], ""))
		}
		if errors.Is(err, transfer.ErrHasMembers) { // it has begun there by itself
			err = nil
		}
	}
	return err
}

// warnOfGroups names the offsets in diverged topics that no mirror brings back.
func (r *Reversal) warnOfGroups(ctx context.Context, target survey) ([]string, error) {
	if len(r.Diverged) == 0 || (len(r.Groups)+len(r.ExcludedGroups) == 0 && !r.NoGroups) {
		return nil, nil
	}
	logs, err := logsOf(target.View, r.Diverged...)
	if err != nil {
		return nil, r.target.blame(err)
	}
	groups, err := r.target.GroupOffsets(ctx, target.Addresses(), logs, false)
	var lost []string
	for _, g := range groups {
		if !r.group(g.Name) {
			lost = append(lost, g.Name)
		}
	}
	return naming("The mirror leaves these groups out, so they lose their offsets in the diverged topics: %s.", lost), r.target.blame(err)
}
