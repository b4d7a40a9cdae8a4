package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Verify searches for erased records in this broker's files of a topic, and in the remote segments of the partitions that it leads.
// The caller repeats the call with the same name until Progress.Done is set. keeps I3
func (e *Eraser) Verify(ctx context.Context, name, topic string, topicID kmeta.UUID) (Progress, error) {
	return e.poll(ctx, topicID, "verify "+topicID.String()+name, func(ctx context.Context, s *scan) (copies []Copy) {
		set := e.o.Requests(e.o.Image.Load()).Of(topicID)
		for _, p := range e.replicas(topicID) {
			copies = append(copies, e.verifyPartition(ctx, s, p, set)...)
		}
		if e.o.Remote != nil {
			e.o.Remote.DropCached(topicID)
		}
		e.o.Strays.Sweep(ctx)
		return append(copies, e.verifyOtherDirs(topic, topicID, set, e.pace(ctx, &s.bytes))...)
	})
}

// verifyPartition searches a replica and, if the replica is the leader, the partition's remote segments.
func (e *Eraser) verifyPartition(ctx context.Context, s *scan, p *replica.Partition, set *erasedkeys.Set) []Copy {
	partition := p.TopicPartition().Partition
	f := set.Filter(partition)
	f.Pace = e.pace(ctx, &s.bytes)
	records, err := e.countReplica(p, f)
	isLeader := p.CheckLeader(-1) == nil
	copies := []Copy{
		{Partition: partition, Place: PlaceReplica, Leader: isLeader, Records: records, Error: errorText(cmp.Or(err, f.Fault))},
	}
	if !isLeader || e.o.Remote == nil {
		return copies
	}

	f = set.Filter(partition)
	f.Pace = e.pace(ctx, &s.bytes)
	records, tiered, err := e.o.Remote.CountErased(ctx, p, set, f)
	if tiered {
		copies = append(copies, Copy{Partition: partition, Place: PlaceRemote, Records: records, Error: errorText(cmp.Or(err, f.Fault))})
	}
	return copies
}

// verifyOtherDirs searches the partition directories of a topic that are not replicas, such as strays and future replicas.
func (e *Eraser) verifyOtherDirs(topic string, topicID kmeta.UUID, set *erasedkeys.Set, pace func(int) error) (copies []Copy) {
	leftovers, err := e.o.Strays.OfTopic(topic, topicID)
	if err != nil {
		copies = append(copies, Copy{Partition: -1, Place: PlaceLogDirs, Error: err.Error()})
	}
	if err := e.o.Logs.PurgeFormerLogs(topic); err != nil {
		copies = append(copies, Copy{Partition: -1, Place: PlaceLogDirs, Error: err.Error()})
	}
	// The end positions of a request do not apply to an earlier topic with the same name, or to a log that has diverged.
	everywhere := set.Unbounded()
	for _, l := range leftovers {
		partition := l.Partition.Partition
		f := everywhere.Filter(partition)
		if l.InUse || (l.IsTail() && l.TopicID == topicID) { // the sweeper erases from a tail as from its replica
			f = set.Filter(partition)
		}
		f.Pace = pace
		n, err := countFiles(l.Dir, f, logfile.HasRecords)
		copies = append(copies, Copy{
			Partition: partition, Place: l.Dir.Name(), Records: n, Error: errorText(cmp.Or(err, f.Fault, l.Err)), Whole: !l.InUse,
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

// countReplica counts the erased records in all files of a replica's directory. keeps I3, I5
func (e *Eraser) countReplica(p *replica.Partition, f *erasedkeys.Filter) (int64, error) {
	log := p.Log()
	if err := p.CheckReplica(-1); err != nil || log == nil {
		return 0, cmp.Or(err, errors.New("its log is not open"))
	}
	pending := log.FilterPending()
	n, err := cleaner.CountFiltered(log, f)
	unused, unusedErr := countFiles(log.Files(), f, logfile.IsUnused)
	n += unused
	wronglyMarkedErased := n > 0 && !pending
	if wronglyMarkedErased {
		err = errors.Join(err, log.WithLock(storage.Locked.DistrustFilterMark))
	}
	// The journal is not scanned. The last step of an erasure removes the journal's files, so it is clean only after that step.
	journalMayHaveRecords := n == 0 && pending && log.FilterPending()
	if journalMayHaveRecords {
		unfinished := cmp.Or(e.lastFailure(log).err, errors.New("it is still erasing"))
		err = cmp.Or(err, fmt.Errorf("the journal may still have the keys: %w", unfinished))
	}
	foreign, foreignErr := countForeign(log.Files(), f)
	return n + foreign, cmp.Or(err, unusedErr, foreignErr)
}

// countForeign counts the erased records in copies of segments that an operator has left in a replica's directory.
// No erasure changes those files, so the error asks the operator to remove them.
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

// countFiles counts the erased records in the files of a directory that pick accepts. It ignores files that are deleted meanwhile.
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
		if !pick(e.Name()) {
			continue
		}
		n, err := count(e.Name())
		total += n
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = cmp.Or(failed, fmt.Errorf("%s: %w", e.Name(), err))
		}
	}
	return total, failed
}
