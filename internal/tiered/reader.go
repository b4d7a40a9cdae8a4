package tiered

import (
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

const (
	blockCacheBytesMin = 24 * blockBytes
	// manifestCacheBytes is the soft limit of the manifest cache, which can grow to an eighth of the block cache's capacity.
	// It counts bytes of JSON, which are about twice a manifest's size in memory.
	manifestCacheBytes = 16 << 20
	manifestsMax       = 256
	spanCacheBytes     = 16 << 20
	spansMax           = 64
	readAheadBlocks    = 32 // shared by all readers, and including the blocks that they are reading
	runBlocks          = 4  // the blocks that one read-ahead request loads
)

// A blockKey names block n of a remote segment.
type blockKey struct {
	partition namedPartition
	segment   [16]byte
	n         int64
}

// A spanKey names the byte range of a read that timed out. The span cache finishes such reads in the background.
type spanKey struct {
	segment [16]byte
	pos     int64
	bytes   int
}

// A reader is the remotelog.Reader of one partition.
type reader struct {
	*tier
	partition namedPartition
}

func (r reader) manifestLoader(s *remotelog.Segment) (cost int64, _ loader[*manifest]) {
	l, _ := locatorOf(s)
	return max(int64(l.manifest.Bytes), manifestCacheBytes/manifestsMax), func(*manifest) (*manifest, error) {
		m, err := readManifest(r.ctx, r.store, r.partition, s)
		err = unreadable(s, err)
		r.reportFailure(r.partition, err)
		return m, err
	}
}

func (r reader) manifest(deadline time.Time, s *remotelog.Segment) (m *manifest, err error) {
	cost, load := r.manifestLoader(s)
	err = r.manifests.use(deadline, s.ID, cost, load, func(loaded *manifest) { m = loaded })
	return m, err
}

func (r reader) Index(deadline time.Time, s *remotelog.Segment) (*remotelog.Index, error) {
	m, err := r.manifest(deadline, s)
	if err != nil {
		return nil, err
	}
	return &m.Index, nil
}

// loadBlocks reads consecutive blocks of a segment in one request. It reuses the memory of the slices in blocks.
func (r reader) loadBlocks(s *remotelog.Segment, first int64, blocks [][]byte) error {
	m, err := r.manifest(time.Now().Add(time.Minute), s)
	if err != nil {
		return err
	}
	total := 0
	for i := range blocks {
		size := int(min(blockBytes, s.Bytes-(first+int64(i))*blockBytes))
		if cap(blocks[i]) < size {
			blocks[i] = make([]byte, size)
		}
		blocks[i] = blocks[i][:size]
		total += size
	}
	if err := r.fetchQuota.Wait(r.ctx, total); err != nil {
		return err
	}
	if err := readChecked(r.ctx, r.store, r.partition.key(s, logSuffix), first*blockBytes, m.Blocks[first:], blocks...); err != nil {
		err = unreadable(s, err)
		r.reportFailure(r.partition, err)
		return err
	}
	r.fetchedBytes.Add(int64(total))
	return nil
}

func (r reader) blockLoader(s *remotelog.Segment, n int64) loader[[]byte] {
	return func(evicted []byte) ([]byte, error) {
		blocks := [][]byte{evicted}
		err := r.loadBlocks(s, n, blocks)
		return blocks[0], err
	}
}

func (r reader) ReadAt(deadline time.Time, s *remotelog.Segment, p []byte, pos int64) error {
	if pos < 0 || pos+int64(len(p)) > s.Bytes {
		return fmt.Errorf("%s: the index points outside the segment", r.partition.key(s, logSuffix))
	}
	key := spanKey{s.ID, pos, len(p)}
	cost := max(int64(len(p)), spanCacheBytes/spansMax)
	load := func([]byte) ([]byte, error) {
		memory.MakeRoom(key.bytes)
		span := make([]byte, key.bytes)
		return span, r.copyBlocks(time.Now().Add(time.Hour), s, span, pos)
	}
	if r.spans.has(key) {
		err := r.spans.use(deadline, key, cost, load, func(span []byte) { copy(p, span) })
		if err == nil && key.bytes > spanCacheBytes { // the cache counts only a part of it
			r.spans.drop(func(other spanKey, _ time.Time) bool { return other == key })
		}
		return err
	}
	// Unpin only the blocks of this consumer's previous read. Earlier blocks of the segment may be pinned by another consumer.
	r.blocks.unpin(func(key blockKey) bool {
		return key.n < pos/blockBytes && key.n >= (pos-remotelog.ReadMax)/blockBytes && key.segment == s.ID
	})
	waits := time.Now().Before(deadline)
	err := r.copyBlocks(deadline, s, p, pos)
	if waits && errors.Is(err, storage.ErrRemotePending) {
		// Other readers could evict some of the blocks before each retry has them all. So the read continues in the background.
		r.spans.readAhead(key, cost, load)
	}
	return err
}

// copyBlocks fills p from a position in a segment, through the block cache.
func (r reader) copyBlocks(deadline time.Time, s *remotelog.Segment, p []byte, pos int64) error {
	for len(p) > 0 {
		n := pos / blockBytes
		err := r.blocks.use(deadline, blockKey{r.partition, s.ID, n}, blockBytes, r.blockLoader(s, n), func(block []byte) {
			copied := copy(p, block[pos%blockBytes:])
			p = p[copied:]
			pos += int64(copied)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// pinCurrent pins the blocks that a sequential read from pos may need again, and returns how many further blocks it may read ahead.
// The sequential readers share readAheadBlocks evenly. Each gets at least one block, if the cache has room for that.
func (r reader) pinCurrent(s *remotelog.Segment, pos int64) (aheadBlocks int) {
	current := func(key blockKey) bool {
		return key.segment == s.ID && key.n >= pos/blockBytes && key.n <= (pos+remotelog.ReadMax)/blockBytes
	}
	room := int(r.blocks.capacity / blockBytes * 5 / 6)
	type block struct {
		segment [16]byte
		n       int64
	}
	pinned := map[block]bool{}
	for _, key := range r.blocks.pin(current, room-runBlocks) { // runBlocks stay free for reads that do not wait
		pinned[block{key.segment, key.n}] = true
	}
	readers := 0 // each run of consecutive pinned blocks counts as one reader
	for b := range pinned {
		if !pinned[block{b.segment, b.n - 1}] {
			readers++
		}
	}
	readers = max(readers, 1)
	evenShare := min(readAheadBlocks, room)/readers - 1
	minimum := min(room/readers-1, 1)
	return max(evenShare, minimum)
}

func (r reader) ReadAhead(segments []*remotelog.Segment, pos int64) {
	if len(segments) == 0 {
		return
	}
	if len(segments) > 1 { // so that the first blocks of the next segment need not wait for its manifest
		cost, load := r.manifestLoader(segments[1])
		r.manifests.readAhead(segments[1].ID, cost, load)
	}
	left := r.pinCurrent(segments[0], pos)
	n := pos/blockBytes + 1
	runMax := int64(min(runBlocks, max(left/2, 1)))
	for _, s := range segments {
		for n*blockBytes < s.Bytes {
			var run []blockKey
			for end := n - n%runMax + runMax; n < end && n*blockBytes < s.Bytes; n++ {
				run = append(run, blockKey{r.partition, s.ID, n})
			}
			load := func(first blockKey, blocks [][]byte) error { return r.loadBlocks(s, first.n, blocks) }
			left -= len(run)
			if left < 0 || !r.blocks.readAheadRun(run, blockBytes, load) {
				return
			}
		}
		n = 0
	}
}

func (r reader) Leave(s *remotelog.Segment, pos int64) {
	r.blocks.unpin(func(key blockKey) bool { return key.segment == s.ID && key.n >= pos/blockBytes })
}

// unreadable adds the affected offsets to an error, if there is one.
func unreadable(s *remotelog.Segment, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("offsets %d to %d cannot be read: %w", s.Base, s.End-1, err)
}
