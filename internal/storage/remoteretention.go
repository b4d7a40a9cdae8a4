package storage

import (
	"slices"
)

// remoteOnly describes the remote segments below the local ones, up to a gap, and returns where they end.
func (l *Log) remoteOnly() (infos []SegmentInfo, end Offset) {
	local := l.FirstBaseOffset()
	ranges, end := l.remoteView().contiguous(l.StartOffset(), local)
	for _, r := range ranges {
		// Replicas roll at different offsets, so segments can overlap. Counting both whole would delete too early.
		share := float64(min(r.to, local)-r.from) / float64(r.End-r.Base)
		infos = append(infos, SegmentInfo{BaseOffset: r.from, Bytes: int64(share * float64(r.Bytes)), LargestTimestamp: r.MaxTimestamp})
	}
	return infos, min(end, local)
}

// expireRemote raises the log start offset past the remote segments that retention lets go. mu is held.
func (l *Log) expireRemote() error {
	cfg := l.config.Load()
	if !cfg.Tiered || !cfg.Delete {
		return nil
	}
	infos, start := l.remoteOnly()
	size, cause := l.Size(), ""
	for _, s := range infos {
		size += s.Bytes
	}
	for _, s := range infos {
		if size -= s.Bytes; cfg.RetentionBytes >= 0 && size >= cfg.RetentionBytes {
			cause = "retention.bytes"
		} else if cfg.RetentionMs >= 0 && nowMs()-s.LargestTimestamp > cfg.RetentionMs {
			cause = "retention.ms"
		} else {
			start = s.BaseOffset
			break
		}
	}
	return l.raiseStart(start, cause)
}

// Where a segment of a tiered log is.
const (
	onlyLocal      = "local"
	localAndRemote = "local and remote"
	onlyRemote     = "remote"
)

// A RemoteFailure is the last thing that went wrong with a log's remote storage.
type RemoteFailure struct {
	At      int64  `json:"at"` // ms
	Error   string `json:"error"`
	Damaged bool   `json:"damaged,omitempty"` // an object is missing or corrupt
}

// NoteRemoteFailure records an error for RemoteStatus.
func (l *Log) NoteRemoteFailure(err error, damaged bool) {
	l.remote.failure.Store(&RemoteFailure{nowMs(), err.Error(), damaged})
}

// A RemoteStatus describes the tiers of a log.
type RemoteStatus struct {
	LocalStart   Offset         `json:"localStartOffset"`
	CopiedEnd    Offset         `json:"copiedEndOffset"`
	Segments     int            `json:"segments"`
	Bytes        int64          `json:"bytes"`
	LagSegments  int            `json:"lagSegments"` // closed, and not copied yet
	LagBytes     int64          `json:"lagBytes"`
	LastFailure  *RemoteFailure `json:"lastFailure,omitempty"`
	CopyDisabled bool           `json:"copyDisabled,omitempty"`
	// Unconfirmed says why this replica cannot find a recorded copy, and so keeps its local segments.
	Unconfirmed string `json:"unconfirmed,omitempty"`
}

// RemoteStatus returns nil unless the log is tiered.
func (l *Log) RemoteStatus() *RemoteStatus {
	if !l.Tiered() {
		return nil
	}
	s := &RemoteStatus{LocalStart: l.LocalStartOffset(), CopiedEnd: l.CopiedEnd(), LastFailure: l.remote.failure.Load()}
	s.CopyDisabled = l.config.Load().RemoteCopyDisabled
	if c := l.remote.copies.Load(); c != nil && c.err != nil {
		s.Unconfirmed = c.err.Error()
	}
	for _, r := range l.remoteView().after(l.StartOffset()) {
		s.Segments, s.Bytes = s.Segments+1, s.Bytes+r.Bytes
	}
	if segs := l.list(); !s.CopyDisabled {
		for _, seg := range segs[SegmentAt(segs, s.CopiedEnd) : len(segs)-1] {
			s.LagSegments, s.LagBytes = s.LagSegments+1, s.LagBytes+seg.Size()
		}
	}
	return s
}

// explainTiers is explainRetention over both tiers. It adds where each segment is, and what keeps its local copy.
func (l *Log) explainTiers(s retentionState) RetentionReport {
	status := l.RemoteStatus()
	if status == nil {
		return explainRetention(s)
	}
	local := s
	local.cfg.Delete, local.cfg.RetentionMs, local.cfg.RetentionBytes = true, s.cfg.LocalRetentionMs, s.cfg.LocalRetentionBytes
	remote, _ := l.remoteOnly()
	s.segments = slices.Concat(remote, s.segments)
	r := explainRetention(s)
	r.Remote = status
	for i := range remote {
		r.Segments[i].Location = onlyRemote
	}
	confirmed := l.ConfirmedEnd()
	for i, onDisk := range explainRetention(local).Segments {
		g := &r.Segments[len(remote)+i]
		if g.Location = localAndRemote; g.Active || g.EndOffset > status.CopiedEnd {
			g.Location = onlyLocal
		}
		switch {
		case status.CopyDisabled:
			g.LocalCopy = []RetentionReason{{Says: "uploads are off (remote.log.copy.disable=true), so it stays until its records are deleted"}}
			continue
		case g.Location == onlyLocal:
			g.LocalCopy = []RetentionReason{{Says: "it stays until it is closed, below the last stable offset, and uploaded"}}
			continue
		case g.EndOffset > confirmed:
			g.LocalCopy = []RetentionReason{{Says: "it stays until this broker has found the copy in its store"}}
			continue
		}
		if g.LocalCopy = onDisk.KeptBy; onDisk.DeletedBy != nil {
			onDisk.DeletedBy.Says += ", so it is deleted at the next check"
			g.LocalCopy = []RetentionReason{*onDisk.DeletedBy}
		}
		for j, b := range g.LocalCopy {
			if b.Setting != "" {
				g.LocalCopy[j].Setting = "local." + b.Setting
			}
		}
	}
	return r
}
