package journal

import (
	"errors"
	"math/rand/v2"
	"os"
	"path"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
)

// A file grows by zeros ahead of its groups, so that most fsyncs change no size and allocate no block. Each step doubles it,
// within these bounds.
const growthMin, growthMax = 16 << 10, 1 << 20

// zeroBytes is never written, so it takes no memory.
var zeroBytes [growthMax]byte

// smallGroupBytes is the mean size of a file's groups up to which it gets zeros. They double the bytes that are written.
const smallGroupBytes = 16 << 10

// cachedBytes is how much is written to a file before its pages are dropped from the page cache. It is read only after a failure.
const cachedBytes = 1 << 20

// A file is never reused: old bytes would make a torn group look like a damaged one (J10).
// Only the holder of Journal.turn writes to it.
type file struct {
	vfs.File
	id     fileID
	path   string
	end    int // of the last group that this run has fsynced
	size   int
	groups int // that this run has appended
	// parked means that it was complete before it got its name, so its last group cannot be torn.
	parked bool

	// These are guarded by Journal.mu.
	used    int // bytes that were given to groups
	began   time.Time
	first   serial             // its first group; 0 if that was in the last run
	due     cycles             // when it is sealed
	waiting map[*Stream]serial // the logs that need its entries, with the last group of each
}

// filesInUse yields the sealed files and the current one. mu is held.
func (j *Journal) filesInUse(yield func(*file) bool) {
	for _, f := range j.sealed {
		if !yield(f) {
			return
		}
	}
	if j.current != nil {
		yield(j.current)
	}
}

var errFull = errors.New("the journal is full")

// append writes and fsyncs a sealed group. The file does not grow beyond limit.
func (f *file) append(group []byte, limit int) error {
	if _, err := f.WriteAt(group, int64(f.end)); err != nil {
		return err
	}
	end := f.end + len(group)
	f.groups++
	if end > f.size {
		zeros := min(max(f.size, growthMin), growthMax, limit-end)
		if len(group) > zeros/4 || end/f.groups > smallGroupBytes { // too few groups would gain
			zeros = 0
		}
		if zeros > 0 {
			if _, err := f.WriteAt(zeroBytes[:zeros], int64(end)); err != nil {
				return err
			}
		}
		f.size = end + zeros
	}
	if err := vfs.SyncData(f.File); err != nil {
		return err
	}
	f.end = end
	return nil
}

// dropCache follows the append of a group of some bytes.
func (f *file) dropCache(bytes int) error {
	if rest := f.end % cachedBytes; rest < bytes {
		return vfs.DropCache(f.File, int64(f.end-rest))
	}
	return nil
}

// fileFor returns a file with room for a group. The caller has the turn.
func (j *Journal) fileFor(g *group) (*file, error) {
	if f := j.current; f != nil {
		if f.end+padded(len(*g.bytes)) <= j.o.FileBytes {
			return f, nil
		}
		j.sealEarly()
	}
	err := j.checkRoomForFile()
	if err != nil {
		return nil, err
	}
	j.sequence++
	f := &file{id: fileID{j.sequence, rand.Uint64()}, first: g.serial, waiting: map[*Stream]serial{}} // keeps J5
	f.path = path.Join(j.o.Dir, f.id.name())
	f.File, err = j.o.FS.OpenFile(f.path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return nil, err
	}
	j.makeCurrent(f)
	if err := j.o.FS.SyncDir(j.o.Dir); err != nil {
		j.sealEarly()
		return nil, err
	}
	return f, nil
}

// checkRoomForFile returns nil if a new file may be created. The caller has the turn, and there is no current file. keeps J6
func (j *Journal) checkRoomForFile() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return errClosed
	}
	if len(j.sealed) >= filesMax {
		return errFull
	}
	return nil
}

// makeCurrent takes a new file. The caller has the turn.
func (j *Journal) makeCurrent(f *file) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.advanceCycle()
	j.current, f.began, f.due = f, time.Now(), j.schedule.now+1
}

// seal ends the current file, if there is one. The caller has the turn.
func (j *Journal) seal() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.current != nil {
		j.sealed = append(j.sealed, j.current)
		j.current = nil
	}
}

// sealEarly is seal before the file's cycle has ended. Its unused part counts as written, so that the checkpoint keeps up.
func (j *Journal) sealEarly() {
	j.mu.Lock()
	j.countWritten(j.o.FileBytes - j.current.used)
	j.mu.Unlock()
	j.seal()
}
