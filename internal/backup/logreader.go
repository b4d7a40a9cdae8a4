package backup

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

// A logReader reads one partition of the cluster batch by batch, for a comparison.
type logReader struct {
	cluster    *Cluster
	source     *source
	offset     int64 // the offset after the last batch that next returned
	end        int64 // at most the high watermark
	fetchBytes int32
	limit      *ratelimit.Limiter
	buffer     []byte
	fetched    []byte // the unread batches, a slice of buffer
}

func (c *Cluster) readLog(s *source, from, to int64, t Transfer, limit *ratelimit.Limiter) *logReader {
	const bytesPerFetch = 1 << 20
	return &logReader{cluster: c, source: s, offset: from, end: to, fetchBytes: t.fetchBytes(bytesPerFetch), limit: limit}
}

// next returns the next batch, which is valid until the next call, or nil at the end.
// After a gap in the offsets, the batch may lie beyond r.end.
func (r *logReader) next(ctx context.Context) (record.Entry, error) {
	for fetches := 0; r.offset < r.end; {
		e, err := record.FirstEntry(r.fetched)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			fetches++
			if fetches > emptyFetchesMax {
				return nil, client.Transientf("%s sends nothing for %s at offset %d", r.source.leader, r.source, r.offset)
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
			return nil, fmt.Errorf("%s has a corrupt batch at offset %d, on %s: %w", r.source, r.offset, r.source.leader, err)
		}
		r.fetched = r.fetched[len(e):]
		if end := int64(e.LastOffset()) + 1; end > r.offset {
			r.offset = end
			return e, nil
		}
	}
	return nil, nil
}

func (r *logReader) fetch(ctx context.Context) error {
	s := r.source
	r.fetched = nil
	resp, err := r.cluster.fetch(ctx, s.leader, &r.buffer, r.fetchBytes, s.position(r.offset))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return responseError(p.ErrorCode, nil, "reading %s at offset %d", s, r.offset)
			}
			r.fetched = p.RecordBatches
		}
	}
	if err := obeyThrottle(ctx, time.Duration(resp.ThrottleMillis)*time.Millisecond); err != nil {
		return err
	}
	return pace(ctx, r.limit, len(r.fetched))
}
