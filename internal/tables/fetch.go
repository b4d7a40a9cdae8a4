package tables

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// A response has at most fetchBytes, and partitionBytes of one partition, so that the partitions advance in step.
const fetchBytes, partitionBytes = 4 << 20, 1 << 20

// A span is the offsets of a partition that are left to read. They are below its last stable offset.
type span struct {
	transfer.Log
	from, end int64
	fresh     int64 // the first offset that is read for the first time
}

// A fetcher reads spans of one topic. It visits the records of aborted transactions too.
type fetcher struct {
	cluster *transfer.Cluster
	spans   []*span
	visit   func(partition int32, r logs.Record) error
	buffer  []byte
	// sawHole means that a fresh offset had no record, as after compaction or an erasure.
	sawHole bool
}

func (f *fetcher) add(l transfer.Log, from, end int64) *span {
	s := &span{l, from, end, from}
	if from < end {
		f.spans = append(f.spans, s)
	}
	return s
}

// read ends when all is read, or when enough says so between two fetches. That may be nil.
func (f *fetcher) read(ctx context.Context, enough func() bool) error {
	for emptyFetches := 0; len(f.spans) > 0; {
		leader := f.spans[0].Leader
		served, err := f.fetch(ctx, leader)
		if err != nil {
			return err
		}
		if len(served) == 0 {
			emptyFetches++
			served[f.spans[0]] = true
		} else {
			emptyFetches = 0
		}
		if emptyFetches > transfer.EmptyFetchesMax {
			return client.Transientf("%s sends nothing for %s at offset %d", leader, f.spans[0].Log, f.spans[0].from)
		}
		var waiting, last []*span
		for _, s := range f.spans {
			if !served[s] {
				waiting = append(waiting, s)
			} else if s.from < s.end {
				last = append(last, s)
			}
		}
		f.spans = slices.Concat(waiting, last)
		if enough != nil && enough() {
			break
		}
	}
	return nil
}

// fetch sends one request, and returns the spans that have advanced.
func (f *fetcher) fetch(ctx context.Context, leader string) (served map[*span]bool, _ error) {
	const readCommitted = 1
	asked, served := map[int32]*span{}, map[*span]bool{}
	var positions []client.FetchPosition
	for _, s := range f.spans {
		if s.Leader == leader {
			asked[s.Partition] = s
			positions = append(positions, s.Position(s.from))
		}
	}
	req := client.NewFetch(partitionBytes, transfer.FetchWait, positions...)
	req.IsolationLevel, req.MaxBytes = readCommitted, fetchBytes
	resp, err := f.cluster.Fetch(ctx, leader, &f.buffer, req)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, got := range t.Partitions {
			if s := asked[got.Partition]; s != nil {
				from := s.from
				if err := f.take(s, got); err != nil {
					return nil, err
				}
				if s.from > from {
					served[s] = true
				}
			}
		}
	}
	return served, transfer.ObeyThrottle(ctx, time.Duration(resp.ThrottleMillis)*time.Millisecond)
}

func (f *fetcher) take(s *span, got kmsg.FetchResponseTopicPartition) (err error) {
	if err := transfer.ResponseError(got.ErrorCode, nil, "reading %s at offset %d", s.Log, s.from); err != nil {
		return client.Needs(err, "Read on topic "+s.Topic)
	}
	if _, err := record.FirstEntry(got.RecordBatches); errors.Is(err, io.ErrUnexpectedEOF) || got.LastStableOffset <= s.from {
		return nil
	}
	f.sawHole = f.sawHole || hasHole(got.RecordBatches, max(s.from, s.fresh))
	stable := logs.Span{TopicPartition: s.TopicPartition, From: s.from, End: min(s.end, got.LastStableOffset)}
	s.from, err = logs.Visit(got, got.LastStableOffset, record.DefaultDecompressMax, stable, func(r logs.Record) error {
		return f.visit(s.Partition, r)
	})
	return err
}

func hasHole(batches []byte, from int64) bool {
	for {
		e, err := record.FirstEntry(batches)
		if err != nil || (int64(e.LastOffset()) >= from && transfer.ShowsGap(e, from, true)) {
			return err == nil
		}
		from, batches = max(from, int64(e.LastOffset())+1), batches[len(e):]
	}
}
