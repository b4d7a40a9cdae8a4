package txn

import (
	"time"

	"github.com/quire-log/quire/internal/kmeta"
)

// A Producer identifies the sender of a transactional request.
type Producer struct {
	TransactionalID string
	ID              int64
	Epoch           int16
}

// AddPartitions adds partitions to the producer's transaction, and begins one if none is open. version is the client's transaction
// version: V0 if the client adds partitions itself, V2 if a broker adds them on the first write.
func (s *Shard) AddPartitions(now time.Time, p Producer, partitions []kmeta.TxnPartitions, version int16, reply func(code int16)) Effect {
	if p.TransactionalID == "" {
		return answer(func() { reply(codeInvalidRequest) })
	}
	if t := s.ids[p.TransactionalID]; t != nil && t.state.prepared() {
		// Checked first: the producer may already use the id and epoch that it has after completion.
		return answer(func() { reply(codeConcurrent) })
	}
	t, code := s.owned(p)
	if code == 0 && t.state == Ongoing && t.hasAll(partitions) {
		return answer(func() { reply(0) })
	}
	if code != 0 {
		return answer(func() { reply(code) })
	}
	n := t.next(Ongoing, now)
	n.version = version
	n.partitions = union(t.partitions, partitions)
	if t.state != Ongoing {
		n.start = n.lastUpdate
	}
	return s.write(now, t.id, n, t.lastEpoch, func(err error) { reply(codeOf(err)) })
}

// VerifyPartition tells whether a partition is part of the producer's open transaction, and changes nothing.
func (s *Shard) VerifyPartition(p Producer, topic string, partition int32) int16 {
	if p.TransactionalID == "" {
		return codeInvalidRequest
	}
	t, code := s.owned(p)
	if code == 0 && !(t.state == Ongoing && t.has(topic, partition)) {
		code = codeTxnAbortable
	}
	return code
}

// owned returns the transaction if p has its current producer id and epoch, and it is not being committed or aborted.
func (s *Shard) owned(p Producer) (*transaction, int16) {
	t := s.ids[p.TransactionalID]
	switch {
	case t == nil:
		return nil, codeInvalidMapping
	case p.ID != t.producerID:
		return nil, codeInvalidMapping
	case p.Epoch != t.epoch || t.fenced():
		return nil, codeProducerFenced
	case t.state.prepared():
		return nil, codeConcurrent
	}
	return t, 0
}
