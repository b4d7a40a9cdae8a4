package logdir

import (
	"errors"
	"fmt"
	"math"
	"os"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// ReadTail returns about a megabyte of consecutive valid batches of a -stray directory, and the position after them.
// It skips the invalid bytes before them, and returns no batch at the end.
func (l Leftover) ReadTail(at private.TailPosition) (batches []byte, next private.TailPosition, _ error) {
	files, err := l.Dir.FS.ReadDir(l.Dir.Name())
	if err != nil {
		return nil, at, err
	}
	for _, file := range files {
		base, suffix, ok := logfile.ParseName(file.Name())
		if !ok || suffix != logfile.LogSuffix || int64(base) < at.Segment {
			continue
		}
		if int64(base) > at.Segment {
			at.Segment, at.Byte = int64(base), 0
		}
		if batches, err = readBatches(l.Dir, file.Name(), &at); err != nil || len(batches) > 0 {
			break
		}
	}
	return batches, at, err
}

func readBatches(dir *logfile.Dir, name string, at *private.TailPosition) (batches []byte, err error) {
	const readBytes = 1 << 20
	f, err := dir.FS.OpenFile(dir.Path(name), os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if at.Byte > 0 && at.Size != size {
		return nil, fmt.Errorf("an erasure has changed %s; run the command again", dir.Path(name))
	}
	at.Size = size
	check := batchfile.NewChecker(f, size)
	check.ReadAheadTo = size
	defer check.Close()
	var n int64
	for n < readBytes && at.Byte < size && check.Err == nil {
		length, valid := batchAt(&check, *at)
		if !valid && n > 0 {
			break
		}
		if valid {
			n += length
		} else {
			at.Skipped += length
		}
		at.Byte += length
	}
	if check.Err != nil || n == 0 {
		return nil, check.Err
	}
	batches = make([]byte, n)
	return batches, logfile.ReadFull(f, batches, at.Byte-n)
}

// batchAt returns the size of the valid batch at a position, or how many bytes to skip. An invalid batch is skipped whole if its
// length is plausible, because a value in it can look like a batch.
func batchAt(check *batchfile.Checker, at private.TailPosition) (length int64, valid bool) {
	header := func(pos int64) (record.Entry, batchfile.Location, bool) {
		h, b, fault := check.Header(pos)
		delta := int64(b.First) - at.Segment
		return h, b, fault == nil && h.Magic() == 2 && delta >= 0 && delta <= math.MaxInt32
	}
	h, b, plausible := header(at.Byte)
	if !plausible {
		return 1, false
	}
	if check.CheckCRC(h, b) == nil {
		return b.Size, true
	}
	if end := at.Byte + b.Size; end < at.Size {
		if _, _, plausible := header(end); !plausible {
			return 1, false
		}
	}
	return b.Size, false
}
