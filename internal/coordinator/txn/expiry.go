package txn

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/kmeta"
)

// tombstonesMax and tombstonesBytesMax bound one batch of tombstones for expired transactional ids.
const (
	tombstonesMax      = 1000
	tombstonesBytesMax = 256 << 10
)

// NextTimer returns when Tick must next be called. It may be early, never late.
func (s *Shard) NextTimer() (time.Time, bool) {
	if invariants.Enabled { // callers ask after each event
		s.checkUnchanged()
	}
	switch {
	case !s.loaded:
		return time.Time{}, false
	case len(s.due) > 0:
		return time.Time{}, true // now
	case s.nextExpiry.Before(s.nextAbort):
		return s.nextExpiry, true
	}
	return s.nextAbort, true
}

// Tick runs the periodic checks that are due, and returns the next abort or expiry that they found, or else the zero Effect.
func (s *Shard) Tick(now time.Time) Effect {
	if len(s.due) == 0 && s.loaded {
		if !now.Before(s.nextAbort) {
			s.nextAbort = now.Add(s.opts.Config.AbortInterval)
			s.findTimedOut(now)
		}
		if !now.Before(s.nextExpiry) {
			s.nextExpiry = now.Add(s.opts.Config.ExpiryInterval)
			s.findExpired(now)
		}
	}
	if len(s.due) == 0 {
		return Effect{}
	}
	do := s.due[0]
	s.due = s.due[1:]
	return do(now)
}

// noTimeout marks a transaction of a two-phase commit (KIP-939), which only its external coordinator may end.
const noTimeout = math.MaxInt32

func (t *transaction) timedOut(now time.Time) bool {
	return t.state == Ongoing && t.timeoutMs != noTimeout && now.Sub(t.startedAt) > time.Duration(t.timeoutMs)*time.Millisecond
}

func (t *transaction) expired(now time.Time, after time.Duration) bool {
	return t.state.idle() && now.Sub(t.updatedAt) >= after
}

// matching returns the transactions that match, sorted by transactional id.
func (s *Shard) matching(match func(*transaction) bool) []*transaction {
	var all []*transaction
	for _, t := range s.ids {
		if match(t) {
			all = append(all, t)
		}
	}
	slices.SortFunc(all, func(a, b *transaction) int { return cmp.Compare(a.id, b.id) })
	return all
}

// findTimedOut queues an abort for each transaction that has exceeded its timeout.
func (s *Shard) findTimedOut(now time.Time) {
	for _, t := range s.matching(func(t *transaction) bool { return t.timedOut(now) }) {
		s.due = append(s.due, func(now time.Time) Effect {
			if s.ids[t.id] != t {
				return Effect{} // it has changed meanwhile, so the next check decides
			}
			freshID := noProducer
			if s.fenceNeedsID(t) {
				if freshID = s.opts.NewProducerID(); freshID == noProducer {
					return Effect{} // the next check tries again
				}
			}
			s.opts.OnEvent(Event{t.id, EventTimedOut, t.producerID, t.epoch,
				fmt.Sprintf("it was open for %d ms, and its timeout is %d ms", now.Sub(t.startedAt).Milliseconds(), t.timeoutMs)})
			return s.fence(now, t, freshID, func(error) {}) // if the append fails, the next check finds it again
		})
	}
}

// findExpired queues tombstones for the transactional ids that were unused for transactional.id.expiration.ms.
func (s *Shard) findExpired(now time.Time) {
	var found []*transaction
	bytes := 0
	flush := func() {
		if len(found) == 0 {
			return
		}
		batch := found
		s.due = append(s.due, func(now time.Time) Effect { return s.forget(now, batch) })
		found, bytes = nil, 0
	}
	for _, t := range s.matching(func(t *transaction) bool { return t.expired(now, s.opts.Config.Expiration) }) {
		if len(found) == tombstonesMax || bytes+len(t.id) > tombstonesBytesMax {
			flush()
		}
		found = append(found, t)
		bytes += len(t.id)
	}
	flush()
}

func (s *Shard) forget(now time.Time, expired []*transaction) Effect {
	var e Effect
	for _, t := range expired {
		if s.ids[t.id] != t || !t.expired(now, s.opts.Config.Expiration) {
			continue
		}
		e.Records = append(e.Records, Record{Key: kmeta.AppendKey(nil, &kmeta.TransactionLogKey{TransactionalID: t.id})})
		s.opts.OnEvent(Event{t.id, EventExpired, t.producerID, t.epoch,
			fmt.Sprintf("it was last used %d ms ago, and transactional.id.expiration.ms is %d",
				now.Sub(t.updatedAt).Milliseconds(), s.opts.Config.Expiration.Milliseconds())})
	}
	return e
}
