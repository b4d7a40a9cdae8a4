package txn

import (
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
)

// The transaction versions, both of a client's protocol and of the cluster's feature transaction.version.
const (
	V0 int16 = 0 // records have version 0
	V1 int16 = 1 // records have version 1, which is flexible
	V2 int16 = 2 // each transaction has an epoch of its own (KIP-890)
)

const (
	noProducer  int64 = -1
	noEpoch     int16 = -1
	lastEpoch   int16 = 1<<15 - 1     // never given to a client; it only fences the epoch before it
	exhausted         = lastEpoch - 1 // a producer with this epoch gets a new producer id next
	noTimestamp int64 = -1
)

// A transaction is the state of a transactional id: its latest record, decoded. Replay replaces it rather than changing it.
type transaction struct {
	id string
	transit
	// lastEpoch is the producer's previous epoch, with which it may retry an InitProducerId whose response was lost.
	// It is noEpoch if no retry is allowed. It is not stored in the log.
	lastEpoch int16
	// inherited means that the id was loaded from the log and has not been initialised since.
	inherited bool
	// startedAt and updatedAt are start and lastUpdate on the monotonic clock, so that a step of the wall clock ends nothing early or late.
	startedAt, updatedAt time.Time
}

// A transit is the content of a transaction's record: its current state, or the one that it is about to get.
type transit struct {
	producerID   int64
	previousID   int64 // the producer id before this record
	nextID       int64 // the producer id after completion if the epochs are exhausted; else noProducer
	epoch        int16
	version      int16 // the client's transaction version
	timeoutMs    int32
	state        State
	partitions   []kmeta.TxnPartitions // topics in the order of addition, ids ascending; never changed in place
	start        int64                 // ms; noTimestamp
	lastUpdate   int64                 // ms
	nextEpochTag int16                 // used by two-phase commits, which Quire never begins; only preserved
}

// exhaustedEpoch tells whether the next InitProducerId needs another producer id.
func (t *transit) exhaustedEpoch() bool { return t.epoch >= exhausted }

// fenced reports whether the last usable epoch was fenced. No client was given the fencing epoch, so a request with it is invalid,
// and a producer with the epoch before it must not continue.
func (t *transit) fenced() bool { return t.epoch > exhausted && !t.state.prepared() }

// anchor sets startedAt and updatedAt by how far the wall clock has moved at now. A timestamp in the future counts as now.
func (t *transaction) anchor(now time.Time) {
	at := func(ms int64) time.Time { return now.Add(-max(now.Sub(time.UnixMilli(ms)), 0)) }
	t.startedAt, t.updatedAt = at(t.start), at(t.lastUpdate)
}

// has tells whether the transaction has a partition.
func (t *transit) has(topic string, partition int32) bool {
	for i := range t.partitions {
		if t.partitions[i].Topic == topic {
			_, found := slices.BinarySearch(t.partitions[i].PartitionIDs, partition)
			return found
		}
	}
	return false
}

// hasAll reports whether the transaction has all partitions of more.
func (t *transit) hasAll(more []kmeta.TxnPartitions) bool {
	for i := range more {
		for _, p := range more[i].PartitionIDs {
			if !t.has(more[i].Topic, p) {
				return false
			}
		}
	}
	return true
}

// union returns a new list with the partitions of have and more. It copies the strings of more (I6).
func union(have, more []kmeta.TxnPartitions) []kmeta.TxnPartitions {
	all := make([]kmeta.TxnPartitions, len(have), len(have)+len(more))
	copy(all, have)
	for i := range more {
		n := slices.IndexFunc(all, func(t kmeta.TxnPartitions) bool { return t.Topic == more[i].Topic })
		if n < 0 {
			all = append(all, kmeta.TxnPartitions{Topic: strings.Clone(more[i].Topic)})
			n = len(all) - 1
		}
		ids := slices.Concat(all[n].PartitionIDs, more[i].PartitionIDs)
		slices.Sort(ids)
		all[n].PartitionIDs = slices.Compact(ids)
	}
	return all
}

// next returns a copy of the transaction in a new state, for the caller to adjust. Its previousID is the current producer id.
func (t *transaction) next(state State, now time.Time) transit {
	n := t.transit
	n.previousID, n.nextID = t.producerID, noProducer
	n.state, n.lastUpdate = state, now.UnixMilli()
	return n
}

// record encodes the transit for the log under a transaction.version.
func (t *transit) record(id string, version int16) Record {
	v := kmeta.NewTransactionLogValue()
	v.ProducerID = t.producerID
	v.PreviousProducerID = t.previousID
	v.NextProducerID = t.nextID
	v.ProducerEpoch = t.epoch
	v.NextProducerEpoch = t.nextEpochTag
	v.ClientTransactionVersion = t.version
	v.TransactionTimeoutMs, v.TransactionStatus = t.timeoutMs, int8(t.state)
	v.TransactionLastUpdateTimestampMs, v.TransactionStartTimestampMs = t.lastUpdate, t.start
	if t.state != Empty {
		v.TransactionPartitions = t.partitions
		if v.TransactionPartitions == nil {
			v.TransactionPartitions = []kmeta.TxnPartitions{}
		}
	}
	valueVersion := int16(0)
	if version >= V1 {
		valueVersion = 1
	}
	return Record{
		Key:   kmeta.AppendKey(nil, &kmeta.TransactionLogKey{TransactionalID: id}),
		Value: kmeta.AppendVersioned(nil, v, valueVersion),
	}
}

// transitOf converts the value of a record.
func transitOf(v *kmeta.TransactionLogValue) transit {
	t := transit{
		producerID: v.ProducerID, previousID: v.PreviousProducerID, nextID: v.NextProducerID,
		epoch: v.ProducerEpoch, nextEpochTag: v.NextProducerEpoch, version: v.ClientTransactionVersion,
		timeoutMs: v.TransactionTimeoutMs, state: State(v.TransactionStatus),
		start: v.TransactionStartTimestampMs, lastUpdate: v.TransactionLastUpdateTimestampMs,
	}
	if len(v.TransactionPartitions) > 0 {
		t.partitions = union(nil, v.TransactionPartitions)
	}
	return t
}
