package tiered

import (
	"context"
	"fmt"
	"math"

	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// FollowerStart returns the state with which a follower can fetch from a leader whose local log starts at localStart.
// leaderHas reports whether the leader's log has the given epoch up to an end offset.
func (m *Manager) FollowerStart(ctx context.Context, p *replica.Partition, localStart storage.Offset, leaderHas func(storage.Epoch, storage.Offset) (bool, error)) (storage.RemoteStart, error) {
	id := namedPartition{p.TopicPartition(), p.TopicID()}
	c, err := m.refreshed(ctx, id)
	if err != nil {
		return storage.RemoteStart{}, err
	}
	candidates := c.segments(id, func(s segment) bool { return s.state == copyFinished && s.Base < localStart && localStart <= s.End })
	// A producer snapshot exists only for a segment's end. After an unclean election, the leader may share only its beginning.
	for _, limit := range []storage.Offset{math.MaxInt64, localStart} {
		for _, s := range candidates {
			end := min(s.End, limit)
			if ok, err := leaderHas(s.EpochAt(end-1), end); err != nil {
				return storage.RemoteStart{}, err
			} else if ok {
				start, err := m.stateAt(ctx, id, s.Segment, end)
				return start, m.note(id, err)
			}
		}
	}
	return storage.RemoteStart{}, fmt.Errorf("%s lists no segment for offset %d that Quire can read", MetadataTopic, localStart-1)
}

func (t *tier) stateAt(ctx context.Context, p namedPartition, s *remotelog.Segment, offset storage.Offset) (start storage.RemoteStart,
	err error) {
	m, err := readManifest(ctx, t.store, p, s)
	if err != nil {
		return start, err
	}
	if start.LocalStart, start.Epochs = offset, m.Epochs; offset == s.End && m.Snapshot.Bytes > 0 {
		start.ProducerSnapshot, err = readSmall(ctx, t.store, p.key(s, snapshotSuffix), m.Snapshot)
	}
	return start, err
}
