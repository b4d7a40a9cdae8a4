package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A backup is made in rounds. Each takes a cut and copies up to it. Whatever disturbs a round, such as a new leader, retention
// or compaction, only means that another follows, which keeps what was copied if the log still has it.

// isInternal reports whether a topic holds the state of brokers, which belongs to one cluster.
func isInternal(name string) bool {
	return slices.Contains([]string{kmeta.OffsetsLog.String(), kmeta.TransactionsLog.String(), kmeta.SharesLog.String(), metadata.RemoteLogMetadataTopic}, name)
}

// reset forgets what was copied.
func (p *Partition) reset(start int64) { *p = Partition{Start: start, End: start, LastEpoch: -1} }

// choose returns the names of the topics to copy, in order. It asks the broker at address for those that v does not show.
func (c *creation) choose(ctx context.Context, v *client.View, address string) ([]string, error) {
	names := slices.Compact(slices.Sorted(slices.Values(c.CreateOptions.Topics)))
	all := len(names) == 0
	if all {
		names = slices.DeleteFunc(slices.Sorted(maps.Keys(v.Topics)), func(name string) bool {
			return isInternal(name) || v.Topics[name].IsInternal
		})
	}
	for _, name := range names {
		if isInternal(name) {
			return nil, fmt.Errorf("topic %s is internal: a backup has the offsets of groups without it", name)
		} else if v.Topics[name] == nil {
			return nil, fmt.Errorf("topic %q does not exist, or the client lacks Describe on it", name)
		}
	}
	if !c.quire {
		return names, nil
	}
	described, err := c.cluster.describe(ctx, address)
	if err != nil {
		return nil, err
	}
	for name, t := range described {
		at, chosen := slices.BinarySearch(names, name)
		switch {
		case chosen && t.Origin != nil && !all:
			return nil, fmt.Errorf("topic %s is closed until its restore is complete", name)
		case chosen && t.Origin != nil:
			if names = slices.Delete(names, at, at+1); c.Manifest != nil {
				c.warn("Topic %s is not in the backup: its restore is not complete.", name)
			}
		case all && v.Topics[name] == nil && !isInternal(name):
			return nil, c.checkVisible(ctx, name)
		}
	}
	return names, nil
}

// checkVisible says why the metadata lacked a topic. A backup of all topics must not leave one out in silence.
func (c *creation) checkVisible(ctx context.Context, name string) error {
	v, err := c.cluster.AnyBroker().View(ctx, name)
	if err == nil && v.Topics[name] != nil {
		err = client.BrokerError(v.Topics[name].ErrorCode, new(""))
	}
	err = failure(err, "topic %s needs Read and DescribeConfigs, or choose others with --topic", name)
	return cmp.Or(err, client.Transientf("the brokers disagree on whether topic %s exists", name))
}

// sources makes the manifest's topics those of the cluster, and returns their partitions by leader.
func (c *creation) sources(ctx context.Context, v *client.View) ([]leader, error) {
	names, err := c.choose(ctx, v, v.Addresses()[0])
	if err != nil {
		return nil, err
	}
	earlier := map[string]*Topic{}
	for _, t := range c.Manifest.Topics {
		earlier[t.Name] = t
	}
	var chosen []*Topic
	topics, led := map[string]*sourceTopic{}, map[string][]*source{}
	for _, name := range names {
		said, t := v.Topics[name], earlier[name]
		if said.ErrorCode != 0 || len(said.Partitions) == 0 {
			return nil, cmp.Or(refusal(said.ErrorCode, nil, "describing topic %s", name),
				client.Transientf("topic %s has no partitions", name))
		}
		if id := kmeta.UUID(said.TopicID).String(); t == nil || t.ID != id || len(t.Partitions) > len(said.Partitions) { // keeps I5
			t = &Topic{Name: name, ID: id}
		}
		t.Replicas = len(said.Partitions[0].Replicas)
		topics[name], chosen = &sourceTopic{Topic: t, id: said.TopicID}, append(chosen, t)
		for n, p := range said.Partitions {
			if n == len(t.Partitions) {
				t.Partitions = append(t.Partitions, &Partition{LastEpoch: -1})
			}
			t.Replicas = max(min(t.Replicas, len(p.Replicas)), 1) // a reassignment has more for a while
			s := &source{Partition: t.Partitions[n], topic: topics[name], number: int32(n)}
			if s.leader, s.epoch, err = v.Leader(name, s.number); err != nil {
				return nil, err
			}
			led[s.leader] = append(led[s.leader], s)
		}
	}
	c.Manifest.Topics = chosen
	var leaders []leader
	for _, address := range slices.Sorted(maps.Keys(led)) {
		leaders = append(leaders, leader{address, led[address]})
	}
	return leaders, c.cluster.readConfigs(ctx, topics)
}

// round returns nil if the manifest now holds one point in time.
func (c *creation) round(ctx context.Context) error {
	v, err := c.cluster.view(ctx)
	if err != nil {
		return err
	}
	if v.ClusterID != c.ClusterID {
		return fmt.Errorf("the brokers are now those of cluster %s", v.ClusterID)
	}
	leaders, err := c.sources(ctx, v)
	if err != nil {
		return err
	}
	if err := each(leaders, func(_ int, l leader) error { return c.noteRevisions(ctx, l) }); err != nil {
		return err
	}
	// Before the cut, so that nothing is left out that a group had yet to read then.
	starts, err := c.cluster.listOffsets(ctx, leaders, client.LogStart)
	if err != nil {
		return err
	}
	for i, l := range leaders {
		for n, s := range l.sources {
			s.trim(starts[i][n])
		}
	}
	if len(c.CreateOptions.Topics) == 0 {
		if err := c.cluster.readSecurity(ctx, c.Manifest, v, c.quire, c.warn); err != nil {
			return err
		}
	}
	if err := c.readResources(ctx, v); err != nil {
		return err
	}
	k, err := c.cluster.takeCut(ctx, v, leaders, c.ID, c.quire)
	if err != nil {
		return err
	}
	if err := c.checkChoice(ctx, v); err != nil {
		return err
	}
	if err := c.confirmAll(ctx, leaders, k); err != nil {
		return err
	}
	if err := c.copyAll(ctx, leaders); err != nil {
		return err
	}
	if err := each(leaders, func(_ int, l leader) error { return c.checkHistories(ctx, l) }); err != nil {
		return err
	}
	if err := c.checkUnchanged(ctx, v); err != nil {
		return err
	}
	c.adopt(k)
	return nil
}

// trim follows retention.
func (s *source) trim(start int64) {
	if start >= s.End || start < s.Start {
		s.reset(start)
	}
	s.Start = start
	s.Extents = slices.DeleteFunc(s.Extents, func(e Extent) bool { return e.End <= start })
}

// checkChoice fails unless every broker, after the cut, knows no other topics and partitions to copy than the round has chosen.
// A transaction before the cut may have written to such a partition, and then at least its coordinator knows it.
//
// No broker may know a later leader either. One that was deposed without knowing it gives an old high watermark, but the
// coordinator that sent markers to its successor knows better. keeps I4
func (c *creation) checkChoice(ctx context.Context, before *client.View) error {
	for _, address := range before.Addresses() { // in turn, since each response may be large
		now, err := c.cluster.viewBy(ctx, c.cluster.At(address))
		if err != nil {
			return err
		}
		names, err := c.choose(ctx, now, address)
		if err != nil {
			return client.Transient(err) // the next round's own choice decides whether it is final
		}
		if !slices.EqualFunc(names, c.Manifest.Topics, func(name string, t *Topic) bool { return name == t.Name }) {
			return client.Transientf("a topic was created or deleted while the offsets were read")
		}
		for _, name := range names {
			was, is := before.Topics[name], now.Topics[name]
			if is.TopicID != was.TopicID || len(is.Partitions) != len(was.Partitions) {
				return client.Transientf("topic %s was recreated or got partitions while the offsets were read", name)
			}
			for n, p := range was.Partitions {
				if p.LeaderEpoch >= 0 && is.Partitions[n].LeaderEpoch > p.LeaderEpoch {
					return client.Transientf("the leader of %s-%d changed while the offsets were read", name, n)
				}
			}
		}
	}
	return nil
}

// checkUnchanged notices a topic that was recreated while it was asked about by name.
func (c *creation) checkUnchanged(ctx context.Context, before *client.View) error {
	now, err := c.cluster.view(ctx)
	if err != nil {
		return err
	}
	for _, t := range c.Manifest.Topics {
		if is := now.Topics[t.Name]; is == nil || is.TopicID != before.Topics[t.Name].TopicID {
			return client.Transientf("topic %s was deleted while it was copied", t.Name)
		}
	}
	return nil
}

// adopt makes a cut the backup's point.
func (c *creation) adopt(k *cut) {
	c.Time, c.Point, c.PauseMs = k.time.UTC().Truncate(time.Millisecond), k.point, float64(k.pause.Microseconds())/1000
	topics := map[string]*Topic{}
	for _, t := range c.Manifest.Topics {
		topics[t.Name] = t
	}
	for _, g := range k.groups {
		var offsets []GroupOffset
		for _, o := range g.Offsets {
			if t := topics[o.Topic]; t != nil && o.Partition >= 0 && int(o.Partition) < len(t.Partitions) {
				o.Offset = min(o.Offset, t.Partitions[o.Partition].End) // a client can commit any number
				offsets = append(offsets, o)
			}
		}
		if len(offsets) > 0 {
			c.Groups = append(c.Groups, Group{g.Name, offsets, g.Share})
		}
	}
	if k.coordinatorsHidden {
		c.warn("The client may not describe %s, so the backup lacks the groups of any coordinator that was down.", kmeta.OffsetsLog)
	}
	if k.point == Live {
		c.warn("The source cannot pause commits and was not idle, so a transaction may be in the backup in part. For an exact copy, stop its clients and back up again.")
	}
}
