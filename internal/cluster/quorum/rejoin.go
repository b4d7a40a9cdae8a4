package quorum

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
)

// A voter without quorum-state or without a log is new, or has lost what it once acknowledged. It cannot
// tell which, so until it has caught up with a leader it supports a candidate in two cases only (I6):
//
//   - it has heard from every other voter, and none has a longer log than the candidate;
//   - no voter that it has heard from within liveWithin has any log, so the cluster is new.
//
// Its own log may name no voters, or former ones. So the voters that the candidate names count too.
//
// rejoinFile marks that state across restarts. It is empty, and Kafka ignores it.
const rejoinFile = "quire-catching-up"

// A rejoinState exists while this voter may lack records that it has acknowledged.
type rejoinState struct {
	since time.Time
	// target is the log end offset of the leader of epoch. The log is complete once this node has committed up to target.
	epoch  Epoch
	target Offset
}

// A logPosition orders logs as an election does.
type logPosition struct {
	epoch Epoch
	end   Offset
}

func (a logPosition) before(b logPosition) bool {
	return a.epoch < b.epoch || (a.epoch == b.epoch && a.end < b.end)
}

func (q *Quorum) position() logPosition { return logPosition{q.log.EpochBefore(q.stable), q.stable} }

func (q *Quorum) loadRejoin(hasElectionState bool) error {
	if !q.o.Controller {
		return nil
	}
	_, err := q.o.FS.Stat(path.Join(q.log.Dir(), rejoinFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	wasCatchingUp := err == nil
	lostLog := q.log.End() == 0 && q.o.HasPartitions
	if wasCatchingUp || !hasElectionState || lostLog {
		return q.beginRejoin()
	}
	return nil
}

func (q *Quorum) beginRejoin() error {
	q.rejoin = &rejoinState{since: time.Now()}
	return vfs.WriteFile(q.o.FS, path.Join(q.log.Dir(), rejoinFile), nil)
}

// noteLeaderEnd sets the offset that a rejoining voter must reach, once for each leader epoch.
func (q *Quorum) noteLeaderEnd(epoch Epoch, end Offset) {
	if r := q.rejoin; r != nil && epoch > r.epoch {
		r.epoch, r.target = epoch, end
	}
}

// finishRejoin lets this node vote normally again once its log has caught up, it leads, or it has voted in the first election of a new
// cluster.
func (q *Quorum) finishRejoin() error {
	r := q.rejoin
	if r == nil {
		return nil
	}
	votedInNewCluster := q.election.VotedID >= 0 && !q.clusterExists()
	caughtUp := r.target > 0 && q.log.Committed() >= r.target
	if !caughtUp && !votedInNewCluster && !q.leads() {
		return nil
	}
	if err := q.o.FS.Remove(path.Join(q.log.Dir(), rejoinFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	q.rejoin = nil
	return q.o.FS.SyncDir(q.log.Dir())
}

func (q *Quorum) clusterExists() bool {
	for _, p := range q.peers {
		if p.position.end > 0 {
			return true
		}
	}
	return q.stable > 0 || q.o.HasPartitions
}

// maySupport reports whether this node may vote for a candidate with that log and those voters, or be that candidate. keeps I6
func (q *Quorum) maySupport(candidate logPosition, candidateVoters []int32) bool {
	if q.rejoin == nil {
		return true
	}
	if candidate.end == 0 && q.clusterExists() {
		return false
	}
	voters := slices.Concat(q.voters.IDs(), candidateVoters)
	for _, id := range voters {
		switch p := q.peers[id]; {
		case id == q.o.NodeID:
		case p == nil || p.heardAt.Before(q.rejoin.since):
			return !q.clusterExists() && time.Since(q.rejoin.since) > q.liveWithin()
		case candidate.before(p.position):
			return false
		}
	}
	return len(voters) > 0
}
