package comparing

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

// VerifyOptions are the options of Verify.
type VerifyOptions struct {
	mirror.Choice        // all has the copies of the source, promoted or not, and the topics that should have one
	BytesPerSecond int64 // 0: no limit
	// Each is called with the result for each partition. A result for a whole topic has the partition -1.
	Each func(Comparison)
	// Warn is told what is not compared, and which configs, users and ACLs differ. It may be nil.
	Warn func([]string)
}

// Verify compares the records of copies with their source. It compares a promoted topic up to where it was opened.
func Verify(ctx context.Context, source, target *transfer.Cluster, o VerifyOptions) error {
	l, err := mirror.OpenLink(ctx, source, target)
	if err != nil {
		return err
	}
	if o.Warn == nil {
		o.Warn = func([]string) {}
	}
	v := &verification{Link: l, rate: transfer.NewLimit(o.BytesPerSecond), each: o.Each}
	var names []string
	var u mirror.Uncopied
	var abandoned []string
	var last mirror.Run
	err = v.retry(ctx, func() (err error) {
		if names, err = l.CopiesNamed(v.from, v.to, o.Choice); err != nil {
			return err
		}
		last, err = l.LastRun(ctx)
		err = cmp.Or(err, l.Choose(last.Selection.Without(o.ExcludedTopics)))
		if err == nil && o.All() && last.ID != "" && last.Source == l.Source.ID {
			u = l.FindUncopied(v.from, v.to, l.Topic)
			abandoned, err = l.FindAbandoned(ctx, v.from, v.to, u.HandedOver)
		}
		return err
	})
	for _, name := range mirror.Sorted(u.Missing, u.Recreated) {
		o.Each(Comparison{Topic: name, Partition: -1, Difference: "the target has no copy"})
	}
	for _, name := range abandoned {
		const cause = "the target has deleted its promoted copy, and the source's topic is still in use; see quire mirror reserve"
		o.Each(Comparison{Topic: name, Partition: -1, Difference: cause})
	}
	o.Warn(mirror.Naming("These topics are not compared, because they were deleted after their promotion: %s.",
		mirror.Without(u.HandedOver, abandoned)))
	for _, name := range u.Taken {
		o.Each(Comparison{Topic: name, Partition: -1, Difference: "the target has another topic of that name, and no copy"})
	}
	for i := 0; i < len(names) && err == nil; i++ {
		err = v.compareTopic(ctx, names[i])
	}
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !mirror.IsSourceOf(v.from.Topics[name], v.to.Described[name].Mirror) })
	return cmp.Or(v.checkGroups(ctx, names, last.IsRunning(), o.Warn), v.showDifferences(ctx, names, o))
}

type verification struct {
	*mirror.Link
	rate     *ratelimit.Limiter
	each     func(Comparison)
	from, to mirror.Survey
	current  bool // the surveys have led to no failure
}

func (v *verification) retry(ctx context.Context, step func() error) error {
	return v.Target.Retry(ctx, nil, func() (err error) {
		if !v.current {
			v.from, v.to, err = v.Survey(ctx)
		}
		if err == nil {
			err = step()
		}
		v.current = err == nil
		return err
	})
}

func (v *verification) compareTopic(ctx context.Context, name string) error {
	copied := v.to.Described[name]
	if !mirror.IsSourceOf(v.from.Topics[name], copied.Mirror) {
		v.each(Comparison{Topic: name, Partition: -1, Difference: "the source has deleted or recreated the topic"})
		return nil
	}
	rules := ComparisonRules{Rate: v.rate}
	var ends mirror.Ending
	noteCompaction := func(_ string, c transfer.TopicConfigs) { rules.Compacted = rules.Compacted || c.Compacted() }
	err := v.retry(ctx, func() error {
		return cmp.Or(
			v.Source.Blame(v.Source.ReadChosenConfigs(ctx, []string{name}, noteCompaction)),
			v.Target.Blame(v.Target.ReadConfigs(ctx, []string{name}, noteCompaction)),
			v.State.Read(ctx, func(t *mirror.Table) { ends = mirror.Get[mirror.Ending](t, mirror.EndingKey(copied.ID)) }))
	})
	if err != nil {
		return err
	}
	for _, p := range mirror.PartitionsOf(v.from.View, name) {
		rules.End = math.MaxInt64
		if ends != nil {
			rules.End = ends.Of(p.Partition)
		}
		var result Comparison
		err := v.retry(ctx, func() (err error) {
			result, err = v.comparePartition(ctx, p, rules)
			return err
		})
		if err != nil {
			return fmt.Errorf("comparing %s: %w", p, err)
		}
		if ends != nil && result.Behind > 0 && result.Difference == "" {
			result.Difference = fmt.Sprintf("the topic was opened at offset %d, and the source has %d more", rules.End, result.Behind)
		}
		v.each(result)
	}
	return nil
}

func (v *verification) comparePartition(ctx context.Context, p client.TopicPartition, rules ComparisonRules) (Comparison, error) {
	if t := v.to.Topics[p.Topic]; t != nil && int(p.Partition) >= len(t.Partitions) {
		from, err := SpanOf(ctx, v.Source, p, v.from.View)
		return Comparison{Topic: p.Topic, Partition: p.Partition, Behind: from.End - from.Start}, err
	}
	stable, err := lastStable(ctx, v.Source, p, v.from.View)
	if err != nil {
		return Comparison{}, err
	}
	result, err := ComparePartition(ctx, v.Link, p, v.from.View, v.to.View, rules)
	if err != nil || result.Difference != "" || result.Behind > 0 {
		return result, err
	}
	copied, err := SpanOf(ctx, v.Target, p, v.to.View)
	copyStable, stableErr := lastStable(ctx, v.Target, p, v.to.View)
	if copyStable < min(stable, copied.End, rules.End) && copyStable <= copied.Start {
		result.Difference = fmt.Sprintf("the source deleted the end of a transaction before it was copied, "+
			"so read_committed consumers of the copy wait at offset %d until it is promoted", copyStable)
	}
	return result, cmp.Or(err, stableErr)
}

func lastStable(ctx context.Context, s *mirror.Site, p client.TopicPartition, v *client.View) (offset int64, _ error) {
	log, err := transfer.LogIn(v, p)
	if err == nil {
		offset, err = s.Quick.ListOffset(ctx, log, client.LastStable)
	}
	return offset, s.Blame(err)
}
