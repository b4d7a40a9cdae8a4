package storage

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// The first leader epoch begins no later than the first record. So leader-epoch-checkpoint is a second witness of where a log begins, for
// the case that the list of segments is lost together with the first ones (I35).

// saveFirstEpoch must succeed before the first segment changes to a later one. If the disk is full, it removes the checkpoint, because
// retention must go on. A start then reads the epochs from the batches. mu is held. keeps I35
func (l *Log) saveFirstEpoch() error {
	err := l.epochs.save(l.StartOffset() + 1)
	if !vfs.Exhausted(err) {
		return err
	}
	if l.Tiered() { // it needs the epochs of its remote segments
		return nil
	}
	if err := l.dir.Remove(logfile.LeaderEpochs); err != nil {
		return err
	}
	return l.dir.Sync()
}

// batchOffsetsMax is more than the offsets of any usual batch.
const batchOffsetsMax = 1 << 20

// listLostBeginning adds a missing segment to the inventory, if the log began before its first file. keeps I35
func (op *loader) listLostBeginning() error {
	inv := &op.files.Inventory
	if !op.maintained || op.config.Load().Tiered || len(inv.Segments) == 0 {
		return nil
	}
	first := inv.Segments[0]
	if first.Listed != nil || first.Base <= op.storedStart {
		return nil
	}
	err := op.epochs.load()
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.As(err, new(*checkpoint.Error)) {
		return err
	}
	epochs := op.epochs.list()
	if err != nil || len(epochs) == 0 || epochs[0].StartOffset >= first.Base {
		return nil
	}
	base := op.lostBase(epochs[0].StartOffset)
	op.event(EventRecover, base, "the segments before %s are missing, although no list of segments says so",
		logfile.Name(first.Base, logfile.LogSuffix))
	lost := &logfile.ListedSegment{Base: base, End: first.Base, Size: 1} // any zeros make a read fail
	inv.Segments = slices.Insert(inv.Segments, 0, logfile.SegmentFile{Base: base, Missing: true, Listed: lost})
	return nil
}

// lostBase returns the base offset for a segment that stands in for the lost first ones. It errs on the low side, because the other
// replicas take over a higher log start offset if this one leads. Decision 0058 has the cases in which it is too high.
//
// The first epoch shows where retention has put the start. In a compacted log it may begin later than the start: a replica that has copied
// the log, or has read the epochs from the batches, knows nothing of the offsets that compaction had removed before. So the start of
// a compacted log is always stored.
func (op *loader) lostBase(firstEpochStart Offset) Offset {
	if firstEpochStart > op.storedStart && !op.config.Load().Compact {
		return firstEpochStart
	}
	return max(op.storedStart-batchOffsetsMax, 0) // DeleteRecords may have put the start inside a batch, which the segment needs room for
}
