package kafka07

import "fmt"

// A Cut reports bytes that Open truncated from the newest file, or ignored at the end of an older file.
type Cut struct {
	Partition TopicPartition
	File      string // the file's name, without its directory
	Pos       int64  // the position of the first such byte in File
	Offset    Offset // the offset of that byte in the log
	Bytes     int64
	Removed   bool  // true if the bytes were truncated; false if they stay in the file but are never read
	Reason    error // why no valid entry is there
}

func (c Cut) String() string {
	action := "left out"
	if c.Removed {
		action = "cut off"
	}
	return fmt.Sprintf("%s: %s: %d bytes from byte %d, offset %d, were %s: %v",
		c.Partition, c.File, c.Bytes, c.Pos, c.Offset, action, c.Reason)
}

// recover scans the newest file, and truncates it at the first invalid entry. Such an entry either ends beyond the
// file, because a block was never written, or has a wrong CRC, because a block holds garbage or zeros. Everything after
// it is truncated too, because those bytes may not belong to this log.
func (l *Log) recover(s *segment, report func(Cut)) error {
	size := s.size.Load()
	w := newWalker(l.active, 0, size)
	defer w.close()
	for !w.done() {
		h, invalid, err := w.check()
		if err != nil {
			return fmt.Errorf("%s: %s: %w", l.partition, s.name, err)
		}
		if invalid != nil {
			if err := l.active.Truncate(w.pos); err != nil {
				return err
			}
			// Open fsyncs this truncation before any append. If a crash lost it, a new entry could end where a
			// truncated one begins, and the next recovery would accept that.
			report(Cut{l.partition, s.name, w.pos, s.base + Offset(w.pos), size - w.pos, true, invalid})
			break
		}
		s.index.addEntry(w.pos, w.pos+h.size)
		w.pos += h.size
	}
	s.size.Store(w.pos)
	return nil
}
