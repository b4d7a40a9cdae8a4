package tiered

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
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

// A partition's leader reads each remote segment that an erasure may cover. If one has erased records, it uploads a copy without
// them, and then deletes the original (I9). When none is left it notes that in the remote metadata, so that the next leader need not
// read them again.

const (
	// erasedPrefix begins the key of that note: TOPIC:TOPICID:PARTITION:FINGERPRINT:OFFSET. The segments that were recorded below the
	// remote metadata's OFFSET have no record of the erasure. The note has no value, so Kafka and older releases skip it.
	erasedPrefix = "quire-erased:"
	// replacedByCopy is the custom metadata of a deletion that does not remove the segment's offsets from the log.
	replacedByCopy = "quire-replaced"
)

// errOutdated means that a segment must be filtered again, since the log's erasure has changed.
var errOutdated = errors.New("the rewritten segment is outdated")

// An erasedMark is a note of the remote metadata.
type erasedMark struct {
	fingerprint string
	below       storage.Offset
}

func (c *catalog) replayErased(key string) {
	fields := strings.Split(key, ":")
	if len(fields) != 5 {
		return
	}
	topicID, idErr := kmeta.ParseUUID(fields[1])
	partition, partitionErr := strconv.ParseInt(fields[2], 10, 32)
	below, belowErr := strconv.ParseInt(fields[4], 10, 64)
	if cmp.Or(idErr, partitionErr, belowErr) == nil {
		c.partition(namedPartition{
			storage.TopicPartition{Topic: fields[0], Partition: int32(partition)}, topicID,
		}).erased = erasedMark{fields[3], storage.Offset(below)}
	}
}

// unerased returns the segments, in any state, that the remote metadata does not know to be free of set's records, and the mark that
// will say so.
func (c *catalog) unerased(id namedPartition, set *erasedkeys.Set) (_ []segment, next erasedMark) {
	c.lock()
	defer c.unlock()
	p := c.partition(id)
	return p.list(func(s segment) bool {
		known := p.erased.fingerprint == set.Fingerprint() && s.recordedAt < p.erased.below
		return !known && set.MayCover(id.Partition, erasedkeys.Position{Epoch: s.EpochAt(s.Base), Offset: s.Base})
	}), erasedMark{set.Fingerprint(), c.next}
}

// An eraseProgress belongs to the task of one log.
type eraseProgress struct {
	fingerprint string
	clean       map[[16]byte]bool
}

// erase checks one segment, or ends the erasure. It reports whether there is more to do.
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
	settled := len(segments) > 0
	for _, s := range segments {
		if s.state != copyFinished || s.EpochAt(s.End-1) > l.epoch {
			settled = false // lead deletes it, or this leader was replaced
		} else if !progress.clean[s.ID] {
			err := t.eraseFrom(c, l, s, set)
			if progress.clean[s.ID] = err == nil; err == nil || err == errOutdated {
				return true, nil
			}
			if failed = cmp.Or(failed, err); !objectstore.Damaged(err) { // a damaged segment does not hold up the others
				break
			}
		}
	}
	if failed != nil || !settled {
		return false, failed
	}
	key := fmt.Sprintf("%s%s:%s:%d:%s:%d", erasedPrefix, l.Topic, l.topicID, l.Partition, mark.fingerprint, mark.below)
	_, err := c.append(t.ctx, record.Record{Key: []byte(key)})
	*progress = eraseProgress{}
	return false, err
}

// eraseFrom replaces a segment if it has records of set. keeps I9
func (t *tier) eraseFrom(c *catalog, l leadership, s segment, set *erasedkeys.Set) error {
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
	out, size := bufio.NewWriterSize(io.NewOffsetWriter(file, 0), 256<<10), int64(0)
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
	if err := t.upload(c, l, u); err != nil || c.state(l.namedPartition, u.ID) != copyFinished && u.Outdated() {
		return cmp.Or(err, l.log.Err(), errOutdated)
	}
	if c.state(l.namedPartition, u.ID) != copyFinished {
		return errors.New("another broker has given up the upload of a rewritten segment")
	}
	if err := t.permit(true); err != nil {
		return err
	}
	if s.state, err = c.update(t.ctx, l.namedPartition, s.ID, deleteStarted, []byte(replacedByCopy)); err != nil ||
		s.state != deleteStarted {
		return err
	}
	_ = l.publish() // so that no read needs the original; the next round reports an error
	return t.remove(c, l.namedPartition, s, nil)
}

func (t *tier) countErased(ctx context.Context, p namedPartition, s *remotelog.Segment, f *erasedkeys.Filter) (_ *segmentStream, n int64,
	_ error) {
	m, err := readManifest(ctx, t.store, p, s)
	if err != nil {
		return nil, 0, unreadable(s, err)
	}
	in := &segmentStream{tier: t, ctx: ctx, key: p.key(s, logSuffix), bytes: s.Bytes, manifest: m}
	n, err = f.CountFile(in, s.Bytes)
	return in, n, unreadable(s, err)
}

// A segmentStream reads a remote segment in order, past the caches. It holds the blocks of the last read.
type segmentStream struct {
	*tier
	ctx      context.Context
	key      string
	bytes    int64
	manifest *manifest
	from     int64 // the position of held
	held     []byte
}

func (r *segmentStream) ReadAt(p []byte, pos int64) (int, error) {
	start, end := pos-pos%blockBytes, pos+int64(len(p))
	if start < r.from || start > r.from+int64(len(r.held)) {
		r.from, r.held = start, r.held[:0]
	}
	for next := r.from + int64(len(r.held)); next < end; next = r.from + int64(len(r.held)) {
		r.from, r.held = start, r.held[:copy(r.held, r.held[start-r.from:])]
		size := int(min(blockBytes, r.bytes-next))
		grown := slices.Grow(r.held, size)[:len(r.held)+size]
		if err := r.fetchQuota.Wait(r.ctx, size); err != nil {
			return 0, err
		}
		if err := readChecked(r.ctx, r.store, r.key, next, r.manifest.Blocks[next/blockBytes:], grown[len(r.held):]); err != nil {
			return 0, err
		}
		r.held = grown
		r.fetchedBytes.Add(int64(size))
	}
	return copy(p, r.held[pos-r.from:]), nil
}

// catalogOf returns nil if the partition cannot have remote segments.
func (m *Manager) catalogOf(ctx context.Context, p *replica.Partition) (*catalog, namedPartition, error) {
	id := namedPartition{p.TopicPartition(), p.TopicID()}
	if m.o.Image.Load().Topic(MetadataTopic) == nil {
		return nil, id, nil
	}
	c, err := m.refreshed(ctx, id)
	return c, id, err
}

// ErasurePending reports whether the store may still hold records of set. failure is why the last attempt to change that failed.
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

func (m *Manager) noteErasure(id namedPartition, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if delete(m.eraseFailures, id); err != nil && !errors.Is(err, errClaimPending) {
		m.eraseFailures[id] = err
	}
}

// CountErased reads every remote segment of a partition that set may cover, and returns how many records f erases from them.
// tiered is false if the partition has no remote segment.
func (m *Manager) CountErased(ctx context.Context, p *replica.Partition, set *erasedkeys.Set, f *erasedkeys.Filter) (total int64,
	tiered bool, failed error) {
	c, id, err := m.catalogOf(ctx, p)
	if c == nil || err != nil {
		return 0, err != nil, err
	}
	for _, s := range c.segments(id, func(segment) bool { return true }) {
		if tiered = true; !set.MayCover(id.Partition, erasedkeys.Position{Epoch: s.EpochAt(s.Base), Offset: s.Base}) {
			continue
		}
		_, n, err := m.countErased(ctx, id, s.Segment, f)
		if err != nil && c.refresh(ctx) == nil && c.state(id, s.ID) == deleteFinished { // it has just expired
			continue
		}
		if total, failed = total+n, cmp.Or(failed, err); err != nil && !objectstore.Damaged(err) {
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
