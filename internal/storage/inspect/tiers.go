package inspect

import (
	"slices"

	"github.com/quire-log/quire/internal/storage"
)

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

// Tiers describe the remote tier of a log.
type Tiers struct {
	Status     *RemoteStatus
	RemoteOnly []storage.SegmentInfo // the remote segments below the local ones
}

// explainTiers is explainRetention over both tiers. It adds where each segment is, and what keeps its local copy.
func explainTiers(s retentionState, tiers *Tiers, confirmed Offset) RetentionReport {
	status, remote := tiers.Status, tiers.RemoteOnly
	local := s
	local.cfg.Delete = true
	local.cfg.RetentionMs, local.cfg.RetentionBytes = s.cfg.LocalRetentionMs, s.cfg.LocalRetentionBytes
	local.cfg.RetentionExact, local.cfg.Floor, local.expired = false, nil, 0
	s.diskFilling = s.diskFilling && len(remote) == 0 // deleting remote segments frees no disk
	s.segments = slices.Concat(remote, s.segments)
	r := explainRetention(s)
	if r.Remote = status; r.Exact != nil && len(remote) > 0 {
		r.Exact.Says = "the oldest records are only in remote storage, where they expire every remote.log.manager.task.interval.ms"
	}
	for i := range remote {
		r.Segments[i].Location = onlyRemote
	}
	for i, onDisk := range explainRetention(local).Segments {
		g := &r.Segments[len(remote)+i]
		if g.Location = localAndRemote; g.Active || g.EndOffset > status.CopiedEnd {
			g.Location = onlyLocal
		}
		switch {
		case status.CopyDisabled:
			g.LocalCopy = []RetentionReason{{
				Says: "uploads are off (remote.log.copy.disable=true), so it stays until its records are deleted",
			}}
			continue
		case g.Location == onlyLocal:
			g.LocalCopy = []RetentionReason{{
				Says: "it stays until it is closed, below the last stable offset, and uploaded",
			}}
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
