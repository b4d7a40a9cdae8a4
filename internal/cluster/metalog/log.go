package metalog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

type (
	Offset = record.Offset
	Epoch  = record.Epoch
)

const (
	// BatchBytesMax is the largest batch of a metadata log.
	BatchBytesMax = 8 << 20
	// ReadBytes is how much one Read returns, unless its first batch is larger.
	ReadBytes = 1 << 20
)

// ErrCompacted means that only a snapshot has the offset that was asked for.
var ErrCompacted = errors.New("the offset is before the start of the metadata log")

// Options of a Log.
type Options struct {
	FS     vfs.FS
	Log    *storage.Log // stays open after Close
	Logger *slog.Logger

	SnapshotBytes    int64         // metadata.log.max.record.bytes.between.snapshots
	SnapshotInterval time.Duration // metadata.log.max.snapshot.interval.ms; 0: never
	RetentionBytes   int64         // metadata.max.retention.bytes; negative: no limit
	Retention        time.Duration // metadata.max.retention.ms; negative: no limit

	// Replayed, if not nil, is called with the change of each committed batch and the time of its append.
	Replayed func(*metadata.Delta, time.Time)
}

// A Log is an open metadata log. Any goroutine may read it, and one goroutine at a time writes.
type Log struct {
	o      Options
	synced *storage.SyncedEnd // belongs to the writer

	// mu guards the fields below, and prevents a truncation during a read.
	mu     lock.RWMutex
	base   SnapshotID // the log is readable from the end of this snapshot; zero: from offset 0
	newest SnapshotID
	end    Offset
	epochs []epochStart // the start offset of each leader epoch after base
	voters []*Voters    // the voters at base, then one entry for each control batch that changed them

	commit    *watch.Value[Offset]
	state     *watch.Value[State]
	replayer  *metadata.Replayer // used only by runReplay
	endAtOpen Offset
	found     atomic.Pointer[metadata.Image] // see ImageAtOpen
	installed atomic.Pointer[metadata.Image]

	deltaMu lock.Mutex // guards the two fields below, and stores to state
	taken   *metadata.Image
	pending metadata.Pending

	snapshotMu    lock.Mutex // held while snapshot files are written or removed; taken before mu
	snapshotDue   chan struct{}
	sinceSnapshot atomic.Int64 // bytes replayed since the last snapshot

	stop       context.CancelFunc
	background sync.WaitGroup
}

type epochStart struct {
	epoch Epoch
	start Offset
}

// Open loads the newest snapshot that can be read, and checks the log after it. Only the snapshot counts as committed.
func Open(o Options) (*Log, error) {
	l := &Log{o: o, synced: storage.NewSyncedEnd(o.Log), snapshotDue: make(chan struct{}, 1)}
	img, err := l.loadSnapshot()
	if err != nil {
		return nil, err
	}
	for end := o.Log.EndOffset(); l.end < end; {
		batches, err := l.read(l.end, end)
		if err != nil {
			return nil, err
		}
		for _, b := range batches {
			voters, err := l.checkNext(b)
			if err != nil {
				return nil, err
			}
			l.noteAppended(b, voters)
		}
	}
	// A killed process may have left batches in the page cache only. They must be durable before this node acknowledges them.
	if err := l.Flush(); err != nil {
		return nil, errors.Join(err, l.synced.Close())
	}
	l.replayer, l.endAtOpen = metadata.NewReplayer(img), l.end
	l.found.Store(img)
	l.commit, l.state = watch.New(l.base.End), watch.New(State{Image: img, End: l.base.End})
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	l.background.Go(func() { l.runReplay(ctx) })
	l.background.Go(func() { l.runSnapshots(ctx) })
	return l, nil
}

// Close ends the background work.
func (l *Log) Close() {
	l.stop()
	l.background.Wait()
	if err := l.synced.Close(); err != nil {
		l.o.Logger.Warn("cannot close a file of the metadata log", "error", err)
	}
}

// Dir is the directory of the log.
func (l *Log) Dir() string { return l.o.Log.Dir() }

// Base returns the snapshot at whose end the readable part of the log begins.
func (l *Log) Base() SnapshotID {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.base
}

// End is the log end offset.
func (l *Log) End() Offset {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.end
}

// EpochBefore is the leader epoch of the record before offset, which must not be below Base. It is 0 at offset 0.
func (l *Log) EpochBefore(offset Offset) Epoch {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.epochBefore(offset)
}

func (l *Log) epochBefore(offset Offset) Epoch {
	if n := sort.Search(len(l.epochs), func(i int) bool { return l.epochs[i].start >= offset }); n > 0 {
		return l.epochs[n-1].epoch
	}
	return l.base.Epoch
}

// EndOfEpoch returns the largest epoch of the log that is not above epoch, and where it ends.
func (l *Log) EndOfEpoch(epoch Epoch) (Epoch, Offset) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	end := l.end
	if n := sort.Search(len(l.epochs), func(i int) bool { return l.epochs[i].epoch > epoch }); n < len(l.epochs) {
		end = l.epochs[n].start
	}
	return l.epochBefore(end), end
}

// Read returns at least one whole batch. The first batch contains the offset from, and the last one ends at or before limit.
func (l *Log) Read(from, limit Offset) ([]record.Batch, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if from < l.base.End {
		return nil, ErrCompacted
	}
	return l.read(from, limit)
}

func (l *Log) read(from, limit Offset) ([]record.Batch, error) {
	data, err := l.o.Log.Read(from, storage.ReadOptions{MaxBytes: ReadBytes, Limit: limit, MinOneBatch: true})
	if err != nil {
		return nil, err
	}
	defer data.Release()
	buf := make([]byte, data.Size)
	rest := buf
	for _, r := range data.Regions {
		if _, err := io.ReadFull(io.NewSectionReader(r.File, r.Pos, r.Len), rest[:r.Len]); err != nil {
			return nil, err
		}
		rest = rest[r.Len:]
	}
	batches, err := Split(buf)
	if err == nil && len(batches) == 0 {
		err = errors.New("no batch could be read")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: offset %d: %w", l.Dir(), from, err)
	}
	return batches, nil
}

// Split cuts data into checked, consecutive batches. A partial batch at the end is dropped.
func Split(data []byte) (batches []record.Batch, err error) {
	for len(data) > 0 {
		b, err := record.FirstBatch(data)
		switch {
		case errors.Is(err, io.ErrUnexpectedEOF):
			return batches, nil
		case err != nil:
			return nil, err
		case !b.ChecksumValid():
			return nil, fmt.Errorf("the batch at offset %d has a wrong checksum", b.BaseOffset())
		case !plausibleHeader(b):
			return nil, fmt.Errorf("the batch at offset %d has an invalid header", b.BaseOffset())
		}
		if n := len(batches); n > 0 && !follows(b, batches[n-1]) {
			return nil, fmt.Errorf("the batch at offset %d does not follow the one before it", b.BaseOffset())
		}
		batches = append(batches, b)
		data = data[len(b):]
	}
	return batches, nil
}

// plausibleHeader reports whether a batch has valid offsets and a valid epoch, and enough bytes for the records that it claims.
func plausibleHeader(b record.Batch) bool {
	const recordBytesMin = 7
	validOffsets := b.BaseOffset() >= 0 && b.LastOffset() >= b.BaseOffset()
	return validOffsets && b.LeaderEpoch() >= 0 && int(b.LastOffsetDelta()) <= len(b)/recordBytesMin
}

// follows reports whether b begins where previous ends, in the same or a later leader epoch.
func follows(b, previous record.Batch) bool {
	return b.BaseOffset() == previous.LastOffset()+1 && b.LeaderEpoch() >= previous.LeaderEpoch()
}

// Append writes a batch that begins at End. It is durable after Flush.
func (l *Log) Append(b record.Batch) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	voters, err := l.checkNext(b)
	if err != nil {
		return err
	}
	if _, err := l.o.Log.AppendAsFollower(b); err != nil {
		return err
	}
	l.noteAppended(b, voters)
	return nil
}

// checkNext fails unless b continues the log. It returns the voters that are in effect after b. keeps I1
func (l *Log) checkNext(b record.Batch) (*Voters, error) {
	if last := l.epochBefore(l.end); b.BaseOffset() != l.end || b.LeaderEpoch() < last {
		return nil, fmt.Errorf("%s: a batch at offset %d of epoch %d follows offset %d of epoch %d",
			l.Dir(), b.BaseOffset(), b.LeaderEpoch(), l.end-1, last)
	}
	return l.votersAt(l.end).After(b)
}

// noteAppended updates the end offset, the epochs and the voters for a batch that is now in the log.
func (l *Log) noteAppended(b record.Batch, voters *Voters) {
	if b.LeaderEpoch() != l.epochBefore(l.end) {
		l.epochs = append(l.epochs, epochStart{b.LeaderEpoch(), l.end})
	}
	if voters != l.votersAt(l.end) {
		l.voters = append(l.voters, voters)
	}
	l.end = b.LastOffset() + 1
}

// Flush makes all appends durable. keeps I7
func (l *Log) Flush() error { return l.synced.Flush() }

// Truncate removes the batches from offset on. They must not be committed.
func (l *Log) Truncate(offset Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset >= l.end {
		return nil
	}
	if invariants.Enabled {
		invariants.Check(offset >= l.Committed(), "metalog I2: truncation to %d, below the committed offset %d", offset, l.Committed())
	}
	err := l.o.Log.Truncate(offset)
	l.end = l.o.Log.EndOffset()
	l.epochs = slices.DeleteFunc(l.epochs, func(e epochStart) bool { return e.start >= l.end })
	l.voters = slices.DeleteFunc(l.voters, func(v *Voters) bool { return v.Since > l.end })
	if err != nil {
		return err
	}
	return l.Flush() // lowers the stored end, below which the next write would count as fsynced
}
