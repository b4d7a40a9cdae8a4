package metalog

import "github.com/quire-log/quire/internal/metadata"

// A Scan replays a metadata log that arrives from another node, and stores none of it.
type Scan struct{ in inspector }

// NewScan returns a Scan that starts at offset 0.
func NewScan() *Scan {
	return &Scan{in: inspector{dir: "the fetched metadata log", replayer: metadata.NewReplayer(metadata.Empty()), voters: &Voters{}}}
}

// Position is the next offset, and the epoch of the record before it.
func (s *Scan) Position() (Offset, Epoch) { return s.in.end, s.in.epoch }

// Install replaces the replayed state by a snapshot.
func (s *Scan) Install(from *Snapshot) {
	s.in.replayer, s.in.voters = metadata.NewReplayer(from.image), from.voters
	s.in.end, s.in.epoch = from.ID.End, from.ID.Epoch
}

// Add replays those batches of a Fetch response that continue the log.
func (s *Scan) Add(data []byte) error {
	batches, err := Split(data)
	if err != nil {
		return err
	}
	for _, b := range batches {
		if err := s.in.replay(b); err != nil {
			return err
		}
	}
	return nil
}

// Contents returns the result of the replay so far.
func (s *Scan) Contents() Contents { return s.in.contents() }
