package coordinator

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// A marker ends a transaction in a partition.
type marker struct {
	producer         coordProducer
	commit           bool
	coordinatorEpoch int32
	version          int16 // the transaction version
	// decidedMs, unless 0, becomes the marker's timestamp. No other marker of the producer has the same.
	decidedMs int64
	resent    bool // the partition may have it already
}

func newMarker(m txn.Markers, coordinatorEpoch replica.Epoch) marker {
	out := marker{
		producer: coordProducer{m.ProducerID, m.ProducerEpoch}, commit: m.Commit, coordinatorEpoch: int32(coordinatorEpoch),
		version: m.Version, resent: m.Resumed,
	}
	if m.Commit && m.Version < txn.V2 && m.StartMs < m.DecidedMs {
		out.decidedMs = m.DecidedMs
	}
	return out
}

func (m marker) encode(partitions []storage.TopicPartition) kmsg.WriteTxnMarkersRequestMarker {
	r := kmsg.WriteTxnMarkersRequestMarker{
		ProducerID: m.producer.id, ProducerEpoch: m.producer.epoch, Committed: m.commit,
		CoordinatorEpoch: m.coordinatorEpoch, TransactionVersion: int8(m.version),
	}
	for i, tp := range partitions {
		if i == 0 || tp.Topic != partitions[i-1].Topic {
			r.Topics = append(r.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: tp.Topic})
		}
		last := &r.Topics[len(r.Topics)-1]
		last.Partitions = append(last.Partitions, tp.Partition)
	}
	tag := append(binary.BigEndian.AppendUint64(nil, uint64(m.decidedMs)), 0)
	if m.resent {
		tag[8] = 1
	}
	r.UnknownTags.Set(private.MarkerTag, tag)
	return r
}

// WriteMarkers writes a marker to partitions that this broker leads and waits until it is committed. It returns the result for
// each partition, in order.
func (t *Transactions) WriteMarkers(ctx context.Context, r *kmsg.WriteTxnMarkersRequestMarker) []error {
	m := marker{
		producer: coordProducer{r.ProducerID, r.ProducerEpoch}, commit: r.Committed, coordinatorEpoch: r.CoordinatorEpoch,
		version: int16(r.TransactionVersion),
	}
	if tag := tagValue(&r.UnknownTags, private.MarkerTag); len(tag) == 9 {
		m.decidedMs, m.resent = int64(binary.BigEndian.Uint64(tag)), tag[8] == 1
	}
	var partitions []storage.TopicPartition
	for _, topic := range r.Topics {
		for _, p := range topic.Partitions {
			partitions = append(partitions, storage.TopicPartition{Topic: topic.Topic, Partition: p})
		}
	}
	if m.producer.id < 0 || m.version < txn.V0 {
		return slices.Repeat([]error{kerr.InvalidRequest}, len(partitions))
	}
	ctx, cancel := context.WithTimeout(ctx, t.requestTimeout)
	defer cancel()
	return t.writeMarkers(ctx, m, partitions)
}

// markerSyncsMax limits the concurrent fsyncs for one transaction.
const markerSyncsMax = 8

func (t *Transactions) writeMarkers(ctx context.Context, m marker, partitions []storage.TopicPartition) []error {
	errs, ends := make([]error, len(partitions)), make([]position, len(partitions))
	var syncs errgroup.Group
	syncs.SetLimit(markerSyncsMax)
	for i, tp := range partitions {
		ends[i], errs[i] = t.appendMarker(t.options.Replicas.Partition(tp.Topic, tp.Partition), m)
		// If a power loss removed an abort marker, the producer's next commit marker would commit the aborted records.
		if errs[i] == nil && !m.commit {
			syncs.Go(func() error { errs[i] = syncLog(ends[i].partition); return nil })
		}
	}
	_ = syncs.Wait() // the results are in errs
	for i, end := range ends {
		if errs[i] == nil {
			errs[i] = end.await(ctx)
		}
	}
	return errs
}

// appendMarker appends a marker unless the partition has it, and returns a position after it. p may be nil.
func (t *Transactions) appendMarker(p *replica.Partition, m marker) (position, error) {
	if p == nil {
		return position{}, kerr.UnknownTopicOrPartition
	}
	_, epoch := p.Leader()
	err := p.CheckLeader(-1)
	log := p.Log()
	if err != nil || log == nil {
		return position{}, cmp.Or[error](err, kerr.KafkaStorageError)
	}
	if found, err := hasMarker(log, m); found || err != nil || refusedAllRecords(p, log, m) {
		log.Producers().RevokeVerification(m.producer.id, m.producer.epoch, m.version >= txn.V2)
		return position{p, epoch, log.EndOffset()}, err
	}
	if m.commit && m.version >= txn.V2 { // its records have the epoch before its own. keeps I10
		if state, found := earlierTransaction(p, m.producer.id, m.producer.epoch-1); found {
			if err := t.abortHanging(p, state); err != nil {
				return position{}, err
			}
		}
	}
	timestamp := cmp.Or(m.decidedMs, time.Now().UnixMilli())
	batch := record.Batch(record.AppendEndTxnMarker(make([]byte, 0, 96), m.producer.id, m.producer.epoch, m.commit,
		m.coordinatorEpoch, timestamp))
	o := storage.AppendOptions{Origin: storage.FromCoordinator, NewEpochPerTransaction: m.version >= txn.V2}
	if tp := p.TopicPartition(); tp.Topic == OffsetsTopic {
		err = t.groups.shards.appendMarker(tp.Partition, m.producer, m.commit, batch, o)
		if _, unavailable := err.(*kerr.Error); unavailable {
			err = kerr.NotLeaderForPartition // as Kafka reports a group coordinator that is loading or gone
		}
	} else {
		_, err = p.AppendInEpoch(epoch, batch, -1, o)
	}
	return position{p, epoch, batch.LastOffset() + 1}, err // the append set the batch's offset
}

// refusedAllRecords reports whether a marker is for a transaction that has written nothing to a read-only partition.
// The marker would take an offset that belongs to the other cluster.
func refusedAllRecords(p *replica.Partition, log *storage.Log, m marker) bool {
	if !p.Mirror().ReadOnly() {
		return false
	}
	producer, known := log.Producers().Get(m.producer.id)
	return !known || producer.CurrentTxnStart < 0
}

// markerScanBytes is how much hasMarker maps of a log at once. It reads only batch headers.
const markerScanBytes = 1 << 20

// hasMarker reports whether a marker that is sent again is in the log already. If the producer has an open transaction, that
// can be its next one: a coordinator that lost the end of its log in a power loss repeats an old decision. Version 2 tells the
// two apart by the epoch. Before that, the log is searched for the marker's timestamp.
func hasMarker(log *storage.Log, m marker) (bool, error) {
	if !m.resent {
		return false, nil
	}
	state, known := log.Producers().Get(m.producer.id)
	switch {
	case !known || state.ProducerEpoch != m.producer.epoch:
		return false, nil
	case state.CurrentTxnStart < 0 || m.decidedMs == 0:
		return state.CurrentTxnStart < 0, nil
	}
	// Remote storage may be slow or down, so it is waited for only if the local segments cannot decide.
	local := log.LocalStartOffset()
	first, err := log.OffsetForTimeBy(time.Now(), m.decidedMs)
	startsInRemote := err == nil && first.Offset >= 0 && first.Offset < local
	if errors.As(err, new(*storage.RemoteError)) || startsInRemote {
		if state.CoordinatorEpoch < 0 { // the producer has no marker at all
			return false, nil
		}
		if found, older, err := findMarker(log, m, local, state.CurrentTxnStart); found || older || err != nil {
			return found, err
		}
		first, err = log.OffsetForTime(m.decidedMs)
	}
	if err != nil || first.Offset < 0 {
		return false, err
	}
	found, _, err := findMarker(log, m, first.Offset, state.CurrentTxnStart)
	return found, err
}

// findMarker searches a range of offsets for m, and for an older marker of its producer, which m cannot precede.
func findMarker(log *storage.Log, m marker, at, limit storage.Offset) (found, older bool, err error) {
	for err == nil && !found && at < limit {
		at, err = readHeaders(log, at, limit, func(b record.Batch) {
			if b.IsControl() && b.ProducerID() == m.producer.id {
				found, older = found || b.MaxTimestamp() == m.decidedMs, older || b.MaxTimestamp() < m.decidedMs
			}
		})
	}
	return found, older, err
}

// readHeaders visits the headers of some batches from an offset on, and returns the offset after them.
func readHeaders(log *storage.Log, from, limit storage.Offset, visit func(record.Batch)) (next storage.Offset, err error) {
	d, err := log.Read(from, storage.ReadOptions{MaxBytes: markerScanBytes, Limit: limit, MinOneBatch: true})
	if err != nil {
		return from, err
	}
	defer d.Release()
	next = limit
	header := make(record.Batch, record.HeaderSize)
	for _, r := range d.Regions {
		for pos := int64(0); pos+record.HeaderSize <= r.Len; pos += record.LogOverhead + max(int64(header.Length()), 0) {
			if n, err := r.File.ReadAt(header, r.Pos+pos); n < len(header) {
				return from, err
			}
			if record.Entry(header).Magic() == 2 {
				visit(header)
			}
			next = max(from, record.Entry(header).LastOffset()) + 1
		}
	}
	return next, nil
}
