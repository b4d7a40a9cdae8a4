package simulation

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// A durability says how a seed makes its topics durable. Any number of nodes may then lose power at once.
type durability string

const (
	notDurable durability = "none"
	// durableBrokers sets log.flush.interval.messages=1.
	durableBrokers durability = "brokers"
	// durableTopics sets flush.messages=1 on the clients' topics. The coordinators' topics have to follow by themselves.
	durableTopics durability = "topics"
)

var durabilities = []durability{durableBrokers, notDurable, durableTopics, notDurable}

func (s *schedule) durable() bool { return s.durability != notDurable }

// roundAfterAPowerCut cuts the power of a healthy cluster under all its clients, and lets more faults hit the recovery.
// It starts no operation, because acks=1 promises nothing while the sole replica moves.
func (s *schedule) roundAfterAPowerCut() {
	stop, check := s.startSoleReplica()
	defer stop()
	s.cutAllPower()
	s.afterFault()
	for range s.random.IntN(4) {
		s.fault()
		s.afterFault()
	}
	s.endNetworkFaults()
	s.heal()
	stop()
	check()
}

// cutAllPower takes the power of all nodes at one instant, and boots them.
func (s *schedule) cutAllPower() {
	switch s.random.IntN(4) {
	case 0: // in the middle of their work on the disks
		for _, id := range s.ids() {
			if s.node(id) != nil {
				guardtest.Expect(s.t, guardtest.FailingDisk...)
				s.hosts[id].fs.CrashAfter(1 + s.random.IntN(30))
			}
		}
		time.Sleep(300 * time.Millisecond)
	case 1: // while writes wait for their fsync
		s.delaySyncs()
	case 2: // after new processes have found such writes in the page cache
		s.delaySyncs()
		s.kill(s.ids()...)
		s.boot(s.ids()...)
		time.Sleep(upTo(s.random, 5*time.Second))
	}
	s.cutPower(s.ids()...)
	s.boot(s.ids()...)
}

// delaySyncs lets the clients go on for a moment in which no fsync ends. The disks are fast again when their nodes have stopped.
func (s *schedule) delaySyncs() {
	if !invariants.Enabled {
		return
	}
	for _, id := range s.ids() {
		if s.node(id) != nil {
			s.slowDown(2*time.Second, id)
		}
	}
	time.Sleep(upTo(s.random, time.Second))
}

const soleTopic = "sole"

// startSoleReplica writes with acks=1 to a topic of one replica, and reads it. No other replica can hide what that one loses.
// The check deletes the topic, which would not survive a replaced disk.
func (s *schedule) startSoleReplica() (stop, check func()) {
	s.must(s.create(soleTopic, s.threeBrokers()[:1]))
	ctx, cancel := context.WithCancel(s.t.Context())
	w := &workload{cluster: s.cluster, ctx: ctx, logs: map[string][]stored{}}
	var checkWrites, checkReads func()
	w.running.Go(func() { checkWrites = w.write(soleTopic, 1) })
	w.running.Go(func() { checkReads = w.read(soleTopic) })
	stop = func() {
		cancel()
		w.running.Wait()
	}
	s.await("the sole replica has records", func() bool {
		end, err := s.latest(s.leader(soleTopic), soleTopic)
		return err == nil && end >= 3
	})
	return stop, func() {
		w.logs[soleTopic] = s.converged(soleTopic)
		checkWrites()
		checkReads()
		s.await("the sole replica is deleted", func() bool {
			req := &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new(soleTopic)}}}
			_, err := req.RequestWith(s.t.Context(), s.anyBroker())
			return err == nil && s.image().Topic(soleTopic) == nil
		})
	}
}
