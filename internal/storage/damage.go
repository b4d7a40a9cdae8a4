package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// All damage to a segment takes one form: bytes that are no valid batches. A file that is missing or too short is filled with zeros
// up to its former size, so that its offsets stay a part of the log, and a read of them fails (I32). The log remembers which segments
// are damaged until a Rewrite replaces them. Package scrub does that.

// EventCorrupt is the kind of the event for a segment that was found damaged.
const EventCorrupt EventKind = "corrupt"

var errAwaitsRepair = errors.New("the segment is damaged, and not repaired yet")

func (s *Segment) health() logfile.Health { return logfile.Health(s.damage.Load()) }

// Damaged reports whether some of the segment's bytes are known to be missing, unreadable or corrupt.
func (s *Segment) Damaged() bool { return s.health() != logfile.Sound }

// Unproven reports whether the segment is Damaged, and even its valid batches may be the wrong ones.
func (s *Segment) Unproven() bool { return s.health() == logfile.Unproven }

// Whole reports whether no segment is known to be damaged. Damage that nothing has read yet is not known.
func (l *Log) Whole() bool {
	if !l.shared.everDamaged.Load() {
		return true
	}
	return !slices.ContainsFunc(l.list(), (*Segment).Damaged) && !l.shared.rederiving.Load()
}

// noteDamage raises the health of a segment in memory. mu is held.
func (l *Log) noteDamage(s *Segment, health logfile.Health, cause error) {
	if !s.Damaged() {
		l.event(EventCorrupt, s.base, "%s: %v", s.FileName(), cause)
	}
	l.shared.everDamaged.Store(true)
	s.damage.Store(int32(max(s.health(), health)))
}

// markDamaged is noteDamage for a log that is in use. The files are locked.
func (l *Log) markDamaged(s *Segment, cause error) error {
	if s.Damaged() || s.Gone() {
		return nil
	}
	l.noteDamage(s, logfile.Damaged, cause)
	l.notifyChange()
	return l.saveCatalog()
}

// MarkDamaged records what a scrub has found.
func (l *Log) MarkDamaged(s *Segment, cause error) error {
	return l.WithLock(func(Locked) error { return l.markDamaged(s, cause) })
}

// MarkUnproven records that even the valid batches of a segment may be the wrong ones.
func (h Locked) MarkUnproven(s *Segment, cause error) error { return h.log.markUnproven(s, cause) }

func (l *Log) markUnproven(s *Segment, cause error) error {
	l.noteDamage(s, logfile.Unproven, cause)
	l.notifyChange()
	return l.saveCatalog()
}

var errOverwritten = errors.New("the file was overwritten while the node ran")

// checkIdentity returns errOverwritten if the file of s begins with another valid batch than it did, or is a copy from before a
// compaction or an erasure. Only a read of its batches finds a corrupt file.
func (l *Log) checkIdentity(s *Segment, f vfs.File) error {
	known := s.firstCRC.Load()
	if known == 0 {
		return nil
	}
	size, err := f.Size()
	if err != nil {
		return err
	}
	crc, err := firstCRC(f, size, known)
	switch {
	case err == nil && (l.predatesRewrite(s, size) || (crc != known && crc != 0)):
		return &CorruptError{l.partition, s.FileName(), 0, s.base - 1, errOverwritten}
	case s.Damaged(): // an unreadable first batch may be that damage, and the other batches are still served
		return nil
	case err == nil && size < s.Size() && s.listed.Load() && l.config.Load().Filter != nil: // it may be from before the erasure too
		return fmt.Errorf("%s: %w", s.FileName(), io.ErrUnexpectedEOF)
	}
	return err
}

// predatesRewrite reports whether a file of this size is a copy of s from before a compaction or an erasure.
func (l *Log) predatesRewrite(s *Segment, size int64) bool {
	rewrites := l.config.Load().Compact || WasFiltered(l)
	return rewrites && s.listed.Load() && size > s.Size() && s.firstCRC.Load() != 0 && !s.Damaged()
}

// CheckIdentity returns a *CorruptError if the file of a segment was overwritten. A rewrite or an upload would make it permanent.
func (h Locked) CheckIdentity(s *Segment) error { return h.log.identify(s) }

// expiryAwaitsRepair reports whether a segment stays because its timestamps may be those of other records. It does not once the
// partition's writes need its space, which a repair would need too. The files are locked. keeps I37
func (l *Log) expiryAwaitsRepair(s *Segment) bool {
	defer l.stopFor(forRepair)() // no append may come between the caller's choice and its deletion
	if l.identify(s) != nil && !s.Unproven() {
		l.RequestScrub() // it reports the error; a file that cannot be read must still expire
	}
	return s.Unproven() && !l.DiskFilling()
}

// identify is Locked.CheckIdentity. The files are locked.
func (l *Log) identify(s *Segment) error {
	if s.Unproven() {
		return &CorruptError{l.partition, s.FileName(), 0, s.base - 1, errAwaitsRepair}
	}
	if s.Gone() || s.Damaged() {
		return nil
	}
	f, err := s.Acquire()
	if err != nil {
		return err
	}
	defer s.Release()
	if err = l.checkIdentity(s, f); errors.Is(err, errOverwritten) {
		return cmp.Or(l.markUnproven(s, errOverwritten), err)
	}
	return err
}

// CheckFiles finds the segments whose files were removed or have changed their size while the log was open.
func (l *Log) CheckFiles() error {
	for _, s := range l.list() {
		if err := l.checkSize(s); err != nil {
			return err
		}
	}
	l.catalog.upgrade()
	return l.ListSegments()
}

// checkSize is CheckFiles for one segment.
func (l *Log) checkSize(s *Segment) error {
	if fault, err := l.checkFile(s); (fault == nil && err == nil) || l.metadata {
		return nil
	}
	// A deletion, a truncation or a swap looks the same until it has ended.
	return l.WithLock(func(Locked) error { return l.restoreSize(s) })
}

func (l *Log) checkFile(s *Segment) (fault, err error) {
	want := s.Size()
	info, err := l.dir.FS.Stat(l.dir.Path(s.FileName()))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errors.New("the file was removed while the node ran"), nil
	case err == nil && info.Size() < want:
		return fmt.Errorf("the file was shortened from %d to %d bytes while the node ran", want, info.Size()), nil
	case err == nil && l.predatesRewrite(s, info.Size()):
		return errOverwritten, nil
	}
	return nil, err
}

// restoreSize fills the file of s with zeros if it is missing or too short. A descriptor of a removed file still reads its
// bytes, and a repair copies them from there. The files are locked.
func (l *Log) restoreSize(s *Segment) error {
	if s.Gone() {
		return nil
	}
	fault, err := l.checkFile(s)
	if fault == nil {
		return l.diskError(err)
	}
	if fault == errOverwritten {
		return l.markUnproven(s, fault)
	}
	if _, err := l.dir.FS.Stat(l.Dir()); err != nil { // the directory or its volume is gone, which its owner handles
		return l.fail(err)
	}
	if err := l.markDamaged(s, fault); err != nil {
		return err
	}
	return l.diskError(fillWithZeros(l.dir, s.FileName(), s.Size()))
}

// fillWithZeros creates or lengthens a file. The zeros take no disk space.
func fillWithZeros(dir *logfile.Dir, name string, size int64) error {
	f, err := dir.FS.OpenFile(dir.Path(name), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		// O_EXCL refuses a broken link, whose target may be on a disk that is not mounted.
		f, err = dir.FS.OpenFile(dir.Path(name), logfile.CreateFlags|os.O_EXCL, 0o644)
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}

// setAsideOverlapping renames the unlisted files that begin among the batches of a listed segment, as one does that an operator has put
// back after a compaction. Such a file would hide the later batches of that segment, and a repair would drop them. keeps I32
func (op *loader) setAsideOverlapping() error {
	var listed logfile.SegmentFile
	renamed := false
	for _, s := range op.files.Segments {
		if s.Listed != nil {
			listed = s
		}
		if s.Listed != nil || listed.Listed == nil || listed.Fault() != nil || s.Base >= listed.Listed.End {
			continue
		}
		name, covering := logfile.Name(s.Base, logfile.LogSuffix), logfile.Name(listed.Base, logfile.LogSuffix)
		end, err := op.endOfFile(covering, listed.Base)
		if err != nil {
			return err
		}
		if end <= s.Base { // it fills a gap
			continue
		}
		if err := op.dir.FS.Rename(op.dir.Path(name), op.dir.Path(name+logfile.OverlappingSuffix)); err != nil {
			return err
		}
		op.event(EventRecover, s.Base, "%s is not used, because %s has the offsets up to %d: it is renamed to %s, which you may remove",
			name, covering, end-1, name+logfile.OverlappingSuffix)
		renamed = true
	}
	if !renamed {
		return nil
	}
	op.created = true
	return op.listDir()
}

// expireOverlapping removes the files that were set aside and begin below the log start offset. mu is held.
func (l *Log) expireOverlapping() error {
	for len(l.overlapping) > 0 && l.overlapping[0] < l.StartOffset() {
		if err := l.dir.Remove(logfile.Name(l.overlapping[0], logfile.LogSuffix+logfile.OverlappingSuffix)); err != nil {
			return l.diskError(err)
		}
		l.overlapping = l.overlapping[1:]
	}
	return nil
}
