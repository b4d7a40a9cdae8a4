package txn

import "time"

// An End is an EndTxn.
type End struct {
	Producer
	Commit  bool
	Version int16 // of the client's protocol: V0, or V2, where the epoch rises with each transaction
}

// An Ended is the answer.
type Ended struct {
	Code int16
	// With V2, what the producer goes on with; else, and unless Code is 0, -1.
	ProducerID    int64
	ProducerEpoch int16
	// NeedsID: nothing was done, and the event is to be tried again with a producer id at hand that nobody has had.
	NeedsID bool
}

// EndTxn decides the producer's transaction. The answer comes when the decision is committed; markers follow.
// freshID is an unused producer id, which V2 needs when epochs have run out; -1: none is at hand.
func (s *Shard) EndTxn(now time.Time, req End, freshID int64, reply func(Ended)) Effect {
	fail := func(code int16) Effect {
		return answer(func() { reply(Ended{Code: code, ProducerID: noProducer, ProducerEpoch: noEpoch}) })
	}
	if req.TransactionalID == "" {
		return fail(codeInvalidRequest)
	}
	t := s.ids[req.TransactionalID]
	if t == nil {
		return fail(codeInvalidMapping)
	}
	v2 := req.Version >= V2
	// With V2 the state alone does not tell an EndTxn that comes again from the next one: the epoch does.
	again, current := false, req.Epoch == t.epoch
	if v2 {
		again = req.ID == t.producerID && int32(req.Epoch)+1 == int32(t.epoch) ||
			req.ID == t.previousID && req.Epoch == exhausted && t.epoch == 0 // it got another producer id
	}
	if t.state.prepared() && (v2 || req.ID == t.producerID && current) {
		return fail(codeConcurrent) // in Kafka the transition to the complete state is pending for as long as markers are written
	}
	if req.ID != t.producerID && !again {
		return fail(codeInvalidMapping)
	}
	switch {
	case t.fenced(),
		!v2 && !current,
		v2 && (t.state == Ongoing || t.state == Empty) && !current,
		v2 && !current && !again:
		return fail(codeProducerFenced)
	}
	wanted := CompleteAbort
	if req.Commit {
		wanted = CompleteCommit
	}
	switch {
	case t.state == Ongoing:
	case (again || !v2) && t.state == wanted:
		return answer(func() { reply(t.ended(v2)) })
	case again || !v2 || req.Commit:
		return fail(codeInvalidTxnState)
	default: // an abort of a transaction without partitions, of which the coordinator was never told
	}
	state := PrepareAbort
	if req.Commit {
		state = PrepareCommit
	}
	n := t.next(state, now)
	n.version = min(req.Version, V2)
	last := t.lastEpoch
	if t.state != Ongoing {
		n.partitions, n.start = nil, n.lastUpdate
	}
	if v2 {
		if t.exhaustedEpoch() {
			if freshID == noProducer {
				return answer(func() { reply(Ended{ProducerID: noProducer, ProducerEpoch: noEpoch, NeedsID: true}) })
			}
			n.nextID = freshID
		}
		last = t.epoch
		n.epoch++
	}
	return s.prepare(now, t.id, n, last, func(err error) {
		if err != nil {
			reply(Ended{Code: codeOf(err), ProducerID: noProducer, ProducerEpoch: noEpoch})
			return
		}
		done := transaction{transit: n}
		done.transit = done.completed(now)
		reply(done.ended(v2))
	})
}

func (t *transaction) ended(v2 bool) Ended {
	if !v2 {
		return Ended{ProducerID: noProducer, ProducerEpoch: noEpoch}
	}
	return Ended{ProducerID: t.producerID, ProducerEpoch: t.epoch}
}

// fenceNeedsID reports whether fence needs an unused producer id.
func (s *Shard) fenceNeedsID(t *transaction) bool {
	return s.opts.Version() >= V2 && t.exhaustedEpoch()
}

// fence aborts an open transaction with a new epoch, so that its producer cannot add to it. The cluster's transaction.version
// decides how, not the client's. At V2 it is the same as an abort by the producer, which may then resume from its last epoch.
func (s *Shard) fence(now time.Time, t *transaction, freshID int64, then func(error)) Effect {
	n, last := t.next(PrepareAbort, now), noEpoch
	n.version = V0
	if n.epoch < lastEpoch {
		n.epoch++
	}
	if s.opts.Version() >= V2 {
		n.version, last = V2, t.epoch
	}
	if s.fenceNeedsID(t) {
		n.nextID = freshID
	}
	return s.prepare(now, t.id, n, last, then)
}

// prepare is the effect that decides a transaction. Once it is committed, markers are asked for (I3).
func (s *Shard) prepare(now time.Time, id string, n transit, last int16, then func(error)) Effect {
	return s.write(now, id, n, last, func(err error) {
		if err == nil {
			t := transaction{id: id, transit: n}
			s.opts.Markers(t.markers())
		}
		then(err)
	})
}

func (t *transaction) markers() Markers {
	return Markers{
		TransactionalID: t.id, ProducerID: t.producerID, ProducerEpoch: t.epoch, Commit: t.state == PrepareCommit,
		Version: t.version, Partitions: t.partitions, StartMs: t.start, DecidedMs: t.lastUpdate,
	}
}

// completed is what a prepared transaction becomes. Where the epochs of its producer id have run out it goes on with another.
func (t *transaction) completed(now time.Time) transit {
	n := t.next(t.state.complete(), now)
	n.partitions = nil
	if t.version >= V2 && t.nextID != noProducer {
		n.producerID, n.epoch = t.nextID, 0
	}
	return n
}

// MarkersWritten completes the transaction whose markers are all in their logs. Unless reply is told 0, this is to be called again. What
// no longer stands, since it was completed before, is no error.
func (s *Shard) MarkersWritten(now time.Time, m Markers, reply func(code int16)) Effect {
	if !s.AwaitsMarkers(m) {
		return answer(func() { reply(0) })
	}
	t := s.ids[m.TransactionalID]
	return s.write(now, t.id, t.completed(now), t.lastEpoch, func(err error) { reply(codeOf(err)) })
}

// AwaitsMarkers reports whether the transaction that m ends is still prepared.
func (s *Shard) AwaitsMarkers(m Markers) bool {
	t := s.ids[m.TransactionalID]
	return t != nil && t.state.prepared() && t.producerID == m.ProducerID && t.epoch == m.ProducerEpoch &&
		t.lastUpdate == m.DecidedMs && m.Commit == (t.state == PrepareCommit)
}
