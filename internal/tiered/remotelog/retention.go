package remotelog

import (
	"time"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
)

// remoteOnly describes the remote segments below the local ones, up to a gap, and returns where they end.
func (l *Log) remoteOnly() (infos []storage.SegmentInfo, end Offset) {
	local := l.local.FirstBaseOffset()
	ranges, end := l.currentView().contiguous(l.local.StartOffset(), local)
	for _, r := range ranges {
		// Replicas roll at different offsets, so segments can overlap. Counting their full sizes would delete records too early.
		bytes := int64(float64(min(r.to, local)-r.from) / float64(r.End-r.Base) * float64(r.Bytes))
		infos = append(infos, storage.SegmentInfo{BaseOffset: r.from, Bytes: bytes, LargestTimestamp: r.MaxTimestamp})
	}
	return infos, min(end, local)
}

// expire raises the log start offset past the remote segments that exceed retention.bytes or retention.ms,
// unless a retention hold keeps them.
func (l *Log) expire(locked storage.Locked) error {
	cfg := l.local.Config()
	now, mayExpire := l.local.RetentionTime()
	if !cfg.Tiered || !cfg.Delete || !mayExpire {
		return nil
	}
	infos, start := l.remoteOnly()
	size := l.local.Size()
	for _, s := range infos {
		size += s.Bytes
	}
	var floor storage.Floor
	if cfg.Floor != nil {
		floor = cfg.Floor.FloorOf(l.local, false) // a full disk does not override the hold: deleting remote segments frees no space
	}
	var cause, override string
	for i, s := range infos {
		size -= s.Bytes
		age := now - s.LargestTimestamp
		end := start
		if i+1 < len(infos) {
			end = infos[i+1].BaseOffset
		}
		var held bool
		var whyNotHeld string
		if floor != nil {
			held, whyNotHeld = floor.Keeps(end, age, size)
		}
		tooLarge := cfg.RetentionBytes >= 0 && size >= cfg.RetentionBytes
		tooOld := cfg.RetentionMs >= 0 && age > cfg.RetentionMs
		expired := tooLarge || tooOld
		if held || !expired {
			start = s.BaseOffset
			break
		}
		cause = "retention.ms"
		if tooLarge {
			cause = "retention.bytes"
		}
		override = whyNotHeld
	}
	locked.NoteOverride(floor, start, override)
	return locked.RaiseStart(start, cause)
}

// NoteFailure records an error for Status.
func (l *Log) NoteFailure(err error, damaged bool) {
	l.failure.Store(&inspect.RemoteFailure{At: time.Now().UnixMilli(), Error: err.Error(), Damaged: damaged})
}

// Status describes the log's remote segments and its upload lag. It returns nil unless the log is tiered.
func (l *Log) Status() *inspect.RemoteStatus {
	if !l.local.Tiered() {
		return nil
	}
	s := &inspect.RemoteStatus{
		LocalStart: l.local.LocalStartOffset(), CopiedEnd: l.CopiedEnd(), LastFailure: l.failure.Load(),
	}
	s.CopyDisabled = l.local.Config().RemoteCopyDisabled
	if c := l.copies.Load(); c != nil && c.err != nil {
		s.Unconfirmed = c.err.Error()
	}
	for _, r := range l.currentView().after(l.local.StartOffset()) {
		s.Segments++
		s.Bytes += r.Bytes
	}
	if s.CopyDisabled {
		return s
	}
	segs := l.local.LogSegments()
	for segs = segs[storage.SegmentAt(segs, s.CopiedEnd):]; len(segs) > 1; segs = segs[1:] {
		// An unreadable segment counts as lag. Its upload reports the error.
		if due, err := l.pastCopyLag(segs); !due && err == nil {
			break
		}
		s.LagSegments++
		s.LagBytes += segs[0].Size()
	}
	return s
}

// Tiers returns what inspect.Retention needs to know of a log's remote tier, or nil unless the log is tiered.
func Tiers(local *storage.Log) *inspect.Tiers {
	l := Of(local)
	status := l.Status()
	if status == nil {
		return nil
	}
	remoteOnly, _ := l.remoteOnly()
	return &inspect.Tiers{Status: status, RemoteOnly: remoteOnly}
}
