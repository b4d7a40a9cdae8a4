package schemaregistry

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/security/acl"
)

// A Status describes a node's registry, for metrics and findings.
type Status struct {
	// Unreadable is why the topic could not be read since UnreadableSince, or nil.
	Unreadable      error
	UnreadableSince time.Time

	// Loaded means that the node has a copy of the topic. The next three are zero otherwise.
	Loaded            bool
	Subjects, Schemas int
	Damaged           []Damage

	// Requests counts the responses of the API by their class: "2xx", "4xx" and "5xx".
	Requests                        map[string]int64
	RefusedBatches, DeferredBatches int64
	LastRefusal                     *Refusal // nil if there was none
	Counts                          []Count
}

// A Refusal says why validation has refused a batch for good, or has counted a record. keeps I14
type Refusal struct {
	Topic, Reason string
	Producer      acl.Session
	At            time.Time
}

type counts struct {
	succeeded, refused, failed      atomic.Int64 // requests
	refusedBatches, deferredBatches atomic.Int64
	lastRefusal                     atomic.Pointer[Refusal]
}

func (c *counts) request(r Response) {
	switch {
	case r.Status >= http.StatusInternalServerError:
		c.failed.Add(1)
	case r.Status >= http.StatusBadRequest:
		c.refused.Add(1)
	default:
		c.succeeded.Add(1)
	}
}

// A readFailure is the last of several failures in a row, and the time of the first.
type readFailure struct {
	err   error
	since time.Time
}

func (r *Registry) noteFailure(err error) {
	failure := &readFailure{err, time.Now()}
	if first := r.failure.Load(); first != nil {
		failure.since = first.since
	}
	r.failure.Store(failure)
}

// Status waits for no disk and no other node. It returns nil unless the node serves the API or has validated records. r may be nil.
func (r *Registry) Status() *Status {
	if r == nil {
		return nil
	}
	c := &r.counts
	status := &Status{
		Requests:       map[string]int64{"2xx": c.succeeded.Load(), "4xx": c.refused.Load(), "5xx": c.failed.Load()},
		RefusedBatches: c.refusedBatches.Load(), DeferredBatches: c.deferredBatches.Load(), LastRefusal: c.lastRefusal.Load(),
		Counts: r.checked.counts(r.options.Image.Load()),
	}
	s := r.copy.current.Load()
	if !r.options.Enabled && s == nil && status.RefusedBatches+status.DeferredBatches == 0 && len(status.Counts) == 0 {
		return nil
	}
	if failure := r.failure.Load(); failure != nil {
		status.Unreadable, status.UnreadableSince = failure.err, failure.since
	}
	if s != nil {
		status.Loaded, status.Damaged = true, s.damage()
		status.Subjects, status.Schemas = s.size()
	}
	return status
}

// IsEmpty reports whether the topic is known to have never given an id, and has no damaged records that may have been schemas.
func (r *Registry) IsEmpty(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s, err := r.catchUp(ctx)
	if err != nil {
		return false
	}
	return !s.gaveID() && len(s.damage()) == 0 && r.confirmLeader(ctx, s.position()) == nil
}

func (s *state) gaveID() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.lastIDs) > 0
}

// size counts softly deleted versions too.
func (s *state) size() (subjects, schemas int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.subjects), len(s.byID)
}

// damage lists the records that were skipped, and those that give an id a second meaning. keeps I6
func (s *state) damage() []Damage {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := append([]Damage{}, s.damaged...)
	for id := range s.ambiguous {
		if first, other := s.twoMeanings(id); other != nil && len(all) < damagedMax {
			problem := fmt.Sprintf("the id %d stands for two schemas, %v and %v: delete the wrong one permanently", id.id, first, other)
			all = append(all, Damage{Offset: max(first.offset, other.offset), Problem: problem})
		}
	}
	slices.SortStableFunc(all, func(a, b Damage) int { return cmp.Compare(a.Offset, b.Offset) })
	return all
}

// twoMeanings returns two versions that have an id and differ in their schemas, or nil. The caller holds s.mu.
func (s *state) twoMeanings(id idInContext) (first, other *version) {
	versions := s.byID[id]
	for _, v := range versions {
		if v.text != versions[0].text && sortedSum(v.text) != sortedSum(versions[0].text) {
			return versions[0], v
		}
	}
	return nil, nil
}
