package storage

import (
	"errors"
	"slices"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// swap replaces consecutive closed segments by sealed outputs, given in ascending order. A reader that holds an old
// segment reads it to its end; later reads find the new list.
//
// A crash leaves either all old segments, or a state that OpenLog completes to all new ones. Each step is durable
// before the next one begins; within a step, renames may reach the disk in any order:
//
//	1  the outputs are renamed from .cleaned to .swap, last one first; until then, OpenLog discards them
//	2  the inputs' .txnindex files are renamed to .deleted
//	3  the inputs' other files are renamed to .deleted; until then, OpenLog removes those that a .swap covers
//	4  the outputs get their final names, first one first
//
// OpenLog ignores a .swap that lies beyond a .cleaned, which explains the order of step 1. It removes the segments
// between the first and the last remaining .swap, which explains the order of step 4: no final name may lie between two
// .swap files. An output may be partly renamed; an index whose .swap is gone then belongs to the output. An output need
// not have a .txnindex, so that rule cannot identify one. The inputs' .txnindex files therefore go first, and any that
// is left once the input's .log is gone belongs to the output. See belongsToSwap.
//
// Trailing inputs of which nothing was kept lie beyond the offsets of every .swap. They are deleted one by one, oldest
// first. A crash can then bring back only the newest of them, so no record returns without the record that superseded
// it.
func (l *Log) swap(inputs []*Segment, outputs []*CleanedSegment, truncations uint64) error {
	// Without this a crash could keep one output file as .swap and lose the name of another, such as its .txnindex.
	if err := l.dir.Sync(); err != nil {
		return err
	}
	l.lockFiles()
	defer l.unlockFiles()
	if err := l.usable(); err != nil {
		return errors.Join(ErrCleaningAborted, err)
	}
	segs := l.list()
	at := slices.Index(segs, inputs[0])
	switch {
	case at < 0 || at+len(inputs) >= len(segs) || !slices.Equal(segs[at:at+len(inputs)], inputs):
		return abortf("segments were deleted meanwhile")
	case l.truncations.Load() != truncations:
		return abortf("the log was truncated meanwhile")
	}
	if s := inputs[0]; s.Damaged() && len(outputs) > 0 && outputs[0].s.Size() > s.Size() { // its file lacked batches, and nobody knew
		l.noteDamage(s, logfile.Skipped, errAwaitsRepair)
	}
	if err := l.replaceSegments(inputs, func() error { return l.swapFiles(at, inputs, outputs) }); err != nil {
		return err
	}
	return l.diskError(l.saveTxnChecksums())
}

// swapFiles does the steps of swap. at is the position of the first input. The files are locked, and appends go on during each step.
func (l *Log) swapFiles(at int, inputs []*Segment, outputs []*CleanedSegment) error {
	if err := l.listAsReplacing(inputs); err != nil {
		return err
	}
	if err := l.unlocked(func() error { return l.commitSwap(outputs) }); err != nil {
		return err
	}
	snapshots := l.publishSwap(at, inputs, outputs)
	if err := l.unlocked(func() error { return l.finishSwap(inputs, outputs, snapshots) }); err != nil {
		return l.fail(err)
	}
	for _, o := range outputs {
		o.s.unloadAborted()
	}
	return nil
}

// commitSwap does step 1 of swap. filesMu is held.
func (l *Log) commitSwap(outputs []*CleanedSegment) error {
	for _, o := range slices.Backward(outputs) {
		if err := o.rename(logfile.CleanedSuffix, logfile.SwapSuffix); err != nil {
			if failed := removeSwapFiles(l.dir, outputs); failed != nil {
				return l.fail(errors.Join(err, failed))
			}
			return err
		}
		// From here on a restart may complete the swap, so an error leaves the directory in an unknown state.
		if err := l.dir.Sync(); err != nil {
			return l.fail(err)
		}
	}
	return nil
}

// publishSwap puts the outputs in the log's list. They are read through their open files until they have their final names.
// It returns the offsets of the inputs' producer snapshots that no output needs. mu is held.
func (l *Log) publishSwap(at int, inputs []*Segment, outputs []*CleanedSegment) (snapshots []Offset) {
	segs := l.list()
	list := slices.Concat(segs[:at], make([]*Segment, len(outputs)), segs[at+len(inputs):])
	for i, o := range outputs {
		list[at+i], o.published = o.s, true
		o.s.replacing.Store(true) // until ListSegments
		if len(o.txns) > 0 {
			l.anyAborted.Store(true)
		}
	}
	l.segments.Store(list)
	l.rewrites.Add(1) // keeps I27
	for _, s := range inputs {
		stays := slices.ContainsFunc(outputs, func(o *CleanedSegment) bool { return o.s.base == s.base })
		if !stays && l.producers.ForgetSnapshot(s.base) {
			snapshots = append(snapshots, s.base)
		}
	}
	return snapshots
}

// finishSwap does steps 2 to 4 of swap. filesMu is held.
func (l *Log) finishSwap(inputs []*Segment, outputs []*CleanedSegment, snapshots []Offset) error {
	l.shared.indexMu.Lock() // no index of an input may be loaded or rebuilt by name during the renames
	for _, s := range inputs {
		s.retire()
	}
	l.shared.indexMu.Unlock()
	names, err := l.renameReplaced(inputs, outputs[len(outputs)-1].next, snapshots)
	if err == nil {
		err = l.dir.Sync()
	}
	for _, o := range outputs {
		if err == nil {
			err = o.rename(logfile.SwapSuffix, "")
		}
		if err == nil {
			err = l.dir.Sync()
		}
	}
	for _, o := range outputs {
		o.builder.Close()
		o.s.Release()
	}
	if err == nil {
		l.deleteLater(names)
	}
	return err
}

// renameReplaced renames the inputs' files and the producer snapshots to .deleted. After a crash, OpenLog removes the inputs below the
// offset covered. filesMu is held.
func (l *Log) renameReplaced(inputs []*Segment, covered Offset, snapshots []Offset) ([]string, error) {
	files := deletedFiles{dir: l.dir}
	for _, s := range inputs {
		files.rename(s.name(logfile.TxnIndexSuffix))
	}
	if len(files.names) > 0 && files.err == nil {
		files.err = l.dir.Sync()
	}
	if files.err != nil {
		return files.names, files.err
	}
	for _, s := range inputs {
		for _, suffix := range logfile.SegmentSuffixes[:3] {
			files.rename(s.name(suffix))
		}
		if slices.Contains(snapshots, s.base) {
			files.rename(logfile.Name(s.base, logfile.SnapshotSuffix))
		}
		if s.base >= covered && files.err == nil {
			files.err = l.dir.Sync()
		}
		if files.err != nil {
			return files.names, files.err
		}
	}
	return files.names, nil
}
