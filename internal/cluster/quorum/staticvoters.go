package quorum

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
)

// A log of kraft.version 0 has no voters record, so its voters come from the configuration. A controller whose configuration lists no
// other node is the only voter. This file checks the configured voters against those that quorum-state and the log have recorded (I10).

// errNotAVoter is the error for a node that has only been an observer, and whose configuration now makes it a voter.
var errNotAVoter = errors.New("this node belongs to a cluster in which it is no voter, but its configuration makes it one, " +
	"so it would start a second cluster with the same id. Start it with --join HOST:PORT or controller.quorum.bootstrap.servers " +
	"as before, and use `quire cluster add-voter` to make it a voter. If the voters are lost for good, see `quire cluster recover`")

// resolveStaticVoters determines and checks the voters of a controller whose log has no voters record. state is the content of
// quorum-state. keeps I10
func (q *Quorum) resolveStaticVoters(state electionState) error {
	stored := slices.Sorted(slices.Values(state.CurrentVoterIDs))
	ranAlone := slices.Equal(stored, []int32{q.o.NodeID})
	if len(q.o.StaticVoters) == 0 && (len(q.o.Bootstrap) == 0 || ranAlone) {
		q.o.StaticVoters = []kmeta.QuorumVoter{{VoterID: q.o.NodeID, Endpoints: q.o.Endpoints}}
	}
	configured := q.currentVoters().IDs()
	if len(stored) > 0 {
		return q.compareVoters(path.Join(q.log.Dir(), quorumStateFile), stored, configured)
	}
	if len(configured) == 0 {
		return nil // this node is an observer
	}
	// An observer that found its cluster by bootstrap servers stores a leader, but no voters. So does a voter
	// from its append of the upgrade to kraft.version 1 on, even if a later leader truncates that batch.
	upgradeTruncated := state.DynamicVoters && q.log.End() > 0
	if followed := state.vote(); followed >= 0 && followed != q.o.NodeID && !upgradeTruncated {
		return fmt.Errorf("%s: %w", q.log.Dir(), errNotAVoter)
	}
	return q.compareWithLog(configured)
}

// compareWithLog checks the configured voters against the log. It is used if quorum-state is missing or lists no voters.
func (q *Quorum) compareWithLog(configured []int32) error {
	logged, err := q.lastElectedVoters()
	switch {
	case err != nil:
		return err
	case len(logged) > 0 && !slices.Contains(logged, q.o.NodeID):
		return fmt.Errorf("%s was written by the voters %v: %w", q.log.Dir(), logged, errNotAVoter)
	case len(logged) > 0:
		return q.compareVoters(q.log.Dir(), logged, configured)
	}
	// The log has no election after its snapshot. Every voter that has ever run is registered in that snapshot.
	img := q.log.Image()
	for range img.Controllers() {
		if img.Controller(q.o.NodeID) == nil && len(configured) == 1 {
			return fmt.Errorf("%s: %w", q.log.Dir(), errNotAVoter)
		}
	}
	return nil
}

func (q *Quorum) compareVoters(source string, stored, configured []int32) error {
	switch {
	case slices.Equal(stored, configured):
		return nil
	case len(stored) == 1 && len(configured) == 1:
		return WrongNodeID(q.o.NodeID, stored[0])
	}
	return fmt.Errorf("%s: the voters of this quorum are %v, but the configuration gives %v. "+
		"Editing controller.quorum.voters can lose metadata: "+
		"set it back, run `kafka-features upgrade --feature kraft.version=1`, "+
		"and change voters with `kafka-metadata-quorum add-controller` or `remove-controller`",
		source, stored, configured)
}

// lastElectedVoters returns the voters that the newest LeaderChange record names. They are nil if a snapshot has replaced it.
func (q *Quorum) lastElectedVoters() ([]int32, error) {
	end := q.log.End()
	_, start := q.log.EndOfEpoch(q.log.EpochBefore(end) - 1)
	if start == end {
		return nil, nil
	}
	batches, err := q.log.Read(start, end)
	if errors.Is(err, metalog.ErrCompacted) {
		return nil, nil
	}
	if err != nil || len(batches) == 0 || !batches[0].IsControl() {
		return nil, err
	}
	var r record.Reader
	if err := r.Reset(batches[0], metalog.BatchBytesMax); err != nil {
		return nil, err
	}
	if !r.Next() {
		return nil, r.Err()
	}
	kind, err := record.ParseControlKey(r.Record().Key)
	if err != nil || kind != record.ControlLeaderChange {
		return nil, err
	}
	control, _, err := kmeta.ReadControl(int16(kind), r.Record().Value)
	if err != nil {
		return nil, err
	}
	var ids []int32
	for _, v := range control.(*kmeta.LeaderChange).Voters {
		ids = append(ids, v.VoterID)
	}
	slices.Sort(ids)
	return ids, nil
}

// NoteJoined writes an observer's quorum-state into the new metadata log directory, so that the node never starts a cluster of its own
// on that empty log.
func NoteJoined(fsys vfs.FS, dir string, c *Cluster) error {
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	state := electionState{LeaderID: c.Quorum.LeaderID, LeaderEpoch: Epoch(c.Quorum.LeaderEpoch), VotedID: -1}
	if err := vfs.WriteFile(fsys, path.Join(dir, quorumStateFile), state.encode()); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(dir))
}

// WrongNodeID is the error for a single node whose metadata log was written under another id.
func WrongNodeID(id, stored int32) error {
	return fmt.Errorf("this node's id is %d, but the metadata log is of broker %d: set node.id, "+
		"in the configuration and in meta.properties, to what it was", id, stored)
}
