package sharefetch

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/share/sharepartition"
)

// The session epochs that open and close a session.
const (
	openEpoch  = 0
	closeEpoch = -1
)

// unknownMax bounds the partitions of a session that do not exist. Further ones get their error once and are dropped.
const unknownMax = 1024

type sessionKey struct{ group, member string }

// A session is the partitions that a member fetches from this broker.
type session struct {
	m *Manager
	sessionKey

	// mu guards the fields below. A request holds it except while it waits for records.
	mu      longLock
	epoch   int32         // of the next request
	ended   chan struct{} // closed when the session is closed or opened again; nil: not open
	removed bool
	detach  func() bool // stops watching the connection
	entries []*entry
	byID    map[kmeta.TopicIDPartition]*entry
	turn    int // which entry is read first
}

type entry struct {
	kmeta.TopicIDPartition
	// fetching is false for a forgotten partition, which stays while the member holds records of it.
	fetching  bool
	failing   bool       // its last fetch had an error
	partition *partition // nil until its first authorized use
}

// session returns the locked session of a request, and advances its epoch.
func (m *Manager) session(conn context.Context, r *Request) (*session, error) {
	if r.Epoch == openEpoch && r.Fetch == nil {
		return nil, kerr.InvalidShareSessionEpoch
	}
	if r.Epoch == openEpoch && slices.ContainsFunc(r.Partitions, func(p PartitionRequest) bool { return len(p.Acks) > 0 }) {
		return nil, &sharepartition.Error{Code: kerr.InvalidRequest, Reason: "The request that opens a share session cannot acknowledge records."}
	}
	for {
		s, err := m.find(sessionKey{r.Group, r.Member}, r.Epoch == openEpoch)
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		switch {
		case s.removed:
			s.mu.Unlock()
			continue
		case r.Epoch == openEpoch:
			s.open(conn)
		case r.Epoch != s.epoch && r.Epoch != closeEpoch:
			s.mu.Unlock()
			return nil, kerr.InvalidShareSessionEpoch
		}
		s.epoch = r.Epoch%math.MaxInt32 + 1
		return s, nil
	}
}

func (m *Manager) find(key sessionKey, create bool) (*session, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch s := m.sessions[key]; {
	case s != nil:
		return s, nil
	case !create:
		return nil, kerr.ShareSessionNotFound
	case len(m.sessions) >= m.limits.sessions:
		return nil, kerr.ShareSessionLimitReached
	}
	s := &session{
		m: m, mu: newLongLock(), sessionKey: sessionKey{strings.Clone(key.group), strings.Clone(key.member)},
		byID: map[kmeta.TopicIDPartition]*entry{},
	}
	m.sessions[s.sessionKey] = s
	return s, nil
}

// open binds the session to a connection. If it was open before, the member keeps its locks. keeps I5
func (s *session) open(conn context.Context) {
	s.end()
	ended := make(chan struct{})
	s.ended = ended
	s.detach = context.AfterFunc(conn, func() {
		s.m.background(func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.ended == ended {
				s.close()
			}
		})
	})
}

func (s *session) end() {
	if s.ended != nil {
		s.detach()
		close(s.ended)
		s.ended = nil
	}
	for _, e := range s.entries {
		e.fetching, e.failing = false, false
	}
}

func (s *session) close() {
	s.end()
	s.drop(func(*entry) bool { return true })
	s.removed = true
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	delete(s.m.sessions, s.sessionKey)
}

// update adds and forgets the partitions of a fetch.
func (s *session) update(r *Request) {
	for _, p := range r.Partitions {
		e := s.byID[p.TopicIDPartition]
		if e == nil {
			e = &entry{TopicIDPartition: p.TopicIDPartition}
			s.byID[e.TopicIDPartition], s.entries = e, append(s.entries, e)
		} else if !e.fetching && e.partition != nil {
			e.partition.recheck()
		}
		e.fetching = true
	}
	for _, id := range r.Fetch.Forget {
		if e := s.byID[id]; e != nil {
			e.fetching = false
		}
	}
}

// trim drops the entries that are no longer needed.
func (s *session) trim() {
	img, unknown := s.m.options.Image(), 0
	s.drop(func(e *entry) bool {
		if !e.fetching {
			return e.partition == nil || !e.partition.holds(s.member)
		}
		if t := img.TopicByID(e.TopicID); t != nil && hasPartition(t, e.TopicIDPartition) {
			return false
		}
		unknown++
		return unknown > unknownMax
	})
}

// drop removes entries and releases the member's records in them.
func (s *session) drop(chosen func(*entry) bool) {
	var leaving []*partition
	s.entries = slices.DeleteFunc(s.entries, func(e *entry) bool {
		if !chosen(e) {
			return false
		}
		e.fetching = false // for a fetch that is waiting
		if delete(s.byID, e.TopicIDPartition); e.partition != nil {
			leaving = append(leaving, e.partition)
		}
		return true
	})
	inParallel(leaving, func(p *partition) {
		p.release(s.member)
		s.m.leave(p)
	})
}

// inParallel calls f for each item, so that their writes wait for replication together.
func inParallel[T any](items []T, f func(T)) {
	if len(items) == 1 {
		f(items[0])
		return
	}
	var workers sync.WaitGroup
	for first := range min(len(items), callsAtOnce) {
		workers.Go(func() {
			for i := first; i < len(items); i += callsAtOnce {
				f(items[i])
			}
		})
	}
	workers.Wait()
}
