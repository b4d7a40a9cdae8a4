package switching

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// A Reversal makes the former source of promoted topics their standby. It has changed nothing until Run.
type Reversal struct {
	// These are as of the plan. A topic can still diverge until it is closed.
	Equal    []string // they become copies as they are
	Diverged []string // they are exported, and then deleted
	Alone    []string // the new source has no such topic, so they are only closed
	Done     []string // they are copies already
	Warnings []string
	Running  bool // a mirror from the new source runs
	// Restore, unless it is nil, gets the late records before their topic is deleted. Their schemas are added first.
	Restore Restorer
	// Waiting, which may be nil, is told what Run waits for.
	Waiting func(reason string)

	*mirror.Link              // from the new source to the former one
	former       *mirror.Link // the other way
	all          bool
	ids          map[string][16]byte // of the planned topics in the target
	// These have the diverged topics that need an Exporter: always, and in spite of Restore.
	older, unrestorable []string
}

// NeedsExport returns the topics that are known to need an Exporter. Without Restore, so does each that has late records.
func (r *Reversal) NeedsExport() []string {
	if r.Restore == nil {
		return r.older
	}
	return mirror.Sorted(r.older, r.unrestorable)
}

// NewReversal plans to turn around the named topics, or all that the source has taken over from the target.
func NewReversal(ctx context.Context, source, target *transfer.Cluster, c mirror.Choice) (*Reversal, error) {
	l, err := mirror.OpenLink(ctx, source, target)
	if err != nil {
		return nil, err
	}
	if l.Source.Brokers == 0 {
		return nil, cmp.Or(l.Source.Blame(l.Source.Denial),
			errors.New("--from must be the Quire cluster in which the topics were promoted"))
	}
	r := &Reversal{Link: l, former: l.Turned(), all: c.All() && len(c.ExcludedTopics) == 0}
	return r, target.Retry(ctx, nil, func() error { return r.plan(ctx, c) })
}

func (r *Reversal) plan(ctx context.Context, c mirror.Choice) error {
	source, target, err := r.Survey(ctx)
	if err != nil {
		return err
	}
	if err := r.CheckSource(source, target, target.Names(private.MirrorState.IsCopy)); err != nil {
		return err
	}
	if err := r.takeSelection(ctx); err != nil {
		return err
	}
	names, err := r.chooseTopics(source, target, c)
	if err != nil {
		return err
	}
	if err := r.FindRole(ctx, source, target); err != nil {
		return err
	}
	var succeeded []string
	r.Done, r.Alone, r.ids = nil, nil, map[string][16]byte{}
	for _, name := range names {
		t, successor := target.Described[name], source.MirrorOf(name)
		cameBack := mirror.IsHandedOver(t.Mirror, r.Source.ID) && t.Mirror.Created > successor.Created && successor.State != ""
		switch r.ids[name] = t.ID; {
		case !target.Has(name): // an earlier run has deleted it
		case t.Mirror.State.IsCopy():
			r.Done = append(r.Done, name)
		case cameBack || source.Described[name].Mirror.State.ReadOnly():
			return fmt.Errorf("topic %s was opened last in the cluster of --bootstrap-server. If that was a rehearsal, delete it there "+
				"and run quire mirror reserve. If that is the main cluster now, exchange the two addresses", name)
		case source.Has(name):
			succeeded = append(succeeded, name)
		default:
			r.Alone = append(r.Alone, name)
		}
	}
	forks, diverged, err := r.findDiverged(ctx, source, target, succeeded, false)
	if err != nil {
		return err
	}
	r.Equal, r.Diverged = mirror.Without(succeeded, diverged), diverged
	ofRights, rightsErr := r.warnOfRights(ctx)
	ofGroups, groupsErr := r.warnOfGroups(ctx, target)
	ofSchemas, schemasErr := r.warnOfSchemas(ctx, source, target)
	r.Warnings = slices.Concat(ofRights, ofGroups, ofSchemas)
	r.warnOfTopics(source, target, forks)
	r.planExports(forks)
	return cmp.Or(rightsErr, groupsErr, schemasErr)
}

func (r *Reversal) warnOfTopics(source, target mirror.Survey, forks map[string][]*comparing.Fork) {
	warn := func(names []string, applies func(name string) bool, format string) {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !applies(name) })
		r.Warnings = append(r.Warnings, mirror.Naming(format, names)...)
	}
	warn(r.Diverged, func(name string) bool { return len(forks[name]) > len(mirror.PartitionsOf(source.View, name)) },
		"The new main cluster has fewer partitions of these topics, and so will their copies: %s. "+
			"To restore the records of the other partitions, add those there first.")
	warn(r.Diverged, func(name string) bool { return len(target.Described[name].Losses) > 0 },
		"quire cluster losses names lost records of: %s. What can be restored of them is not exported, and is deleted with the topic.")
	warn(source.Names(private.MirrorState.IsCopy), target.Has, "These topics are not promoted yet, and stay as they are: %s.")
	if movesInStages(source) {
		warn(r.neverCopied(source, target), func(name string) bool { return !target.Described[name].Mirror.State.ReadOnly() },
			"These topics have no copy, and stay open to producers in the old main cluster: %s. "+
				"When all copies are promoted, run quire mirror reverse --all, which shows what it will do with them.")
	}
}

// planExports names the topics whose records only a file can keep.
func (r *Reversal) planExports(forks map[string][]*comparing.Fork) {
	var expiring []string
	r.older, r.unrestorable = nil, nil
	for _, name := range r.Diverged {
		if hasOlder(forks[name]) {
			r.older = append(r.older, name)
		}
		if name == metadata.SchemasTopic { // it is merged
			continue
		}
		if forks[name][0].Expires {
			expiring = append(expiring, name)
		}
		if slices.ContainsFunc(forks[name], isUnrestorable) {
			r.unrestorable = append(r.unrestorable, name)
		}
	}
	r.Warnings = slices.Concat(r.Warnings,
		mirror.Naming("The new main cluster deletes the records of these topics sooner than the old one, "+
			"so they are exported even if they are restored: %s. "+
			"To avoid that, first give them the same retention and cleanup policy there, with quire topic config.", expiring),
		mirror.Naming("The earlier records of these topics leave the old main cluster, "+
			"and their new copies get only what the new one still has: %s. "+
			"--export writes them to TOPIC+older.jsonl, which quire produce --json can write to another topic. "+
			"To keep such a topic as it is, leave it out with --exclude-topic.", r.older),
		mirror.Naming("The late records of these topics must be exported, because the new main cluster has recreated the topic, "+
			"lacks a partition, or has deleted records beyond the failover: %s.", mirror.Without(r.unrestorable, expiring)))
}

// isUnrestorable reports whether the successor would not take or keep all late records of a partition.
func isUnrestorable(f *comparing.Fork) bool {
	return f.Diverged() && (f.Expires || f.Copied == comparing.Span{} || max(f.At, f.Original.Start) < f.Copied.Start)
}

// takeSelection chooses what the former mirror has chosen.
func (r *Reversal) takeSelection(ctx context.Context) error {
	own, ownErr := r.LastRun(ctx)
	former, formerErr := r.former.LastRun(ctx)
	if err := cmp.Or(ownErr, formerErr); err != nil {
		return err
	}
	if own.IsRunning() && own.Source != r.Source.ID {
		return fmt.Errorf("a target has one source at a time: stop the mirror from %s, which runs as %s", own.From, own.Process)
	}
	if own.IsRunning() && !own.KnowsRoles {
		return fmt.Errorf("the mirror from %s would copy the standby's retention: restart it with this release. It runs as %s",
			own.From, own.Process)
	}
	r.Running = own.IsRunning()
	s := former.Selection
	s.RetentionMs, s.NoConfigs, s.Replicas = 0, false, 0
	if former.ID != "" && former.Source == r.Target.ID {
		r.former.Selector, formerErr = former.Selection.Compile()
	}
	return cmp.Or(formerErr, r.Choose(s))
}

func (r *Reversal) chooseTopics(source, target mirror.Survey, c mirror.Choice) ([]string, error) {
	all := source.HandedOver(r.Target.ID)
	if len(all) == 0 {
		return nil, errors.New("the cluster of --from has promoted no topic of this cluster: " +
			"--from is the new main cluster, and --bootstrap-server the old one. After a rehearsal, see quire mirror reserve")
	}
	if !movesInStages(source) {
		all = mirror.Sorted(all, r.neverCopied(source, target))
	}
	if unknown := mirror.Without(c.Topics, all); len(unknown) > 0 {
		return nil, fmt.Errorf("the cluster of --from has not promoted topic %q from this cluster", unknown[0])
	}
	if !c.All() {
		all = mirror.Sorted(c.Topics)
	}
	included, err := mirror.Matcher(nil, c.ExcludedTopics)
	return slices.DeleteFunc(all, func(name string) bool { return !included(name) }), err
}

// movesInStages reports whether the new source has copies that are not promoted, so that applications may still use the former one.
func movesInStages(source mirror.Survey) bool {
	return len(source.Names(private.MirrorState.IsCopy)) > 0
}

// neverCopied returns the topics that the former mirror would have copied, but has not. It returns none if its selection is unknown.
func (r *Reversal) neverCopied(source, target mirror.Survey) []string {
	if r.former.Topic == nil {
		return nil
	}
	u := r.former.FindUncopied(target, source, r.former.Topic)
	return mirror.Sorted(u.Missing, u.Taken)
}

// isSuccessor reports whether the source's topic was copied from the target's. It was not if either has been recreated.
func isSuccessor(source, target mirror.Survey, name string) bool {
	return source.Described[name].Mirror.TopicID == mirror.IDText(target.Described[name].ID)
}

// hasOlder reports whether a topic has records that its successor has deleted, or will delete sooner.
func hasOlder(forks []*comparing.Fork) bool {
	return slices.ContainsFunc(forks, func(f *comparing.Fork) bool { return f.Original.Start < f.KeptFrom() })
}

// deletesSooner reports whether a topic can delete a record that one with the other configs would still keep.
func deletesSooner(configs, than transfer.TopicConfigs) bool {
	return slices.ContainsFunc([]string{"cleanup.policy", "retention.ms", "retention.bytes"}, func(key string) bool {
		return deletesSoonerBy(key, configs.Effective, than.Effective)
	})
}

// markExpiring sets expires in the forks of some topics. keeps I12
func (r *Reversal) markExpiring(ctx context.Context, forks map[string][]*comparing.Fork, names []string) error {
	own := map[string]transfer.TopicConfigs{}
	ownErr := r.Target.ReadConfigs(ctx, names, func(name string, c transfer.TopicConfigs) { own[name] = c })
	successorsErr := r.Source.ReadConfigs(ctx, names, func(name string, c transfer.TopicConfigs) {
		for _, f := range forks[name] {
			f.Expires = deletesSooner(c, own[name])
		}
	})
	return cmp.Or(r.Target.Blame(ownErr), r.Source.Blame(successorsErr))
}

// findDiverged returns the forks of each topic by partition, and the topics that cannot become copies. keeps I12
func (r *Reversal) findDiverged(
	ctx context.Context, source, target mirror.Survey, names []string, thorough bool,
) (forks map[string][]*comparing.Fork, diverged []string, _ error) {
	endings := map[string]mirror.Ending{}
	err := r.former.State.Read(ctx, func(t *mirror.Table) {
		for _, name := range names {
			endings[name] = nil
			if isSuccessor(source, target, name) {
				endings[name] = mirror.Get[mirror.Ending](t, mirror.EndingKey(source.Described[name].ID))
			}
		}
	})
	if err != nil {
		return nil, nil, err
	}
	all, err := comparing.FindForks(ctx, r.former, target, source, endings, thorough)
	if err != nil {
		return nil, nil, err
	}
	forks = map[string][]*comparing.Fork{}
	for _, f := range all {
		name := f.Original.Log.Topic
		forks[name] = append(forks[name], f)
		if f.Diverged() || f.Copied == (comparing.Span{}) {
			diverged = append(diverged, name)
		}
	}
	diverged = mirror.Sorted(diverged)
	return forks, diverged, r.markExpiring(ctx, forks, diverged)
}
