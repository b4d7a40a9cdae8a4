package storage

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// This file gathers the facts for logfile.Inventory.Plan, and carries the plan out.

// probeSegments completes the inventory. It reads the first header of each segment, and all headers of a closed one that is not listed.
func (op *loader) probeSegments() error {
	segs := op.files.Segments
	for i := 0; i < len(segs) && op.expected != nil; i++ {
		s, closed := &segs[i], i+1 < len(segs)
		if s.Listed != nil {
			s.KnownCRC = s.Listed.FirstCRC
		} else if !closed {
			s.KnownCRC = op.activeCRC(s)
		} else if !op.files.HasList && segs[len(segs)-1].Size > 0 { // the mark should name a later segment
			s.KnownCRC = op.active.mark.CRCOf(s.Base)
		}
		needsEnd := closed && s.Listed == nil
		s.Unsynced = op.hasRollMark(s.Base)
		if s.Missing || (!closed && s.KnownCRC == 0) {
			continue
		}
		err := op.probeFirstBatch(s)
		if err == nil && needsEnd && !s.Replacing && !s.Unsynced {
			s.End, err = op.endOfFile(logfile.Name(s.Base, logfile.LogSuffix), s.Base)
		}
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EIO) {
			s.Unreadable = err
		} else if err != nil {
			return err
		}
	}
	return nil
}

// activeCRC returns the CRC with which the partition mark lets the active segment begin, or 0 for any.
func (op *loader) activeCRC(s *logfile.SegmentFile) uint32 {
	if op.active.mark.ActiveBase == s.Base || op.active.mark.ActiveCRC == 0 || s.Size == 0 || !op.expected.Replicated {
		return op.active.mark.CRCOf(s.Base)
	}
	if op.clean && op.active.mark.ActiveBase < s.Base { // a clean shutdown left the segment empty, so no first batch is right
		return ^op.active.mark.ActiveCRC
	}
	op.RequestScrub() // only the other replicas can tell a foreign file from an outdated mark
	return 0
}

func (op *loader) probeFirstBatch(s *logfile.SegmentFile) error {
	f, err := op.dir.FS.OpenFile(op.dir.Path(logfile.Name(s.Base, logfile.LogSuffix)), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	s.FirstCRC, err = firstCRC(f, s.Size, s.KnownCRC)
	return errors.Join(err, f.Close())
}

// firstCRC returns the CRC of a file's first batch, or 0 if that is no valid batch of magic 2. If its header has the known CRC, the
// rest is not read.
func firstCRC(f vfs.File, size int64, known uint32) (uint32, error) {
	scan := batchfile.ScanHeaders(f, 0, size, record.HeaderSize)
	defer scan.Close()
	if !scan.Next() || scan.Header.Magic() != 2 {
		return 0, scan.Err
	}
	crc := scan.Header.Batch().CRC()
	if crc == known {
		return crc, nil
	}
	c := batchfile.NewChecker(f, size)
	defer c.Close()
	if h, b, fault := c.Header(0); fault != nil || c.CheckCRC(h, b) != nil {
		return 0, c.Err
	}
	return crc, nil
}

// applyPlan stores the verdicts, and gives each segment a file of at least its listed size. keeps I32
func (op *loader) applyPlan() error {
	if err := op.probeSegments(); err != nil {
		return err
	}
	inv := &op.files.Inventory
	if inv.ListFault != nil {
		op.event(EventRecover, -1, "the list of segments is not used: %v", inv.ListFault)
	}
	op.catalog.load(op.topicID, op.partition.Partition, inv, op.expected)
	op.plan = inv.Plan(op.expected)
	_, op.lostActive = inv.MissingActive()
	if !slices.ContainsFunc(op.plan, func(v logfile.SegmentPlan) bool { return v.Fill || v.Fault != nil }) {
		op.files.segments = slices.DeleteFunc(op.files.segments, func(s listedSegment) bool { return s.Missing }) // below the start
		return nil
	}
	if err := op.catalog.savePlan(op.dir, op.plan); err != nil { // first, because the zeros hide a fault from the next start
		return err
	}
	for _, v := range op.plan {
		if v.Fill {
			if err := fillWithZeros(op.dir, logfile.Name(v.Base, logfile.LogSuffix), v.Size); err != nil {
				return err
			}
		}
	}
	op.created = true
	return op.listDir()
}

// adoptVerdict gives a segment what the plan says of it.
func (op *loader) adoptVerdict(s *Segment) {
	i, found := slices.BinarySearchFunc(op.plan, s.base, func(v logfile.SegmentPlan, base Offset) int { return cmp.Compare(v.Base, base) })
	if !found {
		return
	}
	v := op.plan[i]
	s.firstCRC.Store(v.FirstCRC)
	if v.Listed {
		s.listed.Store(true)
		op.recoveryPoint = max(op.recoveryPoint, v.End) // the checkpoint may be older, or lost
	}
	if v.Fault != nil {
		op.noteDamage(s, v.Health, v.Fault)
	}
}
