package replica_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A stepKind is something that can happen in a history, to broker h if it concerns one. arg makes its other choices.
type stepKind struct {
	name   string
	weight int
	run    func(c *cluster, h *host, arg uint32)
}

// commonWeight is the weight from which no history goes without a kind of step.
const commonWeight = 6

// running skips a step unless the broker runs.
func running(run func(c *cluster, p *process, arg uint32)) func(*cluster, *host, uint32) {
	return func(c *cluster, h *host, arg uint32) {
		if h.process != nil {
			run(c, h.process, arg)
		}
	}
}

var stepKinds = []*stepKind{
	{"produce", 12, (*cluster).produce},
	{"fetch", 10, running(func(c *cluster, p *process, _ uint32) { c.round(p, p.fetchLoop()) })},
	{"catch up", 8, func(c *cluster, h *host, _ uint32) { c.catchUp(h) }},
	{"publish", 6, func(c *cluster, _ *host, _ uint32) { c.publish() }},
	{"start", 6, func(c *cluster, h *host, _ uint32) { c.start(h); c.unfence(h) }},
	{"depose", 6, (*cluster).depose},
	{"settle", 2, func(c *cluster, _ *host, _ uint32) { c.settle() }},
	{"apply", 4, func(c *cluster, h *host, arg uint32) { c.apply(h, 1+int(arg%4)) }},
	{"fetch hop", 5, running(func(c *cluster, p *process, _ uint32) { c.hop(p, p.fetchLoop()) })},
	{"isr hop", 4, running(func(c *cluster, p *process, _ uint32) { c.hop(p, changingISR) })},
	{"change isr", 3, running(func(c *cluster, p *process, _ uint32) { c.round(p, changingISR) })},
	{"report", 2, running(func(c *cluster, p *process, _ uint32) { p.replicas.StepChecks(); c.round(p, reporting) })},
	{"any hop", 3, running(func(c *cluster, p *process, arg uint32) {
		if loop := int(arg % loopCount); p.loops[loop] != nil || loop == reporting {
			c.hop(p, loop)
		}
	})},
	{"lose", 3, running(func(c *cluster, p *process, arg uint32) {
		for i := range loopCount {
			if loop := (int(arg%loopCount) + i) % loopCount; p.loops[loop] != nil {
				c.lose(p, loop)
				return
			}
		}
	})},
	{"deliver late", 3, func(c *cluster, _ *host, arg uint32) {
		if n := len(c.delayed); n > 0 {
			c.deliver(c.delayed[int(arg)%n])
		}
	}},
	{"outrun isr change", 2, (*cluster).outrunISRChange},
	{"outrun fetch", 1, (*cluster).outrunFetch},
	{"outrun by restart", 1, (*cluster).outrunByRestart},
	{"collapse", 1, (*cluster).collapse},
	{"diverge", 1, (*cluster).diverge},
	{"lose last leader", 1, (*cluster).loseLastLeader},
	{"join unseen", 1, (*cluster).joinUnseen},
	{"lag", 3, (*cluster).lag},
	{"fence", 2, func(c *cluster, h *host, _ uint32) { c.fence(h) }},
	{"register", 1, func(c *cluster, h *host, _ uint32) { c.start(h) }},
	{"elect preferred", 2, func(c *cluster, _ *host, _ uint32) { c.elect(0) }},
	{"elect unclean", 1, func(c *cluster, _ *host, arg uint32) {
		switch {
		case !c.reckless || c.meta().Leader >= 0:
		case arg%4 == 0:
			c.electUnclean()
		default:
			c.electBestLive(arg >> 2)
		}
	}},
	{"describe logs", 3, func(c *cluster, _ *host, _ uint32) { c.describeLogs() }},
	{"describe hop", 2, running(func(c *cluster, p *process, _ uint32) { c.hop(p, describing) })},
	{"wait out", 1, (*cluster).waitOut},
	{"replace controller", 1, func(c *cluster, _ *host, _ uint32) { c.failOver() }},
	{"cut all power", 2, (*cluster).cutAllPower},
	{"blackout", 1, (*cluster).blackout},
	{"reassign", 1, (*cluster).reassign},
	{"move off and back", 1, (*cluster).moveOffAndBack},
	{"operate", 2, (*cluster).operate},
	{"balance", 2, (*cluster).balance},
	{"delete records", 1, (*cluster).deleteRecords},
	{"maintain", 2, running(func(_ *cluster, p *process, _ uint32) { time.Sleep(200 * time.Millisecond); p.logs.Maintain(ctx) })},
	{"stop", 1, (*cluster).stop},
	{"kill", 1, (*cluster).kill},
	{"cut power", 2, (*cluster).losePower},
	{"cut power soon", 1, (*cluster).cutPowerSoon},
	{"toggle io errors", 1, func(c *cluster, h *host, _ uint32) {
		h.failing.Store(h.process != nil && !h.failing.Load() && c.risk(h, !c.flushes))
	}},
	{"toggle slow journal", 2, (*cluster).toggleSlowJournal},
	{"replace disk", 1, (*cluster).replaceDisk},
	{"remove log", 1, (*cluster).removeLog},
	{"damage last write", 2, (*cluster).damageLastWrite},
	{"cut log", 1, (*cluster).cutLog},
	{"await election", 2, (*cluster).awaitElection},
	{"return without", 1, (*cluster).returnWithout},
	{"give up and crash", 1, (*cluster).giveUpAndCrash},
	{"toggle late pings", 1, func(_ *cluster, h *host, _ uint32) { h.pingsLate = !h.pingsLate }},
	{"miss deletion", 1, (*cluster).missDeletion},
	{"clean", 3, (*cluster).cleanLog},
	{"change min isr", 1, (*cluster).changeMinISR},
	{"roll back", 1, (*cluster).rollBack},
	{"roll back in outage", 1, (*cluster).rollBackInOutage},
	{"flip epoch", 1, (*cluster).flipEpoch},
	{"change rules", 0, (*cluster).changeRules},
}

func (c *cluster) kill(h *host, _ uint32) {
	if h.process != nil && c.risk(h, false) {
		c.end(h, false)
	}
}

// losePower hits a stopped broker only if the topic is durable. A killed process has left its writes in the page cache.
func (c *cluster) losePower(h *host, arg uint32) {
	if (h.process != nil || c.flushes) && c.risk(h, !c.flushes) {
		c.cutPower(h, arg)
	}
}

func (c *cluster) cutPowerSoon(h *host, arg uint32) {
	if h.process != nil && c.risk(h, !c.flushes) {
		h.disk.CrashAfter(1 + int(arg%8))
		h.cutAhead = true
	}
}

func (c *cluster) replaceDisk(h *host, _ uint32) {
	if c.risk(h, true) {
		c.end(h, false)
		c.format(h)
		h.cutAhead, h.earlierDisk, h.rolledBack = false, nil, false
		h.erase(nil, 0)
	}
}

func (c *cluster) removeLog(h *host, arg uint32) {
	if !h.cutAhead && c.risk(h, true) {
		c.end(h, arg%2 == 0)
		must(h.disk.RemoveAll("data/t-0"))
		must(h.disk.SyncDir("data"))
		h.erase(nil, 0)
	}
}

// cutLog stops a broker cleanly and damages its last batch, which is committed. The broker may then be restarted once.
func (c *cluster) cutLog(h *host, arg uint32) {
	part := h.process.partition()
	if part == nil || part.CheckReplica(-1) != nil || h.suspect || len(h.batches) == 0 || part.HighWatermark() != h.end {
		return
	}
	segments, last := part.Log().Segments(), h.batches[len(h.batches)-1]
	active := segments[len(segments)-1]
	if active.Bytes == 0 || last.first < h.start || last.last+1 != h.end || !c.risk(h, true) {
		return
	}
	c.end(h, true)
	f, err := h.disk.OpenFile(fmt.Sprintf("data/t-0/%020d.log", active.BaseOffset), os.O_RDWR, 0)
	must(err)
	must(errors.Join(f.Truncate(active.Bytes-1), f.Sync(), f.Close()))
	h.erase(h.batches[:len(h.batches)-1], last.first)
	if arg%2 == 0 {
		c.start(h)
		c.unfence(h)
		c.publish()
		c.stop(h, 0)
	}
}

// leaderNear returns h if it believes that it leads, or else the next broker that does.
func (c *cluster) leaderNear(h *host) *process {
	for i := range c.hosts {
		p := c.hosts[(int(h.id)-1+i)%len(c.hosts)].process
		if part := p.partition(); part != nil && p.listening && part.CheckLeader(-1) == nil {
			return p
		}
	}
	return nil
}

// produce appends a plain, idempotent or transactional batch, or a transaction marker.
func (c *cluster) produce(h *host, arg uint32) {
	p := c.leaderNear(h)
	if p == nil {
		return
	}
	part := p.partition()
	c.counter++
	b, o, now := record.NewBuilder(), storage.AppendOptions{}, time.Now().UnixMilli()
	kind, producerID, acks := arg%8, int64(arg>>3%2), []int16{-1, 1}[arg>>4%2]
	if c.cleans {
		kind = min(kind, 5) // the cleaner would also remove aborted records and markers
	}
	if kind >= 5 {
		if kind >= 6 {
			b.Attributes, producerID = record.AttrTransactional, producerID+2
		}
		b.ProducerID, b.ProducerEpoch, b.BaseSequence = producerID, 0, 0
		if known, ok := part.Log().Producers().Get(producerID); ok {
			b.BaseSequence = known.LastSequence + 1
		}
	}
	var key []byte
	if c.compacted {
		key = []byte("k")
	}
	for i := range 1 + arg>>5%3 {
		if c.cleans && kind < 2 {
			key = []byte(supersededKey)
		} else if c.cleans {
			key = fmt.Appendf(nil, "%d.%d", c.counter, i)
		}
		value := fmt.Appendf(nil, "%04d%s", c.counter, seeds.NthPayload(int(c.counter), c.payloadBytesMax))
		b.Add(record.Record{Timestamp: now, Key: key, Value: value})
	}
	batch, err := b.Batch(nil)
	must(err)
	if kind == 7 {
		batch, o.Origin = record.AppendEndTxnMarker(nil, producerID, 0, arg>>8%2 == 0, c.counter, now), storage.FromCoordinator
	}
	_, err = part.Append(batch, acks, o)
	synctest.Wait() // for the journal, unless it is slow
	if err == nil && isModelled(batch) {
		c.waiting = append(c.waiting, write{p, part, summarize(batch), c.checks + int(arg>>12%2*(arg>>13%40))})
	}
}

// catchUp has a broker learn the newest metadata and fetch until it is up to date, and its leader act on that.
func (c *cluster) catchUp(h *host) {
	c.start(h)
	c.unfence(h)
	c.apply(h, len(c.records))
	var leader *process
	if id := c.meta().Leader; id > 0 {
		c.apply(c.hosts[id-1], len(c.records))
		leader = c.hosts[id-1].process
	}
	if slices.Contains(c.meta().LastISR().Unheard, h.id) {
		c.round(h.process, h.process.fetchLoop()) // too early, so it must not truncate
		c.round(h.process, describing)
	}
	for range 3 {
		c.round(h.process, h.process.fetchLoop())
		if c.afterStep(); h.process == nil {
			return
		}
		c.copyIfOutdated(h)
	}
	if leader != nil && !leader.ended {
		c.round(leader, changingISR)
	}
}

// depose fences the leader, which may or may not be back at once. Some of the brokers learn of it.
func (c *cluster) depose(_ *host, arg uint32) {
	id := c.meta().Leader
	if id < 0 {
		return
	}
	if c.fence(c.hosts[id-1]); arg%2 == 0 {
		c.unfence(c.hosts[id-1])
	}
	for i, h := range c.hosts {
		if arg>>(1+2*i)%4 > 0 {
			c.apply(h, len(c.records))
		}
	}
}

// outrunISRChange has h leave the ISR and ask to return. The leader's request for that is delayed, and the cluster moves on
// in some of the ways that make it outdated. It may then arrive.
func (c *cluster) outrunISRChange(h *host, arg uint32) {
	c.fence(h)
	c.unfence(h)
	c.publish()
	leader := c.leaderNear(h)
	if h.process == nil || leader == nil {
		return
	}
	// Each part is a step of its own, after which a process may have ended.
	parts := []func(){
		func() { c.round(h.process, h.process.fetchLoop()) },
		func() { c.hop(leader, changingISR) },
		func() { c.lose(leader, changingISR) },
		func() { c.fence(h) },
		func() { c.round(leader, changingISR) },
		func() { c.produce(h, 0) },
		func() {
			for _, other := range c.hosts {
				if other != h {
					c.catchUp(other)
				}
			}
		},
		func() { c.unfence(h) },
		func() {
			if n := len(c.delayed); n > 0 {
				c.deliver(c.delayed[n-1])
			}
		},
	}
	for i, part := range parts {
		if c.afterStep(); h.process == nil || leader.ended {
			return
		}
		if skip := arg>>(3*i)%8 == 0; !skip {
			part()
		}
	}
}

// outrunFetch delays a fetch of h, whose log then fails and comes back without its active segment's records. The broker keeps
// running, so the fetch has a valid broker epoch when it arrives.
func (c *cluster) outrunFetch(h *host, arg uint32) {
	c.settle()
	p, leader := h.process, c.leaderNear(h)
	if leader == nil || leader == p || c.meta().Leader != leader.id || !c.mayRemount(h) {
		return
	}
	loop := p.fetchLoop()
	if c.hop(p, loop); p.loops[loop] == nil {
		return
	}
	late := &call{to: leader, req: p.loops[loop].call.req}
	c.lose(p, loop)
	c.remount(h)
	for range arg % 3 {
		c.round(p, p.fetchLoop())
		c.round(p, reporting)
		c.publish()
	}
	c.deliver(late)
	c.round(leader, changingISR)
	if c.afterStep(); !c.mayLose && h.process != nil && slices.Contains(c.meta().ISR, h.id) && c.firstMissing(h) >= 0 {
		violated("replica I15: broker %d joins the ISR by a fetch from before its log lost offset %d", h.id, c.firstMissing(h))
	}
}

// remount fails the log of a running broker, and brings it back without the records of its active segment.
func (c *cluster) remount(h *host) {
	c.remountDuring(h, func(p *process) {
		c.finish(p, reporting)
		p.replicas.StepChecks()
		c.round(p, reporting)
		c.publish()
	})
}

// remountDuring is remount, where the cluster does nothing but meanwhile.
func (c *cluster) remountDuring(h *host, meanwhile func(*process)) {
	p, log := h.process, h.process.partition().Log()
	segments := log.Segments()
	active := segments[len(segments)-1]
	log.Fail(syscall.EIO)
	h.durableModel = durableModel{}
	f, err := h.disk.OpenFile(fmt.Sprintf("data/t-0/%020d.log", active.BaseOffset), os.O_RDWR, 0)
	must(err)
	must(errors.Join(f.Truncate(0), f.Close()))
	for range 5 {
		meanwhile(p)
		time.Sleep(200 * time.Millisecond)
		p.logs.Maintain(ctx)
	}
}

// joinUnseen has h join the ISR and lose records before it learns that it has joined. It may be elected before it can report the loss.
func (c *cluster) joinUnseen(h *host, arg uint32) {
	c.settle()
	c.fence(h)
	c.unfence(h)
	c.publish()
	p, leader := h.process, c.leaderNear(h)
	if p == nil || leader == nil || leader == p {
		return
	}
	c.round(p, p.fetchLoop())
	c.round(leader, changingISR)
	if c.afterStep(); leader.ended || !c.mayRemount(h) {
		return
	}
	if c.remountDuring(h, func(*process) {}); arg%2 == 0 {
		c.fence(c.hosts[leader.id-1])
		c.publish()
	}
}

// mayRemount reports whether a power cut of h's volume could take all records of its active segment, and whether that may hit h.
func (c *cluster) mayRemount(h *host) bool {
	part := h.process.partition()
	if part == nil || part.CheckReplica(-1) != nil || h.suspect {
		return false
	}
	segments := part.Log().Segments()
	base := segments[len(segments)-1].BaseOffset
	return base >= h.start && part.Log().RecoveryPoint() <= base && c.risk(h, true)
}

// lag lets replica.lag.time.max.ms pass, in which only h fetches.
func (c *cluster) lag(h *host, arg uint32) {
	time.Sleep(lagMax + time.Second)
	if h.process != nil {
		c.round(h.process, h.process.fetchLoop())
	}
	if p := c.leaderNear(h); p != nil {
		if p.replicas.StepChecks(); arg%2 == 0 {
			c.round(p, changingISR)
		}
	}
}

func (c *cluster) stop(h *host, arg uint32) {
	if h.process == nil {
		return
	}
	if controlled := arg%2 == 0; controlled {
		c.heartbeat(h, kmsg.BrokerHeartbeatRequest{WantFence: true})
		c.apply(h, len(c.records))
	}
	c.end(h, true)
}

func (c *cluster) elect(kind int8) {
	c.controller.ElectLeaders(ctx, &kmsg.ElectLeadersRequest{Version: 2, ElectionType: kind})
}

// reassign moves the partition to random brokers, or cancels that.
func (c *cluster) reassign(_ *host, arg uint32) {
	var target []int32
	if arg%4 > 0 {
		for _, i := range rand.New(rand.NewPCG(uint64(arg), 2)).Perm(c.brokers)[:c.replicas] {
			target = append(target, int32(i+1))
		}
	}
	c.reassignTo(target)
}

// moveOffAndBack takes the replica from h and returns it, before any broker learns of that. A running h may then apply both as one delta.
func (c *cluster) moveOffAndBack(h *host, _ uint32) {
	if replicas := c.meta().Replicas; len(replicas) > 1 && slices.Contains(replicas, h.id) {
		c.reassignTo(slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return id == h.id }))
		c.reassignTo(replicas)
	}
}

func (c *cluster) reassignTo(target []int32) {
	c.reassigning = true
	defer func() { c.reassigning = false }()
	c.controller.AlterPartitionReassignments(ctx, &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: target}}},
	}})
}

// settle gives every loop of every running broker a round.
func (c *cluster) settle() {
	for _, h := range c.hosts {
		c.unfence(h)
	}
	for _, loop := range []int{reporting, describing, fetching, changingISR} {
		c.publish()
		for _, h := range c.hosts {
			switch p := h.process; {
			case p == nil:
			case loop == fetching:
				c.finish(p, fetching)
				c.finish(p, fetchingToo)
				c.round(p, fetching)
				c.copyIfOutdated(h)
			default:
				p.replicas.StepChecks()
				c.round(p, loop)
			}
		}
		c.afterStep()
	}
}

// heldBack reports whether a replica has reason to stay unelectable, and does.
func (c *cluster) heldBack(id int32) bool {
	h := c.hosts[id-1]
	part := h.process.partition()
	// A replica cannot tell whether the records that it lost above its high watermark were committed.
	otherHasMore := slices.ContainsFunc(c.meta().Replicas, func(other int32) bool { return c.hosts[other-1].end > h.end })
	knowsLoss := part != nil && part.Log() != nil && part.Log().LossMarked() && (c.firstMissing(h) >= 0 || otherHasMore)
	offline := !slices.Contains(c.Image().Broker(id).Directories, c.meta().Directory(id))
	return (h.suspect || c.forced) && (h.erased || h.end == h.start || knowsLoss) && offline
}

// healRounds bounds how often each loop may run until the partition is fully replicated. A small fetch takes one batch.
const healRounds = 150

// heal ends all faults. The partition must then get a leader, commit a write, and have equal replicas.
func (c *cluster) heal(trace *strings.Builder) {
	c.unregisterKafka()
	for _, h := range c.hosts {
		h.slowJournal.Store(false)
		if h.failing.Store(false); h.cutAhead {
			c.cutPower(h, 0)
		}
		c.start(h)
	}
	written := false
	for round := range healRounds {
		c.settle()
		if c.Image().Balancing() {
			c.balance(nil, 1)
			for _, h := range c.hosts {
				c.start(h)
			}
		}
		if trace != nil && round < 6 {
			fmt.Fprintf(trace, "%-30s  %v\n", "heal", c)
		}
		m := c.meta()
		if len(m.ISR) == len(m.Replicas) && m.Leader > 0 && !c.operating() {
			if written && c.converged() {
				return
			}
			if !written {
				c.publish()
				before := len(c.waiting)
				c.produce(c.hosts[m.Leader-1], 2)
				written = len(c.waiting) > before
			}
		}
		if round == healRounds/2 && m.Leader > 0 && c.hosts[m.Leader-1].endsInGap() {
			const acksOne = 1<<4 | 2
			c.tally[exceptEndInGap] = true
			c.produce(c.hosts[m.Leader-1], acksOne)
		}
		needsOperator := m.Leader < 0 && round > 8 && !c.Image().ComparesLogs(m.Replicas)
		known := slices.Concat(m.ISR, m.ELR, m.LastKnownELR) // none after a change of min.insync.replicas, as in Kafka
		if needsOperator && (len(known) == 0 || slices.ContainsFunc(known, c.heldBack)) {
			c.electUnclean() // the operator has to decide (I9)
		}
		if round > 2 {
			time.Sleep(time.Second << min(round-3, 10))
			for _, h := range c.hosts {
				h.process.logs.Maintain(ctx)
			}
			c.afterStep()
		}
	}
	panic(fmt.Sprintf("LIVENESS: the partition is not fully replicated after the faults have ended: %v", c))
}
