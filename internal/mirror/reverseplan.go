package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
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

	*link        // from the new source to the former one
	former *link // the other way
	all    bool
	ids    map[string][16]byte // of the planned topics in the target
	// These have the diverged topics that need an Exporter: always, and in spite of Restore.
	older, unrestorable []string
}

// NeedsExport returns the topics that are known to need an Exporter. Without Restore, so does each that has late records.
func (r *Reversal) NeedsExport() []string {
	if r.Restore == nil {
		return r.older
	}
	return sorted(r.older, r.unrestorable)
}

// NewReversal plans to turn around the named topics, or all that the source has taken over from the target.
func NewReversal(ctx context.Context, source, target *transfer.Cluster, c Choice) (*Reversal, error) {
	l, err := openLink(ctx, source, target)
	if err != nil {
		return nil, err
	}
	if l.source.brokers == 0 {
		return nil, cmp.Or(l.source.blame(l.source.denial),
			errors.New("--from must be the Quire cluster in which the topics were promoted"))
	}
	r := &Reversal{link: l, former: l.turned(), all: c.all() && len(c.ExcludedTopics) == 0}
	return r, target.Retry(ctx, nil, func() error { return r.plan(ctx, c) })
}

func (r *Reversal) plan(ctx context.Context, c Choice) error {
	source, target, err := r.survey(ctx)
	if err != nil {
		return err
	}
	if err := cmp.Or(target.checkKeepsNames(), r.checkSource(source, target, target.names(private.MirrorState.IsCopy))); err != nil {
		return err
	}
	if err := r.takeSelection(ctx); err != nil {
		return err
	}
	names, err := r.chooseTopics(source, target, c)
	if err != nil {
		return err
	}
	if err := r.findRole(ctx, source, target); err != nil {
		return err
	}
	var succeeded []string
	r.Done, r.Alone, r.ids = nil, nil, map[string][16]byte{}
	for _, name := range names {
		t, successor := target.described[name], source.mirrorOf(name)
		cameBack := isHandedOver(t.Mirror, r.source.id) && t.Mirror.Created > successor.Created && successor.State != ""
		switch r.ids[name] = t.ID; {
		case !target.has(name): // an earlier run has deleted it
		case t.Mirror.State.IsCopy():
			r.Done = append(r.Done, name)
		case cameBack || source.described[name].Mirror.State.ReadOnly():
			return fmt.Errorf("topic %s was opened last in the cluster of --bootstrap-server. If that was a rehearsal, delete it there "+
				"and run quire mirror reserve. If that is the main cluster now, exchange the two addresses", name)
		case source.has(name):
			succeeded = append(succeeded, name)
		default:
			r.Alone = append(r.Alone, name)
		}
	}
	forks, diverged, err := r.findDiverged(ctx, source, target, succeeded, false)
	if err != nil {
		return err
	}
	r.Equal, r.Diverged = without(succeeded, diverged), diverged
	ofRights, rightsErr := r.warnOfRights(ctx)
	ofGroups, groupsErr := r.warnOfGroups(ctx, target)
	ofSchemas, schemasErr := r.warnOfSchemas(ctx, source, target)
	r.Warnings = slices.Concat(ofRights, ofGroups, ofSchemas)
	r.warnOfTopics(source, target, forks)
	r.planExports(forks)
	return cmp.Or(rightsErr, groupsErr, schemasErr)
}

func (r *Reversal) warnOfTopics(source, target survey, forks map[string][]*fork) {
	warn := func(names []string, applies func(name string) bool, format string) {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !applies(name) })
		r.Warnings = append(r.Warnings, naming(format, names)...)
	}
	warn(r.Diverged, func(name string) bool { return len(forks[name]) > len(partitionsOf(source.View, name)) },
		"The new main cluster has fewer partitions of these topics, and so will their copies: %s. "+
			"To restore the records of the other partitions, add those there first.")
	warn(r.Diverged, func(name string) bool { return len(target.described[name].Losses) > 0 },
		"quire cluster losses names lost records of: %s. What can be restored of them is not exported, and is deleted with the topic.")
	warn(source.names(private.MirrorState.IsCopy), target.has, "These topics are not promoted yet, and stay as they are: %s.")
	if movesInStages(source) {
		warn(r.neverCopied(source, target), func(name string) bool { return !target.described[name].Mirror.State.ReadOnly() },
			"These topics have no copy, and stay open to producers in the old main cluster: %s. "+
				"When all copies are promoted, run quire mirror reverse --all, which shows what it will do with them.")
	}
}

// planExports names the topics whose records only a file can keep.
func (r *Reversal) planExports(forks map[string][]*fork) {
	var expiring []string
	r.older, r.unrestorable = nil, nil
	for _, name := range r.Diverged {
		if hasOlder(forks[name]) {
			r.older = append(r.older, name)
		}
		if name == metadata.SchemasTopic { // it is merged
			continue
		}
		if forks[name][0].expires {
			expiring = append(expiring, name)
		}
		if slices.ContainsFunc(forks[name], isUnrestorable) {
			r.unrestorable = append(r.unrestorable, name)
		}
	}
	r.Warnings = slices.Concat(r.Warnings,
		naming("The new main cluster deletes the records of these topics sooner than the old one, so they are exported even if they are "+
			"restored: %s. To avoid that, first give them the same retention and cleanup policy there, with quire topic config.", expiring),
		naming("The earlier records of these topics leave the old main cluster, and their new copies get only what the new one still has: "+
			"%s. --export writes them to TOPIC+older.jsonl, which quire produce --json can write to another topic. "+
			"To keep such a topic as it is, leave it out with --exclude-topic.", r.older),
		naming("The late records of these topics must be exported, because the new main cluster has recreated the topic, "+
			"lacks a partition, or has deleted records beyond the failover: %s.", without(r.unrestorable, expiring)))
}

// isUnrestorable reports whether the successor would not take or keep all late records of a partition.
func isUnrestorable(f *fork) bool {
	return f.diverged() && (f.expires || f.copied == span{} || max(f.at, f.original.start) < f.copied.start)
}

// takeSelection chooses what the former mirror has chosen.
func (r *Reversal) takeSelection(ctx context.Context) error {
	own, ownErr := r.lastRun(ctx)
	former, formerErr := r.former.lastRun(ctx)
	if err := cmp.Or(ownErr, formerErr); err != nil {
		return err
	}
	if own.isRunning() && own.Source != r.source.id {
		return fmt.Errorf("a target has one source at a time: stop the mirror from %s, which runs as %s", own.From, own.Process)
	}
	if own.isRunning() && !own.KnowsRoles {
		return fmt.Errorf("the mirror from %s would copy the standby's retention: restart it with this release. It runs as %s",
			own.From, own.Process)
	}
	r.Running = own.isRunning()
	s := former.Selection
	s.RetentionMs, s.NoConfigs, s.Replicas = 0, false, 0
	if former.ID != "" && former.Source == r.target.id {
		r.former.selector, formerErr = former.Selection.compile()
	}
	return cmp.Or(formerErr, r.choose(s))
}

func (r *Reversal) chooseTopics(source, target survey, c Choice) ([]string, error) {
	all := source.handedOver(r.target.id)
	if len(all) == 0 {
		return nil, errors.New("the cluster of --from has promoted no topic of this cluster: " +
			"--from is the new main cluster, and --bootstrap-server the old one. After a rehearsal, see quire mirror reserve")
	}
	if !movesInStages(source) {
		all = sorted(all, r.neverCopied(source, target))
	}
	if unknown := without(c.Topics, all); len(unknown) > 0 {
		return nil, fmt.Errorf("the cluster of --from has not promoted topic %q from this cluster", unknown[0])
	}
	if !c.all() {
		all = sorted(c.Topics)
	}
	included, err := matcher(nil, c.ExcludedTopics)
	return slices.DeleteFunc(all, func(name string) bool { return !included(name) }), err
}

// movesInStages reports whether the new source has copies that are not promoted, so that applications may still use the former one.
func movesInStages(source survey) bool { return len(source.names(private.MirrorState.IsCopy)) > 0 }

// neverCopied returns the topics that the former mirror would have copied, but has not. It returns none if its selection is unknown.
func (r *Reversal) neverCopied(source, target survey) []string {
	if r.former.topic == nil {
		return nil
	}
	u := r.former.findUncopied(target, source, r.former.topic)
	return sorted(u.missing, u.taken)
}

// isSuccessor reports whether the source's topic was copied from the target's. It was not if either has been recreated.
func isSuccessor(source, target survey, name string) bool {
	return source.described[name].Mirror.TopicID == idText(target.described[name].ID)
}

// hasOlder reports whether a topic has records that its successor has deleted, or will delete sooner.
func hasOlder(forks []*fork) bool {
	return slices.ContainsFunc(forks, func(f *fork) bool { return f.original.start < f.keptFrom() })
}

// deletesSooner reports whether a topic can delete a record that one with the other configs would still keep.
func deletesSooner(configs, than transfer.TopicConfigs) bool {
	return slices.ContainsFunc([]string{"cleanup.policy", "retention.ms", "retention.bytes"}, func(key string) bool {
		return deletesSoonerBy(key, configs.Effective, than.Effective)
	})
}

// markExpiring sets expires in the forks of some topics. keeps I12
func (r *Reversal) markExpiring(ctx context.Context, forks map[string][]*fork, names []string) error {
	own := map[string]transfer.TopicConfigs{}
	ownErr := r.target.ReadConfigs(ctx, names, func(name string, c transfer.TopicConfigs) { own[name] = c })
	successorsErr := r.source.ReadConfigs(ctx, names, func(name string, c transfer.TopicConfigs) {
		for _, f := range forks[name] {
			f.expires = deletesSooner(c, own[name])
		}
	})
	return cmp.Or(r.target.blame(ownErr), r.source.blame(successorsErr))
}

// findDiverged returns the forks of each topic by partition, and the topics that cannot become copies. keeps I12
func (r *Reversal) findDiverged(
	ctx context.Context, source, target survey, names []string, thorough bool,
) (forks map[string][]*fork, diverged []string, _ error) {
	endings := map[string]ending{}
	err := r.former.state.read(ctx, func(t *table) {
		for _, name := range names {
			endings[name] = nil
			if isSuccessor(source, target, name) {
				endings[name] = get[ending](t, endingKey(source.described[name].ID))
			}
		}
	})
	if err != nil {
		return nil, nil, err
	}
	all, err := r.former.findForks(ctx, target, source, endings, thorough)
	if err != nil {
		return nil, nil, err
	}
	forks = map[string][]*fork{}
	for _, f := range all {
		name := f.original.log.Topic
		forks[name] = append(forks[name], f)
		if f.diverged() || f.copied == (span{}) {
			diverged = append(diverged, name)
		}
	}
	diverged = sorted(diverged)
	return forks, diverged, r.markExpiring(ctx, forks, diverged)
}
