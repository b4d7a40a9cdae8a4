package txn

import (
	"bytes"

	"github.com/quire-log/quire/internal/base/invariants"
)

// checkUnchanged checks that the transaction that was replayed last is still what its record said.
func (s *Shard) checkUnchanged() {
	if t := s.replayed; t != nil && (s.ids[t.id] != t || !bytes.Equal(t.record(t.id, V1).Value, s.replayedAs.Value)) {
		invariants.Fail("txn I1: %s changed without a record, to %+v", t.id, s.ids[t.id])
	}
}

// checkTransition checks a state that is about to be written. t is nil for a new id.
func checkTransition(id string, t *transaction, n transit) {
	if t == nil {
		return
	}
	completes := t.state.prepared() && n.state == t.state.complete()
	invariants.Check(completes || !t.state.prepared(), "txn I2: %s goes from %s to %s", id, t.state, n.state)
	isComplete := n.state == CompleteCommit || n.state == CompleteAbort
	invariants.Check(completes || !isComplete || n.state == t.state, "txn I3: %s goes from %s to %s without markers", id, t.state, n.state)
	if n.producerID == t.producerID {
		invariants.Check(n.epoch >= t.epoch, "txn I4: the epoch of %s goes back from %d to %d", id, t.epoch, n.epoch)
	}
	invariants.Check(n.epoch != lastEpoch || (n.state != Empty && n.state != Ongoing), "txn I4: %s is %s in epoch %d", id, n.state, n.epoch)
}
