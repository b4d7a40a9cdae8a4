package replica_test

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/private"
)

// This file has the steps that concern elections by logs. history_promise_test.go checks their results.

const electionWait = 5 * time.Minute

// A comparisonMode says which processes register as Quire's. Without all of them the controller elects as Kafka's does.
type comparisonMode uint8

const (
	allCompare comparisonMode = iota
	noneCompare
	someCompare // as during a migration
)

func (c *cluster) processCompares() bool {
	return c.comparison == allCompare || (c.comparison == someCompare && c.counter%4 > 0)
}

// Contact stands in for the pings of a broker.
func (c *cluster) Contact(b *metadata.Broker) liveness.Contact {
	if p := c.hosts[b.ID-1].process; p != nil && p.brokerEpoch == b.Epoch {
		return liveness.Alive
	}
	return liveness.Disconnected
}

// Quiet is wrong in both ways: the controller may miss a crash, and the pings of a running broker may be late.
func (c *cluster) Quiet(b *metadata.Broker) bool {
	return c.hosts[b.ID-1].pingsLate || (c.noticesCrashes && c.Contact(b) != liveness.Alive)
}

// An answer is a description of a log, with what the log had at that time.
type answer struct {
	brokerEpoch int64
	leaderEpoch metadata.Epoch
	log         *logelection.Log // nil: offline
	batches     []batch
	rolledBack  bool
}

func (c *cluster) sendLogReport(_ context.Context, report *logelection.Report) error {
	body, err := json.Marshal(logelection.Request{Report: report})
	must(err)
	for _, a := range report.Answers {
		h, sent := c.hosts[report.Broker-1], answer{brokerEpoch: report.BrokerEpoch, leaderEpoch: a.LeaderEpoch, log: a.Log}
		if a.Log != nil {
			c.noteStatedEnd(h, a.Log.End)
			sent.batches, sent.rolledBack = h.presentBatches(), h.rolledBack
			checkLastEpoch(h, sent)
		}
		c.sent[string(body)] = sent
	}
	_, err = c.pool.send(nil, &private.Message{APIKey: private.ElectionKey, Body: body})
	return err
}

// checkLastEpoch checks that an answer names the leader epoch of the last batch, and none in which its broker led and wrote nothing.
func checkLastEpoch(h *host, a answer) {
	if len(a.batches) == 0 || a.log.Damaged || h.cutAhead {
		return
	}
	if last := a.batches[len(a.batches)-1]; last.last+1 == a.log.End && last.epoch != a.log.LastEpoch() {
		violated("logelection I1: broker %d names the last epoch %d, and its last batch has %d", h.id, a.log.LastEpoch(), last.epoch)
	}
}

// deliverLogReport returns the controller's error.
func (c *cluster) deliverLogReport(body []byte) error {
	var req logelection.Request
	must(json.Unmarshal(body, &req))
	if a, ok := c.sent[string(body)]; ok && c.isCurrent(req.Report.Broker, a, c.meta()) {
		c.answers[req.Report.Broker] = a
	}
	body, err := c.controller.HandleElection(ctx, body)
	must(err)
	var resp logelection.Response
	must(json.Unmarshal(body, &resp))
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (c *cluster) isCurrent(broker int32, a answer, meta *metadata.Partition) bool {
	b := c.Image().Broker(broker)
	return b != nil && a.brokerEpoch == b.Epoch && a.leaderEpoch == meta.LeaderEpoch
}

// describeLogs has each running broker learn the metadata and describe its log.
func (c *cluster) describeLogs() {
	c.publish()
	for _, h := range c.hosts {
		if p := h.process; p != nil && !h.opensLog {
			c.finish(p, describing)
			c.round(p, describing)
		}
	}
}

// cutAllPower takes a different tail from each log. The brokers named by arg return, in an order that it chooses too.
func (c *cluster) cutAllPower(first *host, arg uint32) {
	if !c.reckless && !c.flushes {
		return
	}
	for i, h := range c.hosts {
		c.losePower(h, arg+uint32(i))
	}
	for i := range c.hosts {
		if h := c.hosts[(int(first.id)+i)%len(c.hosts)]; arg>>(3*i)%8 > 0 {
			c.start(h)
			c.unfence(h)
			c.afterStep()
		}
	}
}

// returnWithout cuts the power of a healthy durable partition, and starts all brokers but one. If two replicas return, one must lead,
// unless the absent one could commit by itself.
func (c *cluster) returnWithout(absent *host, arg uint32) {
	if !c.flushes || !c.noticesCrashes || c.comparison != allCompare {
		return
	}
	c.settle()
	m := c.meta()
	healthy := c.isHealthy() && !slices.ContainsFunc(c.hosts, func(h *host) bool { return h.slowJournal.Load() })
	needsAbsent := c.cutPowerInTurn(rand.New(rand.NewPCG(uint64(arg), 12))) == absent
	healthy = healthy && !needsAbsent && !slices.ContainsFunc(c.hosts, func(h *host) bool { return h.process != nil })
	if arg%2 == 0 {
		c.failOver()
	}
	returned := 0
	for i := range c.hosts {
		if h := c.hosts[(int(arg>>1%4)+i)%len(c.hosts)]; h != absent {
			c.start(h)
			c.unfence(h)
			c.afterStep()
			if slices.Contains(m.Replicas, h.id) {
				returned++
			}
		}
	}
	if c.countIntact(c.members) >= 2 && absent.process == nil && arg>>4%2 == 0 { // they need not wait while it opens its log
		c.start(absent)
		absent.opensLog = true
		defer func() { absent.opensLog = false }()
	}
	c.describeLogs()
	c.afterStep()
	time.Sleep(logelection.AnswerWait)
	c.describeLogs()
	c.afterStep()
	if leader := c.meta().Leader; healthy && returned >= 2 && (leader < 0 || leader == absent.id) {
		waitsTooLong("two replicas of a healthy durable partition are back from a power cut")
	}
}

// cutPowerInTurn cuts the power of the brokers in any order. The controller fences the first few, and the others write on.
// It returns the broker that could then commit by itself, or nil.
func (c *cluster) cutPowerInTurn(r *rand.Rand) (alone *host) {
	noticed := r.IntN(len(c.hosts) + 1)
	for turn, i := range r.Perm(len(c.hosts)) {
		if c.losePower(c.hosts[i], r.Uint32()); turn >= noticed {
			continue
		}
		c.fence(c.hosts[i])
		c.publish()
		c.afterStep()
		if m := c.meta(); len(m.ISR) == 1 && m.Leader >= 0 && (c.minISR == 1 || !c.elr) {
			alone = c.hosts[m.Leader-1]
		}
		if c.writeAsLeader(r.IntN(3), r); r.IntN(3) > 0 {
			c.replicate()
		}
	}
	return alone
}

// awaitElection gives an election all that it needs but the time limit. It must not wait for a replica that cannot have more.
func (c *cluster) awaitElection(*host, uint32) {
	if c.meta().Leader >= 0 || c.comparison != allCompare {
		return
	}
	c.settle()
	c.describeLogs()
	time.Sleep(logelection.AnswerWait)
	c.settle()
	if m := c.meta(); m.Leader < 0 && c.isSteady() {
		intact, membersAway := c.countIntact(c.members), slices.ContainsFunc(c.members, c.isAway)
		// A replica may know that another has lost committed records, or may have gone away with the best log.
		disputed := c.absentAnswered() || slices.ContainsFunc(c.hosts, func(h *host) bool { return h.rolledBack })
		switch {
		case !slices.ContainsFunc(m.Replicas, func(id int32) bool { return !c.hosts[id-1].serves() }) && len(m.Replicas) > 1:
			waitsTooLong("all replicas have answered")
		case intact >= 2:
			waitsTooLong("two members are intact")
		case intact == 0 || disputed:
		case c.countIntact(m.Replicas) >= 2:
			waitsTooLong("a member and another replica are intact")
		case !membersAway && c.knowsMembers():
			waitsTooLong("a member is intact, and all members have answered")
		}
	}
}

// waitOut lets the time pass for which an election waits for a replica. Half-way, the controller may be replaced.
// A broker that was away may spend all that time on opening its log.
func (c *cluster) waitOut(_ *host, arg uint32) {
	if c.meta().Leader >= 0 {
		return
	}
	if away := slices.IndexFunc(c.meta().Replicas, c.isAway); away >= 0 && arg%3 == 1 {
		h := c.hosts[c.meta().Replicas[away]-1]
		c.start(h)
		h.opensLog = true
		defer func() { h.opensLog = false }()
	}
	c.describeLogs()
	c.afterStep()
	c.describeLogs()
	limited := c.comparison == allCompare && c.isSteady() && c.countIntact(c.members) > 0
	for half := range 2 {
		time.Sleep(electionWait / 2)
		c.describeLogs()
		if half == 0 && arg%2 == 1 {
			c.failOver()
			c.describeLogs()
		}
		c.afterStep()
	}
	if limited && c.isSteady() && c.meta().Leader < 0 {
		waitsTooLong("a member is intact, and the time limit has ended")
	}
}

func waitsTooLong(although string) {
	panic("LIVENESS: the partition has no leader, although " + although)
}

// isSteady reports whether each running broker is unfenced and has answered with its log, and each other one is fenced.
func (c *cluster) isSteady() bool {
	return !slices.ContainsFunc(c.meta().Replicas, func(id int32) bool {
		h, active := c.hosts[id-1], c.Image().Broker(id).Active()
		if h.process == nil {
			return active
		}
		a := c.answers[id]
		return !active || h.failing.Load() || h.cutAhead || !c.isCurrent(id, a, c.meta()) || (a.log != nil) != h.serves()
	})
}

func (c *cluster) isAway(id int32) bool { return c.hosts[id-1].process == nil }

// absentAnswered reports whether a broker has gone away after its answer, which may show that it has the best log.
func (c *cluster) absentAnswered() bool {
	return slices.ContainsFunc(c.meta().Replicas, func(id int32) bool { return c.isAway(id) && c.isCurrent(id, c.answers[id], c.meta()) })
}

// countIntact counts those of the brokers that run and whose logs have the fsync mark, and are not in doubt.
func (c *cluster) countIntact(ids []int32) (n int) {
	for _, id := range ids {
		if h := c.hosts[id-1]; h.serves() && h.process.partition().Log().FsyncMarked() && !h.inDoubt() {
			n++
		}
	}
	return n
}

// electBestLive is an operator's election after all brokers have answered.
func (c *cluster) electBestLive(arg uint32) {
	c.describeLogs()
	if c.afterStep(); c.meta().Leader >= 0 {
		return
	}
	req := &kmsg.ElectLeadersRequest{Version: 2, ElectionType: 1}
	if arg%2 == 0 {
		req.UnknownTags.Set(private.ForceTag, nil)
	}
	c.electByOperator(req)
}

func (c *cluster) electUnclean() {
	c.electByOperator(&kmsg.ElectLeadersRequest{Version: 2, ElectionType: 1})
}

func (c *cluster) electByOperator(req *kmsg.ElectLeadersRequest) {
	c.forced, c.forcing = true, true
	defer func() { c.forcing = false }()
	c.controller.ElectLeaders(ctx, req)
}

// giveUpAndCrash has an operator elect h while it is behind. The partition takes new records, and then all brokers crash and return.
// One of them may return with a copy of its disk from before that election.
func (c *cluster) giveUpAndCrash(h *host, arg uint32) {
	if !c.reckless {
		return
	}
	r := rand.New(rand.NewPCG(uint64(arg), 8))
	c.settle()
	c.fence(h)
	c.publish()
	c.writeAsLeader(2, r)
	c.replicate()
	for _, other := range c.hosts {
		if other.process != nil {
			other.process.logs.Maintain(ctx)
		}
		c.afterStep()
		if other != h {
			c.kill(other, 0)
			c.losePower(other, 0)
			c.fence(other)
		}
	}
	c.unfence(h)
	c.electBestLive(r.Uint32())
	c.publish()
	c.afterStep()
	follower := c.hosts[r.IntN(len(c.hosts))]
	c.catchUp(follower)
	c.afterStep()
	c.writeAsLeader(r.IntN(3), r)
	c.replicate()
	if c.rollsBack && r.IntN(2) == 0 {
		c.rollBack(follower, 0)
		c.afterStep()
	}
	c.cutAllPower(h, r.Uint32())
	c.describeLogs()
}

func (h *host) serves() bool {
	part := h.process.partition()
	return part != nil && part.CheckReplica(-1) == nil
}

// presentBatches reads the log if it can, and otherwise returns what it had at the last check.
func (h *host) presentBatches() []batch {
	if h.serves() && !h.powerIsGone() {
		return readBatches(h.process.partition().Log())
	}
	return h.batches
}
