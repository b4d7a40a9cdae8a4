package cleaner

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/segments"
)

// A cleanRound is one cleaning of one log. The first pass maps each key of the dirty section to its last offset. The
// second copies the retained records, from the log start to where the first ended, into new segments. The next round
// reuses the buffers.
type cleanRound struct {
	m          offsetMap
	marks      offsetMarks
	memory     int64 // the limit of the map, in bytes
	loadFactor float64
	workers    int    // goroutines per pass; 0 runs all on the caller's, which makes tests repeatable
	out        []byte // the write buffer
	// pace counts bytes read or written against the I/O limit. An error ends the round.
	pace func(ctx context.Context, n int) error

	// outputLimit, for tests, splits the output of a group into segments of this size.
	outputLimit int64

	// zstdLevel is the level for rebuilt zstd batches; 0 is Kafka's default.
	zstdLevel  int
	buffers    passBuffers
	ctx        context.Context
	l          Log
	cfg        *storage.Config
	now        int64
	segs       []*storage.Segment // the log's segments when the round began
	compaction *storage.Compaction
	// purgeLimit returns the offset below which tombstones and markers may expire. Its first call may wait for the controller.
	purgeLimit func() Offset
	stats      Stats
}

// Stats say what a cleaning did.
type Stats struct {
	From, To          Offset // the dirty section that it covered
	Keys              int    // distinct keys in that section
	MapFull           bool   // the map filled up, so the next round cleans the rest
	BytesRead         int64  // of both passes
	BytesBefore       int64  // of the segments that were replaced
	BytesAfter        int64  // of their replacements
	RecordsBefore     int64
	RecordsAfter      int64
	Segments, Outputs int
}

// writeBufferBytes is the size of one write.
const writeBufferBytes = 256 << 10

// run cleans the dirty section [first, limit) of l, where limit is the base offset of the first uncleanable segment. It
// returns the offset up to which the log is now clean. storage.ErrCleaningAborted means that the log changed meanwhile,
// and is no failure. With an error the offset is 0, unless cleanup.policy has ended the round.
func (c *cleanRound) run(ctx context.Context, l Log, first, limit Offset, now int64) (Offset, Stats, error) {
	compaction, err := l.BeginCompaction(limit)
	if err != nil {
		return 0, Stats{From: first}, err
	}
	defer compaction.End()
	c.compaction, c.segs = compaction, compaction.Segments
	c.ctx, c.l, c.cfg, c.now, c.stats = ctx, l, new(l.Config()), now, Stats{From: first}
	// Only an earlier cleaning gives tombstones their delete horizon, so those that are due lie below first.
	permit := sync.OnceValue(func() Offset { return compaction.RequestPurge(ctx, first) })
	asking := make(chan struct{}, 1) // a worker that waits for a mutex or inside sync.Once would stop a simulated clock
	c.purgeLimit = func() Offset {
		asking <- struct{}{}
		defer func() { <-asking }()
		return permit()
	}
	if c.out == nil {
		c.out = make([]byte, 0, writeBufferBytes)
	}
	defer func() { c.segs, c.l, c.compaction, c.purgeLimit = nil, nil, nil, nil }()
	if err := c.fillMap(first, limit); err != nil {
		return 0, c.stats, err
	}
	end := c.m.latest + 1
	c.stats.To, c.stats.Keys = end, c.m.size
	if end <= first {
		return first, c.stats, nil
	}
	txns := newTxnTracker()
	legacyHorizon, err := c.legacyHorizon(first)
	if err != nil {
		return 0, c.stats, err
	}
	groups, err := c.group(end, limit)
	if err != nil {
		return 0, c.stats, err
	}
	if err := c.rewriteAll(groups, txns, end, legacyHorizon); err != nil {
		if l.Config().Compact || compaction.Truncated() {
			return 0, c.stats, err
		}
		// No later round will pass the gaps that this one has left, and the scrub would take them for lost files.
		end = min(compaction.ReplacedTo(), end)
		if end > first {
			compaction.SetCleanedTo(end)
		}
		return end, c.stats, err
	}
	compaction.SetCleanedTo(end)
	return end, c.stats, nil
}

// segmentsIn returns the segments that overlap [from, to).
func (c *cleanRound) segmentsIn(from, to Offset) []*storage.Segment {
	first, last := 0, 0
	for i, s := range c.segs {
		if s.BaseOffset() <= from {
			first = i
		}
		if s.BaseOffset() < to {
			last = i + 1
		}
	}
	last = min(last, len(c.segs)-1) // never the active one
	return c.segs[min(first, last):last]
}

func (c *cleanRound) nextBase(s *storage.Segment) Offset {
	for i, t := range c.segs[:len(c.segs)-1] {
		if t == s {
			return c.segs[i+1].BaseOffset()
		}
	}
	return c.l.EndOffset()
}

// classifyDirty returns the classify step of the first pass.
func (c *cleanRound) classifyDirty(first, limit Offset) func(e record.Entry, v *treatment) (bool, error) {
	txns := newTxnTracker()
	unreadable := txns.load(c.segs, first, limit)
	var markers record.Reader
	return func(e record.Entry, v *treatment) (bool, error) {
		if unreadable != nil || e.LastOffset() < first {
			return false, unreadable
		}
		if e.Magic() < 2 {
			return true, nil
		}
		b := e.Batch()
		if b.IsControl() {
			v.skip = true
			_, _, err := txns.marker(b, &markers)
			return true, err
		}
		v.skip = txns.data(b)
		return true, nil
	}
}

// fillMap maps each key in [first, limit) to its last offset. It stops when the map is full.
func (c *cleanRound) fillMap(first, limit Offset) error {
	c.m.reset(c.memory, c.loadFactor, int64(limit-first))
	c.marks.reset(first, limit)
	c.m.latest = first - 1
	dirty := c.segmentsIn(first, limit)
	c.zstdLevel = c.chooseZstdLevel(dirty)
	return c.pass(dirty, passSteps{
		begin:    func(*storage.Segment) error { return nil },
		classify: c.classifyDirty(first, limit),
		work: func(w *worker, u *chunk, e *chunkEntry, decompressMax int) {
			if e.skip || e.large {
				return
			}
			e.keysAt = len(u.keys)
			e.err = w.eachKey(&c.m, u.entry(e), decompressMax, func(_ []byte, k hashedKey) bool {
				u.keys = append(u.keys, k)
				return true
			})
			if e.keys = len(u.keys) - e.keysAt; isTooLarge(e.err) {
				u.keys, e.keys, e.err, e.large = u.keys[:e.keysAt], 0, nil, true
			}
		},
		commit: func(w *worker, u *chunk) error {
			for i := range u.entries {
				e := &u.entries[i]
				full := false
				switch {
				case e.skip:
				case e.large && e.err == nil:
					if full, e.err = c.addLargeEntry(w, u.entry(e), first); e.err != nil {
						return c.entryError(u, e, e.err)
					}
				default:
					full = c.addKeys(w, u.keys[e.keysAt:e.keysAt+e.keys], first)
				}
				if full {
					c.stats.MapFull = true
					return errPassEnds
				}
				if e.err != nil {
					return c.entryError(u, e, e.err)
				}
				c.m.latest = u.entry(e).LastOffset()
			}
			if u.endsSegment {
				c.m.latest = c.nextBase(u.s) - 1
			}
			return nil
		},
	})
}

// addKeys adds keys to the map, and marks the records that they supersede. If the map fills up, c.m.latest is the last
// offset added.
func (c *cleanRound) addKeys(w *worker, keys []hashedKey, first Offset) (full bool) {
	for len(keys) > 0 {
		group := keys[:min(len(keys), prefetchKeys)]
		keys = keys[len(group):]
		w.prefetched += c.m.prefetch(group)
		for i := range group {
			k := &group[i]
			if k.offset < first {
				continue
			}
			if k.kind == withoutKey {
				c.marks.setDead(k.offset)
				c.m.latest = k.offset
				continue
			}
			before, ok := c.m.put(k)
			if !ok {
				return true
			}
			if before >= 0 && before < k.offset {
				c.marks.setDead(before)
			}
			if k.kind == tombstone {
				c.marks.setTomb(k.offset)
			}
			c.m.latest = k.offset
		}
	}
	return false
}

// addLargeEntry is addKeys for an entry that was deferred to the commit step.
func (c *cleanRound) addLargeEntry(w *worker, e record.Entry, first Offset) (full bool, err error) {
	group := w.keys[:0]
	err = w.eachKey(&c.m, e, decompressedBatchMax, func(_ []byte, k hashedKey) bool {
		if group = append(group, k); len(group) == prefetchKeys {
			full = c.addKeys(w, group, first)
			group = group[:0]
		}
		return !full
	})
	return full || c.addKeys(w, group, first), err
}

// eachKey calls do with the key of each record until it returns false. A key may be cut, and is valid only during the call. A record
// whose offset lies outside its batch could be mistaken for another. It is skipped, so it supersedes nothing and is
// retained (record.ErrStrayOffset).
func (w *worker) eachKey(m *offsetMap, e record.Entry, decompressMax int, do func(key []byte, k hashedKey) bool) error {
	if e.Magic() == 2 {
		defer w.scanner.Close()
		if err := w.scanKeys(m, e.Batch(), decompressMax); err != nil {
			return err
		}
		for w.scanner.Next() {
			if o := w.scanner.Offset(); o < e.BaseOffset() || o > e.LastOffset() {
				continue
			}
			if !do(w.scanner.Key(), w.scannedKey(m)) {
				return nil
			}
		}
		return w.scanner.Err()
	}
	if err := w.reader.ResetEntry(e, min(decompressMax, wholeEntryMax())); err != nil {
		return err
	}
	for w.reader.Next() {
		r := w.reader.Record()
		if !do(r.Key, m.hashed(r.Key, r.Offset, r.Value == nil)) {
			return nil
		}
	}
	return w.reader.Err()
}

// expired reports whether a batch's delete horizon has passed and every replica holds the batch.
func (c *cleanRound) expired(b record.Batch) bool {
	return b.HasDeleteHorizon() && b.BaseTimestamp() <= c.now && b.LastOffset() < c.purgeLimit()
}

// horizon returns the delete horizon for tombstones that survive this cleaning.
func (c *cleanRound) horizon() int64 {
	if c.cfg.DeleteRetentionMs > math.MaxInt64-c.now {
		return math.MaxInt64
	}
	return c.now + c.cfg.DeleteRetentionMs
}

// legacyHorizon returns the modification time up to which segments lose their tombstones of formats 0 and 1. These
// formats have no field for a delete horizon.
func (c *cleanRound) legacyHorizon(first Offset) (int64, error) {
	clean := c.segmentsIn(0, first)
	if len(clean) == 0 || clean[0].BaseOffset() >= first {
		return 0, nil
	}
	ms, err := clean[len(clean)-1].LastModified()
	return ms - c.cfg.DeleteRetentionMs, err
}

// group divides the segments below end into groups that each become one segment, by their sizes before cleaning.
func (c *cleanRound) group(end, limit Offset) (groups [][]*storage.Segment, err error) {
	var g []*storage.Segment
	var bytes, offsets, times int64
	segs := c.segmentsIn(0, end)
	for i, s := range segs {
		size := s.Size()
		ix, tx, err := s.IndexSizes()
		if err != nil {
			return nil, err
		}
		last := limit - 1
		if i+1 < len(segs) {
			last = segs[i+1].BaseOffset() - 1
		}
		indexMax := int64(c.cfg.IndexBytesMax)
		// With retention.exact, a merged segment would keep expired records until its newest one expires.
		if len(g) > 0 && (c.cfg.Exact() || bytes+size > int64(c.cfg.SegmentBytes) || offsets+ix > indexMax || times+tx > indexMax ||
			size > 0 && last-g[0].BaseOffset() > math.MaxInt32) {
			groups = append(groups, g)
			g, bytes, offsets, times = nil, 0, 0, 0
		}
		g = append(g, s)
		bytes, offsets, times = bytes+size, offsets+ix, times+tx
	}
	if len(g) > 0 {
		groups = append(groups, g)
	}
	return groups, nil
}

// rewriteAll copies the retained records of each group into new segments, and swaps them into the log.
func (c *cleanRound) rewriteAll(groups [][]*storage.Segment, txns *txnTracker, end Offset, legacyHorizon int64) error {
	commits := newCommitter(c.workers > 0)
	for _, g := range groups {
		p, err := c.rewrite(g, txns, end, legacyHorizon)
		if err != nil {
			p.remove()
			if failed := commits.wait(&c.stats); failed != nil {
				err = failed
			}
			return err
		}
		if !commits.add(p) {
			break
		}
	}
	return commits.wait(&c.stats)
}

// rewrite copies the retained records of one group. The caller must commit or remove the returned pass, even after an
// error.
func (c *cleanRound) rewrite(g []*storage.Segment, txns *txnTracker, end Offset, legacyHorizon int64) (*copyPass, error) {
	p := &copyPass{cleanRound: c, group: g, txns: txns, end: end,
		last: c.compaction.LastRecords(), pacer: pacer{ctx: c.ctx}}
	if err := p.begin(g[0].BaseOffset()); err != nil {
		return p, err
	}
	times := make(map[*storage.Segment]int64, len(g))
	for _, s := range g {
		ms, err := s.LastModified()
		if err != nil {
			if errors.Is(err, segments.ErrGone) {
				err = abortf("%s was deleted meanwhile", s.FileName())
			}
			return p, err
		}
		p.modified, times[s] = ms, ms
		p.before += s.Size()
	}
	err := c.pass(g, passSteps{
		begin: func(s *storage.Segment) error {
			p.keepsLegacyTombstones = times[s] > legacyHorizon
			return txns.load(c.segs, s.BaseOffset(), c.nextBase(s))
		},
		classify: p.classify,
		work:     p.work,
		commit:   p.write,
	})
	if err == nil {
		err = p.outs[len(p.outs)-1].Flush()
	}
	return p, err
}

// add counts a group that was replaced.
func (s *Stats) add(p *copyPass) {
	s.BytesBefore += p.before
	s.BytesAfter += p.after
	s.RecordsBefore += p.seen
	s.RecordsAfter += p.kept
	s.Segments += len(p.group)
	s.Outputs += len(p.outs)
}

func (s *Stats) String() string {
	return fmt.Sprintf("offsets %d to %d, %d keys: %d segments of %d bytes and %d records became %d of %d bytes and %d records",
		s.From, s.To, s.Keys, s.Segments, s.BytesBefore, s.RecordsBefore, s.Outputs, s.BytesAfter, s.RecordsAfter)
}

func abortf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", storage.ErrCleaningAborted, fmt.Sprintf(format, args...))
}

// decompressedBatchMax is what a leader accepts. Large batches are streamed, so it bounds time and not memory.
const decompressedBatchMax = record.DefaultDecompressMax

// wholeEntryMax bounds a message of format 0 or 1 and a control batch, which are decompressed whole. Rewriting takes three times as much.
func wholeEntryMax() int { return int(min(256<<20, max(16<<20, memory.Limit()/8))) }
