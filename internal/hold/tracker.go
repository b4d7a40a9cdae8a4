package hold

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
)

const (
	// intervalMax is the longest pause between two rounds of refresh, and bounds a round.
	intervalMax = 5 * time.Second
	// intervalMin keeps a tiny log.retention.check.interval.ms from flooding the coordinators.
	intervalMin = 100 * time.Millisecond
)

// A Tracker keeps Offsets current for the logs that this broker leads.
type Tracker struct {
	Offsets          *Offsets
	NodeID           int32
	RetentionCheckMs int64 // log.retention.check.interval.ms
	Image            *watch.Value[*metadata.Image]
	ConfigFor        func(img *metadata.Image, topic string) storage.Config
	Replicas         *replica.Manager
	// Groups is this broker's coordinator, and Brokers reaches the others.
	Groups interface {
		OffsetFetch(g *kmsg.OffsetFetchRequestGroup, version int16, requireStable bool) (kmsg.OffsetFetchResponseGroup, *kerr.Error)
	}
	Brokers interface {
		Request(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error)
	}
}

// Run returns when ctx ends.
func (t *Tracker) Run(ctx context.Context) {
	interval := max(time.Duration(min(t.RetentionCheckMs, intervalMax.Milliseconds()))*time.Millisecond, intervalMin)
	for ctx.Err() == nil {
		img := t.Image.Load()
		if t.refresh(ctx, img) {
			timing.Sleep(ctx, interval)
			continue
		}
		// Only a change of configs can add a hold. The pause makes one look at the topics serve many changes.
		version := img.ConfigsVersion() // the image itself would stay in memory
		timing.Sleep(ctx, min(interval, time.Second))
		if _, err := t.Image.Await(ctx, func(now *metadata.Image) bool { return now.ConfigsVersion() != version }); err != nil {
			return
		}
	}
}

// refresh asks each coordinator once, and reports whether any topic has a hold.
func (t *Tracker) refresh(ctx context.Context, img *metadata.Image) (found bool) {
	led, found := t.ledLogs(img)
	stillLed := map[*storage.Log][]GroupOffset{} // a former leader must not apply the caps while a coordinator is slow
	for log := range led {
		stillLed[log] = t.Offsets.of(log)
	}
	t.Offsets.Set(stillLed)

	ctx, cancel := context.WithTimeout(ctx, intervalMax)
	defer cancel()
	var asking sync.WaitGroup
	for broker, groups := range byCoordinator(img, led) {
		asking.Go(func() { t.askCoordinator(ctx, img, broker, groups) })
	}
	asking.Wait()
	for log, offsets := range led {
		t.skipToRecords(log, offsets)
	}
	t.Offsets.Set(led)
	return found
}

// skipToRecords sets Skipped. It stays below the last stable offset, so no truncation or commit can put a record there later. keeps I4
func (t *Tracker) skipToRecords(log *storage.Log, offsets []GroupOffset) {
	p := t.Replicas.Partition(log.Partition().Topic, log.Partition().Partition)
	if p == nil || p.Log() != log {
		return
	}
	bounds, notLeader := p.Bounds()
	for i, g := range offsets {
		if notLeader != nil || g.Committed < 0 {
			continue
		}
		// After an error the rest stays held. The consumer's own read reports it.
		if next, err := inspect.NextRecord(log, max(g.Committed, bounds.Start), bounds.Stable); err == nil {
			offsets[i].Skipped = next.Offset - g.Committed
		}
	}
}

// ledLogs returns the logs with a hold that this broker leads, each with its groups and no offset yet.
func (t *Tracker) ledLogs(img *metadata.Image) (led map[*storage.Log][]GroupOffset, anyHold bool) {
	led = map[*storage.Log][]GroupOffset{}
	for topic := range img.Topics() {
		if _, set := img.Config(metadata.TopicResource, topic.Name, GroupsKey); !set {
			continue
		}
		anyHold = true
		rule, holds := t.ConfigFor(img, topic.Name).Floor.(Rule)
		if !holds {
			continue
		}
		for i := range int32(len(topic.Partitions)) {
			p := t.Replicas.Partition(topic.Name, i)
			if p == nil || p.CheckLeader(-1) != nil {
				continue
			}
			log := p.Log()
			for _, group := range rule.groupNames() {
				led[log] = append(led[log], GroupOffset{Group: group, Committed: -1})
			}
		}
	}
	return led, anyHold
}

// byCoordinator returns the queries that fill in led, by coordinator and group.
func byCoordinator(img *metadata.Image, led map[*storage.Log][]GroupOffset) map[int32]map[string]groupQuery {
	offsetsTopic := img.Topic(coordinator.OffsetsTopic)
	if offsetsTopic == nil { // no group has committed yet
		return nil
	}
	queries := map[int32]map[string]groupQuery{}
	for log, offsets := range led {
		for i := range offsets {
			group := offsets[i].Group
			broker := offsetsTopic.Partitions[coordinator.PartitionFor(offsetsTopic, group)].Leader
			if queries[broker] == nil {
				queries[broker] = map[string]groupQuery{}
			}
			if queries[broker][group] == nil {
				queries[broker][group] = groupQuery{}
			}
			queries[broker][group][log.Partition()] = &offsets[i]
		}
	}
	return queries
}

// A groupQuery is where one group's offsets go.
type groupQuery map[storage.TopicPartition]*GroupOffset

// askCoordinator fills in the offsets of groups, or why they are not known. keeps I3
func (t *Tracker) askCoordinator(ctx context.Context, img *metadata.Image, broker int32, groups map[string]groupQuery) {
	req := kmsg.NewPtrOffsetFetchRequest()
	for group, query := range groups {
		byTopic := map[string][]int32{}
		for tp := range query {
			byTopic[tp.Topic] = append(byTopic[tp.Topic], tp.Partition)
		}
		g := kmsg.OffsetFetchRequestGroup{Group: group, MemberEpoch: -1}
		for topic, partitions := range byTopic {
			asked := kmsg.OffsetFetchRequestGroupTopic{Topic: topic, TopicID: img.Topic(topic).ID, Partitions: partitions}
			g.Topics = append(g.Topics, asked)
		}
		req.Groups = append(req.Groups, g)
	}
	answers, failure := t.fetchOffsets(ctx, broker, req)
	if failure == nil {
		failure = errors.New("its answer lacks the partition")
	}
	for _, g := range answers {
		query := groups[g.Group]
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
			query.fail(broker, err)
		}
		for _, topic := range g.Topics {
			if known := img.TopicByID(topic.TopicID); known != nil {
				topic.Topic = known.Name
			}
			for _, p := range topic.Partitions {
				tp := storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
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
		o.Unknown = err.Error()
		if broker >= 0 {
			o.Unknown = fmt.Sprintf("asking its coordinator, broker %d: %v", broker, err)
		}
	}
	clear(q)
}

func (t *Tracker) fetchOffsets(ctx context.Context, broker int32, req *kmsg.OffsetFetchRequest) ([]kmsg.OffsetFetchResponseGroup, error) {
	switch {
	case broker < 0:
		return nil, errors.New("it has no coordinator")
	case broker != t.NodeID:
		resp, err := t.Brokers.Request(ctx, broker, req)
		if err != nil {
			return nil, err
		}
		return resp.(*kmsg.OffsetFetchResponse).Groups, nil
	}
	var answers []kmsg.OffsetFetchResponseGroup
	for i := range req.Groups {
		g, code := t.Groups.OffsetFetch(&req.Groups[i], req.MaxVersion(), false)
		if code != nil {
			g = kmsg.OffsetFetchResponseGroup{Group: req.Groups[i].Group, ErrorCode: code.Code}
		}
		answers = append(answers, g)
	}
	return answers, nil
}
