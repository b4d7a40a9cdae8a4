package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A Leftover is a directory that has records of a partition and is not its log: a -delete, -future or -stray directory.
// Package stray decides when one is removed.
type Leftover struct {
	Partition TopicPartition // from its name, in which a long topic is shortened
	TopicID   kmeta.UUID
	Kind      logfile.DirKind
	Dir       *logfile.Dir
	Bytes     int64 // of its segments, like the size of a log; index files may be sparse
	// IDDamaged means that TopicID is zero because its partition.metadata is malformed.
	IDDamaged bool
	// InUse means that a running move or SetTailAside writes to it, or that it stands in for its partition's log; see holdFuture.
	InUse bool
	// Err is why it could not be read, so that TopicID may be zero and Bytes too low, or why it could not be removed.
	Err error
}

// MayBeOf reports whether the directory's name is that of a partition of the topic.
func (l Leftover) MayBeOf(topic string) bool {
	const shortenedMin = 200
	named := l.Partition.Topic
	return named == topic || (len(named) >= shortenedMin && strings.HasPrefix(topic, named))
}

// Leftovers lists them by path. The error names the log directories that could not be searched.
func (m *Manager) Leftovers() ([]Leftover, error) { return m.LeftoversAfter("", math.MaxInt) }

// LeftoversAfter is Leftovers for the first n whose paths follow after.
func (m *Manager) LeftoversAfter(after string, n int) (page []Leftover, _ error) {
	all, err := m.findLeftovers()
	slices.SortFunc(all, func(a, b Leftover) int { return strings.Compare(a.Dir.Name(), b.Dir.Name()) })
	for _, l := range all {
		if l.Dir.Name() <= after || len(page) == n {
			continue
		}
		l.InUse = m.inUse(l)
		l.Err = l.read()
		if errors.Is(l.Err, fs.ErrNotExist) { // it was removed meanwhile
			continue
		}
		l.Err = errors.Join(l.Err, m.remover.failure(l.Dir.Name()))
		page = append(page, l)
	}
	return page, err
}

// findLeftovers reads only their names.
func (m *Manager) findLeftovers() (all []Leftover, _ error) {
	var errs []error
	missing := m.missingDirs()
	for _, id := range slices.Sorted(maps.Keys(missing)) {
		errs = append(errs, fmt.Errorf("the log directory %s (directory.id %s) is missing from log.dirs", missing[id], id))
	}
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		if err := d.offline(); err != nil {
			errs = append(errs, fmt.Errorf("the log directory %s is offline: %w", d.path, err))
			continue
		}
		entries, err := m.o.FS.ReadDir(d.path)
		errs = append(errs, err, d.checkMounted()) // an empty mount point is not an empty directory
		for _, e := range entries {
			tp, kind, ok := logfile.ParseDirName(e.Name())
			if !ok || kind == logfile.DirLive || !e.IsDir() {
				continue
			}
			all = append(all, Leftover{Partition: tp, Kind: kind, Dir: logfile.NewDir(m.o.FS, path.Join(d.path, e.Name()))})
		}
	}
	return all, errors.Join(errs...)
}

// Stray returns the -stray directory with a name, without listing the others. The error is
// fs.ErrNotExist if no online log directory has it.
func (m *Manager) Stray(name string) (Leftover, error) {
	tp, kind, ok := logfile.ParseDirName(name)
	if !ok || kind != logfile.DirStray || strings.ContainsAny(name, `/\`) {
		return Leftover{}, fs.ErrNotExist
	}
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		if d.offline() != nil {
			continue
		}
		l := Leftover{Partition: tp, Kind: kind, Dir: logfile.NewDir(m.o.FS, path.Join(d.path, name))}
		if err := l.read(); !errors.Is(err, fs.ErrNotExist) {
			return l, err
		}
	}
	return Leftover{}, fs.ErrNotExist
}

// read sets Bytes and TopicID.
func (l *Leftover) read() error {
	files, err := l.Dir.FS.ReadDir(l.Dir.Name())
	if err != nil {
		return err
	}
	for _, f := range files {
		if !strings.Contains(f.Name(), logfile.LogSuffix) {
			continue
		}
		info, err := l.Dir.FS.Stat(l.Dir.Path(f.Name()))
		if err == nil {
			l.Bytes += info.Size()
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	l.TopicID, err = storage.ReadPartitionMetadata(l.Dir.FS, l.Dir.Path(logfile.PartitionMetadata))
	l.IDDamaged = errors.Is(err, storage.ErrPartitionMetadata)
	if l.IDDamaged || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (lt *logTable) inUse(l Leftover) bool {
	if l.Kind != logfile.DirFuture {
		_, isDraft := lt.tailDrafts.Load(l.Dir.Name())
		return isDraft
	}
	lt.mu.RLock()
	defer lt.mu.RUnlock()
	return lt.moves[l.Partition] != nil || lt.failed[l.Partition].name == path.Base(l.Dir.Name())
}

// RemoveLeftover durably removes a directory, without the delay of a deleted log. keeps M4
func (m *Manager) RemoveLeftover(l Leftover) error {
	if m.inUse(l) {
		return fmt.Errorf("%s: %w", l.Dir.Name(), ErrMoveInProgress)
	}
	parent, name := path.Split(l.Dir.Name())
	i := slices.IndexFunc(m.dirs, func(d *dataDir) bool { return path.Clean(d.path) == path.Clean(parent) })
	if i < 0 {
		return fmt.Errorf("%q: %w", parent, ErrLogDirNotFound)
	}
	r := removal{dir: m.dirs[i], name: name}
	if l.Kind != logfile.DirDeleted { // a crash must not leave half of it, which may lack the topic id
		r.name = logfile.FormatDirName(l.Partition, logfile.DirDeleted)
		if err := m.rename(r.dir, name, r.name); err != nil {
			return err
		}
	}
	for _, queued := range m.remover.take(func(q removal) bool { return q.dir == r.dir && q.name == r.name }) {
		r = queued
	}
	if err := m.remover.remove(r); err != nil {
		return err
	}
	return r.dir.syncNames()
}
