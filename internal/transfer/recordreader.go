package transfer

import (
	"bytes"
	"context"
	"slices"

	"github.com/quire-log/quire/internal/record"
)

// A RecordReader turns batches into records.
type RecordReader struct {
	From    int64
	Batches func(context.Context) (record.Entry, error)
	reader  record.Reader
	started bool

	Control  bool  // the current record is a control record
	Producer int64 // the current record's producer id, or -1 if the record is not transactional
}

// Next returns the next record, which is valid until the next call, or nil at the end.
func (r *RecordReader) Next(ctx context.Context) (*record.Record, error) {
	for {
		for r.started && r.reader.Next() {
			if int64(r.reader.Record().Offset) >= r.From {
				return r.reader.Record(), nil
			}
		}
		if err := r.reader.Err(); err != nil {
			return nil, err
		}
		e, err := r.Batches(ctx)
		if err != nil || e == nil {
			return nil, err
		}
		r.started = true
		r.Control = e.Magic() == 2 && e.Batch().IsControl()
		r.Producer = -1
		if e.Magic() == 2 && e.Batch().IsTransactional() {
			r.Producer = e.Batch().ProducerID()
		}
		if err := r.reader.ResetEntry(e, record.DefaultDecompressMax); err != nil {
			return nil, err
		}
	}
}

func SameRecord(a, b *record.Record) bool {
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	sameHeader := func(a, b record.Header) bool { return a.Key == b.Key && same(a.Value, b.Value) }
	return a.Timestamp == b.Timestamp && same(a.Key, b.Key) && same(a.Value, b.Value) && slices.EqualFunc(a.Headers, b.Headers, sameHeader)
}
