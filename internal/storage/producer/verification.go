package producer

import (
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/record"
)

// A Verification permits a producer to open a transaction in a log. The transaction may end between the check with its
// coordinator and the append. The marker then revokes the permission, so that no batch opens a hanging transaction.
type Verification struct {
	producerID int64
	epoch      int16
	lowest     int32 // the lowest first sequence of the batches that share it
	began      int64 // ms
	open       bool  // the transaction is already open
}

// Open reports that the transaction was already open, so the coordinator need not be asked.
func (v *Verification) Open() bool { return v.open }

// alreadyOpen is shared by all producers with an open transaction. An append with it is refused if the transaction has
// ended since.
var alreadyOpen = &Verification{open: true}

// BeginVerification is called before a transactional batch is appended. Pass the result in Rules. Concurrent batches of
// one producer share a Verification.
func (ps *State) BeginVerification(producerID int64, epoch int16, firstSequence int32) *Verification {
	if p := ps.byID[producerID]; p != nil && p.txnStart >= 0 && p.epoch == epoch {
		return alreadyOpen
	}
	v := ps.verifications[producerID]
	if v == nil || v.epoch < epoch {
		v = &Verification{producerID: producerID, epoch: epoch, lowest: firstSequence, began: time.Now().UnixMilli()}
		if ps.verifications == nil {
			ps.verifications = map[int64]*Verification{}
		}
		ps.verifications[producerID] = v
	}
	if epoch == v.epoch {
		v.lowest = min(v.lowest, firstSequence)
	}
	return v
}

// Verified reports whether v still admits a transactional append. It is for coordinators, which must keep markers out
// until they have appended.
func (ps *State) Verified(v *Verification, producerID int64, epoch int16) bool {
	if p := ps.byID[producerID]; p != nil && p.txnStart >= 0 && p.epoch == epoch {
		return true
	}
	return !v.open && ps.verifications[producerID] == v
}

// EndVerification drops a verification that failed permanently for a batch of that epoch.
// A fenced instance of a producer shares the verification of the live one, and must not end it.
func (ps *State) EndVerification(v *Verification, epoch int16) {
	if epoch == v.epoch && ps.verifications[v.producerID] == v {
		delete(ps.verifications, v.producerID)
	}
}

// RevokeVerification revokes a verification as a marker of that epoch does. newEpochs is Rules.NewEpochPerTransaction.
func (ps *State) RevokeVerification(producerID int64, epoch int16, newEpochs bool) {
	if v := ps.verifications[producerID]; v != nil && int32(v.epoch) < endedBelow(epoch, newEpochs) {
		delete(ps.verifications, producerID)
	}
}

// endedBelow returns the lowest epoch whose transaction a marker does not end. With one epoch per transaction, a marker
// carries the next transaction's epoch. That transaction may have begun, because EndTxn is answered before the markers
// are written.
func endedBelow(epoch int16, newEpochs bool) int32 {
	if newEpochs {
		return int32(epoch)
	}
	return int32(epoch) + 1
}

// checkVerified decides whether a transactional batch may open a transaction, or belongs to an open one.
func (ps *State) checkVerified(p *entry, b record.Batch, offset Offset, v *Verification) CheckResult {
	if p != nil && p.txnStart >= 0 && p.epoch == b.ProducerEpoch() {
		return CheckResult{}
	}
	if v.open || ps.verifications[b.ProducerID()] != v {
		return refuse(InvalidTxnState,
			"the transaction of producer %d, epoch %d, ended before its batch was appended at offset %d",
			b.ProducerID(), b.ProducerEpoch(), offset)
	}
	// An unknown producer may begin at any sequence, but must not overtake an earlier batch that is waiting for its
	// retry.
	if b.BaseSequence() > v.lowest {
		return refuse(OutOfOrderSequence, "sequence %d of producer %d at offset %d came before %d",
			b.BaseSequence(), b.ProducerID(), offset, v.lowest)
	}
	return CheckResult{}
}

func (v *Verification) String() string {
	return fmt.Sprintf("producer %d, epoch %d, from sequence %d", v.producerID, v.epoch, v.lowest)
}
