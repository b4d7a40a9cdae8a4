package logfile

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
)

// segmentListBytesMax bounds what is read of a SegmentList: more than two million segments.
const segmentListBytesMax = 64 << 20

// An Inventory compares the files in a partition's directory with those that should be there. The start of a node and the offline
// commands share it. It follows symbolic links, and reads no segment.
type Inventory struct {
	// Entries are the files of the directory, without the SegmentList.
	Entries []fs.DirEntry
	// Segments are those that exist or are listed, ascending.
	Segments []SegmentFile
	// List is the SegmentList, if HasList.
	List    List
	HasList bool
	// ListFault is set if the SegmentList is damaged, and was therefore ignored.
	ListFault error
}

// A SegmentFile is a .log file that exists, or should.
type SegmentFile struct {
	Base      Offset
	Missing   bool
	Size      int64
	Modified  int64          // ms
	Listed    *ListedSegment // nil if it is not listed
	Replacing bool           // it lies within an entry of that kind

	// A start fills these in before it calls Plan.
	Unsynced   bool // its roll was not finished
	Unreadable error
	FirstCRC   uint32 // 0 unless its first batch is valid
	KnownCRC   uint32 // what the list or the PartitionMark has for it, or 0
	End        Offset // of its last batch; only if it is not listed
}

// Fault says how the file differs from its entry in the list, or returns nil.
func (s SegmentFile) Fault() error {
	switch l := s.Listed; {
	case l == nil:
		return nil
	case s.Missing:
		return fmt.Errorf("the file is missing: it had %d bytes, with the offsets %d to %d", l.Size, l.Base, l.End-1)
	case s.Size != l.Size:
		return fmt.Errorf("the file has %d bytes, but it had %d, with the offsets %d to %d", s.Size, l.Size, l.Base, l.End-1)
	case l.Health != Sound:
		return fmt.Errorf("the file was found damaged, and is not repaired yet: it has the offsets %d to %d", l.Base, l.End-1)
	}
	return nil
}

// TakeInventory fails if a file cannot be examined, such as a segment that is a symbolic link to a disk that is not mounted.
func TakeInventory(d *Dir) (inv Inventory, err error) {
	if inv.Entries, err = d.FS.ReadDir(d.Name()); err != nil {
		return Inventory{}, err
	}
	for _, e := range inv.Entries {
		if base, suffix, ok := ParseName(e.Name()); ok && suffix == LogSuffix && !e.IsDir() {
			info, err := e.Info()
			if err != nil {
				return Inventory{}, err
			}
			inv.Segments = append(inv.Segments, SegmentFile{Base: base, Size: info.Size(), Modified: info.ModTime().UnixMilli()})
		}
	}
	at := slices.IndexFunc(inv.Entries, func(e fs.DirEntry) bool { return e.Name() == SegmentList })
	if at < 0 {
		return inv, nil
	}
	inv.Entries = slices.Delete(inv.Entries, at, at+1)
	content, err := ReadAtMost(d.FS, d.Path(SegmentList), segmentListBytesMax)
	if NeedsRebuild(err) { // a broken link
		inv.ListFault = err
		return inv, nil
	}
	if err != nil {
		return Inventory{}, err
	}
	inv.List, inv.ListFault = parseSegmentList(content)
	inv.HasList = inv.ListFault == nil
	inv.merge(inv.List.Segments)
	return inv, nil
}

// merge gives each segment its entry, and adds those that are missing.
func (inv *Inventory) merge(listed []ListedSegment) {
	existing := inv.Segments
	for i, l := range listed {
		at, found := slices.BinarySearchFunc(existing, l.Base, func(s SegmentFile, base Offset) int { return cmp.Compare(s.Base, base) })
		if l.Health == Replacing {
			for ; at < len(existing) && existing[at].Base < l.End; at++ {
				inv.Segments[at].Replacing = true
			}
		} else if found {
			inv.Segments[at].Listed = &listed[i]
		} else {
			inv.Segments = append(inv.Segments, SegmentFile{Base: l.Base, Missing: true, Listed: &listed[i]})
		}
	}
	slices.SortFunc(inv.Segments, func(a, b SegmentFile) int { return cmp.Compare(a.Base, b.Base) })
}

// MissingActive returns the base offset of the segment that should follow the last one, if that is a closed one.
func (inv *Inventory) MissingActive() (base Offset, missing bool) {
	if n := len(inv.Segments); n > 0 && inv.Segments[n-1].Listed != nil {
		return inv.Segments[n-1].Listed.End, true
	}
	return 0, false
}

// lacksSuccessor reports whether segment i is listed with an end at which no entry begins, and the next file begins later.
func (inv *Inventory) lacksSuccessor(i int) bool {
	listed := inv.Segments[i].Listed
	if listed == nil || i+1 == len(inv.Segments) || inv.Segments[i+1].Base <= listed.End {
		return false
	}
	return !slices.ContainsFunc(inv.List.Segments, func(l ListedSegment) bool { return l.Base == listed.End })
}

// A FileFault is what is wrong with a file.
type FileFault struct {
	Name string // without its directory
	Err  error
}

// Faults lists the segments that are missing or have changed.
func (inv *Inventory) Faults() (faults []FileFault) {
	for _, s := range inv.Segments {
		if err := s.Fault(); err != nil {
			faults = append(faults, FileFault{Name(s.Base, LogSuffix), err})
		}
	}
	if base, missing := inv.MissingActive(); missing {
		faults = append(faults, FileFault{Name(base, LogSuffix), fmt.Errorf("the file is missing: it had the offsets from %d on", base)})
	}
	return faults
}
