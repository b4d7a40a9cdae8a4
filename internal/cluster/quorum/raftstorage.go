package quorum

import (
	"errors"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/record"
)

// raftStorage implements raft.Storage on the metadata log. Quorum.mu is held in all its methods.
type raftStorage struct{ q *Quorum }

// A readError is the panic value for a failed read inside raft, which cannot return such an error. drive recovers it.
type readError struct{ error }

func (s raftStorage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	q := s.q
	conf := pb.EnsureConfState(nil)
	for _, id := range q.voters.IDs() {
		if id != q.o.NodeID || q.votesIn(q.voters) { // skips a voter with this node's id and a former directory id
			conf.Voters = append(conf.Voters, raftID(id))
		}
	}
	state := &pb.HardState{
		Term:   new(uint64(q.election.LeaderEpoch)),
		Vote:   new(raftID(q.election.vote())),
		Commit: new(uint64(q.log.Committed())),
	}
	return state, conf, nil
}

// Entries ignores raft's size limit, and applies its own at the end of a batch. keeps I1
func (s raftStorage) Entries(lo, hi, _ uint64) ([]*pb.Entry, error) {
	batches, err := s.q.log.Read(Offset(lo-1), Offset(hi-1))
	if errors.Is(err, metalog.ErrCompacted) {
		return nil, raft.ErrCompacted
	}
	if err != nil {
		panic(readError{err})
	}
	return entriesOf(batches, Offset(lo-1)), nil
}

func (s raftStorage) Term(i uint64) (uint64, error) {
	epoch := s.q.log.EpochBefore(Offset(i)) // read before the check below, because retention may move the base in between
	if Offset(i) < s.q.log.Base().End {
		return 0, raft.ErrCompacted
	}
	if Offset(i) > s.q.stable {
		return 0, raft.ErrUnavailable
	}
	return uint64(epoch), nil
}

func (s raftStorage) LastIndex() (uint64, error)  { return uint64(s.q.stable), nil }
func (s raftStorage) FirstIndex() (uint64, error) { return uint64(s.q.log.Base().End) + 1, nil }

func (s raftStorage) Snapshot() (*pb.Snapshot, error) {
	return s.q.raftSnapshot(s.q.log.NewestSnapshot()), nil
}

// raftSnapshot describes a snapshot to raft. Its voters are placeholders, because raft ignores a snapshot that does not list the
// receiver. The real voters take effect when raft restarts after the snapshot is installed.
func (q *Quorum) raftSnapshot(id metalog.SnapshotID) *pb.Snapshot {
	conf := pb.EnsureConfState(nil)
	conf.Voters, conf.Learners = []uint64{raftID(q.o.NodeID) + 1}, []uint64{raftID(q.o.NodeID)}
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(uint64(id.End)), Term: new(uint64(id.Epoch)), ConfState: conf}}
}

// filler is the data of an entry that is not the last of its batch. Only a leader's first entry is empty.
var filler = []byte{0}

// entriesOf returns one entry for each offset of the batches from an offset on.
func entriesOf(batches []record.Batch, from Offset) (entries []*pb.Entry) {
	for _, b := range batches {
		term := new(uint64(b.LeaderEpoch()))
		for offset := max(from, b.BaseOffset()); offset <= b.LastOffset(); offset++ {
			e := &pb.Entry{Term: term, Index: new(uint64(offset) + 1), Data: filler}
			if offset == b.LastOffset() {
				e.Data = b
			}
			entries = append(entries, e)
		}
	}
	return entries
}

// batchesOf is the reverse of entriesOf.
func (q *Quorum) batchesOf(entries []*pb.Entry) (batches []record.Batch) {
	for _, e := range entries {
		if len(e.Data) == 0 {
			batches = append(batches, q.leaderChange)
		} else if len(e.Data) > len(filler) {
			batches = append(batches, e.Data)
		}
	}
	return batches
}
