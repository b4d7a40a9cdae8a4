package coordinator

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/coordinator/share"
)

// ShareProgress is a share partition's state, whose start offset is that of its first unfinished record.
type ShareProgress struct {
	share.Key
	share.Result
}

// Partitions returns the partitions for which a share group has state, sorted by topic id and partition.
func (g *ShareGroups) Partitions(name string) ([]group.SharePartition, *kerr.Error) {
	return query(g.groups.shards, g.groups.partitionFor(name), func(m *groupMachine, _ time.Time) []group.SharePartition {
		return m.Shares.Partitions(name)
	})
}

// Summaries asks the share coordinators about partitions of a group.
func (g *ShareGroups) Summaries(ctx context.Context, name string, partitions []group.SharePartition) []share.Result {
	return g.states.Do(ctx, share.Summary, shareRequests(name, partitions, share.State{})...)
}

// AllProgress reads the state of the share groups that this broker coordinates, or only for the one named. It stops after the
// group that takes the number of partitions above limit. Groups that are being loaded are left out.
func (g *ShareGroups) AllProgress(ctx context.Context, only string, limit int) (all []ShareProgress) {
	if g.groups.options.Image().Topic(ShareStateTopic) == nil {
		return nil
	}
	committing, cancel := context.WithTimeout(ctx, peekWait)
	defer cancel()
	for _, s := range g.groups.shards.all() {
		groups, _, err := startPeek(g.groups.shards, s.partition, func(m *groupMachine, now time.Time) map[string][]group.SharePartition {
			groups := map[string][]group.SharePartition{}
			for _, l := range m.ListGroups(now, &kmsg.ListGroupsRequest{TypesFilter: []string{"share"}}) {
				if limit >= 0 && (only == "" || l.Group == only) {
					groups[l.Group] = m.Shares.Partitions(l.Group)
					limit -= len(groups[l.Group])
				}
			}
			return groups
		}).wait(committing)
		if err != nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(groups)) {
			requests := shareRequests(name, groups[name], share.State{LeaderEpoch: share.Unset}) // without an epoch, a read fences nobody
			for i, r := range g.states.Do(ctx, share.Read, requests...) {
				r.State = r.Advanced()
				all = append(all, ShareProgress{requests[i].Key, r})
			}
		}
	}
	return all
}

// HighWatermarks asks the leaders of partitions. It leaves out the partitions for which it gets no answer.
func (g *ShareGroups) HighWatermarks(ctx context.Context, partitions []group.SharePartition) map[group.SharePartition]int64 {
	o := &g.groups.options
	img, ends := o.Image(), map[group.SharePartition]int64{}
	remote, seen := map[int32][]kmsg.ListOffsetsRequestTopic{}, map[group.SharePartition]bool{}
	for _, p := range partitions {
		t := img.TopicByID(p.TopicID)
		if t == nil || seen[p] {
			continue
		}
		seen[p] = true
		if leader, _ := leaderOf(img, t.Name, p.Partition); leader != o.NodeID {
			remote[leader] = append(remote[leader],
				kmsg.ListOffsetsRequestTopic{Topic: t.Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
					{Partition: p.Partition, CurrentLeaderEpoch: -1, Timestamp: -1},
				}})
		} else if r := o.Replicas.Partition(t.Name, p.Partition); r != nil && r.CheckLeader(-1) == nil && r.HighWatermarkCurrent() {
			ends[p] = int64(r.HighWatermark())
		}
	}
	for leader, topics := range remote {
		req := kmsg.NewPtrListOffsetsRequest()
		req.ReplicaID, req.Topics = -1, topics
		resp, err := requestLeader[*kmsg.ListOffsetsResponse](ctx, o, shareStateTimeout, leader, topics[0].Topic,
			topics[0].Partitions[0].Partition, req)
		if err != nil {
			o.Log.Debug("failed to get offsets for share group lag", "broker", leader, "error", err)
			continue
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if topic := img.Topic(t.Topic); topic != nil && p.ErrorCode == 0 {
					ends[group.SharePartition{TopicID: topic.ID, Partition: p.Partition}] = p.Offset
				}
			}
		}
	}
	return ends
}
