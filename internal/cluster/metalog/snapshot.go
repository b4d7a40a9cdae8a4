package metalog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A SnapshotID identifies a snapshot of the records below End. Epoch is the leader epoch of the last of those records.
type SnapshotID struct {
	End   Offset
	Epoch Epoch
}

const snapshotSuffix = ".checkpoint"

// Name is the snapshot's file name.
func (s SnapshotID) Name() string {
	return fmt.Sprintf("%020d-%010d%s", s.End, s.Epoch, snapshotSuffix)
}

func parseSnapshotName(name string) (SnapshotID, bool) {
	stem, ok := strings.CutSuffix(name, snapshotSuffix)
	if !ok || len(stem) != 31 || stem[20] != '-' {
		return SnapshotID{}, false
	}
	end, err1 := strconv.ParseUint(stem[:20], 10, 63)
	epoch, err2 := strconv.ParseUint(stem[21:], 10, 31)
	return SnapshotID{Offset(end), Epoch(epoch)}, err1 == nil && err2 == nil
}

func (l *Log) path(s SnapshotID) string { return path.Join(l.Dir(), s.Name()) }

// A Snapshot is a snapshot file that has been checked.
type Snapshot struct {
	ID     SnapshotID
	data   []byte
	image  *metadata.Image
	voters *Voters
}

// Image is the metadata that the snapshot holds.
func (s *Snapshot) Image() *metadata.Image { return s.image }

// ParseSnapshot checks and replays the content of a snapshot file.
func ParseSnapshot(id SnapshotID, data []byte) (*Snapshot, error) {
	file, err := metadata.ReadSnapshot(data)
	if err != nil {
		return nil, err
	}
	s := &Snapshot{ID: id, data: data, image: metadata.Empty(), voters: &Voters{Since: id.End}}
	if id.End > 0 { // the snapshot at offset 0, which formatting writes, has only the voters
		if s.image, _, err = metadata.NewReplayer(s.image).Replay(file.Records, id.End-1, id.Epoch); err != nil {
			return nil, err
		}
	}
	if file.KRaftVersion != nil {
		s.voters.KRaftVersion = file.KRaftVersion.KRaftVersion
	}
	if file.Voters != nil {
		s.voters.Members = file.Voters.Voters
	}
	return s, s.voters.check()
}

// listSnapshots returns the finished snapshots, oldest first, and removes unfinished ones.
func (l *Log) listSnapshots() (found []SnapshotID, err error) {
	entries, err := l.o.FS.ReadDir(l.Dir())
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if s, ok := parseSnapshotName(e.Name()); ok {
			found = append(found, s)
		} else if _, rest, _ := strings.Cut(e.Name(), snapshotSuffix); rest == ".part" || rest == ".deleted" || rest == ".tmp" {
			if err := l.o.FS.Remove(path.Join(l.Dir(), e.Name())); err != nil {
				l.o.Logger.Warn("cannot remove an unfinished metadata snapshot", "file", e.Name(), "error", err)
			}
		}
	}
	slices.SortFunc(found, func(a, b SnapshotID) int { return strings.Compare(a.Name(), b.Name()) })
	return found, nil
}

// loadSnapshot makes the newest readable snapshot the base, and returns its image.
func (l *Log) loadSnapshot() (*metadata.Image, error) {
	ids, err := l.listSnapshots()
	if err != nil {
		return nil, err
	}
	start := l.o.Log.StartOffset()
	for _, id := range slices.Backward(ids) {
		if id.End < start {
			break
		}
		var s *Snapshot
		data, err := vfs.ReadFile(l.o.FS, l.path(id))
		if err == nil {
			s, err = ParseSnapshot(id, data)
		}
		if err != nil {
			guard.MetadataDamage.Error(l.o.Logger, "cannot read a metadata snapshot; using an older one or the log",
				"file", id.Name(), "error", err)
			continue
		}
		l.rebase(s)
		return s.image, l.discardIfDiverged(id)
	}
	if start > 0 {
		return nil, noSnapshot(l.Dir(), start)
	}
	l.voters = []*Voters{{}}
	return metadata.Empty(), nil
}

// discardIfDiverged empties the log if it ends before the snapshot, or has another leader epoch at the snapshot's end. keeps I4
func (l *Log) discardIfDiverged(id SnapshotID) error {
	log := l.o.Log
	if id.End == log.StartOffset() {
		return nil
	}
	if id.End <= log.EndOffset() {
		batches, err := l.read(id.End-1, log.EndOffset())
		if err != nil || batches[0].LeaderEpoch() == id.Epoch {
			return err
		}
	}
	l.o.Logger.Info("the metadata log does not reach its newest snapshot, and restarts there",
		"end", log.EndOffset(), "snapshot", id.Name())
	return log.TruncateFullyAndStartAt(id.End)
}

// rebase resets the log's state to that at the end of the snapshot.
func (l *Log) rebase(s *Snapshot) {
	l.base, l.newest = s.ID, s.ID
	l.end = s.ID.End
	l.epochs = nil
	l.voters = []*Voters{s.voters}
}

// Install replaces the whole log by the leader's snapshot, which must end beyond Committed.
func (l *Log) Install(s *Snapshot) error {
	l.snapshotMu.Lock()
	defer l.snapshotMu.Unlock()
	if err := vfs.WriteFile(l.o.FS, l.path(s.ID), s.data); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.o.Log.TruncateFullyAndStartAt(s.ID.End); err != nil {
		l.Fail(err)
		return err
	}
	l.rebase(s)
	l.installed.Store(s.image)
	l.Commit(s.ID.End)
	l.o.Logger.Info("installed a metadata snapshot from the leader", "file", s.ID.Name(), "bytes", len(s.data))
	return nil
}

// NewestSnapshot returns the id of the newest snapshot, or zero if there is none.
func (l *Log) NewestSnapshot() SnapshotID {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.newest
}

// ReadSnapshot returns up to n bytes of a snapshot file from pos on, and the size of the file.
func (l *Log) ReadSnapshot(id SnapshotID, pos, n int64) (data []byte, size int64, err error) {
	f, err := l.o.FS.OpenFile(l.path(id), os.O_RDONLY, 0)
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if size, err = f.Size(); err != nil || pos < 0 || pos >= size {
		return nil, size, err
	}
	data = make([]byte, min(n, size-pos))
	_, err = io.ReadFull(io.NewSectionReader(f, pos, n), data)
	return data, size, err
}

func (l *Log) runSnapshots(ctx context.Context) {
	tick := time.Tick(l.o.SnapshotInterval) // never fires if the interval is 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.snapshotDue:
		case <-tick:
		}
		if err := l.WriteSnapshot(); err != nil {
			l.o.Logger.Error("cannot write a metadata snapshot", "error", err)
		}
	}
}

// WriteSnapshot writes the committed image, if it is newer than the last snapshot, and applies retention. keeps I3
func (l *Log) WriteSnapshot() error {
	l.snapshotMu.Lock()
	defer l.snapshotMu.Unlock()
	covered, s := l.sinceSnapshot.Load(), l.state.Load()
	if s.Err != nil || s.InTransaction || s.End <= l.NewestSnapshot().End || s.Image.MetadataVersion() <= 0 {
		return nil
	}
	id, now := SnapshotID{s.End, s.Image.Epoch()}, time.Now().UnixMilli()
	file := metadata.Snapshot{Epoch: id.Epoch, LastContainedTimestamp: now, Records: s.Image.Records()}
	l.mu.RLock()
	if v := l.votersAt(s.End); v.KRaftVersion > 0 {
		file.KRaftVersion, file.Voters = &kmeta.KRaftVersion{KRaftVersion: v.KRaftVersion}, &kmeta.KRaftVoters{Voters: v.Members}
	}
	l.mu.RUnlock()
	data, err := file.AppendTo(nil, now)
	if err != nil {
		return err
	}
	if err := vfs.WriteFile(l.o.FS, l.path(id), data); err != nil {
		return err
	}
	l.o.Logger.Info("wrote a metadata snapshot", "file", id.Name(), "bytes", len(data))
	l.sinceSnapshot.Add(-covered)
	l.mu.Lock()
	l.newest = id
	l.mu.Unlock()
	return l.applyRetention()
}

// applyRetention deletes the oldest snapshot, and the log before the next one, while log and snapshots exceed
// the retention limits. The newest snapshot always stays.
func (l *Log) applyRetention() error {
	ids, err := l.listSnapshots()
	if err != nil {
		return err
	}
	newest := l.NewestSnapshot() // a snapshot file beyond this one was unreadable at startup
	ids = slices.DeleteFunc(ids, func(s SnapshotID) bool { return s.End == 0 || s.End > newest.End })
	for ; len(ids) > 1; ids = ids[1:] {
		total, oldest := l.o.Log.Size(), time.Time{}
		for _, id := range slices.Backward(ids) {
			info, err := l.o.FS.Stat(l.path(id))
			if err != nil {
				return err
			}
			total += info.Size()
			oldest = info.ModTime()
		}
		tooBig := l.o.RetentionBytes >= 0 && total > l.o.RetentionBytes
		tooOld := l.o.Retention >= 0 && time.Since(oldest) > l.o.Retention
		if !tooBig && !tooOld {
			return nil
		}
		if err := l.startAt(ids[1]); err != nil {
			return err
		}
		if err := errors.Join(l.o.FS.Remove(l.path(ids[0])), l.o.FS.SyncDir(l.Dir())); err != nil {
			return err
		}
	}
	return nil
}

// startAt makes a snapshot the base, and deletes the log before its end.
func (l *Log) startAt(id SnapshotID) error {
	l.mu.Lock()
	if id.End > l.base.End {
		l.base = id
		l.epochs = slices.DeleteFunc(l.epochs, func(e epochStart) bool { return e.start < id.End })
		l.voters = l.voters[slices.Index(l.voters, l.votersAt(id.End)):]
	}
	l.mu.Unlock()
	if id.End <= l.o.Log.StartOffset() {
		return nil
	}
	if _, err := l.o.Log.DeleteRecords(id.End); err != nil {
		return err
	}
	_, err := l.o.Log.DeleteOldSegments(id.End)
	return err
}
