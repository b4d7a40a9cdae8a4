package copying

import (
	"context"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/transfer"
)

// writeBytes is the size from which on a writer leaves further batches for its next request.
const writeBytes = 4 << 20

// A writer appends the batches of all its streams with one request, and collects the next ones meanwhile.
type writer struct {
	*Copier
	w      *worker
	buffer []byte // joins the batches of several fetches
}

func (c *Copier) runWriter(ctx context.Context, w *worker) {
	wr := &writer{Copier: c, w: w}
	for ctx.Err() == nil {
		streams, writes := wr.take()
		if len(writes) == 0 {
			timing.SleepOrWake(ctx, time.Hour, w.wake)
			continue
		}
		c.Target.SendEach(ctx, c.Target.Limit, writes)
		c.locked(func() {
			for i, s := range streams {
				c.finishWrite(s, writes[i])
			}
			c.announce()
		})
	}
}

func (wr *writer) take() (streams []*stream, writes []transfer.Write) {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	wr.buffer = wr.buffer[:0]
	for size := 0; len(wr.w.due) > 0 && size < writeBytes; {
		s := wr.w.due[0]
		wr.w.due, s.due = wr.w.due[1:], false
		if s.finished() {
			continue
		}
		w := transfer.Write{To: new(s.to), Batches: wr.takeBatches(s, writeBytes-size)}
		end := max(s.to.End, transfer.EndOf(w.Batches))
		if s.keepsRecords() {
			w.Reach = s.startAfter(end)
		} else {
			w.Start = s.startAfter(end)
		}
		s.busy, s.p.sentEnd = true, max(s.p.sentEnd, end)
		size += len(w.Batches)
		streams, writes = append(streams, s), append(writes, w)
	}
	wr.announce()
	return streams, writes
}

func (wr *writer) takeBatches(s *stream, room int) (batches []byte) {
	n := 0
	for size := 0; n < len(s.queue) && (n == 0 || size+len(s.queue[n]) <= room); n++ {
		size += len(s.queue[n])
	}
	if n == 1 {
		batches = s.queue[0]
	} else {
		from := len(wr.buffer)
		for _, part := range s.queue[:n] {
			wr.buffer = append(wr.buffer, part...)
		}
		batches = wr.buffer[from:]
	}
	s.queue = slices.Delete(s.queue, 0, n)
	wr.queuedBytes -= len(batches)
	return batches
}

func (s *stream) keepsRecords() bool { return s.ownRetention && s.to.Start < s.to.End }

// startAfter returns the log start offset that the copy should get once it ends at end, or 0 if it has that already.
// A copy that keeps its records must only reach that offset. mu is held.
func (s *stream) startAfter(end int64) int64 {
	start := min(s.p.sourceStart, end)
	// Otherwise the source's start may lie inside its first batch, which could not be appended there.
	if sourceIsEmpty := s.p.sourceStart == s.p.sourceEnd; sourceIsEmpty && s.end == s.to.End {
		start = s.p.sourceStart
	}
	if s.confirmedIn == 0 || start <= s.to.Start || (s.keepsRecords() && start <= s.to.End) {
		return 0
	}
	return start
}

// finishWrite takes note of the result of a write. mu is held.
func (c *Copier) finishWrite(s *stream, w transfer.Write) {
	s.busy = false
	switch {
	case s.p.stream != s:
		return
	case w.To.Err != nil:
		c.discardStream(s, c.Target.Blame(w.To.Err))
		return
	case !s.opened:
		s.opened, s.end, s.next = true, w.To.End, w.To.End
		s.fetcher.notify(s)
	case w.To.End != max(s.to.End, transfer.EndOf(w.Batches)): // it has skipped to the source's start, or lost records
		c.discardStream(s, nil)
	case len(w.Batches) > 0 || s.to.End == s.p.sourceEnd:
		s.p.failure = nil
	}
	s.to, s.p.end = *w.To, w.To.End
	c.copiedBytes += int64(len(w.Batches))
	s.p.updateLag()
	if s.to.End == s.end {
		s.last = nil
	}
	if len(s.queue) > 0 || s.startAfter(s.to.End) > 0 {
		s.schedule()
	}
}

// checkEnds has the writers ask for the end of each copy. A broker without fsync can lose records of an idle one unnoticed.
func (c *Copier) checkEnds(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.partitions {
		if p.live() {
			p.stream.schedule()
		}
	}
	return nil
}
