package tiered

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A remoteMetadata is one partition of __remote_log_metadata.
type remoteMetadata interface {
	// append returns the batch's end offset once it is committed. After an error it may still be committed later.
	append(ctx context.Context, b record.Batch) (storage.Offset, error)
	// read returns committed batches from an offset on, of which the last may be partial, and the high watermark.
	read(ctx context.Context, from storage.Offset) ([]byte, storage.Offset, error)
	// start returns the log start offset.
	start(ctx context.Context) (storage.Offset, error)
}

// metadataTimeout bounds one read or append.
const metadataTimeout = 10 * time.Second

// A catalog is the replayed state of a partition of the remote metadata. keeps I1
type catalog struct {
	remoteMetadata remoteMetadata
	broker         int32
	skipped        func(error) // is told of each record that cannot be decoded

	// busy guards the fields below. It is held while the remote metadata is read, so a waiter may have to give up.
	busy        chan struct{}
	start, next storage.Offset
	readAt      time.Time // when the last read began
	readErr     error
	partitions  map[namedPartition]*remotePartition
	tokens      map[string]bool // of the cluster's claims on the store
}

type remotePartition struct {
	segments  map[[16]byte]segment
	deleted   remotelog.Deletions
	tieredAt  metadata.Offset     // the highest of all locators
	published *remotelog.Segments // nil after a change
	erased    erasedMark
}

type segment struct {
	*remotelog.Segment
	state      int8
	abandoned  bool           // its deletion began before it was finished
	recordedAt storage.Offset // in the remote metadata
}

func newCatalog(j remoteMetadata, broker int32) *catalog {
	return &catalog{
		remoteMetadata: j, broker: broker, busy: make(chan struct{}, 1), skipped: func(error) {}, tokens: map[string]bool{},
		partitions: map[namedPartition]*remotePartition{},
	}
}

func (c *catalog) lock()   { c.busy <- struct{}{} }
func (c *catalog) unlock() { <-c.busy }

// refresh replays what was committed before the call. Callers that wait for one read share the next.
func (c *catalog) refresh(ctx context.Context) error {
	called := time.Now()
	select {
	case c.busy <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("waiting to read %s: %w", MetadataTopic, ctx.Err())
	}
	defer c.unlock()
	if !c.readAt.After(called) {
		c.readAt = time.Now()
		if c.readErr = c.catchUp(ctx); c.readErr != nil {
			c.readErr = fmt.Errorf("reading %s at offset %d: %w", MetadataTopic, c.next, c.readErr)
		}
	}
	return c.readErr
}

func (c *catalog) catchUp(ctx context.Context) error {
	for {
		limited, cancel := context.WithTimeout(ctx, metadataTimeout)
		batches, end, err := c.remoteMetadata.read(limited, c.next)
		if c.next == 0 && (errors.Is(err, kerr.OffsetOutOfRange) || errors.As(err, new(*storage.OutOfRangeError))) {
			// Kafka's retention has deleted the first records. A log that needs their segments reports the gap.
			if start, startErr := c.remoteMetadata.start(limited); startErr != nil {
				err = errors.Join(err, startErr)
			} else if start > 0 {
				c.start, c.next = start, start
				cancel()
				continue
			}
		}
		if cancel(); err != nil {
			return err
		}
		before := c.next
		if err := c.replay(batches); err != nil || c.next >= end {
			return err
		}
		if c.next == before {
			return errors.New("the leader sent no records")
		}
	}
}

func (c *catalog) replay(batches []byte) error {
	var records record.Reader
	for {
		e, err := record.FirstEntry(batches)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err == nil {
			err = cmp.Or(e.Check(), records.ResetEntry(e, record.DefaultDecompressMax))
		}
		for err == nil && records.Next() {
			err = c.replayRecord(records.Record().Offset, records.Record().Key, records.Record().Value)
		}
		if err = cmp.Or(err, records.Err()); err != nil {
			return err
		}
		c.next, batches = e.LastOffset()+1, batches[len(e):]
	}
}

// replayRecord skips what no broker can have written. Every broker skips the same, and has acted on none of it (I1).
// A record of a newer version is different: it may delete a segment that this broker would go on relying on.
func (c *catalog) replayRecord(offset storage.Offset, key, value []byte) error {
	if token, ok := bytes.CutPrefix(key, []byte(tokenPrefix)); ok {
		c.tokens[string(token)] = true
	}
	if note, ok := bytes.CutPrefix(key, []byte(erasedPrefix)); ok {
		c.replayErased(string(note))
	}
	switch e, err := decodeEvent(value); {
	case err == nil:
		c.apply(e, offset)
	case errors.Is(err, errNewerRecord):
		return err
	case value != nil: // Kafka's tombstones need no warning
		c.skipped(fmt.Errorf("skipped the record at offset %d, which is not remote log metadata: %w", offset, err))
	}
	return nil
}

// hasToken reports whether the remote metadata has a token that was written at an offset, or no longer has that offset.
func (c *catalog) hasToken(token string, at storage.Offset) bool {
	c.lock()
	defer c.unlock()
	return c.tokens[token] || at < c.start
}

func (c *catalog) partition(id namedPartition) *remotePartition {
	if c.partitions[id] == nil {
		c.partitions[id] = &remotePartition{segments: map[[16]byte]segment{}}
	}
	return c.partitions[id]
}

// apply ignores a record that does not move its segment forward.
func (c *catalog) apply(e event, at storage.Offset) {
	p := c.partition(e.partition)
	if l, ours := locatorOf(&e.segment); ours && l.seen > p.tieredAt {
		p.tieredAt, p.published = l.seen, nil
	}
	s, known := p.segments[e.segment.ID]
	switch {
	case e.kind == segmentRecord && !known:
		s.Segment, s.recordedAt = new(e.segment), at
	case e.kind != updateRecord || !known || e.state <= s.state, s.state == copyFinished && p.spares(e.segment.Locator):
		return
	case s.state == copyFinished && string(e.segment.Locator) != replacedByCopy:
		p.deleted = p.deleted.With(s.Segment)
	}
	s.abandoned, s.state, p.published = s.state == copyStarted && e.state == deleteStarted, e.state, nil
	if p.segments[s.ID] = s; s.state == deleteFinished {
		delete(p.segments, s.ID)
	}
}

// record appends an event, and returns once it is replayed.
func (c *catalog) record(ctx context.Context, e event) error {
	_, err := c.append(ctx, record.Record{Value: e.encode(c.broker, time.Now())})
	return err
}

func (c *catalog) append(ctx context.Context, r record.Record) (storage.Offset, error) {
	b := record.NewBuilder()
	r.Timestamp = time.Now().UnixMilli()
	b.Add(r)
	batch, err := b.Batch(nil)
	if err != nil {
		return 0, err
	}
	limited, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	end, err := c.remoteMetadata.append(limited, batch)
	if err != nil {
		return 0, fmt.Errorf("writing to %s: %w", MetadataTopic, err)
	}
	if err := c.refresh(ctx); err != nil {
		return 0, err
	}
	c.lock()
	defer c.unlock()
	if c.next < end {
		return 0, errors.New("the new leader of " + MetadataTopic + " does not show the record yet")
	}
	return end - 1, nil
}

// update records a state, and returns the state that the segment has afterwards.
func (c *catalog) update(ctx context.Context, p namedPartition, id [16]byte, state int8, custom []byte) (int8, error) {
	err := c.record(ctx, event{updateRecord, p, remotelog.Segment{ID: id, Locator: custom}, state})
	return c.state(p, id), err
}

// state returns the state of a segment that was recorded.
func (c *catalog) state(p namedPartition, id [16]byte) int8 {
	c.lock()
	defer c.unlock()
	if s, known := c.partition(p).segments[id]; known {
		return s.state
	}
	return deleteFinished
}

// list returns those of Quire's segments that pick accepts, by base offset.
func (p *remotePartition) list(pick func(segment) bool) (list []segment) {
	for _, s := range p.segments {
		if _, ours := locatorOf(s.Segment); ours && pick(s) {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b segment) int { return cmp.Or(cmp.Compare(a.Base, b.Base), cmp.Compare(b.End, a.End)) })
	return list
}

func (c *catalog) segments(id namedPartition, pick func(segment) bool) []segment {
	c.lock()
	defer c.unlock()
	return c.partition(id).list(pick)
}

// finished returns what a log may rely on. keeps I3, I7
func (c *catalog) finished(id namedPartition, reader remotelog.Reader, image func() *metadata.Image) *remotelog.Segments {
	c.lock()
	defer c.unlock()
	p := c.partition(id)
	if p.published == nil {
		tieredAt := p.tieredAt
		p.published = &remotelog.Segments{Deleted: p.deleted, Reader: reader, Fenced: func() bool { return fenced(image(), id, tieredAt) }}
		for _, s := range p.list(func(s segment) bool { return s.state == copyFinished }) {
			p.published.List = append(p.published.List, s.Segment)
		}
	}
	return p.published
}

// untiered returns the partitions that have segments although img does not tier them, and forgets deleted ones that have none.
func (c *catalog) untiered(img *metadata.Image) (ids []namedPartition) {
	c.lock()
	defer c.unlock()
	for id, p := range c.partitions {
		if t := img.TopicByID(id.topicID); len(p.segments) > 0 && !img.Tiered(id.topicID) {
			ids = append(ids, id)
		} else if t == nil {
			delete(c.partitions, id)
		}
	}
	return ids
}
