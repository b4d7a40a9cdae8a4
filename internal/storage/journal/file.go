package journal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
)

// A file grows by zeros ahead of its groups, so that most fsyncs change no size and allocate no block. Each step doubles it,
// within these bounds.
const growthMin, growthMax = 16 << 10, 1 << 20

// A file is one use of a journal file. Only the holder of Journal.turn writes to it.
type file struct {
	vfs.File
	id   fileID
	path string
	end  int // of the last group
	size int

	// streams are those with entries here. Guarded by Journal.mu.
	streams map[*Stream]bool
}

var errFull = errors.New("the journal is full")

// append writes and fsyncs a sealed group. The file does not grow beyond limit.
func (f *file) append(group []byte, limit int) error {
	if _, err := f.WriteAt(group, int64(f.end)); err != nil {
		return err
	}
	f.end += len(group)
	if f.end > f.size {
		zeros := min(max(f.size, growthMin), growthMax, limit-f.end)
		if len(group) > zeros/4 { // too few groups would gain
			zeros = 0
		}
		if zeros > 0 {
			if _, err := f.WriteAt(make([]byte, zeros), int64(f.end)); err != nil {
				return err
			}
		}
		f.size = f.end + zeros
	}
	return vfs.SyncData(f.File)
}

// fileFor returns a file with room for a group. The caller has the turn.
func (j *Journal) fileFor(size int) (*file, error) {
	if j.current != nil && j.current.end+size <= j.o.FileBytes {
		return j.current, nil
	}
	j.seal()
	spare, err := j.reserveFile()
	if err != nil {
		return nil, err
	}
	j.sequence++
	f := &file{id: fileID{j.sequence, rand.Uint64()}, streams: map[*Stream]bool{}} // keeps J5
	f.path = path.Join(j.o.Dir, f.id.name())
	if spare != nil {
		f.File, f.size = spare.File, spare.size
		err = j.o.FS.Rename(spare.path, f.path)
	} else {
		f.File, err = j.o.FS.OpenFile(f.path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	}
	if err != nil {
		j.returnFile(spare)
		return nil, err
	}
	j.current = f
	if err := j.o.FS.SyncDir(j.o.Dir); err != nil {
		j.seal()
		return nil, err
	}
	return f, nil
}

// reserveFile takes a spare file, or returns nil if a new one may be created. keeps J6
func (j *Journal) reserveFile() (*file, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.closed:
		return nil, errClosed
	case len(j.spares) > 0 && !j.tainted:
		spare := j.spares[0]
		j.spares = j.spares[1:]
		return spare, nil
	case j.files >= filesMax:
		return nil, errFull
	}
	j.files++
	return nil, nil
}

// returnFile undoes reserveFile.
func (j *Journal) returnFile(spare *file) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if spare != nil {
		j.spares = append(j.spares, spare)
	} else {
		j.files--
	}
}

// seal ends the current file, if there is one. The caller has the turn.
func (j *Journal) seal() {
	if j.current == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.sealed, j.current = append(j.sealed, j.current), nil
}

// retire durably renames a file to a spare one, which no start reads. After an error it can be called again.
func (j *Journal) retire(f *file) error {
	if spare := path.Join(j.o.Dir, fmt.Sprintf("%s%016x", sparePrefix, f.id.salt)); f.path != spare {
		if err := j.o.FS.Rename(f.path, spare); err != nil {
			return err
		}
		f.path = spare
	}
	return j.o.FS.SyncDir(j.o.Dir)
}
