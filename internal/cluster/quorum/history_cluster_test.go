package quorum

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
)

// healWithin bounds the time from the end of all faults until a write is on every node.
const healWithin = 30 * time.Second

// A cluster is the state of one history.
type cluster struct {
	settings
	hosts    []*host
	network  network
	blocked  map[route]bool // routes whose messages wait
	timeouts timeoutSource
	model    model
	writes   int
	trace    *strings.Builder // may be nil
}

// A timeoutSource replaces crypto/rand, from which raft draws its election timeouts. Between two calls of next it
// gives every reader the same number, so the order of the readers does not matter.
type timeoutSource struct{ state atomic.Uint32 }

func (s *timeoutSource) next() { s.state.Store(s.state.Load()*1664525 + 1013904223) }

func (s *timeoutSource) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte((s.state.Load() >> 16) % electionTicks)
	}
	return len(p), nil
}

func newCluster(s settings, trace *strings.Builder) *cluster {
	c := &cluster{settings: s, trace: trace, blocked: map[route]bool{}}
	c.network.inFlight, c.network.calls = map[route][]packet{}, map[int32]*call{}
	for i := range s.voters + 2 {
		h := &host{id: int32(i + 1), directory: kmeta.UUID{byte(i + 1), 1}, controller: i <= s.voters}
		h.disk, h.votes = newDisk(vfs.NewMem()), map[Epoch]int32{}
		c.hosts = append(c.hosts, h)
	}
	c.model = newModel(c.firstVoters())
	return c
}

func (c *cluster) create() {
	if c.formatted {
		for _, h := range c.hosts[:c.voters] {
			c.format(h)
		}
	}
	c.startAll()
	if c.elected {
		c.quietly("first election", func() { c.runUntil("a write commits", c.writeCommits()) })
	}
}

func (c *cluster) close() {
	for _, h := range c.hosts {
		c.end(h)
	}
}

func (c *cluster) take(s step) {
	c.printf("%v\n", s)
	c.timeouts.state.Store(s.arg)
	c.sleep(time.Nanosecond) // so that the timers of different steps fire at different instants
	s.kind.run(c, c.hosts[s.node], s.arg)
	c.settle()
	c.printf("    = %v\n", c)
}

// heal ends all faults. A write must then commit, and reach every image.
func (c *cluster) heal() {
	c.quietly("heal", func() {
		clear(c.blocked)
		for _, h := range c.hosts {
			c.repair(h, 0)
		}
		c.runUntil("a write commits", c.writeCommits())
		c.runUntil("all nodes have replayed the committed log", c.allReplayed)
	})
}

// writeCommits returns a condition that asks each new leader for a write, until one is acknowledged.
func (c *cluster) writeCommits() func() bool {
	var attempt *operation
	return func() bool {
		if attempt != nil && attempt.ended.Load() {
			if attempt.err == nil {
				return true
			}
			attempt = nil
		}
		if leader := c.leaderFrom(c.hosts[0]); attempt == nil && leader != nil {
			attempt = c.startWrite(leader, 0)
		}
		return false
	}
}

func (c *cluster) allReplayed() bool {
	for _, h := range c.hosts {
		if h.process == nil || h.process.log.State().Load().End != c.model.end() {
			return false
		}
	}
	return true
}

func (c *cluster) runUntil(what string, done func() bool) {
	for began := time.Now(); !done(); {
		if time.Since(began) > healWithin {
			panic(fmt.Sprintf("LIVENESS: timed out waiting until %s: %v", what, c))
		}
		c.runTick()
		c.startAll() // a node may stop long after its disk failed
	}
}

// runTick lets one tick pass, with a working network where it is not blocked.
func (c *cluster) runTick() {
	c.sleep(fetchTimeout / electionTicks)
	for range 6 {
		if !c.exchange() {
			break
		}
	}
	for _, h := range c.hosts {
		c.fetchHop(h)
		c.fetchHop(h)
	}
}

func (c *cluster) sleep(d time.Duration) {
	time.Sleep(d)
	c.settle()
}

// exchange delivers the messages that are in flight, and reports whether there were any.
func (c *cluster) exchange() bool {
	var due []route
	for _, to := range c.hosts {
		due = append(due, c.dueAt(to)...)
	}
	for _, r := range due {
		c.deliver(r, c.network.packet(r, 0, false))
	}
	return len(due) > 0
}

// dueAt returns the route of each message that can reach a host.
func (c *cluster) dueAt(to *host) (due []route) {
	for _, from := range c.hosts {
		if r := (route{from.id, to.id}); !c.blocked[r] {
			for range c.network.waiting(r) {
				due = append(due, r)
			}
		}
	}
	return due
}

func (c *cluster) deliver(r route, p packet) {
	receiver := c.hosts[r.to-1].process
	if receiver == nil {
		return
	}
	c.printf("    %d>%d %v\n", r.from, r.to, p)
	// The inbox would run it on another goroutine, where a failed invariant could not be caught.
	m, err := receiver.q.decodeForSelf(p.body)
	expectNoError(err)
	if m != nil {
		receiver.q.noteAnswer(m)
		if err := receiver.q.deliver(p.sender.connected, m); err != nil {
			c.printf("    refused: %v\n", err)
		}
	}
	c.settle()
}

// fetchHop moves a host's Fetch or FetchSnapshot: the request arrives, or the response does.
func (c *cluster) fetchHop(h *host) {
	call := c.network.callOf(h.id)
	if call == nil {
		return
	}
	r := call.conn.route
	server := c.hosts[r.to-1].process
	switch {
	case call.resp != nil && !c.blocked[route{r.to, r.from}]:
		c.printf("    %d>%d %s response\n", r.to, r.from, kmsg.NameForKey(call.req.Key()))
		c.network.setCall(h.id, nil)
		call.conn.respond(call.correlation, call.resp)
	case call.resp == nil && !c.blocked[r] && server != nil:
		call.resp = server.serve(call.req)
	default:
		c.loseFetch(h, 0)
	}
	c.settle()
}

func (p *process) serve(req kmsg.Request) kmsg.Response {
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		fetch.MaxWaitMillis = 0
		return p.q.Fetch(context.Background(), fetch)
	}
	part := req.(*kmsg.FetchSnapshotRequest)
	part.MaxBytes = 300 // so that a transfer has several parts
	return p.q.FetchSnapshot(context.Background(), part)
}

// settle waits until all goroutines are blocked, stops the nodes whose disks have failed, and checks the cluster.
func (c *cluster) settle() {
	synctest.Wait()
	for _, h := range c.hosts {
		switch p := h.process; {
		case h.disk.lostPower():
			c.printf("    %d loses power\n", h.id)
			c.cutPower(h, c.timeouts.state.Load())
		case p != nil && p.failure() != nil:
			expectDiskError(h, p.failure())
			c.printf("    %d stops after a disk error\n", h.id)
			c.kill(h, 0)
		}
	}
	c.check()
	c.timeouts.next()
}

// leaderFrom returns the first host from h on that believes it is the active leader, or nil.
func (c *cluster) leaderFrom(h *host) *host {
	for i := range c.hosts {
		next := c.hosts[(int(h.id)-1+i)%len(c.hosts)]
		if next.process != nil && next.process.q.status.Load().Active {
			return next
		}
	}
	return nil
}

func (c *cluster) printf(format string, args ...any) {
	if c.trace != nil {
		fmt.Fprintf(c.trace, format, args...)
	}
}

// quietly traces only the outcome of work that has many events.
func (c *cluster) quietly(title string, work func()) {
	c.printf("%s\n", title)
	trace := c.trace
	c.trace = nil
	work()
	c.trace = trace
	c.printf("    = %v\n", c)
}

func (c *cluster) String() string {
	text := fmt.Sprint("committed ", c.model.end())
	for _, h := range c.hosts {
		text += " | " + h.String()
	}
	return text
}

func (p packet) String() string {
	m, err := decodeMessage(p.body)
	if err != nil {
		return err.Error()
	}
	if m.kind != kindRaft {
		return []string{"", "Greeting", "Position", "LostLog", "NeedSnapshot", "Superseded"}[m.kind]
	}
	r := m.raft
	text := fmt.Sprintf("%v e%d at %d+%d hw %d", r.GetType(), r.GetTerm(), r.GetIndex(), len(r.Entries), r.GetCommit())
	if r.GetReject() {
		text += " rejected"
	}
	return text
}
