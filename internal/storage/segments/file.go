package segments

import (
	"cmp"
	"errors"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
)

// ErrGone means that a File was retired after its segment was listed. List the segments again.
var ErrGone = errors.New("the segment was deleted or closed")

// An Opener opens a segment's file, under whatever name it has now.
type Opener interface {
	OpenFile() (vfs.File, error)
}

// A File is the descriptor of a segment's file. It is open while it is held, and for a while after that (see
// idleFilesMax). The zero File is not open.
type File struct {
	// mu guards the fields below. idle.mu may be taken under it.
	mu       lock.Mutex
	file     vfs.File // nil: not open
	refs     int32    // holders of file
	gone     bool     // retired: file is not opened again, and closed by its last holder
	idle     idleNode
	closeErr error
}

// Acquire opens the file through o if necessary, and keeps it open until Release.
func (f *File) Acquire(o Opener) (vfs.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file == nil {
		if f.gone {
			return nil, ErrGone
		}
		file, err := o.OpenFile()
		if err != nil {
			return nil, err
		}
		f.file = file
	}
	if f.refs == 0 {
		idle.remove(f)
	}
	f.refs++
	return f.file, nil
}

// Adopt is Acquire for a file that the caller has just created.
func (f *File) Adopt(file vfs.File) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.file, f.refs = file, 1
}

// Release undoes one Acquire.
func (f *File) Release() {
	f.mu.Lock()
	var evicted *File
	if f.refs--; f.refs == 0 {
		if f.gone {
			f.close()
		} else {
			evicted = idle.add(f)
		}
	}
	f.mu.Unlock()
	if evicted != nil {
		evicted.closeIdle()
	}
}

// Retire forbids reopening the file. It closes when the last holder releases it.
func (f *File) Retire() {
	f.mu.Lock()
	f.gone = true
	f.mu.Unlock()
	f.closeIdle()
}

// Held is the file that the caller holds.
func (f *File) Held() vfs.File {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.file
}

// Gone reports whether Retire was called.
func (f *File) Gone() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.gone
}

func (f *File) closeIdle() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.refs == 0 && f.file != nil {
		idle.remove(f)
		f.close()
	}
}

// idleFilesMax bounds the descriptors that are kept open, in the whole process, for segments that are not in use.
const idleFilesMax = 512

// idle lists the open files without a holder, the longest idle first. All logs share it, because the limit on
// descriptors is per process.
var idle = idleList{max: idleFilesMax}

type idleNode struct {
	prev, next *File
	listed     bool
}

type idleList struct {
	max int

	// mu guards the fields below and every File's idle node. It is a leaf.
	mu          lock.Mutex
	first, last *File
	n           int
}

// add puts f at the end, and returns the file to close when there are too many.
func (l *idleList) add(f *File) (evicted *File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.idle = idleNode{prev: l.last, listed: true}
	if l.last != nil {
		l.last.idle.next = f
	} else {
		l.first = f
	}
	l.last = f
	if l.n++; l.n <= l.max {
		return nil
	}
	evicted = l.first
	l.unlink(evicted)
	return evicted
}

// takeFirst removes the longest idle file that is not locked, and returns it with its mu held, or nil. It uses TryLock,
// so that the holder of a File's mu may call it.
func (l *idleList) takeFirst() *File {
	l.mu.Lock()
	defer l.mu.Unlock()
	for f := l.first; f != nil; f = f.idle.next {
		if f.mu.TryLock() {
			l.unlink(f)
			return f
		}
	}
	return nil
}

func (l *idleList) remove(f *File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unlink(f)
}

func (l *idleList) unlink(f *File) {
	if !f.idle.listed {
		return
	}
	if f.idle.prev != nil {
		f.idle.prev.idle.next = f.idle.next
	} else {
		l.first = f.idle.next
	}
	if f.idle.next != nil {
		f.idle.next.idle.prev = f.idle.prev
	} else {
		l.last = f.idle.prev
	}
	f.idle = idleNode{}
	l.n--
}

// close closes the open file. mu is held.
func (f *File) close() {
	f.closeErr, f.file = cmp.Or(f.closeErr, f.file.Close()), nil
}

// Sync fsyncs the file, which the caller holds. It also fails if closing an earlier descriptor reported lost writes.
func (f *File) Sync() error {
	f.mu.Lock()
	file, err := f.file, f.closeErr
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return file.Sync()
}
