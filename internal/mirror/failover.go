package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// A Failover opens topics without their source. It has changed nothing until Run.
type Failover struct {
	Status                  // of its topics
	Open           []string // those that are open already
	TargetWarnings []string
	// Expected is what Run would say about transactions and group offsets if the mirror wrote nothing more.
	Expected FailoverResult

	link                    *link
	copies, moved, reserved []string
	described               map[string]private.BackupTopic
}

// A FailedOver says what a topic has, and so what may be missing.
type FailedOver struct {
	TopicStatus
	Ends    []int64 // by partition; the source's records from there on are missing
	Aborted int64   // open transactions, counted once for each partition
}

// A FailoverResult describes the copies that were opened.
type FailoverResult struct {
	Topics []FailedOver
	// Transactions means that the topics have any. Whole means that none is in them in part, and that the group offsets match.
	Transactions, Whole bool
	// OffsetsAhead means that a group may have passed records whose results are missing in other topics.
	OffsetsAhead bool
}

// NewFailover plans to open the named topics, or all copies. A topic that has moved to another cluster is opened only if it is named.
func NewFailover(ctx context.Context, target *transfer.Cluster, topics []string) (*Failover, error) {
	l, err := openLink(ctx, nil, target)
	if err != nil {
		return nil, err
	}
	f := &Failover{link: l}
	return f, target.Retry(ctx, nil, func() error { return f.plan(ctx, topics) })
}

func (f *Failover) plan(ctx context.Context, topics []string) error {
	target, err := f.link.target.survey(ctx)
	if err != nil {
		return err
	}
	f.described, f.TargetWarnings = target.described, target.warnIfOld()
	f.moved, f.copies = target.split(topics, private.Moved)
	f.reserved = target.keptNames(private.Mirroring)
	if len(topics) > 0 {
		f.reserved = without(f.reserved, without(f.reserved, topics))
	}
	f.copies = without(f.copies, slices.Concat(f.reserved, target.keptNames(private.Promoted)))
	onlyNames := len(f.reserved) > 0 && len(target.names(private.MirrorState.IsCopy)) == 0
	if len(f.copies) > 0 || (len(topics) == 0 && !onlyNames) {
		if f.copies, err = f.link.copiesNamed(survey{}, target, Choice{Topics: f.copies}); err != nil {
			return err
		}
	}
	f.Open, f.copies = target.split(f.copies, private.Promoted)
	f.Open = sorted(f.Open, without(topics, slices.Concat(f.copies, f.moved, f.reserved)))
	var last run
	f.Status, last, err = f.link.status(ctx, survey{}, target, slices.Concat(f.copies, f.moved, f.reserved))
	f.Expected = FailoverResult{Whole: last.Whole && len(f.reserved) == 0, OffsetsAhead: last.OffsetsAhead}
	f.Expected.Transactions = slices.ContainsFunc(f.Topics, func(t TopicStatus) bool { return t.transactions })
	if err != nil {
		return err
	}
	return f.link.state.read(ctx, func(t *table) {
		if groups := pendingGroups(t, f.copies); len(groups) > 0 {
			f.TargetWarnings = append(f.TargetWarnings, "The mirror may not have set the last offsets of these groups, "+
				"as it cannot while they have members here: "+units.Some(groups)+". Check them with quire group describe.")
		}
	})
}

// split separates the topics in one state from the others.
func (s survey) split(names []string, state private.MirrorState) (in, others []string) {
	for _, name := range names {
		if s.described[name].Mirror.State == state {
			in = append(in, name)
		} else {
			others = append(others, name)
		}
	}
	return in, others
}

// Run opens the topics. It tries until ctx ends.
func (f *Failover) Run(ctx context.Context) (result FailoverResult, _ error) {
	l := f.link
	if err := l.target.changeNames(ctx, f.reserved, private.Promoted, ""); err != nil {
		return result, err
	}
	described, err := l.target.changeMirrors(ctx, f.moved, reopen)
	if copied, _ := (survey{described: described}).split(f.reserved, private.Mirroring); err == nil && len(copied) > 0 {
		err = fmt.Errorf("the mirror has just created topic %s", copied[0])
	}
	if err != nil || len(f.copies) == 0 {
		return result, err
	}
	var last run
	before := map[string]progress{}
	err = client.Retry{}.Do(ctx, func() error {
		return l.state.read(ctx, func(t *table) { // while the heartbeat still covers these topics
			last = get[run](t, runKey)
			for _, name := range f.copies {
				before[name] = get[progress](t, progressKey(f.described[name].ID))
			}
		})
	})
	if err != nil {
		return result, err
	}
	_, err = l.target.setStates(ctx, f.copies, private.Opening, private.Mirroring, private.Promoting)
	if err != nil {
		return result, err
	}
	aborted, err := l.open(ctx, f.copies, nil)
	if err != nil {
		return result, err
	}
	describe := func(t *table) {
		result = FailoverResult{Whole: last.Whole && len(f.reserved) == 0, OffsetsAhead: last.OffsetsAhead}
		for _, status := range f.Topics[:len(f.copies)] {
			d := f.described[status.Topic]
			topic := FailedOver{status, get[ending](t, endingKey(d.ID)), aborted[status.Topic]}
			stored := before[status.Topic]
			var ends int64
			for _, end := range topic.Ends {
				ends += end
			}
			result.Transactions = result.Transactions || stored.Transactions || topic.Aborted > 0
			wasCopied := stored.Run == last.ID && d.Mirror.State == private.Mirroring && !d.Mirror.Stopped
			result.Whole = result.Whole && wasCopied && stored.Ends == ends
			result.OffsetsAhead = result.OffsetsAhead || (d.Mirror.Stopped && len(f.copies) > 1)
			result.Topics = append(result.Topics, topic)
		}
	}
	err = client.Retry{}.Do(ctx, func() error { return l.state.read(ctx, describe) })
	return result, err
}
