package replica_test

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
)

// The promise of the election: if a replica still has an acknowledged record, the partition keeps it, or the election records which
// offsets it may have lost. That holds through any number of faults, also in a reckless history. An election with such a loss begins
// a new history of the partition, and the promise holds for the records of that one.

// A promise is the model's part for elections.
type promise struct {
	// committedIn has each batch that was committed, with the earliest leader epoch in which a broker counted it so.
	committedIn map[batch]metadata.Epoch
	// released are those of them for which the promise has ended.
	released map[batch]bool
	// The present history has the batches of the leader epochs from historyFrom on, and those that elected logs had.
	historyFrom metadata.Epoch
	inherited   map[batch]bool
	// givenUp has the committed batches that an election with a recorded loss has dropped, with its leader epoch.
	givenUp map[batch]metadata.Epoch
	// members is the last ISR, as the model sees it.
	members []int32

	// lossIn is the leader epoch of the last election with a recorded loss, until that is withdrawn. lossIsReal means that it dropped
	// a promised batch.
	lossIn     metadata.Epoch
	lossIsReal bool

	forcing         bool // an operator's election is being decided
	leaderlessSince time.Time
	sent            map[string]answer // by the request's body
	answers         map[int32]answer  // as they arrived at the present controller

	// excused means that an exception has dropped a record unnoticed. Replicas that still have it then vouch for two histories.
	// It lasts until the partition is healthy again.
	excused bool
	tally   map[string]bool
}

// What a history has met. The exceptions are those of docs/decisions/0054.
const (
	metComparison      = "an election by logs"
	metUnclean         = "an election with a recorded loss"
	metComparisonAfter = "an election by logs after one with a recorded loss"
	metMajority        = "an election by logs without a member of the last ISR"
	metOneMember       = "an election by logs with one intact member, another replica, and a member away"
	metWithdrawal      = "a possible loss that was withdrawn"
	metCleaning        = "a cleaning that removed records"
	metFlippedEpoch    = "a batch with an impossible leader epoch"
	metRollback        = "an election by logs with a rolled-back disk"

	exceptDeposedLeader  = "exception: no member has the record, and a deposed leader's log conflicts with it"
	exceptRolledBack     = "exception: the only intact member was rolled back"
	exceptRolledBackLoss = "exception: a loss is withdrawn on the word of a rolled-back disk"
	exceptRepeatedLoss   = "exception: a loss is recorded again, because a high watermark has outlived its given-up log"
	exceptMovedAway      = "exception: a reassignment dropped a replica after the faults exceeded min.insync.replicas"

	exceptEndInGap            = "exception: followers reach a leader whose log ends in a gap only with its next record, as in Kafka"
	exceptReturnedTransaction = "exception: a crash under Kafka's rules has brought back deleted records, but not their open transaction"
)

func (c *cluster) inHistory(b batch) bool { return b.epoch >= c.historyFrom || c.inherited[b] }

// notePromise is called whenever a broker counts a batch as committed.
func (c *cluster) notePromise(b batch, part *replica.Partition) {
	_, epoch := part.Leader()
	if !c.inHistory(b) || epoch < c.historyFrom {
		return
	}
	if earlier, known := c.committedIn[b]; !known || epoch < earlier {
		c.committedIn[b] = epoch
	}
	c.commit(b)
}

func (c *cluster) isPromised(b batch) bool {
	_, committed := c.committedIn[b]
	return committed && b.last >= c.deletedTo && !c.released[b] && !c.excused
}

// checkTruncation compares the batches of a log with those that it had at the last check. A replica that still follows an earlier
// leader than the one that committed a batch has not acknowledged that batch, and may drop it.
func (c *cluster) checkTruncation(h *host, before []batch) {
	if c.comparison != allCompare {
		return
	}
	_, epoch := h.process.partition().Leader()
	for _, b := range before {
		if c.isPromised(b) && epoch >= c.committedIn[b] && !slices.Contains(h.batches, b) {
			violated("controller I9: broker %d has truncated the acknowledged offset %d", h.id, b.first)
		}
		// The cleaner removes batches too.
		if since, lost := c.givenUp[b]; lost && epoch >= since && b.first >= h.start && !c.cleans && !slices.Contains(h.batches, b) {
			c.checkSetAside(h, b)
		}
	}
}

// checkFsyncMark checks what an election relies on: a member with the mark has all committed records.
func (c *cluster) checkFsyncMark(h *host) {
	if !h.serves() || !h.process.partition().Log().FsyncMarked() {
		return
	}
	if !c.flushes {
		violated("replica I18: broker %d has the fsync mark on a topic without fsync", h.id)
	}
	if h.rolledBack || h.inDoubt() || c.comparison != allCompare || !slices.Contains(c.meta().LastISR().Members, h.id) {
		return
	}
	for b := range c.committedIn {
		if c.isPromised(b) && !slices.Contains(h.batches, b) {
			violated("replica I18: broker %d is in the last ISR, has the fsync mark, and lacks a committed record", h.id)
		}
	}
}

// noteMembers follows a decision of the controller. The controller must remember exactly these members.
func (c *cluster) noteMembers(was, now *metadata.Partition) {
	began := now.LastISR().Unclean.Epoch != was.LastISR().Unclean.Epoch
	commits := !c.elr || len(now.ISR) >= min(c.minISR, len(now.Replicas))
	switch {
	case now.Leader < 0:
	case commits || began || c.changingMinISR:
		c.members = now.ISR
	default:
		c.members = slices.Concat(c.members, now.ISR)
	}
	c.members = slices.DeleteFunc(slices.Clone(now.Replicas), func(id int32) bool { return !slices.Contains(c.members, id) })
	slices.Sort(c.members)
	if got := slices.Sorted(slices.Values(now.LastISR().Members)); !slices.Equal(got, c.members) {
		violated("controller I11: the last ISR is %v, and should be %v", got, c.members)
	}
}

// noteElection looks at a decision of the controller that changed the leader epoch.
func (c *cluster) noteElection(was, now *metadata.Partition) {
	if now.Leader < 0 {
		if was.Leader >= 0 {
			c.leaderlessSince = time.Now()
		}
		return
	}
	unclean := now.LastISR().Unclean
	recordsLoss := unclean.Epoch == now.LeaderEpoch
	completeInISR := slices.Contains(was.ISR, now.Leader) && now.LeaderRecoveryState == 0
	clean := !recordsLoss && (completeInISR || slices.Contains(was.ELR, now.Leader))
	clean = clean && (len(now.Replicas) > 1 || !c.hosts[now.Leader-1].erased) // an only replica reports its own loss
	if clean || now.Leader == was.Leader || (was.Leader >= 0 && !recordsLoss) {
		return
	}
	elected := c.hosts[now.Leader-1].presentBatches()
	withoutComparison := recordsLoss && unclean.End == metadata.UnknownOffset // Kafka's unclean election
	if a, answered := c.answerOf(now.Leader, was); answered && c.comparison == allCompare && !withoutComparison {
		elected = a.batches
	}
	for _, b := range elected {
		c.inherited[b] = true
	}
	if c.comparison == allCompare && len(now.Replicas) > 1 {
		c.checkWait(was, now)
		c.checkKept(was, now, elected)
	}
	if recordsLoss || len(now.Replicas) == 1 {
		c.beginHistory(now, elected)
	}
}

// answerOf returns how a broker has described its log in the election that was open under meta.
func (c *cluster) answerOf(id int32, meta *metadata.Partition) (answer, bool) {
	a := c.answers[id]
	return a, a.log != nil && c.isCurrent(id, a, meta)
}

// checkWait checks an election that goes without a replica.
func (c *cluster) checkWait(was, now *metadata.Partition) {
	c.tally[metComparison] = true
	c.tally[metComparisonAfter] = c.tally[metComparisonAfter] || c.tally[metUnclean]
	var witnesses []answer
	var live int
	var missing, memberMissing, starting, memberStarting bool
	for _, id := range now.Replicas {
		a, described := c.answerOf(id, was)
		member, b := slices.Contains(c.members, id), c.Image().Broker(id)
		silent := !c.isCurrent(id, a, was)
		if described && b.Active() {
			if live++; member && ((a.log.Fsynced && !a.log.Lost) || a.log.Unused) {
				witnesses = append(witnesses, a)
			}
		}
		starts := silent && c.Contact(b) == liveness.Alive && !b.InControlledShutdown
		awaitedAsMember := silent && (member || !c.knowsMembers())
		missing, memberMissing = missing || !described, memberMissing || awaitedAsMember
		starting, memberStarting = starting || starts, memberStarting || (starts && b.Fenced && awaitedAsMember)
		c.tally[metRollback] = c.tally[metRollback] || (described && a.rolledBack)
	}
	reliable := len(witnesses) == 1 && witnesses[0].log.Fsynced && !witnesses[0].log.InDoubt && !c.shownRolledBack(was, witnesses[0])
	switch {
	case c.forcing, !missing, reliable && !memberMissing:
	case len(witnesses) >= 2:
		c.tally[metMajority] = c.tally[metMajority] || memberMissing
	case reliable && live >= 2 && !memberStarting:
		c.tally[metOneMember] = true
	case time.Since(c.leaderlessSince) < electionWait:
		violated("logelection I2: broker %d is elected before enough replicas have answered", now.Leader)
	case starting:
		violated("logelection I4: the time limit ends while a replica is starting")
	case len(witnesses) == 0:
		c.checkKafkaWouldElect(was)
	}
}

// shownRolledBack reports whether an answer has a record of the present history below its high watermark, and beyond a member's log.
func (c *cluster) shownRolledBack(was *metadata.Partition, member answer) bool {
	return slices.ContainsFunc(was.Replicas, func(id int32) bool {
		a, described := c.answerOf(id, was)
		return described && slices.ContainsFunc(a.batches, func(b batch) bool {
			ofPresentHistory := c.isPromised(b) && b.epoch >= max(was.LastISR().Unclean.Epoch, member.log.LastEpoch())
			return ofPresentHistory && b.last >= member.log.End && b.last < a.log.HighWatermark
		})
	})
}

// knowsMembers is false where replicas have left the last ISR although nothing could be committed without them.
func (c *cluster) knowsMembers() bool {
	return c.elr || len(c.members) >= min(c.minISR, len(c.meta().Replicas))
}

// checkKafkaWouldElect checks the end of the time limit without an intact member. The last leader must have answered without a loss.
func (c *cluster) checkKafkaWouldElect(was *metadata.Partition) {
	last := slices.Concat(was.ISR, was.LastKnownELR, was.LastISR().Members)
	if len(was.ELR) > 0 || len(was.ISR) > 1 || len(last) == 0 {
		violated("logelection I4: a leader is elected without a replica that is known to be complete")
	}
	if a, answered := c.answerOf(last[0], was); !answered || a.log.Lost {
		violated("logelection I4: a leader is elected without the replica that Kafka would wait for")
	}
}

// checkKept checks each promised batch that the elected log lacks and another replica has.
func (c *cluster) checkKept(was, now *metadata.Partition, elected []batch) {
	unclean := now.LastISR().Unclean
	recordsLoss := unclean.Epoch == now.LeaderEpoch
	if recordsLoss {
		c.checkRecordedLoss(was, unclean, elected)
	}
	for _, id := range now.Replicas {
		h := c.hosts[id-1]
		a, compared := c.answerOf(id, was)
		held := a.batches
		if !compared && (h.damaged || h.unseen) {
			continue // what it has is not known
		} else if !compared {
			held = h.batches
		}
		// Kafka's unclean election does not compare, and no election takes the log of a broker that is not live.
		compared = compared && (!recordsLoss || (unclean.End != metadata.UnknownOffset && c.Image().Broker(id).Active()))
		for _, b := range held {
			switch {
			case !c.isPromised(b) || slices.Contains(elected, b):
			case !compared && recordsLoss && b.last >= unclean.LostFrom:
			case c.reliesOnRollback(was, b):
				c.excuse(exceptRolledBack)
			case compared && c.lostToDeposedLeader(was, b, elected):
				c.excuse(exceptDeposedLeader)
			case compared:
				violated("logelection I1: broker %d is elected without the committed offset %d of broker %d", now.Leader, b.first, id)
			default:
				violated("logelection I5: the election drops offset %d of broker %d, and records %+v", b.first, id, unclean)
			}
		}
	}
	// A member vouches for the log that wins, so no other replica need have a record that is lost.
	for b := range c.committedIn {
		reports := func(l metadata.StoredLoss) bool { return l.Epoch == now.LeaderEpoch && l.From <= b.first }
		switch {
		case !c.isPromised(b) || slices.Contains(elected, b) || recordsLoss:
		case c.reliesOnRollback(was, b):
			c.excuse(exceptRolledBack)
		case c.mayLose && slices.ContainsFunc(c.Image().Losses(), reports): // the faults have destroyed every copy
			c.released[b] = true
		}
	}
}

// checkRecordedLoss checks that the metadata has the loss of an election, and that a certain one is real and new.
func (c *cluster) checkRecordedLoss(was *metadata.Partition, u metadata.UncleanElection, elected []batch) {
	c.tally[metUnclean] = true
	stored := func(l metadata.StoredLoss) bool {
		return l.Epoch == u.Epoch && l.From == u.LostFrom && l.To == u.LostTo
	}
	if !slices.ContainsFunc(c.Image().Losses(), stored) {
		violated("controller I13: the loss of the election %+v is not stored", u)
	}
	c.lossIn, c.lossIsReal = u.Epoch, false
	for b := range c.committedIn {
		c.lossIsReal = c.lossIsReal || (c.isPromised(b) && !slices.Contains(elected, b))
	}
	if u.LostTo > c.everCommittedTo {
		violated("logelection I5: the offsets up to %d are said to be lost, and only %d were ever committed", u.LostTo, c.everCommittedTo)
	}
	if u.LostTo < 0 || c.cleans || c.excused { // the model lacks some committed batches
		return
	}
	for b := range c.committedIn {
		if b.last >= u.LostFrom && !slices.Contains(elected, b) {
			return
		}
	}
	storedBesideLostLog := func(id int32) bool {
		a, described := c.answerOf(id, was)
		return described && a.log.CommittedTo == u.LostTo
	}
	if slices.ContainsFunc(was.Replicas, storedBesideLostLog) {
		c.tally[exceptRepeatedLoss] = true
		return
	}
	violated("logelection I5: the offsets %d to %d are said to be lost, and the present history has committed none", u.LostFrom, u.LostTo-1)
}

// checkWithdrawal checks that the loss of an election stays stored if it is real.
func (c *cluster) checkWithdrawal() {
	if c.lossIn == 0 || slices.ContainsFunc(c.Image().Losses(), func(l metadata.StoredLoss) bool { return l.Epoch == c.lossIn }) {
		return
	}
	switch {
	case !c.lossIsReal:
		c.tally[metWithdrawal] = true
	case slices.ContainsFunc(c.hosts, func(h *host) bool { return h.rolledBack }):
		c.tally[exceptRolledBackLoss] = true
	default:
		violated("controller I13: the loss of the election in epoch %d is withdrawn, and records were lost", c.lossIn)
	}
	c.lossIn = 0
}

// reliesOnRollback reports whether a member has answered from a rolled-back disk, and no two other members have b.
func (c *cluster) reliesOnRollback(was *metadata.Partition, b batch) bool {
	rolledBack, holders := false, 0
	for _, id := range c.members {
		if a, answered := c.answerOf(id, was); answered && a.rolledBack {
			rolledBack = true
		} else if answered && slices.Contains(a.batches, b) {
			holders++
		}
	}
	return rolledBack && holders == 0
}

// lostToDeposedLeader reports whether no member has b, and the elected log ends with a batch of a leader that was deposed before b was
// committed. The same answers can come from a history in which that leader's batch was the committed one.
func (c *cluster) lostToDeposedLeader(was *metadata.Partition, b batch, elected []batch) bool {
	for _, id := range c.members {
		if a, answered := c.answerOf(id, was); answered && slices.Contains(a.batches, b) {
			return false
		}
	}
	if len(elected) == 0 {
		return false
	}
	rival := elected[len(elected)-1].epoch
	return b.epoch < rival && rival < c.committedIn[b]
}

func (c *cluster) excuse(exception string) {
	c.tally[exception], c.excused, c.mayLose = true, true, true
}

// beginHistory ends the promise for the batches that an elected log lacks. Unless an operator has asked for that, the time limit has ended
// for a log in doubt, or the faults have exceeded min.insync.replicas, the check of the committed offsets goes on, and fails for them.
func (c *cluster) beginHistory(now *metadata.Partition, elected []batch) {
	c.historyFrom, c.inherited = now.LeaderEpoch, map[batch]bool{}
	for _, b := range elected {
		c.inherited[b] = true
	}
	if c.givenUp == nil {
		c.givenUp = map[batch]metadata.Epoch{}
	}
	for b := range c.committedIn {
		if !c.inherited[b] {
			if c.isPromised(b) && len(now.Replicas) > 1 {
				c.givenUp[b] = now.LeaderEpoch
			}
			delete(c.committedIn, b)
		}
	}
	leader := c.hosts[now.Leader-1]
	if waitedInDoubt := leader.inDoubt() && time.Since(c.leaderlessSince) >= electionWait; !c.forcing && !waitedInDoubt {
		return
	}
	c.mayLose = c.mayLose || !leader.serves() || leader.powerIsGone() || leader.process.partition().Log().SafeEnd() < leader.end
	dropped := func(b batch) bool { return b != (batch{}) && b.last >= c.deletedTo && !c.inherited[b] }
	if first := slices.IndexFunc(c.committed, dropped); first >= 0 {
		c.committed = c.committed[:first]
	}
	c.committed = c.committed[:min(len(c.committed), int(leader.end))]
	c.suspectOutsideISR(now)
}

// suspectOutsideISR is called when the controller has ceased to count any replica outside the ISR as complete.
func (c *cluster) suspectOutsideISR(m *metadata.Partition) {
	for _, h := range c.hosts {
		h.suspect = h.suspect || (slices.Contains(m.Replicas, h.id) && !slices.Contains(m.ISR, h.id))
	}
}

// forgetMovedAway ends the promise for the batches of a replica that a reassignment drops, where a fault may have left no other copy.
func (c *cluster) forgetMovedAway(h *host) {
	if !c.mayLose {
		return
	}
	for _, b := range h.batches {
		elsewhere := func(id int32) bool {
			other := c.hosts[id-1]
			return slices.Contains(c.meta().ISR, id) && !other.damaged && !other.unseen && slices.Contains(other.batches, b)
		}
		if c.isPromised(b) && !slices.ContainsFunc(c.meta().Replicas, elsewhere) {
			c.released[b], c.tally[exceptMovedAway] = true, true
		}
	}
}

// isHealthy reports whether every replica is in sync, has the leader's log and the newest metadata, and has no fault.
func (c *cluster) isHealthy() bool {
	m := c.meta()
	if m.Leader < 0 || len(m.ISR) < len(m.Replicas) {
		return false
	}
	faulty := func(id int32) bool {
		h := c.hosts[id-1]
		return h.suspect || h.failing.Load() || h.cutAhead || !h.serves() || h.process.applied < len(c.records)
	}
	if slices.ContainsFunc(m.Replicas, faulty) {
		return false
	}
	leader := c.hosts[m.Leader-1].process.partition().Log()
	return !slices.ContainsFunc(m.Replicas, func(id int32) bool {
		part, end := c.hosts[id-1].process.partition(), leader.EndOffset()
		sameEnd := part.Log().EndOffset() == end && part.Log().Epochs().At(end-1) == leader.Epochs().At(end-1)
		return !sameEnd || part.HighWatermark() != end
	})
}

// endExemptions checks all promises again once the faults that exceeded them are over.
func (c *cluster) endExemptions() {
	if !c.mayLose || !c.isHealthy() {
		return
	}
	m := c.meta()
	leader := c.hosts[m.Leader-1]
	c.mayLose, c.excused, c.committed = false, false, nil
	limits, _ := m.Limits()
	c.deletedTo = limits.Start
	for _, id := range m.Replicas {
		c.deletedTo = max(c.deletedTo, c.hosts[id-1].start)
	}
	c.historyFrom, c.inherited = m.LeaderEpoch, map[batch]bool{}
	for _, b := range leader.batches {
		c.inherited[b] = true
	}
	for b := range c.committedIn {
		if !c.inherited[b] {
			delete(c.committedIn, b)
		}
	}
}
