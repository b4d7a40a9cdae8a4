package journal

import (
	"errors"
	"io"
	"syscall"
)

const (
	// pageBytes is the unit in which the kernel fails a read.
	pageBytes = 4096
	// badPagesMax bounds the failed reads of one scan of a file, because a disk can take seconds for each.
	badPagesMax = 64
)

// unreadable reports whether err says that the disk has lost the bytes. File systems with checksums use EBADMSG.
func unreadable(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG)
}

// A sectorReader returns zeros for the pages of a file that the disk cannot read.
type sectorReader struct {
	file io.ReaderAt

	badPages      int
	unreadableEnd int64 // of the last bad page
	err           error // of the first
}

func (r *sectorReader) ReadAt(p []byte, pos int64) (n int, err error) {
	if r.badPages < badPagesMax {
		if n, err := r.file.ReadAt(p, pos); !unreadable(err) {
			return n, err
		}
	}
	for n < len(p) {
		at := pos + int64(n)
		page := p[n:min(len(p), n+pageBytes-int(at%pageBytes))]
		if err := r.readPage(page, at); err != nil {
			return n, err
		}
		n += len(page)
	}
	return n, nil
}

func (r *sectorReader) readPage(page []byte, pos int64) error {
	if r.badPages < badPagesMax {
		n, err := r.file.ReadAt(page, pos)
		if n == len(page) {
			return nil
		}
		if !unreadable(err) {
			return err
		}
		r.badPages++
		if r.err == nil {
			r.err = err
		}
	}
	clear(page)
	r.unreadableEnd = max(r.unreadableEnd, pos+int64(len(page)))
	return nil
}
