package producer

import (
	"fmt"
	"math"

	"github.com/quire-log/quire/internal/record"
)

// A Fault is why a producer's batch was refused.
type Fault int

const (
	OutOfOrderSequence Fault = iota + 1 // OUT_OF_ORDER_SEQUENCE_NUMBER
	OldProducerEpoch                    // INVALID_PRODUCER_EPOCH
	InvalidTxnState                     // INVALID_TXN_STATE
	CoordinatorFenced                   // TRANSACTION_COORDINATOR_FENCED
)

// Rules select the checks for one append.
type Rules struct {
	FromClient             bool          // sequences are checked and duplicates recognised
	VerifyUnknownProducer  bool          // an unknown producer must begin at sequence 0
	NewEpochPerTransaction bool          // transaction version 2: a marker must bump the epoch
	Verification           *Verification // needed to open a transaction; nil: not needed
}

// A CheckResult is the result of Check. The zero CheckResult accepts the batch.
type CheckResult struct {
	Fault   Fault // not 0: the batch is refused
	Message string

	// Duplicate means that the log holds the batch already, at these offsets and with this timestamp.
	Duplicate               bool
	FirstOffset, LastOffset Offset
	Timestamp               int64
}

func refuse(fault Fault, format string, args ...any) CheckResult {
	return CheckResult{Fault: fault, Message: fmt.Sprintf(format, args...)}
}

// Check decides whether a producer's batch, with its base offset set, may be appended. It changes nothing. An error means a
// malformed control record.
func (ps *State) Check(b record.Batch, rules Rules) (CheckResult, error) {
	p, base := ps.byID[b.ProducerID()], b.BaseOffset()
	if b.IsControl() {
		m, ok, err := readMarker(b, ps.markerReader())
		if !ok {
			return CheckResult{}, err
		}
		return checkMarker(p, b, m, base, rules), nil
	}
	if p != nil && rules.FromClient {
		if d, ok := p.duplicate(b); ok {
			return CheckResult{
				Duplicate: true, FirstOffset: d.firstOffset(), LastOffset: d.lastOffset, Timestamp: d.timestamp,
			}, nil
		}
	}
	if rules.Verification != nil && b.IsTransactional() {
		if v := ps.checkVerified(p, b, base, rules.Verification); v.Fault != 0 {
			return v, nil
		}
	}
	return checkData(p, b, base, rules), nil
}

// checkData decides whether a producer's data batch may be appended at offset. p is nil when the log does not know it.
// Nothing is changed.
func checkData(p *entry, b record.Batch, offset Offset, o Rules) CheckResult {
	id, epoch, first := b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()
	if p == nil {
		if o.FromClient && o.VerifyUnknownProducer && first != 0 {
			return refuse(OutOfOrderSequence,
				"producer %d is unknown to this partition and began with sequence %d at offset %d, want 0",
				id, first, offset)
		}
		return CheckResult{}
	}
	if epoch < p.epoch {
		return refuse(OldProducerEpoch, "epoch %d of producer %d at offset %d is older than the last seen, %d",
			epoch, id, offset, p.epoch)
	}
	if o.FromClient {
		switch last := p.lastSequence(); {
		case epoch != p.epoch && p.epoch != -1:
			if first != 0 {
				return refuse(OutOfOrderSequence,
					"sequence %d of producer %d at offset %d is the first of epoch %d after %d, want 0",
					first, id, offset, epoch, p.epoch)
			}
		case p.epoch == -1: // no batch of this producer is known
		case int64(first) == int64(last)+1 || first == 0 && last == 1<<31-1:
		default:
			return refuse(OutOfOrderSequence, "sequence %d of producer %d at offset %d follows %d",
				first, id, offset, last)
		}
	}
	if p.txnStart >= 0 && !b.IsTransactional() {
		return refuse(InvalidTxnState, "producer %d wrote outside its transaction, which is open since offset %d",
			id, p.txnStart)
	}
	return CheckResult{}
}

// checkMarker is checkData for a transaction marker.
func checkMarker(p *entry, b record.Batch, m marker, offset Offset, o Rules) CheckResult {
	if p == nil {
		return CheckResult{}
	}
	id, epoch := b.ProducerID(), b.ProducerEpoch()
	// Kafka can leave a transaction open in the highest epoch, which no marker can exceed.
	if epoch < p.epoch || o.NewEpochPerTransaction && epoch == p.epoch && p.txnStart >= 0 && epoch < math.MaxInt16 {
		return refuse(OldProducerEpoch,
			"epoch %d in a marker for producer %d at offset %d is not newer than the last seen, %d",
			epoch, id, offset, p.epoch)
	}
	if m.coordinatorEpoch < p.coordinatorEpoch {
		return refuse(CoordinatorFenced,
			"coordinator epoch %d in a marker for producer %d at offset %d is older than the last seen, %d",
			m.coordinatorEpoch, id, offset, p.coordinatorEpoch)
	}
	return CheckResult{}
}
