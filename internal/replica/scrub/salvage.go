package scrub

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
)

// A LostRange is the offsets [From, To) of a log, which no copy has as they were.
type LostRange struct {
	From, To storage.Offset
	Kind     LossKind
}

// A LossKind says what happened to the offsets of a LostRange.
type LossKind string

const (
	// LossChanged means that their bytes were changed.
	LossChanged LossKind = "changed"
	// LossMissing means that their bytes were gone or zero.
	LossMissing LossKind = "missing"
	// LossMixed means that they are now as another stage of compaction left them. That may lack a tombstone which this log needs,
	// or have a record whose tombstone this log has removed.
	LossMixed LossKind = "mixed"
	// LossUnproven means that their file may be an older one, or may lack a part.
	LossUnproven LossKind = "unproven"
)

// Salvage is Repair for damage that no single source can replace. It takes each batch from whichever source has it, or from the
// damaged bytes if it is still intact there. It fails unless every source has answered for the offsets that it leaves out. Before
// it changes the log, it calls lose for those of them that a source does not skip too; an error of lose ends it.
func Salvage(ctx context.Context, l *storage.Log, base storage.Offset, sources []Source, lose func(LostRange) error) error {
	return rewriteSegment(ctx, l, base, func(w *repairWriter, d CorruptRange) error {
		intact, err := findIntact(w.file, d)
		if err != nil {
			return err
		}
		m := merger{repairWriter: w, damage: d, intact: intact, sources: sources, lose: lose}
		for _, source := range sources {
			m.readers = append(m.readers, batchReader{fetch: source.Fetch})
		}
		before := w.out.Size()
		if err := m.run(); err != nil {
			return err
		}
		if m.usedSource && l.Config().Compact && w.out.Size()-before != d.Len {
			return m.acceptMixed()
		}
		return nil
	})
}

// A merger fills one CorruptRange.
type merger struct {
	*repairWriter
	damage  CorruptRange
	intact  intactBatches
	sources []Source
	readers []batchReader // of sources
	lose    func(LostRange) error

	usedSource bool // a source has supplied a batch, or shown a gap
}

func (m *merger) gapPermitted() bool {
	return m.damage.isGap() && m.damage.To <= m.l.Limits().CompactedTo
}

// acceptMixed reports a LossMixed, unless a source may be whole. keeps I9
func (m *merger) acceptMixed() error {
	if err := checkNoBetterCopy(m.ctx, m.l, m.damage.segment, m.sources); err != nil {
		return err
	}
	return m.lose(LostRange{max(m.damage.From, m.l.StartOffset()), m.damage.To, LossMixed})
}

// checkNoBetterCopy fails if a source may be whole up to the end of a segment. Such a replica catches up, and leads in
// this one's place.
func checkNoBetterCopy(ctx context.Context, l *storage.Log, segment *storage.Segment, sources []Source) error {
	view, err := l.View()
	if err != nil {
		return err
	}
	_, segmentEnd := view.Extent(segment)
	segmentEnd = max(segmentEnd, min(l.Limits().PurgedTo, l.EndOffset())) // a replica that ends earlier cannot catch up
	for _, source := range sources {
		if source.Remote {
			continue
		}
		err := readToEnd(ctx, source.Fetch, l.LocalStartOffset(), segmentEnd)
		if err == nil {
			err = readToEnd(ctx, source.Fetch, segmentEnd, l.EndOffset())
			if (err == nil || errors.Is(err, errLogEnds)) && l.LocalStartOffset() < segmentEnd {
				return fmt.Errorf("%s has a whole copy of these offsets, and leads once it has caught up", source.Name)
			}
		}
		if err != nil && !errors.Is(err, ErrLacks) {
			return fmt.Errorf("%s may have a whole copy: %w", source.Name, err)
		}
	}
	return nil
}

func (m *merger) run() error {
	for next := max(m.damage.From, m.l.StartOffset()); next < m.damage.To; {
		e, skips, err := m.batchAt(next)
		if err != nil {
			return err
		}
		switch {
		case e != nil:
			next, err = e.LastOffset()+1, m.add(e)
		case skips, m.gapPermitted(): // compaction or an earlier loss has removed the rest
			return nil
		default:
			next, err = m.giveUp(next)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// batchAt returns the batch to continue with at offset next. If a source skips that offset, it is the first that any copy has after
// it within the damage, or nil.
func (m *merger) batchAt(next storage.Offset) (first record.Entry, skips bool, _ error) {
	own, found := m.intact.from(next)
	if found && own.First <= next {
		e, err := m.readIntact(own)
		return e, false, err
	}
	var unanswered error
	for i := range m.sources {
		e, err := m.fetchFrom(i, &m.readers[i], next)
		switch {
		case errors.Is(err, ErrLacks):
		case err != nil:
			unanswered = errors.Join(unanswered, err)
		case e.BaseOffset() <= next:
			m.usedSource = true
			return e, false, nil
		default:
			m.usedSource, skips = true, true
			if e.BaseOffset() < m.damage.To && (first == nil || e.BaseOffset() < first.BaseOffset()) {
				first = e
			}
		}
	}
	// A permitted gap may stay if a source is silent, but not if one that is in sync shows that this log is wrong.
	if errors.Is(unanswered, errReplicaDiffers) || (unanswered != nil && !m.gapPermitted()) {
		return nil, false, unanswered
	}
	if skips && found && (first == nil || own.First < first.BaseOffset()) {
		e, err := m.readIntact(own)
		return e, true, err
	}
	return first, skips, nil
}

// fetchFrom returns the batch of source number i at an offset, if it can be one of this log.
func (m *merger) fetchFrom(i int, r *batchReader, offset storage.Offset) (record.Entry, error) {
	source := m.sources[i]
	e, err := r.at(m.ctx, offset)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", source.Name, err)
	}
	if e.BaseOffset() >= m.damage.To {
		return e, nil
	}
	switch err := m.checkFits(e, m.damage); {
	case err == nil:
		return e, nil
	case source.InSync:
		return nil, fmt.Errorf("%s: %w", source.Name, err)
	}
	return nil, ErrLacks // it has diverged
}

// giveUp reports the offsets from next on that no copy has, and returns where they end.
func (m *merger) giveUp(next storage.Offset) (storage.Offset, error) {
	if errors.Is(m.damage.Err, syscall.EIO) || m.intact.unreadable {
		return 0, errors.New("no other copy has the records, and the disk may still return them")
	}
	end := m.damage.To
	if own, found := m.intact.from(next); found {
		end = own.First
	}
	for i := range m.sources {
		// Probing every offset would take too long, so the damage of a source is taken to be one range.
		for lacks := next; lacks+1 < end; {
			probe := lacks + (end-lacks)/2
			e, err := m.fetchFrom(i, &batchReader{fetch: m.sources[i].Fetch}, probe)
			switch {
			case err == nil:
				end = max(min(e.BaseOffset(), probe), lacks+1)
			case errors.Is(err, ErrLacks):
				lacks = probe
			default:
				return 0, err
			}
		}
	}
	kind := LossChanged
	if m.intact.hasZeros || m.damage.isGap() {
		kind = LossMissing
	}
	if err := m.lose(LostRange{next, end, kind}); err != nil || end < m.l.EndOffset() {
		return end, err
	}
	// Consumers and followers reach the end of a log only by a batch, so one without records takes its last offset.
	last := record.Batch(record.AppendGap(nil, time.Now().UnixMilli()))
	last.SetBaseOffset(end - 1)
	last.SetLeaderEpoch(m.l.Epochs().At(end - 1))
	return end, m.add(record.Entry(last))
}

// readIntact returns a batch of the damaged bytes, with the header fields that the CRC does not cover set right.
func (m *merger) readIntact(b batchfile.Location) (record.Entry, error) {
	e := make(record.Entry, b.Size)
	if _, err := m.file.ReadAt(e, b.Pos); err != nil {
		return nil, err
	}
	if e.Magic() == 2 {
		e.Batch().SetBaseOffset(b.First)
		if m.l.CheckEpochOf(e) != nil {
			if err := m.confirmEpochAt(b.First); err != nil {
				return nil, err
			}
			e.Batch().SetLeaderEpoch(m.l.Epochs().At(b.Last))
		}
	}
	return e, nil
}

// confirmEpochAt fails if an in-sync source contradicts the leader epoch cache at an offset, or does not answer.
// The cache can be wrong, because it may have been rebuilt from damaged segments. keeps I12
func (m *merger) confirmEpochAt(offset storage.Offset) error {
	for i, source := range m.sources {
		if !source.InSync {
			continue
		}
		if _, err := m.fetchFrom(i, &m.readers[i], offset); err != nil && !errors.Is(err, ErrLacks) {
			return err
		}
	}
	return nil
}

// intactBatches are the batches with a valid CRC in a CorruptRange.
type intactBatches struct {
	batches    []batchfile.Location // ascending
	hasZeros   bool                 // the range ends in zeros, as a file that was missing or short does
	unreadable bool                 // a part of it could not be read
}

func (x intactBatches) from(offset storage.Offset) (batchfile.Location, bool) {
	i, _ := slices.BinarySearchFunc(x.batches, offset, func(b batchfile.Location, o storage.Offset) int { return int(b.Last - o) })
	if i == len(x.batches) {
		return batchfile.Location{}, false
	}
	return x.batches[i], true
}

// findIntact searches the bytes of d. A record's value may look like a batch, so a batch counts only if it continues the batch before
// it, or if the headers from it on lead to the end of d or to zeros.
func findIntact(f storage.SegmentReader, d CorruptRange) (x intactBatches, _ error) {
	const magicAt = 16
	end := d.Pos + d.Len
	c := batchfile.NewChecker(f, end)
	defer c.Close()
	if x.batches = renumber(&c, d); x.batches != nil {
		return x, nil
	}
	next, expected := d.From, d.Pos
	for pos := d.Pos; pos+record.MinEntry <= end && c.Err == nil; {
		h, b, fault := c.Header(pos)
		skipsBytesOnly := pos > expected && b.First == next // the bytes before it had offsets too, so its base offset was overwritten
		inOrder := fault == nil && b.First >= next && b.Last < d.To && !skipsBytesOnly
		if inOrder && c.CheckCRC(h, b) == nil && ((pos == expected && b.First == next) || leadsOn(&c, b, end)) {
			x.batches = append(x.batches, b)
			pos, next, expected = pos+b.Size, b.Last+1, pos+b.Size
			continue
		}
		from := pos + 1 + magicAt
		piece, err := c.Read(from, min(end-from, batchfile.LocateChunk))
		x.unreadable = x.unreadable || errors.Is(err, syscall.EIO)
		if at := bytes.IndexByte(piece, 2); at >= 0 {
			pos += 1 + int64(at)
		} else {
			pos += batchfile.LocateChunk
		}
	}
	if n := min(d.Len, record.HeaderSize); n > 0 {
		last, err := c.Read(end-n, n)
		x.hasZeros = err == nil && allZero(last)
	}
	return x, c.Err
}

// renumber returns the batches of d with consecutive offsets, if their CRCs are valid and they have as many offsets as d.
// Then only a base offset or a leader epoch is wrong.
func renumber(c *batchfile.Checker, d CorruptRange) (batches []batchfile.Location) {
	next := d.From
	for pos := d.Pos; pos < d.Pos+d.Len; {
		h, b, fault := c.Header(pos)
		if fault != nil || h.Magic() != 2 || c.CheckCRC(h, b) != nil {
			return nil
		}
		b.First, b.Last = next, next+b.Last-b.First
		batches = append(batches, b)
		pos, next = pos+b.Size, b.Last+1
	}
	if next != d.To {
		return nil
	}
	return batches
}

// leadsOn reports whether the headers after b continue in order up to end, or into a batch that damage has cut.
func leadsOn(c *batchfile.Checker, b batchfile.Location, end int64) bool {
	for followers := 0; b.Pos+b.Size < end; followers++ {
		_, next, fault := c.Header(b.Pos + b.Size)
		if fault != nil {
			rest, err := c.Read(b.Pos+b.Size, min(end-b.Pos-b.Size, record.MinEntry))
			return followers > 0 && err == nil && allZero(rest)
		}
		if next.First <= b.Last {
			return false
		}
		b = next
	}
	return true
}

func allZero(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }
