package sharefetch

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/share/deadletter"
)

const (
	// resumeDelay is the pause before each search, in which changes of the metadata gather.
	resumeDelay = time.Second
	// searchedAtOnce bounds the share partitions in one request to the share coordinators.
	searchedAtOnce = 1000
)

// A resumer finds the dead letters that earlier leaders left unwritten. Their group may have no consumer for a long time.
type resumer struct {
	mu           lock.Mutex // guards the fields below. Nothing is taken under it
	due, running bool
	again        map[kmeta.TopicIDPartition]bool // to search although the leader epoch is the same

	searched map[kmeta.TopicIDPartition]replica.Epoch // belongs to the goroutine that runs
}

// Apply follows a metadata change that the replicas have already applied. It does not block. keeps I6
func (m *Manager) Apply(img *metadata.Image) {
	if img.DeadLettersEnabled() {
		m.resumeLater()
	}
}

// resumeLater has the partitions searched that this broker has begun to lead, and the given ones.
func (m *Manager) resumeLater(again ...kmeta.TopicIDPartition) {
	r := &m.resumer
	r.mu.Lock()
	for _, id := range again {
		if r.again == nil {
			r.again = map[kmeta.TopicIDPartition]bool{}
		}
		r.again[id] = true
	}
	start := !r.running
	r.due, r.running = true, true
	r.mu.Unlock()
	if !start {
		return
	}
	m.background(func() {
		for more := true; more && timing.Sleep(m.ctx, resumeDelay); {
			r.mu.Lock()
			maps.DeleteFunc(r.searched, func(id kmeta.TopicIDPartition, _ replica.Epoch) bool { return r.again[id] })
			r.due, r.again = false, nil
			r.mu.Unlock()
			complete := m.resume()
			r.mu.Lock()
			r.running = r.due || !complete
			more = r.running
			r.mu.Unlock()
		}
	})
}

// resume makes one search, and reports whether all share coordinators answered.
func (m *Manager) resume() (complete bool) {
	img := m.options.Image()
	groups := deadletter.Groups(img)
	if len(groups) == 0 {
		return true
	}
	led, fresh := map[kmeta.TopicIDPartition]replica.Epoch{}, []kmeta.TopicIDPartition(nil)
	for t := range img.Topics() {
		for i := range t.Partitions {
			id := kmeta.TopicIDPartition{TopicID: t.ID, Partition: int32(i)}
			r := m.options.Replica(id.TopicID, id.Partition)
			if r == nil {
				continue
			}
			if _, epoch := r.Leader(); r.CheckLeader(epoch) == nil {
				if before, ok := m.resumer.searched[id]; !ok || before != epoch {
					fresh = append(fresh, id)
				}
				led[id] = epoch
			}
		}
	}
	var failed []kmeta.TopicIDPartition
	for _, group := range groups {
		for some := range slices.Chunk(fresh, searchedAtOnce) {
			failed = append(failed, m.resumeGroup(group, some, led)...)
		}
	}
	for _, id := range failed {
		delete(led, id)
	}
	m.resumer.searched = led
	return len(failed) == 0
}

// resumeGroup loads the share partitions of a group that have archiving records. It returns the partitions to search again.
func (m *Manager) resumeGroup(group string, ids []kmeta.TopicIDPartition,
	epochs map[kmeta.TopicIDPartition]replica.Epoch) (failed []kmeta.TopicIDPartition) {
	requests := make([]share.Request, len(ids))
	for i, id := range ids {
		requests[i] = share.Request{Key: share.Key{GroupID: group, TopicID: id.TopicID, Partition: id.Partition}, State: share.State{LeaderEpoch: int32(epochs[id])}}
	}
	narrow := func(op share.Op, keep func(share.State) bool) {
		var kept []share.Request
		for i, result := range m.options.States.Do(m.ctx, op, requests...) {
			if r := requests[i]; result.Code == kerr.CoordinatorNotAvailable.Code {
				failed = append(failed, kmeta.TopicIDPartition{TopicID: r.TopicID, Partition: r.Partition})
			} else if result.Code == 0 && keep(result.State) {
				kept = append(kept, r)
			}
		}
		requests = kept
	}
	narrow(share.Summary, func(s share.State) bool { return s.StartOffset != share.Unset }) // which, unlike a read, writes nothing
	narrow(share.Read, func(s share.State) bool {
		return slices.ContainsFunc(s.Batches, func(b share.Batch) bool { return b.DeliveryState == share.Archiving })
	})
	for _, r := range requests {
		p := m.use(r.Key)
		if !p.loadNow() {
			failed = append(failed, kmeta.TopicIDPartition{TopicID: r.TopicID, Partition: r.Partition})
		}
		m.leave(p)
	}
	return failed
}

// loadNow reports whether the state is in memory, after loading it if nobody else does.
func (p *partition) loadNow() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r, err := p.leader(); err == nil && p.state == nil && !p.loading {
		p.loading = true
		p.mu.Unlock()
		p.load(r)
		p.mu.Lock()
	}
	return p.state != nil
}
