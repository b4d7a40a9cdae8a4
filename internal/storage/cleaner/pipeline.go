package cleaner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/segments"
)

// A pass reads segments in chunks, on workerCount goroutines. One goroutine does all steps of a chunk, so that its
// bytes stay in one CPU's cache:
//
//	read     in log order, one chunk at a time: classifies each entry by its header, and follows transactions
//	work     in parallel: verifies checksums, decompresses, hashes keys and rebuilds batches
//	commit   in log order, one chunk at a time: fills the map, or writes the retained batches
//
// A worker never waits for its turn to commit. It leaves an early chunk to the worker that commits the one before it.
//
// Memory is bounded by chunksInFlight chunks. Each has up to twice chunkBytes and chunkRecords keys, or one larger
// batch. A batch that decompresses to more than parallelDecompressMax is deferred to the commit step, so there is one
// at a time. Nothing is read beyond a batch that is as large on disk.
// With usual batches, a cleaner thread needs about 10 MiB besides its map.
const (
	// workerCount is the goroutines per cleaner thread. More are no faster on two cores, and on larger machines they
	// would take CPU from produce and fetch requests.
	workerCount = 2
	// chunksInFlight is one chunk per worker, plus some that wait for their commit.
	chunksInFlight = workerCount + 6
	// chunkBytes is the size of one read. A second read of at most that size completes the last entry.
	chunkBytes = 256 << 10
	// chunkRecords bounds the records of a chunk, as its batch headers count them. They take 512 KiB of key hashes.
	chunkRecords = 16 << 10
	// parallelDecompressMax bounds the decompressed size of a batch in the work step.
	parallelDecompressMax = 4 << 20
	// reusedBufferMax is the largest buffer that is kept for the next chunk.
	reusedBufferMax = 1 << 20
)

// A chunk is a range of a segment that passes through the pipeline.
type chunk struct {
	reader *chunkReader // if the chunk is so large that no other is read before its commit

	s           *storage.Segment
	pos         int64    // of buf in the file
	f           vfs.File // the file from which to read buf; nil once it is read
	buf         []byte
	entries     []chunkEntry
	records     int64 // in the entries, by their headers
	endsSegment bool  // it is the last chunk of its segment
	err         error // the error that follows the entries

	keys []hashedKey // of the entries' records, in the first pass
	out  []byte      // rebuilt batches, in the second pass
	turn int         // its position in the pass
}

// A chunkEntry is a batch or legacy message, with the decisions about it.
type chunkEntry struct {
	at, size int    // in chunk.buf
	count    int64  // records, by its header
	after    Offset // the last offset before it
	err      error  // the error in it or in its records
	checked  bool   // its checksum was verified by the reader
	large    bool   // deferred to the commit step

	treatment        // set by the reader
	keysAt, keys int // in chunk.keys
	outcome          // set by the worker
}

// A treatment is what follows from an entry's header and the state of transactions.
type treatment struct {
	skip                 bool              // first pass: ignore its records
	drop                 bool              // second pass: remove all its records
	keepHeader           bool              // keep the header even if no record is retained
	orphanMarker         bool              // a marker whose transaction has no data left
	abortedTxn           *index.AbortedTxn // the transaction index entry of an abort marker that is still needed
	keepLegacyTombstones bool              // keeps tombstones of formats 0 and 1
}

// An outcome is what a worker made of an entry.
type outcome struct {
	action          copyAction
	outAt, outBytes int   // the rebuilt batch in chunk.out
	seen, kept      int64 // records
}

type copyAction uint8

const (
	removeBatch copyAction = iota
	copyBatch
	copyRebuilt
)

func (u *chunk) entry(e *chunkEntry) record.Entry {
	return record.Entry(u.buf[e.at : e.at+e.size : e.at+e.size])
}

// resize gives buf a length, and does not keep its content.
func (u *chunk) resize(bytes int) {
	if bytes > reusedBufferMax {
		u.buf = memory.ForBatch(bytes)
	} else {
		u.buf = slices.Grow(u.buf[:0], bytes)[:bytes]
	}
}

// reset empties a chunk, and drops buffers that have grown beyond reusedBufferMax.
func (u *chunk) reset() {
	if cap(u.buf) > reusedBufferMax {
		u.buf = nil
	}
	if cap(u.out) > reusedBufferMax {
		u.out = nil
	}
	clear(u.entries)
	*u = chunk{buf: u.buf[:0], entries: u.entries[:0], keys: u.keys[:0], out: u.out[:0]}
}

// A worker holds the buffers of one goroutine.
type worker struct {
	scanner    record.Scanner
	longKey    longKeyHash
	reader     record.Reader // for markers, and messages of formats 0 and 1
	builder    *record.Builder
	records    []record.Record // the retained ones; they point into the chunk
	headers    []record.Header // the headers of records
	keys       [prefetchKeys]hashedKey
	keeps      []uint64 // a bit for each record of a batch
	prefetched Offset   // receives the result of prefetch
}

func newWorker() *worker {
	w := &worker{builder: record.NewBuilder()}
	w.scanner.LongKey = w.longKey.begin
	return w
}

// passBuffers are the buffers of a cleaner thread, which each pass reuses.
type passBuffers struct {
	chunks       []*chunk
	workers      []*worker
	largeEntries bool // the entries read last were large; see chunkReader.readHeaders
}

// allocate prepares buffers for a number of workers. 0 means the calling goroutine alone, which makes tests repeatable.
func (p *passBuffers) allocate(workers int) {
	workers = max(workers, 1)
	if len(p.workers) == workers {
		return
	}
	p.chunks, p.workers = nil, nil
	for range chunksInFlight - workerCount + workers {
		p.chunks = append(p.chunks, &chunk{})
	}
	for range workers {
		p.workers = append(p.workers, newWorker())
	}
}

// passSteps are the callbacks of a pass.
type passSteps struct {
	begin    func(s *storage.Segment) error                              // called before each segment, in order
	classify func(e record.Entry, v *treatment) (kept bool, _ error)     // called in order; an entry that is not kept is skipped
	work     func(w *worker, u *chunk, e *chunkEntry, decompressMax int) // sets e.err, or e.large if the entry exceeds decompressMax
	commit   func(w *worker, u *chunk) error                             // called in order; errPassEnds ends the pass
}

// errPassEnds ends a pass early. It is not a failure.
var errPassEnds = errors.New("the pass ended early")

// A pipeline is one running pass.
type pipeline struct {
	c      *cleanRound
	steps  passSteps
	free   chan *chunk
	quit   chan struct{} // closed once the pass has failed
	cancel func()        // interrupts the reader's wait for the I/O limit

	// reader holds the chunkReader while no worker is using it. It is closed after the last chunk.
	reader chan *chunkReader

	// mu guards the fields below, and no lock is taken under it. The worker that set committing commits without holding
	// it.
	mu         lock.Mutex
	worked     []*chunk // chunks that await their commit, indexed by turn modulo the length
	turn       int      // of the next chunk to commit
	committing bool
	failed     error // once it is set, committing stays true
}

// pass runs steps over segs. All its goroutines have ended when it returns.
func (c *cleanRound) pass(segs []*storage.Segment, steps passSteps) error {
	c.buffers.allocate(c.workers)
	ctx, cancel := context.WithCancel(c.ctx) // a pass that ends early must not wait for the I/O limit
	defer cancel()
	chunks := c.buffers.chunks
	n := len(chunks)
	r := &chunkReader{c: c, segs: segs, steps: steps, pacer: pacer{ctx: ctx}}
	d := &pipeline{c: c, steps: steps, free: make(chan *chunk, n), quit: make(chan struct{}), cancel: cancel,
		reader: make(chan *chunkReader, 1), worked: make([]*chunk, n)}
	d.reader <- r
	for _, u := range chunks {
		d.free <- u
	}
	if c.workers == 0 {
		d.work(c.buffers.workers[0])
	} else {
		var wait sync.WaitGroup
		for _, w := range c.buffers.workers {
			wait.Go(func() { d.work(w) })
		}
		wait.Wait()
	}
	r.close()
	c.stats.BytesRead += r.bytes
	if errors.Is(d.failed, errPassEnds) {
		return nil
	}
	return d.failed
}

// work processes chunks until the pass ends.
func (d *pipeline) work(w *worker) {
	for {
		var u *chunk
		select {
		case <-d.quit:
			return
		case u = <-d.free:
		}
		select {
		case <-d.quit:
			return
		case r, more := <-d.reader:
			if !more {
				d.free <- u
				return
			}
			u.reset()
			u.turn = r.chunks
			r.chunks++
			switch more := r.next(u); {
			case !more:
				close(d.reader)
			case len(u.buf) > parallelDecompressMax:
				u.reader = r
			default:
				d.reader <- r
			}
		}
		d.c.workOn(w, u, d.steps)
		d.finish(w, u)
	}
}

// finish commits u and the chunks that were waiting for it. If it is not u's turn, finish leaves it to another worker.
func (d *pipeline) finish(w *worker, u *chunk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.worked[u.turn%len(d.worked)] = u
	for !d.committing {
		at := d.turn % len(d.worked)
		u := d.worked[at]
		if u == nil {
			return
		}
		d.worked[at], d.committing = nil, true
		d.mu.Unlock()
		err := d.steps.commit(w, u)
		if err == nil {
			err = u.err
		}
		reader := u.reader
		u.reset()
		d.mu.Lock()
		if err != nil {
			d.failed = err
			close(d.quit)
			d.cancel()
			return
		}
		d.turn++
		d.committing = false
		if reader != nil {
			d.reader <- reader
		}
		d.free <- u
	}
}

func (c *cleanRound) workOn(w *worker, u *chunk, steps passSteps) {
	if u.f != nil {
		u.read()
	}
	for i := range u.entries {
		e := &u.entries[i]
		if e.err == nil && !e.checked {
			e.err = u.entry(e).Check()
		}
		if e.err == nil {
			steps.work(w, u, e, parallelDecompressMax)
		}
		if e.err != nil {
			return // later entries are never committed
		}
	}
}

// read reads the bytes of a chunk whose headers were read by readHeaders.
func (u *chunk) read() {
	err := readClosed(u.f, u.s, u.buf, u.pos)
	u.s.Release()
	u.f = nil
	if err != nil {
		u.entries, u.endsSegment, u.err = u.entries[:0], false, err
		return
	}
	for i := range u.entries {
		e := &u.entries[i]
		b, err := record.FirstEntry(u.buf[e.at:])
		if err != nil || len(b) != e.size || b.Magic() != 2 || b.Batch().IsControl() {
			e.err = &record.FormatError{Reason: "a batch header changed between two reads"}
			return
		}
	}
}

// readClosed reads from a segment that no longer grows.
func readClosed(f vfs.File, s *storage.Segment, b []byte, pos int64) error {
	err := logfile.ReadFull(f, b, pos)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return abortf("%s was truncated meanwhile", s.FileName())
	}
	return err
}

// entryError adds the position of a corrupt entry to err, and requests a scrub.
func (c *cleanRound) entryError(u *chunk, e *chunkEntry, err error) error {
	var format *record.FormatError
	if isTooLarge(err) {
		return fmt.Errorf("%s: the batch after offset %d is too large for the memory limit: %w", u.s.FileName(), e.after, err)
	}
	if errors.As(err, &format) {
		c.l.RequestScrub()
		return &storage.CorruptError{Partition: c.l.Partition(), File: u.s.FileName(),
			Pos: u.pos + int64(e.at), After: e.after, Err: err}
	}
	return err
}

// isTooLarge reports whether a batch exceeded its decompression limit.
func isTooLarge(err error) bool {
	if err == nil {
		return false // the usual case, which must not allocate
	}
	var large *record.TooLargeError
	return errors.As(err, &large)
}

// A chunkReader splits segments into chunks.
type chunkReader struct {
	c      *cleanRound
	segs   []*storage.Segment
	steps  passSteps
	pacer  pacer
	bytes  int64 // of the entries read
	chunks int

	s     *storage.Segment // nil between segments
	f     vfs.File
	pos   int64
	after Offset
	end   Offset // of s
	taken int    // entries in the current chunk
	head  [record.HeaderSize]byte
}

func (r *chunkReader) close() {
	if r.s != nil {
		r.s.Release()
		r.s = nil
	}
}

// next fills a chunk, and reports whether another follows.
func (r *chunkReader) next(u *chunk) bool {
	if r.s == nil {
		if len(r.segs) == 0 {
			return false
		}
		s := r.segs[0]
		f, err := s.Acquire()
		if err != nil {
			if errors.Is(err, segments.ErrGone) {
				err = abortf("%s was deleted meanwhile", s.FileName())
			}
			u.err = err
			return false
		}
		r.s, r.f, r.pos, r.after, r.segs = s, f, 0, s.BaseOffset()-1, r.segs[1:]
		r.end = r.c.nextBase(s)
		if u.err = r.steps.begin(s); u.err != nil {
			return false
		}
	}
	u.s, u.pos, r.taken = r.s, r.pos, 0
	size := r.s.Size()
	walked := 0
	if r.c.buffers.largeEntries {
		if walked, u.err = r.readHeaders(u, size); u.err != nil {
			return false
		}
	}
	if walked == 0 {
		if u.err = r.fill(u, size); u.err != nil {
			return false
		}
	}
	if u.endsSegment = r.pos >= size; u.endsSegment {
		r.close()
	}
	return len(r.segs) > 0 || r.s != nil
}

// fill reads a chunk from a segment of size bytes, and splits it into entries. There is at least one, unless the
// segment ends.
func (r *chunkReader) fill(u *chunk, size int64) error {
	want := min(size-r.pos, chunkBytes)
	for r.pos < size {
		u.resize(int(want))
		if err := readClosed(r.f, r.s, u.buf, r.pos); err != nil {
			return err
		}
		at, err := r.split(u, 0)
		if err == nil && at > 0 {
			at, err = r.complete(u, at, size)
		}
		if r.c.buffers.largeEntries = at >= r.taken*largeEntryBytes; err != nil || at > 0 {
			return err
		}
		// The read holds no whole entry. The entry is larger than that, or extends beyond the file.
		need := int64(record.MinEntry)
		if want >= record.MinEntry {
			n, err := record.EntrySize(u.buf)
			if err != nil {
				return r.corrupt(err)
			}
			need = n
		}
		if need > size-r.pos {
			return r.corrupt(fmt.Errorf("an entry of %d bytes where %d are left", need, size-r.pos))
		}
		want = need
	}
	return nil
}

// complete reads the rest of the partial entry at position at, so that no byte is read twice. It leaves the entry to
// the next chunk if more than chunkBytes are missing, or if its size is invalid.
func (r *chunkReader) complete(u *chunk, at int, size int64) (int, error) {
	have := len(u.buf)
	if have-at < record.MinEntry {
		return at, nil
	}
	whole, err := record.EntrySize(u.buf[at:])
	missing := whole - int64(have-at)
	if err != nil || whole < record.MinEntry || missing <= 0 || missing > chunkBytes || whole > size-r.pos {
		return at, nil
	}
	u.buf = slices.Grow(u.buf, int(missing))[:have+int(missing)]
	if err := readClosed(r.f, r.s, u.buf[have:], u.pos+int64(have)); err != nil {
		return at, err
	}
	return r.split(u, at)
}

// split takes the whole entries of u.buf from position at, and returns the position after them.
func (r *chunkReader) split(u *chunk, at int) (int, error) {
	for at < len(u.buf) {
		e, err := record.FirstEntry(u.buf[at:])
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return at, nil
		}
		if err != nil {
			return at, r.corrupt(err)
		}
		if whole, err := r.take(u, e, at, len(e)); err != nil || !whole {
			return at, err
		}
		at += len(e)
	}
	return at, nil
}

// take classifies an entry of size bytes and adds it to the chunk. It reports false if the chunk is full. e holds at
// least the header, and all of a marker or a message of format 0 or 1.
func (r *chunkReader) take(u *chunk, e record.Entry, at, size int) (bool, error) {
	count := int64(1)
	if e.Magic() == 2 {
		count = int64(e.Batch().Count())
	}
	if u.records += count; u.records > chunkRecords && at > 0 {
		return false, nil
	}
	if err := r.pacer.count(r.c, size); err != nil {
		return false, err
	}
	if e.BaseOffset() <= r.after || e.LastOffset() >= r.end { // no CRC covers the base offset
		return false, r.corrupt(fmt.Errorf("a batch claims the offsets %d to %d", e.BaseOffset(), e.LastOffset()))
	}
	// Workers verify data batches in parallel. Markers are few, and are verified here because classify reads their
	// records.
	checked := e.Magic() < 2 || e.Batch().IsControl()
	if checked {
		if err := e.Check(); err != nil {
			return false, r.corrupt(err)
		}
	}
	// A compressed legacy message has an unknown number of records.
	large := count > chunkRecords || e.Magic() < 2 && e.Codec() != record.None
	u.entries = append(u.entries, chunkEntry{at: at, size: size, count: count,
		after: r.after, checked: checked, large: large})
	last := len(u.entries) - 1
	kept, err := r.steps.classify(e, &u.entries[last].treatment)
	if err != nil || !kept {
		u.entries = u.entries[:last]
	}
	if err != nil {
		return false, r.corrupt(err)
	}
	r.taken++
	r.bytes += int64(size)
	r.after = e.LastOffset()
	r.pos += int64(size)
	return true, nil
}

// readHeaders builds a chunk from batch headers alone, so that the workers read the bytes in parallel. It stops before
// anything but a whole data batch, and returns the bytes covered. It pays only for large batches: small ones are
// cheaper to read in one call.
func (r *chunkReader) readHeaders(u *chunk, size int64) (at int, err error) {
	n := 0
	for ; n < headersPerChunkMax && size-r.pos >= record.HeaderSize; n++ {
		if err := readClosed(r.f, r.s, r.head[:], r.pos); err != nil {
			return at, err
		}
		e := record.Entry(r.head[:])
		whole, err := record.EntrySize(e)
		if err != nil || whole < record.HeaderSize || whole > size-r.pos || e.Magic() != 2 || e.Batch().IsControl() ||
			at > 0 && int64(at)+whole > chunkBytes {
			break
		}
		if ok, err := r.take(u, e, at, int(whole)); err != nil {
			return at, err
		} else if !ok {
			break
		}
		at += int(whole)
	}
	if at == 0 {
		return 0, nil
	}
	r.c.buffers.largeEntries = at >= r.taken*largeEntryBytes
	if _, err := r.s.Acquire(); err != nil {
		return at, r.gone(err)
	}
	u.f = r.f
	u.resize(at)
	return at, nil
}

const (
	// largeEntryBytes is the average entry size from which readHeaders is used.
	largeEntryBytes    = 8 << 10
	headersPerChunkMax = chunkBytes / largeEntryBytes
)

func (r *chunkReader) gone(err error) error {
	if errors.Is(err, segments.ErrGone) {
		return abortf("%s was deleted meanwhile", r.s.FileName())
	}
	return err
}

func (r *chunkReader) corrupt(err error) error {
	r.c.l.RequestScrub()
	return &storage.CorruptError{Partition: r.c.l.Partition(), File: r.s.FileName(), Pos: r.pos, After: r.after, Err: err}
}

// A pacer counts bytes, and every paceBytes applies the I/O limit and checks for an abort.
type pacer struct {
	ctx context.Context // interrupts the wait
	n   int
}

const paceBytes = 256 << 10

func (p *pacer) count(c *cleanRound, n int) error {
	if p.n += n; p.n < paceBytes {
		return nil
	}
	n, p.n = p.n, 0
	if p.ctx.Err() != nil {
		return abortf("%v", context.Cause(p.ctx))
	}
	if !c.l.Config().Compact {
		return abortf("cleanup.policy is no longer compact")
	}
	if c.pace == nil {
		return nil
	}
	return c.pace(p.ctx, n)
}
