package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// holdInterval is the longest pause between two rounds of refreshHolds, and bounds a round.
	holdInterval = 5 * time.Second
	// holdIntervalMin keeps a tiny log.retention.check.interval.ms from flooding the coordinators.
	holdIntervalMin = 100 * time.Millisecond
)

// followHolds keeps the logs that this broker leads informed of the groups in their retention.hold.groups.
func (n *Node) followHolds() {
	interval := max(time.Duration(min(n.cfg.Logs.RetentionCheckMs, holdInterval.Milliseconds()))*time.Millisecond, holdIntervalMin)
	for n.running.Err() == nil {
		img := n.image()
		if n.refreshHolds(img) {
			peer.Sleep(n.running, interval, nil)
			continue
		}
		// Only a change of configs can add a hold. The pause makes one look at the topics serve many changes.
		version := img.ConfigsVersion() // the image itself would stay in memory
		peer.Sleep(n.running, min(interval, time.Second), nil)
		if _, err := n.published.Await(n.running, func(now *metadata.Image) bool { return now.ConfigsVersion() != version }); err != nil {
			return
		}
	}
}

// refreshHolds asks each coordinator once, and reports whether any topic has a hold.
func (n *Node) refreshHolds(img *metadata.Image) (found bool) {
	led := map[*storage.Log][]storage.GroupOffset{}
	asked := map[int32]map[string]groupQuery{} // by coordinator and group
	offsets := img.Topic(coordinator.OffsetsTopic)
	for t := range img.Topics() {
		if _, set := img.Config(metadata.TopicResource, t.Name, storage.HoldGroupsKey); !set {
			continue
		}
		found = true
		cfg := n.logConfig(img, t.Name)
		for i := range int32(len(t.Partitions)) {
			p := n.replicas.Partition(t.Name, i)
			if p == nil {
				continue
			}
			log := p.Log()
			if log == nil {
				continue
			}
			if !cfg.Holds() || p.CheckLeader(-1) != nil {
				log.SetGroupOffsets(nil)
				continue
			}
			groups := cfg.HoldingGroups()
			led[log] = make([]storage.GroupOffset, len(groups))
			for j, group := range groups {
				if led[log][j] = (storage.GroupOffset{Group: group, Committed: -1}); offsets == nil { // no group has committed yet
					continue
				}
				broker := offsets.Partitions[coordinator.PartitionFor(offsets, group)].Leader
				if asked[broker] == nil {
					asked[broker] = map[string]groupQuery{}
				}
				if asked[broker][group] == nil {
					asked[broker][group] = groupQuery{}
				}
				asked[broker][group][log.Partition()] = &led[log][j]
			}
		}
	}
	ctx, cancel := context.WithTimeout(n.running, holdInterval)
	defer cancel()
	var asking sync.WaitGroup
	for broker, groups := range asked {
		asking.Go(func() { n.askCoordinator(ctx, img, broker, groups) })
	}
	asking.Wait()
	for log, groups := range led {
		log.SetGroupOffsets(groups)
	}
	return found
}

// A groupQuery is where one group's offsets go.
type groupQuery map[storage.TopicPartition]*storage.GroupOffset

// askCoordinator fills in the offsets of groups, or why they are not known.
func (n *Node) askCoordinator(ctx context.Context, img *metadata.Image, broker int32, groups map[string]groupQuery) {
	req := kmsg.NewPtrOffsetFetchRequest()
	for group, query := range groups {
		byTopic := map[string][]int32{}
		for tp := range query {
			byTopic[tp.Topic] = append(byTopic[tp.Topic], tp.Partition)
		}
		g := kmsg.OffsetFetchRequestGroup{Group: group, MemberEpoch: -1}
		for topic, partitions := range byTopic {
			g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, TopicID: img.Topic(topic).ID, Partitions: partitions})
		}
		req.Groups = append(req.Groups, g)
	}
	answers, failure := n.fetchOffsets(ctx, broker, req)
	if failure == nil {
		failure = errors.New("its answer lacks the partition")
	}
	for _, g := range answers {
		query := groups[g.Group]
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			query.fail(broker, err)
		}
		for _, t := range g.Topics {
			if known := img.TopicByID(t.TopicID); known != nil {
				t.Topic = known.Name
			}
			for _, p := range t.Partitions {
				tp := storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				if o := query[tp]; o != nil {
					if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
						groupQuery{tp: o}.fail(broker, err)
					} else {
						o.Committed = storage.Offset(max(p.Offset, -1))
					}
					delete(query, tp)
				}
			}
		}
	}
	for _, query := range groups {
		query.fail(broker, failure)
	}
}

// fail answers all that is left of a query with an error.
func (q groupQuery) fail(broker int32, err error) {
	for _, o := range q {
		if o.Unknown = fmt.Sprintf("asking its coordinator, broker %d: %v", broker, err); broker < 0 {
			o.Unknown = err.Error()
		}
	}
	clear(q)
}

func (n *Node) fetchOffsets(ctx context.Context, broker int32, req *kmsg.OffsetFetchRequest) (answers []kmsg.OffsetFetchResponseGroup, _ error) {
	switch {
	case broker < 0:
		return nil, errors.New("it has no coordinator")
	case broker != n.id:
		resp, err := n.toBrokers.Request(ctx, broker, req)
		if err != nil {
			return nil, err
		}
		return resp.(*kmsg.OffsetFetchResponse).Groups, nil
	}
	for i := range req.Groups {
		g, code := n.groups.OffsetFetch(&req.Groups[i], req.MaxVersion(), false)
		if code != nil {
			g = kmsg.OffsetFetchResponseGroup{Group: req.Groups[i].Group, ErrorCode: code.Code}
		}
		answers = append(answers, g)
	}
	return answers, nil
}
