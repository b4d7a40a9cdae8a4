package simulation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

const (
	// reportWithin bounds the time from a lasting fault to its finding, and clearWithin that from the repair to a report without it.
	reportWithin = 15 * time.Second
	clearWithin  = 90 * time.Second
	// answerWithin bounds a query of the status, whatever is down.
	answerWithin = 3 * time.Second
)

// get returns the body of an admin route.
func (c *cluster) get(id int32, target string) []byte {
	c.t.Helper()
	req := &private.Message{APIKey: private.AdminKey, Body: []byte(target)}
	body, status, err := private.ReadAdminResponse(c.hosts[id].clients.Load().Request(c.t.Context(), address(id, brokerPort), req))
	if err != nil || status != http.StatusOK {
		c.t.Fatalf("%s on node %d: status %d, %v: %s", target, id, status, err, body)
	}
	return body
}

func (c *cluster) status(id int32) (s admin.Status) {
	c.t.Helper()
	c.must(json.Unmarshal(c.get(id, "/cluster?status=true"), &s))
	return s
}

// awaitReport polls a broker's status until it is as wanted.
func (c *cluster) awaitReport(id int32, limit time.Duration, what string, wanted func(admin.Status) bool) admin.Status {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(time.Second) {
		asked := time.Now()
		s := c.status(id)
		if took := time.Since(asked); took > answerWithin+c.net.roundTrips(20) {
			c.t.Fatalf("REPORT: the status of node %d took %v", id, took)
		}
		if wanted(s) {
			return s
		}
		if time.Since(began) > limit {
			c.t.Fatalf("REPORT: node %d does not report %s within %v: %+v\n%+v", id, what, limit, *s.Health, s.Findings)
		}
	}
}

// names reports whether the status has a problem of a kind that is about a node.
func names(kind findings.Kind, node int32) func(admin.Status) bool {
	return func(s admin.Status) bool {
		about := func(f admin.Finding) bool { return f.Kind == kind && f.Node != nil && *f.Node == node }
		return s.Health.Level != health.OK && slices.ContainsFunc(s.Findings, about)
	}
}

// expectNoOutage is for a cluster whose faults have all been repaired.
func (s *schedule) expectNoOutage() {
	s.net.endSilence() // an idle connection that is still dead would delay the status
	s.awaitReport(s.brokers[0], clearWithin, "the end of its outages", func(s admin.Status) bool { return len(s.Health.Outages) == 0 })
}

// A reportedCluster has a random shape, and topics with random replicas.
type reportedCluster struct {
	*cluster
	brokers []int32
	topics  []string
	minISR  map[string]int
}

func forEachReportedCluster(t *testing.T, plan seeds.Plan, bounds seeds.Bounds, test func(reportedCluster)) {
	simulateSeeds(t, plan, bounds, func(c *cluster) { test(newReportedCluster(c)) })
}

func newReportedCluster(c *cluster) reportedCluster {
	r := reportedCluster{cluster: c, minISR: map[string]int{}}
	c.voters = []int32{1, 3, 3, 5}[c.random.IntN(4)]
	var dedicated int32
	if c.voters < 5 && c.random.IntN(3) == 0 {
		dedicated = c.voters
	}
	nodes := max(c.voters, dedicated+3+c.random.Int32N(2))
	for id := int32(1); id <= nodes; id++ {
		if id <= dedicated {
			c.add(id, "process.roles=controller")
		} else {
			c.add(id, "log.flush.interval.messages=1")
			r.brokers = append(r.brokers, id)
		}
	}
	c.heal()
	for i := range 1 + c.random.IntN(2) {
		replicas := slices.Clone(r.brokers)
		c.random.Shuffle(len(replicas), func(i, j int) { replicas[i], replicas[j] = replicas[j], replicas[i] })
		replicas = replicas[:3+c.random.IntN(len(replicas)-2)]
		r.topics = append(r.topics, fmt.Sprint("t", i))
		r.minISR[r.topics[i]] = 1 + c.random.IntN(2)
		c.must(c.create(r.topics[i], replicas, fmt.Sprint("min.insync.replicas=", r.minISR[r.topics[i]])))
	}
	c.heal()
	r.expectHealthy()
	return r
}

// expectHealthy allows only the finding about a node that the test has restarted again and again.
func (r reportedCluster) expectHealthy() {
	r.t.Helper()
	untrue := func(f admin.Finding) bool { return f.Kind != findings.Restarting || r.hosts[*f.Node].starts <= 3 }
	for _, id := range r.brokers {
		r.awaitReport(id, clearWithin, "a healthy cluster", func(s admin.Status) bool {
			onlyRestarts := len(s.Findings) > 0 && len(s.Health.Outages) == 0 && !slices.ContainsFunc(s.Findings, untrue)
			return s.Health.Level == health.OK || onlyRestarts
		})
	}
}

func (r reportedCluster) brokersBut(ids ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(r.brokers), func(id int32) bool { return slices.Contains(ids, id) })
}

// takesWrites reports whether every topic takes a write with acks=all, while some nodes are down.
func (r reportedCluster) takesWrites(down []int32) bool {
	began := time.Now()
	for _, topic := range r.topics {
		for {
			leader := r.leader(topic)
			if leader >= 0 && !slices.Contains(down, leader) && errorOf(r.produce(leader, topic, plain, "x")) == nil {
				break
			}
			if time.Sleep(500 * time.Millisecond); time.Since(began) > serveWithin {
				return false
			}
		}
	}
	return true
}

// Whichever nodes fail, the status must agree with what then happens to writes.
func TestSurvivableFailuresAreSurvived(t *testing.T) {
	bounds := seeds.Bounds{"writes survive a failure": seeds.AtLeast(0.4)}
	forEachReportedCluster(t, seeds.Plan{Default: 2, CI: 6, Long: 20}, bounds, func(r reportedCluster) {
		promised := r.status(r.brokers[0]).Survives
		fail := func(ids []int32) (writes, controller bool) {
			r.kill(ids...)
			time.Sleep(reportWithin)
			writes, controller = r.takesWrites(ids), r.controller() > 0
			for _, id := range r.brokersBut(ids...) {
				s := r.awaitReport(id, 0, "a problem", func(s admin.Status) bool { return s.Health.Level == health.Problem })
				counts := s.Health.Partitions
				if (s.Survives.Writes.Failures >= 0) != writes || (counts.Offline+counts.RefusingWrites == 0) != writes {
					r.t.Fatalf("REPORT: without nodes %v, writes succeed: %v; node %d says %+v, %+v",
						ids, writes, id, *s.Survives.Writes, counts)
				}
				if (s.Survives.Quorum >= 0) != controller {
					r.t.Fatalf("REPORT: without nodes %v, there is a controller: %v; node %d says %d",
						ids, controller, id, s.Survives.Quorum)
				}
				for _, topic := range r.topics {
					replicas := r.partition(topic).Replicas
					if copies := len(replicas) - countIn(ids, replicas); s.Survives.Records.Failures >= copies {
						r.t.Fatalf("REPORT: %s has %d copies; node %d says %+v", topic, copies, id, *s.Survives.Records)
					}
				}
			}
			r.heal()
			return writes, controller
		}
		// One failure more than promised must be able to stop writes, or the promise is too modest.
		stopped := false
		for _, size := range []int{promised.Writes.Failures, promised.Writes.Failures + 1} {
			all := subsets(r.ids(), size)
			r.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			for _, ids := range all {
				if size == 0 || stopped {
					break
				}
				writes, controller := fail(ids)
				if (!writes && size <= promised.Writes.Failures) || (!controller && size <= promised.Quorum) {
					r.t.Fatalf("REPORT: without nodes %v, writes: %v, a controller: %v; promised were %d and %d failures",
						ids, writes, controller, promised.Writes.Failures, promised.Quorum)
				}
				if writes {
					r.note("writes survive a failure")
				}
				stopped = !writes
			}
		}
		if !stopped {
			r.t.Fatalf("REPORT: writes survive more than the promised %d failures", promised.Writes.Failures)
		}
	})
}

func countIn(ids, others []int32) (n int) {
	for _, id := range ids {
		if slices.Contains(others, id) {
			n++
		}
	}
	return n
}

func subsets(ids []int32, size int) (all [][]int32) {
	if size == 0 {
		return [][]int32{nil}
	}
	for i, id := range ids {
		for _, rest := range subsets(ids[i+1:], size-1) {
			all = append(all, append([]int32{id}, rest...))
		}
	}
	return all
}

func TestNoPartitionIsInSyncWithoutAController(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.kill(1)
		s := c.awaitReport(A, reportWithin, "the lost quorum", func(s admin.Status) bool { return s.Outdated != "" })
		if s.Health.Partitions != (health.Counts{Unknown: 1}) || s.Survives.Writes.Failures != 0 || s.Survives.Records.Failures != 2 {
			c.t.Errorf("with all brokers: %+v", *s.Health)
		}
		defer c.net.freeze(A)()
		s = c.awaitReport(B, reportWithin, "the silent leader", names(findings.Broker, A))
		if s.Health.Partitions != (health.Counts{Offline: 1}) || s.Survives.Writes.Failures >= 0 || s.Survives.Records.Failures != 1 {
			c.t.Errorf("without the leader: %+v", *s.Health)
		}
		time.Sleep(reportWithin)
		c.shows(B, "/explain/leader?topic=t", "the last known ones", "broker 2 does not answer, which blocks writes")
		c.shows(B, "/metrics", "quire_offline_partitions 1", "quire_unreachable_brokers 1", `quire_survivable_failures{of="writes"} -1`,
			`quire_finding{directory="",group="",kind="broker",level="problem",node="2",topic=""} 1`)
	})
}

var wordsOfLoss = regexp.MustCompile(
	`(?i)unclean (election|restart)|\blost\b|best live log|all committed records|partition was deleted|"problem": true`)

func TestPlannedWorkRaisesNoWordOfLoss(t *testing.T) {
	scenario(t, func(c *cluster) {
		for i := range 4 {
			c.must(c.create(fmt.Sprint("u", i), []int32{A, B}, "min.insync.replicas=1"))
		}
		c.put("x")
		c.addBroker()
		observer := D
		check := func() {
			const leader = "/explain/leader?topic="
			for _, target := range []string{"/health", "/events", leader + "t", leader + "u0", leader + "u3"} {
				if body := c.get(observer, target); wordsOfLoss.Match(body) {
					c.t.Fatalf("REPORT: %s says %q: %s", target, wordsOfLoss.Find(body), body)
				}
			}
		}
		during := func(what string, done func() bool) {
			c.await(what, func() bool { check(); return done() })
			check()
		}
		c.must(c.reassign("u0", C, B))
		during("the leader is moved", func() bool { return c.leader("u0") == C })
		c.shows(observer, "/explain/leader?topic=u0", "a reassignment moved the partition from broker 2")

		c.must(c.setDefault(metadata.RebalanceKey, true))
		during("the rebalance is done", func() bool { return !c.image().Balancing() && c.healthy() })

		for _, id := range []int32{A, B, C} {
			c.must(c.setDefault(metadata.MaintenanceKey, id))
			time.Sleep(5 * time.Second)
			c.stop(id)
			time.Sleep(5 * time.Second)
			check()
			if s := c.status(observer); s.Health.Level != health.Warning || !strings.Contains(s.Health.Headline, "maintenance") {
				c.t.Fatalf("REPORT: during the maintenance of %d: %+v", id, *s.Health)
			}
			c.start(id)
			during("it is back", c.healthy)
			c.must(c.setDefault(metadata.MaintenanceKey, ""))
		}

		c.must(c.setDefault(metadata.DecommissionKey, A))
		c.awaitDecommissioned(A)
		check()
	})
}

func TestStalledRebalanceIsPausedWithItsWholeRemainder(t *testing.T) {
	scenario(t, func(c *cluster) {
		for i := range 12 {
			topic := fmt.Sprint("u", i)
			c.must(c.create(topic, []int32{A, B, C}))
			c.heal()
			for range 20 {
				c.must(errorOf(c.produce(A, topic, plain, strings.Repeat("x", throttle/10))))
			}
		}
		c.addBroker(smallFetches...)
		c.must(c.setDefault("balancer.throttle.bytes.per.second", throttle/10))
		c.must(c.setDefault(metadata.RebalanceKey, true))
		before := c.awaitReport(A, reportWithin, "a running move", func(s admin.Status) bool { return s.RunningCount > 0 })
		c.kill(D)
		paused := c.awaitReport(A, reportWithin, "the pause", func(s admin.Status) bool { return s.Plan.Paused })
		was, is := before.Plan.Remainder(), paused.Plan.Remainder()
		if before.Plan.Paused || is.Moves < was.Moves-1 || is.Bytes < was.Bytes*8/10 {
			c.t.Errorf("the remainder went from %+v to %+v", was, is)
		}
		c.start(D)
		c.awaitReport(A, reportWithin, "progress", func(s admin.Status) bool { return !s.Plan.Paused })
	})
}

func TestEveryGroupHasATotalAndAMarkerIsNoLag(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.createCoordinators()
		c.must(c.setDefault("metrics.partitions.max", 1))
		coordinator := c.leader("__consumer_offsets")
		elsewhere := []int32{A, B, C}[(coordinator-A+1)%3]
		c.must(c.create("held", []int32{elsewhere, coordinator},
			"retention.ms=1000", "retention.hold.groups=done", "retention.hold.max.ms=3600000"))
		c.heal()
		var p producer
		c.await("a transaction is written", func() (done bool) {
			var err error
			p, err = c.initProducer(c.leader("__transaction_state"), new("writer"))
			return err == nil && errorOf(c.produce(elsewhere, "held", p, "x")) == nil
		})
		c.must(c.endTransaction(c.leader("__transaction_state"), &p, true))
		c.put("x", "y", "z")
		for _, g := range []string{"a", "b", "c"} {
			c.await("an offset is committed", func() bool { return c.commit(coordinator, g, "t", 1) == nil })
		}
		c.must(c.commit(coordinator, "done", "held", 1))
		time.Sleep(time.Second)
		c.shows(coordinator, "/metrics", `quire_group_topic_lag_records{group="c",topic="t"} 2`, "quire_group_series_omitted_partitions 3",
			`quire_group_topic_lag_records{group="done",topic="held"} 0`, `quire_topic_log_bytes{topic="t"}`)
		c.await("the hold is released", func() bool { return c.replica(elsewhere, "held").Log().StartOffset() == 2 })

		c.must(c.create("lone", []int32{elsewhere}))
		c.must(c.commit(coordinator, "a", "lone", 7))
		c.awaitReport(coordinator, reportWithin, "an offset beyond the end", func(s admin.Status) bool {
			return slices.ContainsFunc(s.Findings, func(f admin.Finding) bool { return f.Kind == findings.GroupBeyondEnd })
		})
		c.kill(elsewhere)
		time.Sleep(reportWithin)
		c.shows(coordinator, "/metrics", `quire_group_topic_lag_unknown_partitions{group="a",topic="lone"} 1`)
		const total = `quire_group_topic_lag_records{group="a",topic="lone"}`
		if strings.Contains(string(c.get(coordinator, "/metrics")), total) {
			c.t.Errorf("an unknown lag has %s", total)
		}
	}, "log.initial.task.delay.ms=0", "log.retention.check.interval.ms=500")
}

// A power cut leaves such a log if its topic has no fsync, or if the journal's files were removed.
func TestLossOfAnOnlyReplicaInACrashIsReported(t *testing.T) {
	guardtest.Require(t, guard.LogIncomplete, guard.LossReport)
	scenario(t, func(c *cluster) {
		c.must(c.create("lone", []int32{A}))
		c.heal()
		c.must(errorOf(c.produce(A, "lone", plain, "x")))
		c.await("the high watermark is stored", func() bool {
			stored, err := vfs.ReadFile(c.hosts[A].fs.Synced(), "data/replication-offset-checkpoint")
			return err == nil && strings.Contains(string(stored), "lone 0 1\n")
		})
		c.kill(A)
		c.must(vfs.WriteFile(c.hosts[A].fs, "data/lone-0/00000000000000000000.log", nil))
		c.start(A)
		c.awaitReport(B, reportWithin, "the loss", func(s admin.Status) bool {
			isLoss := func(f admin.Finding) bool { return f.Kind == findings.RecordsLost && f.Topic == "lone" }
			return slices.ContainsFunc(s.Findings, isLoss)
		})
		if losses := c.hosts[B].node.Load().Image().Losses(); len(losses) != 1 || losses[0].To != 1 || !losses[0].Certain {
			c.t.Fatalf("the metadata has %+v, want one certain loss of offset 0", losses)
		}
	})
}

func TestLossOfAnOnlyReplicaIsReported(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.create("lone", []int32{A}))
		c.heal()
		c.put("x")
		c.must(errorOf(c.produce(A, "lone", plain, "x")))
		c.stop(A)
		for _, topic := range []string{"t", "lone"} {
			c.must(vfs.WriteFile(c.hosts[A].fs, "data/"+topic+"-0/00000000000000000000.log", nil))
		}
		c.start(A)
		showsLoss := func(s admin.Status) bool {
			isLoss := func(f admin.Finding) bool {
				return f.Kind == findings.RecordsLost && f.Topic == "lone" && f.Node == nil
			}
			return s.Health.Level != health.OK && slices.ContainsFunc(s.Findings, isLoss)
		}
		s := c.awaitReport(B, reportWithin, "the loss", showsLoss)
		if slices.ContainsFunc(s.Findings, func(f admin.Finding) bool { return f.Kind == findings.RecordsLost && f.Topic != "lone" }) {
			c.t.Errorf("a topic with other replicas is said to have lost records: %+v", s.Findings)
		}
		c.stop(A)
		c.start(A)
		c.stop(B)
		c.start(B)
		c.awaitReport(B, reportWithin, "the loss, after restarts", showsLoss)
		losses := c.hosts[B].node.Load().Image().Losses()
		if len(losses) != 1 || losses[0].From != 0 || losses[0].To != 1 || !losses[0].Certain {
			c.t.Fatalf("the metadata has %+v, want one certain loss of offset 0", losses)
		}
		c.stop(A)
		c.wipe(A)
		c.start(A)
		c.awaitReport(B, reportWithin, "the lost disk", func(s admin.Status) bool {
			return slices.ContainsFunc(s.Findings, func(f admin.Finding) bool { return strings.Contains(f.Text, "1 of 2 losses") })
		})
	})
}
