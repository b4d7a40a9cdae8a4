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
	"github.com/quire-log/quire/internal/transfer"
)

// A backup is made in rounds. Each round takes a cut and copies up to it. A leader change, retention or compaction can make a round
// fail. Then another round follows, which keeps the copied extents if the log still has them.

// reset drops all extents, so that the partition is copied again from start.
func (p *Partition) reset(start int64) {
	*p = Partition{Start: start, End: start, Trimmed: start, LastEpoch: -1}
}

// chooseTopics returns the sorted names of the topics to copy. It asks the broker at address which topics are still being restored,
// and which ones the ACLs hide from v.
func (c *creation) chooseTopics(ctx context.Context, v *client.View, address string) ([]string, error) {
	names := slices.Compact(slices.Sorted(slices.Values(c.CreateOptions.Topics)))
	all := len(names) == 0
	if all {
		names = slices.DeleteFunc(slices.Sorted(maps.Keys(v.Topics)), func(name string) bool {
			return transfer.IsInternal(name) || v.Topics[name].IsInternal
		})
	}
	for _, name := range names {
		if transfer.IsInternal(name) {
			return nil, fmt.Errorf("topic %s is internal: a backup has the offsets of groups without it", name)
		}
		if v.Topics[name] == nil {
			return nil, fmt.Errorf("topic %q does not exist, or the client lacks Describe on it", name)
		}
	}
	if !c.allQuire {
		return names, nil
	}
	described, err := c.cluster.Describe(ctx, address)
	if err != nil {
		return nil, err
	}
	for name, t := range described {
		at, chosen := slices.BinarySearch(names, name)
		closed := t.Origin != nil
		switch {
		case chosen && closed && !all:
			return nil, fmt.Errorf("topic %s is closed until its restore is complete", name)
		case chosen && closed:
			names = slices.Delete(names, at, at+1)
			if c.Manifest != nil { // it is nil until the run has begun
				c.warn("Topic %s is not in the backup: its restore is not complete.", name)
			}
		case all && v.Topics[name] == nil && !transfer.IsInternal(name):
			return nil, c.hiddenTopicError(ctx, name)
		}
	}
	return names, nil
}

// hiddenTopicError explains why the metadata lacked a topic that exists. A backup of all topics must not silently leave one out.
func (c *creation) hiddenTopicError(ctx context.Context, name string) error {
	v, err := c.cluster.AnyBroker().View(ctx, name)
	if err == nil && v.Topics[name] != nil {
		err = client.BrokerError(v.Topics[name].ErrorCode, new(""))
	}
	err = transfer.RequestError(err, "topic %s needs Read and DescribeConfigs, or choose others with --topic", name)
	return cmp.Or(err, client.Transientf("the brokers disagree on whether topic %s exists", name))
}

// refreshSources updates the manifest's topics to those of the cluster, and returns their partitions grouped by leader.
func (c *creation) refreshSources(ctx context.Context, v *client.View) ([]leader, error) {
	names, err := c.chooseTopics(ctx, v, v.Addresses()[0])
	if err != nil {
		return nil, err
	}
	earlier := map[string]*Topic{}
	for _, t := range c.Manifest.Topics {
		earlier[t.Name] = t
	}
	var chosen []*Topic
	topics := map[string]*sourceTopic{}
	byLeader := map[string][]*source{}
	originals, err := c.readOriginals(ctx, v)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		live := v.Topics[name]
		if live.ErrorCode != 0 || len(live.Partitions) == 0 {
			return nil, cmp.Or(transfer.ResponseError(live.ErrorCode, nil, "describing topic %s", name),
				client.Transientf("topic %s has no partitions", name))
		}
		id := kmeta.UUID(live.TopicID).String()
		t := earlier[name]
		sameTopic := t != nil && t.ID == id && len(t.Partitions) <= len(live.Partitions)
		if !sameTopic { // keeps I5
			t = &Topic{Name: name, ID: id}
		}
		t.Replicas, t.Originals = len(live.Partitions[0].Replicas), originals[name]
		topics[name] = &sourceTopic{Topic: t, id: live.TopicID}
		chosen = append(chosen, t)
		for n, p := range live.Partitions {
			if n == len(t.Partitions) {
				t.Partitions = append(t.Partitions, &Partition{LastEpoch: -1})
			}
			t.Replicas = max(min(t.Replicas, len(p.Replicas)), 1) // the minimum, since a reassignment adds replicas for a while
			s := &source{Partition: t.Partitions[n], topic: topics[name], number: int32(n)}
			if s.leader, s.epoch, err = v.Leader(name, s.number); err != nil {
				return nil, err
			}
			byLeader[s.leader] = append(byLeader[s.leader], s)
		}
	}
	c.Manifest.Topics = chosen
	var leaders []leader
	for _, address := range slices.Sorted(maps.Keys(byLeader)) {
		leaders = append(leaders, leader{address, byLeader[address]})
	}
	return leaders, readConfigs(ctx, c.cluster, topics)
}

// round takes a cut and copies up to it. If it returns nil, the manifest describes the cluster at that one point in time.
func (c *creation) round(ctx context.Context) error {
	v, err := c.cluster.View(ctx)
	if err != nil {
		return err
	}
	if v.ClusterID != c.ClusterID {
		return fmt.Errorf("the brokers are now those of cluster %s", v.ClusterID)
	}
	leaders, err := c.refreshSources(ctx, v)
	if err != nil {
		return err
	}
	if err := transfer.InParallel(leaders, func(_ int, l leader) error { return c.readRevisions(ctx, l) }); err != nil {
		return err
	}
	// The log start offsets are read before the cut, so that the backup has every record that a group had yet to read at the cut.
	starts, err := c.cluster.ListOffsets(ctx, logsOf(leaders), client.LogStart)
	if err != nil {
		return err
	}
	for _, l := range leaders {
		for _, s := range l.sources {
			s.trim(starts[s.log().TopicPartition])
		}
	}
	if len(c.CreateOptions.Topics) == 0 {
		if err := readSecurity(ctx, c.cluster, c.Manifest, v, c.allQuire, c.warn); err != nil {
			return err
		}
	}
	if err := c.readErasures(ctx); err != nil {
		return err
	}
	if err := c.readResources(ctx, v); err != nil {
		return err
	}
	k, err := c.cluster.TakeCut(ctx, v, logsOf(leaders), c.ID, c.allQuire)
	if err != nil {
		return err
	}
	if err := c.checkMetadataAfterCut(ctx, v); err != nil {
		return err
	}
	if err := c.confirmAll(ctx, leaders, k); err != nil {
		return err
	}
	if err := c.copyAll(ctx, leaders); err != nil {
		return err
	}
	if err := transfer.InParallel(leaders, func(_ int, l leader) error { return c.checkHistories(ctx, l) }); err != nil {
		return err
	}
	if err := c.checkTopicIDs(ctx, v); err != nil {
		return err
	}
	c.adoptCut(k)
	return nil
}

// trim moves the copy's start to the log start offset, and drops the extents below it.
// It drops all extents if the log starts before the copy does.
func (s *source) trim(start int64) {
	if start >= s.End || start < s.Start {
		s.reset(start)
	}
	s.Start = start
	s.Extents = slices.DeleteFunc(s.Extents, func(e Extent) bool { return e.End <= start })
}

// checkMetadataAfterCut fails if any broker now knows a topic or partition to copy that the round has not chosen.
// A transaction before the cut may have written to such a partition, and then at least its coordinator knows the partition.
//
// It also fails if a broker knows a later leader epoch. A leader that was replaced without noticing returns an old high watermark,
// but the coordinator that sent markers to the new leader knows the new epoch. keeps I4
func (c *creation) checkMetadataAfterCut(ctx context.Context, before *client.View) error {
	for _, address := range before.Addresses() { // one at a time, since each response may be large
		now, err := c.cluster.ViewBy(ctx, c.cluster.At(address))
		if err != nil {
			return err
		}
		names, err := c.chooseTopics(ctx, now, address)
		if err != nil {
			return client.Transient(err) // if the error is permanent, the next round's chooseTopics returns it again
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

// checkTopicIDs fails if a topic was deleted or recreated during the round. Requests that identify topics by name would not notice.
func (c *creation) checkTopicIDs(ctx context.Context, before *client.View) error {
	now, err := c.cluster.View(ctx)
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

// adoptCut stores the time and the group offsets of the last round's cut in the manifest.
func (c *creation) adoptCut(k *transfer.Cut) {
	c.Time = k.Time.UTC().Truncate(time.Millisecond)
	c.Point = k.Point
	c.PauseMs = float64(k.Pause.Microseconds()) / 1000
	topics := map[string]*Topic{}
	for _, t := range c.Manifest.Topics {
		topics[t.Name] = t
	}
	for _, g := range k.Groups {
		var offsets []GroupOffset
		for _, o := range g.Offsets {
			if t := topics[o.Topic]; t.hasPartition(o.Partition) {
				o.Offset = min(o.Offset, t.Partitions[o.Partition].End) // a client can commit any number
				offsets = append(offsets, o)
			}
		}
		if len(offsets) > 0 {
			c.Groups = append(c.Groups, Group{Name: g.Name, Offsets: offsets, Share: g.Share})
		}
	}
	if k.CoordinatorsHidden {
		c.warn("The client may not describe %s, so the backup lacks the groups of any coordinator that was down.", kmeta.OffsetsLog)
	}
	if k.Point == transfer.Live {
		c.warn("The source cannot pause commits and was not idle, so a transaction may be in the backup in part. " +
			"For an exact copy, stop its clients and back up again.")
	}
}
