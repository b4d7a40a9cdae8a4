package journal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"slices"
)

// A log that has failed or cannot be opened cannot be flushed. Its entries are parked: they are copied to a file of their own, which stays
// until the log is replayed or deleted. So the journal's other files are released as usual (J3).

// park moves the entries of the logs that f still waits for to parked files. releasing is held.
func (j *Journal) park(f *file) error {
	stuck := map[TopicPartition]*Stream{}
	j.mu.Lock()
	for s := range f.waiting {
		stuck[s.partition] = s
	}
	j.mu.Unlock()
	if len(stuck) == 0 {
		return nil
	}
	if err := j.o.Usable(); err != nil {
		return err
	}
	entries := map[TopicPartition][]entry{}
	scan := scanner{each: func(_ *file, _ int64, e entry) {
		if stuck[e.partition] != nil {
			e.batches = slices.Clone(e.batches)
			entries[e.partition] = append(entries[e.partition], e)
		}
	}}
	if err := scan.scan(f); err != nil {
		return err
	}
	ofLastRun := f.first == 0
	damaged := scan.damages > 0 || (ofLastRun && j.damages > 0)
	for tp, s := range stuck {
		if damaged {
			entries[tp] = append(entries[tp], entry{partition: tp, token: damageToken})
		}
		id := fileID{f.id.sequence, rand.Uint64()}
		if err := j.writeParked(id, entries[tp]); err != nil {
			return fmt.Errorf("keeping the records of %s, whose log is not open: %w", tp, err)
		}
		j.mu.Lock()
		if s.state == streamForgotten {
			j.obsolete = append(j.obsolete, j.parkedPath(id))
		} else if len(entries[tp]) > 0 {
			s.parked = append(s.parked, id)
		}
		s.found = nil
		delete(f.waiting, s)
		j.mu.Unlock()
	}
	return nil
}

func (j *Journal) parkedPath(id fileID) string { return path.Join(j.o.Dir, id.parkedName()) }

// writeParked durably creates a parked file, unless there are no entries. It has the name of a spare file until it is complete.
func (j *Journal) writeParked(id fileID, entries []entry) error {
	if len(entries) == 0 {
		return nil
	}
	var content []byte
	for number := uint64(1); len(entries) > 0; number++ {
		group := entries[0].appendTo(make([]byte, groupHeaderBytes))
		for entries = entries[1:]; len(entries) > 0 && len(group)+entries[0].size() <= commitBytes; entries = entries[1:] {
			group = entries[0].appendTo(group)
		}
		content = append(content, sealGroup(group, id.salt, number)...)
	}
	temporary := path.Join(j.o.Dir, id.spareName())
	out, err := j.o.FS.OpenFile(temporary, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	if _, err = out.WriteAt(content, 0); err == nil {
		err = out.Sync()
	}
	if err = errors.Join(err, out.Close()); err == nil {
		err = j.o.FS.Rename(temporary, j.parkedPath(id))
	}
	if err == nil {
		err = j.o.FS.SyncDir(j.o.Dir)
	}
	if err != nil {
		j.mu.Lock()
		j.obsolete = append(j.obsolete, temporary, j.parkedPath(id))
		j.mu.Unlock()
	}
	return err
}

// openParked opens a parked file, which the caller closes.
func (j *Journal) openParked(id fileID) (f *file, err error) {
	f = &file{id: id, path: j.parkedPath(id), parked: true}
	f.File, err = j.o.FS.OpenFile(f.path, os.O_RDONLY, 0)
	return f, err
}

// loadParked gives a parked file of the last run to the stream of its log. If no entry is intact, any log may have lost records.
func (j *Journal) loadParked(id fileID) error {
	f, err := j.openParked(id)
	if err != nil {
		return err
	}
	var s *Stream
	scan := scanner{each: func(_ *file, _ int64, e entry) { s = j.streamOfLastRun(e.partition) }}
	if err := errors.Join(scan.scan(f), f.Close()); err != nil {
		return err
	}
	if s == nil {
		j.damage = errors.Join(j.damage, fmt.Errorf("%s has no intact entry", f.path))
		j.damages++
		j.obsolete = append(j.obsolete, f.path)
		return nil
	}
	s.parked = append(s.parked, id)
	return nil
}
