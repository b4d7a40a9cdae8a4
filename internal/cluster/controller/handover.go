package controller

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// A leader that still runs has acknowledged records with acks=1 that some followers lack. So the controller announces a handover, from
// when on that leader acknowledges only committed records, and then asks the replicas where their logs end. keeps I16

const (
	// handoverWaitMax bounds all waits of a planned handover. It is below the time for which a broker waits for the controller.
	handoverWaitMax = 6 * time.Second
	// answerWait bounds the wait for one answer. A replica that has not answered counts as behind.
	answerWait = 3 * time.Second
	// A chosen successor gets catchUpWait to fetch the leader's records, and catchUpAnswers times as long as the slowest answer took.
	catchUpWait    = 1500 * time.Millisecond
	catchUpAnswers = 8
	// noticeMax keeps a long broker.ping.timeout.ms from holding up a handover. A leader that pings less often may miss the announcement.
	noticeMax = time.Second
)

// A handover is a planned change of a partition's leader.
type handover struct {
	topic             *metadata.Topic
	number, successor int32
	*metadata.Partition
}

func (h handover) id() kmeta.TopicIDPartition {
	return kmeta.TopicIDPartition{TopicID: h.topic.ID, Partition: h.number}
}

func (h handover) replica(broker int32) replicaID { return replicaID{h.topic.Name, h.number, broker} }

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
	if err := ctx.Err(); err != nil { // the successors have not had their time
		return err
	}
	return c.write(ctx, decide)
}

// awaitSuccessors tells the old leaders, and waits for the successors to have all acknowledged records. Where one does not,
// elections choose a longer log or keep the leader, until end is called.
func (c *Controller) awaitSuccessors(ctx context.Context, handovers []handover) (end func()) {
	if c.options.Connect == nil {
		return c.successions.begin(handovers, nil, nil)
	}
	ctx, cancel := context.WithTimeout(ctx, handoverWaitMax)
	defer cancel()
	w := &successorWait{c: c, asker: c.newAsker(answerWait), needed: logEnds{}, ends: logEnds{}}
	defer w.asker.close()
	// A leader holds its writes back only for a few seconds. The announcement keeps it from acknowledging any alone after that.
	w.announce = sync.OnceValue(func() func() { return c.announce(handovers) })
	w.asker.onLate = func() { w.announce() }

	w.tellLeaders(ctx, handovers)
	behind := w.awaitCatchUp(ctx, handovers)
	others := func(h handover) []int32 { return excluding(h.ISR, []int32{h.Leader, h.successor}) }
	maps.Copy(w.ends, w.asker.ask(context.WithoutCancel(ctx), logEndsQuery{handovers: behind, replicas: others}))
	endSuccessions := c.successions.begin(handovers, w.ends, w.needed)
	return func() {
		endSuccessions()
		w.announce()() // even if it begins only now, it lasts until the leaders have the new metadata
	}
}

// A successorWait is what awaitSuccessors has learnt.
type successorWait struct {
	c        *Controller
	asker    *asker
	announce func() (end func())
	needed   logEnds // of the leaders: the offset that a successor must reach, or unknownOffset
	ends     logEnds // of the followers
}

// unknownOffset is needed by the successor of a leader that has not answered. No follower has reached it.
const unknownOffset = math.MaxInt64

// tellLeaders makes the leaders hold their writes with acks=1 back, and asks which records their successors need. A leader that cannot
// be asked, as by a controller without credentials for the inter-broker listener, answers by its pings instead.
func (w *successorWait) tellLeaders(ctx context.Context, handovers []handover) {
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	monitor := w.c.options.Liveness
	leaders := func(h handover) []int32 { return []int32{h.Leader} }
	answers := w.asker.ask(ctx, logEndsQuery{handovers: handovers, replicas: leaders, tags: []uint32{private.HandoverTag}})
	var untold []handover
	for _, h := range handovers {
		if end, answered := answers[h.replica(h.Leader)]; answered {
			w.needed[h.replica(h.Leader)] = end
		} else {
			untold = append(untold, h)
		}
	}
	if len(untold) == 0 {
		return
	}
	w.announce()
	noticed := time.Now().Add(min(monitor.Notice(), noticeMax))
	unsettled := func(h handover) bool {
		switch {
		case !w.c.runs(h.Leader), monitor.Settled(h.Leader):
			return false
		case monitor.CannotSettle(h.Leader):
			return time.Now().Before(noticed)
		}
		return true
	}
	for slices.ContainsFunc(untold, unsettled) && timing.Sleep(ctx, liveness.Tick) {
	}
	for _, h := range untold {
		w.needed[h.replica(h.Leader)] = 0
		if unsettled(h) {
			w.needed[h.replica(h.Leader)] = unknownOffset
		}
	}
}

func (w *successorWait) caughtUp(h handover) bool {
	needed := w.needed[h.replica(h.Leader)]
	return needed == 0 || w.ends.of(h.topic, h.number, h.successor) >= needed
}

// awaitCatchUp returns the handovers whose successor has not shown in time that it has all acknowledged records.
func (w *successorWait) awaitCatchUp(ctx context.Context, handovers []handover) (behind []handover) {
	successors := func(h handover) []int32 { return []int32{h.successor} }
	behind = slices.DeleteFunc(slices.Clone(handovers), w.caughtUp)
	backoff := timing.Backoff{Max: logEndsWait}
	for began, told := time.Now(), time.Now(); len(behind) > 0 && ctx.Err() == nil; backoff.Wait(ctx, nil) {
		maps.Copy(w.ends, w.asker.ask(ctx, logEndsQuery{handovers: behind, replicas: successors}))
		behind = slices.DeleteFunc(behind, w.caughtUp)
		if len(behind) == 0 || time.Since(began) >= catchUpWait+catchUpAnswers*w.asker.slowest {
			break
		}
		if time.Since(told) >= catchUpWait { // the leaders of the successors that are ready must go on holding their writes too
			w.tellLeaders(ctx, handovers)
			behind, told = slices.DeleteFunc(slices.Clone(handovers), w.caughtUp), time.Now()
		}
	}
	return behind
}
