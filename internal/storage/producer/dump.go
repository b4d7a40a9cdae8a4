package producer

// A SnapshotEntry is what a .snapshot file says of one producer.
type SnapshotEntry struct {
	ProducerID       int64
	Epoch            int16
	CoordinatorEpoch int32
	TxnFirstOffset   Offset // -1: no transaction is open
	LastTimestamp    int64
	// These describe the producer's last batch. LastOffset is -1 if none is known.
	FirstSequence, LastSequence int32
	LastOffset                  Offset
	OffsetDelta                 int32
}

// ParseSnapshot returns the entries of a .snapshot file, in the file's order.
func ParseSnapshot(b []byte) ([]SnapshotEntry, error) {
	producers, err := parseSnapshot(b)
	if err != nil {
		return nil, err
	}
	entries := make([]SnapshotEntry, len(producers))
	for i, p := range producers {
		e := SnapshotEntry{
			ProducerID: p.id, Epoch: p.epoch, CoordinatorEpoch: p.coordinatorEpoch, TxnFirstOffset: p.txnStart,
			LastTimestamp: p.lastTimestamp, LastOffset: -1,
		}
		if len(p.sent) > 0 {
			last := p.sent[len(p.sent)-1]
			e.FirstSequence, e.LastSequence = last.firstSequence(), last.lastSequence
			e.LastOffset, e.OffsetDelta = last.lastOffset, last.delta
		}
		entries[i] = e
	}
	return entries, nil
}
