package txn

import (
	"strings"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
)

// An Init is an InitProducerId request with a transactional id.
type Init struct {
	TransactionalID string
	TimeoutMs       int32
	ProducerID      int64 // set by a producer that resumes after an error; -1 for a new one
	ProducerEpoch   int16
}

// An Initialised is the response to an Init.
type Initialised struct {
	Code          int16
	ProducerID    int64 // -1 unless Code is 0
	ProducerEpoch int16
	// NeedsID means that nothing was done, and that the caller must repeat the call with an unused producer id.
	NeedsID bool
}

// InitProducerID gives a transactional id to the caller and fences the previous producer. An open transaction is aborted first,
// and callers get CONCURRENT_TRANSACTIONS until that is complete. freshID is an unused producer id or -1.
func (s *Shard) InitProducerID(now time.Time, req Init, freshID int64, reply func(Initialised)) Effect {
	fail := func(code int16) Effect {
		return answer(func() { reply(Initialised{Code: code, ProducerID: noProducer, ProducerEpoch: noEpoch}) })
	}
	needsID := func() Effect {
		return answer(func() { reply(Initialised{ProducerID: noProducer, ProducerEpoch: noEpoch, NeedsID: true}) })
	}
	switch {
	case req.TransactionalID == "" || len(req.TransactionalID) > kmeta.MaxPlainString:
		return fail(codeInvalidRequest)
	case req.TimeoutMs <= 0 || time.Duration(req.TimeoutMs)*time.Millisecond > s.opts.Config.MaxTimeout:
		return fail(codeInvalidTimeout)
	}
	id := strings.Clone(req.TransactionalID)
	grant := func(n transit, last int16) Effect {
		return s.write(now, id, n, last, func(err error) {
			if err != nil {
				reply(Initialised{Code: codeOf(err), ProducerID: noProducer, ProducerEpoch: noEpoch})
				return
			}
			reply(Initialised{ProducerID: n.producerID, ProducerEpoch: n.epoch})
		})
	}
	t := s.ids[id]
	if t == nil {
		// If the request has a producer id and epoch, its transactional id is no longer known here, and it is treated as new.
		if freshID == noProducer {
			return needsID()
		}
		return grant(transit{
			producerID: freshID, previousID: freshID, nextID: noProducer, nextEpochTag: noEpoch,
			timeoutMs: req.TimeoutMs, start: noTimestamp, lastUpdate: now.UnixMilli(),
		}, noEpoch)
	}
	if t.state.prepared() {
		return fail(codeConcurrent)
	}
	resumes := req.ProducerID != noProducer
	// The previous producer id is accepted only if its epochs were exhausted: the response with the new id was then lost.
	missedNewID := req.ProducerID == t.previousID && req.ProducerEpoch >= exhausted
	if resumes && req.ProducerID != t.producerID && !missedNewID {
		return fail(codeProducerFenced)
	}
	if t.state == Ongoing {
		if s.fenceNeedsID(t) && freshID == noProducer {
			return needsID()
		}
		s.opts.OnEvent(Event{t.id, EventFenced, t.producerID, t.epoch, "another InitProducerId of its transactional id"})
		return s.fence(now, t, freshID, func(err error) {
			code := codeConcurrent
			if err != nil {
				code = codeOf(err)
			}
			reply(Initialised{Code: code, ProducerID: noProducer, ProducerEpoch: noEpoch})
		})
	}
	n := t.next(Empty, now)
	n.timeoutMs = req.TimeoutMs
	n.partitions = nil
	n.start = noTimestamp
	if t.inherited && !resumes && s.opts.HighestEpoch != nil {
		n.epoch = max(n.epoch, s.opts.HighestEpoch(t.producerID)) // keeps I4
	}
	last := noEpoch
	switch {
	case resumes && req.ProducerEpoch != t.epoch:
		if t.lastEpoch == noEpoch || req.ProducerEpoch != t.lastEpoch {
			return fail(codeProducerFenced)
		}
		return grant(n, t.lastEpoch) // a retry gets the same response
	case n.exhaustedEpoch():
		if freshID == noProducer {
			return needsID()
		}
		n.producerID, n.epoch = freshID, 0
	default:
		n.epoch++
	}
	if resumes {
		last = t.epoch
	}
	return grant(n, last)
}
