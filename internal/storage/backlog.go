package storage

// A Backlog is what a log has between a reader's offset and its limit.
type Backlog struct {
	// Bytes is what a read without a size limit would return, before any filter.
	Bytes int64
	// FirstBatch is the size of the first batch of those bytes.
	FirstBatch int64
	// Older means that the limit lies in a later segment. A read ends with its segment, so no append adds to Bytes.
	Older bool
}

// A BacklogMeter measures the Backlog of a reader that waits. It reads no records, and remembers the positions that it has
// looked up, so a measurement after an append seldom touches the file. It keeps no file open. The zero value is ready for use.
type BacklogMeter struct {
	segment     *Segment
	truncations uint64
	from, to    knownPosition // in segment
}

// A knownPosition is that of the first batch that ends at or after an offset.
type knownPosition struct {
	known     bool
	offset    Offset
	pos, size int64
}

// Measure returns the backlog from offset to limit. Records that only remote storage has count as an Older backlog without bytes.
// Its errors are those of Log.Read, but it does not look for damage.
func (m *BacklogMeter) Measure(l *Log, offset, limit Offset) (b Backlog, err error) {
	err = l.WithSegments(func(segs []*Segment) error {
		b, err = m.measure(l, segs, offset, limit)
		return err
	})
	return b, err
}

func (m *BacklogMeter) measure(l *Log, segs []*Segment, offset, limit Offset) (Backlog, error) {
	truncations, start, end := l.truncations.Load(), l.StartOffset(), l.EndOffset()
	switch {
	case offset < start || offset > end:
		return Backlog{}, &OutOfRangeError{l.partition, offset, start, end}
	case offset >= limit:
		return Backlog{}, nil
	case offset < segs[0].base && l.Tiered():
		return Backlog{Older: true}, nil
	}
	for i := SegmentAt(segs, offset); i < len(segs) && segs[i].base < limit; i++ {
		s := segs[i]
		if m.segment != s || m.truncations != truncations {
			*m = BacklogMeter{segment: s, truncations: truncations}
		}
		size := s.size.Load()
		from, err := m.from.find(s, offset, size)
		if err != nil {
			return Backlog{}, err
		}
		if from >= size { // compaction has left a gap
			continue
		}
		if next := nextBase(segs, i); next >= 0 && next <= limit {
			return Backlog{Bytes: size - from, FirstBatch: m.from.size, Older: true}, nil
		}
		to := size
		if limit < l.EndOffset() { // loaded after the size, as in readSegment
			to, err = m.to.find(s, limit, size)
		}
		if err != nil || to <= from {
			return Backlog{}, err
		}
		return Backlog{Bytes: to - from, FirstBatch: m.from.size}, nil
	}
	return Backlog{}, nil
}

// find returns the position for an offset, or size if the segment has no such batch yet.
func (p *knownPosition) find(s *Segment, offset Offset, size int64) (int64, error) {
	if p.known && p.offset == offset {
		return p.pos, nil
	}
	f, err := s.Acquire()
	if err != nil {
		return 0, err
	}
	defer s.Release()
	b, found, err := s.locate(f, offset, size)
	if err != nil || !found {
		return size, err
	}
	*p = knownPosition{known: true, offset: offset, pos: b.Pos, size: b.Size}
	return b.Pos, nil
}
