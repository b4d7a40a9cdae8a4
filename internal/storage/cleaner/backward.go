package cleaner

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// The backward pass builds the offset map from the end of the dirty section. In that order, a record is superseded
// exactly if its key is already in the map. A batch can therefore be filtered while it is decompressed, and the result
// is spooled for the second pass. Each batch is decompressed once instead of twice, which is most of the work on a
// compressed log. The map, the marks and the output are the same as those of the forward pass. It has two steps:
//
//	split  reads the batch headers in order, follows transactions, and splits the segments into chunks
//	work   takes the chunks from last to first on workerCount goroutines. A worker reads, verifies and
//	       decompresses its chunk, adds the keys to the map when it is that chunk's turn, and spools
//	       the filtered batches
//
// It is used if the dirty section is mostly compressed, if all its offsets fit into the map and the marks, and if no
// I/O limit is set. A map that fills up going backwards says nothing about earlier records, and this pass does more
// I/O. On an old message format, unordered offsets or any damage it returns errUseForwardPass, so only the forward pass
// has to handle and report those.
//
// Besides the map and the marks, it needs one backwardWorker per goroutine and up to backwardChunksMax chunks.
const (
	// backwardChunkBytes is the size of one read, unless a single batch is larger.
	backwardChunkBytes = 64 << 10
	// backwardDecompressBytes bounds a worker's decompressed records. Batches beyond it are filtered in the second
	// pass.
	backwardDecompressBytes = 1<<20 + 256<<10
	// backwardChunkRecords bounds the records of a chunk, and backwardBatchRecordsMax those of a chunk with a single
	// batch. The latter take 1 MiB of key hashes.
	backwardChunkRecords    = 4 << 10
	backwardBatchRecordsMax = 32 << 10
	// backwardChunksMax covers at least 4 GiB of dirty segments. This table and the spool's take 2 MiB together.
	backwardChunksMax = 64 << 10
)

// errUseForwardPass abandons the backward pass.
var errUseForwardPass = errors.New("the offset map cannot be built backwards")

// A backwardChunk is a range of whole batches in a segment.
type backwardChunk struct {
	segment   int32 // index in backwardPass.segs
	pos, size uint32
}

// A backwardPass builds the offset map of a round from the end.
type backwardPass struct {
	*cleanRound
	first, limit Offset
	segs         []*storage.Segment
	chunks       []backwardChunk

	// queueMu guards the fields below. The I/O limit is awaited under it, which pauses all workers.
	queueMu lock.Mutex
	left    int // chunks that no worker has taken
	pacer   pacer

	// mu guards the fields below, and no lock is taken under it. Only the worker whose turn it is uses the map and the
	// marks.
	mu          lock.Mutex
	turnChanged sync.Cond // signalled when turn or failed changes
	turn        int       // chunks whose keys are not in the map yet
	failed      error
	lowest      Offset // the lowest offset so far; the next record must be below it
}

// A backwardWorker holds the buffers of one goroutine.
type backwardWorker struct {
	*worker
	buf          []byte // the chunk
	decompressed []byte // the decompressed records of its batches; never grows
	batches      []backwardBatch
	hashes       []hashedKey
	out          []byte // filtered batches
}

type backwardBatch struct {
	batch    record.Batch
	records  []byte // decompressed; nil if they did not fit
	firstKey int    // index of its first key in backwardWorker.hashes
}

// fillMapBackward builds the offset map from the end. After errUseForwardPass the caller must reset the map and the
// marks.
func (c *cleanRound) fillMapBackward(first, limit Offset) (err error) {
	segs := c.segmentsIn(first, limit)
	fits := int64(limit-first) <= int64(c.m.limit) && limit-first <= marksMax
	pays := c.forceBackward || c.sampled.compressed
	if c.forceForward || c.ioLimited || !fits || !pays || len(segs) == 0 {
		return errUseForwardPass
	}
	p := &backwardPass{cleanRound: c, first: first, limit: limit, segs: segs, lowest: limit}
	p.turnChanged.L = &p.mu
	if err := p.split(); err != nil {
		return err
	}
	if c.spool, err = newSpool(c.compaction.Dir(), segs[0].BaseOffset(), len(p.chunks), c.spoolLimit); err != nil {
		return errUseForwardPass // a lasting disk error is reported when the output is written
	}
	p.left, p.turn = len(p.chunks), len(p.chunks)
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	p.pacer = pacer{ctx: ctx}
	if c.workers == 0 {
		p.work(c.buffers.backward(0))
	} else {
		var wait sync.WaitGroup
		for i := range c.workers {
			w := c.buffers.backward(i)
			wait.Go(func() { p.work(w) })
		}
		wait.Wait()
	}
	if p.failed != nil {
		return p.failed
	}
	c.m.latest = c.nextBase(segs[len(segs)-1]) - 1
	return nil
}

// split divides the segments into chunks, and marks aborted batches.
func (p *backwardPass) split() error {
	classify := p.classifyDirty(p.first, p.limit)
	u := p.buffers.chunks[0]
	r := &chunkReader{c: p.cleanRound, segs: p.segs, pacer: pacer{ctx: p.ctx}, steps: passSteps{
		begin: func(*storage.Segment) {},
		classify: func(e record.Entry, v *verdict) (kept bool, err error) {
			if e.Magic() < 2 {
				return false, errUseForwardPass
			}
			if kept, err = classify(e, v); v.skip && !e.Batch().IsControl() {
				p.marks.setSkip(e.BaseOffset())
			}
			return kept, err
		},
	}}
	defer r.close()
	segment, records := 0, 0
	for more := true; more; {
		u.reset()
		if more = r.next(u); u.f != nil {
			u.s.Release() // only the headers are needed
		}
		if errors.Is(u.err, storage.ErrCleaningAborted) {
			return u.err
		}
		if u.err != nil || len(p.chunks) > backwardChunksMax {
			return errUseForwardPass
		}
		for i := range u.entries {
			e := &u.entries[i]
			pos, count := u.pos+int64(e.at), int(e.count)
			if count < 0 || count > backwardBatchRecordsMax {
				return errUseForwardPass
			}
			last := len(p.chunks) - 1
			sameSegment := last >= 0 && p.segs[p.chunks[last].segment] == u.s
			fits := sameSegment && int(p.chunks[last].size)+e.size <= backwardChunkBytes
			if fits && records+count <= backwardChunkRecords {
				p.chunks[last].size += uint32(e.size)
				records += count
				continue
			}
			if !sameSegment {
				segment += slices.Index(p.segs[segment:], u.s)
			}
			p.chunks = append(p.chunks, backwardChunk{int32(segment), uint32(pos), uint32(e.size)})
			records = count
		}
	}
	p.stats.BytesRead += r.bytes
	return nil
}

// next returns the index of the next chunk to work on, or -1.
func (p *backwardPass) next() (n int, err error) {
	p.queueMu.Lock()
	defer p.queueMu.Unlock()
	if p.left == 0 {
		return -1, nil
	}
	p.left--
	return p.left, p.pacer.count(p.cleanRound, int(p.chunks[p.left].size))
}

// countWritten counts spooled bytes against the I/O limit.
func (p *backwardPass) countWritten(n int) error {
	p.queueMu.Lock()
	defer p.queueMu.Unlock()
	return p.pacer.count(p.cleanRound, n)
}

func (p *backwardPass) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed == nil || errors.Is(err, storage.ErrCleaningAborted) {
		p.failed = err
	}
	p.turnChanged.Broadcast()
}

func (p *backwardPass) work(w *backwardWorker) {
	for {
		n, err := p.next()
		if n < 0 {
			return
		}
		if err == nil {
			err = p.process(w, n)
		}
		if err != nil {
			p.fail(err)
			return
		}
	}
}

// process reads, maps, filters and spools chunk n.
func (p *backwardPass) process(w *backwardWorker, n int) error {
	if err := p.readChunk(w, n); err != nil {
		return err
	}
	if err := p.await(n + 1); err != nil {
		return err
	}
	if err := p.addKeys(w); err != nil {
		return err
	}
	p.passTurn(n)
	if err := p.filter(w); err != nil {
		return err
	}
	if err := p.spool.put(n, w.out); err != nil {
		return err
	}
	return p.countWritten(len(w.out))
}

// await waits until the keys of chunk n and all later ones are in the map.
func (p *backwardPass) await(n int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.turn != n && p.failed == nil {
		p.turnChanged.Wait()
	}
	return p.failed
}

// passTurn lets the chunk before n add its keys.
func (p *backwardPass) passTurn(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.turn = n
	p.turnChanged.Broadcast()
}

// readChunk reads chunk n, hashes its keys, and keeps as many decompressed records as fit.
func (p *backwardPass) readChunk(w *backwardWorker, n int) error {
	u := p.chunks[n]
	s := p.segs[u.segment]
	f, err := s.Acquire()
	if err != nil {
		return errUseForwardPass
	}
	defer s.Release()
	w.begin(int(u.size))
	if err := logfile.ReadFull(f, w.buf, int64(u.pos)); err != nil {
		return errUseForwardPass
	}
	for rest := w.buf; len(rest) > 0; {
		e, err := record.FirstEntry(rest)
		if err != nil || e.Magic() != 2 || e.Check() != nil {
			return errUseForwardPass
		}
		if len(rest) == len(w.buf) {
			p.spool.blocks[n].first = e.BaseOffset()
		}
		rest = rest[len(e):]
		b := e.Batch()
		if b.LastOffset() < p.first || b.IsControl() || p.marks.isSkipped(b.BaseOffset()) {
			continue
		}
		if err := p.hashBatch(w, b); err != nil {
			return err
		}
	}
	return nil
}

// hashBatch appends the hashed keys of a batch to w.hashes.
func (p *backwardPass) hashBatch(w *backwardWorker, b record.Batch) error {
	records, err := record.DecompressInto(w.decompressed, b)
	defer w.scanner.Close()
	switch {
	case err == nil:
		if err = w.scanner.ResetDecompressed(b, records); b.Codec() != record.None {
			w.decompressed = w.decompressed[:len(w.decompressed)+len(records)]
		}
	case isTooLarge(err):
		records, err = nil, w.scanner.Reset(b, parallelDecompressMax)
	}
	if err != nil {
		return errUseForwardPass
	}
	from, last := len(w.hashes), b.BaseOffset()-1
	for w.scanner.Next() {
		k := p.m.hashed(w.scanner.Key(), w.scanner.Offset(), w.scanner.Tombstone())
		if k.offset <= last || k.offset > b.LastOffset() {
			return errUseForwardPass
		}
		last = k.offset
		w.hashes = append(w.hashes, k)
	}
	if w.scanner.Err() != nil {
		return errUseForwardPass
	}
	w.batches = append(w.batches, backwardBatch{b, records, from})
	return nil
}

// addKeys adds a chunk's keys to the map, last first, and marks superseded records. It must be the chunk's turn.
func (p *backwardPass) addKeys(w *backwardWorker) error {
	for to := len(w.hashes); to > 0; {
		group := w.hashes[max(0, to-prefetchKeys):to]
		to -= len(group)
		w.prefetched += p.m.prefetch(group)
		for i := len(group) - 1; i >= 0; i-- {
			k := &group[i]
			if k.offset >= p.lowest {
				return errUseForwardPass
			}
			p.lowest = k.offset
			if k.offset < p.first {
				continue
			}
			if k.dead = k.kind == withoutKey || !p.m.putIfAbsent(k); k.dead {
				p.marks.setDead(k.offset)
			}
			if k.kind == tombstone {
				p.marks.setTomb(k.offset)
			}
		}
	}
	return nil
}

// filter rebuilds the batches that keep some of their records, by the same rules as the second pass. It reads the
// result of addKeys and not the marks, which other workers are writing.
func (p *backwardPass) filter(w *backwardWorker) (err error) {
	for i := range w.batches {
		b := &w.batches[i]
		if b.records == nil || b.batch.BaseOffset() < p.first || b.batch.LastOffset() >= p.limit {
			continue
		}
		keys := w.hashes[b.firstKey:][:b.batch.Count()]
		dead, tombs := 0, 0
		for i := range keys {
			if keys[i].dead {
				dead++
			} else if keys[i].kind == tombstone {
				tombs++
			}
		}
		ch := p.choose(b.batch, dead, tombs)
		if !ch.rebuilds(b.batch) {
			continue
		}
		if err := w.scanner.ResetDecompressed(b.batch, b.records); err != nil {
			return errUseForwardPass
		}
		w.scanner.Level = p.sampled.level(b.batch)
		w.out, err = w.scanner.Rewrite(w.out, ch.setsHorizon, p.horizon(), func(s *record.Scanner) bool {
			k := &keys[s.Index()]
			return !k.dead && !(ch.expired && k.kind == tombstone)
		})
		w.scanner.Close()
		if err != nil {
			return errUseForwardPass
		}
	}
	return nil
}

// begin prepares w for a chunk of size bytes.
func (w *backwardWorker) begin(size int) {
	if w.decompressed == nil {
		w.decompressed = make([]byte, 0, backwardDecompressBytes)
	}
	if cap(w.buf) < size || cap(w.buf) > reusedBufferMax {
		w.buf = make([]byte, max(size, backwardChunkBytes))
	}
	if cap(w.out) > reusedBufferMax {
		w.out = nil
	}
	clear(w.batches)
	w.buf, w.decompressed, w.out = w.buf[:size], w.decompressed[:0], w.out[:0]
	w.batches, w.hashes = w.batches[:0], w.hashes[:0]
}
