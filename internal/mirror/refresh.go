package mirror

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// deletedAfter is how long a topic must be missing to count as deleted. A broker with ZooKeeper knows no topics just after its start.
const deletedAfter = 5 * time.Second

// refresh follows the topics and the leaders of both clusters.
func (c *copier) refresh(ctx context.Context) error {
	target, err := c.target.survey(ctx)
	if err != nil {
		return err
	}
	names := target.names(func(s private.MirrorState) bool { return s == c.origin })
	names = slices.DeleteFunc(names, func(name string) bool {
		return !c.chooses(name) || target.described[name].Mirror.Cluster != c.source.id
	})
	c.locked(func() { c.dropTopics(names, target) }) // also while the source is down, as after a failover
	source, err := c.source.survey(ctx)
	if err != nil {
		return err
	}
	var hasNew bool
	c.locked(func() {
		hasNew = slices.ContainsFunc(names, func(name string) bool {
			return c.topics[name] == nil || len(c.topics[name].partitions) < partitionCount(name, source, target)
		})
	})
	if hasNew {
		err = c.state.read(ctx, func(t *table) {
			c.locked(func() { c.addTopics(names, source, target, t) })
		})
	}
	grown := map[string]int{}
	c.locked(func() {
		c.view = source.View
		for name, t := range c.topics {
			t.follow(source, target)
			if !t.missingSince.IsZero() && !t.deleted {
				signal(c.refreshDue)
			}
			for _, p := range t.partitions {
				c.connect(ctx, p, source.View, target.View)
			}
			if copied := target.Topics[name]; copied != nil && len(copied.Partitions) < len(t.partitions) && t.isSameAsSource() {
				grown[name] = len(t.partitions)
			}
		}
		stopWorkers(c.writers, target.View)
		stopWorkers(c.fetchers, source.View)
	})
	c.noteOutcome("Creating topics and partitions", c.createMissing(ctx, source, target, grown))
	return err
}

// createMissing creates the copies of new topics, and gives the grown ones their partitions.
func (c *copier) createMissing(ctx context.Context, source, target survey, grown map[string]int) (err error) {
	u := c.findUncopied(source, target, c.chooses)
	if c.origin == private.Mirroring && c.runsOtherWay(source, target) {
		c.warn("direction", append(naming("Only the source has: %s.", u.missing), otherWayNotice)...)
		return nil
	}
	c.warn("direction")
	waiting := u.taken
	if len(u.missing)+len(grown) > 0 {
		err = errors.Join(c.createCopies(ctx, source, u.missing, c.origin), c.target.addPartitions(ctx, grown, c.origin))
		if err == nil {
			signal(c.refreshDue)
		} else {
			waiting = sorted(waiting, u.missing)
		}
	}
	if c.origin == private.Mirroring {
		err = transfer.Worse(err, c.reserveNames(ctx, source, target, waiting))
	}
	if obstacles := u.obstacles(); len(obstacles) > 0 {
		err = transfer.Worse(err, errors.New(strings.Join(obstacles, " ")))
	}
	return err
}

// dropTopics forgets the topics that are not among the sorted names. mu is held.
func (c *copier) dropTopics(names []string, target survey) {
	for name, t := range c.topics {
		now := target.described[name]
		if _, kept := slices.BinarySearch(names, name); !kept || now.ID != t.ID {
			for _, p := range t.partitions {
				c.discardStream(p.stream, nil)
			}
			delete(c.topics, name)
		}
	}
}

// partitionCount returns the number of partitions that a copy should have.
func partitionCount(name string, source, target survey) (n int) {
	if t := target.Topics[name]; t != nil {
		n = len(t.Partitions)
	}
	if t := source.Topics[name]; isSourceOf(t, target.described[name].Mirror) {
		n = max(n, len(t.Partitions))
	}
	return n
}

// addTopics adds the topics and partitions that are new, with their stored state. mu is held.
func (c *copier) addTopics(names []string, source, target survey, stored *table) {
	c.followRole(stored)
	for _, name := range names {
		t := c.topics[name]
		if t == nil {
			t = &topic{BackupTopic: target.described[name]}
			t.stored = get[progress](stored, progressKey(t.ID))
			c.topics[name] = t
		}
		complete := t.complete()
		for n := int32(len(t.partitions)); int(n) < partitionCount(name, source, target); n++ {
			p := &partition{TopicPartition: client.TopicPartition{Topic: name, Partition: n}, topic: t}
			p.marks, p.complete = get[marks](stored, marksKey(t.ID, n)), complete
			t.partitions = append(t.partitions, p)
			c.needCut()
		}
	}
}

// follow notes what has become of a topic in both clusters. mu is held.
func (t *topic) follow(source, target survey) {
	if now := target.described[t.Name]; now.Mirror.Revision >= t.Mirror.Revision {
		for _, p := range t.partitions {
			p.compared = p.compared && now.Erased == t.Erased // an erasure may have removed the difference
			if loss := now.Losses[p.Partition]; loss != "" && loss != p.marks.Loss {
				p.marks.Loss = loss
				p.markUnchecked(0)
			}
		}
		t.Mirror, t.Erased = now.Mirror, now.Erased
	}
	if copied := target.Topics[t.Name]; copied != nil {
		t.replicas = replicationFactor(copied)
	}
	original := source.Topics[t.Name]
	t.recreated = original != nil && !isSourceOf(original, t.Mirror)
	if original != nil {
		t.missingSince = time.Time{}
	} else if t.missingSince.IsZero() {
		t.missingSince = time.Now()
	}
	t.deleted = original == nil && time.Since(t.missingSince) >= deletedAfter
}

// isSameAsSource reports whether the source's topic is known to be the one that was copied. Without ids, only the logs can tell.
func (t *topic) isSameAsSource() bool {
	diverged := func(p *partition) bool { return p.marks.Diverged != "" || (p.stream != nil && !p.live()) }
	logsAgree := slices.ContainsFunc(t.partitions, (*partition).live) && !slices.ContainsFunc(t.partitions, diverged)
	return !t.recreated && t.missingSince.IsZero() && (t.Mirror.TopicID != "" || logsAgree)
}

// connect gives a partition a stream between its present leaders. mu is held.
func (c *copier) connect(ctx context.Context, p *partition, source, target *client.View) {
	from, sourceErr := transfer.LogIn(source, p.TopicPartition)
	to, targetErr := transfer.LogIn(target, p.TopicPartition)
	to.TopicID = p.topic.ID
	switch s := p.stream; {
	case s == nil:
	case s.to.Log != to || s.finished() || s.ownRetention != c.keepsDeleted():
		c.discardStream(s, nil)
	case s.from != from || s.closed:
		c.closeStream(s, nil)
		signal(c.refreshDue)
	}
	if p.stream != nil || p.stopped() {
		return
	}
	if err := cmp.Or(c.source.blame(sourceErr), c.target.blame(targetErr)); err != nil {
		p.fail(err)
	} else if !time.Now().Before(p.retryAt) {
		p.stream = &stream{
			p: p, from: from, to: transfer.Sink{Log: to, Origin: string(c.origin)},
			ownRetention: c.keepsDeleted(),
			fetcher:      c.worker(ctx, c.fetchers, c.window.fetcherOf(from), c.runFetcher),
			writer:       c.worker(ctx, c.writers, workerKey{address: to.Leader}, c.runWriter),
		}
		p.stream.schedule()
		return
	}
	if time.Since(p.failedSince) < 2*retryPauseMax { // an election is probably under way
		signal(c.refreshDue)
	}
}

// keepsDeleted reports whether the copies keep the records that the source deletes. keeps I16
func (l *link) keepsDeleted() bool { return l.RetentionMs != 0 || l.intoHome() }

// worker returns the worker for a key, and starts it if there is none. mu is held.
func (c *copier) worker(ctx context.Context, all map[workerKey]*worker, key workerKey, run func(context.Context, *worker)) *worker {
	if all[key] == nil {
		ctx, stop := context.WithCancel(ctx)
		w := &worker{address: key.address, wake: make(chan struct{}, 1), stop: stop}
		all[key] = w
		c.work.Go(func() { run(ctx, w) })
	}
	return all[key]
}

// stopWorkers ends the workers of brokers that are gone. connect has closed their streams.
func stopWorkers(all map[workerKey]*worker, v *client.View) {
	live := v.Addresses()
	for key, w := range all {
		if !slices.Contains(live, key.address) {
			w.stop()
			delete(all, key)
		}
	}
}
