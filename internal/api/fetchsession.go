package api

import (
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/replica"
)

// Epochs of fetch sessions that are not counted ones.
const (
	initialSessionEpoch = 0  // begins a session; ends the one given
	finalSessionEpoch   = -1 // no session; ends the one given
)

// sessionEvictAge is how long a session lives for certain: it is evicted for another only when it was made, or used last, longer ago.
const sessionEvictAge = 2 * time.Minute

// sessionPartitionsMax bounds the partitions of all sessions together: what a client has this node remember costs more than to ask for it.
const sessionPartitionsMax = 1 << 20

// fetchSessions are the incremental fetch sessions of this node's clients.
type fetchSessions struct {
	slots         int // that many sessions at most,
	partitionsMax int // of that many partitions together

	// mu guards the fields below. It may be taken before a session's own mu.
	mu    lock.Mutex
	byID  map[int32]*fetchSession
	total int // partitions of all of them
}

func newFetchSessions(slots int) *fetchSessions {
	return &fetchSessions{slots: slots, partitionsMax: sessionPartitionsMax, byID: map[int32]*fetchSession{}}
}

// A fetchSession remembers what a client fetches and what it was told last, so that requests and answers need name only what changed.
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
	listed    bool          // it is in the session's active
	forgotten bool

	// What the client was told last; -1 makes the next answer tell it again.
	highWatermark, logStart int64
}

// A fetchAsk is what a client wants of a partition.
type fetchAsk struct {
	leaderEpoch int32 // -1: not given
	offset      int64
	lastEpoch   int32 // -1: not given
	maxBytes    int32
	// What a follower has. A highWatermark of MaxInt64 means that it does not wait for a higher one.
	logStart, highWatermark int64
}

// nextSessionEpoch goes from the largest back to 1: 0 and -1 mean something else.
func nextSessionEpoch(e int32) int32 {
	if e == math.MaxInt32 {
		return 1
	}
	return e + 1
}

// remove forgets a session, if there is such.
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

// add makes a session of parts, unless all slots are taken by sessions that are worth more: nil.
func (f *fetchSessions) add(byIDs, follower bool, parts []fetchPart) *fetchSession {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	for len(f.byID) >= f.slots || f.total+len(parts) > f.partitionsMax {
		if !f.evict(now, len(parts), follower) {
			return nil
		}
	}
	s := &fetchSession{byIDs: byIDs, follower: follower, created: now, used: now, epoch: 1, idle: replica.NewIdleSet(), partitions: make(map[partitionKey]*sessionPartition, len(parts))}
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

// evict makes room for a session of size partitions: it takes the place of the one that has lain idle longest, if that is long enough,
// else of the smallest that is old enough and not larger.
func (f *fetchSessions) evict(now time.Time, size int, follower bool) bool {
	var idlest, smallest *fetchSession
	for _, s := range f.byID {
		if idlest == nil || s.used.Before(idlest.used) {
			idlest = s
		}
		if !s.follower && (follower || now.Sub(s.created) > sessionEvictAge) && (smallest == nil || s.size < smallest.size || s.size == smallest.size && s.id < smallest.id) {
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

// resize tells the cache how large a session has become; false: too large, and the session is gone. One that was evicted
// meanwhile serves its last request.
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

// put adds a partition at the end, or changes what is asked of one that is there. Callers hold mu, or have made s.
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

// moveBack has p read after all others.
func (s *fetchSession) moveBack(p *sessionPartition) {
	s.turns++
	p.turn = s.turns
}

// tell notes what the client is told of a partition, and whether an incremental answer has to say it at all.
func (p *sessionPartition) tell(r *fetched) (must bool) {
	must = r.data.Size > 0
	if p.highWatermark != r.highWatermark {
		p.highWatermark, must = r.highWatermark, true
	}
	if p.logStart != r.logStart {
		p.logStart, must = r.logStart, true
	}
	if r.code != codeNone || r.diverges || r.redirects {
		p.highWatermark, must = -1, true // the next answer without error says it again
	}
	return must
}
