package group

import (
	"fmt"

	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/kmeta"
)

// A ReplayError reports a record that cannot be decoded, so the state of the partition's groups may be incomplete.
type ReplayError struct {
	Offset int64
	Err    error
}

func (e *ReplayError) Error() string { return fmt.Sprintf("offset %d: %v", e.Offset, e.Err) }

func (e *ReplayError) Unwrap() error { return e.Err }

// Replay applies one record and keeps no reference to it. It skips records of unknown types, as Kafka does. A damaged record
// gives a *ReplayError.
func (s *Shard) Replay(e *Entry) error {
	if err := s.replay(e); err != nil {
		return &ReplayError{e.Offset, err}
	}
	return nil
}

func (s *Shard) replay(e *Entry) error {
	s.watched.forget()
	if offsets.IsKey(e.Key) {
		return s.replayOffset(e)
	}
	k, v, err := e.Decode()
	if err != nil {
		return err
	}
	if k, ok := k.(*kmeta.GroupMetadataKey); ok {
		value, _ := v.(*kmeta.GroupMetadataValue)
		s.replayClassic(k.Group, value)
		return nil
	}
	if !s.Shares.Replay(k, v) && !s.Streams.Replay(k, v) {
		s.consumers.Replay(k, v)
	}
	return nil
}

// replayOffset replays the most frequent kind of record. It finds the group without copying its name.
func (s *Shard) replayOffset(e *Entry) error {
	var k offsets.Key
	if err := k.Read(e.Key); err != nil {
		return err
	}
	g := s.recent
	if g == nil || g.name() != string(k.Group) {
		if g = s.groups[string(k.Group)]; g == nil {
			if e.Value == nil {
				return nil
			}
			g = s.groupOf(string(k.Group))
		}
		s.recent = g
	}
	err := g.offsets.Replay(&k, e)
	if err != nil || e.Value == nil {
		g.keepOrForget()
	}
	return err
}

// ReplayPrepared is Replay for a record that an offsets.Ahead has prepared. If it returns false, ReplayAsIs must follow.
func (s *Shard) ReplayPrepared(p *offsets.Prepared, value []byte) bool {
	return s.offsets.ReplayPrepared(p, value)
}

// ReplayAsIs is Replay for a record that ReplayPrepared has declined.
func (s *Shard) ReplayAsIs(p *offsets.Prepared, e *Entry) error {
	err := s.Replay(e)
	var g *offsets.Group
	if err == nil && s.recent != nil {
		g = &s.recent.offsets
	}
	s.offsets.Learn(p, e.Key, g)
	return err
}

// ReplayMarker ends a producer's transaction: its offsets are committed or discarded.
func (s *Shard) ReplayMarker(producerID int64, producerEpoch int16, commit bool) {
	s.watched.forget()
	s.offsets.ReplayMarker(producerID, commit, func(name string) { s.groups[name].keepOrForget() })
}

func (s *Shard) replayClassic(name string, v *kmeta.GroupMetadataValue) {
	g := s.groupOf(name)
	g.inLog = v != nil
	switch {
	case !s.loaded:
		g.stored = v
		if g.other != nil { // compaction took its tombstones during this load
			s.env.Set(name, nil)
		}
	case v == nil && g.classic != nil:
		g.classic.Close()
		g.classic = nil
	case v != nil && g.classic == nil: // a consumer group was converted
		g.classic = s.classics.Load(s.consumers.DowngradedAt, name, v)
	}
	g.keepOrForget()
}
