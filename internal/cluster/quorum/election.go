package quorum

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/quire-log/quire/internal/base/timing"
)

// runTicks is raft's clock. It counts ticks, not time, so a pause of this process starts no election.
func (q *Quorum) runTicks() {
	var lastWrite time.Duration
	for {
		s, err := q.status.Await(q.ctx, func(s Status) bool { return !s.Active || !q.soleIn(s.Voters) })
		if err != nil || s.Err != nil {
			return
		}
		interval := q.o.Timers.tick()
		if s.Leader < 0 {
			// Epochs without a leader suggest that the disks are too slow for the timeout, so each one doubles it, up to three times.
			failedEpochs := max(s.Epoch-q.log.EpochBefore(s.End)-1, 0)
			interval = q.o.Timers.election() / electionTicks << min(failedEpochs, 3)
			// The other voters probably need as long to store their votes as this node's last write took.
			interval = max(interval, min(lastWrite, slowDiskMax)*2/electionTicks)
		}
		if !timing.Sleep(q.ctx, timing.UntilTick(q.o.NodeID, interval)) {
			return
		}
		q.driveAndLog(func() error {
			lastWrite = q.lastWrite
			q.raft.Tick()
			q.yieldIfStalled()
			if q.rejoin != nil {
				q.greetVoters()
			}
			return nil
		})
	}
}

// driveAndLog calls drive for an input whose result no caller needs, and logs a failure. Disk errors are logged where they occur.
func (q *Quorum) driveAndLog(input func() error) {
	if err := q.drive(input); err != nil {
		if s := q.status.Load(); s.Err == nil && !s.Stalled {
			q.o.Logger.Error("the controller quorum failed to process an event", "error", err)
		}
	}
}

// planCampaign starts an election without waiting for the timeout, unless a leader appears first.
// Pre-vote keeps a mistaken voter from unseating a leader that the others still hear. mu is held.
func (q *Quorum) planCampaign(absent int32) {
	if q.campaign != nil || !q.votesIn(q.voters) || q.raft.BasicStatus().Lead != raft.None {
		return
	}
	rank := slices.Index(slices.DeleteFunc(q.voters.IDs(), func(id int32) bool { return id == absent }), q.o.NodeID)
	stagger := q.o.Timers.election() * 3 / 4 / electionTicks // so that two voters do not split the vote
	q.campaign = time.AfterFunc(stagger/3+time.Duration(rank)*stagger, func() {
		q.driveAndLog(func() error {
			planned := q.campaign != nil
			q.campaign = nil
			if !planned || q.raft.BasicStatus().RaftState == raft.StateCandidate {
				return nil
			}
			return q.raft.Campaign()
		})
	})
}

// outranks reports whether the sender of a pre-vote request is a better candidate than this node: it has the newer log, or an equal log
// and a lower id. Two voters whose requests cross would grant each other's, and then each would vote for itself. So the worse candidate
// ignores the grants that it gets. It does so for one attempt only, because the other may be unable to win. mu is held.
func (q *Quorum) outranks(m *message) bool {
	own, theirs := q.position(), logPosition{Epoch(m.raft.GetLogTerm()), Offset(m.raft.GetIndex())}
	betterCandidate := own.before(theirs) || (own == theirs && m.from.id < q.o.NodeID)
	return Epoch(m.raft.GetTerm()) > q.election.LeaderEpoch && q.voters.has(m.from) && betterCandidate
}

// senderIsStranded reports whether m is the pre-vote request of a removed voter that has reached a later epoch than this leader's.
// That node follows no leader of an earlier epoch, and raft ignores it, so it would never get metadata again. mu is held.
func (q *Quorum) senderIsStranded(m *message) bool {
	// A pre-vote is for the epoch after the sender's.
	laterEpoch := m.raft.GetType() == pb.MsgPreVote && Epoch(m.raft.GetTerm())-1 > q.election.LeaderEpoch
	removed := !q.voters.has(m.from) && m.position.before(q.position())
	return laterEpoch && removed && q.leads()
}

// enterEpoch makes this node a follower without a leader in a later epoch. mu is held.
func (q *Quorum) enterEpoch(epoch Epoch) error {
	if err := q.writeElection(electionState{LeaderEpoch: epoch, LeaderID: -1, VotedID: -1}); err != nil {
		return q.diskFailed(err)
	}
	return q.restartRaft()
}

// transferLeadership asks the live voter with the longest log to take over. It reports whether there is one. mu is held.
func (q *Quorum) transferLeadership(except int32) bool {
	return q.transferTo(func(id int32) bool { return id != except })
}

// transferTo is like transferLeadership, but considers only the voters that eligible accepts.
func (q *Quorum) transferTo(eligible func(id int32) bool) bool {
	if !q.leads() {
		return false
	}
	var best, match uint64
	q.raft.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		p := q.peers[nodeID(id)]
		if p == nil || !eligible(nodeID(id)) {
			return
		}
		if live := time.Since(p.heardAt) < q.o.Timers.fetch(); live && pr.Match > match {
			best, match = id, pr.Match
		}
	})
	if best != raft.None {
		q.raft.TransferLeader(best)
	}
	return best != raft.None
}
