package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/wire/peer"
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

type rejoinState struct {
	since time.Time
	// The log is complete once target, the log end of the leader of epoch, is committed here.
	epoch  Epoch
	target Offset
}

// A logPosition orders logs as an election does.
type logPosition struct {
	epoch Epoch
	end   Offset
}

func (a logPosition) before(b logPosition) bool {
	return a.epoch < b.epoch || a.epoch == b.epoch && a.end < b.end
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
	if err == nil || !hasElectionState || q.log.End() == 0 && q.o.HasPartitions {
		return q.beginRejoin()
	}
	return nil
}

func (q *Quorum) beginRejoin() error {
	q.rejoin = &rejoinState{since: time.Now()}
	return vfs.WriteFile(q.o.FS, path.Join(q.log.Dir(), rejoinFile), nil)
}

// noteLeaderEnd sets the offset to catch up to.
func (q *Quorum) noteLeaderEnd(epoch Epoch, end Offset) {
	if r := q.rejoin; r != nil && epoch > r.epoch {
		r.epoch, r.target = epoch, end
	}
}

// finishRejoin ends the restriction when the log has caught up, or when this node has voted to found the cluster.
func (q *Quorum) finishRejoin() error {
	r := q.rejoin
	if r == nil {
		return nil
	}
	founder := q.election.VotedID >= 0 && !q.clusterExists()
	if caughtUp := r.target > 0 && q.log.Committed() >= r.target; !caughtUp && !founder && !q.leads() {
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

// findProblem is Problem under a status. mu is held.
func (q *Quorum) findProblem(s Status) error {
	former, listed := q.voters.find(q.o.NodeID)
	switch {
	case s.Err != nil:
		return s.Err
	case s.Stalled:
		return fmt.Errorf("%s cannot be written: free some disk space", q.log.Dir())
	case listed && q.o.Controller && !q.votesIn(q.voters):
		return fmt.Errorf("voter %d has directory id %s, but this node's is %s, so it only observes. If its disk was replaced, run `quire cluster add-voter %[1]d`",
			q.o.NodeID, former.VoterDirectoryID, q.o.DirectoryID)
	case s.Leader >= 0:
		return nil
	case q.rejoin != nil && listed && q.clusterExists():
		return fmt.Errorf("%s, and this voter does not vote because its metadata log is new or incomplete: start %s",
			noLeader, units.Nodes("voter", q.voters.IDs()))
	}
	return &NoLeaderError{Silent: q.silentVoters(), seeds: q.seeds(), lastTry: q.problem}
}

// MissingVote is not nil on a controller that only observes. The quorum works, but survives fewer failures than it seems to.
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
	const effect = noLeader + ", so topics, configs and partition leaders cannot change"
	fix := fmt.Sprintf("start a majority of the controllers if they have stopped, and check that this node reaches %s",
		strings.Join(e.seeds, ", "))
	switch {
	case len(e.Silent) > 0:
		return fmt.Sprintf("%s: there is no answer from %s; %s", effect, units.Nodes("voter", e.Silent), fix)
	case e.lastTry != nil:
		return fmt.Sprintf("%s: %s (last try: %s)", effect, fix, peer.Explain(e.lastTry))
	}
	return effect + ": " + fix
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
		if p := q.peers[id]; id != q.o.NodeID && q.votesIn(q.voters) && (p == nil || time.Since(p.heardAt) > q.o.Timers.fetch()) {
			ids = append(ids, id)
		}
	}
	return ids
}
