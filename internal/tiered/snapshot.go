package tiered

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// Each segment leaves four records in __remote_log_metadata. When most of a partition's records are outdated, its leader appends a
// snapshot of the catalog, and deletes all that precedes it (I10). A snapshot consists of ordinary records, which change nothing for a
// broker that has replayed the earlier ones. So an unfinished snapshot does no harm, and older releases can start from a finished one.

const (
	// snapshotPrefix begins the key of the record that follows a snapshot's tokens. The catalog's start follows it.
	snapshotPrefix = "quire-snapshot:"
	// recordedAtPrefix begins the key of a segment's record in a snapshot. The segment's recordedAt follows it.
	recordedAtPrefix = "quire-recorded-at:"

	// snapshotSlack is how many records a partition may have beyond twice those of its snapshot.
	snapshotSlack   = 16
	snapshotTimeout = time.Minute
)

// A metadataLeader changes a partition of __remote_log_metadata that this broker leads, in one leader epoch.
type metadataLeader interface {
	// mayTrim reports whether every replica has all committed records, and every broker can skip to a snapshot.
	mayTrim() bool
	// appendAt is like remoteMetadata.append. It stops with a *storage.UnexpectedOffsetError if a record comes between the offset and
	// the last batch.
	appendAt(ctx context.Context, offset storage.Offset, batches ...record.Batch) (storage.Offset, error)
	deleteBelow(ctx context.Context, offset storage.Offset) error
}

// trim replaces the partition's records by a snapshot, if one is due. keeps I10
func (c *catalog) trim(ctx context.Context, leader metadataLeader) error {
	if !leader.mayTrim() || !c.snapshotDue() {
		return nil
	}
	fresh, err := c.replayAgain(ctx)
	if err != nil || !fresh.snapshotDue() {
		return err
	}
	batches, err := fresh.snapshot()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	_, err = leader.appendAt(ctx, fresh.next, batches...)
	if errors.As(err, new(*storage.UnexpectedOffsetError)) { // another record has outdated the snapshot
		return nil
	}
	if err != nil {
		return fmt.Errorf("writing a snapshot to %s: %w", MetadataTopic, err)
	}
	if !leader.mayTrim() {
		return nil
	}
	if err := leader.deleteBelow(ctx, fresh.next); err != nil {
		return fmt.Errorf("deleting the outdated records of %s: %w", MetadataTopic, err)
	}
	return nil
}

func (c *catalog) snapshotDue() bool {
	c.lock()
	defer c.unlock()
	records := len(c.tokens)
	for _, p := range c.partitions {
		records += 2*len(p.segments) + 4*len(p.deleted) + 4
	}
	return int(c.next-c.snapshotAt) > 2*records+snapshotSlack && !c.hasGap && !c.hasPluginSegment()
}

// replayAgain returns what the log says now. That differs from c if an unclean election has replaced records that c had read.
// It leaves out the empty partitions that c has dropped.
func (c *catalog) replayAgain(ctx context.Context) (*catalog, error) {
	fresh := newCatalog(c.remoteMetadata, c.broker)
	if err := fresh.refresh(ctx); err != nil {
		return nil, err
	}
	c.lock()
	defer c.unlock()
	if c.next == fresh.next {
		maps.DeleteFunc(fresh.partitions, func(id namedPartition, p *remotePartition) bool {
			return len(p.segments) == 0 && c.partitions[id] == nil
		})
	}
	return fresh, nil
}

// snapshot returns batches that are true at the offset c.next. Nobody else may use c.
func (c *catalog) snapshot() ([]record.Batch, error) {
	w := snapshotWriter{broker: c.broker, now: time.Now()}
	for token := range c.tokens {
		w.add(record.Record{Key: []byte(tokenPrefix + token)})
	}
	w.add(record.Record{Key: fmt.Append(nil, snapshotPrefix, c.start)})
	for id, p := range c.partitions {
		w.addPartition(id, p)
	}
	return w.batches, w.err
}

// hasPluginSegment reports whether a Kafka plug-in has a segment here. The catalog does not keep all fields of its records.
func (c *catalog) hasPluginSegment() bool {
	for _, p := range c.partitions {
		for _, s := range p.segments {
			if _, byQuire := locatorOf(s.Segment); !byQuire {
				return true
			}
		}
	}
	return false
}

// offsetInKey returns the offset that follows a prefix in a record's key.
func offsetInKey(key []byte, prefix string) (storage.Offset, bool) {
	text, found := bytes.CutPrefix(key, []byte(prefix))
	if !found {
		return 0, false
	}
	offset, err := strconv.ParseInt(string(text), 10, 64)
	return storage.Offset(offset), err == nil
}

// A snapshotWriter gives each segment its own batch. So no broker sees an earlier state of it, and a damaged batch costs only that segment.
type snapshotWriter struct {
	broker int32
	now    time.Time

	batches []record.Batch
	err     error
}

func (w *snapshotWriter) add(records ...record.Record) {
	b, err := batchOf(w.now, records...)
	w.batches, w.err = append(w.batches, b), cmp.Or(w.err, err)
}

func (w *snapshotWriter) addPartition(id namedPartition, p *remotePartition) {
	// What deleted segments have left behind is restored by segments that never had objects.
	standIn := func(s remotelog.Segment, abandoned bool) segment {
		s.ID, s.Locator = kmeta.RandomUUID(), locator{tieredAt: p.tieredAt}.encode()
		return segment{Segment: &s, state: deleteFinished, abandoned: abandoned}
	}
	w.addSegment(id, standIn(remotelog.Segment{End: 1, Epochs: storage.EpochHistory{{}}}, true))
	for _, s := range p.deleted.Segments() {
		w.addSegment(id, standIn(s, false))
	}
	for _, s := range p.segments {
		w.addSegment(id, s)
	}
	if p.erased != (erasedMark{}) {
		w.add(p.erased.record(id))
	}
}

// addSegment adds the records that take a segment to its state.
func (w *snapshotWriter) addSegment(id namedPartition, s segment) {
	e := event{kind: segmentRecord, partition: id, segment: *s.Segment, state: copyStarted}
	records := []record.Record{{Key: fmt.Append(nil, recordedAtPrefix, s.recordedAt), Value: e.encode(w.broker, w.now)}}
	if s.state == deleteStarted { // the partition's deletions already have its offsets, if they should
		e.segment.Locator = []byte(replacedByCopy)
	}
	for e.kind, e.state = updateRecord, copyFinished; e.state <= s.state; e.state++ {
		if e.state != copyFinished || !s.abandoned {
			records = append(records, record.Record{Value: e.encode(w.broker, w.now)})
		}
	}
	w.add(records...)
}
