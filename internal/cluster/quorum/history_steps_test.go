package quorum

import (
	"cmp"
	"slices"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/metafiles"
)

// A stepKind acts on a host. arg makes its other choices.
type stepKind struct {
	name   string
	weight int
	run    func(c *cluster, h *host, arg uint32)
}

// commonWeight is the least weight of the kinds that every history has.
const commonWeight = 6

var stepKinds = []*stepKind{
	{"run", 12, (*cluster).runTicks},
	{"exchange", 12, func(c *cluster, _ *host, _ uint32) { c.exchange() }},
	{"receive", 10, (*cluster).receiveAll},
	{"reorder", 4, func(c *cluster, h *host, arg uint32) { c.deliverAny(h, arg, false) }},
	{"repeat", 3, func(c *cluster, h *host, arg uint32) { c.deliverAny(h, arg, true) }},
	{"drop", 3, (*cluster).drop},
	{"fetch hop", 4, func(c *cluster, h *host, _ uint32) { c.fetchHop(h) }},
	{"lose fetch", 1, (*cluster).loseFetch},
	{"wait", 2, func(c *cluster, _ *host, arg uint32) { c.sleep(time.Duration(arg%2000) * time.Millisecond) }},
	{"tick", 3, (*cluster).tickAlone},
	{"block", 2, (*cluster).block},
	{"isolate", 2, (*cluster).isolate},
	{"isolate leader", 2, onLeader((*cluster).isolate)},
	{"depose", 3, onLeader((*cluster).depose)},
	{"reconnect", 6, func(c *cluster, _ *host, _ uint32) { clear(c.blocked) }},

	{"write", 12, onLeader(func(c *cluster, h *host, arg uint32) { c.startWrite(h, arg) })},
	{"change voter", 5, onLeader((*cluster).changeVoter)},
	{"update voter", 1, onLeader((*cluster).updateVoter)},
	{"resign", 2, onLeader((*cluster).resign)},
	{"snapshot", 3, (*cluster).snapshot},
	{"snapshot leader", 4, onLeader((*cluster).snapshot)},
	{"hold replay", 1, (*cluster).holdReplay},

	{"kill", 1, (*cluster).kill},
	{"cut power", 2, (*cluster).cutPower},
	{"cut all power", 1, (*cluster).cutAllPower},
	{"cut power soon", 2, func(_ *cluster, h *host, arg uint32) { h.disk.fs.CrashAfter(1 + int(arg%12)) }},
	{"restart", 2, (*cluster).restart},
	{"start all", 6, func(c *cluster, _ *host, _ uint32) { c.startAll() }},
	{"wipe", 1, (*cluster).wipe},
	{"break disk", 1, (*cluster).breakDisk},
	{"fill disk", 1, (*cluster).fillDisk},
	{"repair", 3, (*cluster).repair},
}

// onLeader gives a step to the first host from the chosen one on that believes it leads.
func onLeader(run func(*cluster, *host, uint32)) func(*cluster, *host, uint32) {
	return func(c *cluster, h *host, arg uint32) {
		if leader := c.leaderFrom(h); leader != nil {
			run(c, leader, arg)
		}
	}
}

func (c *cluster) runTicks(_ *host, arg uint32) {
	for range 1 + arg%4 {
		c.runTick()
	}
}

func (c *cluster) receiveAll(h *host, _ uint32) {
	for _, r := range c.dueAt(h) {
		c.deliver(r, c.network.packet(r, 0, false))
	}
}

func (c *cluster) deliverAny(h *host, arg uint32, keep bool) {
	if due := c.dueAt(h); len(due) > 0 {
		r := due[int(arg>>16)%len(due)]
		c.deliver(r, c.network.packet(r, int(arg&0xffff)%c.network.waiting(r), keep))
	}
}

// drop loses the messages of one sender to h.
func (c *cluster) drop(h *host, arg uint32) {
	if due := c.dueAt(h); len(due) > 0 {
		c.network.clear(due[int(arg>>16)%len(due)])
	}
}

func (c *cluster) loseFetch(h *host, _ uint32) {
	if call := c.network.callOf(h.id); call != nil {
		c.network.setCall(h.id, nil)
		expectNoError(call.conn.Close())
	}
}

// tickAlone runs the raft clock of one node ahead of the others, by up to two election timeouts.
func (c *cluster) tickAlone(h *host, arg uint32) {
	for range 1 + arg%(2*electionTicks) {
		if p := h.process; p != nil {
			p.q.driveAndLog(func() error {
				p.q.raft.Tick()
				return nil
			})
			c.settle()
		}
	}
}

func (c *cluster) anyHost(arg uint32) *host { return c.hosts[int(arg>>16)%len(c.hosts)] }

func (c *cluster) block(h *host, arg uint32) { c.blocked[route{h.id, c.anyHost(arg).id}] = true }

func (c *cluster) isolate(h *host, _ uint32) {
	for _, other := range c.hosts {
		c.blocked[route{h.id, other.id}] = true
		c.blocked[route{other.id, h.id}] = true
	}
}

// depose leaves a leader alone with records that must be truncated, and lets the others begin an election.
func (c *cluster) depose(h *host, arg uint32) {
	c.isolate(h, 0)
	if arg%3 == 0 {
		c.changeVoter(h, arg)
	} else {
		c.startWrite(h, arg)
	}
	c.settle()
	for _, other := range c.hosts {
		if other != h && other.controller {
			c.tickAlone(other, 2*electionTicks-1)
		}
	}
	for range (arg >> 8) % 10 {
		c.exchange()
	}
}

func (c *cluster) snapshot(h *host, _ uint32) {
	if p := h.process; p != nil {
		expectDiskError(h, p.log.WriteSnapshot())
	}
}

// holdReplay lets a node's image fall behind its committed log, until the next repair.
func (c *cluster) holdReplay(h *host, _ uint32) {
	if p := h.process; p != nil {
		p.replayGate.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

// kill ends the process. The other nodes see its connections close.
func (c *cluster) kill(h *host, _ uint32) {
	if p := h.process; p != nil {
		c.end(h)
		p.disconnect()
		synctest.Wait()
	}
}

func (c *cluster) cutPower(h *host, arg uint32) {
	after := h.disk.fs.AfterCrash(uint64(arg))
	c.end(h)
	h.disk = newDisk(after)
}

func (c *cluster) cutAllPower(_ *host, arg uint32) {
	for _, h := range c.hosts {
		c.cutPower(h, arg+uint32(h.id))
	}
	c.startAll()
}

func (c *cluster) restart(h *host, arg uint32) {
	c.cutPower(h, arg)
	c.start(h)
}

func (c *cluster) startAll() {
	for _, h := range c.hosts {
		c.start(h)
	}
}

func (c *cluster) start(h *host) {
	if h.process != nil {
		return
	}
	if err := c.open(h); err != nil {
		expectDiskError(h, err)
		c.kill(h, 0)
	} else {
		c.checkVotesKept(h)
	}
	c.settle()
}

// wipe removes a node's metadata log, or replaces its disk. That takes longer than an election, and than any message.
func (c *cluster) wipe(h *host, arg uint32) {
	if !c.survivesAWipe() {
		return
	}
	c.kill(h, 0)
	for _, other := range c.hosts {
		c.network.clear(route{h.id, other.id})
	}
	for range 2 * electionTicks {
		c.runTick()
	}
	if !c.survivesAWipe() {
		return
	}
	h.wiped = new(h.disk.synced)
	h.disk = newDisk(vfs.NewMem())
	clear(h.votes)
	h.hasPartitions = arg%2 == 0
	if !h.hasPartitions {
		h.directory[1]++
	}
	c.start(h)
}

// survivesAWipe holds once in a history, if every controller has a log and knows of three voters, and no change of the voters is
// under way. The only other copy of such a change may be on the voter that it removes, which neither leads nor votes for a shorter log.
func (c *cluster) survivesAWipe() bool {
	for _, h := range c.hosts {
		complete := h.disk.synced.End() > 0 && len(c.votersOnDisk(h)) >= 3
		if h.wiped != nil || (h.controller && !complete) || slices.ContainsFunc(h.disk.visible.Batches, c.changesVoters) {
			return false
		}
	}
	return len(c.model.last().voters) >= 3
}

// changesVoters reports whether b has a voters record and is not committed.
func (c *cluster) changesVoters(b record.Batch) bool {
	voters, err := metafiles.VotersIn(b)
	expectNoError(err)
	return voters != nil && !c.model.has(b)
}

func (c *cluster) breakDisk(h *host, arg uint32) {
	ops := []string{"write", "sync", "sync", "syncdir", "read", "create", "rename", "truncate"}
	fault := diskFault{errno: syscall.EIO, op: ops[int(arg>>16)%len(ops)]}
	if fault.op != "read" { // two goroutines read, in any order
		fault.passes = int(arg % 3)
	}
	h.disk.setFault(fault)
}

func (c *cluster) fillDisk(h *host, arg uint32) {
	h.disk.setFault(diskFault{errno: syscall.ENOSPC, op: "write", passes: int(arg % 3)})
}

func (c *cluster) repair(h *host, _ uint32) {
	h.disk.setFault(diskFault{})
	h.disk.fs.CrashAfter(-1)
	if h.process != nil {
		h.process.resumeReplay()
	}
	c.settle()
}

// failure is why a process must stop, or nil.
func (p *process) failure() error { return cmp.Or(p.q.status.Load().Err, p.log.State().Load().Err) }
