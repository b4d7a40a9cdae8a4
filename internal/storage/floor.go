package storage

// A FloorRule gives the floor of each log of a topic. It is immutable and comparable.
type FloorRule interface {
	// FloorOf may be called while the log is locked. diskFilling means that the disk needs the space of the oldest segment.
	FloorOf(l *Log, diskFilling bool) Floor
}

// A Floor is what keeps a log's oldest segments from retention.ms and retention.bytes at one moment (I23).
type Floor interface {
	// Keeps reports whether a segment stays that ends at end, whose newest record has this age, and after which the log has so many
	// bytes. If only a limit of the floor lets it go, override names that.
	Keeps(end Offset, ageMs, bytesAfter int64) (keeps bool, override string)
	// Overridden describes what a deletion below end takes against the floor's will, or returns "".
	Overridden(end Offset, override string) string
}

// DiskFilling reports whether the partition's writes need the space of segments that a floor keeps on this log's disk.
func (l *Log) DiskFilling() bool { return l.retention.needsSpace(l.placement.Load()) }

func (r *retention) needsSpace(dir *LogDir) bool {
	return dir.DiskFilling != nil && dir.DiskFilling.Load() && !r.othersWrite(r.partition)
}

// floor returns nil if the log has none.
func (v *retentionView) floor() Floor {
	if rule := v.log.config.Load().Floor; rule != nil {
		return rule.FloorOf(v.log, v.log.DiskFilling())
	}
	return nil
}

// A holdOverride describes a requested deletion below end that overrides a floor.
type holdOverride struct {
	end   Offset
	cause string
}

// NoteOverride notes a deletion below end. If floor holds those records, EventHoldOverridden follows once they are gone. floor may be nil.
func (h Locked) NoteOverride(floor Floor, end Offset, override string) {
	h.log.retention.noteOverride(floor, h.log.StartOffset(), end, override)
}

// noteOverride is Locked.NoteOverride for a log that begins at start.
func (r *retention) noteOverride(floor Floor, start, end Offset, override string) {
	if floor == nil || end <= start {
		return
	}
	if cause := floor.Overridden(end, override); cause != "" {
		r.override = &holdOverride{end, cause}
	}
}

// takeOverride returns the noted deletion once, when the log start offset has passed it, and otherwise nil.
func (r *retention) takeOverride(start Offset) *holdOverride {
	o := r.override
	if o == nil || start < o.end {
		return nil
	}
	r.override = nil
	return o
}

// released returns how many of the n oldest segments the floor lets go, and the last limit that overrode it.
func (v *retentionView) released(floor Floor, n int) (_ int, override string, _ error) {
	after := v.log.Size()
	for i, s := range v.Segments[:n] {
		newest, err := s.LargestTimestamp()
		if err != nil {
			return 0, "", err
		}
		after -= s.size.Load()
		keeps, why := floor.Keeps(v.endOf(i), v.now-newest, after)
		if keeps {
			return i, override, nil
		}
		override = why
	}
	return n, override, nil
}

// EventHoldOverridden is the kind of the event for a deletion that overrides a floor.
const EventHoldOverridden EventKind = "hold-overridden"
