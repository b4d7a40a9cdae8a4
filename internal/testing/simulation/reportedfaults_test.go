package simulation

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A lastingFault is a fault of one node, with the truth about it.
type lastingFault struct {
	name   string
	victim int32
	repair func()
	// shown reports whether a status has the fault, and fired whether it has had an effect on the victim.
	shown func(admin.Status) bool
	fired func() bool

	stopped, silent bool // its process has ended; it does not answer
	sickDisk        bool
	// The victim takes no writes to any topic, or cannot store metadata.
	stopsWrites, stopsMetadata bool
}

// A faultMaker injects a fault into a node other than spared.
type faultMaker func(r reportedCluster, spared int32) lastingFault

func TestLastingFaultsAreReportedUntilTheirRepair(t *testing.T) {
	// There are no bounds, because each history has every fault and checks that it has fired.
	forEachReportedCluster(t, seeds.Plan{Default: 2, CI: 6, Long: 20}, nil, func(r reportedCluster) {
		makers := []faultMaker{killNode, pauseNode, stopNode, hangDisk, slowDownDisk, exceedQuota}
		if *clockSteps {
			makers = append(makers, setClockWrong)
		}
		for _, inject := range append(makers, starveFollower, refuseOnePartition) {
			r.expectUntilRepair(inject(r, -1))
		}
		// A follower's lag can only be the first of two faults, because it takes a write and a controller to show.
		firsts := append(makers, starveFollower)
		for range 3 {
			first := firsts[r.random.IntN(len(firsts))](r, -1)
			if first.name == followerLags || r.random.IntN(2) == 0 {
				r.expectShown(first)
			}
			r.expectUntilRepair(first, makers[r.random.IntN(len(makers))](r, first.victim))
		}
	})
}

// victim prefers the active controller and a leader.
func (r reportedCluster) victim(spared int32) int32 {
	for {
		anyNode := r.ids()[r.random.IntN(len(r.hosts))]
		if id := []int32{r.controller(), r.leader(r.topics[0]), anyNode}[r.random.IntN(3)]; id > 0 && id != spared {
			return id
		}
	}
}

// outage is the fault of a node that does not answer.
func (r reportedCluster) outage(name string, id int32, stopped bool, repair func()) lastingFault {
	return lastingFault{
		name: name, victim: id, repair: repair, stopped: stopped, silent: true, stopsWrites: true, stopsMetadata: true,
		fired: func() bool { return (r.node(id) == nil) == stopped },
		shown: func(s admin.Status) bool {
			switch {
			case slices.Contains(r.brokers, id):
				return names(findings.Broker, id)(s)
			case s.Outdated != "": // only the active controller knows whether a voter follows it
				return s.Health.Level != health.OK
			}
			return names(findings.Quorum, id)(s)
		},
	}
}

func killNode(r reportedCluster, spared int32) lastingFault {
	id := r.victim(spared)
	r.kill(id)
	return r.outage("a killed node", id, true, func() {})
}

func stopNode(r reportedCluster, spared int32) lastingFault {
	id := r.victim(spared)
	r.stop(id)
	return r.outage("a stopped node", id, true, func() {})
}

func pauseNode(r reportedCluster, spared int32) lastingFault {
	id := r.victim(spared)
	return r.outage("a paused node", id, false, r.net.freeze(id))
}

// namesDisk reports whether a status has a finding about the directory of a node.
func namesDisk(kind findings.Kind, node int32, text string) func(admin.Status) bool {
	return func(s admin.Status) bool {
		return s.Health.Level != health.OK && slices.ContainsFunc(s.Findings, func(f admin.Finding) bool {
			return f.Kind == kind && f.Node != nil && *f.Node == node && f.Directory == "data" && strings.Contains(f.Text, text)
		})
	}
}

func (r reportedCluster) delayDisk(name string, id int32, latency time.Duration) lastingFault {
	before := r.hosts[id].delayed.Load()
	return lastingFault{
		name: name, victim: id, repair: r.slowDown(latency, id), sickDisk: true,
		fired: func() bool { return r.hosts[id].delayed.Load() > before },
	}
}

func hangDisk(r reportedCluster, spared int32) lastingFault {
	f := r.delayDisk("a hung disk", r.victim(spared), hung)
	f.shown, f.stopsWrites, f.stopsMetadata = namesDisk(findings.DiskUnavailable, f.victim, "is stalled"), true, true
	return f
}

func slowDownDisk(r reportedCluster, spared int32) lastingFault {
	latency := []time.Duration{1500 * time.Millisecond, 3 * time.Second}[r.random.IntN(2)]
	f := r.delayDisk("a slow disk", r.victim(spared), latency)
	f.shown = namesDisk(findings.DiskSlow, f.victim, "is slow")
	return f
}

// refuseWrites fails the writes to the files whose path has a part.
func (r reportedCluster) refuseWrites(name string, id int32, errno syscall.Errno, part string) lastingFault {
	var repaired, refused atomic.Bool
	r.failEvery(id, errno, func(op, file string) bool {
		refuses := !repaired.Load() && op == "write" && strings.Contains(file, part)
		if refuses {
			refused.Store(true)
		}
		return refuses
	})
	return lastingFault{name: name, victim: id, repair: func() { repaired.Store(true) }, fired: refused.Load, sickDisk: true}
}

func exceedQuota(r reportedCluster, spared int32) lastingFault {
	f := r.refuseWrites("an exceeded quota", r.victim(spared), syscall.EDQUOT, "/")
	f.shown, f.stopsWrites = namesDisk(findings.DiskUnavailable, f.victim, "refuses writes"), true
	return f
}

func refuseOnePartition(r reportedCluster, _ int32) lastingFault {
	id := r.leader(r.topics[0])
	f := r.refuseWrites("a partition without space", id, syscall.ENOSPC, "/"+r.topics[0]+"-0/")
	if _, err := r.produce(id, r.topics[0], plain, "x"); err == nil {
		r.t.Fatal("a full disk took a write")
	}
	// The leader gives up its replica, and takes it back soon. So the brokers may be asked after that, and are then right to show nothing.
	r.awaitReport(id, reportWithin, f.name, func(s admin.Status) bool {
		return names(findings.DiskUnavailable, id)(s) || names(findings.Partitions, id)(s)
	})
	f.shown = func(admin.Status) bool { return true }
	return f
}

const followerLags = "a follower that is behind"

func starveFollower(r reportedCluster, _ int32) lastingFault {
	p := r.partition(r.topics[0])
	id := p.Replicas[slices.IndexFunc(p.Replicas, func(id int32) bool { return id != p.Leader })]
	feed := r.net.hold(func(p packet) bool { return p.key == kmsg.Fetch && p.response && p.port == brokerPort && p.to == id })
	offset, err := r.produce(p.Leader, r.topics[0], acksOne, "x")
	r.must(err)
	return lastingFault{
		name: followerLags, victim: id, repair: feed,
		fired: func() bool { return int64(r.replica(id, r.topics[0]).Log().EndOffset()) <= offset },
		shown: func(s admin.Status) bool {
			// An offline partition is reported with the leader that it waits for.
			return names(findings.Partitions, id)(s) || s.Health.Partitions.Offline > 0
		},
	}
}

func setClockWrong(r reportedCluster, spared int32) lastingFault {
	id := r.victim(spared)
	(&schedule{cluster: r.cluster}).stepClock(id)
	return lastingFault{
		name: "a wrong clock", victim: id, repair: func() { r.hosts[id].clockOffset.Store(0) }, shown: names(findings.Clock, id),
		fired: func() bool { now := time.Now(); return now != now.Round(0) },
	}
}

func (r reportedCluster) expectUntilRepair(faults ...lastingFault) {
	r.expectShown(faults...)
	for _, f := range faults {
		f.repair()
	}
	r.heal()
	r.expectHealthy()
}

// expectShown asks every broker that answers, also those with a sick disk.
func (r reportedCluster) expectShown(faults ...lastingFault) {
	var all []string
	for _, f := range faults {
		all = append(all, fmt.Sprintf("%s (node %d)", f.name, f.victim))
	}
	what := strings.Join(all, " and ")
	r.log.Info("SIMULATION: " + what)
	asked := r.brokersBut(victims(faults, func(f lastingFault) bool { return f.silent })...)
	for _, id := range asked {
		r.awaitReport(id, reportWithin, what, func(s admin.Status) bool {
			r.checkBlame(id, s, faults)
			return !slices.ContainsFunc(faults, func(f lastingFault) bool { return !f.shown(s) }) && r.promisesHold(s, faults)
		})
	}
	if id := r.controller(); slices.Contains(asked, id) {
		r.awaitReport(id, reportWithin, "in its metrics what it survives with "+what, func(s admin.Status) bool {
			metrics := string(r.get(id, "/metrics"))
			has := func(of string, failures int) bool {
				return strings.Contains(metrics, fmt.Sprintf("quire_survivable_failures{of=%q} %d\n", of, failures))
			}
			agrees := has("quorum", s.Survives.Quorum) && has("writes", s.Survives.Writes.Failures)
			return agrees || r.controller() != id || s.Health.Behind
		})
	}
	for _, f := range faults {
		if !f.fired() {
			r.t.Fatalf("%s had no effect on node %d", f.name, f.victim)
		}
	}
}

func victims(faults []lastingFault, such func(lastingFault) bool) (ids []int32) {
	for _, f := range faults {
		if such(f) {
			ids = append(ids, f.victim)
		}
	}
	return ids
}

// checkBlame fails if a status calls a node down that answers, says to start one that runs, or blames a disk that works.
func (r reportedCluster) checkBlame(asked int32, s admin.Status, faults []lastingFault) {
	for _, f := range s.Findings {
		if f.Node == nil {
			continue
		}
		has := func(such func(lastingFault) bool) bool { return slices.Contains(victims(faults, such), *f.Node) }
		calledDown := strings.Contains(f.Text, "down") && f.Kind != findings.Restarting
		wronglyDown := calledDown && !has(func(f lastingFault) bool { return f.silent })
		wrongFix := strings.HasPrefix(f.Fix, "start ") && !has(func(f lastingFault) bool { return f.stopped })
		wrongDisk := f.Directory != "" && !has(func(f lastingFault) bool { return f.sickDisk })
		if wronglyDown || wrongFix || wrongDisk {
			r.t.Fatalf("REPORT: node %d says what is untrue: %s; %s", asked, f.Text, f.Fix)
		}
	}
}

// promisesHold reports whether a status counts on no victim for the failures that the cluster survives.
func (r reportedCluster) promisesHold(s admin.Status, faults []lastingFault) bool {
	lostVoters := countIn(victims(faults, func(f lastingFault) bool { return f.stopsMetadata }), r.ids()[:r.voters])
	if s.Survives.Quorum > int(r.voters-1)/2-lostVoters {
		return false
	}
	unwritable := victims(faults, func(f lastingFault) bool { return f.stopsWrites })
	return !slices.ContainsFunc(r.topics, func(topic string) bool {
		replicas := r.partition(topic).Replicas
		return s.Survives.Writes.Failures > len(replicas)-countIn(unwritable, replicas)-r.minISR[topic]
	})
}

func TestTheLastNodeOfAClusterToStopHasNotCrashed(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.heal()
		for range 3 {
			for _, id := range c.ids() {
				c.stop(id)
			}
			c.heal()
		}
		for _, f := range c.status(1).Findings {
			if f.Kind == findings.Restarting {
				c.t.Errorf("REPORT: %s", f.Text)
			}
		}
	})
}

func TestANodeThatKeepsRestartingIsReportedUntilItStaysUp(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.launch(1)
		restarts := func(end func(...int32), count int) {
			for range count {
				if s := c.status(1); s.Health.Level != health.OK {
					c.t.Fatalf("REPORT: after %d starts: %+v", c.hosts[1].starts, s.Findings)
				}
				end(1)
				c.start(1)
				time.Sleep(10 * time.Second)
			}
		}
		restarts(c.kill, 3)
		c.shows(1, "/health", "node 1 has restarted 3 times in 30s, 3 of them without a controlled shutdown")
		time.Sleep(5 * time.Minute)
		restarts(c.stop, 5)
		c.shows(1, "/health", `node 1 has restarted 5 times in 50s"`)
	})
}
