package switching

import (
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// A Failover opens topics without their source. It has changed nothing until Run.
type Failover struct {
	mirror.Status           // of its topics
	Open           []string // those that are open already
	TargetWarnings []string
	// Expected is what Run would say about transactions and group offsets if the mirror wrote nothing more.
	Expected FailoverResult

	link                    *mirror.Link
	copies, moved, reserved []string
	described               map[string]private.BackupTopic
}

// A FailedOver says what a topic has, and so what may be missing.
type FailedOver struct {
	mirror.TopicStatus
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
	l, err := mirror.OpenLink(ctx, nil, target)
	if err != nil {
		return nil, err
	}
	f := &Failover{link: l}
	return f, target.Retry(ctx, nil, func() error { return f.plan(ctx, topics) })
}

func (f *Failover) plan(ctx context.Context, topics []string) error {
	target, err := f.link.Target.Survey(ctx)
	if err != nil {
		return err
	}
	f.described = target.Described
	f.moved, f.copies = target.Split(topics, private.Moved)
	f.reserved = target.KeptNames(private.Mirroring)
	if len(topics) > 0 {
		f.reserved = mirror.Without(f.reserved, mirror.Without(f.reserved, topics))
	}
	f.copies = mirror.Without(f.copies, slices.Concat(f.reserved, target.KeptNames(private.Promoted)))
	onlyNames := len(f.reserved) > 0 && len(target.Names(private.MirrorState.IsCopy)) == 0
	if len(f.copies) > 0 || (len(topics) == 0 && !onlyNames) {
		if f.copies, err = f.link.CopiesNamed(mirror.Survey{}, target, mirror.Choice{Topics: f.copies}); err != nil {
			return err
		}
	}
	f.Open, f.copies = target.Split(f.copies, private.Promoted)
	f.Open = mirror.Sorted(f.Open, mirror.Without(topics, slices.Concat(f.copies, f.moved, f.reserved)))
	var last mirror.Run
	f.Status, last, err = f.link.Status(ctx, mirror.Survey{}, target, slices.Concat(f.copies, f.moved, f.reserved))
	f.Expected = FailoverResult{Whole: last.Whole && len(f.reserved) == 0, OffsetsAhead: last.OffsetsAhead}
	f.Expected.Transactions = slices.ContainsFunc(f.Topics, func(t mirror.TopicStatus) bool { return t.Transactions })
	if err != nil {
		return err
	}
	return f.link.State.Read(ctx, func(t *mirror.Table) {
		if groups := copying.PendingGroups(t, f.copies); len(groups) > 0 {
			f.TargetWarnings = append(f.TargetWarnings, "The mirror may not have set the last offsets of these groups, "+
				"as it cannot while they have members here: "+units.Some(groups)+". Check them with quire group describe.")
		}
	})
}

// Run opens the topics. It tries until ctx ends.
func (f *Failover) Run(ctx context.Context) (result FailoverResult, _ error) {
	l := f.link
	if err := l.Target.ChangeNames(ctx, f.reserved, private.Promoted, ""); err != nil {
		return result, err
	}
	described, err := l.Target.ChangeMirrors(ctx, f.moved, mirror.Reopen)
	if copied, _ := (mirror.Survey{Described: described}).Split(f.reserved, private.Mirroring); err == nil && len(copied) > 0 {
		err = fmt.Errorf("the mirror has just created topic %s", copied[0])
	}
	if err != nil || len(f.copies) == 0 {
		return result, err
	}
	var last mirror.Run
	before := map[string]mirror.Progress{}
	err = client.Retry{}.Do(ctx, func() error {
		return l.State.Read(ctx, func(t *mirror.Table) { // while the heartbeat still covers these topics
			last = mirror.Get[mirror.Run](t, mirror.RunKey)
			for _, name := range f.copies {
				before[name] = mirror.Get[mirror.Progress](t, mirror.ProgressKey(f.described[name].ID))
			}
		})
	})
	if err != nil {
		return result, err
	}
	_, err = l.Target.SetStates(ctx, f.copies, private.Opening, private.Mirroring, private.Promoting)
	if err != nil {
		return result, err
	}
	aborted, err := open(ctx, l, f.copies, nil)
	if err != nil {
		return result, err
	}
	describe := func(t *mirror.Table) {
		result = FailoverResult{Whole: last.Whole && len(f.reserved) == 0, OffsetsAhead: last.OffsetsAhead}
		for _, status := range f.Topics[:len(f.copies)] {
			d := f.described[status.Topic]
			topic := FailedOver{status, mirror.Get[mirror.Ending](t, mirror.EndingKey(d.ID)), aborted[status.Topic]}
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
	err = client.Retry{}.Do(ctx, func() error { return l.State.Read(ctx, describe) })
	return result, err
}
