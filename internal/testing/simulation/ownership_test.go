package simulation

import (
	"maps"
	"slices"
	"sync"
	"testing"
	"time"
)

// leaseTime is how long after it has sent a request a member may trust the assignment that the answer confirmed.
// The margin is for a deposed coordinator that answers while its successor begins the sessions.
const leaseTime = sessionTimeout - 500*time.Millisecond

// An identity is how a member names itself to the coordinator.
type identity struct {
	id       string
	instance *string
	epoch    int32 // or generation
}

// A lease is a member's belief that it owns partitions.
type lease struct {
	partitions []topicPartition
	until      time.Time
}

func (l lease) valid() bool { return time.Now().Before(l.until) }

// ownership is what the members believe. Its keys are member ids.
type ownership struct {
	t      *testing.T
	mu     sync.Mutex
	leases map[string]lease
	last   map[topicPartition]string // who owned each partition last
}

func newOwnership(t *testing.T) ownership {
	return ownership{t: t, leases: map[string]lease{}, last: map[topicPartition]string{}}
}

// claim replaces a member's lease, and checks that nobody else believes to own one of its partitions.
func (o *ownership) claim(id string, l lease) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.leases, id)
	if !l.valid() {
		return
	}
	for _, tp := range l.partitions {
		if other := o.ownerOf(tp); other != "" {
			o.t.Errorf("SAFETY: at %s, member %s is given %v, which %s still owns", time.Now().Format(time.StampMilli), id, tp, other)
		}
		o.last[tp] = id
	}
	o.leases[id] = l
}

// ownerOf returns "" if a partition has no owner. mu is held.
func (o *ownership) ownerOf(tp topicPartition) string {
	if l := o.leases[o.last[tp]]; l.valid() && slices.Contains(l.partitions, tp) {
		return o.last[tp]
	}
	return ""
}

func (o *ownership) owned(tp topicPartition) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ownerOf(tp) != ""
}

func (o *ownership) lastOwner(tp topicPartition) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.last[tp]
}

// throughout calls do, and returns the members that held a lease before it, and still hold that lease or a renewal of it.
func (o *ownership) throughout(do func()) (ids []string) {
	o.mu.Lock()
	before := maps.Clone(o.leases)
	o.mu.Unlock()
	do()
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, l := range before {
		if l.valid() && o.leases[id].valid() {
			ids = append(ids, id)
		}
	}
	return ids
}
