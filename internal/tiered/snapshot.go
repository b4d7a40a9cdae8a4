package tiered

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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
	snapshotSlack      = 16
	snapshotBatchBytes = metadataReadBytes / 2
)

// A metadataLeader changes a partition of __remote_log_metadata that this broker leads.
type metadataLeader interface {
	// appendAt is like remoteMetadata.append. It returns a *storage.UnexpectedOffsetError unless the log ends at the offset.
	appendAt(ctx context.Context, offset storage.Offset, b record.Batch) (storage.Offset, error)
	deleteBelow(ctx context.Context, offset storage.Offset) error
}

// trim replaces the partition's records by a snapshot, if one is due. keeps I10
func (c *catalog) trim(ctx context.Context, leader metadataLeader) error {
	batches, first, err := c.dueSnapshot()
	if err != nil || len(batches) == 0 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(len(batches)+1)*metadataTimeout)
	defer cancel()
	next := first
	for _, b := range batches {
		next, err = leader.appendAt(ctx, next, b)
		if errors.As(err, new(*storage.UnexpectedOffsetError)) { // another record has outdated the snapshot
			return nil
		}
		if err != nil {
			return fmt.Errorf("writing a snapshot to %s: %w", MetadataTopic, err)
		}
	}
	if err := leader.deleteBelow(ctx, first); err != nil {
		return fmt.Errorf("deleting the outdated records of %s: %w", MetadataTopic, err)
	}
	return nil
}

// dueSnapshot returns the batches of a snapshot, if one is due, and the offset at which they are true.
func (c *catalog) dueSnapshot() ([]record.Batch, storage.Offset, error) {
	c.lock()
	defer c.unlock()
	records := len(c.tokens)
	for _, p := range c.partitions {
		records += 2*len(p.segments) + 4*len(p.deleted) + 4
	}
	if int(c.next-c.snapshotAt) <= 2*records+snapshotSlack || c.hasPluginSegment() {
		return nil, 0, nil
	}
	w := snapshotWriter{broker: c.broker, now: time.Now(), batchBytes: c.batchBytes}
	for token := range c.tokens {
		w.add(record.Record{Key: []byte(tokenPrefix + token)})
	}
	w.add(record.Record{Key: fmt.Append(nil, snapshotPrefix, c.start)})
	for id, p := range c.partitions {
		w.addPartition(id, p)
	}
	batches, err := w.batches()
	return batches, c.next, err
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

// A snapshotWriter divides the records of a snapshot into batches.
type snapshotWriter struct {
	broker     int32
	now        time.Time
	batchBytes int

	builders []*record.Builder
	room     int // in the last batch
}

// add puts records into one batch, so that no broker acts on only some of them.
func (w *snapshotWriter) add(records ...record.Record) {
	if w.room <= 0 {
		w.builders, w.room = append(w.builders, record.NewBuilder()), w.batchBytes
	}
	for _, r := range records {
		r.Timestamp = w.now.UnixMilli()
		w.builders[len(w.builders)-1].Add(r)
		w.room -= len(r.Key) + len(r.Value)
	}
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

func (w *snapshotWriter) batches() (all []record.Batch, _ error) {
	for _, builder := range w.builders {
		b, err := builder.Batch(nil)
		if err != nil {
			return nil, err
		}
		all = append(all, b)
	}
	return all, nil
}
