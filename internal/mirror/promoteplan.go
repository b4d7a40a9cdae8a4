package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// NewPromotion plans to promote the named topics, or all that the last mirror has chosen.
func NewPromotion(ctx context.Context, source, target *transfer.Cluster, c Choice) (*Promotion, error) {
	l, err := openLink(ctx, source, target)
	if err != nil {
		return nil, err
	}
	p := &Promotion{link: l, all: c.all()}
	return p, target.Retry(ctx, nil, func() error { return p.plan(ctx, c) })
}

// CanReverse fails unless a reversal can follow.
func (p *Promotion) CanReverse() error {
	if p.source.brokers == 0 {
		return cmp.Or(p.source.blame(p.source.denial), errors.New("only a source that runs Quire can become the standby"))
	}
	if len(p.unclosed) > 0 {
		return fmt.Errorf(failedOver+" Otherwise run quire mirror reverse, with the two addresses exchanged", units.Some(p.unclosed))
	}
	return nil
}

const failedOver = "a failover has opened these topics, and the source still accepts writes to them: %s. " +
	"If that was a rehearsal, its records are still in the target: end it with quire mirror reserve --delete, " +
	"and promote when the mirror has copied the topics anew."

func (p *Promotion) plan(ctx context.Context, c Choice) error {
	source, target, err := p.survey(ctx)
	if err == nil {
		p.names, err = p.copiesNamed(source, target, c)
	}
	if err != nil {
		return err
	}
	var copies []string
	p.Open, copies = target.split(p.names, private.Promoted)
	status, last, err := p.status(ctx, source, target, copies)
	if err := cmp.Or(err, p.choose(last.Selection.without(c.ExcludedTopics))); err != nil {
		return err
	}
	if err := p.findRole(ctx, source, target); err != nil {
		return err
	}
	p.Topics, p.Warnings = status.Topics, target.warnIfOld()
	p.unclosed = slices.DeleteFunc(sorted(p.Open), func(name string) bool {
		return !isSourceOf(source.Topics[name], target.described[name].Mirror) || source.described[name].Mirror.State.ReadOnly()
	})
	if p.source.brokers > 0 && len(p.unclosed) > 0 {
		ofRights, err := p.warnOfRehearsedRights(ctx)
		if err != nil {
			return err
		}
		p.Warnings = slices.Concat(p.Warnings, naming("This command does not switch over, because "+failedOver, p.unclosed), ofRights)
	}
	p.all = p.all && last.ID != ""
	if p.all {
		u, err := p.findNew(source, target)
		if err != nil {
			return err
		}
		if err := p.checkNotAbandoned(ctx, source, target, u.handedOver); err != nil {
			return err
		}
		p.New, p.Warnings = u.missing, append(p.Warnings, u.obstacles()...)
	}
	p.Closes = p.source.brokers > 0
	for _, t := range p.Topics {
		m := target.described[t.Topic].Mirror
		if m.State != private.Opening && !isSourceOf(source.Topics[t.Topic], m) {
			return errStopped(t.Topic, "the source's topic was deleted or recreated, or the client lacks Describe on it")
		}
		if t.State == Stopped && status.Running { // otherwise the cause may have ended, which Run finds out
			return errStopped(t.Topic, t.Reason)
		}
		p.Closes = p.Closes && !source.described[t.Topic].Mirror.State.IsCopy()
	}
	if len(copies) == 0 {
		return nil
	}
	if p.intoHome() {
		if err := p.checkWayHome(ctx, copies); err != nil {
			return err
		}
	} else if p.RetentionMs != 0 {
		p.Warnings = append(p.Warnings, "The topics keep the mirror's --retention here. quire topic config changes it once they are open.")
	}
	if err := p.source.blame(cmp.Or(p.source.checkTopics(ctx, copies, false), p.checkGroupsVisible(ctx))); err != nil {
		return err
	}
	return cmp.Or(p.checkTargetRights(ctx, source, copies), p.warnOfConsumers(ctx, source, copies),
		p.warnOfExpired(ctx, source, target, copies))
}

// findNew returns as missing what a promotion of all topics must still copy. A run that only repeats the check for late records copies
// only reserved topics. keeps I9
func (p *Promotion) findNew(source, target survey) (uncopied, error) {
	u := p.findUncopied(source, target, p.topic)
	if len(u.taken)+len(u.recreated) > 0 {
		return u, errors.New("some topics have no copy. " + strings.Join(u.obstacles(), " "))
	}
	if len(p.Topics) == 0 {
		u.missing = slices.DeleteFunc(u.missing, func(name string) bool { return !target.kept[name].State.IsCopy() })
	}
	return u, nil
}

func errStopped(topic, reason string) error {
	return fmt.Errorf("the mirror of topic %s has stopped, so it cannot be promoted: %s. "+
		"Open the copy as it is with quire mirror failover %[1]s, or delete it", topic, reason)
}

// warnOfConsumers names the groups that still have members at the source.
func (p *Promotion) warnOfConsumers(ctx context.Context, source survey, topics []string) error {
	groups, err := p.source.groups(ctx, source.Addresses(), topics)
	if err != nil {
		return err
	}
	var active []string
	for _, address := range source.Addresses() {
		listed, err := client.Ask[*kmsg.ListGroupsResponse](ctx, p.source.quick.Direct, address, kmsg.NewPtrListGroupsRequest())
		if err != nil {
			return p.source.blame(err)
		}
		for _, g := range listed.Groups {
			hasOffsets := slices.ContainsFunc(groups, func(other transfer.Group) bool { return other.Name == g.Group })
			if hasOffsets && !slices.Contains([]string{"", "Empty", "Dead"}, g.GroupState) {
				active = append(active, g.Group)
			}
		}
	}
	if len(active) > 0 {
		slices.Sort(active)
		p.Warnings = append(p.Warnings, "These groups still have members at the source: "+units.Some(active)+". "+
			"What they commit there after the promotion is read again. Kafka Streams stays a member for a minute after it stops.")
	}
	return nil
}

// warnOfExpired names the records that the target's own retention has deleted before the source's.
func (p *Promotion) warnOfExpired(ctx context.Context, source, target survey, topics []string) error {
	topics = slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return source.Topics[name] == nil })
	copied, copiedErr := p.target.offsets(ctx, target.View, client.LogStart, topics...)
	starts, startsErr := p.source.offsets(ctx, source.View, client.LogStart, topics...)
	var expired []string
	for _, tp := range client.SortedPartitions(starts) {
		if copied[tp] > starts[tp] {
			expired = append(expired, fmt.Sprintf("%s (offsets %d to %d)", tp, starts[tp], copied[tp]-1))
		}
	}
	retention := "the source's retention"
	if p.intoHome() {
		retention = "the retention in the target"
	} else if p.ownRetention() {
		retention = "the mirror's --retention"
	}
	if len(expired) > 0 {
		p.Warnings = append(p.Warnings, "The source still has records that have expired in the copy: "+units.Some(expired)+". "+
			"If they are needed, raise "+retention+", and delete the copy, so that it is made anew.")
	}
	return cmp.Or(copiedErr, startsErr)
}
