package storage

import "slices"

// A retention decides which of a log's oldest segments go, and remembers a deletion that overrides a Floor until it has happened.
type retention struct {
	partition   TopicPartition
	time        func(TopicPartition) (int64, bool) // see LogOptions.RetentionTime
	othersWrite func(TopicPartition) bool          // see LogOptions.OthersTakeWrites
	override    *holdOverride                      // guarded by the log's lock
}

func newRetention(o LogOptions) retention {
	r := retention{partition: o.Partition, time: o.RetentionTime, othersWrite: o.OthersTakeWrites}
	if r.time == nil || o.Metadata {
		r.time = func(TopicPartition) (int64, bool) { return nowMs(), true }
	}
	if r.othersWrite == nil {
		r.othersWrite = func(TopicPartition) bool { return false }
	}
	return r
}

func (r *retention) now() (ms int64, decides bool) { return r.time(r.partition) }

// A retentionView is the locked log as one retentionPolicy sees it.
type retentionView struct {
	Locked
	cfg        *Config
	start      Offset
	now        int64 // ms
	overBudget int   // how many of the oldest segments retention.disk.percent deletes
}

// endOf returns the offset at which segment i ends.
func (v *retentionView) endOf(i int) Offset {
	if i+1 < len(v.Segments) {
		return v.Segments[i+1].base
	}
	return v.end
}

// RetentionTime is LogOptions.RetentionTime for this log.
func (l *Log) RetentionTime() (ms int64, decides bool) { return l.retention.now() }

// DeleteOldSegments applies the log start offset and size and time retention to the segments that lie wholly below hw.
// It returns how many it deleted. Those that its limits do not permit yet are left to a call after CommitLimits.
func (l *Log) DeleteOldSegments(hw Offset) (int, error) { return l.DeleteOldestSegments(hw, 0) }

// DeleteOldestSegments is DeleteOldSegments, but deletes at least the oldest count segments if cleanup.policy includes
// delete.
func (l *Log) DeleteOldestSegments(hw Offset, count int) (int, error) {
	l.lockFiles()
	defer l.unlockFiles()
	total := 0
	now, decides := l.RetentionTime()
	for _, p := range retentionPolicies {
		view, err := l.view()
		if err != nil {
			return total, err
		}
		v := retentionView{Locked: Locked{view}, cfg: l.config.Load(), start: l.StartOffset(), now: now, overBudget: max(0, count-total)}
		if !p.applies(&v) {
			continue
		}
		limit := hw
		if !decides && !p.local && v.cfg.Floor == nil { // a follower's floor keeps everything, until its disk is filling; keeps I34
			limit = min(hw, v.start)
		}
		n, err := l.retention.apply(p, &v, limit)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, l.expireOverlapping()
}

// selected returns a cause for each of the oldest segments below hw that a policy would delete.
func (v *retentionView) selected(p retentionPolicy, hw Offset) (causes []string, _ error) {
	decide := p.begin(v)
	for i, s := range v.Segments {
		emptyActive := i == len(v.Segments)-1 && s.Size() == 0
		if hw < v.endOf(i) || emptyActive {
			break
		}
		cause, err := decide(i)
		if err != nil {
			return nil, err
		}
		if cause == "" {
			break
		}
		causes = append(causes, cause)
	}
	return causes, nil
}

// apply deletes the segments that one policy selects, as far as the floor, remote storage and the limits let them go.
func (r *retention) apply(p retentionPolicy, v *retentionView, hw Offset) (int, error) {
	l := v.log
	causes, err := v.selected(p, hw)
	if err != nil {
		return 0, err
	}
	floor, override := v.floor(), p.name+" is exceeded"
	if p.waits && floor != nil { // keeps I23
		n, why, err := v.released(floor, len(causes))
		if err != nil {
			return 0, err
		}
		causes, override = causes[:n], why
	}
	if p.name == retentionMsKey { // after the floor, so that no held segment is read
		if i := slices.IndexFunc(v.Segments[:len(causes)], l.expiryAwaitsRepair); i >= 0 {
			causes = causes[:i]
		}
	}
	onlyCopies := p.local && v.cfg.Tiered
	if onlyCopies && len(causes) > 0 {
		if l.remote.unfenced() {
			return 0, nil
		}
		copied := SegmentAt(v.Segments, l.RemoteConfirmedEnd()) // keeps I13
		if len(causes) == len(v.Segments) && copied == len(causes)-1 {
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
	start := v.endOf(n - 1)
	if n == len(v.Segments) {
		err := l.roll(start, "every segment is to be deleted, and one must remain")
		if lacksSpace(err) { // the active segment is reused below, so it must get no append
			defer l.stopFor(forFullDisk)()
		} else if err != nil {
			if n == 1 || l.Err() != nil {
				return 0, err
			}
			causes, start = causes[:n-1], v.endOf(n-2)
		}
	}
	if onlyCopies {
		// Recovery cannot read the epochs from batches that are gone.
		if err := l.unlocked(func() error { return l.epochs.save(start) }); err != nil {
			return 0, l.diskError(err)
		}
	} else {
		for i := range causes {
			v.Segments[i].expiry = &causes[i]
		}
		r.noteOverride(floor, v.start, start, override)
		if err := l.requestStart(start, p.name); err != nil || l.StartOffset() < start {
			return 0, err
		}
		if err := l.storeEpochs(start + 1); err != nil { // see FoundStart
			return 0, err
		}
	}
	return l.deleteOldest(causes, onlyCopies)
}
