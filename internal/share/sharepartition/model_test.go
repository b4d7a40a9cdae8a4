package sharepartition

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A memoryLog has batches in offset order. Retention and compaction remove some.
type memoryLog struct {
	batches []LogBatch
	room    int // batches that fit into the response
	current LogBatch
	taken   []LogBatch
}

func (l *memoryLog) Next(offset int64) (LogBatch, bool) {
	i := slices.IndexFunc(l.batches, func(b LogBatch) bool { return b.Last >= offset })
	if i < 0 {
		return LogBatch{}, false
	}
	l.current, l.batches = l.batches[i], l.batches[i+1:]
	return l.current, true
}

func (l *memoryLog) Take() bool {
	if len(l.taken) == l.room {
		return false
	}
	l.taken = append(l.taken, l.current)
	return true
}

// A model runs a Partition and a share coordinator against what consumers may observe:
//
//	skipped     every record that is still in the log is accepted, rejected or reported at the delivery limit
//	held twice  no record is delivered while a member's lock on it is valid
//	repeated    no record is delivered after its acceptance was confirmed
//	lost        with a dead-letter topic, a record whose rejection was confirmed gets a dead letter
//	too early   a leader does not deliver a record again before its back-off is over
type model struct {
	*testing.T
	*rand.Rand
	now    time.Time
	config Config

	key     share.Key
	batches []LogBatch
	end     int64

	coordinator *share.Shard
	stateLog    []share.Record
	pruned      int64

	leader   *Partition
	epoch    int32
	inFlight []func() // writes on their way to the coordinator

	locks                        map[int64]modelLock
	failedAt                     map[int64]time.Time // under this leader
	deliveries                   []delivery          // what members believe they hold
	accepted                     map[int64]int64     // by this leader, with the version that confirms it
	finished, confirmed          map[int64]bool
	rejected                     map[int64]int64 // like accepted
	owed, lettered, everAccepted map[int64]bool
}

type modelLock struct {
	member string
	until  time.Time
}

type delivery struct {
	member string
	Range
}

func (m *model) append(records []share.Record) {
	for _, r := range records {
		if err := m.coordinator.Replay(int64(len(m.stateLog)), r); err != nil {
			m.Fatal(err)
		}
		m.stateLog = append(m.stateLog, r)
	}
}

func (m *model) call(op share.Op, key share.Key, s share.State) share.Result {
	result, records := m.coordinator.Decide(m.now, op, share.Request{Key: key, State: s})
	m.append(records)
	return result
}

func (m *model) crashCoordinator() {
	m.coordinator = share.NewShard(share.Options{UpdatesPerSnapshot: m.IntN(8), Exists: func(id kmeta.UUID, _ int32) bool { return id == m.key.TopicID }})
	kept := m.stateLog[m.pruned:]
	m.stateLog = m.stateLog[:m.pruned]
	m.append(kept)
}

func (m *model) prune() {
	m.append(m.coordinator.Sweep(m.now, time.Second))
	m.pruned = max(m.pruned, m.coordinator.FirstNeeded())
}

// crashLeader loses the state in memory, with or without a new leader epoch. Writes in flight may still arrive.
func (m *model) crashLeader() {
	m.epoch += m.Int32N(2)
	stored := m.call(share.Read, m.key, share.State{LeaderEpoch: m.epoch})
	if stored.Code != 0 {
		m.Fatal(stored.Reason())
	}
	m.leader, m.locks, m.accepted = New(m.config, stored.StartOffset, stored.Batches), map[int64]modelLock{}, map[int64]int64{}
	m.rejected, m.failedAt = map[int64]int64{}, map[int64]time.Time{}
	m.leader.ResumeBackoffs(m.now, m.now)
	m.leader.OnDeliveryLimit = func(r Range, _ string) {
		if r.DeliveryCount != m.config.DeliveryLimit {
			m.Fatalf("%v was given up, and the limit is %d", r, m.config.DeliveryLimit)
		}
		for o := r.First; o <= r.Last; o++ {
			m.finished[o] = true
		}
	}
}

func (m *model) recreateTopic() {
	m.key.TopicID[0]++
	m.batches, m.end, m.deliveries, m.finished, m.confirmed = nil, 0, nil, map[int64]bool{}, map[int64]bool{}
	m.owed, m.lettered, m.everAccepted = map[int64]bool{}, map[int64]bool{}, map[int64]bool{}
	m.call(share.Initialize, m.key, share.State{})
	m.crashLeader()
}

func (m *model) produce() {
	b := LogBatch{m.end, m.end + m.Int64N(8), m.IntN(6) == 0}
	m.batches, m.end = append(m.batches, b), b.Last+1
}

func (m *model) clean() {
	if n := len(m.batches); n > 1 {
		i := m.IntN(n - 1)
		m.batches = slices.Delete(m.batches, i*min(m.IntN(8), 1), i+1) // compaction, or at times retention
	}
}

func (m *model) member() string { return fmt.Sprint(m.IntN(3)) }

func (m *model) fetch() {
	d := Demand{m.member(), 1 + m.Int64N(12), m.Int64N(10), m.IntN(2) == 0}
	log, count := &memoryLog{batches: m.batches, room: 1 + m.IntN(4)}, int64(0)
	for _, r := range m.leader.Acquire(m.now, d, log) {
		for o := r.First; o <= r.Last; o++ {
			switch {
			case m.confirmed[o]:
				m.Fatalf("repeated: offset %d", o)
			case m.now.Sub(m.failedAt[o]) < min(m.config.Backoff<<max(r.DeliveryCount-2, 0), m.config.BackoffMax):
				m.Fatalf("too early: offset %d", o)
			case m.locks[o].until.After(m.now):
				m.Fatalf("held twice: offset %d", o)
			case !slices.ContainsFunc(log.taken, func(b LogBatch) bool { return !b.Skip && b.First <= o && o <= b.Last }):
				m.Fatalf("offset %d is acquired without its batch", o)
			}
			m.locks[o] = modelLock{d.Member, m.now.Add(m.config.LockDuration)}
		}
		m.deliveries, count = append(m.deliveries, delivery{d.Member, r}), count+r.Len()
	}
	if locked, _ := m.leader.Locks(); d.Strict && count > d.MaxRecords || locked > m.config.MaxInFlight+7 {
		m.Fatalf("%+v got %d records, and %d are locked", d, count, locked)
	}
}

func (m *model) acknowledgeAny() {
	if len(m.deliveries) == 0 {
		return
	}
	i := m.IntN(len(m.deliveries))
	d := m.deliveries[i]
	if m.IntN(5) == 0 {
		d.member, d.Last = m.member(), d.First+m.Int64N(d.Len()+1)
	} else {
		m.deliveries = slices.Delete(m.deliveries, i, i+1)
	}
	types := make([]int8, max(1, d.Len()*m.Int64N(2)))
	for i := range types {
		types[i] = []int8{Accept, Accept, Accept, Release, Release, Reject, Renew}[m.IntN(7)]
	}
	m.acknowledge(d, types...)
}

func (m *model) acknowledge(d delivery, types ...int8) {
	owned, start := true, m.leader.start
	for o := max(d.First, start); o <= d.Last; o++ {
		owned = owned && m.locks[o].member == d.member && m.locks[o].until.After(m.now)
	}
	if _, err := m.leader.Acknowledge(m.now, d.member, []Ack{{d.First, d.Last, types}}); (err == nil) != owned {
		m.Fatalf("%+v: owned is %v, and the error is %v", d, owned, err)
	}
	for o := d.First; owned && o <= d.Last; o++ {
		delete(m.locks, o)
		switch types[int(o-d.First)%len(types)] {
		case Release:
			m.failedAt[o] = m.now
		case Renew:
			m.locks[o] = modelLock{d.member, m.now.Add(m.config.LockDuration)}
		case Accept:
			m.accepted[o], m.finished[o], m.everAccepted[o] = m.leader.Version(), m.finished[o] || o >= start, true
		case Reject:
			if o >= start {
				m.rejected[o], m.finished[o] = m.leader.Version(), true
			}
		}
	}
}

func (m *model) disconnect() {
	member := m.member()
	m.leader.ReleaseMember(m.now, member)
	for o, l := range m.locks {
		if l.member == member && l.until.After(m.now) {
			m.failedAt[o] = m.now
		}
	}
	maps.DeleteFunc(m.locks, func(_ int64, l modelLock) bool { return l.member == member })
}

func (m *model) wait() {
	m.now = m.now.Add(time.Duration(m.Int64N(int64(m.config.LockDuration))))
	m.leader.Expire(m.now)
}

func (m *model) startWrite() {
	leader, key, accepted, confirmed, u := m.leader, m.key, m.accepted, m.confirmed, m.leader.Unsaved()
	rejected, owed := m.rejected, m.owed
	u.LeaderEpoch = m.epoch
	m.inFlight = append(m.inFlight, func() {
		// A deposed leader still confirms what the coordinator takes from it. A discarded state has nobody waiting.
		if m.call(share.Write, key, u.State).Code != 0 || m.IntN(5) == 0 || leader != m.leader && u.LeaderEpoch == m.epoch {
			return
		}
		leader.Saved(u)
		for o, version := range accepted {
			confirmed[o] = confirmed[o] || leader.IsSaved(version)
		}
		for o, version := range rejected {
			owed[o] = owed[o] || leader.IsSaved(version)
		}
	})
}

// deliverWrite reorders, loses and duplicates writes.
func (m *model) deliverWrite() {
	if len(m.inFlight) == 0 {
		return
	}
	i := m.IntN(len(m.inFlight))
	if m.IntN(8) > 0 {
		m.inFlight[i]()
	}
	if m.IntN(4) > 0 {
		m.inFlight = slices.Delete(m.inFlight, i, i+1)
	}
}

// writeLetters writes some of the first dead letters.
func (m *model) writeLetters() {
	due := m.leader.DeadLetters()
	if len(due) == 0 {
		return
	}
	end := due[0].First + m.Int64N(10)
	for _, l := range due {
		for o := l.First; o <= l.Last && o < end; o++ {
			m.lettered[o] = true
		}
	}
	m.leader.Archive(due, end)
}

func (m *model) drain() {
	for round := 0; m.leader.start < m.end; round++ {
		if round > 10_000 {
			m.Fatalf("stuck at offset %d of %d", m.leader.start, m.end)
		}
		m.deliveries = nil
		m.wait()
		m.writeLetters()
		m.fetch()
		for _, d := range m.deliveries {
			m.acknowledge(d, Accept)
		}
	}
	for _, b := range m.batches {
		for o := b.First; o <= b.Last && !b.Skip; o++ {
			if !m.finished[o] {
				m.Fatalf("skipped: offset %d", o)
			}
			if m.config.DeadLetters && m.owed[o] && !m.lettered[o] && !m.everAccepted[o] { // a late write may carry an earlier acceptance
				m.Fatalf("lost: offset %d", o)
			}
		}
	}
}

func TestModel(t *testing.T) {
	plan := seeds.Plan{Default: 100, CI: 3000, Long: 20_000}
	tally := seeds.NewTally(t, seeds.Bounds{
		"a confirmed acceptance": seeds.AtLeast(0.5),
		"a dead letter":          seeds.AtLeast(0.25),
		"a pruned state log":     seeds.AtLeast(0.5),
	})
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			m := &model{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0)}
			m.config = Config{time.Minute, int16(2 + m.IntN(6)), 10 + m.Int64N(60), true, seed%2 == 0, 0, 2 * time.Minute}
			if seed%3 == 0 {
				m.config.Backoff = 10 * time.Second
			}
			common := []func(){m.produce, m.fetch, m.fetch, m.acknowledgeAny, m.acknowledgeAny, m.acknowledgeAny, m.startWrite, m.deliverWrite, m.writeLetters}
			steps := append(slices.Repeat(common, 4), m.wait, m.clean, m.disconnect, m.prune, m.crashLeader, m.crashCoordinator)
			m.crashCoordinator()
			for range 2 {
				m.recreateTopic()
				for range 400 {
					steps[m.IntN(len(steps))]()
				}
				m.drain()
			}
			tally.Add(map[string]bool{
				"a confirmed acceptance": slices.Contains(slices.Collect(maps.Values(m.confirmed)), true),
				"a dead letter":          len(m.lettered) > 0,
				"a pruned state log":     m.pruned > 0,
			})
		})
	}
}
