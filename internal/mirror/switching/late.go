package switching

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
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/transfer"
)

// This file saves the records, schemas and group offsets that only a diverged topic has, before a reversal deletes it. keeps I12, I13

// A Restorer appends the late records of a partition to its successor. It can be called again for the same one.
// Unless it is complete, it has left out records that the successor does not know to be obsolete, and the topic is exported.
type Restorer func(context.Context, transfer.Tail) (complete bool, _ error)

// saveRecords restores or exports the records of one topic.
func (r *Reversal) saveRecords(
	ctx context.Context, source, target mirror.Survey, forks []*comparing.Fork, export Exporter,
) (e Exported, err error) {
	e.Topic = forks[0].Original.Log.Topic
	erased, err := r.erasedSince(ctx, source.Described[e.Topic], target.Described[e.Topic])
	if err != nil {
		return e, err
	}
	for _, f := range forks {
		f.Erased = erased
	}
	switch {
	case r.Restore == nil && e.Topic == metadata.SchemasTopic:
		err = r.exportSchemas(ctx, source, target, export, &e)
	case e.Topic == metadata.SchemasTopic:
		e.Restored = true // by restoreSchemas
	default:
		if r.Restore != nil && isSuccessor(source, target, e.Topic) {
			e.Restored, err = r.restoreRecords(ctx, source.Described[e.Topic], forks)
		}
		if err == nil && !e.Restored {
			e.Where, err = export(e.Topic, ownRecords(ctx, r.former, forks, &e.Records))
		}
	}
	if err == nil && hasOlder(forks) {
		e.Older, err = export(e.Topic+"+older", olderRecords(ctx, r.former, forks))
	}
	return e, err
}

func (r *Reversal) restoreRecords(ctx context.Context, successor private.BackupTopic, forks []*comparing.Fork) (complete bool, _ error) {
	var opened mirror.Opening
	read := func(t *mirror.Table) { opened = mirror.OpeningOf(t, successor.Name, successor.Mirror) }
	if err := r.former.State.Read(ctx, read); err != nil {
		return false, err
	}
	forks = slices.DeleteFunc(slices.Clone(forks), func(f *comparing.Fork) bool { return !f.Diverged() })
	if slices.ContainsFunc(forks, func(f *comparing.Fork) bool { return f.Copied == comparing.Span{} }) { // the successor lacks a partition
		return false, nil
	}
	complete = true
	for _, f := range forks {
		whole, err := r.Restore(ctx, transfer.Tail{
			From: r.Target.Cluster, Log: f.Original.Log, Start: f.Original.Start, End: f.Original.End, Fork: f.At,
			Successor: successor.ID, CreatedMs: successor.Mirror.Created, OpenedMs: cmp.Or(opened.Time, successor.Mirror.Created),
		})
		if err != nil {
			return false, fmt.Errorf("restoring %s: %w", f.Original.Log, err)
		}
		complete = complete && whole && !f.Expires
	}
	return complete, nil
}

// A schemaMerge plans to add the late schemas to the new main cluster's.
type schemaMerge struct {
	*schemaregistry.Merge
	fork *comparing.Fork
	live comparing.Span
}

// mergeSchemas returns an empty merge unless both clusters have changed their own registry. It need not be among the chosen topics.
func (r *Reversal) mergeSchemas(ctx context.Context, source, target mirror.Survey) (schemaMerge, error) {
	const name = metadata.SchemasTopic
	m := schemaMerge{Merge: &schemaregistry.Merge{}}
	if !source.Has(name) || !target.Has(name) || source.MirrorOf(name).State.ReadOnly() || target.Described[name].Mirror.State.IsCopy() {
		return m, nil
	}
	forks, diverged, err := r.findDiverged(ctx, source, target, []string{name}, true)
	if err != nil || len(diverged) == 0 {
		return m, err
	}
	m.fork = forks[name][0]
	if m.live, err = comparing.SpanOf(ctx, r.Source, m.fork.Original.Log.TopicPartition, source.View); err != nil {
		return m, err
	}
	late, lateErr := readSchemas(ctx, r.Target, m.fork.Original, m.fork.At)
	live, liveErr := readSchemas(ctx, r.Source, m.live, m.fork.At)
	if err := cmp.Or(lateErr, liveErr); err != nil {
		return m, err
	}
	m.Merge, err = schemaregistry.NewMerge(late, live)
	return m, err
}

func readSchemas(ctx context.Context, s *mirror.Site, log comparing.Span, fork int64) (_ *schemaregistry.Branch, err error) {
	b, c := schemaregistry.NewBranch(fork), comparing.NewCursor(s, log.Log, log.Start, log.End, nil)
	for err = c.Advance(ctx); c.Record != nil; err = c.Advance(ctx) {
		if !c.Control {
			b.See(c.Record)
		}
	}
	return b, err
}

func (r *Reversal) warnOfSchemas(ctx context.Context, source, target mirror.Survey) ([]string, error) {
	if !slices.Contains(source.HandedOver(r.Target.ID), metadata.SchemasTopic) && !slices.Contains(r.Diverged, metadata.SchemasTopic) {
		return nil, nil
	}
	m, err := r.mergeSchemas(ctx, source, target)
	if err != nil {
		return nil, err
	}
	return slices.Concat(
		mirror.Naming("Both clusters have new versions of a subject. The late ones keep their ids, and the latest schema stays: %s.",
			m.Moved),
		mirror.Naming("These late changes to the schemas are left out: %s.", m.LeftOut),
		mirror.Naming("These late schemas are left out, so records that name them would be decoded wrongly: %s.", m.Clashes),
	), nil
}

// restoreSchemas has the registry's leader add the late schemas. It returns a transient error if one was registered meanwhile.
func (r *Reversal) restoreSchemas(ctx context.Context, source, target mirror.Survey) error {
	m, err := r.mergeSchemas(ctx, source, target)
	if err == nil && len(m.Clashes) > 0 {
		err = fmt.Errorf("leave out --restore: the late records can only be exported, because the new main cluster cannot have %s",
			m.Clashes[0])
	}
	if err != nil || len(m.Records) == 0 {
		return err
	}
	err = m.Store(ctx, schemaregistry.OverKafka(brokerAt{r.Source, m.live.Log.Leader}), m.live.Log.TopicID, m.live.End)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, schemaregistry.ErrPlanAgain):
		return r.Source.Blame(client.Transient(err))
	}
	return r.Source.Blame(fmt.Errorf("adding the late schemas, which can be exported instead if you leave out --restore: %w", err))
}

// A brokerAt sends each request to one broker.
type brokerAt struct {
	site    *mirror.Site
	address string
}

func (b brokerAt) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return client.Ask[kmsg.Response](ctx, b.site.Direct, b.address, req)
}

// exportSchemas writes records that replace no schema of the new main cluster. If they differ, it also writes the original ones.
func (r *Reversal) exportSchemas(ctx context.Context, source, target mirror.Survey, export Exporter, e *Exported) error {
	m, err := r.mergeSchemas(ctx, source, target)
	if err != nil {
		return err
	}
	if m.fork == nil {
		return mirror.ErrChanged(e.Topic)
	}
	e.Records = int64(len(m.Records))
	if e.Where, err = export(e.Topic, m.exported); err != nil || len(m.Moved)+len(m.LeftOut)+len(m.Clashes) == 0 {
		return err
	}
	e.Original, err = export(e.Topic+"+original", ownRecords(ctx, r.former, []*comparing.Fork{m.fork}, new(int64)))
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
func (r *Reversal) rescueGroups(
	ctx context.Context, source, target mirror.Survey, diverged []string, forks map[string][]*comparing.Fork,
) error {
	common := transfer.Offsets{}
	for _, name := range diverged {
		for _, f := range forks[name] {
			if isSuccessor(source, target, name) && f.Copied != (comparing.Span{}) {
				common[f.Original.Log.TopicPartition] = f.At
			}
		}
	}
	if len(common) == 0 {
		return nil
	}
	groups, err := r.Target.AllGroups(ctx, target.View, diverged)
	if err != nil {
		return err
	}
	groups = mirror.Within(groups, common)
	present, presentErr := r.former.TargetOffsets(ctx, groups)
	err = r.former.State.Read(ctx, func(t *mirror.Table) {
		for i, g := range groups {
			own := mirror.Get[mirror.OwnOffsets](t, mirror.GroupPrefix+g.Name)
			groups[i].Offsets = slices.DeleteFunc(g.Offsets, func(o transfer.GroupOffset) bool {
				_, set := present[g.Name][mirror.PartitionOf(o)]
				wasSet := len(own[mirror.PartitionOf(o).String()]) == 1 // and then deleted
				return set || wasSet
			})
		}
	})
	err = cmp.Or(presentErr, err)
	for i := 0; i < len(groups) && err == nil; i++ {
		if len(groups[i].Offsets) > 0 {
			err = r.Source.Blame(r.Source.Quick.SetOffsets(ctx, groups[i], ""))
		}
		if errors.Is(err, transfer.ErrHasMembers) { // it has begun there by itself
			err = nil
		}
	}
	return err
}

// warnOfGroups names the offsets in diverged topics that no mirror brings back.
func (r *Reversal) warnOfGroups(ctx context.Context, target mirror.Survey) ([]string, error) {
	if len(r.Diverged) == 0 || (len(r.Groups)+len(r.ExcludedGroups) == 0 && !r.NoGroups) {
		return nil, nil
	}
	logs, err := mirror.LogsOf(target.View, r.Diverged...)
	if err != nil {
		return nil, r.Target.Blame(err)
	}
	groups, err := r.Target.AllGroupOffsets(ctx, target.View, logs)
	var lost []string
	for _, g := range groups {
		if !r.Group(g.Name) {
			lost = append(lost, g.Name)
		}
	}
	const text = "The mirror leaves these groups out, so they lose their offsets in the diverged topics: %s."
	return mirror.Naming(text, lost), r.Target.Blame(err)
}
