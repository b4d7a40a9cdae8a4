package kafka07

import (
	"errors"
	"fmt"
	"time"
)

// A Policy is a retention rule. It gets a log's segments, oldest first, and returns how many of the oldest to delete.
// The active segment is kept in any case.
type Policy func(segs []SegmentInfo) int

// OlderThan deletes segments that were last modified more than age ago.
func OlderThan(age time.Duration) Policy {
	return func(segs []SegmentInfo) int {
		now := time.Now()
		n := 0
		for n < len(segs) && now.Sub(segs[n].Modified) > age {
			n++
		}
		return n
	}
}

// Days is OlderThan in days.
func Days(n int) Policy { return OlderThan(time.Duration(n) * 24 * time.Hour) }

// KeepBytes deletes the oldest segments, as long as the log keeps at least the given number of bytes.
func KeepBytes(bytes int64) Policy {
	return func(segs []SegmentInfo) int {
		var total int64
		for _, s := range segs {
			total += s.Bytes
		}
		n := 0
		for n < len(segs) && total-segs[n].Bytes >= bytes {
			total -= segs[n].Bytes
			n++
		}
		return n
	}
}

// Any deletes the segments that at least one of the policies deletes. Without policies it deletes nothing.
func Any(policies ...Policy) Policy {
	return func(segs []SegmentInfo) int {
		n := 0
		for _, p := range policies {
			n = max(n, p(segs))
		}
		return n
	}
}

// Every deletes the segments that all of the policies delete. Without policies it deletes nothing.
func Every(policies ...Policy) Policy {
	return func(segs []SegmentInfo) int {
		if len(policies) == 0 {
			return 0
		}
		n := len(segs)
		for _, p := range policies {
			n = min(n, p(segs))
		}
		return n
	}
}

// DeleteSegments deletes the oldest segments that the policy selects, except the active one, and returns them. Reads
// and sends that are in progress continue from the deleted files. If removing a file fails, its segment still leaves
// the log, but may reappear at the next Open.
func (l *Log) DeleteSegments(p Policy) ([]SegmentInfo, error) {
	l.deleting.Lock()
	defer l.deleting.Unlock()
	infos, err := l.Segments()
	if err != nil {
		return nil, err
	}
	n := min(p(infos), len(infos)-1)
	if n <= 0 {
		return nil, nil
	}
	deleted, err := l.dropOldest(n)
	if err != nil {
		return nil, err
	}
	// Files are removed oldest first, so that those that survive a crash end at the log's first offset or before a gap.
	var errs []error
	for _, s := range deleted {
		s.desc.Retire()
		errs = append(errs, l.fs.Remove(s.path()))
	}
	errs = append(errs, l.fs.SyncDir(l.dir))
	if err := errors.Join(errs...); err != nil {
		return infos[:n], fmt.Errorf("%s: %w", l.partition, err)
	}
	return infos[:n], nil
}

// dropOldest removes the n oldest segments from the list.
func (l *Log) dropOldest(n int) ([]*segment, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkUsable(); err != nil {
		return nil, err
	}
	if !l.nameDurable {
		// If a crash lost the active file's name after the older files were removed, the next Open would reuse offsets
		// (I5).
		if err := l.fs.SyncDir(l.dir); err != nil {
			return nil, l.fail(err)
		}
		l.nameDurable = true
	}
	return l.segments.DropFirst(n), nil
}
