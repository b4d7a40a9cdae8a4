package copying

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/transfer"
)

const (
	// cutFetchWait is how long the fetchers may take to reach a cut, and cutWriteWait how long the writers may take then.
	cutFetchWait = time.Second
	cutWriteWait = 10 * time.Second
	// pauseSpacing is the time between two pauses of commits, as a multiple of the time that a cut takes.
	pauseSpacing = 5
)

// A checkpointer copies group offsets, and releases the markers that are held. It sets a group's offsets only once the copy has all that
// the source had then. Otherwise a failover could lose what the group's application had written about the records that it skips.
type checkpointer struct {
	*Copier
	groups       GroupCopier
	succeeded    time.Time
	pauseAt      time.Time // the next pause of commits is not before
	slowFailures int       // of pauses, in a row
	pauseErr     error     // of the last one
}

func (c *checkpointer) checkpoint(ctx context.Context) error {
	var view *client.View
	var partitions []*partition
	var needsCut bool
	c.locked(func() {
		view, needsCut = c.view, c.hold.bytes > 0 || c.offsetsAhead || (c.hold.possible && !c.hold.whole)
		partitions = slices.DeleteFunc(slices.Collect(c.partitions), (*partition).stopped)
	})
	if view == nil || len(partitions) == 0 {
		return nil
	}
	began := time.Now()
	if !needsCut {
		if due, err := c.groupsAreDue(ctx, view); !due {
			c.succeeded = time.Now()
			return c.noteGroups(began, partitions, err)
		}
	}
	err := c.reachCut(ctx, view, partitions)
	if err == nil {
		c.succeeded = time.Now()
		return c.noteGroups(began, partitions, nil)
	}
	mirror.Signal(c.refreshDue)
	if errors.Is(err, errBehind) {
		return c.copyGroupsEarly(ctx, view)
	}
	if time.Since(c.succeeded) > HoldMax {
		return transfer.Worse(err, c.copyGroupsEarly(ctx, view))
	}
	return err
}

// noteGroups follows a step that has left no group offsets to copy in the partitions that are read, and returns its error.
func (c *checkpointer) noteGroups(began time.Time, partitions []*partition, err error) error {
	c.locked(func() {
		if err == nil && !slices.ContainsFunc(partitions, func(p *partition) bool { return !p.live() }) {
			c.groupsAt = began
		}
	})
	return err
}

// readGroups returns the source's group offsets, and the ends of the copies that they may be applied to. keeps I4
func (c *checkpointer) readGroups(ctx context.Context, view *client.View) ([]transfer.Group, transfer.Offsets, error) {
	if c.NoGroups {
		return nil, nil, nil
	}
	var topics []string
	c.locked(func() { topics = slices.Collect(maps.Keys(c.topics)) })
	groups, err := c.Source.Groups(ctx, view.Addresses(), topics)
	ends := transfer.Offsets{}
	c.locked(func() {
		for _, g := range groups {
			for _, o := range g.Offsets {
				if p := c.partition(mirror.PartitionOf(o)); p != nil && p.live() {
					ends[p.TopicPartition] = p.end
				}
			}
		}
	})
	return groups, ends, err
}

func (c *checkpointer) groupsAreDue(ctx context.Context, view *client.View) (bool, error) {
	groups, ends, err := c.readGroups(ctx, view)
	if err != nil {
		return false, err
	}
	return c.groups.due(groups, ends), nil
}

// copyGroupsEarly is for a copy that cannot reach a cut. A group without any offsets would be worse off after a failover.
func (c *checkpointer) copyGroupsEarly(ctx context.Context, view *client.View) error {
	groups, ends, err := c.readGroups(ctx, view)
	if err != nil || !c.groups.due(groups, ends) {
		return err
	}
	c.locked(func() {
		c.offsetsAhead = true
		c.needCut()
	})
	return c.copyGroups(ctx, groups, ends)
}

func (c *checkpointer) copyGroups(ctx context.Context, groups []transfer.Group, ends transfer.Offsets) error {
	if !c.groups.due(groups, ends) {
		return nil
	}
	result, err := c.groups.Copy(ctx, groups, ends)
	c.warn("groups", result.Warnings()...)
	return err
}

var errBehind = client.Transientf("the copy is behind its source")

func (c *checkpointer) reachCut(ctx context.Context, view *client.View, partitions []*partition) error {
	var paused bool
	c.locked(func() { paused = c.needsPause() })
	cut, err := c.takeCut(ctx, view, partitions, paused)
	if err != nil {
		return err
	}
	isFetched := func(p *partition) bool { return p.live() && p.stream.next >= cut.Ends[p.TopicPartition] }
	c.awaitAll(ctx, cutFetchWait, partitions, isFetched)
	c.locked(func() {
		if !paused && c.needsPause() {
			err = client.Transientf("the source has begun its first transaction")
		} else {
			err = c.releaseCut(cut, partitions, isFetched)
		}
	})
	if err != nil {
		return err
	}
	if !c.awaitAll(ctx, cutWriteWait, partitions, func(p *partition) bool {
		return p.end >= cut.Ends[p.TopicPartition] || p.stream == nil
	}) {
		return client.Transientf("the target is slow to take records")
	}
	c.locked(func() {
		if i := slices.IndexFunc(partitions, func(p *partition) bool { return p.end < cut.Ends[p.TopicPartition] }); i >= 0 {
			err = client.Transientf("%s is not being copied", partitions[i])
		}
	})
	if err != nil {
		return err
	}
	if err := c.copyGroups(ctx, cut.Groups, cut.Ends); err != nil {
		return err
	}
	c.locked(func() {
		c.hold.whole, c.offsetsAhead = c.hold.on, false
		for p := range c.partitions {
			end, inCut := cut.Ends[p.TopicPartition]
			c.hold.whole = c.hold.whole && (p.stopped() || (inCut && p.markersEnd <= end))
		}
	})
	return nil
}

// needsPause reports whether a cut could divide a transaction. mu is held.
func (c *checkpointer) needsPause() bool {
	for _, t := range c.topics {
		if t.stored.Transactions {
			return c.hold.possible
		}
	}
	return false
}

// releaseCut lets the markers below a cut be written, if all batches below it are in memory or in the target. mu is held.
func (c *checkpointer) releaseCut(cut *transfer.Cut, partitions []*partition, isFetched func(*partition) bool) error {
	missing := slices.DeleteFunc(slices.Clone(partitions), isFetched)
	if slices.ContainsFunc(missing, func(p *partition) bool { return p.live() && p.stream.next < p.sourceEnd }) {
		c.release(false)
		return errBehind
	}
	if len(missing) > 0 {
		return client.Transientf("%s is not being copied", missing[0])
	}
	for _, p := range partitions {
		p.released = cut.Ends[p.TopicPartition]
	}
	c.release(c.hold.possible)
	return nil
}

// awaitAll reports whether done has been true for each partition in time.
func (c *checkpointer) awaitAll(ctx context.Context, limit time.Duration, partitions []*partition, done func(*partition) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	waiting := slices.Clone(partitions)
	return c.await(ctx, func() bool {
		waiting = slices.DeleteFunc(waiting, done)
		return len(waiting) == 0
	})
}

func (c *checkpointer) takeCut(ctx context.Context, view *client.View, partitions []*partition, pause bool) (cut *transfer.Cut, err error) {
	logs := make([]transfer.Log, len(partitions))
	for i, p := range partitions {
		if logs[i], err = transfer.LogIn(view, p.TopicPartition); err != nil {
			return nil, c.Source.Blame(err)
		}
	}
	source := c.Source.Quick
	if pause {
		cut, err = c.takePausedCut(ctx, view, logs)
	} else {
		cut = &transfer.Cut{}
		if cut.Groups, err = source.GroupOffsets(ctx, view.Addresses(), logs, false); err == nil {
			cut.Ends, err = source.ListOffsets(ctx, logs, client.HighWatermark)
		}
	}
	if err != nil {
		return nil, c.Source.Blame(err)
	}
	return cut, c.checkUnchanged(ctx, view, logs)
}

// takePausedCut leaves the source's producers most of the time. A commit that is stuck makes each pause last a second, and fail.
func (c *checkpointer) takePausedCut(ctx context.Context, view *client.View, logs []transfer.Log) (cut *transfer.Cut, _ error) {
	const slow, doublingsMax = time.Second / 2, 7
	if c.pauseErr != nil && time.Now().Before(c.pauseAt) {
		return nil, c.pauseErr
	}
	timing.Sleep(ctx, time.Until(c.pauseAt))
	began := time.Now()
	cut, c.pauseErr = c.Source.Quick.TakeCut(ctx, view, logs, "mirror", true)
	rest := min(pauseSpacing*time.Since(began), HoldMax/3)
	if c.pauseErr == nil {
		c.slowFailures = 0
	} else if time.Since(began) > slow {
		c.slowFailures++
		rest = slow << min(c.slowFailures, doublingsMax)
	}
	c.pauseAt = time.Now().Add(rest)
	return cut, c.pauseErr
}

// checkUnchanged fails if a cut may lack a partition, or may have offsets of a former leader or of a recreated topic.
func (c *checkpointer) checkUnchanged(ctx context.Context, before *client.View, logs []transfer.Log) error {
	now, err := c.Source.LiveView(ctx)
	if err != nil {
		return err
	}
	for name, t := range now.Topics {
		if was := before.Topics[name]; (was == nil || len(was.Partitions) != len(t.Partitions)) && c.chooses(name) {
			return client.Transientf("topic %s has new partitions", name)
		}
	}
	for _, log := range logs {
		if is, err := transfer.LogIn(now, log.TopicPartition); err != nil || is != log {
			return client.Transientf("the leader of %s has changed", log)
		}
	}
	return nil
}
