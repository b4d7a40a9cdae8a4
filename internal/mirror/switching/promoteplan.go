package switching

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
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// NewPromotion plans to promote the named topics, or all that the last mirror has chosen.
func NewPromotion(ctx context.Context, source, target *transfer.Cluster, c mirror.Choice) (*Promotion, error) {
	l, err := mirror.OpenLink(ctx, source, target)
	if err != nil {
		return nil, err
	}
	p := &Promotion{Link: l, all: c.All()}
	return p, target.Retry(ctx, nil, func() error { return p.plan(ctx, c) })
}

// CanReverse fails unless a reversal can follow.
func (p *Promotion) CanReverse() error {
	if p.Source.Brokers == 0 {
		return cmp.Or(p.Source.Blame(p.Source.Denial), errors.New("only a source that runs Quire can become the standby"))
	}
	if len(p.unclosed) > 0 {
		return fmt.Errorf(failedOver+" Otherwise run quire mirror reverse, with the two addresses exchanged", units.Some(p.unclosed))
	}
	return nil
}

const failedOver = "a failover has opened these topics, and the source still accepts writes to them: %s. " +
	"If that was a rehearsal, its records are still in the target: end it with quire mirror reserve --delete, " +
	"and promote when the mirror has copied the topics anew."

func (p *Promotion) plan(ctx context.Context, c mirror.Choice) error {
	source, target, err := p.Survey(ctx)
	if err == nil {
		p.names, err = p.CopiesNamed(source, target, c)
	}
	if err != nil {
		return err
	}
	var copies []string
	p.Open, copies = target.Split(p.names, private.Promoted)
	status, last, err := p.Status(ctx, source, target, copies)
	if err := cmp.Or(err, p.Choose(last.Selection.Without(c.ExcludedTopics))); err != nil {
		return err
	}
	if err := p.FindRole(ctx, source, target); err != nil {
		return err
	}
	p.Topics, p.Warnings = status.Topics, nil
	p.unclosed = slices.DeleteFunc(mirror.Sorted(p.Open), func(name string) bool {
		return !mirror.IsSourceOf(source.Topics[name], target.Described[name].Mirror) || source.Described[name].Mirror.State.ReadOnly()
	})
	if p.Source.Brokers > 0 && len(p.unclosed) > 0 {
		ofRights, err := warnOfRehearsedRights(ctx, p.Link)
		if err != nil {
			return err
		}
		p.Warnings = slices.Concat(p.Warnings, mirror.Naming("This command does not switch over, because "+failedOver, p.unclosed),
			ofRights)
	}
	p.all = p.all && last.ID != ""
	if p.all {
		u, err := p.findNew(source, target)
		if err != nil {
			return err
		}
		if err := p.CheckNotAbandoned(ctx, source, target, u.HandedOver); err != nil {
			return err
		}
		p.New, p.Warnings = u.Missing, append(p.Warnings, u.Obstacles()...)
	}
	p.Closes = p.Source.Brokers > 0
	for _, t := range p.Topics {
		m := target.Described[t.Topic].Mirror
		if m.State != private.Opening && !mirror.IsSourceOf(source.Topics[t.Topic], m) {
			return copying.ErrStopped(t.Topic, "the source's topic was deleted or recreated, or the client lacks Describe on it")
		}
		if t.State == mirror.Stopped && status.Running { // otherwise the cause may have ended, which Run finds out
			return copying.ErrStopped(t.Topic, t.Reason)
		}
		p.Closes = p.Closes && !source.Described[t.Topic].Mirror.State.IsCopy()
	}
	if len(copies) == 0 {
		return nil
	}
	if p.IntoHome() {
		if err := p.checkWayHome(ctx, copies); err != nil {
			return err
		}
	} else if p.RetentionMs != 0 {
		p.Warnings = append(p.Warnings, "The topics keep the mirror's --retention here. quire topic config changes it once they are open.")
	}
	if err := cmp.Or(copying.CheckTopics(ctx, p.Source, copies, false), copying.CheckGroupsVisible(ctx, p.Link)); err != nil {
		return p.Source.Blame(err)
	}
	return cmp.Or(copying.CheckTargetRights(ctx, p.Link, source, copies), p.warnOfConsumers(ctx, source, copies),
		p.warnOfExpired(ctx, source, target, copies))
}

// findNew returns as missing what a promotion of all topics must still copy. A run that only repeats the check for late records copies
// only reserved topics. keeps I9
func (p *Promotion) findNew(source, target mirror.Survey) (mirror.Uncopied, error) {
	u := p.FindUncopied(source, target, p.Topic)
	if len(u.Taken)+len(u.Recreated) > 0 {
		return u, errors.New("some topics have no copy. " + strings.Join(u.Obstacles(), " "))
	}
	if len(p.Topics) == 0 {
		u.Missing = slices.DeleteFunc(u.Missing, func(name string) bool { return !target.Kept[name].State.IsCopy() })
	}
	return u, nil
}

// warnOfConsumers names the groups that still have members at the source.
func (p *Promotion) warnOfConsumers(ctx context.Context, source mirror.Survey, topics []string) error {
	groups, err := p.Source.Groups(ctx, source.Addresses(), topics)
	if err != nil {
		return err
	}
	var active []string
	for _, address := range source.Addresses() {
		listed, err := client.Ask[*kmsg.ListGroupsResponse](ctx, p.Source.Quick.Direct, address, kmsg.NewPtrListGroupsRequest())
		if err != nil {
			return p.Source.Blame(err)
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
func (p *Promotion) warnOfExpired(ctx context.Context, source, target mirror.Survey, topics []string) error {
	topics = slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return source.Topics[name] == nil })
	copied, copiedErr := p.Target.Offsets(ctx, target.View, client.LogStart, topics...)
	starts, startsErr := p.Source.Offsets(ctx, source.View, client.LogStart, topics...)
	var expired []string
	for _, tp := range client.SortedPartitions(starts) {
		if copied[tp] > starts[tp] {
			expired = append(expired, fmt.Sprintf("%s (offsets %d to %d)", tp, starts[tp], copied[tp]-1))
		}
	}
	retention := "the source's retention"
	if p.IntoHome() {
		retention = "the retention in the target"
	} else if p.OwnRetention() {
		retention = "the mirror's --retention"
	}
	if len(expired) > 0 {
		p.Warnings = append(p.Warnings, "The source still has records that have expired in the copy: "+units.Some(expired)+". "+
			"If they are needed, raise "+retention+", and delete the copy, so that it is made anew.")
	}
	return cmp.Or(copiedErr, startsErr)
}
