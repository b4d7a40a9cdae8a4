package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// VerifyOptions are the options of Verify.
type VerifyOptions struct {
	Choice               // all has the copies of the source, promoted or not, and the topics that should have one
	BytesPerSecond int64 // 0: no limit
	// Each is called with the result for each partition. A result for a whole topic has the partition -1.
	Each func(Comparison)
	// Warn is told what is not compared, and which configs, users and ACLs differ. It may be nil.
	Warn func([]string)
}

// Verify compares the records of copies with their source. It compares a promoted topic up to where it was opened.
func Verify(ctx context.Context, source, target *transfer.Cluster, o VerifyOptions) error {
	l, err := openLink(ctx, source, target)
	if err != nil {
		return err
	}
	if o.Warn == nil {
		o.Warn = func([]string) {}
	}
	v := &verification{link: l, rate: transfer.NewLimit(o.BytesPerSecond), each: o.Each}
	var names []string
	var u uncopied
	var abandoned []string
	var last run
	err = v.retry(ctx, func() (err error) {
		if names, err = l.copiesNamed(v.from, v.to, o.Choice); err != nil {
			return err
		}
		last, err = l.lastRun(ctx)
		err = cmp.Or(err, l.choose(last.Selection.without(o.ExcludedTopics)))
		if err == nil && o.all() && last.ID != "" && last.Source == l.source.id {
			u = l.findUncopied(v.from, v.to, l.topic)
			abandoned, err = l.findAbandoned(ctx, v.from, v.to, u.handedOver)
		}
		return err
	})
	for _, name := range sorted(u.missing, u.recreated) {
		o.Each(Comparison{Topic: name, Partition: -1, Difference: "the target has no copy"})
	}
	for _, name := range abandoned {
		const cause = "the target has deleted its promoted copy, and the source's topic is still in use; see quire mirror reserve"
		o.Each(Comparison{Topic: name, Partition: -1, Difference: cause})
	}
	o.Warn(naming("These topics are not compared, because they were deleted after their promotion: %s.", without(u.handedOver, abandoned)))
	for _, name := range u.taken {
		o.Each(Comparison{Topic: name, Partition: -1, Difference: "the target has another topic of that name, and no copy"})
	}
	for i := 0; i < len(names) && err == nil; i++ {
		err = v.compareTopic(ctx, names[i])
	}
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !isSourceOf(v.from.Topics[name], v.to.described[name].Mirror) })
	return cmp.Or(v.checkGroups(ctx, names, last.isRunning(), o.Warn), v.showDifferences(ctx, names, o))
}

type verification struct {
	*link
	rate     *ratelimit.Limiter
	each     func(Comparison)
	from, to survey
	current  bool // the surveys have led to no failure
}

func (v *verification) retry(ctx context.Context, step func() error) error {
	return v.target.Retry(ctx, nil, func() (err error) {
		if !v.current {
			v.from, v.to, err = v.survey(ctx)
		}
		if err == nil {
			err = step()
		}
		v.current = err == nil
		return err
	})
}

func (v *verification) compareTopic(ctx context.Context, name string) error {
	copied := v.to.described[name]
	if !isSourceOf(v.from.Topics[name], copied.Mirror) {
		v.each(Comparison{Topic: name, Partition: -1, Difference: "the source has deleted or recreated the topic"})
		return nil
	}
	rules := comparisonRules{rate: v.rate}
	var ends ending
	noteCompaction := func(_ string, c transfer.TopicConfigs) { rules.compacted = rules.compacted || c.Compacted() }
	err := v.retry(ctx, func() error {
		return cmp.Or(
			v.source.blame(v.source.readConfigs(ctx, []string{name}, noteCompaction)),
			v.target.blame(v.target.ReadConfigs(ctx, []string{name}, noteCompaction)),
			v.state.read(ctx, func(t *table) { ends = get[ending](t, endingKey(copied.ID)) }))
	})
	if err != nil {
		return err
	}
	for _, p := range partitionsOf(v.from.View, name) {
		rules.end = math.MaxInt64
		if ends != nil {
			rules.end = ends.of(p.Partition)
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
			result.Difference = fmt.Sprintf("the topic was opened at offset %d, and the source has %d more", rules.end, result.Behind)
		}
		v.each(result)
	}
	return nil
}

func (v *verification) comparePartition(ctx context.Context, p client.TopicPartition, rules comparisonRules) (Comparison, error) {
	if t := v.to.Topics[p.Topic]; t != nil && int(p.Partition) >= len(t.Partitions) {
		from, err := v.source.span(ctx, p, v.from.View)
		return Comparison{Topic: p.Topic, Partition: p.Partition, Behind: from.end - from.start}, err
	}
	stable, err := v.source.lastStable(ctx, p, v.from.View)
	if err != nil {
		return Comparison{}, err
	}
	result, err := v.compare(ctx, p, v.from.View, v.to.View, rules)
	if err != nil || result.Difference != "" || result.Behind > 0 {
		return result, err
	}
	copied, err := v.target.span(ctx, p, v.to.View)
	copyStable, stableErr := v.target.lastStable(ctx, p, v.to.View)
	if copyStable < min(stable, copied.end, rules.end) && copyStable <= copied.start {
		result.Difference = fmt.Sprintf("the source deleted the end of a transaction before it was copied, "+
			"so read_committed consumers of the copy wait at offset %d until it is promoted", copyStable)
	}
	return result, cmp.Or(err, stableErr)
}

func (s *site) lastStable(ctx context.Context, p client.TopicPartition, v *client.View) (offset int64, _ error) {
	log, err := transfer.LogIn(v, p)
	if err == nil {
		offset, err = s.quick.ListOffset(ctx, log, client.LastStable)
	}
	return offset, s.blame(err)
}

// copiesNamed checks that the names are those of copies from the link's source. Without names it returns all such copies.
func (l *link) copiesNamed(source, target survey, c Choice) ([]string, error) {
	included, err := matcher(nil, c.ExcludedTopics)
	if err != nil {
		return nil, err
	}
	names := c.Topics
	all := target.names(func(s private.MirrorState) bool { return s.IsCopy() || s == private.Promoted })
	if len(names) == 0 {
		names = slices.DeleteFunc(slices.Clone(all), func(name string) bool {
			m := target.described[name].Mirror
			return m.State == private.Promoted && l.source != nil && m.Cluster != l.source.id
		})
	}
	if len(names) == 0 && len(all) > 0 {
		names = all // checkSource names their cluster
	}
	if len(names) == 0 {
		return nil, errors.New("the cluster of --bootstrap-server has no mirrored topics")
	}
	for _, name := range names {
		if _, found := slices.BinarySearch(all, name); !found {
			return nil, fmt.Errorf("the cluster of --bootstrap-server has no mirrored topic %q: quire mirror status lists them", name)
		}
	}
	if names = slices.DeleteFunc(sorted(names), func(name string) bool { return !included(name) }); len(names) == 0 {
		return nil, errors.New("--exclude-topic leaves no topic")
	}
	if l.source == nil {
		return names, nil
	}
	if err := l.checkSource(source, target, names); err != nil {
		return nil, err
	}
	unturned := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return target.described[name].Mirror.State == private.Promoted && l.followsTarget(source.mirrorOf(name))
	})
	if turned := without(names, unturned); len(unturned) == 0 || (len(turned) > 0 && !c.all()) {
		return nil, fmt.Errorf("%w: the cluster of --from copies topic %s from that of --bootstrap-server. Exchange the two addresses",
			ErrTurned, turned[0])
	}
	return unturned, nil
}

// ErrTurned means that a reversal has made the source the standby.
var ErrTurned = errors.New("the clusters have been turned around")
