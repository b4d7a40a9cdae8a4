package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

var scheduleBounds = seeds.Bounds{
	"power cut":                          seeds.AtLeast(0.4),
	"stop":                               seeds.AtLeast(0.12),
	"wipe":                               seeds.AtLeast(0.12),
	"failing disk":                       seeds.AtLeast(0.25),
	"slow disk":                          seeds.AtLeast(0.15),
	"all disks are slow":                 seeds.AtLeast(0.05),
	"kill during an upload":              seeds.AtLeast(0.05),
	"damage a segment":                   seeds.AtLeast(0.4),
	"pause a":                            seeds.AtLeast(0.15),
	"isolate a":                          seeds.AtLeast(0.15),
	"one-way partition from a to b":      seeds.AtLeast(0.15),
	"no requests reach a":                seeds.AtLeast(0.15),
	"no replication from a":              seeds.AtLeast(0.15),
	"no raft messages to or from":        seeds.AtLeast(0.2),
	"connections die in one direction":   seeds.AtLeast(0.15),
	"outage of the controller listeners": seeds.AtLeast(0.15),
	"move to a new address":              seeds.AtLeast(0.15),
	"reassign":                           seeds.AtLeast(0.15),
	"add or remove a voter":              seeds.AtLeast(0.15),
	"operate":                            seeds.AtLeast(0.3),
	"decommission":                       seeds.AtLeast(0.03),
	"rehearse a recovery":                seeds.AtLeast(0.05),
	"administer":                         seeds.AtLeast(0.5),
	"backup and restore":                 seeds.AtLeast(0.4),
	metDoubtOfAll:                        seeds.AtMost(0.02),
	metTornWriteElsewhere:                seeds.AtMost(0.005),
	metCrashesAtCreation:                 seeds.AtMost(0.005),
	metDoubtOfOnlyReplica:                seeds.AtMost(0.07),
}

func TestSeeds(t *testing.T) {
	plan := seeds.Plan{Default: 2, CI: 12, Long: 100, Failed: []uint64{19, 101, 236, 310, 356, 672, 775, 891, 1107, 1283, 1532}}
	simulateSeeds(t, plan, scheduleBounds, runSchedule)
}

// A schedule injects faults that must lose no acknowledged write.
type schedule struct {
	*cluster
	durability       durability
	dynamic          bool // kraft.version is 1
	brokers          []int32
	committedRecords map[string][]stored
	movable          []string // the topics that are reassigned
	victim           int32
	releases         []func()
	operated         bool // the round has started an operation
}

func runSchedule(c *cluster) {
	guardtest.Expect(c.t, guardtest.Reassignment...) // every seed can move replicas, and deletes topics while brokers are away
	s := &schedule{cluster: c, committedRecords: map[string][]stored{}}
	s.durability = durabilities[c.random.IntN(len(durabilities))]
	s.dynamic = c.random.IntN(2) == 0
	nodes := 3 + c.random.Int32N(3)
	c.voters = 3 + c.random.Int32N(nodes-2)
	settings := []string{"leader.imbalance.check.interval.seconds=5", "metadata.max.retention.bytes=1", "initial.broker.registration.timeout.ms=300000",
		fmt.Sprint("metadata.log.max.record.bytes.between.snapshots=", 500<<c.random.IntN(6)),
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=1000", "balancer.dead.broker.ms=2000"}
	shrinking := []string{"", compactedTopic, tieredTopic}[c.random.IntN(3)]
	settings = slices.Concat(settings, shrinkingSettings[shrinking], shareSettings, groupSettings, c.storeSettings(), []string{scrubOften})
	settings = append(settings, administratorSettings...)
	switch s.durability {
	case durableBrokers:
		settings = append(settings, "log.flush.interval.messages=1")
	case durableTopics:
		c.topicDefaults = []string{"flush.messages=1"}
	}
	c.log.Info("SIMULATION", "nodes", nodes, "voters", c.voters, "durability", s.durability, "dynamic", s.dynamic, "topic", shrinking)
	var dedicated int32 // controllers that are no brokers
	if c.random.IntN(3) == 0 {
		c.voters, dedicated, nodes = 3, 3, 6
	}
	for id := int32(1); id <= nodes; id++ {
		if id <= dedicated {
			c.add(id, append(settings, "process.roles=controller")...)
		} else {
			c.add(id, settings...)
			s.brokers = append(s.brokers, id)
		}
	}
	c.heal()
	if s.dynamic {
		c.must(c.upgradeKRaft())
	}
	s.movable = []string{"a", cmp.Or(shrinking, "a")}
	if shrinking != compactedTopic {
		s.movable = append(s.movable, erasedTopic)
	}
	stop, check := c.startWorkload(s.threeBrokers, shrinking)
	defer stop()
	time.Sleep(time.Second)
	if c.random.IntN(4) == 0 {
		roundTrip := time.Duration(c.random.IntN(301)) * time.Millisecond
		c.log.Info("SIMULATION", "round trip", roundTrip, "dedicated controllers", dedicated)
		c.slowDownLinks(roundTrip)
	}
	if *clockSteps {
		s.quietClockSteps()
	}
	s.livenessRound()
	s.heal()
	checkStrays := s.plantStrays()
	for i := range 2 {
		s.heal()
		if i == 0 && s.durable() {
			s.roundAfterAPowerCut()
		} else {
			s.round()
		}
		s.heal()
		s.finishOperations()
	}
	s.expectNoOutage()
	checkStrays()
	s.damageSegment()
	if shrinking == tieredTopic && slices.Contains(settings, bucketSetting) {
		s.killDuringUpload()
	}
	if c.random.IntN(6) == 0 {
		s.roundBesideARehearsal()
	}
	if c.random.IntN(3) == 0 {
		s.decommission()
	}
	if c.random.IntN(3) == 0 {
		s.replaceDisk()
	}
	if c.random.IntN(6) == 0 && !*clockSteps {
		s.recoverQuorum()
	}
	for _, h := range c.hosts {
		h.clockOffset.Store(0) // retention follows the wall clock, so a node that is behind would keep its segments
	}
	time.Sleep(time.Second)
	stop()
	check()
	s.checkReplicas()
	s.checkVoters()
	if c.random.IntN(4) == 0 {
		s.idleStall()
	}
	if c.random.IntN(3) == 0 {
		s.blackout()
	}
	c.t.Logf("history %08x", crc32.ChecksumIEEE(fmt.Append(nil, s.committedRecords)))
}

func (s *schedule) threeBrokers() []int32 {
	ids := slices.Clone(s.brokers)
	s.random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids[:3]
}

func (s *schedule) anyNode() int32 { return 1 + s.random.Int32N(int32(len(s.hosts))) }

// target prefers nodes that lead something.
func (s *schedule) target() int32 {
	if id := []int32{s.controller(), s.leader("a"), s.leader(coordinator.TransactionsTopic), -1}[s.random.IntN(4)]; id > 0 {
		return id
	}
	return s.anyNode()
}

// round lets several faults overlap, and then ends those of the network.
func (s *schedule) round() {
	s.victim = s.target()
	for range 2 + s.random.IntN(5) {
		if *clockSteps && s.random.IntN(2) == 0 {
			s.stepClock(s.target())
		}
		if s.leaving == 0 && s.random.IntN(6) == 0 {
			s.operate()
		}
		s.fault()
		s.afterFault()
	}
	s.endNetworkFaults()
}

func (s *schedule) afterFault() {
	time.Sleep(time.Duration(s.random.Int64N(int64(5*time.Second) >> s.random.IntN(7))))
	s.checkReplicas()
	s.checkVoters()
}

func (s *schedule) endNetworkFaults() {
	for _, release := range s.releases {
		release()
	}
	s.releases = nil
}

func (s *schedule) fault() {
	a, b := s.target(), s.anyNode()
	// Without flushes, min.insync.replicas=2 survives unclean stops of one broker (KIP-966).
	crashes := a
	if !s.durable() {
		crashes = s.victim
	}
	hold := func(what string, release func()) {
		s.log.Info("SIMULATION: "+what, "a", a, "b", b)
		s.releases = append(s.releases, release)
	}
	switch s.random.IntN(20) {
	case 0:
		s.kill(crashes)
	case 1:
		s.cutPower(crashes)
	case 2: // in the middle of its work on the disk
		if s.node(crashes) != nil {
			guardtest.Expect(s.t, guardtest.FailingDisk...)
			s.hosts[crashes].fs.CrashAfter(1 + s.random.IntN(30))
			time.Sleep(300 * time.Millisecond)
			s.cutPower(crashes)
		}
	case 3:
		if s.durable() {
			s.cutAllPower()
		} else {
			s.cutPower(crashes)
			s.boot(s.ids()...)
		}
	case 4:
		if s.node(a) != nil {
			s.stop(a)
		}
	case 5:
		s.boot(s.ids()...)
	case 6:
		hold("pause a", s.net.freeze(a))
	case 7:
		hold("isolate a", s.net.isolate(a))
	case 8:
		hold("one-way partition from a to b", s.net.hold(func(p packet) bool { return p.from == a && p.to == b }))
	case 9:
		hold("no requests reach a", s.net.hold(func(p packet) bool { return p.to == a && !p.response && p.from != clientHost }))
	case 10:
		hold("no replication from a", s.net.hold(func(p packet) bool { return p.from == a && p.port == brokerPort && p.key == kmsg.Fetch && p.response }))
	case 11:
		s.log.Info("SIMULATION: reset connections, and end the oldest partition", "node", a)
		if s.net.reset(a); len(s.releases) > 0 {
			s.releases[0]()
			s.releases = s.releases[1:]
		}
	case 12:
		topic, ids := s.movable[s.random.IntN(len(s.movable))], s.threeBrokers()
		s.log.Info("SIMULATION: reassign", "topic", topic, "replicas", ids, "error", s.reassign(topic, ids...))
	case 16, 17:
		if s.node(crashes) != nil {
			s.failingDisk(crashes)
		}
	case 14:
		s.log.Info("SIMULATION: connections die in one direction", "a", a, "b", b)
		s.net.silence(func(p packet) bool { return p.from == b && p.to == a }, false)
	case 15:
		s.log.Info("SIMULATION: move to a new address", "node", crashes)
		s.move(crashes)
	case 13:
		s.changeVoter(a)
	case 18, 19:
		s.deposeController(b)
	}
}

func (s *schedule) changeVoter(id int32) {
	if s.dynamic && id <= s.voters {
		err := s.addVoter(id)
		if errors.Is(err, kerr.DuplicateVoter) {
			err = s.removeVoter(id, s.directory(id))
		}
		s.log.Info("SIMULATION: add or remove a voter", "node", id, "error", err)
	}
}

// deposeController cuts the active controller from the other voters while it still takes requests, among them a change
// of the voters. The links return one by one, so it hears of the next election out of order.
func (s *schedule) deposeController(voter int32) {
	leader := s.controller()
	if leader < 0 || s.node(leader) == nil {
		return
	}
	s.log.Info("SIMULATION: no raft messages to or from", "node", leader)
	var releases []func()
	for _, i := range s.random.Perm(int(s.voters)) {
		other := int32(i + 1)
		releases = append(releases, s.net.hold(func(p packet) bool {
			return p.key == kmsg.Key(private.RaftKey) && (p.from == leader && p.to == other || p.from == other && p.to == leader)
		}))
	}
	synctest.Wait()
	before := s.node(leader).Quorum()
	until := time.Now().Add(time.Second + time.Duration(s.random.Int64N(int64(3*time.Second))))
	s.changeVoter(voter)
	time.Sleep(time.Until(until))
	if now := s.node(leader).Quorum(); len(before.Voters.Members) >= 3 && now.Epoch == before.Epoch && now.HighWatermark > before.End {
		s.t.Fatalf("SAFETY: controller %d committed offset %d alone", leader, before.End)
	}
	for _, release := range releases {
		release()
		time.Sleep(time.Duration(s.random.Int64N(int64(time.Second))))
	}
}

// failingDisk fails one kind of operation for a while. A node must get over a full disk by itself, and is restarted after I/O errors.
func (s *schedule) failingDisk(id int32) {
	errno, op := syscall.ENOSPC, "write"
	if s.random.IntN(3) > 0 {
		errno, op = syscall.EIO, []string{"write", "sync", "sync", "syncdir", "read", "create", "rename"}[s.random.IntN(7)]
	}
	repair := s.breakDisk(id, errno, s.random.IntN(5), op)
	time.Sleep(time.Duration(s.random.Int64N(int64(4 * time.Second))))
	if repair(); errno == syscall.EIO {
		s.kill(id)
		s.boot(id)
	}
}

// replaceDisk wipes one node of a healthy cluster, and follows the documented steps.
func (s *schedule) replaceDisk() {
	time.Sleep(requestTimeout) // late changes of the voters arrive
	s.heal()
	if len(s.node(1).Quorum().Voters.Members) < 3 {
		return
	}
	id := s.target()
	former := s.directory(id)
	s.kill(id)
	s.log.Info("SIMULATION: wipe", "node", id)
	s.wipe(id)
	s.heal()
	if s.dynamic && id <= s.voters {
		// A broker repeats a request when the controller changes, so either may find itself done.
		if err := s.removeVoter(id, former); !errors.Is(err, kerr.VoterNotFound) {
			s.must(err)
		}
		if err := s.addVoter(id); !errors.Is(err, kerr.DuplicateVoter) {
			s.must(err)
		}
		s.await("the new disk votes", func() bool {
			return slices.ContainsFunc(s.node(id).Quorum().Voters.Members, func(v kmeta.QuorumVoter) bool { return v.VoterDirectoryID == s.directory(id) })
		})
	}
}
