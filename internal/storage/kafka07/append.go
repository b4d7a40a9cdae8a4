package kafka07

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"time"
)

// pooledBufferMax is the capacity above which an encode buffer is not returned to the pool.
const pooledBufferMax = 4 << 20

var encodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Append writes messages at the log's end in one write, and returns the offset of the first. It validates all of them
// before it writes any, and refuses one that is too large (*MessageTooLargeError) or has an invalid magic or codec.
// When it returns, the messages are in the page cache. I6 says when they reach the disk.
func (l *Log) Append(messages ...Message) (Offset, error) {
	total := 0
	for i, m := range messages {
		if len(m.Payload) > l.config.MessageBytesMax {
			return 0, &MessageTooLargeError{l.partition, i, len(m.Payload), l.config.MessageBytesMax}
		}
		if err := m.check(); err != nil {
			return 0, fmt.Errorf("%s: message %d: %w", l.partition, i, err)
		}
		total += m.size()
	}
	buf := encodeBuffers.Get().(*[]byte)
	set := (*buf)[:0]
	if cap(set) < total {
		set = make([]byte, 0, total)
	}
	for _, m := range messages {
		set = appendEntry(set, m)
	}
	first, err := l.appendValidated(set, len(messages))
	if cap(set) <= pooledBufferMax {
		*buf = set
		encodeBuffers.Put(buf)
	}
	return first, err
}

// An InvalidEntryError means that an append contained an invalid entry. Nothing of the append was written.
type InvalidEntryError struct {
	Partition TopicPartition
	Pos       int // the entry's position in the appended bytes
	Err       error
}

func (e *InvalidEntryError) Error() string {
	return fmt.Sprintf("%s: no valid entry at byte %d of an append: %v", e.Partition, e.Pos, e.Err)
}
func (e *InvalidEntryError) Unwrap() error { return e.Err }

// AppendEntries is Append for a message set that is already encoded, as a producer sends it.
func (l *Log) AppendEntries(set []byte) (Offset, error) {
	n, err := validateEntries(l.partition, l.config.MessageBytesMax, set)
	if err != nil {
		return 0, err
	}
	return l.appendValidated(set, n)
}

// validateEntries checks each entry of a message set, and returns their number. A payload may have at most bytesMax
// bytes.
func validateEntries(tp TopicPartition, bytesMax int, set []byte) (n int, err error) {
	for pos := 0; pos < len(set); n++ {
		e, err := FirstEntry(set[pos:])
		if err == nil {
			err = e.Check()
		}
		if err != nil {
			return 0, &InvalidEntryError{tp, pos, err}
		}
		if bytes := len(e.Payload()); bytes > bytesMax {
			return 0, &MessageTooLargeError{tp, n, bytes, bytesMax}
		}
		pos += len(e)
	}
	return n, nil
}

// errOffsetOverflow means that an append would take the log's end offset beyond the largest int64.
var errOffsetOverflow = errors.New("no offsets are left")

// appendValidated writes a message set of n valid entries, and flushes if FlushMessages requires it.
func (l *Log) appendValidated(set []byte, n int) (Offset, error) {
	first, flush, err := l.write(set, n)
	if err == nil && flush {
		err = l.Flush()
	}
	if err != nil {
		return 0, err
	}
	return first, nil
}

func (l *Log) write(set []byte, n int) (first Offset, flush bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkUsable(); err != nil {
		return 0, false, err
	}
	first = l.EndOffset()
	if n == 0 {
		return first, false, nil
	}
	if int64(first) > math.MaxInt64-int64(len(set)) {
		return 0, false, fmt.Errorf("%s: %w", l.partition, errOffsetOverflow)
	}
	s, err := l.rollIfFull()
	if err != nil {
		return 0, false, err
	}
	now, pos := time.Now(), s.size.Load()
	if _, err := l.active.WriteAt(set, pos); err != nil {
		return 0, false, l.undoWrite(pos, err)
	}
	s.index.addEntries(pos, set)
	s.size.Store(pos + int64(len(set)))
	l.end.Store(int64(first) + int64(len(set)))
	if l.appended == l.flushed {
		l.dirtySince = now
		l.queueFlush()
	}
	l.appended += int64(n)
	return first, l.config.FlushMessages > 0 && l.appended-l.flushed >= l.config.FlushMessages, nil
}

// rollIfFull returns the segment to append to. It rolls a new one if the active segment is full. mu is held.
func (l *Log) rollIfFull() (*segment, error) {
	segs := l.segments.Load()
	s := segs[len(segs)-1]
	if s.size.Load() < l.config.SegmentBytes {
		return s, nil
	}
	// The old file is made durable before the new one is created, so that a crash can tear only the newest file (I2).
	if err := l.active.Sync(); err != nil {
		return nil, l.fail(err)
	}
	if !l.nameDurable {
		if err := l.fs.SyncDir(l.dir); err != nil {
			return nil, l.fail(err)
		}
		l.nameDurable = true
	}
	l.flushed = l.appended
	if err := l.create(l.EndOffset()); err != nil {
		return nil, fmt.Errorf("%s: %w", l.partition, err)
	}
	s.release()
	segs = l.segments.Load()
	return segs[len(segs)-1], nil
}

// undoWrite truncates what a failed write left at pos. mu is held.
func (l *Log) undoWrite(pos int64, err error) error {
	// The truncation is fsynced at once. If a crash lost it, a later entry could end where one of the removed entries
	// begins, and recovery would accept those.
	if undoErr := errors.Join(l.active.Truncate(pos), l.active.Sync()); undoErr != nil {
		return l.fail(errors.Join(err, undoErr))
	}
	return fmt.Errorf("%s: %w", l.partition, err)
}
