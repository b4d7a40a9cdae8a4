package controller

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire/peer"
)

// logEndsWait is how soon a broker on a good link says where its logs end. The replacement of a sick leader waits no longer.
const logEndsWait = 400 * time.Millisecond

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

// A logEndsQuery asks some replicas of each partition.
type logEndsQuery struct {
	handovers []handover
	replicas  func(handover) []int32
	tags      []uint32 // the requests get these, empty
}

// An asker asks brokers where their logs end. It keeps a connection to each, so that a further question takes one round trip.
type asker struct {
	c      *Controller
	wait   time.Duration
	onLate func() // is called while an answer takes longer than logEndsWait

	mu      lock.Mutex // held only while ask's goroutines run
	conns   map[int32]*peer.Conn
	slowest time.Duration // of the answers so far
}

func (c *Controller) newAsker(wait time.Duration) *asker {
	return &asker{c: c, wait: wait, onLate: func() {}, conns: map[int32]*peer.Conn{}}
}

func (a *asker) close() {
	for _, conn := range a.conns {
		conn.Close()
	}
}

// askLogEnds asks once, and waits only briefly.
func (c *Controller) askLogEnds(handovers []handover, replicas func(handover) []int32) logEnds {
	a := c.newAsker(logEndsWait)
	defer a.close()
	return a.ask(c.ctx, logEndsQuery{handovers: handovers, replicas: replicas})
}

// runs reports whether a broker is registered, and not fenced.
func (c *Controller) runs(id int32) bool {
	b := c.Image().Broker(id)
	return b != nil && !b.Fenced
}

func (a *asker) ask(ctx context.Context, q logEndsQuery) logEnds {
	const latest, debuggingReplica = -1, -2 // followers answer that replica too
	requests := map[int32]*kmsg.ListOffsetsRequest{}
	for _, h := range q.handovers {
		partition := []kmsg.ListOffsetsRequestTopicPartition{{Partition: h.number, CurrentLeaderEpoch: -1, Timestamp: latest}}
		for _, id := range q.replicas(h) {
			if requests[id] == nil {
				requests[id] = &kmsg.ListOffsetsRequest{ReplicaID: debuggingReplica}
			}
			requests[id].Topics = append(requests[id].Topics, kmsg.ListOffsetsRequestTopic{Topic: h.topic.Name, Partitions: partition})
		}
	}
	all := logEnds{}
	if a.c.options.Connect == nil {
		return all
	}
	var asking sync.WaitGroup
	for id, req := range requests {
		for _, tag := range q.tags {
			req.UnknownTags.Set(tag, nil)
		}
		ctx, cancel := context.WithTimeout(ctx, a.wait)
		asking.Go(func() {
			defer cancel()
			a.watch(ctx, id)
		})
		asking.Go(func() {
			defer cancel()
			ends, err := a.request(ctx, id, req)
			if err != nil {
				a.c.logger.Debug("cannot ask a broker where its logs end", "broker", id, "error", err)
			}
			a.mu.Lock()
			defer a.mu.Unlock()
			maps.Copy(all, ends)
		})
	}
	asking.Wait()
	return all
}

// watch returns when ctx ends, or when a late answer is no longer worth waiting for.
func (a *asker) watch(ctx context.Context, broker int32) {
	for pause := logEndsWait; timing.Sleep(ctx, pause); pause = liveness.Tick {
		a.onLate()
		if a.c.ctx.Err() != nil || !a.c.runs(broker) {
			return
		}
	}
}

func (a *asker) request(ctx context.Context, broker int32, req *kmsg.ListOffsetsRequest) (_ logEnds, err error) {
	began := time.Now()
	a.mu.Lock()
	conn := a.conns[broker]
	delete(a.conns, broker)
	a.mu.Unlock()
	if conn == nil {
		if conn, err = a.c.options.Connect(ctx, broker); err != nil {
			return nil, err
		}
	}
	resp, err := req.RequestWith(ctx, conn)
	if err != nil {
		conn.Close()
		return nil, err
	}
	a.mu.Lock()
	a.conns[broker], a.slowest = conn, max(a.slowest, time.Since(began))
	a.mu.Unlock()
	ends := logEnds{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				ends[replicaID{t.Topic, p.Partition, broker}] = p.Offset
			}
		}
	}
	return ends, nil
}
