package copying

import (
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// retryPauseMax bounds the pause before a partition that keeps failing is tried again.
const retryPauseMax = 5 * time.Second

// A stream copies a partition from one leader to another. Its writer first asks for the copy's end, and then hands it to its fetcher.
// Any failure closes it, and the next refresh opens a new one.
type stream struct {
	p               *partition
	from            transfer.Log
	to              transfer.Sink
	fetcher, writer *worker
	ownRetention    bool // the copy keeps the records that the source deletes

	opened bool // to has the copy's offsets
	closed bool // nothing more is fetched; what is queued is still written
	due    bool // it is in its writer's list
	busy   bool // a write is under way

	// Once it is opened, only its fetcher changes these.
	end         int64 // the offset after the last batch, written or not
	next        int64 // the offset to fetch; above end only if the source starts there
	confirmedIn int   // the fetcher's generation in which I2 was last checked; 0 before that

	last  record.Entry // the batch before end, until it is written
	queue [][]byte     // batches to write
	held  [][]byte     // the batches after those, from a marker on that waits for a cut
}

// schedule has the writer look at the stream. mu is held, as for all functions of this file.
func (s *stream) schedule() {
	if !s.due {
		s.due = true
		s.writer.notify(s)
	}
}

// finished reports whether a new stream may take the place of this one.
func (s *stream) finished() bool { return s.closed && len(s.queue) == 0 && !s.busy }

// closeStream ends the fetching. cause may be nil.
func (c *Copier) closeStream(s *stream, cause error) {
	if s.closed {
		return
	}
	s.p.updateLag()
	s.closed = true
	c.takeHeld(s)
	s.last = nil
	if s.opened {
		s.fetcher.notify(s)
	}
	if cause != nil {
		s.p.fail(cause)
		s.p.retryAt = time.Now().Add(min(time.Since(s.p.failedSince)/4, retryPauseMax))
	}
	mirror.Signal(c.refreshDue)
}

// discardStream also gives up the batches that wait. s may be nil.
func (c *Copier) discardStream(s *stream, cause error) {
	if s == nil {
		return
	}
	c.closeStream(s, cause)
	for _, batches := range s.queue {
		c.queuedBytes -= len(batches)
	}
	s.queue = nil
	if s.p.stream == s {
		s.p.stream = nil
	}
	c.announce()
}

// diverge stops a partition whose source does not continue the stream. If the stream has unwritten batches, the source may still
// continue the copy, which the next stream finds out.
func (c *Copier) diverge(s *stream, format string, args ...any) {
	if !s.closed && s.end == s.to.End {
		s.p.marks.Diverged = fmt.Sprintf(format, args...)
	}
	c.discardStream(s, nil)
}

func (p *partition) fail(cause error) {
	if p.failure == nil {
		p.failedSince = time.Now()
	}
	p.failure = cause
}

// markUnchecked is followed by saveMarks. keeps I3
func (p *partition) markUnchecked(sourceEnd int64) {
	p.gapsEnd = sourceEnd
	p.marks.Unchecked = true
	p.gaps++
}
