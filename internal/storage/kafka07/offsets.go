package kafka07

import (
	"slices"
	"time"
)

const (
	// LatestTime and EarliestTime make OffsetsBefore return the log end offset and the first offset.
	LatestTime   = -1
	EarliestTime = -2
)

// OffsetsBefore returns up to n offsets at which a consumer can start, newest first. They are the base offsets of the
// segments that were last modified at or before ms, in Unix milliseconds. The log end offset counts as one more
// segment, modified now, unless the active segment is empty. With LatestTime the list begins at the log end offset.
// With EarliestTime it holds only the first offset.
func (l *Log) OffsetsBefore(ms int64, n int) ([]Offset, error) {
	if n <= 0 {
		return nil, nil
	}
	end := l.EndOffset() // loaded before the segments; see Log
	if ms == EarliestTime {
		return []Offset{l.FirstOffset()}, nil
	}
	infos, err := l.Segments()
	if err != nil {
		return nil, err
	}
	type candidate struct {
		offset Offset
		ms     int64
	}
	all := make([]candidate, 0, len(infos)+1)
	for _, s := range infos {
		if s.Base <= end {
			all = append(all, candidate{s.Base, s.Modified.UnixMilli()})
		}
	}
	if len(all) == 0 || all[len(all)-1].offset < end {
		all = append(all, candidate{end, time.Now().UnixMilli()})
	}
	slices.Reverse(all)
	if ms != LatestTime {
		i := slices.IndexFunc(all, func(a candidate) bool { return a.ms <= ms })
		if i < 0 {
			return nil, nil
		}
		all = all[i:]
	}
	offsets := make([]Offset, min(n, len(all)))
	for i := range offsets {
		offsets[i] = all[i].offset
	}
	return offsets, nil
}
