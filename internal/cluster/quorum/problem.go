package quorum

import (
	"fmt"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/wire/peer"
)

// This file explains to operators what is wrong with the quorum.

// Problem returns an error that says what is wrong with this node's part in the quorum and how to fix it, or nil. It never waits for
// the disk.
func (q *Quorum) Problem() error {
	// The status is loaded first, so that the report is not older than it.
	s, r := q.status.Load(), q.report.Load()
	withdrawn := s.Leader < 0 && r.status.Leader == q.o.NodeID // see withdrawLeadership
	switch {
	case q.mu.hung():
		return fmt.Errorf("a write to %s has not finished within %v: check the disk", q.log.Dir(), slowDiskMax)
	case withdrawn && time.Since(q.reportTime()) >= q.o.Timers.tick():
		return fmt.Errorf("this node has given up the leadership of the quorum, and waits for a write to %s", q.log.Dir())
	}
	return r.problem
}

// findProblem computes the result of Problem for a status. mu is held.
func (q *Quorum) findProblem(s Status) error {
	former, listed := q.voters.find(q.o.NodeID)
	switch {
	case s.Err != nil:
		return s.Err
	case s.Stalled:
		return fmt.Errorf("%s cannot be written: free some disk space, or raise the limit on open files", q.log.Dir())
	case listed && q.o.Controller && !q.votesIn(q.voters):
		return fmt.Errorf("voter %d has directory id %s, but this node's is %s, so it is an observer. If its disk was replaced, "+
			"run `quire cluster add-voter %[1]d`",
			q.o.NodeID, former.VoterDirectoryID, q.o.DirectoryID)
	case s.Leader >= 0:
		return nil
	case q.rejoin != nil && listed && q.clusterExists():
		return fmt.Errorf("%s, and this voter does not vote because its metadata log is new or incomplete: start %s",
			noLeader, units.Nodes("voter", q.voters.IDs()))
	}
	return &NoLeaderError{Silent: q.silentVoters(), seeds: q.seeds(), lastTry: q.problem}
}

// MissingVote returns an error if this node is a controller but not a voter. The quorum then works, but survives fewer failures than
// its number of controllers suggests.
func (q *Quorum) MissingVote() error {
	if v := q.status.Load().Voters; q.o.Controller && len(v.Members) > 0 && !q.votesIn(v) {
		return fmt.Errorf("this node has the controller role, but only %s can elect a controller: "+
			"run `quire cluster add-voter %d`, or set process.roles=broker", units.Nodes("voter", v.IDs()), q.o.NodeID)
	}
	return nil
}

const noLeader = "the controller quorum has no leader"

// A NoLeaderError is the Problem that every node has while the quorum has no leader.
type NoLeaderError struct {
	Silent  []int32 // the voters that do not answer; only a voter knows them
	seeds   []string
	lastTry error
}

func (e *NoLeaderError) Error() string {
	if len(e.Silent) > 0 {
		return e.Effect() + "; " + e.Fix()
	}
	return e.Effect() + ": " + e.Fix()
}

// Effect is the part of the message that says what is wrong.
func (e *NoLeaderError) Effect() string {
	const effect = noLeader + ", so topics, configs and partition leaders cannot change"
	if len(e.Silent) > 0 {
		return effect + ": there is no answer from " + units.Nodes("voter", e.Silent)
	}
	return effect
}

// Fix is the part of the message that says what to do.
func (e *NoLeaderError) Fix() string {
	fix := "start a majority of the controllers if they have stopped, and check that this node reaches " + strings.Join(e.seeds, ", ")
	if cause := e.Unwrap(); cause != nil {
		return fmt.Sprintf("%s (last try: %s)", fix, peer.Explain(cause))
	}
	return fix
}

// Unwrap returns why the last search for the leader failed, if the message names that.
func (e *NoLeaderError) Unwrap() error {
	if len(e.Silent) > 0 {
		return nil
	}
	return e.lastTry
}

// silentVoters returns the voters that this one has not heard from lately. Without a leader, every voter asks the others for votes.
func (q *Quorum) silentVoters() (ids []int32) {
	for _, id := range q.voters.IDs() {
		p := q.peers[id]
		silent := p == nil || time.Since(p.heardAt) > q.o.Timers.fetch()
		if id != q.o.NodeID && q.votesIn(q.voters) && silent {
			ids = append(ids, id)
		}
	}
	return ids
}
