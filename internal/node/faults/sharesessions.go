package faults

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareSessions tracks the partitions in each open connection's share session, because only a session's first
// ShareFetch names them. Forcing a new session, as is done for Fetch, would lose the client's acknowledgements.
type shareSessions struct {
	mu   sync.Mutex
	open map[context.Context]*shareSession // by the connection's context
}

// A shareSession is a session as its client sees it. Only the requests of its connection use it, one at a time.
type shareSession struct {
	partitions map[sharePartition]bool
	suspended  bool // an error has taken partitions out of the session on the node, so each later request must name them all
}

type sharePartition struct {
	topic [16]byte
	index int32
}

// The epochs of the requests that open and close a session.
const (
	openingEpoch = 0
	closingEpoch = -1
)

func (s *shareSessions) of(conn context.Context) *shareSession {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[context.Context]*shareSession{}
	}
	if s.open[conn] == nil {
		s.open[conn] = &shareSession{partitions: map[sharePartition]bool{}}
		context.AfterFunc(conn, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.open, conn)
		})
	}
	return s.open[conn]
}

// complete applies a request to the session, and adds the session's other partitions to the request. It reports whether the
// node needs these.
func (s *shareSession) complete(r *kmsg.ShareFetchRequest) (needed bool) {
	if r.ShareSessionEpoch == openingEpoch || r.ShareSessionEpoch == closingEpoch {
		clear(s.partitions)
	}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			s.partitions[sharePartition{t.TopicID, p.Partition}] = true
		}
	}
	for _, t := range r.ForgottenTopicsData {
		for _, p := range t.Partitions {
			delete(s.partitions, sharePartition{t.TopicID, p})
		}
	}
	for p := range s.absentFrom(r) {
		at := slices.IndexFunc(r.Topics, func(t kmsg.ShareFetchRequestTopic) bool { return t.TopicID == p.topic })
		if at < 0 {
			at, r.Topics = len(r.Topics), append(r.Topics, kmsg.ShareFetchRequestTopic{TopicID: p.topic})
		}
		r.Topics[at].Partitions = append(r.Topics[at].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p.index})
	}
	return s.suspended
}

// suspendOthers makes the node forget the partitions that r lacks, so that it acquires none of their records.
func (s *shareSession) suspendOthers(r *kmsg.ShareFetchRequest) {
	s.suspended = true
	if r.ShareSessionEpoch == openingEpoch || r.ShareSessionEpoch == closingEpoch {
		return
	}
	for p := range s.absentFrom(r) {
		r.ForgottenTopicsData = append(r.ForgottenTopicsData,
			kmsg.ShareFetchRequestForgottenTopicsData{TopicID: p.topic, Partitions: []int32{p.index}})
	}
}

// absentFrom returns the partitions of the session that a request does not name.
func (s *shareSession) absentFrom(r *kmsg.ShareFetchRequest) map[sharePartition]bool {
	absent := maps.Clone(s.partitions)
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			delete(absent, sharePartition{t.TopicID, p.Partition})
		}
	}
	return absent
}
