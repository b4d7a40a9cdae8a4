package coordinator

import (
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// loadInflateMax bounds the decompressed size of one batch. It is many times the size that any coordinator writes.
const loadInflateMax = 256 << 20

// loadRetryAfter is the pause before a failed load is retried.
const loadRetryAfter = 10 * time.Second

var errNoReplica = errors.New("this broker has no online replica")

func (s *shard[M]) name() string { return fmt.Sprintf("%s-%d", s.owner.topic, s.partition) }

// load builds the state machine from the log, and then admits events. before is the partition's previous shard, or nil.
// After a failed attempt, clients get NOT_COORDINATOR, as from Kafka. Kafka then waits for the next election; this retries.
// The shard must be busy when load is called, and is idle when it returns.
func (s *shard[M]) load(before *shard[M]) {
	if before != nil {
		before.end() // keeps I4
	}
	err := s.read()
	for err != nil && s.ctx.Err() == nil {
		s.owner.log.Error("failed to load a coordinator partition", "partition", s.name(), "error", err, "retry_in", loadRetryAfter)
		s.markFailed()
		if timing.Sleep(s.ctx, loadRetryAfter) {
			err = s.read()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if invariants.Enabled {
		invariants.Check(len(s.queue) == 0, "coordinator I3: %d requests have waited for the load of %s", len(s.queue), s.name())
	}
	if err != nil {
		s.state = shardClosed // its context has ended
	}
	if s.state != shardClosed {
		s.state = shardLeading
		s.due.Store(0) // the first tick finds the state machine's next timer
	}
	s.busy = false
	s.idle.Broadcast()
	s.owner.wakeTimers()
}

func (s *shard[M]) markFailed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == shardLoading {
		s.state = shardFailed
	}
}

// hasFailed reports whether the shard's log could not be read, although this broker leads it.
func (s *shard[M]) hasFailed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state == shardFailed
}

// read creates a state machine and replays the whole log. The log end offset does not move meanwhile, because this node leads
// and admits no events. It does not wait for the high watermark, which stands still below min.insync.replicas; replies and
// markers wait for it instead.
func (s *shard[M]) read() error {
	c := s.owner
	s.replica = c.find(s.partition)
	if s.replica == nil || s.replica.Log() == nil {
		return errNoReplica
	}
	log := s.replica.Log()
	s.begin(s.replica)
	select {
	case c.loads <- struct{}{}:
		defer func() { <-c.loads }()
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
	begin := time.Now()
	m := c.make(s)
	l := loader{m: m, damaged: func(offset storage.Offset, err error) {
		guard.SkipRecord.Error(c.log, "skipped a corrupt record in a coordinator partition",
			"partition", s.name(), "offset", int64(offset), "error", err)
	}}
	r := readLog(log, c.loadBuffer, func() bool { return s.ctx.Err() != nil }, l.damaged)
	if pm, ok := any(m).(preparedMachine); ok && log.Size() >= preparedMin {
		l.prepared, r.ahead = pm, offsets.NewAhead()
	}
	c.work.Go(r.fill)
	c.work.Go(r.parse)
	err := l.replay(r)
	r.close()
	if err != nil {
		m.unload()
		return err
	}
	s.m, s.hasMachine = m, true
	s.stale = false
	m.loaded(time.Now())
	if l.records > 0 {
		c.log.Info("loaded a coordinator partition",
			"partition", s.name(), "records", l.records, "bytes", r.bytes, "took", time.Since(begin).Round(time.Microsecond).String())
	}
	return nil
}

// A loader replays a log to a machine.
type loader struct {
	m       machine
	damaged func(storage.Offset, error)
	reader  record.Reader
	at      coordEntry // the record that is being replayed
	records int64

	prepared preparedMachine // m, if the reader prepares its records; else nil
}

// A preparedMachine can replay records that the log reader has already decoded on another goroutine.
type preparedMachine interface {
	machine
	// replayPrepared returns false if the record must be passed to replayAsIs. value is needed only if p is Noted.
	replayPrepared(p *offsets.Prepared, value []byte) bool
	replayAsIs(p *offsets.Prepared, e *coordEntry) error
}

// preparedMin is the log size in bytes from which preparing records is worth its memory.
const preparedMin = 1 << 20

// replay replays all records that a reader delivers.
func (l *loader) replay(r *logReader) (err error) {
	for p := range r.pieces {
		done := 0
		for _, w := range p.whole {
			l.spans(p, done, w.after)
			l.batch(w.batch, w.from)
			done = w.after
		}
		l.spans(p, done, len(p.spans))
		if p.err != nil {
			err = p.err
		}
		r.done(p)
	}
	return err
}

func (l *loader) spans(p *piece, from, to int) {
	for i := from; i < to; i++ {
		s := &p.spans[i]
		if l.prepared == nil {
			l.record(s.Key(p.buf), s.Value(p.buf), int64(s.Offset), nil)
			continue
		}
		l.records++
		prepared := &p.prepared[i]
		var value []byte
		if prepared.Noted() {
			value = s.Value(p.buf)
		}
		if l.prepared.replayPrepared(prepared, value) {
			continue
		}
		l.at = coordEntry{coordRecord{s.Key(p.buf), s.Value(p.buf)}, int64(s.Offset), nil}
		if err := l.prepared.replayAsIs(prepared, &l.at); err != nil {
			l.damaged(s.Offset, err)
		}
	}
}

func (l *loader) record(key, value []byte, offset int64, producer *coordProducer) {
	l.records++
	l.at = coordEntry{coordRecord{key, value}, offset, producer}
	if err := l.m.replay(&l.at); err != nil {
		l.damaged(storage.Offset(offset), err)
	}
}

// batch replays one batch, or one message in an old message format.
func (l *loader) batch(e record.Entry, from storage.Offset) {
	if err := l.reader.ResetEntry(e, loadInflateMax); err != nil {
		l.damaged(e.BaseOffset(), err)
		return
	}
	var producer *coordProducer
	if e.Magic() == 2 {
		b := e.Batch()
		if b.IsControl() {
			l.control(b)
			return
		}
		if b.IsTransactional() {
			producer = &coordProducer{b.ProducerID(), b.ProducerEpoch()}
		}
	}
	for l.reader.Next() {
		r := l.reader.Record()
		if r.Offset < from {
			continue
		}
		l.record(r.Key, r.Value, int64(r.Offset), producer)
	}
	if err := l.reader.Err(); err != nil {
		l.damaged(e.BaseOffset(), err)
	}
}

// control replays the transaction marker of a control batch. It ignores other control records, and batches that compaction
// has emptied.
func (l *loader) control(b record.Batch) {
	if !l.reader.Next() {
		return
	}
	kind, err := record.ParseControlKey(l.reader.Record().Key)
	if err != nil || (kind != record.ControlCommit && kind != record.ControlAbort) {
		return
	}
	l.records++
	l.m.replayMarker(b.ProducerID(), b.ProducerEpoch(), kind == record.ControlCommit)
}
