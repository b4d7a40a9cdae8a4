package copying

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

const (
	// FetchWait is how long a new stream may wait to join its fetcher.
	FetchWait = 250 * time.Millisecond
	// queuedBytesMax is the amount of unwritten batches from which on the fetchers wait.
	queuedBytesMax = 6 << 20
	// UnwatchedMax is the time for two fetches within which a log is not expected to be replaced and to grow again.
	UnwatchedMax = time.Second
)

// A fetcher reads the streams of one source broker in a fetch session, in which an idle partition costs nothing.
type fetcher struct {
	*Copier
	w       *worker
	streams map[comparing.ResponseKey]*stream // by name, and also by id
	moved   []*stream                         // those whose offset the session does not have yet
	buffer  []byte
	size    int32 // of the next response

	sessionID, sessionEpoch int32
	version                 int16 // of the session
	asked                   time.Time
	// generation rises whenever the broker could have got other logs without the fetcher seeing an error.
	// It begins at 1, so that no new stream counts as confirmed. keeps I2
	generation int
}

func (c *Copier) runFetcher(ctx context.Context, w *worker) {
	f := &fetcher{Copier: c, w: w, streams: map[comparing.ResponseKey]*stream{}, size: c.window.nextSize(1, 0, 0), generation: 1}
	for c.await(ctx, func() bool { return c.queuedBytes < queuedBytesMax+c.window.bytes }) && ctx.Err() == nil {
		c.locked(f.takeChanges)
		if len(f.streams) == 0 {
			f.buffer = nil
			timing.SleepOrWake(ctx, time.Hour, w.wake)
		} else if err := f.fetch(ctx); err != nil {
			c.locked(func() {
				for _, s := range f.streams {
					c.closeStream(s, err)
				}
			})
		}
	}
}

// takeChanges adds the new streams and removes the closed ones. mu is held.
func (f *fetcher) takeChanges() {
	for _, s := range f.w.due {
		f.sessionEpoch = 0
		for _, key := range comparing.ResponseKeys(s.from) {
			if !s.closed {
				f.streams[key] = s
			} else if f.streams[key] == s {
				delete(f.streams, key)
			}
		}
	}
	f.w.due = nil
}

func (f *fetcher) request() *kmsg.FetchRequest {
	streams, wait := f.moved, FetchWait
	if f.sessionEpoch == 0 {
		streams, f.version = nil, 0
		for key, s := range f.streams {
			if key.Topic != "" {
				streams = append(streams, s)
			}
		}
	}
	f.moved = nil
	var positions []client.FetchPosition
	for _, s := range streams {
		positions = append(positions, s.from.Position(s.next))
		if s.confirmedIn == 0 {
			wait = 0
		}
	}
	slices.SortFunc(positions, func(a, b client.FetchPosition) int { return cmp.Compare(a.Topic, b.Topic) })
	first := rand.IntN(len(positions) + 1) // without a session, the broker always serves the first partitions first
	req := client.NewFetch(int32(mirror.FetchBytes+f.window.bytes), wait, slices.Concat(positions[first:], positions[:first])...)
	req.MaxBytes = transfer.FetchBytes(f.rate, f.size) // the session keeps the limits of the partitions
	req.Version, req.SessionID, req.SessionEpoch = f.version, f.sessionID, f.sessionEpoch
	return req
}

func (f *fetcher) fetch(ctx context.Context) error {
	req := f.request()
	resp, err := f.send(ctx, req)
	if err != nil {
		return err
	}
	took := time.Since(f.asked)
	f.version, f.sessionID, f.sessionEpoch = req.Version, resp.SessionID, f.sessionEpoch%math.MaxInt32+1
	if f.sessionID == 0 {
		f.sessionEpoch = 0
	}
	size, err := f.handle(ctx, resp)
	if err != nil {
		return err
	}
	if resp.ThrottleMillis == 0 { // a throttled response leaves out what has changed
		f.locked(func() {
			f.w.seen = f.asked
			f.limitHold()
			f.size = f.window.nextSize(len(f.fetchers), size, took)
		})
	}
	return f.pace(ctx, resp, size)
}

// send returns a response that is valid until the next call. keeps I2
func (f *fetcher) send(ctx context.Context, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	var seenBefore time.Time
	f.asked = time.Now()
	f.locked(func() { seenBefore, f.w.asking = f.w.seen, f.asked })
	resp, err := f.Source.Fetch(ctx, f.w.address, &f.buffer, req)
	f.locked(func() { f.w.asking = time.Time{} })
	if err != nil {
		return nil, f.Source.Blame(err)
	}
	newSession := req.SessionEpoch == 0 && resp.SessionID != 0
	sameLogs := req.SessionEpoch > 0 && req.Version > transfer.FetchByNameMax // the same process, leader epochs and topic ids
	if newSession || (!sameLogs && time.Since(seenBefore) > UnwatchedMax) {
		f.generation++
	}
	return resp, nil
}

// pace waits as long as the source's quota and the mirror's own rate demand after a response of size bytes.
func (f *fetcher) pace(ctx context.Context, resp *kmsg.FetchResponse, size int) error {
	return cmp.Or(transfer.ObeyThrottle(ctx, time.Duration(resp.ThrottleMillis)*time.Millisecond), transfer.Pace(ctx, f.rate, size))
}

// fetched is what a response has for one stream.
type fetched struct {
	s          *stream
	start, end int64  // of the source's log
	batches    []byte // ready for the target
	gap        bool   // the copy has records, and offsets after them are missing
	confirmed  bool   // I2 was checked for it
}

// handle queues the batches of a response, and returns their size.
func (f *fetcher) handle(ctx context.Context, resp *kmsg.FetchResponse) (size int, _ error) {
	var all []*fetched
	var outOfRange []*stream
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			r := &t.Partitions[i]
			size += len(r.RecordBatches)
			s := f.streams[comparing.ResponseKey{Topic: t.Topic, ID: t.TopicID, Partition: r.Partition}]
			if s == nil {
				continue
			}
			if r.ErrorCode == kerr.OffsetOutOfRange.Code {
				outOfRange = append(outOfRange, s)
			} else if got, err := decode(s, r); err != nil {
				f.locked(func() { f.closeStream(s, f.Source.Blame(err)) })
			} else {
				all = append(all, got)
			}
		}
	}
	f.confirm(ctx, all)
	f.markGaps(ctx, all)
	f.locked(func() {
		for _, got := range all {
			f.accept(got)
		}
		f.announce()
	})
	return size, f.moveIntoRange(ctx, outOfRange)
}

// decode checks the batches of a partition, and copies them out of the response.
func decode(s *stream, r *kmsg.FetchResponseTopicPartition) (*fetched, error) {
	if r.ErrorCode != 0 {
		return nil, transfer.ResponseError(r.ErrorCode, nil, "reading %s", s.from)
	}
	if r.HighWatermark < s.end {
		return nil, client.Transientf("the high watermark of %s is below the copy's end", s.from)
	}
	batches, err := wholeBatches(r.RecordBatches)
	if err == nil {
		batches, err = transfer.Prepare(bytes.Clone(batches), record.Offset(s.next))
	}
	if err != nil {
		return nil, fmt.Errorf("%s has a batch that cannot be copied, after offset %d: %w", s.from, s.next, err)
	}
	got := &fetched{s: s, start: max(r.LogStartOffset, 0), end: r.HighWatermark, batches: batches}
	expected := s.next
	for e := range transfer.Entries(batches) {
		got.gap = got.gap || (s.end > got.start && transfer.ShowsGap(e, expected, true))
		expected = int64(e.LastOffset()) + 1
	}
	return got, nil
}

// wholeBatches returns the batches before one that is cut short or corrupt. It fails only if the first is corrupt.
func wholeBatches(batches []byte) ([]byte, error) {
	for size := 0; ; {
		e, err := record.FirstEntry(batches[size:])
		if err == nil {
			err = e.Check()
		}
		switch {
		case err == nil:
			size += len(e)
		case size > 0 || errors.Is(err, io.ErrUnexpectedEOF):
			return batches[:size], nil
		default:
			return nil, err
		}
	}
}

// markGaps stores the marks of I3, or closes the streams.
func (f *fetcher) markGaps(ctx context.Context, all []*fetched) {
	var marked []*partition
	f.locked(func() {
		for _, got := range all {
			if got.gap && !got.s.closed {
				got.s.p.markUnchecked(got.end)
				marked = append(marked, got.s.p)
			}
		}
	})
	if err := f.saveMarks(ctx, marked...); err != nil {
		f.locked(func() {
			for _, p := range marked {
				f.discardStream(p.stream, err)
			}
		})
	}
}

// accept hands confirmed batches to the writer. mu is held.
func (f *fetcher) accept(got *fetched) {
	s := got.s
	if s.closed {
		return
	}
	end, last := s.end, s.last
	for e := range transfer.Entries(got.batches) {
		if int64(e.BaseOffset()) < end {
			f.diverge(s, "the source has other records around offset %d, so it was truncated or recreated", end)
			return
		}
		end, last = int64(e.LastOffset())+1, e
	}
	s.p.noteSource(got.start, max(got.end, end), f.asked)
	if got.confirmed {
		s.confirmedIn = f.generation
	}
	if len(got.batches) > 0 {
		s.end, s.next, s.last = end, end, last
		f.moved = append(f.moved, s)
		f.enqueue(s, got.batches)
	}
	if s.startAfter(s.to.End) > 0 {
		s.schedule()
	} else if s.to.End == got.end || (len(s.held) > 0 && len(s.queue) == 0) {
		s.p.failure = nil
	}
}

// moveIntoRange skips what the source has deleted, and stops the partitions whose source has become shorter.
func (f *fetcher) moveIntoRange(ctx context.Context, streams []*stream) error {
	var logs []transfer.Log
	for _, s := range streams {
		logs = append(logs, s.from)
	}
	starts, startsErr := f.Source.Quick.ListOffsets(ctx, logs, client.LogStart)
	ends, endsErr := f.Source.Quick.ListOffsets(ctx, logs, client.HighWatermark)
	if err := cmp.Or(startsErr, endsErr); err != nil {
		return f.Source.Blame(err)
	}
	var marked []*partition
	var skips []*fetched
	f.locked(func() {
		for _, s := range streams {
			switch start, end := starts[s.from.TopicPartition], ends[s.from.TopicPartition]; {
			case end < s.end:
				f.diverge(s, "the source's log ended at offset %d and the copy at %d, so the source was truncated or recreated", end, s.end)
			case start <= s.next || s.end != s.to.End || s.closed:
				f.closeStream(s, client.Transientf("the source has no offset %d in %s", s.next, s.from))
			default:
				if s.end > 0 || int(s.p.Partition) < s.p.topic.stored.Begun {
					s.p.marks.Missed = s.p.marks.Missed.Add(s.end, start)
				}
				skips = append(skips, &fetched{s: s, start: start, end: end, confirmed: true})
			}
			marked = append(marked, s.p)
		}
	})
	if err := f.saveMarks(ctx, marked...); err != nil {
		return err
	}
	f.locked(func() {
		for _, got := range skips {
			got.s.next = got.start
			f.moved = append(f.moved, got.s)
			f.accept(got)
		}
	})
	return nil
}
