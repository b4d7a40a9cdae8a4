package replica_test

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/bestlog"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/replica"
)

// The promise of the election: if a replica that returns still has an acknowledged record, the partition keeps it. It holds through
// any number of faults, also in a reckless history. So the check is that no replica ever truncates such a record.

const electionWait = 5 * time.Minute

// A promise is the model's part for elections.
type promise struct {
	// committedIn has each batch that was committed, with the earliest leader epoch in which a broker counted it so.
	committedIn map[batch]metadata.Epoch
	// released are those of them for which the promise has ended.
	released map[batch]bool
	// outvoted means that an election has dropped one by the exception of lostToDeposedLeader.
	outvoted bool
	// waived means that an operator or the end of the wait has elected without a replica that might have had more.
	waived          bool
	leaderlessSince time.Time
	answers         map[int32]answer // as they arrived at the controller
}

type answer struct {
	brokerEpoch int64
	leaderEpoch metadata.Epoch
}

// A comparisonMode says which processes describe their logs. Without all of them the controller elects as Kafka's does.
type comparisonMode uint8

const (
	allCompare comparisonMode = iota
	noneCompare
	someCompare // as during an upgrade
)

func (c *cluster) processCompares() bool {
	return c.comparison == allCompare || (c.comparison == someCompare && c.counter%4 > 0)
}

func (c *cluster) sendLogReport(_ context.Context, report *bestlog.Report) error {
	if h, log := c.hosts[report.Broker-1], report.Answers[0].Log; log != nil {
		c.noteStatedEnd(h, log.End)
	}
	body, err := json.Marshal(bestlog.Request{Report: report})
	must(err)
	_, err = c.pool.send(nil, &private.Message{APIKey: private.ElectionKey, Body: body})
	return err
}

func (c *cluster) deliverLogReport(body []byte) {
	var req bestlog.Request
	must(json.Unmarshal(body, &req))
	r := req.Report
	if a := r.Answers[0]; a.Log != nil && c.isCurrent(r.Broker, answer{r.BrokerEpoch, a.LeaderEpoch}, c.meta()) {
		c.answers[r.Broker] = answer{r.BrokerEpoch, a.LeaderEpoch}
	}
	_, err := c.controller.HandleElection(ctx, body)
	must(err)
}

func (c *cluster) isCurrent(broker int32, a answer, meta *metadata.Partition) bool {
	b := c.Image().Broker(broker)
	return b != nil && a == answer{b.Epoch, meta.LeaderEpoch}
}

// describeLogs has each running broker learn the metadata and describe its log.
func (c *cluster) describeLogs() {
	c.publish()
	for _, h := range c.hosts {
		if p := h.process; p != nil {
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

// waitOut lets the time pass for which an election waits for a replica.
func (c *cluster) waitOut(*host, uint32) {
	if c.meta().Leader < 0 {
		c.describeLogs()
		c.afterStep()
		time.Sleep(electionWait)
		c.describeLogs()
	}
}

// electBestLive is an operator's election after all brokers have answered. It must keep what any live replica has.
func (c *cluster) electBestLive() {
	c.describeLogs()
	if c.afterStep(); c.meta().Leader >= 0 {
		return
	}
	meta, waived := c.meta(), c.waived
	live := slices.DeleteFunc(slices.Clone(meta.Replicas), func(id int32) bool {
		return !c.Image().Broker(id).Active() || !c.hosts[id-1].serves()
	})
	c.electUnclean()
	if leader := c.meta().Leader; slices.Contains(live, leader) && !waived && c.comparison == allCompare {
		for _, id := range live {
			c.checkKeeps(c.hosts[leader-1], c.hosts[id-1], "an unclean election")
		}
	}
}

func (h *host) serves() bool {
	part := h.process.partition()
	return part != nil && part.CheckReplica(-1) == nil
}

// notePromise is called whenever a broker counts a batch as committed.
func (c *cluster) notePromise(b batch, part *replica.Partition) {
	_, epoch := part.Leader()
	if earlier, known := c.committedIn[b]; !known || epoch < earlier {
		c.committedIn[b] = epoch
	}
}

func (c *cluster) wasCommitted(b batch) bool {
	_, committed := c.committedIn[b]
	return committed && b.last >= c.deletedTo
}

func (c *cluster) isPromised(b batch) bool { return c.wasCommitted(b) && !c.released[b] }

// lostToDeposedLeader is the exception of docs/design/durability.md: the elected log ends with a batch of a leader that was elected
// after all of holder was written, and deposed before holder's batch b was committed. Decision 0054 says why no comparison can avoid that.
func (c *cluster) lostToDeposedLeader(b batch, holder, elected []batch) bool {
	if len(elected) == 0 {
		return false
	}
	rival := elected[len(elected)-1].epoch
	return holder[len(holder)-1].epoch < rival && rival < c.committedIn[b]
}

// checkKeeps checks that a leader has each batch of another replica that is promised, or that is below its high watermark.
func (c *cluster) checkKeeps(leader, other *host, election string) {
	if !leader.serves() || !other.serves() {
		return
	}
	kept, part := readBatches(leader.process.partition().Log()), other.process.partition()
	held := readBatches(part.Log())
	for _, b := range held {
		knownCommitted := b.last >= c.deletedTo && b.last < part.HighWatermark()
		switch {
		case slices.Contains(kept, b):
		case !knownCommitted && !c.isPromised(b):
		case !knownCommitted && c.lostToDeposedLeader(b, held, kept):
			c.released[b], c.outvoted = true, true
		default:
			violated("bestlog I1: %s chose broker %d, which lacks the committed offset %d of broker %d", election, leader.id, b.first, other.id)
		}
	}
}

// checkTruncation compares the batches of a log with those that it had at the last check. A replica that still follows an earlier
// leader than the one that committed a batch has not acknowledged that batch, and may drop it.
func (c *cluster) checkTruncation(h *host, before []batch) {
	if c.waived || c.comparison != allCompare {
		return
	}
	_, epoch := h.process.partition().Leader()
	for _, b := range before {
		if c.isPromised(b) && epoch >= c.committedIn[b] && !slices.Contains(h.batches, b) {
			violated("controller I9: broker %d has truncated the acknowledged offset %d", h.id, b.first)
		}
	}
}

// noteElection looks at a decision of the controller that changed the leader epoch.
func (c *cluster) noteElection(was, now *metadata.Partition) {
	if now.Leader < 0 {
		c.leaderlessSince = time.Now()
		return
	}
	leader := c.hosts[now.Leader-1]
	clean := slices.Contains(was.ELR, leader.id) || (slices.Contains(was.ISR, leader.id) && now.LeaderRecoveryState == 0)
	if was.Leader >= 0 || clean || len(now.Replicas) == 1 {
		return
	}
	if c.waived || c.comparison != allCompare {
		return
	}
	c.checkKeepsLastLeader(leader, was)
	waitEnded := time.Since(c.leaderlessSince) >= electionWait
	for _, id := range now.Replicas {
		answered := c.isCurrent(id, c.answers[id], was)
		switch {
		case answered && (c.Image().Broker(id).Active() || !waitEnded):
			c.checkKeeps(leader, c.hosts[id-1], "the comparison")
		case answered: // it has gone away since
			c.waived = true
		case !waitEnded:
			violated("bestlog I2: broker %d is elected before broker %d has answered", leader.id, id)
		default:
			c.checkKafkaWouldElect(was)
			c.waived = true
		}
	}
}

// checkKeepsLastLeader checks that a comparison keeps each committed batch that Kafka's election would keep.
func (c *cluster) checkKeepsLastLeader(leader *host, was *metadata.Partition) {
	ids := slices.Concat(was.ISR, was.LastKnownELR)
	if len(ids) != 1 || !c.isCurrent(ids[0], c.answers[ids[0]], was) {
		return
	}
	last := c.hosts[ids[0]-1]
	if !leader.serves() || !last.serves() {
		return
	}
	kept := readBatches(leader.process.partition().Log())
	for _, b := range readBatches(last.process.partition().Log()) {
		if c.wasCommitted(b) && !slices.Contains(kept, b) {
			violated("bestlog I1: broker %d is elected without the committed offset %d of the last leader", leader.id, b.first)
		}
	}
}

// checkKafkaWouldElect checks an election that goes without a replica. The last leader must have answered, and not have lost its log.
func (c *cluster) checkKafkaWouldElect(was *metadata.Partition) {
	last := slices.Concat(was.ISR, was.LastKnownELR)
	if len(was.ELR) > 0 || len(last) != 1 || !c.isCurrent(last[0], c.answers[last[0]], was) {
		violated("bestlog I2: a leader is elected without the replica that Kafka would wait for")
	}
	if h := c.hosts[last[0]-1]; h.erased && h.serves() && h.process.partition().Log().LossMarked() {
		violated("bestlog I2: a leader is elected although the last one has lost flushed records, and a replica is away")
	}
}

// forgetMovedAway ends the promise for the batches of a replica that a reassignment drops, where a fault may have left no other copy.
func (c *cluster) forgetMovedAway(h *host) {
	if !c.mayLose {
		return
	}
	for _, b := range h.batches {
		c.released[b] = true
	}
}
