package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
)

const (
	// FetchWait is the maximum wait of a fetch. The records exist, so a fetch waits only for remote storage.
	FetchWait = 500 * time.Millisecond
	// EmptyFetchesMax is the number of consecutive empty fetches after which a reader gives up on a leader.
	EmptyFetchesMax = 20
)

// A LogReader reads one partition of the cluster batch by batch.
type LogReader struct {
	cluster    *Cluster
	log        Log
	Offset     int64 // the offset after the last batch that Next returned
	End        int64 // at most the high watermark
	fetchBytes int32
	limit      *ratelimit.Limiter
	buffer     []byte
	fetched    []byte // the unread batches, a slice of buffer
}

// ReadLog returns a reader of the batches between two offsets. limit may be nil.
func (c *Cluster) ReadLog(l Log, from, to int64, limit *ratelimit.Limiter) *LogReader {
	const bytesPerFetch = 1 << 20
	return &LogReader{cluster: c, log: l, Offset: from, End: to, fetchBytes: FetchBytes(limit, bytesPerFetch), limit: limit}
}

// Next returns the next batch, which is valid until the next call, or nil at the end.
// After a gap in the offsets, the batch may lie beyond r.End.
func (r *LogReader) Next(ctx context.Context) (record.Entry, error) {
	for fetches := 0; r.Offset < r.End; {
		e, err := record.FirstEntry(r.fetched)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			fetches++
			if fetches > EmptyFetchesMax {
				return nil, client.Transientf("%s sends nothing for %s at offset %d", r.log.Leader, r.log, r.Offset)
			}
			if err := r.fetch(ctx); err != nil {
				return nil, err
			}
			continue
		}
		if err == nil {
			err = e.Check()
		}
		if err != nil {
			return nil, fmt.Errorf("%s has a corrupt batch at offset %d, on %s: %w", r.log, r.Offset, r.log.Leader, err)
		}
		r.fetched = r.fetched[len(e):]
		if end := int64(e.LastOffset()) + 1; end > r.Offset {
			r.Offset = end
			return e, nil
		}
	}
	return nil, nil
}

func (r *LogReader) fetch(ctx context.Context) error {
	s := r.log
	r.fetched = nil
	resp, err := r.cluster.Fetch(ctx, s.Leader, &r.buffer, client.NewFetch(r.fetchBytes, FetchWait, s.Position(r.Offset)))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return ResponseError(p.ErrorCode, nil, "reading %s at offset %d", s, r.Offset)
			}
			r.fetched = p.RecordBatches
		}
	}
	if err := ObeyThrottle(ctx, time.Duration(resp.ThrottleMillis)*time.Millisecond); err != nil {
		return err
	}
	return Pace(ctx, r.limit, len(r.fetched))
}
