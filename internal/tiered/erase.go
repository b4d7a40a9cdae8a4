package tiered

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// To erase keys, a partition's leader reads each remote segment that an erase request may cover. If a segment has erased records,
// the leader uploads a copy without them, and then deletes the original (I9). When no such segment is left, it writes an erasedMark
// to __remote_log_metadata, so that the next leader need not read the segments again.

const (
	// erasedPrefix begins the key of an erasedMark's record. TOPIC:TOPICID:PARTITION:FINGERPRINT:OFFSET follows it.
	// The record has no value, so Kafka and older releases skip it.
	erasedPrefix = "quire-erased:"
	// replacedByCopy is the custom metadata of a deletion that does not remove the segment's offsets from the log.
	replacedByCopy = "quire-replaced"
)

// errOutdated means that a segment must be filtered again, since the log's erase requests have changed.
var errOutdated = errors.New("the rewritten segment is outdated")

// An erasedMark says that a partition's earlier remote segments have no records that a set of erase requests covers.
type erasedMark struct {
	fingerprint string         // of the erasedkeys.Set
	below       storage.Offset // the mark applies to the segments that were recorded below this offset of __remote_log_metadata
}

func (m erasedMark) record(p namedPartition) record.Record {
	return record.Record{Key: fmt.Appendf(nil, "%s%s:%s:%d:%s:%d", erasedPrefix, p.Topic, p.topicID, p.Partition, m.fingerprint, m.below)}
}

// replayErasedMark applies the key of an erasedMark's record, without its prefix. It ignores an invalid key.
func (c *catalog) replayErasedMark(key string) {
	fields := strings.Split(key, ":")
	if len(fields) != 5 {
		return
	}
	topicID, idErr := kmeta.ParseUUID(fields[1])
	partition, partitionErr := strconv.ParseInt(fields[2], 10, 32)
	below, belowErr := strconv.ParseInt(fields[4], 10, 64)
	if cmp.Or(idErr, partitionErr, belowErr) != nil {
		return
	}
	id := namedPartition{storage.TopicPartition{Topic: fields[0], Partition: int32(partition)}, topicID}
	c.partition(id).erased = erasedMark{fingerprint: fields[3], below: storage.Offset(below)}
}

// coveredBy reports whether a set of erase requests may apply to a batch of the segment.
func (s segment) coveredBy(set *erasedkeys.Set, partition int32) bool {
	return set.MayCover(partition, erasedkeys.Position{Epoch: s.EpochAt(s.Base), Offset: s.Base})
}

// unerased returns the segments, in any state, that may still have records that set erases.
// It also returns the mark to write once all of those segments are clean.
func (c *catalog) unerased(id namedPartition, set *erasedkeys.Set) (_ []segment, next erasedMark) {
	c.lock()
	defer c.unlock()
	p := c.partition(id)
	segments := p.list(func(s segment) bool {
		markedClean := p.erased.fingerprint == set.Fingerprint() && s.recordedAt < p.erased.below
		return !markedClean && s.coveredBy(set, id.Partition)
	})
	return segments, erasedMark{fingerprint: set.Fingerprint(), below: c.next}
}

// An eraseProgress lists the segments that the task of one log has found or made clean, until it writes an erasedMark.
type eraseProgress struct {
	fingerprint string // of the erasedkeys.Set
	clean       map[[16]byte]bool
}

// erase erases from the next remote segment that needs it. Once all segments are clean, it writes the erasedMark.
// It reports whether there is more to do.
func (t *tier) erase(c *catalog, l leadership, progress *eraseProgress) (more bool, _ error) {
	set := erasedkeys.Of(l.log)
	if set == nil {
		return false, nil
	}
	if progress.fingerprint != set.Fingerprint() {
		*progress = eraseProgress{set.Fingerprint(), map[[16]byte]bool{}}
	}
	segments, mark := c.unerased(l.namedPartition, set)
	var failed error
	mayMark := len(segments) > 0
	for _, s := range segments {
		// deleteAndUpload abandons an upload, and finishes a deletion. A segment of a later epoch means that this leader was replaced.
		if !(s.isFinished() || s.abandoned) || s.lastEpoch() > l.epoch {
			mayMark = false
			continue
		}
		if progress.clean[s.ID] {
			continue
		}
		err := t.eraseFrom(c, l, s, set)
		progress.clean[s.ID] = err == nil
		if err == nil && s.abandoned { // no reason for another round, which could leave another failed upload at once
			continue
		}
		if err == nil || err == errOutdated {
			return true, nil
		}
		failed = cmp.Or(failed, err)
		if !objectstore.Damaged(err) { // only a damaged segment must not delay the others
			break
		}
	}
	if failed != nil || !mayMark {
		return false, failed
	}
	_, err := c.append(t.ctx, mark.record(l.namedPartition))
	*progress = eraseProgress{}
	return false, err
}

// eraseFrom replaces a remote segment by a copy without the records that set erases, if it has any. keeps I9
func (t *tier) eraseFrom(c *catalog, l leadership, s segment, set *erasedkeys.Set) error {
	if s.abandoned { // its objects may have arrived since their first deletion, and the erasure does not wait for the second
		if err := t.permit(true); err != nil {
			return err
		}
		return t.deleteObjects(l.namedPartition, s.Segment)
	}
	f := set.Filter(l.Partition)
	in, n, err := t.countErased(t.ctx, l.namedPartition, s.Segment, f)
	if err != nil || n == 0 {
		return err
	}
	if err := storage.CheckRoom(l.log, s.Bytes); err != nil {
		return err
	}
	file, err := l.log.Files().Scratch(s.Base, ".scratch")
	if err != nil {
		return err
	}
	defer file.Close()
	out := bufio.NewWriterSize(io.NewOffsetWriter(file, 0), 256<<10)
	var size int64
	n, err = f.CopyFile(in, s.Bytes, func(b []byte) error {
		size += int64(len(b))
		_, err := out.Write(b)
		return err
	})
	if err = cmp.Or(err, out.Flush()); err != nil || n == 0 {
		return err
	}
	state, err := t.stateAt(t.ctx, l.namedPartition, s.Segment, s.End)
	if err != nil {
		return err
	}
	u := remotelog.Replacement(l.log, set, s.Segment, io.NewSectionReader(file, 0, size), in.manifest.Aborted, state)
	if err := t.uploadReplacement(c, l, u); err != nil {
		return err
	}
	if err := t.permit(true); err != nil {
		return err
	}
	s.state, err = c.update(t.ctx, l.namedPartition, s.ID, deleteStarted, []byte(replacedByCopy))
	if err != nil || s.state != deleteStarted {
		return err
	}
	_ = l.publish() // so that no read needs the original; the next round reports an error
	return t.remove(c, l.namedPartition, s, nil)
}

// uploadReplacement uploads a rewritten segment. It returns nil only if the segment is recorded as finished.
func (t *tier) uploadReplacement(c *catalog, l leadership, u *remotelog.Upload) error {
	if err := t.upload(c, l, u); err != nil {
		return err
	}
	if c.state(l.namedPartition, u.ID) == copyFinished {
		return nil
	}
	if u.Outdated() {
		return cmp.Or(l.log.Err(), errOutdated)
	}
	return errors.New("another broker has given up the upload of a rewritten segment")
}

// countErased reads a remote segment, and counts the records that f erases. It also returns a stream to read the segment again.
func (t *tier) countErased(
	ctx context.Context, p namedPartition, s *remotelog.Segment, f *erasedkeys.Filter,
) (_ *segmentStream, n int64, _ error) {
	m, err := readManifest(ctx, t.store, p, s)
	if err != nil {
		return nil, 0, unreadable(s, err)
	}
	in := &segmentStream{tier: t, ctx: ctx, key: p.key(s, logSuffix), bytes: s.Bytes, manifest: m}
	n, err = f.CountFile(in, s.Bytes)
	return in, n, unreadable(s, err)
}

// catalogOf returns the up-to-date catalog of a partition, or nil if no topic was ever tiered.
func (m *Manager) catalogOf(ctx context.Context, p *replica.Partition) (*catalog, namedPartition, error) {
	id := namedPartition{p.TopicPartition(), p.TopicID()}
	if m.o.Image.Load().Topic(MetadataTopic) == nil {
		return nil, id, nil
	}
	c, err := m.refreshedCatalog(ctx, id)
	return c, id, err
}

// ErasurePending reports whether the store may still hold records that set erases. failure is the error of the last attempt to erase.
func (m *Manager) ErasurePending(ctx context.Context, p *replica.Partition, set *erasedkeys.Set) (pending bool, failure error) {
	c, id, err := m.catalogOf(ctx, p)
	if c == nil || err != nil {
		return err != nil, err
	}
	if segments, _ := c.unerased(id, set); len(segments) == 0 {
		return false, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return true, m.eraseFailures[id]
}

// setEraseFailure remembers the result of the last attempt to erase from a partition's remote segments.
func (m *Manager) setEraseFailure(id namedPartition, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.eraseFailures, id)
	if err != nil && !errors.Is(err, errClaimPending) {
		m.eraseFailures[id] = err
	}
}

// CountErased reads every remote segment of a partition that set may cover, and returns how many records f erases from them.
// tiered is false if the partition has no remote segment. In a versioned bucket it also deletes the old versions of the partition's
// objects, which no scan reaches.
func (m *Manager) CountErased(
	ctx context.Context, p *replica.Partition, set *erasedkeys.Set, f *erasedkeys.Filter,
) (total int64, tiered bool, failed error) {
	c, id, err := m.catalogOf(ctx, p)
	if c == nil || err != nil {
		return 0, err != nil, err
	}
	total, tiered, failed = m.countErasedSegments(ctx, c, id, set, f)
	if log := p.Log(); failed == nil && (tiered || (log != nil && log.Config().Tiered)) {
		failed = m.deleteOldVersions(ctx, c, id)
	}
	return total, tiered || failed != nil, failed
}

// deleteOldVersions spares the segments that the log has. If somebody has deleted one by mistake, its old version is the only copy.
func (t *tier) deleteOldVersions(ctx context.Context, c *catalog, id namedPartition) error {
	inUse := map[string]bool{}
	for _, s := range c.segments(id, segment.isFinished) {
		inUse[id.key(s.Segment, "")] = true
	}
	return objectstore.DeleteOldVersions(ctx, t.store, id.dir(), func(key string) bool {
		name, _, _ := strings.Cut(path.Base(key), ".")
		return inUse[id.dir()+"/"+name]
	})
}

func (t *tier) countErasedSegments(
	ctx context.Context, c *catalog, id namedPartition, set *erasedkeys.Set, f *erasedkeys.Filter,
) (total int64, tiered bool, failed error) {
	for _, s := range c.segments(id, func(segment) bool { return true }) {
		tiered = true
		if !s.coveredBy(set, id.Partition) {
			continue
		}
		if s.abandoned {
			failed = cmp.Or(failed, t.checkDeleted(ctx, id, s))
			continue
		}
		_, n, err := t.countErased(ctx, id, s.Segment, f)
		deletedMeanwhile := err != nil && c.refresh(ctx) == nil && c.state(id, s.ID) == deleteFinished
		if deletedMeanwhile {
			continue
		}
		total += n
		failed = cmp.Or(failed, err)
		if err != nil && !objectstore.Damaged(err) {
			break
		}
	}
	return total, tiered, failed
}

// DropCached frees the cached blocks of a topic that no read is using.
func (m *Manager) DropCached(topicID kmeta.UUID) {
	m.blocks.drop(func(key blockKey, _ time.Time) bool { return key.partition.topicID == topicID })
	m.spans.drop(func(spanKey, time.Time) bool { return true })
}
