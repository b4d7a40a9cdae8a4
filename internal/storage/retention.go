package storage

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/private"
)

// A retentionPolicy is one reason to delete segments. It is asked about each segment, oldest first, until it keeps one.
type retentionPolicy struct {
	name    string
	applies func(v *retentionView) bool
	// local means that it bounds the local disk, so that every replica applies it. In a tiered log, it deletes only local copies
	// of remote segments.
	local bool
	// waits means that it leaves the segments that a Floor keeps.
	waits bool
	// begin starts a pass. Its result returns why segment i is deleted, or "" to keep it.
	begin func(v *retentionView) func(i int) (cause string, err error)
}

// A retentionView is the log as a retention pass sees it.
type retentionView struct {
	l          *Log
	cfg        *Config
	segments   []*Segment
	start      Offset
	now        int64 // ms
	overBudget int   // how many of the oldest segments retention.disk.percent deletes
}

// end returns the offset at which segment i ends.
func (v *retentionView) end(i int) Offset {
	if i+1 < len(v.segments) {
		return v.segments[i+1].base
	}
	return v.l.EndOffset()
}

const retentionMsKey = "retention.ms"

var retentionPolicies = []retentionPolicy{
	{
		name:    "log start offset",
		applies: func(*retentionView) bool { return true },
		begin: func(v *retentionView) func(int) (string, error) {
			return func(i int) (string, error) {
				closed := i+1 < len(v.segments)
				if v.end(i) <= v.start && (closed || v.l.DiskFull()) {
					if expiry := v.segments[i].expiry; expiry != nil {
						return *expiry, nil
					}
					return fmt.Sprintf("it is below the log start offset %d", v.start), nil
				}
				return "", nil
			}
		},
	},
	sizePolicy("retention.bytes", false, func(c *Config) int64 { return c.RetentionBytes }),
	agePolicy(retentionMsKey, false, func(c *Config) int64 { return c.RetentionMs }),
	sizePolicy("local.retention.bytes", true, func(c *Config) int64 { return c.LocalRetentionBytes }),
	agePolicy("local.retention.ms", true, func(c *Config) int64 { return c.LocalRetentionMs }),
	{
		// Kafka has no such limit for all logs of a disk together.
		name:    "retention.disk.percent",
		applies: func(v *retentionView) bool { return v.cfg.Delete },
		local:   true,
		begin: func(v *retentionView) func(int) (string, error) {
			return func(i int) (string, error) {
				if i < v.overBudget {
					return "retention.disk.percent is exceeded, and it is among the oldest segments of the disk", nil
				}
				return "", nil
			}
		},
	},
}

// limited reports whether local or total retention applies. Total retention reaches the local segments only when no
// older remote ones are left.
func (v *retentionView) limited(local bool) bool {
	if local {
		return v.cfg.Tiered && !v.cfg.RemoteCopyDisabled
	}
	return v.cfg.Delete && (!v.cfg.Tiered || v.start >= v.segments[0].base)
}

func sizePolicy(name string, local bool, limit func(*Config) int64) retentionPolicy {
	on := func(v *retentionView) bool { return v.limited(local) && limit(v.cfg) >= 0 }
	return retentionPolicy{name, on, local, !local, func(v *retentionView) func(int) (string, error) {
		over := v.l.Size() - limit(v.cfg)
		return func(i int) (string, error) {
			size := v.segments[i].size.Load()
			if over-size < 0 {
				return "", nil
			}
			over -= size
			return fmt.Sprintf("%s is %s, and the log has %s more", name, units.FormatSize(limit(v.cfg)), units.FormatSize(over+size)), nil
		}
	}}
}

func agePolicy(name string, local bool, limit func(*Config) int64) retentionPolicy {
	on := func(v *retentionView) bool { return v.limited(local) && limit(v.cfg) >= 0 }
	return retentionPolicy{name, on, local, !local, func(v *retentionView) func(int) (string, error) {
		return func(i int) (string, error) {
			ms, err := v.segments[i].LargestTimestamp()
			if err != nil || ms > v.now || v.now-ms <= limit(v.cfg) {
				return "", err
			}
			return fmt.Sprintf("%s is %s, and its newest record is %s old", name, units.FormatAge(limit(v.cfg)), units.FormatAge(v.now-ms)), nil
		}
	}}
}

// RetentionTime is LogOptions.RetentionTime for this log.
func (l *Log) RetentionTime() (ms int64, decides bool) {
	if l.retentionTime == nil || l.metadata {
		return nowMs(), true
	}
	return l.retentionTime(l.partition)
}

// DeleteOldSegments applies the log start offset and size and time retention to the segments that lie wholly below hw.
// It returns how many it deleted. Those that its limits do not permit yet are left to a call after CommitLimits.
func (l *Log) DeleteOldSegments(hw Offset) (int, error) { return l.DeleteOldestSegments(hw, 0) }

// DeleteOldestSegments is DeleteOldSegments, but deletes at least the oldest count segments if cleanup.policy includes
// delete.
func (l *Log) DeleteOldestSegments(hw Offset, count int) (int, error) {
	l.mu.Lock()
	defer l.unlock()
	total := 0
	now, decides := l.RetentionTime()
	for _, p := range retentionPolicies {
		if err := l.usable(); err != nil {
			return total, err
		}
		v := retentionView{l, l.config.Load(), l.list(), l.StartOffset(), now, max(0, count-total)}
		if !p.applies(&v) {
			continue
		}
		limit := hw
		if !decides && !p.local && v.cfg.Floor == nil { // a follower's floor keeps everything, until its disk is filling; keeps I34
			limit = min(hw, v.start)
		}
		n, err := l.applyPolicy(p, &v, limit)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, l.expireOverlapping()
}

// applyPolicy deletes the segments that one policy selects. mu is held.
func (l *Log) applyPolicy(p retentionPolicy, v *retentionView, hw Offset) (int, error) {
	decide := p.begin(v)
	var causes []string
	for i, s := range v.segments {
		if hw < v.end(i) || i == len(v.segments)-1 && s.size.Load() == 0 {
			break
		}
		cause, err := decide(i)
		if err != nil {
			return 0, err
		}
		if cause == "" {
			break
		}
		causes = append(causes, cause)
	}
	floor, override := l.floor(), p.name+" is exceeded"
	if p.waits && floor != nil { // keeps I23
		n, why, err := v.released(floor, len(causes))
		if err != nil {
			return 0, err
		}
		causes, override = causes[:n], why
	}
	if p.name == retentionMsKey { // after the floor, so that no held segment is read
		if i := slices.IndexFunc(v.segments[:len(causes)], l.expiryAwaitsRepair); i >= 0 {
			causes = causes[:i]
		}
	}
	onlyCopies := p.local && v.cfg.Tiered
	if onlyCopies && len(causes) > 0 {
		if l.remote.unfenced() {
			return 0, nil
		}
		copied := SegmentAt(v.segments, l.RemoteConfirmedEnd()) // keeps I13
		if len(causes) == len(v.segments) && copied == len(causes)-1 {
			err := l.roll(l.EndOffset(), p.name+" is exceeded, and only a closed segment is uploaded")
			if err != nil && (copied == 0 || l.Err() != nil) {
				return 0, err
			}
		}
		causes = causes[:min(len(causes), copied)]
	}
	n := len(causes)
	if n == 0 {
		return 0, nil
	}
	start := v.end(n - 1)
	if n == len(v.segments) {
		err := l.roll(start, "every segment is to be deleted, and one must remain")
		if err != nil && !lacksSpace(err) { // without space, the active segment is reused below
			if n == 1 || l.Err() != nil {
				return 0, err
			}
			n, causes, start = n-1, causes[:n-1], v.end(n-2)
		}
	}
	segs := l.list()
	if onlyCopies {
		// Recovery cannot read the epochs from batches that are gone.
		if err := l.epochs.save(start); err != nil {
			return 0, l.diskError(err)
		}
	} else {
		for i := range causes {
			segs[i].expiry = &causes[i]
		}
		l.noteOverride(floor, start, override)
		if err := l.requestStart(start, p.name); err != nil || l.StartOffset() < start {
			return 0, err
		}
		if err := l.epochs.saveUnlessFull(start + 1); err != nil { // see FoundStart
			return 0, l.diskError(err)
		}
	}
	if err := l.unlist(segs[:n]); err != nil {
		return 0, err
	}
	for i, cause := range causes {
		l.event(EventDeleteSegment, segs[i].base, "%s, %s: %s", segs[i].FileName(), units.FormatSize(segs[i].size.Load()), cause)
	}
	if !l.active.nameSynced {
		// The active segment's name must be durable before older ones are removed. Otherwise a crash could lose the end
		// offset.
		if err := l.dir.Sync(); err != nil {
			return 0, l.dirSyncError(err)
		}
		l.active.nameSynced = true
	}
	deleted := 0
	err := l.replaceSegments(segs[:n], func() (err error) {
		if onlyCopies {
			deleted, err = l.discardInOrder(n)
			return err
		}
		deleted = n
		if n == len(segs) {
			return l.discardAll()
		}
		l.segments.Store(segs[n:len(segs):len(segs)])
		return l.discard(segs[:n])
	})
	return deleted, err
}

// discardInOrder keeps a power loss from bringing back a segment without its successor: readers would skip the hole.
func (l *Log) discardInOrder(n int) (int, error) {
	for i := range n {
		if err := l.dir.Sync(); err != nil {
			return i, l.dirSyncError(err)
		}
		segs := l.list()
		l.segments.Store(segs[1:len(segs):len(segs)])
		if err := l.discard(segs[:1]); err != nil {
			return i, l.fail(err) // later deletions would pass the file that is left
		}
	}
	return n, nil
}

// raiseStart moves the log start offset up. mu is held.
func (l *Log) raiseStart(start Offset, by StartMover, cause string) error {
	if start <= l.StartOffset() {
		return nil
	}
	if o := l.override; o != nil && o.end <= start {
		l.event(EventHoldOverridden, o.end, "%s", o.cause)
		l.override = nil
	}
	l.start.Store(int64(start))
	if l.RecoveryPoint() < start {
		l.recoveryPoint.Store(int64(start))
	}
	if l.events != nil {
		l.events(Event{Partition: l.partition, Kind: EventLogStart, Offset: start, MovedBy: by, Cause: cause})
	}
	defer l.notifyChange() // the last stable offset may move too
	l.producers.AdvanceLogStart(start)
	l.epochs.truncateFromStart(start)
	if !l.Tiered() {
		return nil // the next flush saves the epochs, and OpenLog repeats the cut
	}
	return l.diskError(l.epochs.saveUnlessFull(start + 1)) // after a crash, the first epoch bounds the start of a tiered log
}

// DeleteRecords raises the log start offset to offset, never lowers it, and returns the result. DeleteOldSegments later
// deletes the segments below it. It does not ask for limits.
func (l *Log) DeleteRecords(offset Offset) (Offset, error) {
	return l.deleteBelow(offset, private.CauseRequest)
}

func (l *Log) deleteBelow(offset Offset, cause string) (Offset, error) {
	l.mu.Lock()
	defer l.unlock()
	if err := l.usable(); err != nil {
		return 0, err
	}
	if end := l.EndOffset(); offset < 0 || offset > end {
		return 0, &OutOfRangeError{l.partition, offset, l.StartOffset(), end}
	}
	by, cause := moverOf(cause)
	if err := l.raiseStart(offset, by, cause); err != nil {
		return 0, err
	}
	return l.StartOffset(), nil
}
