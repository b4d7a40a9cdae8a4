package logs

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
)

const (
	fetchBytes = 128 << 10
	fetchWait  = 500 * time.Millisecond
	// inflatedBytesMax bounds the decompressed size of a batch. So does a sixteenth of the memory limit.
	inflatedBytesMax = 64 << 20
)

// A Span is the offsets of a partition from From up to, but without, End.
type Span struct {
	client.TopicPartition
	From, End int64
}

// An Outcome says what has become of a record's transaction.
type Outcome int

// A record outside a transaction counts as Committed. One behind an open transaction is Undecided, if it is of any transaction.
const (
	Committed Outcome = iota
	Aborted
	Undecided
)

// A Record is valid only during its visit.
type Record struct {
	*record.Record
	Codec      record.Codec
	ProducerID int64 // -1 if it has none
	Sequence   int32
	Outcome    Outcome
	// LeaderEpoch is that of its batch, or -1.
	LeaderEpoch int32
}

// Scan visits all records of a span. It passes over those that are deleted meanwhile.
func (l *Reader) Scan(ctx context.Context, s Span, visit func(Record) error) error {
	for s.From < s.End {
		next, err := l.Read(ctx, s, visit)
		if client.Is(err, kerr.OffsetOutOfRange) {
			next, err = l.Bound(ctx, s.TopicPartition, client.LogStart)
		}
		if err != nil {
			return err
		}
		if next <= s.From {
			return fmt.Errorf("%s no longer reaches offset %d; try again", s.TopicPartition, s.End)
		}
		s.From = next
	}
	return nil
}

// Read visits the records of a span that one fetch returns, and returns the offset at which to go on. That is s.From if the log ends
// there. Transaction markers are left out.
func (l *Reader) Read(ctx context.Context, s Span, visit func(Record) error) (next int64, _ error) {
	const uncommitted, committed = 0, 1
	var got kmsg.FetchResponseTopicPartition
	var err error
	if !l.Committed {
		got, err = l.fetch(ctx, s, uncommitted)
	}
	decidedEnd := s.From
	// Only this level lists the aborted transactions.
	if l.Committed || (err == nil && s.From < got.LastStableOffset && hasTransactions(got.RecordBatches)) {
		got, err = l.fetch(ctx, s, committed)
		decidedEnd = got.LastStableOffset
	}
	if err != nil {
		return s.From, fmt.Errorf("reading offset %d of %s: %w", s.From, s.TopicPartition, err)
	}
	return Visit(got, decidedEnd, int(min(inflatedBytesMax, memory.Limit()/16)), s, visit)
}

// Visit is Read for the response to a fetch. Its transactions are decided below decidedEnd, and a batch may inflate to bytesMax.
func Visit(
	got kmsg.FetchResponseTopicPartition, decidedEnd int64, bytesMax int, s Span, visit func(Record) error,
) (next int64, _ error) {
	transactions := newTransactions(got.AbortedTransactions, decidedEnd)
	var reader record.Reader
	next = s.From
	for batches := got.RecordBatches; len(batches) > 0 && next < s.End; {
		e, err := record.FirstEntry(batches)
		if err != nil && next > s.From { // a response may end within a batch
			break
		}
		if err == nil {
			err = e.Check()
		}
		if err == nil {
			err = reader.ResetEntry(e, bytesMax)
		}
		if err == nil {
			if err := visitBatch(&reader, e, transactions.outcome(e), s, visit); err != nil {
				return next, err
			}
		}
		if err = cmp.Or(err, reader.Err()); err != nil {
			return next, fmt.Errorf("cannot read the batch at offset %d of %s: %w", next, s.TopicPartition, err)
		}
		next, batches = max(next, int64(e.LastOffset())+1), batches[len(e):]
	}
	return min(next, s.End), nil
}

func visitBatch(reader *record.Reader, e record.Entry, outcome Outcome, s Span, visit func(Record) error) error {
	r := Record{Codec: e.Codec(), ProducerID: -1, Outcome: outcome, LeaderEpoch: -1}
	if e.Magic() >= 2 {
		r.LeaderEpoch = int32(e.Batch().LeaderEpoch())
		if r.ProducerID = e.Batch().ProducerID(); e.Batch().IsControl() {
			return nil
		}
	}
	for reader.Next() {
		if r.Record = reader.Record(); int64(r.Offset) < s.From || int64(r.Offset) >= s.End {
			continue
		}
		if r.ProducerID >= 0 {
			r.Sequence = (e.Batch().BaseSequence() + int32(r.Offset-e.BaseOffset())) & math.MaxInt32
		}
		if err := visit(r); err != nil {
			return err
		}
	}
	return nil
}

// fetch returns no batches only if the log ends at s.From. keeps I1
func (l *Reader) fetch(ctx context.Context, s Span, isolation int8) (got kmsg.FetchResponseTopicPartition, _ error) {
	err := l.atLeader(ctx, s.TopicPartition, func(leader int32, id [16]byte) error {
		at := client.FetchPosition{TopicPartition: s.TopicPartition, TopicID: id, LeaderEpoch: -1, Offset: s.From}
		req := client.NewFetch(fetchBytes, fetchWait, at)
		req.IsolationLevel = isolation
		resp, err := Ask[*kmsg.FetchResponse](ctx, l.Admin, leader, req)
		if err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(client.BrokerError(resp.ErrorCode, nil), client.Transientf("the fetch is throttled"))
		}
		if got = resp.Topics[0].Partitions[0]; got.ErrorCode == 0 && len(got.RecordBatches) == 0 && got.HighWatermark > s.From {
			return client.Transientf("the leader returns no records") // as while it waits for remote storage
		}
		return client.BrokerError(got.ErrorCode, nil)
	})
	return got, client.Needs(err, "Read on topic "+s.Topic)
}

func isTransactional(e record.Entry) bool { return e.Magic() >= 2 && e.Batch().IsTransactional() }

func hasTransactions(batches []byte) bool {
	for {
		e, err := record.FirstEntry(batches)
		if err != nil || isTransactional(e) {
			return err == nil
		}
		batches = batches[len(e):]
	}
}

// transactions follows the transactions through the batches of one fetch.
type transactions struct {
	ahead      []kmsg.FetchResponseTopicPartitionAbortedTransaction // in the order of their first offsets
	aborting   map[int64]bool                                       // by producer
	decidedEnd int64
}

func newTransactions(aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction, decidedEnd int64) *transactions {
	slices.SortFunc(aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	return &transactions{ahead: aborted, aborting: map[int64]bool{}, decidedEnd: decidedEnd}
}

// outcome takes each batch in turn. keeps I2
func (t *transactions) outcome(e record.Entry) Outcome {
	if !isTransactional(e) {
		return Committed
	}
	b := e.Batch()
	for ; len(t.ahead) > 0 && t.ahead[0].FirstOffset <= int64(b.LastOffset()); t.ahead = t.ahead[1:] {
		t.aborting[t.ahead[0].ProducerID] = true
	}
	switch {
	case b.IsControl():
		delete(t.aborting, b.ProducerID())
	case int64(b.LastOffset()) >= t.decidedEnd:
		return Undecided
	case t.aborting[b.ProducerID()]:
		return Aborted
	}
	return Committed
}
