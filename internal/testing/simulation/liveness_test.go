package simulation

import (
	"fmt"
	"slices"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
)

const (
	// serveWithin bounds the time from a fault of a minority until every partition takes a write and a controller a change.
	serveWithin = 20 * time.Second
	// yieldWithin bounds how long a node with a stalled disk leads.
	yieldWithin = 10 * time.Second
)

// livenessRound injects one fault into a healthy cluster, and checks that it serves while the fault lasts.
func (s *schedule) livenessRound() {
	s.heal()
	time.Sleep(time.Second)
	a := s.target()
	survivable := len(s.node(a).Quorum().Voters.Members) >= 3
	switch kind := s.random.IntN(8); {
	case kind == 0:
		s.log.Info("SIMULATION: every connection between nodes dies in one direction")
		s.net.silence(func(p packet) bool { return p.from != clientHost && p.to != clientHost }, false)
		s.expectService(-1)
	case kind == 1 || kind == 2:
		s.controllerOutage()
	case kind == 3:
		s.allDisksSlow()
	case !survivable:
	case kind == 4:
		s.log.Info("SIMULATION: move to a new address", "node", a)
		s.move(a)
		s.expectService(a)
	case kind == 5:
		s.log.Info("SIMULATION: pause", "node", a)
		defer s.net.freeze(a)()
		s.expectService(a)
	case kind == 6:
		repair := s.breakDisk(a, syscall.EIO, 0, "write", "sync")
		s.expectService(a)
		repair()
		s.kill(a)
	default:
		s.stalledDisk(a)
	}
}

// move restarts a node on a new host under its old name. Nothing answers at the old address, not even with a reset.
func (s *schedule) move(id int32) {
	s.net.silence(func(p packet) bool { return p.from == id || p.to == id }, true)
	s.kill(id)
	s.boot(id)
}

// expectService avoids the broker faulty, as clients would.
func (s *schedule) expectService(faulty int32) {
	began := time.Now()
	within := func(what string, try func() error) {
		for err := try(); err != nil; err = try() {
			if time.Sleep(200 * time.Millisecond); time.Since(began) > serveWithin {
				s.t.Fatalf("LIVENESS: %s within %v: %v", what, serveWithin, err)
			}
		}
	}
	within("no metadata change", func() error {
		via := route{s.cluster, s.brokers[s.random.IntN(len(s.brokers))]}
		if via.broker == faulty {
			return fmt.Errorf("broker %d is faulty", faulty)
		}
		return s.configureVia(via, kmsg.ConfigResourceType(metadata.GroupResource), "liveness", "consumer.session.timeout.ms", fmt.Sprint(45000+s.random.IntN(9000)))
	})
	for _, topic := range topics {
		within("no write to "+topic, func() error { return errorOf(s.produce(s.leader(topic), topic, plain, "liveness")) })
	}
}

// controllerOutage cuts the brokers from the controller listeners for a short time, together or one after another.
func (s *schedule) controllerOutage() {
	gap := time.Duration(s.random.IntN(2)*s.random.IntN(700)) * time.Millisecond
	s.log.Info("SIMULATION: outage of the controller listeners", "gap", gap)
	watch := func(d time.Duration) {
		for began := time.Now(); time.Since(began) < d; time.Sleep(50 * time.Millisecond) {
			if i := slices.IndexFunc(s.brokers, func(id int32) bool { return s.image().Broker(id).Fenced }); i >= 0 {
				s.t.Fatalf("LIVENESS: an outage on the controller's side fenced broker %d", s.brokers[i])
			}
		}
	}
	var releases []func()
	for _, id := range s.brokers {
		cut := func(p packet) bool {
			return p.port == controllerPort && (p.from == id && !p.response || p.to == id && p.response)
		}
		s.net.resetIf(cut)
		synctest.Wait() // both ends see the reset, which the hold would keep back
		releases = append(releases, s.net.hold(cut))
		watch(gap)
	}
	watch(time.Second)
	for _, release := range releases {
		release()
	}
	watch(3 * time.Second)
}

func (s *schedule) stalledDisk(id int32) {
	latency := []time.Duration{2 * time.Second, hung}[s.random.IntN(2)]
	s.log.Info("SIMULATION: slow disk", "node", id, "fsync", latency)
	defer s.slowDown(latency, id)()
	took := s.await("a stalled node gives up the quorum", func() bool { return !s.node(id).Quorum().Active })
	if took > yieldWithin {
		s.t.Fatalf("LIVENESS: node %d led the quorum for more than %v with a stalled disk", id, yieldWithin)
	}
	if latency == hung { // a disk that is only slow keeps the partitions that do not wait for it
		s.awaitWithin(13*time.Second-took, "a hung node leads nothing", func() bool {
			return !slices.ContainsFunc(topics, func(t string) bool { return s.leader(t) == id })
		})
	}
	s.expectService(id)
}

// idleStall stalls the controller's disk while no client writes, so that the handover is the first to wait for it.
func (s *schedule) idleStall() {
	time.Sleep(requestTimeout) // late changes of the voters arrive
	if s.heal(); len(s.node(1).Quorum().Voters.Members) >= 3 {
		s.stalledDisk(s.controller())
	}
}

func (s *schedule) allDisksSlow() {
	s.log.Info("SIMULATION: all disks are slow")
	before := s.node(1).Quorum().Epoch
	defer s.slowDown(2*time.Second, s.ids()...)()
	if time.Sleep(12 * time.Second); s.node(1).Quorum().Epoch > before+1 {
		s.t.Fatalf("LIVENESS: slow disks took the quorum from epoch %d to %d", before, s.node(1).Quorum().Epoch)
	}
}
