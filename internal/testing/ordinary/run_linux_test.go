package ordinary

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/rig"
)

const (
	// leadIn is how long conditions and loads last before the first operation.
	leadIn = 2 * time.Second
	// leadOut is how long they last after the last one. Some guards act only after ten seconds.
	leadOut = 12 * time.Second
	// patience is how long a step may take. It is twice the 45 s for which a group waits for a member.
	patience = 90 * time.Second
)

// An order tells a sandbox what to run.
type order struct {
	Situation string
	// These are binaries.
	Nodes    string // under test in this run
	Previous string // from which an upgrade begins
	Tools    string // for commands
}

// A run plays one situation with one binary. Only the test's goroutine uses it, unless a method says otherwise.
type run struct {
	*rig.Rig
	situation
	t      *testing.T
	order  order
	random *rand.Rand

	network *rig.Network
	cluster []*node
	all     []*node // the cluster, and nodes that parts have started beside it
	// settings are lines for the file of each node.
	settings    []string
	diskBytes   int64
	memoryBytes int64
	millicores  int
	// remote is the host of the clients that use kcat.
	remote *rig.Host

	hasBacklog bool

	flows   []flow
	clients map[string]*rig.History // by name; those of flows and of loads
	proofs  []func()
	// available are the periods in which clients can expect service. The last one has no end yet.
	available      []period
	excused        excuse // by the current step
	excusedFromNow []guard.Guard
	judgedErrors   map[string]int // by client
	endsEarly      bool
	findings       []finding
}

type period struct{ began, ended time.Time }

// play runs in a sandbox.
func play(t *testing.T) {
	r := &run{
		Rig: rig.Enter(t), t: t, diskBytes: 2 << 30, excusedFromNow: ofAnySituation,
		clients: map[string]*rig.History{scraper: rig.NewHistory(0)}, judgedErrors: map[string]int{},
	}
	r.Receive(&r.order)
	var err error
	r.situation, err = parseSituation(r.order.Situation)
	r.Must(err)
	r.random = rand.New(rand.NewPCG(r.seed, 1))
	wasOverloaded := r.watchMachine()
	defer func() { r.Send(outcome{Findings: r.findings, EndedEarly: r.endsEarly, Overloaded: wasOverloaded()}) }()

	r.network = r.NewNetwork()
	r.remote = r.network.AddHost()
	for id := 1; id <= r.nodes; id++ {
		r.cluster = append(r.cluster, r.newNode(id))
	}
	r.eachPart("configure", func(p part) func(*run) { return p.configure })
	r.startCluster(r.cluster)
	r.awaitInSync()
	unevenRecords := r.writeUneven()
	r.startFranzGo()
	r.eachPart("prepare", func(p part) func(*run) { return p.prepare })
	r.awaitService()

	r.available = []period{{began: time.Now()}}
	r.startNewProducers()
	r.eachPart("begin", func(p part) func(*run) { return p.begin })
	r.hold(leadIn)
	r.eachPart("act", func(p part) func(*run) { return p.act })
	r.hold(leadOut)

	r.logf("the end")
	for _, prove := range slices.Backward(r.proofs) { // loads end before their conditions
		prove()
	}
	r.awaitInSync()
	r.awaitService()
	r.judgeClients()
	if r.order.Nodes == r.order.Tools { // a control that ended early here would excuse all errors and gaps
		r.judgeUneven(unevenRecords)
	}
	r.judgeGuards()
}

func (r *run) eachPart(stage string, function func(part) func(*run)) {
	for _, p := range r.parts() {
		if call := function(p); call != nil {
			r.logf("%s: %s", p.name, stage)
			call(r)
		}
	}
}

func (r *run) logf(format string, args ...any) {
	r.t.Helper()
	r.t.Log(time.Now().Format(time.StampMilli), fmt.Sprintf(format, args...))
}

// atEnd adds a function that ends a part, and proves that it took effect.
func (r *run) atEnd(prove func()) { r.proofs = append(r.proofs, prove) }

// note adds a finding, or adds to the amount of an earlier one.
func (r *run) note(f finding) {
	if i := slices.IndexFunc(r.findings, f.sameAs); i >= 0 {
		r.findings[i].Amount += f.Amount
		return
	}
	r.logf("%s", f)
	r.findings = append(r.findings, f)
}

// giveUp ends the run with a finding. That is a result, and no failure of the sandbox.
func (r *run) giveUp(f finding) {
	r.note(f)
	r.judgeGuards()
	r.endEarly()
}

// endEarly still judges the records that can be read, so that a known failure hides no loss.
func (r *run) endEarly() {
	r.endsEarly = true
	ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
	defer cancel()
	for _, f := range r.flows {
		if _, err := r.judgeStored(ctx, f); err != nil {
			r.logf("the records of %s are not judged: %v", f.Topic, err)
		}
	}
	r.t.SkipNow() // this ends only the child process; the suite still judges the findings that play sends
}

// hold lets a situation last.
func (r *run) hold(duration time.Duration) {
	rig.Sleep(r.Context(), duration)
	r.Must(r.Context().Err())
	if r.t.Failed() {
		r.t.FailNow()
	}
	for _, n := range r.all {
		if n.process != nil && n.process.Exited() {
			r.giveUp(finding{Kind: nodeExited, Subject: n.process.Wait().String(), Amount: 1, Detail: n.name()})
		}
	}
}

// await repeats a step until it succeeds. If that takes too long, the run ends with a finding.
func (r *run) await(what string, step func(context.Context) error) {
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	var cause error
	for nextLook := time.Now().Add(patience / 4); ; {
		began := time.Now()
		err := step(ctx)
		if err == nil {
			return
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		r.hold(min(100*time.Millisecond+2*time.Since(began), time.Second)) // a costly check must not become the load
		if ctx.Err() != nil {
			r.giveUp(finding{Kind: unfinished, Subject: what, Amount: 1, Detail: fmt.Sprintf("after %v: %v", patience, cause)})
		}
		if time.Now().After(nextLook) {
			nextLook = time.Now().Add(patience / 4)
			r.endIfGuardFires(what)
		}
	}
}

// endIfGuardFires spares the rest of a long wait, if a guard keeps firing that fails the run anyway.
func (r *run) endIfGuardFires(what string) {
	if r.judgeGuards() > 0 {
		r.logf("the run ends while it waits for this: %s", what)
		r.endEarly()
	}
}

// unless returns an error unless a condition holds.
func unless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// outage runs a step during which no broker could serve all clients. Their gaps count again from its end.
func (r *run) outage(step func()) {
	r.available[len(r.available)-1].ended = time.Now()
	step()
	r.available = append(r.available, period{began: time.Now()})
}

// background runs a function until the returned one is called, or the test ends.
func (r *run) background(work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(r.Context())
	var worker sync.WaitGroup
	worker.Go(func() { work(ctx) })
	stop = func() {
		cancel()
		worker.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}

// watchMachine notices if the machine stands still for half a second, which is the shortest symptom of any guard,
// or has no idle CPU time for a second, which can delay a ping beyond a leader's lease. The returned function ends that.
func (r *run) watchMachine() (wasOverloaded func() bool) {
	var overloaded bool
	stop := r.background(func(ctx context.Context) {
		const tick = 100 * time.Millisecond
		idleTime, lastIdle := "", time.Now()
		for last := time.Now(); rig.Sleep(ctx, tick); last = time.Now() {
			uptime, err := os.ReadFile("/proc/uptime")
			if err != nil {
				r.t.Error(err)
				return
			}
			if _, idle, _ := strings.Cut(string(uptime), " "); idle != idleTime {
				idleTime, lastIdle = idle, time.Now()
			}
			overloaded = overloaded || time.Since(last) > tick+500*time.Millisecond || time.Since(lastIdle) > time.Second
		}
	})
	return func() bool {
		stop()
		return overloaded
	}
}

// ignore returns nil for an error that only says that an earlier attempt has succeeded.
func ignore(err, done error) error {
	if errors.Is(err, done) {
		return nil
	}
	return err
}
