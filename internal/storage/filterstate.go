package storage

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// filterMarkName holds the fingerprint of the BatchFilter whose records the log's segments do not have, and then a line for each of
// those segments: see segmentLine. 0.6.0 wrote no such lines.
// It is empty if the log has only copied empty batches from another; see markEmptyBatches.
const filterMarkName = ".quire-erased"

// A filterState knows which BatchFilter has been applied to the files of a log.
type filterState struct {
	dir      *logfile.Dir
	mu       lock.Mutex                  // held while the mark changes
	mark     atomic.Pointer[filterMark]  // nil without the file filterMarkName
	begun    atomic.Pointer[filterStart] // of the latest filter; nil if it is not known
	emptyRun atomic.Pointer[emptyRun]    // the last one that ReadRecords found
}

// A filterMark is the content of filterMarkName. It is immutable.
type filterMark struct {
	fingerprint string
	lines       string
	// unchanged is nil, unless the log was opened with a segment that lines lacks. It then has the other segments.
	unchanged map[*Segment]bool
}

// asWhiteSpace hides binary numbers from 0.6.0, which trims the mark. Any other text would make it scan the log before it serves.
var asWhiteSpace = strings.NewReplacer("0", " ", "1", "\t", ",", "\r")

// segmentLine has a segment's base offset, end offset and size. A copy that still has an erased record differs in one of them.
func segmentLine(v View, s *Segment) string {
	size, end := v.Extent(s)
	return asWhiteSpace.Replace(fmt.Sprintf("%b,%b,%b\n", s.base, end, size))
}

// reachable returns the segments that have batches from before the filter's requests.
func reachable(v View, filter BatchFilter) (segs []*Segment) {
	for _, s := range v.Segments {
		if s.Size() > 0 && filter.Reaches(v.log.partition.Partition, v.log.Epochs().At(s.base), s.base) {
			segs = append(segs, s)
		}
	}
	return segs
}

// markFor returns the mark which says that no segment of v has a record that filter removes.
func markFor(v View, filter BatchFilter) filterMark {
	var lines strings.Builder
	for _, s := range reachable(v, filter) {
		lines.WriteString(segmentLine(v, s))
	}
	return filterMark{fingerprint: filter.Fingerprint(), lines: lines.String()}
}

// checkFilterMark makes the filter pending again for the segments that the mark does not name. keeps I25
func (op *loader) checkFilterMark(filter BatchFilter) error {
	v, err := op.View()
	if err != nil || op.filter.missed(filter) {
		return err
	}
	mark, named := *op.filter.mark.Load(), map[string]bool{}
	for line := range strings.Lines(mark.lines) {
		named[line] = true
	}
	segs := reachable(v, filter)
	mark.unchanged = map[*Segment]bool{}
	for _, s := range segs {
		if named[segmentLine(v, s)] {
			mark.unchanged[s] = true
		}
	}
	if len(mark.unchanged) < len(segs) || len(op.overlapping) > 0 {
		op.filter.mark.Store(&mark)
	}
	return nil
}

// refreshFilterMark names the segments that the log has written since the erasure, which spares the next start their scan. mu is held.
func (l *Log) refreshFilterMark() error {
	filter := l.config.Load().Filter
	if filter == nil || l.filter.pending(filter) {
		return nil
	}
	v, err := l.view()
	if mark := markFor(v, filter); err == nil && mark.lines != l.filter.mark.Load().lines {
		err = l.filter.store(mark)
	}
	if vfs.Exhausted(err) {
		return nil
	}
	return err
}

// A filterStart is where the journal was when a filter was set.
type filterStart struct {
	filter  BatchFilter
	journal journal.Position
}

// journaledBefore returns a position of j after which the log has added no record that filter removes.
func (f *filterState) journaledBefore(filter BatchFilter, j *journal.Journal, tp TopicPartition) journal.Position {
	begun := f.begun.Load()
	if begun != nil && begun.filter != nil && begun.filter.Fingerprint() == filter.Fingerprint() && begun.journal.In(j) {
		return begun.journal
	}
	return j.After(tp)
}

// load reads the mark, which must exist.
func (f *filterState) load() error {
	text, err := vfs.ReadFile(f.dir.FS, f.dir.Path(filterMarkName))
	fingerprint, lines, _ := strings.Cut(string(text), "\n")
	f.mark.Store(&filterMark{fingerprint: fingerprint, lines: lines})
	return err
}

// marked reports whether the log has a mark, even an empty one.
func (f *filterState) marked() bool { return f.mark.Load() != nil }

// pending reports whether the files may hold records that filter removes.
func (f *filterState) pending(filter BatchFilter) bool {
	if filter == nil {
		return false
	}
	mark := f.mark.Load()
	return !mark.isOf(filter) || mark.unchanged != nil
}

// missed reports whether the log has never finished applying filter.
func (f *filterState) missed(filter BatchFilter) bool {
	return filter != nil && !f.mark.Load().isOf(filter)
}

// isOf takes nil for a mark that does not exist.
func (m *filterMark) isOf(filter BatchFilter) bool {
	return m != nil && m.fingerprint == filter.Fingerprint()
}

// store durably writes the mark. ReadRecords needs it once the filter is gone.
func (f *filterState) store(mark filterMark) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.write(mark)
}

// write is store with f.mu held.
func (f *filterState) write(mark filterMark) error {
	var text []byte
	if mark.fingerprint != "" {
		text = []byte(mark.fingerprint + "\n" + mark.lines)
	}
	if err := f.dir.Write(filterMarkName, text, true); err != nil {
		return err
	}
	if err := f.dir.Sync(); err != nil {
		return err
	}
	f.mark.Store(&mark)
	return nil
}

// distrust makes every filter pending again.
func (f *filterState) distrust() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mark.Store(nil)
	f.begun.Store(nil)
	return f.dir.Remove(filterMarkName)
}
