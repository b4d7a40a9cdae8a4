package replica

import (
	"context"

	"github.com/quire-log/quire/internal/storage"
)

// A follower's log can fail and come back shorter while the broker runs. A fetch that names the former end may then still be on
// its way, or stand in a fetch session. Its broker epoch and leader epoch are valid, so the leader would take the replica into
// the ISR. Only the LOST directory prevents that, and the replica stays there until no such fetch can be false (I15).

// noteLoss is called before log takes the place of s.log. mu is held. keeps I15
func (p *Partition) noteLoss(s *state, log *storage.Log) {
	if s.lost(log) && s.leader >= 0 && s.leader != p.nodeID {
		p.overstated.Store(max(p.overstated.Load(), int64(s.log.EndOffset())))
	}
}

// joinedByLostRecords reports whether such a fetch may have made the replica electable: before LOST was recorded, or in a
// metadata.version that cannot record it. The broker may learn of that only together with its election. keeps I15
func (p *Partition) joinedByLostRecords(s *state) bool {
	return p.overstated.Load() > 0 && s.electable(p.nodeID)
}

// endOverstatement lets a replica report its directory once it has reached its former end, or the end of its leader's log.
// A leader with a shorter log finds that the former one has diverged. keeps I15
func (f *fetcher) endOverstatement(ctx context.Context, item *fetchItem, highWatermark Offset) error {
	p, at := item.p, item.sent
	former := Offset(p.overstated.Load())
	if former == 0 {
		return nil
	}
	if at.end = p.Log().EndOffset(); at.end < min(former, highWatermark) {
		return nil
	}
	if at.end < former {
		if end, err := f.listOffset(ctx, item, latestOffset); err != nil || at.end < end {
			return err
		}
	}
	return p.asFollower(at, func(*storage.Log) error {
		p.overstated.Store(0)
		signal(p.m.directoriesDue)
		return nil
	})
}
