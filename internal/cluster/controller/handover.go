package controller

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// A leader that still runs has acknowledged records with acks=1 that some followers lack. So the controller announces a handover, from
// when on that leader acknowledges only committed records, and then asks the replicas where their logs end. keeps I16

// logEndsWait bounds the wait for the replicas' answers. Any member of the ISR can lead without them.
const logEndsWait = 400 * time.Millisecond

// noticeMax keeps a long broker.ping.timeout.ms from holding up a handover. A leader that pings less often may miss the announcement.
const noticeMax = time.Second

// catchUpWait bounds the wait for a chosen successor to fetch the leader's records.
const catchUpWait = 1500 * time.Millisecond

// A handover is a planned change of a partition's leader.
type handover struct {
	topic             *metadata.Topic
	number, successor int32
	*metadata.Partition
}

func (h handover) id() kmeta.TopicIDPartition {
	return kmeta.TopicIDPartition{TopicID: h.topic.ID, Partition: h.number}
}

// handoversIn returns the partitions whose leader recs would replace.
func handoversIn(img *metadata.Image, recs []kmeta.Record) (all []handover) {
	for _, rec := range recs {
		if r, ok := rec.(*kmeta.PartitionChangeRecord); ok && r.Leader >= 0 {
			t := img.TopicByID(r.TopicID)
			if p := t.Partitions[r.PartitionID]; p.Leader >= 0 && p.Leader != r.Leader {
				all = append(all, handover{t, r.PartitionID, r.Leader, p})
			}
		}
	}
	return all
}

// announce tells the old leaders of the handovers by their pings, until end is called.
func (c *Controller) announce(handovers []handover) (end func()) {
	ends := map[int32]func(){}
	for _, h := range handovers {
		if ends[h.Leader] == nil {
			ends[h.Leader] = c.options.Liveness.AnnounceHandover(h.Leader)
		}
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// writeHandingOver is write for a decision that may replace running leaders. If it does, it is made again after awaitSuccessors.
func (c *Controller) writeHandingOver(ctx context.Context, decide func(draft) ([]kmeta.Record, error)) error {
	var handovers []handover
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		recs, err := decide(d)
		if handovers = handoversIn(d.img, recs); len(handovers) > 0 {
			return nil, err
		}
		return recs, err
	})
	if err != nil || len(handovers) == 0 {
		return err
	}
	defer c.awaitSuccessors(ctx, handovers)()
	return c.write(ctx, decide)
}

// awaitSuccessors tells the old leaders, and waits for the successors to have all acknowledged records. Where one does not,
// elections choose a longer log until end is called.
func (c *Controller) awaitSuccessors(ctx context.Context, handovers []handover) (end func()) {
	if c.options.Connect == nil {
		return func() {}
	}
	needed := c.askLogEnds(handovers, func(h handover) []int32 { return []int32{h.Leader} }, private.HandoverTag)
	var untold, atRisk []handover
	for _, h := range handovers {
		if end := needed.of(h.topic, h.number, h.Leader); end < 0 {
			untold = append(untold, h)
		} else if end > 0 {
			atRisk = append(atRisk, h)
		}
	}
	if len(untold) > 0 { // a controller may have no credentials for the inter-broker listener
		defer c.announce(untold)()
		timing.Sleep(ctx, min(c.options.Liveness.Notice(), noticeMax))
	}
	ends := c.awaitCatchUp(ctx, slices.Clone(atRisk), needed)
	atRisk = slices.DeleteFunc(atRisk, func(h handover) bool { return h.caughtUp(ends, needed) })
	maps.Copy(ends, c.askLogEnds(atRisk, func(h handover) []int32 { return excluding(h.ISR, []int32{h.Leader, h.successor}) }))
	return c.successions.begin(atRisk, ends, needed)
}

func (h handover) caughtUp(ends, needed logEnds) bool {
	return ends.of(h.topic, h.number, h.successor) >= needed.of(h.topic, h.number, h.Leader)
}

// awaitCatchUp returns the last answers of the successors. It does not wait for one that does not answer.
func (c *Controller) awaitCatchUp(ctx context.Context, behind []handover, needed logEnds) logEnds {
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	last := logEnds{}
	for pause := 20 * time.Millisecond; ; pause *= 2 {
		ends := c.askLogEnds(behind, func(h handover) []int32 { return []int32{h.successor} })
		maps.Copy(last, ends)
		behind = slices.DeleteFunc(behind, func(h handover) bool {
			return ends.of(h.topic, h.number, h.successor) < 0 || h.caughtUp(ends, needed)
		})
		if len(behind) == 0 || !timing.Sleep(ctx, pause) {
			return last
		}
	}
}

type replicaID struct {
	topic             string
	partition, broker int32
}

// logEnds has the log end offsets of the replicas that have answered.
type logEnds map[replicaID]int64

// of returns -1 for a replica that has not answered.
func (ends logEnds) of(t *metadata.Topic, partition, broker int32) int64 {
	if end, answered := ends[replicaID{t.Name, partition, broker}]; answered {
		return end
	}
	return -1
}

// askLogEnds asks some replicas of each partition. The requests get the empty tags.
func (c *Controller) askLogEnds(handovers []handover, replicas func(handover) []int32, tags ...uint32) logEnds {
	const latest = -1
	questions := map[int32][]kmsg.ListOffsetsRequestTopic{}
	for _, h := range handovers {
		partition := []kmsg.ListOffsetsRequestTopicPartition{{Partition: h.number, CurrentLeaderEpoch: -1, Timestamp: latest}}
		for _, id := range replicas(h) {
			questions[id] = append(questions[id], kmsg.ListOffsetsRequestTopic{Topic: h.topic.Name, Partitions: partition})
		}
	}
	answers := make(chan logEnds, len(questions))
	var asking sync.WaitGroup
	for id, topics := range questions {
		asking.Go(func() {
			ends, err := c.logEndsOn(id, topics, tags)
			if err != nil {
				c.logger.Debug("cannot ask a broker where its logs end", "broker", id, "error", err)
			}
			answers <- ends
		})
	}
	asking.Wait()
	ends := logEnds{}
	for range questions {
		maps.Copy(ends, <-answers)
	}
	return ends
}

func (c *Controller) logEndsOn(broker int32, topics []kmsg.ListOffsetsRequestTopic, tags []uint32) (logEnds, error) {
	const debuggingReplica = -2 // followers answer it too
	ends := logEnds{}
	if c.options.Connect == nil {
		return ends, nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, logEndsWait)
	defer cancel()
	conn, err := c.options.Connect(ctx, broker)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	req := kmsg.ListOffsetsRequest{ReplicaID: debuggingReplica, Topics: topics}
	for _, tag := range tags {
		req.UnknownTags.Set(tag, nil)
	}
	resp, err := req.RequestWith(ctx, conn)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				ends[replicaID{t.Topic, p.Partition, broker}] = p.Offset
			}
		}
	}
	return ends, nil
}
