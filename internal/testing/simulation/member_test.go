package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const heartbeatInterval = 500 * time.Millisecond

// A groupProtocol keeps a member in its group.
type groupProtocol interface {
	// join does what must wait until the member has finished its work in progress.
	join() error
	// heartbeat may be called in the middle of that work.
	heartbeat() error
	leave()
}

// A member is one process of the application.
type member struct {
	*application
	identity
	name     string
	slot     int
	random   *rand.Rand
	protocol groupProtocol

	owned       []topicPartition
	assigned    []topicPartition // the member revokes what it owns beyond these
	leaseEnd    time.Time
	revokeAt    time.Time
	heartbeatAt time.Time
	fenced      bool
	joins       int

	producer *producer // nil after an error
}

func (a *application) newMember(slot, n int, random *rand.Rand) *member {
	m := &member{application: a, name: fmt.Sprintf("member-%d-%d", slot, n), slot: slot, random: random}
	if m.oneIn(2) {
		m.instance = new(fmt.Sprint("instance-", slot))
	}
	m.reset()
	return m
}

func (m *member) oneIn(n int) bool { return m.random.IntN(n) == 0 }

// misbehaves is oneIn while the faults last.
func (m *member) misbehaves(n int) bool { return !m.calm() && m.oneIn(n) }

func (m *member) note(what string, args ...any) {
	m.log.Info("SIMULATION: "+m.name+" "+what, append(args, "id", m.id, "epoch", m.epoch)...)
}

// run ends with a leave, a crash, or as a zombie. It calls replace when a successor may start.
func (m *member) run(replace func()) {
	defer replace()
	end := time.Now().Add(upTo(m.random, 40*time.Second))
	for !m.finished.Load() && (m.calm() || time.Now().Before(end)) {
		m.poll()
		if s, ok := m.read(); ok {
			m.process(s, m.identity, m.keepAlive)
		}
		time.Sleep(100*time.Millisecond + upTo(m.random, 200*time.Millisecond))
	}
	if !m.misbehaves(2) {
		m.note("leaves")
		m.disown()
		m.protocol.leave()
		return
	}
	s, working := m.read()
	m.note("stalls", "span", s)
	if m.instance != nil {
		m.disown() // its successor takes its place at once
	}
	replace()
	if working {
		time.Sleep(upTo(m.random, 2*sessionTimeout))
		m.process(s, m.identity, func() {})
	}
}

// poll changes what the member owns, which it does only between two pieces of work.
func (m *member) poll() {
	if m.fenced {
		m.reset()
	}
	if m.revoking() && !time.Now().Before(m.revokeAt) {
		m.own(m.assigned)
	}
	m.handle(m.protocol.join())
	m.keepAlive()
}

func (m *member) keepAlive() {
	if !m.fenced && !time.Now().Before(m.heartbeatAt) {
		m.heartbeatAt = time.Now().Add(heartbeatInterval)
		m.handle(m.protocol.heartbeat())
	}
}

var fencingErrors = []error{
	kerr.UnknownMemberID, kerr.FencedMemberEpoch, kerr.FencedInstanceID, kerr.IllegalGeneration, kerr.GroupIDNotFound,
}

func (m *member) handle(err error) {
	if err == nil {
		return
	}
	m.note("is refused", "error", err)
	if slices.ContainsFunc(fencingErrors, func(fencing error) bool { return errors.Is(err, fencing) }) {
		m.fenced = true
		m.disown()
	}
}

// reset starts a new membership. It has a new id, so that no late request of the former one is taken for it.
func (m *member) reset() {
	m.joins++
	m.id, m.epoch, m.fenced = fmt.Sprintf("%s-%d", m.name, m.joins), 0, false
	m.protocol = m.mix.protocols[m.random.IntN(len(m.mix.protocols))](m)
}

func (m *member) revoking() bool { return !within(m.owned, m.assigned) }

func within(some, all []topicPartition) bool {
	return !slices.ContainsFunc(some, func(tp topicPartition) bool { return !slices.Contains(all, tp) })
}

// accept takes the assignment from the answer to a request that was sent at the given time. The lease of a member that must
// revoke partitions is not renewed, because its rebalance timeout runs.
func (m *member) accept(assigned []topicPartition, sent time.Time) {
	slices.SortFunc(assigned, topicPartition.compare)
	if !within(m.owned, assigned) {
		m.revokeDownTo(assigned)
		return
	}
	m.assigned, m.leaseEnd = assigned, sent.Add(leaseTime)
	m.own(assigned)
}

// revokeDownTo begins a revocation, which may take longer than the rebalance timeout.
func (m *member) revokeDownTo(assigned []topicPartition) {
	if !m.revoking() && m.misbehaves(3) {
		m.revokeAt = time.Now().Add(upTo(m.random, sessionTimeout*5/4))
	}
	m.assigned = assigned
}

func (m *member) own(partitions []topicPartition) {
	if !slices.Equal(m.owned, partitions) {
		m.note("owns", "partitions", partitions)
	}
	m.owned = partitions
	m.owners.claim(m.id, lease{partitions, m.leaseEnd})
}

func (m *member) disown() {
	m.assigned, m.leaseEnd = nil, time.Time{}
	m.own(nil)
}

// read returns the input of one partition from the group's offset on, if there is any.
func (m *member) read() (_ span, ok bool) {
	if len(m.owned) == 0 || !time.Now().Before(m.leaseEnd) {
		return span{}, false
	}
	in := m.owned[m.random.IntN(len(m.owned))]
	offsets, _ := m.stableOffsets(m.identity, []topicPartition{in})
	from, stable := offsets[in]
	if !stable {
		return span{}, false
	}
	r, err := m.fetchFrom(in, from)
	if err != nil {
		return span{}, false
	}
	return span{in, from, r.HighWatermark}, r.HighWatermark > from
}

// process writes a span and commits its end, as who the member was when it read the input. It calls between after each step.
func (m *member) process(s span, as identity, between func()) {
	out := topicPartition{outputTopic, m.random.Int32N(outputPartitions)}
	if !m.transactional {
		if m.produceTo(out, plain, s.String()) == nil {
			between()
			_ = m.commitSpan(s, as, nil) // if it fails, the input is read again
		}
		return
	}
	if m.producer == nil {
		p, err := m.initProducer(m.transactions().broker, &m.name) // only the group can fence it, as nobody else has this id
		if err != nil {
			return
		}
		m.producer = &p
		between()
	}
	if err := m.transact(s, as, out, between); err != nil {
		m.producer = nil
	}
}

func (m *member) transact(s span, as identity, out topicPartition, between func()) error {
	if err := m.produceTo(out, *m.producer, s.String()); err != nil {
		return err
	}
	between()
	err := m.commitSpan(s, as, m.producer)
	between()
	if err == nil && m.misbehaves(8) {
		m.checkOpenTransaction(*m.producer, out)
		time.Sleep(upTo(m.random, 2*time.Second)) // the offset is pending meanwhile
		between()
	}
	if err != nil || m.misbehaves(8) {
		return m.endTransaction(m.transactions().broker, m.producer, false)
	}
	repeatedBefore := m.oneIn(4) && m.wouldRepeat(s) // no fault if the transaction has timed out
	if err := m.endTransaction(m.transactions().broker, m.producer, true); err != nil {
		return err
	}
	if repeatedBefore || (m.oneIn(4) && m.wouldRepeat(s)) {
		m.t.Errorf("SAFETY: a stable offset lies before the end of %v, whose transaction committed; it was open: %t", s, repeatedBefore)
	}
	return nil
}

// wouldRepeat reports whether a new owner of the partition would be told to read a span again.
func (m *member) wouldRepeat(s span) bool {
	offsets, _ := m.stableOffsets(identity{epoch: -1}, []topicPartition{s.topicPartition})
	offset, stable := offsets[s.topicPartition]
	return stable && offset < s.to
}

// commitSpan checks that the group refuses a member whose partition another has got since.
func (m *member) commitSpan(s span, as identity, p *producer) error {
	owner := m.owners.lastOwner(s.topicPartition)
	err := m.commitChecked(as, p, s.topicPartition, s.to)
	if err == nil && owner != as.id {
		m.t.Errorf("SAFETY: the zombie %s has committed %v in epoch %d, after %s got the partition", as.id, s, as.epoch, owner)
	}
	return err
}
