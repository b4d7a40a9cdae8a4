package journal

import (
	"os"
	"path"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// replayBytes is about how much Replay passes on at once.
const replayBytes = 1 << 20

// found is what a scan has read of one log.
type found struct {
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

func (d *found) add(f *file, pos int64, e entry, damages int) {
	d.entries = append(d.entries, location{f, e.token, e.from, e.end, int32(pos), int32(len(e.batches))})
	d.damages = damages
}

// load reads the files of the last run, and gives each log that has entries a stream without an owner.
func (j *Journal) load() error {
	names, err := j.o.FS.ReadDir(j.o.Dir)
	if err != nil {
		return err
	}
	var scan scanner
	scan.each = func(f *file, pos int64, e entry) {
		s := j.streams[e.partition]
		if s == nil {
			s = &Stream{j: j, partition: e.partition, found: &found{}}
			j.streams[e.partition] = s
		}
		f.streams[s] = true
		s.found.add(f, pos, e, scan.damages)
	}
	for _, e := range names { // sorted, so the oldest comes first
		if !strings.HasPrefix(e.Name(), prefix) {
			continue
		}
		id, ok := parseFileName(e.Name())
		spare := strings.HasPrefix(e.Name(), sparePrefix)
		if !ok && !spare {
			return &VersionError{e.Name()}
		}
		f := &file{id: id, path: path.Join(j.o.Dir, e.Name()), streams: map[*Stream]bool{}}
		if f.File, err = j.o.FS.OpenFile(f.path, os.O_RDWR, 0); err != nil {
			return err
		}
		j.files++
		j.tainted = true // a torn group may have bytes of any log
		if spare {
			j.spares = append(j.spares, f)
			continue
		}
		j.sealed, j.sequence = append(j.sealed, f), id.sequence
		if err := scan.scan(f); err != nil {
			return err
		}
	}
	j.number, j.damage, j.damages = scan.number, scan.damage, scan.damages
	if len(j.sealed) == 0 {
		return nil
	}
	return vfs.SyncData(j.sealed[len(j.sealed)-1].File) // if its last group vanished later, the next would look like damage
}

// Damage describes the first damage that Open found, or is nil. A torn last group is none.
func (j *Journal) Damage() error { return j.damage }

// Concerns reports whether the journal may have entries of a log, which must then call Replay when it opens.
func (j *Journal) Concerns(tp TopicPartition) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.streams[tp] != nil || j.damages > 0 && !j.recovered
}

// A Target is the log that Replay appends to.
type Target struct {
	End func() Offset
	// Append gets consecutive batches that reach beyond End. The first ones may lie below it.
	Append func(batches []byte) error
}

// Replay appends the entries under token that continue a log. It leaves out those after a hole: nobody was told that they are
// durable, unless the journal is damaged. whole is false if damage may have taken entries that the log needs.
// The entries stay until Forget.
func (j *Journal) Replay(tp TopicPartition, token Token, to Target) (whole bool, _ error) {
	d, damages, err := j.find(tp)
	if err != nil {
		return false, err
	}
	var batches []byte
	end, connected := to.End(), false
	for _, e := range d.entries {
		connected = e.token == token && e.from <= end
		if !connected || e.end <= end {
			continue
		}
		n := len(batches)
		batches = slices.Grow(batches, int(e.size))[:n+int(e.size)]
		if err := logfile.ReadFull(e.file, batches[n:], int64(e.pos)); err != nil {
			return false, err
		}
		if end = e.end; len(batches) >= replayBytes {
			if err := to.Append(batches); err != nil {
				return false, err
			}
			batches = batches[:0]
		}
	}
	if len(batches) > 0 {
		err = to.Append(batches)
	}
	return damages == 0 || connected && d.damages == damages, err
}

// find returns the entries of a log, and the number of damages in the files that were read for them.
func (j *Journal) find(tp TopicPartition) (_ *found, damages int, _ error) {
	j.mu.Lock()
	s := j.streams[tp]
	var d *found
	if s != nil {
		d = s.found
	}
	j.mu.Unlock()
	switch {
	case s == nil:
		return &found{}, j.damages, nil
	case d != nil:
		return d, j.damages, nil
	}
	return j.rescan(s)
}

// rescan reads the entries of a log that has failed in this run.
func (j *Journal) rescan(s *Stream) (_ *found, damages int, _ error) {
	j.checkpointing.Lock()
	defer j.checkpointing.Unlock()
	j.turn <- struct{}{}
	j.mu.Lock()
	inCurrent := j.current != nil && j.current.streams[s]
	j.mu.Unlock()
	if inCurrent {
		j.seal()
	}
	<-j.turn
	j.mu.Lock()
	s.owner.Flush = nil // from here on the files stay until Forget
	files := slices.Clone(j.sealed)
	j.mu.Unlock()
	var d found
	var scan scanner
	scan.each = func(f *file, pos int64, e entry) {
		if e.partition == s.partition {
			d.add(f, pos, e, scan.damages)
		}
	}
	for _, f := range files {
		if err := scan.scan(f); err != nil {
			return nil, 0, err
		}
	}
	return &d, scan.damages, nil
}

// Recovered is called after all logs of the directory were tried. It forgets the entries that Open has read, except those of the logs
// for which waits is true. If there is no such log, it removes the files of the last run.
func (j *Journal) Recovered(waits func(TopicPartition) bool) error {
	var unclaimed []TopicPartition
	j.mu.Lock()
	for tp, s := range j.streams {
		if s.found != nil {
			unclaimed = append(unclaimed, tp)
		}
	}
	j.recovered = true
	j.mu.Unlock()
	for _, tp := range slices.DeleteFunc(unclaimed, waits) {
		j.Forget(tp)
	}
	j.checkpointing.Lock()
	defer j.checkpointing.Unlock()
	return j.checkpoint()
}
