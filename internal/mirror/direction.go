package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
)

// This file keeps a mirror idle while the one in the other direction copies. keeps I14

const otherWayNotice = "The source is this cluster's standby, or has taken over its topics. " +
	"This mirror copies nothing until quire mirror reverse has made this cluster the standby."

var errNoDirection = errors.New("the cluster of --from is the standby of that of --bootstrap-server, or has taken over its topics, " +
	"and no mirror runs into it. To copy into that cluster, exchange the two addresses. If the topics have moved, run quire mirror reverse")

// runsOtherWay reports whether the target is not the source's standby, but its main cluster or its former one.
func (l *link) runsOtherWay(source, target survey) bool {
	awaitsSource := func(name string) bool {
		m := target.mirrorOf(name)
		return m.State.IsCopy() && m.Cluster == l.source.id && l.topic(name)
	}
	cameFromTarget := func(name string) bool {
		states := []private.Mirror{source.described[name].Mirror, source.kept[name]}
		return l.topic(name) && slices.ContainsFunc(states, func(m private.Mirror) bool {
			wasCopy := isHandedOver(m, l.target.id) || (m.State == private.Moved && m.FormerSource == l.target.id)
			return l.followsTarget(m) || (wasCopy && target.has(name))
		})
	}
	isStandby := slices.ContainsFunc(target.allNames(), awaitsSource)
	return !isStandby && l.source.id != l.target.id && slices.ContainsFunc(source.allNames(), cameFromTarget)
}

// checkRuns fails unless the link has a running mirror. Without one, an idle mirror in the other direction may have exchanged addresses.
func (l *link) checkRuns(ctx context.Context) error {
	last, err := l.lastRun(ctx)
	if err != nil {
		return fmt.Errorf("looking for the mirror in the other direction: %w", err)
	}
	if last.Source != l.source.id || last.Ended || time.Since(time.UnixMilli(last.Time)) > abandonedAfter {
		return errNoDirection
	}
	return nil
}

// watchOtherWay returns a task that fails while neither direction copies.
func (c *copier) watchOtherWay() func(context.Context) error {
	other := c.turned()
	return func(ctx context.Context) error {
		var idle bool
		c.locked(func() { idle = len(c.warnings["direction"].texts) > 0 })
		if !idle {
			return nil
		}
		return client.Transient(other.checkRuns(ctx)) // it may be restarting
	}
}
