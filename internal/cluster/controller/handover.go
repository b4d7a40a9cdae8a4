package controller

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A leader that still runs has acknowledged records with acks=1 that some followers lack. So the controller announces a handover, from
// when on that leader acknowledges only committed records, and then asks the replicas where their logs end. keeps I16

// logEndsWait bounds the wait for the replicas' answers. Any member of the ISR can lead without them.
const logEndsWait = 400 * time.Millisecond

// noticeMax keeps a long broker.ping.timeout.ms from holding up the balancer. A leader that pings less often may miss the announcement.
const noticeMax = time.Second

// catchUpChecks is how often a chosen successor is asked whether it has the leader's records.
const catchUpChecks = 5

// A handover is a planned change of a partition's leader.
type handover struct {
	topic             *metadata.Topic
	number, successor int32
	*metadata.Partition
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

// announce tells the old leaders of the handovers, until end is called.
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

// awaitSuccessors returns the partitions, with their leader epochs, whose successor is not known to lack a record from before
// the announcement.
func (c *Controller) awaitSuccessors(handovers []handover) map[kmeta.TopicIDPartition]metadata.Epoch {
	notice := min(c.options.Liveness.Notice(), noticeMax)
	timing.Sleep(c.ctx, notice)
	needed := c.askLogEnds(handovers, func(h handover) []int32 { return []int32{h.Leader} })
	ready := map[kmeta.TopicIDPartition]metadata.Epoch{}
	for range catchUpChecks {
		ends := c.askLogEnds(handovers, func(h handover) []int32 { return []int32{h.successor} })
		var behind []handover
		for _, h := range handovers {
			if end := ends.of(h.topic, h.number, h.successor); end >= 0 && end < needed.of(h.topic, h.number, h.Leader) {
				behind = append(behind, h)
			} else {
				ready[kmeta.TopicIDPartition{TopicID: h.topic.ID, Partition: h.number}] = h.LeaderEpoch
			}
		}
		if handovers = behind; len(behind) == 0 || !timing.Sleep(c.ctx, notice) {
			break
		}
	}
	return ready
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

// askLogEnds asks some replicas of each partition.
func (c *Controller) askLogEnds(handovers []handover, replicas func(handover) []int32) logEnds {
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
			ends, err := c.logEndsOn(id, topics)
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

func (c *Controller) logEndsOn(broker int32, topics []kmsg.ListOffsetsRequestTopic) (logEnds, error) {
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
	resp, err := (&kmsg.ListOffsetsRequest{ReplicaID: debuggingReplica, Topics: topics}).RequestWith(ctx, conn)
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
