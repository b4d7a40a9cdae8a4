package tiered

import (
	"context"
	"fmt"
	"math"

	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// FollowerStart returns the state with which a follower can fetch from a leader. askLocalStart asks where the leader's local
// log starts, and leaderHas whether its log has the given epoch up to an end offset.
func (m *Manager) FollowerStart(
	ctx context.Context, p *replica.Partition,
	askLocalStart func() (storage.Offset, error), leaderHas func(storage.Epoch, storage.Offset) (bool, error),
) (storage.RemoteStart, error) {
	id := namedPartition{p.TopicPartition(), p.TopicID()}
	c, err := m.refreshedCatalog(ctx, id)
	if err != nil {
		return storage.RemoteStart{}, err
	}
	localStart, err := askLocalStart()
	if err != nil {
		return storage.RemoteStart{}, err
	}
	precedes := func(s segment) bool { return s.isFinished() && s.Base < localStart && localStart <= s.End }
	candidates := c.segments(id, precedes)
	if len(candidates) == 0 { // the leader has uploaded and deleted it since the refresh
		if err := c.refresh(ctx); err != nil {
			return storage.RemoteStart{}, err
		}
		candidates = c.segments(id, precedes)
	}
	// The end of a segment is preferred, because only that has a producer snapshot. After an unclean election, the leader may
	// have only the first part of the segment.
	for _, limit := range []storage.Offset{math.MaxInt64, localStart} {
		for _, s := range candidates {
			end := min(s.End, limit)
			ok, err := leaderHas(s.EpochAt(end-1), end)
			if err != nil {
				return storage.RemoteStart{}, err
			}
			if ok {
				start, err := m.stateAt(ctx, id, s.Segment, end)
				m.reportFailure(id, err)
				return start, err
			}
		}
	}
	return storage.RemoteStart{}, fmt.Errorf("%s lists no segment for offset %d that Quire can read", MetadataTopic, localStart-1)
}

// stateAt returns the state of a log at an offset of a remote segment: its leader epochs and, at the segment's end, its producers.
func (t *tier) stateAt(
	ctx context.Context, p namedPartition, s *remotelog.Segment, offset storage.Offset,
) (start storage.RemoteStart, err error) {
	m, err := readManifest(ctx, t.store, p, s)
	if err != nil {
		return start, err
	}
	start.LocalStart = offset
	start.Epochs = m.Epochs
	if offset == s.End && m.Snapshot.Bytes > 0 {
		start.ProducerSnapshot, err = readSmall(ctx, t.store, p.key(s, snapshotSuffix), m.Snapshot)
	}
	return start, err
}
