package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// The places of a Copy, other than the path of a directory.
const (
	PlaceReplica = "replica"
	PlaceRemote  = "remote store"
	PlaceLogDirs = "log directories" // only with an error
)

// A Copy is what a scan found in one place.
type Copy struct {
	Partition int32  `json:"partition"` // -1 for PlaceLogDirs
	Place     string `json:"place"`
	Leader    bool   `json:"leader,omitempty"` // of a replica: its broker has also scanned the remote segments, if there are any
	Records   int64  `json:"records"`          // with one of the keys
	Keys      []byte `json:"keys,omitempty"`   // their distinct digests; only Count gives them
	Error     string `json:"error,omitempty"`  // why Records may be too low
	// Whole means that a directory was searched beyond the positions of the requests. Older releases do not do that.
	Whole bool `json:"whole,omitempty"`
}

// Progress is the state of a scan.
type Progress struct {
	Bytes  int64  `json:"bytes"`
	Done   bool   `json:"done"`
	Copies []Copy `json:"copies,omitempty"`
}

const (
	// topicScansMax is less than scansMax, so that the scans of one topic do not keep those of others from starting.
	topicScansMax = 4
	scansMax      = 16
	// scanLifetime is how long a scan goes on after the last question about it.
	scanLifetime = 30 * time.Second
	pollWait     = time.Second
)

type scan struct {
	topic  kmeta.UUID
	bytes  atomic.Int64
	cancel context.CancelFunc
	asked  chan struct{}
	done   chan struct{}
	copies []Copy // set before done is closed
}

// poll starts the scan of that name unless it runs, and waits a moment for it. keeps I4
func (e *Eraser) poll(ctx context.Context, topic kmeta.UUID, name string, run func(context.Context, *scan) []Copy) (Progress, error) {
	s, err := e.start(topic, name, run)
	if err != nil {
		return Progress{}, err
	}
	select {
	case s.asked <- struct{}{}:
	default:
	}
	select {
	case <-s.done:
		e.forget(name, s)
		return Progress{s.bytes.Load(), true, s.copies}, nil
	case <-time.After(pollWait):
	case <-ctx.Done():
	}
	return Progress{Bytes: s.bytes.Load()}, nil
}

func (e *Eraser) start(topic kmeta.UUID, name string, run func(context.Context, *scan) []Copy) (*scan, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	ofTopic := 0
	for _, s := range e.scans {
		if s.topic == topic {
			ofTopic++
		}
	}
	switch s := e.scans[name]; {
	case s != nil:
		return s, nil
	case e.ctx.Err() != nil || len(e.scans) >= scansMax || ofTopic >= topicScansMax:
		return nil, fmt.Errorf("the broker is stopping, or runs %d scans already: %w", len(e.scans), kerr.ThrottlingQuotaExceeded)
	}
	s := &scan{topic: topic, asked: make(chan struct{}, 1), done: make(chan struct{})}
	ctx, cancel := context.WithCancel(e.ctx)
	s.cancel, e.scans[name] = cancel, s
	e.running.Go(func() {
		defer close(s.done)
		s.copies = run(ctx, s)
	})
	e.running.Go(func() {
		defer e.forget(name, s)
		for {
			select {
			case <-s.asked:
			case <-time.After(scanLifetime):
				return
			case <-ctx.Done():
				return
			}
		}
	})
	return s, nil
}

func (e *Eraser) forget(name string, s *scan) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s.cancel(); e.scans[name] == s {
		delete(e.scans, name)
	}
}

// Count counts the readable records with r's keys in the partitions that this broker leads. Call it until it is done.
func (e *Eraser) Count(ctx context.Context, name string, r *erasedkeys.Request) (Progress, error) {
	return e.poll(ctx, r.TopicID, "count "+kmeta.UUID(r.TopicID).String()+name, func(ctx context.Context, s *scan) (copies []Copy) {
		set := erasedkeys.NewSet(r.Unbounded())
		for _, p := range e.replicas(r.TopicID) {
			if log := p.Log(); log != nil && p.CheckLeader(-1) == nil {
				c, seen := Copy{Partition: log.Partition().Partition, Place: PlaceReplica}, map[erasedkeys.Digest]bool{}
				f, start := set.Filter(c.Partition), log.StartOffset()
				f.Pace, f.Found = e.pace(ctx, &s.bytes), func(d erasedkeys.Digest, at storage.Offset) {
					if at < start {
						return
					}
					if c.Records++; !seen[d] {
						c.Keys, seen[d] = append(c.Keys, d[:]...), true
					}
				}
				err := readAll(ctx, log, f)
				c.Error = text(cmp.Or(err, f.Fault))
				copies = append(copies, c)
			}
		}
		return copies
	})
}

// readAll passes a log through f as a consumer would read it.
func readAll(ctx context.Context, log *storage.Log, f *erasedkeys.Filter) error {
	const readBytes, remoteWait = 8 << 20, 30 * time.Second
	for next, end := storage.Offset(0), log.EndOffset(); max(next, log.StartOffset()) < end; {
		next = max(next, log.StartOffset())
		d, err := log.Read(next, storage.ReadOptions{MaxBytes: readBytes, Limit: end, MinOneBatch: true, RemoteDeadline: time.Now().Add(remoteWait)})
		if _, expired := errors.AsType[*storage.OutOfRangeError](err); expired && next < log.StartOffset() {
			continue
		} else if err != nil || d.Size == 0 {
			return err
		}
		r := d.Regions[0]
		_, err = f.CountFile(io.NewSectionReader(r.File, r.Pos, r.Len), r.Len)
		d.Release()
		_, cut := errors.AsType[*batchfile.CorruptError](err)
		if (err != nil && !cut) || f.Next <= next { // the next read begins at a corrupt batch
			return cmp.Or(err, fmt.Errorf("the batch at offset %d is out of order", next))
		}
		if next = f.Next; ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// Verify searches this broker's files of a topic for erased records, and the remote segments of the partitions that it leads.
// Call it until it is done. keeps I3
func (e *Eraser) Verify(ctx context.Context, name, topic string, topicID kmeta.UUID) (Progress, error) {
	return e.poll(ctx, topicID, "verify "+topicID.String()+name, func(ctx context.Context, s *scan) (copies []Copy) {
		set := e.o.Requests(e.o.Image.Load()).Of(topicID)
		check := func(partition int32, place string, count func(*erasedkeys.Filter) (n int64, exists bool, _ error)) {
			f := set.Filter(partition)
			f.Pace = e.pace(ctx, &s.bytes)
			if n, exists, err := count(f); exists {
				copies = append(copies, Copy{Partition: partition, Place: place, Records: n, Error: text(cmp.Or(err, f.Fault))})
			}
		}
		for _, p := range e.replicas(topicID) {
			n := p.TopicPartition().Partition
			check(n, PlaceReplica, func(f *erasedkeys.Filter) (int64, bool, error) {
				found, err := e.countReplica(p, f)
				return found, true, err
			})
			leads := p.CheckLeader(-1) == nil
			if copies[len(copies)-1].Leader = leads; leads && e.o.Remote != nil {
				check(n, PlaceRemote, func(f *erasedkeys.Filter) (int64, bool, error) { return e.o.Remote.CountErased(ctx, p, set, f) })
			}
		}
		if e.o.Remote != nil {
			e.o.Remote.DropCached(topicID)
		}
		e.o.Strays.Sweep(ctx)
		return append(copies, e.verifyOthers(topic, topicID, set, e.pace(ctx, &s.bytes))...)
	})
}

// verifyOthers searches the directories of a topic that are no replica.
func (e *Eraser) verifyOthers(topic string, topicID kmeta.UUID, set *erasedkeys.Set, pace func(int) error) (copies []Copy) {
	leftovers, err := e.o.Strays.OfTopic(topic, topicID)
	if err != nil {
		copies = append(copies, Copy{Partition: -1, Place: PlaceLogDirs, Error: err.Error()})
	}
	if err := e.o.Logs.PurgeFormerLogs(topic); err != nil {
		copies = append(copies, Copy{Partition: -1, Place: PlaceLogDirs, Error: err.Error()})
	}
	// The positions of a request say nothing about an earlier topic, or about a log that has diverged.
	everywhere := set.Unbounded()
	for _, l := range leftovers {
		partition := l.Partition.Partition
		f := everywhere.Filter(partition)
		if l.InUse {
			f = set.Filter(partition)
		}
		f.Pace = pace
		n, err := countFiles(l.Dir, f, logfile.HasRecords)
		copies = append(copies, Copy{
			Partition: partition, Place: l.Dir.Name(), Records: n, Error: text(cmp.Or(err, f.Fault, l.Err)), Whole: !l.InUse,
		})
	}
	for _, dir := range e.o.Logs.Dirs() {
		for tp, err := range dir.Failed {
			if tp.Topic == topic && e.o.Replicas.Partition(topic, tp.Partition) == nil {
				problem := fmt.Sprintf("%s in %s is no replica, and cannot be opened: %v", tp, dir.Path, err)
				copies = append(copies, Copy{Partition: -1, Place: PlaceLogDirs, Error: problem})
			}
		}
	}
	return copies
}

func (e *Eraser) countReplica(p *replica.Partition, f *erasedkeys.Filter) (int64, error) {
	log := p.Log()
	if err := p.CheckReplica(-1); err != nil || log == nil {
		return 0, cmp.Or(err, errors.New("its log is not open"))
	}
	pending := log.FilterPending()
	n, err := cleaner.CountFiltered(log, f)
	unused, unusedErr := countFiles(log.Files(), f, logfile.IsUnused)
	if n += unused; n > 0 && !pending {
		err = errors.Join(err, log.WithLock(storage.Locked.DistrustFilterMark))
	}
	if n == 0 && pending && log.FilterPending() { // the journal is not scanned: the end of the erasure removes its files
		unfinished := cmp.Or(e.failure(log).err, errors.New("it is still erasing"))
		err = cmp.Or(err, fmt.Errorf("the journal may still have the keys: %w", unfinished))
	}
	foreign, foreignErr := countForeign(log.Files(), f)
	return n + foreign, cmp.Or(err, unusedErr, foreignErr)
}

// countForeign counts in the copies of segments that an operator has left in a replica's directory. No erasure changes them.
func countForeign(dir *logfile.Dir, f *erasedkeys.Filter) (int64, error) {
	var names []string
	n, err := countFiles(dir, f, func(name string) bool {
		own := []string{logfile.LogSuffix, logfile.CleanedSuffix, logfile.SwapSuffix}
		foreign := logfile.HasRecords(name) && !logfile.IsUnused(name) && !slices.Contains(own, path.Ext(name))
		if foreign {
			names = append(names, name)
		}
		return foreign
	})
	if n > 0 {
		err = fmt.Errorf("%s has copies that are no part of the log: remove %s", dir.Name(), strings.Join(names, ", "))
	}
	return n, err
}

// countFiles counts in the files of a directory that pick accepts. They may be deleted meanwhile.
func countFiles(dir *logfile.Dir, f *erasedkeys.Filter, pick func(name string) bool) (total int64, failed error) {
	count := func(name string) (int64, error) {
		file, err := dir.FS.OpenFile(dir.Path(name), os.O_RDONLY, 0)
		if err != nil {
			return 0, err
		}
		defer file.Close()
		size, err := file.Size()
		if err != nil {
			return 0, err
		}
		return f.CountFile(file, size)
	}
	entries, failed := dir.FS.ReadDir(dir.Name())
	if errors.Is(failed, fs.ErrNotExist) {
		return 0, nil
	}
	for _, e := range entries {
		if pick(e.Name()) {
			n, err := count(e.Name())
			if total += n; err != nil && !errors.Is(err, fs.ErrNotExist) {
				failed = cmp.Or(failed, fmt.Errorf("%s: %w", e.Name(), err))
			}
		}
	}
	return total, failed
}
