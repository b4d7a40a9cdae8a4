package api

import (
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/replica"
)

// Fetch session epochs with a special meaning.
const (
	initialSessionEpoch = 0  // begins a session; ends the one given
	finalSessionEpoch   = -1 // no session; ends the one given
)

// sessionEvictAge is how long a session is safe from eviction by a consumer's session. After that, it can be evicted for being
// unused for that long, or for being small.
const sessionEvictAge = 2 * time.Minute

// sessionPartitionsMax bounds the partitions of all sessions together, because a partition costs this node more memory than it
// costs a client to request it.
const sessionPartitionsMax = 1 << 20

// fetchSessions are the incremental fetch sessions of this node's clients.
type fetchSessions struct {
	slots         int // the maximum number of sessions
	partitionsMax int // the maximum number of partitions in all sessions

	// mu guards the fields below. It may be taken before a session's own mu.
	mu    lock.Mutex
	byID  map[int32]*fetchSession
	total int // the number of partitions in all sessions
}

func newFetchSessions(slots int) *fetchSessions {
	affordable := int(min(sessionPartitionsMax, memory.Limit()/8/partitionBytes))
	return &fetchSessions{slots: slots, partitionsMax: affordable, byID: map[int32]*fetchSession{}}
}

// A fetchSession holds what a client fetches and what it was last sent, so that requests and responses need name only changes.
type fetchSession struct {
	id       int32
	byIDs    bool // names topics by ids (v13 and later)
	follower bool // a follower's session displaces any consumer's
	created  time.Time

	// used and size are guarded by fetchSessions.mu.
	used time.Time
	size int

	// mu guards the fields below.
	mu         lock.Mutex
	epoch      int32 // of the next request
	partitions map[partitionKey]*sessionPartition
	active     []*sessionPartition // includes all that are neither idle nor forgotten
	idle       *replica.IdleSet
	turns      int64
	// When, and in which view, all partitions were last read.
	reviewed time.Time
	view     fetchView
	dropped  bool
}

// A partitionKey names a partition within a session: by the topic's name or by its id, as the session's requests do.
type partitionKey struct {
	topic     string
	id        kmeta.UUID
	partition int32
}

// A sessionPartition is one partition of a session.
type sessionPartition struct {
	key       partitionKey
	ask       fetchAsk
	turn      int64         // partitions are read in this order; one that gave data goes to the end
	idle      *replica.Idle // nil: it is active
	listed    bool          // it is in fetchSession.active
	forgotten bool

	// The values last sent to the client. -1 makes the next response send them again.
	highWatermark, logStart int64
}

// A fetchAsk holds the request's fields for one partition.
type fetchAsk struct {
	leaderEpoch int32 // -1: not given
	offset      int64
	lastEpoch   int32 // -1: not given
	maxBytes    int32
	// What a follower has. A highWatermark of MaxInt64 means that it does not wait for a higher one.
	logStart, highWatermark int64
}

// nextSessionEpoch wraps around to 1, because 0 and -1 have special meanings.
func nextSessionEpoch(e int32) int32 {
	if e == math.MaxInt32 {
		return 1
	}
	return e + 1
}

// remove deletes a session, if it exists.
func (f *fetchSessions) remove(id int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.drop(id)
}

// drop is remove under mu.
func (f *fetchSessions) drop(id int32) {
	if s := f.byID[id]; s != nil {
		f.total -= s.size
		delete(f.byID, id)
		s.end()
	}
}

// touch finds a session and marks it as used.
func (f *fetchSessions) touch(id int32) *fetchSession {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.byID[id]
	if s != nil {
		s.used = time.Now()
	}
	return s
}

// add creates a session of parts. It returns nil if the cache is full and no session can be evicted.
func (f *fetchSessions) add(byIDs, follower bool, parts []fetchPart) *fetchSession {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	for len(f.byID) >= f.slots || f.total+len(parts) > f.partitionsMax {
		if !f.evict(now, len(parts), follower) {
			return nil
		}
	}
	s := &fetchSession{
		byIDs: byIDs, follower: follower, created: now, used: now, epoch: 1, idle: replica.NewIdleSet(),
		partitions: make(map[partitionKey]*sessionPartition, len(parts)),
	}
	for s.id == 0 || f.byID[s.id] != nil {
		s.id = rand.Int32()
	}
	for i := range parts {
		parts[i].cached = s.put(parts[i].key, parts[i].ask)
	}
	s.size = len(s.partitions)
	f.total += s.size
	f.byID[s.id] = s
	return s
}

// evict drops one session for a new one of size partitions: the least recently used, if it was unused for sessionEvictAge, or else
// the smallest consumer session that is older than that and no larger. A follower evicts a consumer session of any age and size.
func (f *fetchSessions) evict(now time.Time, size int, follower bool) bool {
	var idlest, smallest *fetchSession
	for _, s := range f.byID {
		if idlest == nil || s.used.Before(idlest.used) {
			idlest = s
		}
		evictable := !s.follower && (follower || now.Sub(s.created) > sessionEvictAge)
		if evictable && (smallest == nil || s.size < smallest.size || (s.size == smallest.size && s.id < smallest.id)) {
			smallest = s
		}
	}
	switch {
	case idlest != nil && now.Sub(idlest.used) > sessionEvictAge:
		f.drop(idlest.id)
	case smallest != nil && (follower || smallest.size <= size):
		f.drop(smallest.id)
	default:
		return false
	}
	return true
}

// resize records a session's new size. If that is too large, it drops the session and returns false. A session that was evicted
// meanwhile still serves its last request.
func (f *fetchSessions) resize(s *fetchSession, size int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byID[s.id] != s {
		return true
	}
	if f.total+size-s.size > f.partitionsMax {
		f.drop(s.id)
		return false
	}
	f.total += size - s.size
	s.size = size
	return true
}

// put adds a partition at the end of the read order, or updates one that the session has. The caller holds mu, or has just created s.
func (s *fetchSession) put(key partitionKey, ask fetchAsk) *sessionPartition {
	p := s.partitions[key]
	if p == nil {
		key.topic = strings.Clone(key.topic) // it was a view of a request
		p = &sessionPartition{key: key, highWatermark: -1, logStart: -1}
		s.partitions[key] = p
		s.moveBack(p)
	}
	p.ask = ask
	s.activate(p)
	return p
}

func (s *fetchSession) forget(key partitionKey) {
	if p := s.partitions[key]; p != nil {
		delete(s.partitions, key)
		p.forgotten = true
		s.activate(p) // ends its idle time
	}
}

// moveBack moves p to the end of the read order.
func (s *fetchSession) moveBack(p *sessionPartition) {
	s.turns++
	p.turn = s.turns
}

// recordResponse stores the offsets that the client is sent for a partition, and reports whether an incremental response must
// include the partition.
func (p *sessionPartition) recordResponse(r *fetched, follower bool) (must bool) {
	must = r.Data.Size > 0 || r.Diverges || r.Redirects
	if p.highWatermark != int64(r.HighWatermark) {
		p.highWatermark, must = int64(r.HighWatermark), true
	}
	if p.logStart != int64(r.LogStart) {
		p.logStart, must = int64(r.LogStart), true
	}
	// A follower that has to truncate ignores the high watermark, because its records below it may be the wrong ones.
	if r.code != codeNone || (follower && r.Diverges) {
		p.highWatermark, must = -1, true // the next response without an error sends it again
	}
	return must
}
