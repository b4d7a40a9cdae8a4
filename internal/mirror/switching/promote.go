package switching

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

const (
	// standstill is how long a source that cannot be closed must get no records.
	standstill = 2 * time.Second
	// undoTimeout bounds the steps that follow a failed promotion.
	undoTimeout = 5 * time.Second
	pollPause   = 100 * time.Millisecond
)

// A Promotion opens topics once they have all that their source has. It has changed nothing until Run. It copies the last records
// itself, so no mirror needs to run.
type Promotion struct {
	Topics   []mirror.TopicStatus
	New      []string // topics of the source that have no copy yet
	Open     []string // those that are open already
	Closes   bool     // the source's topics become read-only
	Warnings []string
	// Waiting, which may be nil, is told what Run waits for.
	Waiting func(reason string)

	*mirror.Link
	all     bool
	names   []string // sorted, with New and Open
	copying []string // those in the state Promoting
	closed  []string // those whose source is read-only
	// unclosed has those of Open whose source still accepts writes. If that runs Quire, a failover has opened them.
	unclosed []string
}

// A Late is offsets that the source has, and its promoted copy lacks.
type Late struct {
	client.TopicPartition
	From, To int64 // To is exclusive
}

// A PromotionResult describes a promotion whose topics are open.
type PromotionResult struct {
	Topics, Groups int
	Late           []Late
	LateGroups     []string // they have moved at the source since their topics were opened, and the target has not followed
	Warnings       []string
}

// ErrNotPromoted is wrapped by the error of a promotion that has left the topics as they were.
var ErrNotPromoted = errors.New("nothing was promoted")

// Run carries out the promotion. It tries until ctx ends. keeps I7
func (p *Promotion) Run(ctx context.Context) (result PromotionResult, _ error) {
	if err := p.until(ctx, func() error { return p.copyRest(ctx, &result) }); err != nil {
		if undoErr := p.undo(ctx); undoErr != nil {
			return result, fmt.Errorf("%w\nThe promotion could not be undone: %w\n"+
				"If the target is lost and the source's topics are read-only, quire mirror failover TOPIC at the source opens them",
				err, undoErr)
		}
		return result, fmt.Errorf("%w: %w", ErrNotPromoted, err)
	}
	_, err := p.Target.SetStates(ctx, p.copying, private.Opening, private.Promoting)
	if err == nil {
		_, err = open(ctx, p.Link, p.names, p.closed)
	}
	if err != nil {
		return result, err
	}
	result.Topics = len(p.names) - len(p.Open)
	if err := p.until(ctx, func() error { return p.findLate(ctx, &result) }); err != nil {
		return result, fmt.Errorf("the topics are open, but the source could not be checked for late records: %w", err)
	}
	return result, nil
}

// until repeats a step while it fails for a reason that may pass.
func (p *Promotion) until(ctx context.Context, step func() error) error {
	return client.Retry{Every: pollPause}.Do(ctx, func() error {
		err := step()
		if client.IsTransient(err) && p.Waiting != nil && ctx.Err() == nil {
			p.Waiting(err.Error())
		}
		return err
	})
}

// addNewTopics creates the copies that a promotion of all topics still lacks. It returns a transient error if there were any.
func (p *Promotion) addNewTopics(ctx context.Context) error {
	if !p.all || len(p.Topics)+len(p.New) == 0 {
		return nil
	}
	source, target, err := p.Survey(ctx)
	if err != nil {
		return err
	}
	u, err := p.findNew(source, target)
	before := len(p.names)
	p.names = mirror.Sorted(p.names, slices.DeleteFunc(target.Names(private.MirrorState.IsCopy), func(name string) bool {
		return !p.Topic(name)
	}))
	if err != nil || (len(u.Missing) == 0 && len(p.names) == before) {
		return err
	}
	return cmp.Or(copying.CreateCopies(ctx, p.Link, source, u.Missing, private.Mirroring), client.Transientf("the source has new topics"))
}

// copyRest takes the topics over from the mirror, and makes them equal to their source.
func (p *Promotion) copyRest(ctx context.Context, result *PromotionResult) error {
	if err := p.StoreRole(ctx); err != nil {
		return err
	}
	if err := p.addNewTopics(ctx); err != nil {
		return err
	}
	described, err := p.Target.SetStates(ctx, p.names, private.Promoting, private.Mirroring)
	if p.copying, _ = (mirror.Survey{Described: described}).Split(p.names, private.Promoting); err != nil || len(p.copying) == 0 {
		return err
	}
	promoting := p.copying
	c := copying.NewCopier(p.Link, private.Promoting, func(name string) bool {
		_, found := slices.BinarySearch(promoting, name)
		return found
	})
	running, stop := context.WithCancel(ctx)
	c.Start(running)
	cut, err := p.awaitEquality(ctx, c)
	stop()
	c.Wait()
	if err != nil {
		return err
	}
	if beyond, found := c.FindBeyond(cut.Ends); found {
		return errStillWritten(beyond)
	}
	groups, err := (&copying.GroupCopier{Link: p.Link, Origin: private.Promoting}).Copy(ctx, cut.Groups, cut.Ends)
	result.Groups = len(mirror.Within(cut.Groups, cut.Ends)) - len(groups.Active)
	result.Warnings = slices.Concat(groups.Warnings(), c.LastingWarnings(promoting))
	return cmp.Or(err, groups.CheckSet(), p.addNewTopics(ctx))
}

func errStillWritten(p client.TopicPartition) error {
	return client.Transientf("%s still gets records at the source: stop its producers", p)
}

// awaitEquality returns a cut of the idle source that the copies have reached. It closes the source only when little is left to copy.
func (p *Promotion) awaitEquality(ctx context.Context, c *copying.Copier) (*transfer.Cut, error) {
	v, err := p.Source.LiveView(ctx)
	if err != nil {
		return nil, err
	}
	groups, groupsErr := p.Source.Groups(ctx, v.Addresses(), p.copying)
	ends, endsErr := p.Source.Offsets(ctx, v, client.HighWatermark, p.copying...)
	if err := cmp.Or(groupsErr, endsErr); err != nil {
		return nil, err
	}
	watch := &idleWatch{Promotion: p}
	steps := []func() error{
		func() error { return c.CheckReached(ends) },
		func() error { return c.CopyErasures(ctx) },
		func() error { return cmp.Or(c.CopyConfigs(ctx), c.CopySecurity(ctx)) },
		func() error { // a group's members may take long to leave, and the source is still open
			result, err := (&copying.GroupCopier{Link: p.Link, Origin: private.Promoting}).Copy(ctx, groups, ends)
			return cmp.Or(err, result.CheckSet())
		},
		func() error { return p.closeSource(ctx) },
		func() error {
			if err := watch.check(ctx); err != nil {
				return err
			}
			return cmp.Or(c.CheckReached(watch.cut.Ends), p.checkCommitted(ctx, watch.cut.Ends))
		},
		func() error {
			p.Source.FindNewest(ctx)
			return c.CopyErasures(ctx)
		},
		func() error { return c.CopyOriginals(ctx) },
	}
	for _, step := range steps {
		err := p.until(ctx, func() error {
			if err := p.checkStillPromoting(ctx); err != nil {
				return err
			}
			return step()
		})
		if errors.Is(err, errTakenOver) {
			return nil, client.Transient(err)
		}
		if err != nil {
			return nil, errors.New(err.Error()) // no longer transient, so that it is the cause that Run reports
		}
	}
	return watch.cut, nil
}

var errTakenOver = errors.New("another command has changed the state of the topics")

func (p *Promotion) checkStillPromoting(ctx context.Context) error {
	described, err := p.Target.Quick.Describe(ctx, transfer.AnyAddress)
	if _, others := (mirror.Survey{Described: described}).Split(p.copying, private.Promoting); err == nil && len(others) > 0 {
		return errTakenOver
	}
	return p.Target.Blame(err)
}

// checkCommitted is for the batches that an earlier writer has appended, and that the followers may still lack.
func (p *Promotion) checkCommitted(ctx context.Context, ends transfer.Offsets) error {
	v, err := p.Target.LiveView(ctx)
	if err != nil {
		return err
	}
	committed, err := p.Target.Offsets(ctx, v, client.HighWatermark, p.copying...)
	for tp, end := range ends {
		if err == nil && committed[tp] < end {
			err = client.Transientf("the target has not replicated the last records of %s yet", tp)
		}
	}
	return err
}

// closeSource makes the source's topics read-only, if it can.
func (p *Promotion) closeSource(ctx context.Context) (err error) {
	if p.Source.Brokers > 0 {
		p.closed, err = p.Source.CloseTopics(ctx, p.copying, p.Target.ID)
	}
	return err
}

// undo gives the topics back to the mirror, and then opens their sources again.
func (p *Promotion) undo(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	described, err := p.Target.SetStates(ctx, p.names, private.Mirroring, private.Promoting)
	if err != nil || p.Source.Brokers == 0 {
		return err
	}
	mirrored, _ := mirror.Survey{Described: described}.Split(p.names, private.Mirroring)
	_, err = p.Source.ChangeMirrors(ctx, mirrored, func(t *private.BackupTopic) {
		if t.Mirror.Cluster == p.Target.ID {
			mirror.Reopen(t)
		}
	})
	return err
}

// findLate compares the source's ends with those at which the topics were opened.
func (p *Promotion) findLate(ctx context.Context, result *PromotionResult) error {
	source, target, err := p.Survey(ctx)
	if err != nil {
		return err
	}
	endings := map[string]mirror.Ending{}
	var unknown []string
	if p.all {
		u := p.FindUncopied(source, target, p.Topic)
		for _, name := range slices.Concat(u.Missing, u.Taken, u.Recreated) {
			endings[name] = nil
		}
		unknown = u.HandedOver
		gone := slices.DeleteFunc(target.KeptNames(private.Mirroring), func(name string) bool { return source.Topics[name] != nil })
		if err := p.Target.StoreNames(ctx, target, gone, "", ""); err != nil {
			return err
		}
	}
	err = p.State.Read(ctx, func(t *mirror.Table) {
		for _, name := range p.names {
			d := target.Described[name]
			switch ends := mirror.Get[mirror.Ending](t, mirror.EndingKey(d.ID)); {
			case source.Topics[name] != nil && !mirror.IsSourceOf(source.Topics[name], d.Mirror): // all its records are late
				endings[name] = nil
			case source.Topics[name] != nil && ends != nil:
				endings[name] = ends
			default:
				unknown = append(unknown, name)
			}
		}
	})
	if err != nil {
		return err
	}
	stable, err := p.Source.Offsets(ctx, source.View, client.LastStable, slices.Collect(maps.Keys(endings))...)
	if err != nil {
		return err
	}
	forks, err := comparing.FindForks(ctx, p.Link, source, target, endings, false)
	if err != nil {
		return err
	}
	result.Late = nil // of an earlier attempt
	for _, f := range forks {
		f.At = min(f.At, stable[f.Original.Log.TopicPartition]) // a failover has aborted what the source can still commit
		if f.Diverged() {
			result.Late = append(result.Late, Late{f.Original.Log.TopicPartition, f.At, f.Original.End})
		}
	}
	if result.LateGroups, err = p.findLateGroups(ctx, source, forks); err != nil {
		return err
	}
	if len(unknown) > 0 {
		result.Warnings = append(result.Warnings, "These topics can no longer be checked for late records: "+units.Some(unknown)+".")
	}
	return nil
}

// findLateGroups leaves out a group that has read further in the target, or that was only reset or deleted there.
func (p *Promotion) findLateGroups(ctx context.Context, source mirror.Survey, forks []*comparing.Fork) (late []string, _ error) {
	common := transfer.Offsets{}
	for _, f := range forks {
		if _, unclosed := slices.BinarySearch(p.unclosed, f.Original.Log.Topic); unclosed && f.Copied != (comparing.Span{}) {
			common[f.Original.Log.TopicPartition] = f.At
		}
	}
	if len(common) == 0 || p.NoGroups {
		return nil, nil
	}
	groups, err := p.Source.AllGroups(ctx, source.View, p.unclosed)
	if groups = mirror.Within(groups, common); err != nil || len(groups) == 0 {
		return nil, err
	}
	present, err := p.TargetOffsets(ctx, groups)
	if err != nil {
		return nil, err
	}
	err = p.State.Read(ctx, func(t *mirror.Table) {
		for _, g := range groups {
			own := mirror.Get[mirror.OwnOffsets](t, mirror.GroupPrefix+g.Name)
			for _, o := range g.Offsets {
				copied := own[mirror.PartitionOf(o).String()]
				was, committed := present[g.Name][mirror.PartitionOf(o)]
				lags := !committed || was.Offset < o.Offset || (was.Offset > o.Offset && slices.Contains(copied, was.Offset))
				if lags && !slices.Equal(copied, []int64{o.Offset}) {
					late = append(late, g.Name)
				}
			}
		}
	})
	return mirror.Sorted(late), err
}
