package txn

import "time"

// An End is an EndTxn request.
type End struct {
	Producer
	Commit  bool
	Version int16 // the client's transaction version: V0, or V2, where the epoch rises with each transaction
}

// An Ended is the response to an End.
type Ended struct {
	Code int16
	// ProducerID and ProducerEpoch are what the producer uses next. They are -1 before V2 and after an error.
	ProducerID    int64
	ProducerEpoch int16
	// NeedsID means that nothing was done, and that the caller must repeat the call with an unused producer id.
	NeedsID bool
}

// EndTxn commits or aborts the producer's transaction. It replies when the decision is committed; the markers follow.
// freshID is an unused producer id or -1. V2 needs one when the producer's epochs are exhausted.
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
	// With V2, only the epoch distinguishes a retried EndTxn from that of the next transaction.
	isRetry, current := false, req.Epoch == t.epoch
	if v2 {
		epochBumped := req.ID == t.producerID && int32(req.Epoch)+1 == int32(t.epoch)
		idReplaced := req.ID == t.previousID && req.Epoch == exhausted && t.epoch == 0
		isRetry = epochBumped || idReplaced
	}
	if t.state.prepared() && (v2 || (req.ID == t.producerID && current)) {
		return fail(codeConcurrent) // in Kafka the transition to the complete state is pending for as long as markers are written
	}
	if req.ID != t.producerID && !isRetry {
		return fail(codeInvalidMapping)
	}
	switch {
	case t.fenced(),
		!v2 && !current,
		v2 && (t.state == Ongoing || t.state == Empty) && !current,
		v2 && !current && !isRetry:
		return fail(codeProducerFenced)
	}
	wanted := CompleteAbort
	if req.Commit {
		wanted = CompleteCommit
	}
	switch {
	case t.state == Ongoing:
	case (isRetry || !v2) && t.state == wanted:
		return answer(func() { reply(t.ended(v2)) })
	case isRetry || !v2 || req.Commit:
		return fail(codeInvalidTxnState)
	default: // an abort of a transaction that never added a partition, so the coordinator has not seen it begin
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

// prepare returns the effect that writes a transaction's decision. Once that is appended, its markers are requested (I3).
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

// completed returns the state of a prepared transaction after its markers. If its epochs are exhausted, it has a new producer id.
func (t *transaction) completed(now time.Time) transit {
	n := t.next(t.state.complete(), now)
	n.partitions = nil
	if t.version >= V2 && t.nextID != noProducer {
		n.producerID, n.epoch = t.nextID, 0
	}
	return n
}

// MarkersWritten completes a transaction after all its markers are written. The caller must retry unless reply gets 0.
// A transaction that is already complete is not an error.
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
