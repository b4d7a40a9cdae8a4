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

// A remoteMetadata reads and writes one partition of __remote_log_metadata.
type remoteMetadata interface {
	// append returns the batch's end offset once the batch is committed. After an error, the batch may still be committed later.
	append(ctx context.Context, b record.Batch) (storage.Offset, error)
	// read returns the committed batches from an offset on, and the high watermark. The last batch may be partial.
	read(ctx context.Context, from storage.Offset) ([]byte, storage.Offset, error)
	// bounds returns the log start offset, and a high watermark that is no older than it.
	bounds(ctx context.Context) (start, end storage.Offset, _ error)
}

// metadataTimeout bounds one read or append.
const metadataTimeout = 10 * time.Second

// A catalog is the state of the remote segments, replayed from one partition of __remote_log_metadata. keeps I1
type catalog struct {
	remoteMetadata remoteMetadata
	broker         int32
	skipped        func(error) // is called for each record that cannot be decoded

	// busy is the lock for the fields below. It is held while the topic is read, so it is a channel that a waiter can give up on.
	busy    chan struct{}
	readAt  time.Time // when the last read began
	readErr error
	replayed
}

// replayed is what the records up to an offset say.
type replayed struct {
	start      storage.Offset // the records below it were deleted without a snapshot
	next       storage.Offset // the next offset to replay
	snapshotAt storage.Offset // of the last snapshot, finished or not
	hasGap     bool           // offsets were missing, which a repair may yet bring back
	partitions map[namedPartition]*remotePartition
	tokens     map[string]bool // the tokens of this cluster's claims on the store
}

// A remotePartition is what a catalog knows of one tiered partition.
type remotePartition struct {
	segments  map[[16]byte]segment
	deleted   remotelog.Deletions
	tieredAt  metadata.Offset     // the highest locator.tieredAt of its segments
	published *remotelog.Segments // the cached result of finishedSegments; nil after a change
	erased    erasedMark
}

type segment struct {
	*remotelog.Segment
	state      int8
	abandoned  bool           // its deletion began before its upload had finished
	recordedAt storage.Offset // the offset of its first record in __remote_log_metadata
	// firstDeleted is when this broker first deleted the objects of an abandoned upload. No record has it, so each broker waits anew.
	firstDeleted time.Time
}

func (s segment) isFinished() bool { return s.state == copyFinished }

// isUnfinished reports whether the segment's upload is still under way, has failed, or was abandoned.
func (s segment) isUnfinished() bool { return s.state == copyStarted || s.abandoned }

// lastEpoch returns the leader epoch of the segment's last offset.
func (s segment) lastEpoch() storage.Epoch { return s.EpochAt(s.End - 1) }

func newCatalog(source remoteMetadata, broker int32) *catalog {
	return &catalog{
		remoteMetadata: source, broker: broker, busy: make(chan struct{}, 1), skipped: func(error) {},
		replayed: replayed{tokens: map[string]bool{}, partitions: map[namedPartition]*remotePartition{}},
	}
}

func (c *catalog) lock()   { c.busy <- struct{}{} }
func (c *catalog) unlock() { <-c.busy }

// refresh replays all records that were committed before the call. Callers that wait during one read share the next read.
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
		c.readErr = c.catchUp(ctx)
		if errors.Is(c.readErr, kerr.OffsetOutOfRange) || errors.As(c.readErr, new(*storage.OutOfRangeError)) {
			c.readErr = c.reload(ctx)
		}
		if c.readErr != nil {
			c.readErr = fmt.Errorf("reading %s at offset %d: %w", MetadataTopic, c.next, c.readErr)
		}
	}
	return c.readErr
}

// refreshFully is refresh for a caller that acts on the absence of a record. It fails while a new leader's high watermark is behind.
func (c *catalog) refreshFully(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	_, end, err := c.remoteMetadata.bounds(limited)
	if err != nil {
		return fmt.Errorf("asking for the end of %s: %w", MetadataTopic, err)
	}
	if err := c.refresh(ctx); err != nil {
		return err
	}
	c.lock()
	defer c.unlock()
	if c.next < end {
		return errNewLeader
	}
	return nil
}

// catchUp reads and replays the partition up to its high watermark.
func (c *catalog) catchUp(ctx context.Context) error {
	for {
		limited, cancel := context.WithTimeout(ctx, metadataTimeout)
		batches, end, err := c.remoteMetadata.read(limited, c.next)
		cancel()
		if err != nil {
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

// reload replays the partition from its start, after the records that the catalog needs next were deleted. A snapshot replaces them,
// unless Kafka's retention has deleted them: then a log that needs their segments reports the gap. keeps I10
func (c *catalog) reload(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	start, end, err := c.remoteMetadata.bounds(limited)
	if err != nil {
		return err
	}
	if start <= c.next {
		return fmt.Errorf("the partition has the offsets %d to %d: %w", start, end-1, kerr.OffsetOutOfRange)
	}
	fresh := newCatalog(c.remoteMetadata, c.broker)
	fresh.skipped, fresh.start, fresh.next = c.skipped, start, start
	if err := fresh.catchUp(ctx); err != nil {
		return err
	}
	if fresh.next < end { // it may have only a part of the snapshot
		return errNewLeader
	}
	c.replayed = fresh.replayed
	return nil
}

var errNewLeader = errors.New("the new leader of " + MetadataTopic + " does not show all records yet")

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
		c.hasGap = c.hasGap || e.BaseOffset() > c.next
		c.next = e.LastOffset() + 1
		batches = batches[len(e):]
	}
}

// replayRecord applies one record. It skips an invalid record, which is safe because every broker skips it (I1).
// A record of a newer version is an error instead: it may delete a segment that this broker would continue to rely on.
func (c *catalog) replayRecord(offset storage.Offset, key, value []byte) error {
	if token, ok := bytes.CutPrefix(key, []byte(tokenPrefix)); ok {
		c.tokens[string(token)] = true
	}
	if mark, ok := bytes.CutPrefix(key, []byte(erasedPrefix)); ok {
		c.replayErasedMark(string(mark))
	}
	if start, ok := offsetInKey(key, snapshotPrefix); ok {
		c.start, c.snapshotAt = min(c.start, start), offset
	}
	if original, ok := offsetInKey(key, recordedAtPrefix); ok {
		offset = original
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

// hasToken reports whether the catalog has replayed a token that was written at the given offset.
// It also reports true if retention has deleted that offset.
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

// apply applies the event at an offset. It ignores an event that does not advance its segment's state.
func (c *catalog) apply(e event, at storage.Offset) {
	p := c.partition(e.partition)
	if l, byQuire := locatorOf(&e.segment); byQuire && l.tieredAt > p.tieredAt {
		p.tieredAt = l.tieredAt
		p.published = nil
	}
	s, known := p.segments[e.segment.ID]
	addsSegment := e.kind == segmentRecord && !known
	advancesState := e.kind == updateRecord && known && e.state > s.state
	switch {
	case addsSegment:
		s.Segment = new(e.segment)
		s.recordedAt = at
	case !advancesState:
		return
	case s.isFinished() && p.ignoresDeletion(e.segment.Locator):
		return
	case s.isFinished() && string(e.segment.Locator) != replacedByCopy:
		p.deleted = p.deleted.With(s.Segment)
	}
	s.abandoned = s.state == copyStarted && e.state == deleteStarted
	s.state = e.state
	p.published = nil
	if s.state == deleteFinished {
		delete(p.segments, s.ID)
	} else {
		p.segments[s.ID] = s
	}
}

// appendEvent appends an event, and returns once the catalog has replayed it.
func (c *catalog) appendEvent(ctx context.Context, e event) error {
	_, err := c.append(ctx, record.Record{Value: e.encode(c.broker, time.Now())})
	return err
}

// append appends a record, and returns its offset once the catalog has replayed it.
func (c *catalog) append(ctx context.Context, r record.Record) (storage.Offset, error) {
	batch, err := batchOf(time.Now(), r)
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
		return 0, errNewLeader
	}
	return end - 1, nil
}

// update appends a state change of a segment with the given custom metadata. It returns the segment's state afterwards,
// which differs from the requested one if another broker's record came first.
func (c *catalog) update(ctx context.Context, p namedPartition, id [16]byte, state int8, custom []byte) (int8, error) {
	err := c.appendEvent(ctx, event{updateRecord, p, remotelog.Segment{ID: id, Locator: custom}, state})
	return c.state(p, id), err
}

// state returns the state of a segment that was once recorded. If the catalog no longer has it, its deletion has finished.
func (c *catalog) state(p namedPartition, id [16]byte) int8 {
	c.lock()
	defer c.unlock()
	if s, known := c.partition(p).segments[id]; known {
		return s.state
	}
	return deleteFinished
}

// list returns the segments that Quire wrote and that pick accepts, ordered by base offset.
func (p *remotePartition) list(pick func(segment) bool) (list []segment) {
	for _, s := range p.segments {
		if _, byQuire := locatorOf(s.Segment); byQuire && pick(s) {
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

// finishedSegments returns the remote segments that a partition's log may rely on. keeps I3, I7
func (c *catalog) finishedSegments(id namedPartition, reader remotelog.Reader, image func() *metadata.Image) *remotelog.Segments {
	c.lock()
	defer c.unlock()
	p := c.partition(id)
	if p.published == nil {
		tieredAt := p.tieredAt
		p.published = &remotelog.Segments{Deleted: p.deleted, Reader: reader, Fenced: func() bool { return fenced(image(), id, tieredAt) }}
		for _, s := range p.list(segment.isFinished) {
			p.published.List = append(p.published.List, s.Segment)
		}
	}
	return p.published
}

// untiered returns the partitions that have remote segments although their topic is deleted or not tiered in img.
// It also drops the partitions of deleted topics that have no segments left.
func (c *catalog) untiered(img *metadata.Image) (ids []namedPartition) {
	c.lock()
	defer c.unlock()
	for id, p := range c.partitions {
		if len(p.segments) > 0 && !img.Tiered(id.topicID) {
			ids = append(ids, id)
		} else if img.TopicByID(id.topicID) == nil {
			delete(c.partitions, id)
		}
	}
	return ids
}
