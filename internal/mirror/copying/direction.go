package copying

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
)

// This file keeps a mirror idle while the one in the other direction copies. keeps I14

const otherWayNotice = "The source is this cluster's standby, or has taken over its topics. " +
	"This mirror copies nothing until quire mirror reverse has made this cluster the standby."

var errNoDirection = errors.New("the cluster of --from is the standby of that of --bootstrap-server, or has taken over its topics, " +
	"and no mirror runs into it. To copy into that cluster, exchange the two addresses. If the topics have moved, run quire mirror reverse")

// runsOtherWay reports whether the target is not the source's standby, but its main cluster or its former one.
func runsOtherWay(l *mirror.Link, source, target mirror.Survey) bool {
	awaitsSource := func(name string) bool {
		m := target.MirrorOf(name)
		return m.State.IsCopy() && m.Cluster == l.Source.ID && l.Topic(name)
	}
	cameFromTarget := func(name string) bool {
		states := []private.Mirror{source.Described[name].Mirror, source.Kept[name]}
		return l.Topic(name) && slices.ContainsFunc(states, func(m private.Mirror) bool {
			wasCopy := mirror.IsHandedOver(m, l.Target.ID) || (m.State == private.Moved && m.FormerSource == l.Target.ID)
			return l.FollowsTarget(m) || (wasCopy && target.Has(name))
		})
	}
	isStandby := slices.ContainsFunc(target.AllNames(), awaitsSource)
	return !isStandby && l.Source.ID != l.Target.ID && slices.ContainsFunc(source.AllNames(), cameFromTarget)
}

// checkRuns fails unless the link has a running mirror. Without one, an idle mirror in the other direction may have exchanged addresses.
func checkRuns(ctx context.Context, l *mirror.Link) error {
	last, err := l.LastRun(ctx)
	if err != nil {
		return fmt.Errorf("looking for the mirror in the other direction: %w", err)
	}
	if last.Source != l.Source.ID || last.Ended || time.Since(time.UnixMilli(last.Time)) > mirror.AbandonedAfter {
		return errNoDirection
	}
	return nil
}

// watchOtherWay returns a task that fails while neither direction copies.
func (c *Copier) watchOtherWay() func(context.Context) error {
	other := c.Turned()
	return func(ctx context.Context) error {
		var idle bool
		c.locked(func() { idle = len(c.warnings["direction"].texts) > 0 })
		if !idle {
			return nil
		}
		return client.Transient(checkRuns(ctx, other)) // it may be restarting
	}
}
