package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

// A Group has the offsets of a consumer group or a share group.
type Group struct {
	Name    string        `json:"name"`
	Offsets []GroupOffset `json:"offsets"`
	Share   bool          `json:"share,omitempty"` // a share group, with its start offsets
}

// A GroupOffset is a group's position in one partition.
type GroupOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  string `json:"metadata,omitempty"`
}

// AllGroupOffsets is GroupOffsets for a caller that asks only once. It fails if it may have missed a group.
func (c *Cluster) AllGroupOffsets(ctx context.Context, v *client.View, logs []Log) ([]Group, error) {
	watch, err := c.watchCoordinators(ctx, v, kmeta.OffsetsLog.String())
	if err != nil {
		return nil, err
	}
	groups, err := c.GroupOffsets(ctx, v.Addresses(), logs, false)
	if err != nil {
		return nil, err
	}
	return groups, RequestError(watch.CheckUnmoved(ctx), "reading the metadata")
}

// GroupOffsets returns the committed offsets of consumer groups, and the start offsets of share groups, in the logs' topics.
// The groups are sorted by name. stable sets RequireStable, which makes a pending transactional commit an error.
// It leaves out the groups of a coordinator that is moving.
func (c *Cluster) GroupOffsets(ctx context.Context, brokers []string, logs []Log, stable bool) (all []Group, _ error) {
	var mu sync.Mutex
	byName, topics := map[string]Group{}, map[string]bool{}
	for _, l := range logs {
		topics[l.Topic] = true
	}
	err := InParallel(brokers, func(_ int, address string) error {
		req := kmsg.NewPtrListGroupsRequest()
		req.UnknownTags.Set(private.AllGroupsTag, []byte{1})
		listed, err := client.Ask[*kmsg.ListGroupsResponse](ctx, c.Direct, address, req)
		if err != nil {
			return err
		}
		if listed.ErrorCode != 0 {
			return ResponseError(listed.ErrorCode, nil, "listing the groups of %s", address)
		}
		var names, shared []string
		for _, g := range listed.Groups {
			if c.ChoosesGroup != nil && !c.ChoosesGroup(g.Group) {
				continue
			}
			if g.ProtocolType != "share" {
				names = append(names, g.Group)
			} else {
				shared = append(shared, g.Group)
			}
		}
		committed, err := c.fetchOffsets(ctx, address, names, topics, stable)
		if err != nil {
			return err
		}
		shares, err := c.fetchStartOffsets(ctx, address, shared, topics)
		mu.Lock()
		defer mu.Unlock()
		for name, offsets := range committed {
			byName[name] = Group{Name: name, Offsets: offsets}
		}
		for _, g := range shares {
			byName[g.Name] = g
		}
		return err
	})
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		slices.SortFunc(byName[name].Offsets, func(a, b GroupOffset) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		all = append(all, byName[name])
	}
	return all, err
}

// fetchOffsets returns the committed offsets of the named groups in some topics, from their coordinator at address.
func (c *Cluster) fetchOffsets(
	ctx context.Context, address string, names []string, topics map[string]bool, stable bool,
) (map[string][]GroupOffset, error) {
	const (
		manyGroupsMin = 8 // the first version of OffsetFetch that takes several groups
		topicNamesMax = 9 // the last version that identifies topics by name
	)
	offsets := map[string][]GroupOffset{}
	for len(names) > 0 {
		req := &kmsg.OffsetFetchRequest{Group: names[0], RequireStable: stable}
		for _, name := range names[:min(len(names), ItemsPerRequest)] {
			req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: name, MemberEpoch: -1})
		}
		resp, err := client.Ask[*kmsg.OffsetFetchResponse](ctx, c.Direct, address, client.UpTo{Request: req, Version: topicNamesMax})
		if err != nil {
			return nil, err
		}
		if req.Version < manyGroupsMin {
			req.Groups = req.Groups[:1]
			resp.Groups = []kmsg.OffsetFetchResponseGroup{singleGroup(names[0], resp)}
		}
		if len(resp.Groups) != len(req.Groups) {
			return nil, client.Transientf("%s gave the offsets of %d groups instead of %d", address, len(resp.Groups), len(req.Groups))
		}
		for _, g := range resp.Groups {
			code := g.ErrorCode
			for _, t := range g.Topics {
				if !topics[t.Topic] {
					continue
				}
				for _, p := range t.Partitions {
					code = cmp.Or(code, p.ErrorCode)
					if p.Offset >= 0 {
						offset := GroupOffset{t.Topic, p.Partition, p.Offset, *cmp.Or(p.Metadata, new(""))}
						offsets[g.Group] = append(offsets[g.Group], offset)
					}
				}
			}
			if code != 0 && code != kerr.GroupIDNotFound.Code {
				return nil, ResponseError(code, nil, "reading the offsets of group %q", g.Group)
			}
		}
		names = names[len(req.Groups):]
	}
	return offsets, nil
}

// singleGroup converts the response of an old OffsetFetch version, which is about one group, to the form of the newer versions.
func singleGroup(name string, resp *kmsg.OffsetFetchResponse) kmsg.OffsetFetchResponseGroup {
	group := kmsg.OffsetFetchResponseGroup{Group: name, ErrorCode: resp.ErrorCode}
	for _, t := range resp.Topics {
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(p))
		}
		group.Topics = append(group.Topics, topic)
	}
	return group
}

// ErrHasMembers means that a group's offsets cannot be set, because its consumers are running.
var ErrHasMembers = errors.New("has members, so its offsets cannot be set")

func errHasMembers(group string) error { return fmt.Errorf("group %q %w", group, ErrHasMembers) }

// SetOffsets sets the positions of a group. Unless onlyIn is empty, the topics of a consumer group must be in that state.
func (c *Cluster) SetOffsets(ctx context.Context, g Group, onlyIn private.MirrorState) error {
	coordinator, err := c.AnyBroker().FindCoordinator(ctx, "findCoordinator", g.Name)
	if err != nil {
		return RequestError(err, "finding the coordinator of group %q", g.Name)
	}
	for offsets := range slices.Chunk(g.Offsets, ItemsPerRequest) {
		if g.Share {
			err = c.setStartOffsets(ctx, coordinator.Address(), g.Name, offsets)
		} else {
			err = c.setCommittedOffsets(ctx, coordinator.Address(), g.Name, offsets, onlyIn)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// setCommittedOffsets commits the offsets of a consumer group. It sends no leader epochs, since the source's do not apply in the target.
func (c *Cluster) setCommittedOffsets(ctx context.Context, address, group string, offsets []GroupOffset, onlyIn private.MirrorState) error {
	const topicNamesMax = 9 // the last version of OffsetCommit that identifies topics by name
	req := &kmsg.OffsetCommitRequest{Group: group, Generation: -1}
	if onlyIn != "" {
		req.UnknownTags.Set(private.MirrorStateTag, []byte(onlyIn))
	}
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{
			Partition: o.Partition, Offset: o.Offset, LeaderEpoch: -1, Metadata: &o.Metadata,
		})
	}
	resp, err := client.Ask[*kmsg.OffsetCommitResponse](ctx, c.Direct, address, client.UpTo{Request: req, Version: topicNamesMax})
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, r := range t.Partitions {
			if r.ErrorCode == kerr.UnknownMemberID.Code || r.ErrorCode == kerr.RebalanceInProgress.Code {
				return errHasMembers(group)
			}
			if r.ErrorCode != 0 {
				return ResponseError(r.ErrorCode, nil, "committing the offset of group %q in %s-%d", group, t.Topic, r.Partition)
			}
		}
	}
	return nil
}
