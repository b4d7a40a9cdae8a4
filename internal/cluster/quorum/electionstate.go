package quorum

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"go.etcd.io/raft/v3"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
)

// An electionState is the content of the file quorum-state. The file is one line of JSON, whose format depends on kraft.version.
type electionState struct {
	LeaderID        int32
	LeaderEpoch     Epoch
	VotedID         int32
	VotedDirectory  string
	DynamicVoters   bool // data_version 1
	CurrentVoterIDs []int32
}

func (q electionState) encode() []byte {
	if q.DynamicVoters {
		return fmt.Appendf(nil, `{"leaderId":%d,"leaderEpoch":%d,"votedId":%d,"votedDirectoryId":%q,"data_version":1}`,
			q.LeaderID, q.LeaderEpoch, q.VotedID, q.VotedDirectory)
	}
	b := fmt.Appendf(nil, `{"clusterId":"","leaderId":%d,"leaderEpoch":%d,"votedId":%d,"appliedOffset":0,"currentVoters":[`,
		q.LeaderID, q.LeaderEpoch, q.VotedID)
	for i, id := range q.CurrentVoterIDs {
		if i > 0 {
			b = append(b, ',')
		}
		b = fmt.Appendf(b, `{"voterId":%d}`, id)
	}
	return append(b, `],"data_version":0}`...)
}

func decodeElectionState(data []byte) (electionState, error) {
	var raw struct {
		LeaderID      *int32 `json:"leaderId"`
		LeaderEpoch   *Epoch `json:"leaderEpoch"`
		VotedID       int32  `json:"votedId"`
		Voted         string `json:"votedDirectoryId"`
		Version       int    `json:"data_version"`
		CurrentVoters []struct {
			VoterID int32 `json:"voterId"`
		} `json:"currentVoters"`
	}
	if err := json.Unmarshal(data, &raw); err != nil {
		return electionState{}, err
	}
	if raw.LeaderID == nil || raw.LeaderEpoch == nil || *raw.LeaderEpoch < 0 {
		return electionState{}, errors.New("leaderId or leaderEpoch is missing or negative")
	}
	q := electionState{
		LeaderID: *raw.LeaderID, LeaderEpoch: *raw.LeaderEpoch, VotedID: raw.VotedID, VotedDirectory: raw.Voted,
		DynamicVoters: raw.Version == 1,
	}
	for _, v := range raw.CurrentVoters {
		q.CurrentVoterIDs = append(q.CurrentVoterIDs, v.VoterID)
	}
	return q, nil
}

const quorumStateFile = "quorum-state"

// vote returns the candidate that this node supports in the epoch, or -1. The leader counts, because Kafka drops votedId once it knows
// the leader.
func (q electionState) vote() int32 {
	if q.VotedID >= 0 {
		return q.VotedID
	}
	return max(q.LeaderID, -1)
}

// CheckState fails if the quorum-state file in dir cannot be read.
func CheckState(fsys vfs.FS, dir string) error {
	_, _, err := readElection(fsys, dir)
	return err
}

func readElection(fsys vfs.FS, dir string) (state electionState, found bool, err error) {
	name := path.Join(dir, quorumStateFile)
	data, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return electionState{LeaderID: -1, VotedID: -1}, false, nil
	}
	if err != nil {
		return state, false, err
	}
	if state, err = decodeElectionState(data); err != nil {
		return state, false, fmt.Errorf("%s is damaged: %w; move the file away, "+
			"and the epoch is taken from the metadata log and the other voters", name, err)
	}
	return state, true, nil
}

// loadElection reads quorum-state, and checks the static voters against it. It reports whether the file exists.
func (q *Quorum) loadElection() (bool, error) {
	state, found, err := readElection(q.o.FS, q.log.Dir())
	if err != nil {
		return false, err
	}
	q.election = state
	if last := q.log.EpochBefore(q.log.End()); last > state.LeaderEpoch {
		q.election.LeaderEpoch, q.election.LeaderID, q.election.VotedID = last, -1, -1
	}
	if !q.o.Controller || len(q.log.Voters().Members) > 0 {
		return found, nil
	}
	return found, q.resolveStaticVoters(state)
}

// saveElection writes quorum-state if the epoch, the vote or this node's leadership changed. keeps I3
func (q *Quorum) saveElection() error {
	status := q.raft.BasicStatus()
	next := electionState{LeaderEpoch: Epoch(status.GetTerm()), LeaderID: nodeID(status.Lead), VotedID: nodeID(status.GetVote())}
	leads := status.RaftState == raft.StateLeader || (q.sole() && next.VotedID == q.o.NodeID)
	if leads {
		next.LeaderID = q.o.NodeID
	}
	stored := q.election
	voteStored := next.VotedID < 0 || next.VotedID == stored.vote()
	leadershipStored := !leads || stored.LeaderID == q.o.NodeID
	if next.LeaderEpoch == stored.LeaderEpoch && voteStored && leadershipStored {
		return nil
	}
	if next.LeaderID == next.VotedID {
		next.VotedID = -1
	}
	return q.writeElection(next)
}

func (q *Quorum) writeElection(next electionState) error {
	next.DynamicVoters, next.CurrentVoterIDs = q.voters.KRaftVersion > 0, q.voters.IDs()
	voted, _ := q.voters.find(next.VotedID)
	next.VotedDirectory = voted.VoterDirectoryID.String()
	name := path.Join(q.log.Dir(), quorumStateFile)
	err := vfs.WriteFile(q.o.FS, name, next.encode())
	if storage.IsTemporary(err) { // only a leader can commit the deletion that frees the disk
		if inPlace := vfs.OverwriteText(q.o.FS, name, next.encode()); !errors.Is(inPlace, fs.ErrNotExist) {
			err = inPlace
		}
	}
	if err != nil {
		return err
	}
	q.election = next
	return nil
}
