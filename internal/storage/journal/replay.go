package journal

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// replayBytes is about how much Replay passes on at once.
const replayBytes = 1 << 20

// A scannedLog holds the entries that a scan has read for one log.
type scannedLog struct {
	entries []location // in the order of their appends
	// damages is how many damages preceded the last entry.
	damages int
}

// A location is an entry in a file.
type location struct {
	file      *file
	token     Token
	from, end Offset
	pos, size int32 // of the batches
}

func (d *scannedLog) add(f *file, pos int64, e entry, damages int) {
	d.entries = append(d.entries, location{f, e.token, e.from, e.end, int32(pos), int32(len(e.batches))})
	d.damages = damages
}

// load reads the files of the last run, and gives each log that has entries a stream without an owner.
func (j *Journal) load() error {
	names, err := j.o.FS.ReadDir(j.o.Dir)
	if err != nil {
		return err
	}
	var parked []fileID
	var scan scanner
	scan.each = func(f *file, pos int64, e entry) {
		s := j.streamOfLastRun(e.partition)
		f.waiting[s] = 0
		s.found.add(f, pos, e, scan.damages)
	}
	for _, e := range names { // sorted, so the oldest comes first
		kind, id, err := parseName(e.Name())
		if err != nil {
			return err
		}
		if kind == parkedFile {
			parked = append(parked, id)
		}
		if kind == spareFile {
			j.obsolete = append(j.obsolete, path.Join(j.o.Dir, e.Name()))
		}
		if kind != groupsFile {
			continue
		}
		f := &file{id: id, path: path.Join(j.o.Dir, e.Name()), waiting: map[*Stream]serial{}, began: time.Now()}
		if f.File, err = j.o.FS.OpenFile(f.path, os.O_RDWR, 0); err != nil {
			return err
		}
		j.sealed = append(j.sealed, f)
		j.sequence = id.sequence
		if err := scan.scan(f); err != nil {
			return err
		}
	}
	j.number, j.damage, j.damages = scan.number, scan.damage, scan.damages
	j.inDoubt = scan.inDoubt
	for _, id := range parked {
		j.sequence = max(j.sequence, id.sequence)
		if err := j.loadParked(id); err != nil {
			return err
		}
	}
	j.recovered = len(j.sealed) == 0 && len(j.obsolete) == 0 && len(parked) == 0
	if len(j.sealed) == 0 {
		return nil
	}
	// The last group may be in the page cache only. If it vanished after the next group was written, the gap would look like damage.
	return vfs.SyncData(j.sealed[len(j.sealed)-1].File)
}

// streamOfLastRun returns the stream that holds a log's entries until the log is open.
func (j *Journal) streamOfLastRun(tp TopicPartition) *Stream {
	if j.streams[tp] == nil {
		j.streams[tp] = &Stream{j: j, partition: tp, state: streamStuck, found: &scannedLog{}}
	}
	return j.streams[tp]
}

// Damage describes the first damage that Open found, or is nil. A torn last group does not count as damage.
func (j *Journal) Damage() error { return j.damage }

// HasFiles reports whether the directory has any file of the journal.
func (j *Journal) HasFiles() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.current != nil || len(j.sealed) > 0 || len(j.obsolete) > 0 || len(j.streams) > 0
}

// InDoubt reports whether Open has left out a last group that may have been fsynced. It may have had entries of any log.
func (j *Journal) InDoubt() bool { return j.inDoubt }

// Concerns reports whether the journal may have entries of a log, which must then call Replay when it opens.
func (j *Journal) Concerns(tp TopicPartition) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	damageMayHideEntries := j.damages > 0 && !j.recovered
	return j.streams[tp] != nil || damageMayHideEntries
}

// A Target is the log that Replay appends to.
type Target struct {
	End func() Offset
	// Append gets consecutive batches that reach beyond End. The first ones may lie below it.
	Append func(batches []byte) error
}

// Replay appends the entries under token that continue a log. It leaves out those after a hole: nobody was told that they are
// durable, unless the journal is damaged. token is zero if the log has no mark. loss is nil unless the log may lack records that were
// acknowledged. The entries stay until Forget. keeps J9
func (j *Journal) Replay(tp TopicPartition, token Token, to Target) (loss, err error) {
	j.sealEntriesOf(tp)
	j.releasing.RLock()
	defer j.releasing.RUnlock()
	r := replay{token: token, to: to, end: to.End()}
	j.mu.Lock()
	s := cmp.Or(j.streams[tp], &Stream{found: &scannedLog{}})
	d, parked, files := s.found, s.parked, slices.Clone(j.sealed)
	j.mu.Unlock()
	for _, id := range parked {
		f, err := j.openParked(id)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(r.scanAndApply(tp, f), f.Close()); err != nil {
			return nil, err
		}
	}
	if d != nil {
		err = r.apply(d, j.damages, j.damage)
	} else {
		err = r.scanAndApply(tp, files...)
	}
	return r.loss, err
}

// sealEntriesOf seals the current file if it has entries of a log that has failed in this run, so that they can be read.
func (j *Journal) sealEntriesOf(tp TopicPartition) {
	j.mu.Lock()
	s, last := j.streams[tp], serial(0)
	if s != nil {
		s.state, last = streamStuck, s.last
	}
	j.mu.Unlock()
	if last == 0 {
		return
	}
	s.Sync()
	j.turn <- struct{}{}
	defer func() { <-j.turn }()
	if j.current != nil && j.current.first <= last {
		j.sealEarly()
	}
}

// A replay applies the entries of one log, in order.
type replay struct {
	token Token
	to    Target
	end   Offset // of the log, with the batches that were read
	loss  error
}

var errDamaged = errors.New("the journal was damaged while the log was not open")

// scanAndApply applies the entries that consecutive files have of a log.
func (r *replay) scanAndApply(tp TopicPartition, files ...*file) error {
	var d scannedLog
	var scan scanner
	scan.each = func(f *file, pos int64, e entry) {
		if e.partition == tp {
			d.add(f, pos, e, scan.damages)
		}
	}
	for _, f := range files {
		if err := scan.scan(f); err != nil {
			return err
		}
	}
	return r.apply(&d, scan.damages, scan.damage)
}

// apply appends the entries that continue the log, and sets r.loss if records may be missing. The scan that read the entries found that
// many damages, and damage is the first.
func (r *replay) apply(d *scannedLog, damages int, damage error) error {
	if r.token == 0 {
		r.noteUnclaimed(d)
		return nil
	}
	var batches []byte
	continuesLog := false
	for _, e := range d.entries {
		if e.token == damageToken {
			r.loss = errDamaged
		}
		continuesLog = e.token == r.token && e.from <= r.end
		alreadyInLog := e.end <= r.end
		if !continuesLog || alreadyInLog {
			continue
		}
		n := len(batches)
		batches = slices.Grow(batches, int(e.size))[:n+int(e.size)]
		if err := logfile.ReadFull(e.file, batches[n:], int64(e.pos)); unreadable(err) {
			batches = batches[:n]
			r.loss = err
			continue
		} else if err != nil {
			return err
		}
		r.end = e.end
		if len(batches) >= replayBytes {
			if err := r.to.Append(batches); err != nil {
				return err
			}
			batches = batches[:0]
		}
	}
	// If the last entry lies after all damage and still continues the log, the damage destroyed none of this log's records.
	lastEntryAfterDamage := d.damages == damages
	provenComplete := continuesLog && lastEntryAfterDamage
	if damages > 0 && !provenComplete {
		r.loss = damage
	}
	if len(batches) == 0 {
		return nil
	}
	return r.to.Append(batches)
}

// noteUnclaimed reports a loss if the journal has records beyond the end of a log that has no mark. A log that withdraws its entries
// keeps a mark with another token. So another program has removed this mark, and may have changed the log too.
func (r *replay) noteUnclaimed(d *scannedLog) {
	if len(d.entries) == 0 {
		return
	}
	if last := d.entries[len(d.entries)-1]; last.end > r.end {
		r.loss = fmt.Errorf("the journal has offsets up to %d, but they were not restored because the partition's directory "+
			"lacks the file %s: it was deleted, or another broker has run here since the crash", last.end-1, last.token.Mark())
	}
}

// Recovered is called after all logs of the directory were tried. unopened are those that may open later: their entries are parked. It
// forgets the other entries that Open has read, and removes the files of the last run. After an error that is retried in the background.
func (j *Journal) Recovered(unopened []TopicPartition) error {
	j.mu.Lock()
	mayOpenLater := map[TopicPartition]bool{}
	for _, tp := range unopened {
		mayOpenLater[tp] = true
		// The log must learn of the damage when it opens, even if the damage destroyed all its entries.
		if j.damages > 0 && len(j.sealed) > 0 {
			j.sealed[0].waiting[j.streamOfLastRun(tp)] = 0
		}
	}
	for tp, s := range j.streams {
		onlyOfLastRun := s.last == 0 && s.state == streamStuck
		if onlyOfLastRun && !mayOpenLater[tp] {
			j.forget(s)
		}
	}
	j.mu.Unlock()
	err := j.Purge(Position{j: j})
	j.mu.Lock()
	defer j.mu.Unlock()
	j.recovered = true
	j.checkpoint()
	return err
}
