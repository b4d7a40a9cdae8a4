package copying

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// deletedAfter is how long a topic must be missing to count as deleted. A broker with ZooKeeper knows no topics just after its start.
const deletedAfter = 5 * time.Second

// refresh follows the topics and the leaders of both clusters.
func (c *Copier) refresh(ctx context.Context) error {
	target, err := c.Target.Survey(ctx)
	if err != nil {
		return err
	}
	names := target.Names(func(s private.MirrorState) bool { return s == c.origin })
	names = slices.DeleteFunc(names, func(name string) bool {
		return !c.chooses(name) || target.Described[name].Mirror.Cluster != c.Source.ID
	})
	c.locked(func() { c.dropTopics(names, target) }) // also while the source is down, as after a failover
	source, err := c.Source.Survey(ctx)
	if err != nil {
		return err
	}
	lacking, unstored := c.copyOriginals(ctx, source, target)
	c.noteOutcome("Storing which topics have records of others", unstored)
	var hasNew bool
	c.locked(func() {
		names = slices.DeleteFunc(names, func(name string) bool { return c.topics[name] == nil && slices.Contains(lacking, name) })
		hasNew = slices.ContainsFunc(names, func(name string) bool {
			return c.topics[name] == nil || len(c.topics[name].partitions) < partitionCount(name, source, target)
		})
	})
	if hasNew {
		err = c.State.Read(ctx, func(t *mirror.Table) {
			c.locked(func() { c.addTopics(names, source, target, t) })
		})
	}
	grown := map[string]int{}
	c.locked(func() {
		c.view = source.View
		for name, t := range c.topics {
			t.follow(source, target)
			if !t.missingSince.IsZero() && !t.deleted {
				mirror.Signal(c.refreshDue)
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
func (c *Copier) createMissing(ctx context.Context, source, target mirror.Survey, grown map[string]int) (err error) {
	u := c.FindUncopied(source, target, c.chooses)
	if c.origin == private.Mirroring && runsOtherWay(c.Link, source, target) {
		c.warn("direction", append(mirror.Naming("Only the source has: %s.", u.Missing), otherWayNotice)...)
		return nil
	}
	c.warn("direction")
	waiting := u.Taken
	if len(u.Missing)+len(grown) > 0 {
		err = errors.Join(CreateCopies(ctx, c.Link, source, u.Missing, c.origin), addPartitions(ctx, c.Target, grown, c.origin))
		if err == nil {
			mirror.Signal(c.refreshDue)
		} else {
			waiting = mirror.Sorted(waiting, u.Missing)
		}
	}
	if c.origin == private.Mirroring {
		err = transfer.Worse(err, c.reserveNames(ctx, source, target, waiting))
	}
	if obstacles := u.Obstacles(); len(obstacles) > 0 {
		err = transfer.Worse(err, errors.New(strings.Join(obstacles, " ")))
	}
	return err
}

// dropTopics forgets the topics that are not among the sorted names. mu is held.
func (c *Copier) dropTopics(names []string, target mirror.Survey) {
	for name, t := range c.topics {
		now := target.Described[name]
		if _, kept := slices.BinarySearch(names, name); !kept || now.ID != t.ID {
			for _, p := range t.partitions {
				c.discardStream(p.stream, nil)
			}
			delete(c.topics, name)
		}
	}
}

// partitionCount returns the number of partitions that a copy should have.
func partitionCount(name string, source, target mirror.Survey) (n int) {
	if t := target.Topics[name]; t != nil {
		n = len(t.Partitions)
	}
	if t := source.Topics[name]; mirror.IsSourceOf(t, target.Described[name].Mirror) {
		n = max(n, len(t.Partitions))
	}
	return n
}

// addTopics adds the topics and partitions that are new, with their stored state. mu is held.
func (c *Copier) addTopics(names []string, source, target mirror.Survey, stored *mirror.Table) {
	c.FollowRole(stored)
	for _, name := range names {
		t := c.topics[name]
		if t == nil {
			t = &topic{BackupTopic: target.Described[name]}
			t.stored = mirror.Get[mirror.Progress](stored, mirror.ProgressKey(t.ID))
			c.topics[name] = t
		}
		complete := t.complete()
		for n := int32(len(t.partitions)); int(n) < partitionCount(name, source, target); n++ {
			p := &partition{TopicPartition: client.TopicPartition{Topic: name, Partition: n}, topic: t}
			p.marks, p.complete = mirror.Get[mirror.Marks](stored, mirror.MarksKey(t.ID, n)), complete
			t.partitions = append(t.partitions, p)
			c.needCut()
		}
	}
}

// follow notes what has become of a topic in both clusters. mu is held.
func (t *topic) follow(source, target mirror.Survey) {
	if now := target.Described[t.Name]; now.Mirror.Revision >= t.Mirror.Revision {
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
		t.replicas = mirror.ReplicationFactor(copied)
	}
	original := source.Topics[t.Name]
	t.recreated = original != nil && !mirror.IsSourceOf(original, t.Mirror)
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
func (c *Copier) connect(ctx context.Context, p *partition, source, target *client.View) {
	from, sourceErr := transfer.LogIn(source, p.TopicPartition)
	to, targetErr := transfer.LogIn(target, p.TopicPartition)
	to.TopicID = p.topic.ID
	switch s := p.stream; {
	case s == nil:
	case s.to.Log != to || s.finished() || s.ownRetention != KeepsDeleted(c.Link):
		c.discardStream(s, nil)
	case s.from != from || s.closed:
		c.closeStream(s, nil)
		mirror.Signal(c.refreshDue)
	}
	if p.stream != nil || p.stopped() {
		return
	}
	if err := cmp.Or(c.Source.Blame(sourceErr), c.Target.Blame(targetErr)); err != nil {
		p.fail(err)
	} else if !time.Now().Before(p.retryAt) {
		p.stream = &stream{
			p: p, from: from, to: transfer.Sink{Log: to, Origin: string(c.origin)},
			ownRetention: KeepsDeleted(c.Link),
			fetcher:      c.worker(ctx, c.fetchers, c.window.fetcherOf(from), c.runFetcher),
			writer:       c.worker(ctx, c.writers, workerKey{address: to.Leader}, c.runWriter),
		}
		p.stream.schedule()
		return
	}
	if time.Since(p.failedSince) < 2*retryPauseMax { // an election is probably under way
		mirror.Signal(c.refreshDue)
	}
}

// KeepsDeleted reports whether the copies keep the records that the source deletes. keeps I16
func KeepsDeleted(l *mirror.Link) bool { return l.RetentionMs != 0 || l.IntoHome() }

// worker returns the worker for a key, and starts it if there is none. mu is held.
func (c *Copier) worker(ctx context.Context, all map[workerKey]*worker, key workerKey, run func(context.Context, *worker)) *worker {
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
