package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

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
	// Waiting, which may be nil, is told what Run waits for.
	Waiting func(reason string)

	*link                      // from the new source to the former one
	former *link               // the other way
	ids    map[string][16]byte // of the planned topics in the target
}

// NewReversal plans to turn around the named topics, or all that the source has taken over from the target.
func NewReversal(ctx context.Context, source, target *transfer.Cluster, c Choice) (*Reversal, error) {
	l, err := openLink(ctx, source, target)
	if err != nil {
		return nil, err
	}
	if l.source.brokers == 0 {
		return nil, cmp.Or(l.source.blame(l.source.denial), errors.New("--from must be the Quire cluster in which the topics were promoted"))
	}
	r := &Reversal{link: l, former: &link{source: l.target, target: l.source, state: newStateLog(l.source)}}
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
			return fmt.Errorf("topic %s has left the cluster of --from again: exchange the two addresses", name)
		case source.has(name):
			succeeded = append(succeeded, name)
		default:
			r.Alone = append(r.Alone, name)
		}
	}
	diverged, err := r.findDiverged(ctx, source, target, succeeded, false)
	r.Diverged = slices.Sorted(maps.Keys(diverged))
	r.Equal = without(succeeded, r.Diverged)
	return err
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
	s := former.Selection
	if s.RetentionMs != 0 || s.NoConfigs {
		r.Warnings = []string{"The promoted topics had their own retention. A mirror without --retention applies it to this cluster too."}
	}
	s.RetentionMs, s.NoConfigs, s.Replicas = 0, false, 0
	if former.ID != "" && former.Source == r.target.id {
		r.former.selector, formerErr = s.compile()
	}
	return cmp.Or(formerErr, r.choose(s))
}

func (r *Reversal) chooseTopics(source, target survey, c Choice) ([]string, error) {
	all := source.handedOver(r.target.id)
	if len(all) == 0 {
		return nil, errors.New("the cluster of --from has promoted no topic of this cluster: " +
			"--from is the new main cluster, and --bootstrap-server the old one")
	}
	if knowsSelection := r.former.topic != nil; knowsSelection {
		u := r.former.findUncopied(target, source, r.former.topic)
		all = sorted(all, u.missing, u.taken)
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

// findDiverged returns the forks of the topics that cannot become copies. keeps I12
func (r *Reversal) findDiverged(ctx context.Context, source, target survey, names []string, thorough bool) (map[string][]*fork, error) {
	endings := map[string]ending{}
	err := r.former.state.read(ctx, func(t *table) {
		for _, name := range names {
			endings[name] = nil
			if successor := source.described[name]; successor.Mirror.TopicID == idText(target.described[name].ID) {
				endings[name] = get[ending](t, endingKey(successor.ID))
			}
		}
	})
	if err != nil {
		return nil, err
	}
	forks, err := r.former.findForks(ctx, target, source, endings, thorough)
	diverged := map[string][]*fork{}
	for _, f := range forks {
		if name := f.original.log.Topic; f.diverged() || f.copied == (span{}) {
			diverged[name] = append(diverged[name], f)
		}
	}
	return diverged, err
}
