package quorum

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/base/invariants"
)

// checkDurable checks that the vote or the records that a message acknowledges are stored. mu is held.
func (q *Quorum) checkDurable(m *pb.Message) {
	if m.GetReject() {
		return
	}
	switch epoch := Epoch(m.GetTerm()); m.GetType() {
	case pb.MsgVoteResp:
		voteStored := q.election.LeaderEpoch == epoch && q.election.vote() == nodeID(m.GetTo())
		invariants.Check(q.election.LeaderEpoch > epoch || voteStored,
			"quorum I3: a vote for %d in epoch %d is sent, but quorum-state is %+v", nodeID(m.GetTo()), epoch, q.election)
	case pb.MsgAppResp:
		invariants.Check(Offset(m.GetIndex()) <= q.stable, "quorum I3: offset %d is acknowledged, but the stored log ends at %d",
			m.GetIndex(), q.stable)
	}
}

// checkState checks the invariants after each input that raft has processed without an error. mu is held.
func (q *Quorum) checkState() {
	committed := q.log.Committed()
	invariants.Check(committed <= q.stable && q.stable == q.log.End(), "quorum I3: committed %d, stored %d, log end %d",
		committed, q.stable, q.log.End())
	invariants.Check(q.voters.source == q.log.Voters(), "quorum I4: raft's voters are not those of the log")
	if q.raft.BasicStatus().RaftState == raft.StateLeader {
		invariants.Check(q.log.EpochBefore(q.stable) == q.election.LeaderEpoch, "quorum I2: the leader of epoch %d has no batch of it",
			q.election.LeaderEpoch)
		invariants.Check(q.votesIn(q.voters), "quorum I5: the leader is not among the voters %s", q.voters)
	}
}
