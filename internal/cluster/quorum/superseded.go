package quorum

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
)

// This file is the former quorum's side of a recovery (I9). A node learns of one in three ways:
//
//	how                                           the node yields if its quorum has no leader, and
//	a voter starts, and a seed is the new voter   at once, before the voters that return with it can elect each other
//	a voter gets a notice                         has had none for Timers.lostAfter
//	a node downloads the new quorum's snapshot    has had none for Timers.lostAfter
//
// A voter yields by stopping. Another node follows the new quorum, or stops if that would drop metadata.

// supersededFile keeps a voter that has yielded from starting. It holds the Recovery as JSON, or nothing. Kafka ignores it.
const supersededFile = "quire-superseded"

// ErrSuperseded means that this node's metadata log belongs to a quorum that was replaced.
var ErrSuperseded = errors.New("the controller quorum was rebuilt by `quire cluster recover`")

// keepMetadata is the advice at the end of every error about a metadata log that may have changes which no other node has.
const keepMetadata = "Keep this node's metadata log, which may be the newest, " +
	"and see docs/how-to/troubleshoot.md#if-an-old-controller-comes-back"

// hasMoreThanCopy reports whether this log may have changes that the recovered copy lacks. It is true if the end of that copy is unknown.
func (q *Quorum) hasMoreThanCopy(r metadata.Recovery) bool {
	end := q.log.End()
	return logPosition{r.FromEpoch, r.FromEnd}.before(logPosition{q.log.EpochBefore(end), end})
}

// describeLoss returns advice for the operator, which depends on whether this log is newer than the recovered copy.
func (q *Quorum) describeLoss(r metadata.Recovery) string {
	if !q.hasMoreThanCopy(r) {
		return fmt.Sprintf("The recovery had all of this node's metadata. To join the new quorum, move %s out of the log directory, "+
			"name the new voters in controller.quorum.bootstrap.servers, and start the node again", q.log.Dir())
	}
	if r.FromEnd == 0 {
		return keepMetadata
	}
	end := q.log.End()
	return fmt.Sprintf("The recovered copy ends at offset %d of epoch %d, but this node's is newer: offset %d of epoch %d. %s",
		r.FromEnd, r.FromEpoch, end, q.log.EpochBefore(end), keepMetadata)
}

func (q *Quorum) supersededError(r metadata.Recovery) error {
	return fmt.Errorf("%w, and this node was a voter of the former one. If that was a rehearsal or a mistake, stop the recovered node, "+
		"delete the file %s, and start this node again. %s", ErrSuperseded, path.Join(q.log.Dir(), supersededFile), q.describeLoss(r))
}

// checkSuperseded fails if this voter has stopped for a recovered quorum before.
func (q *Quorum) checkSuperseded() error {
	data, err := vfs.ReadFile(q.o.FS, path.Join(q.log.Dir(), supersededFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var r metadata.Recovery
	if json.Unmarshal(data, &r) != nil {
		r = metadata.Recovery{} // older releases wrote an empty file
	}
	return q.supersededError(r)
}

// markSuperseded writes supersededFile, and returns the error with which this voter stops.
func (q *Quorum) markSuperseded(r metadata.Recovery) error {
	data, err := json.Marshal(r)
	if err == nil {
		err = vfs.WriteFile(q.o.FS, path.Join(q.log.Dir(), supersededFile), data)
	}
	return errors.Join(q.supersededError(r), err)
}

// formerLeader asks addresses for a leader of a quorum that r replaced.
func (q *Quorum) formerLeader(ctx context.Context, addresses []string, r metadata.Recovery) *otherLeader {
	return q.findLeader(ctx, addresses, func(l otherLeader) bool { return l.precedes(r) })
}

// ownQuorumLost reports whether this node's quorum has had no leader for Timers.lostAfter, so that the node may yield to the recovered
// quorum. keeps I9
func (q *Quorum) ownQuorumLost(r metadata.Recovery) bool {
	leaderless := func() (bool, []string) {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.status.Load().Leader < 0 && time.Since(q.leaderlessSince) > q.o.Timers.lostAfter(), q.seeds()
	}
	lost, seeds := leaderless()
	if !lost || q.formerLeader(q.ctx, seeds, r) != nil {
		return false
	}
	stillLost, _ := leaderless() // a leader may have appeared while the seeds were asked
	return stillLost && q.ctx.Err() == nil
}

// checkReplacedBy fails a voter's startup if leader belongs to a recovered quorum that replaced this node's quorum, and the replaced
// quorum has no leader.
func (q *Quorum) checkReplacedBy(ctx context.Context, leader *otherLeader) error {
	s, err := q.snapshotOf(ctx, leader)
	if err != nil {
		q.o.Logger.Warn("cannot read the snapshot of the active controller yet", "address", leader.address, "error", err)
		return nil // the observer tries again
	}
	r := s.Image().Recovery()
	if !r.Precedes(q.log.End()) || q.formerLeader(ctx, q.seeds(), r) != nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return q.markSuperseded(r)
}

// handleNotices handles the notices of a recovered quorum.
func (q *Quorum) handleNotices() {
	warnings := rate.Sometimes{Interval: time.Minute}
	for {
		var m *message
		select {
		case <-q.ctx.Done():
			return
		case m = <-q.notices:
		}
		r := metadata.Recovery{Start: m.position.end, FromEpoch: m.copied.epoch, FromEnd: m.copied.end}
		s := q.status.Load()
		// A sender with this node's id and directory id runs on a copy of this node's disk, so the disk was not lost.
		isCopy := m.from == q.self()
		switch {
		case !q.votesIn(s.Voters) || !r.Precedes(q.log.End()):
		case s.Leader >= 0 || isCopy:
			warnings.Do(func() {
				guard.SecondQuorum.Warn(q.o.Logger,
					"ignoring a node that `quire cluster recover` made the only voter of this cluster: stop that node",
					"node", m.from.id, "address", m.address)
			})
		case q.ownQuorumLost(r):
			q.leave(q.markSuperseded(r))
			return
		}
	}
}

// checkRecovered returns nil if this node may install a snapshot of the leader at address. If the snapshot is of a recovery that lacks
// some of this node's metadata, the node stops, because a running broker would treat the missing topics as deleted. keeps I9
func (q *Quorum) checkRecovered(address string, s *metalog.Snapshot) (err error) {
	r := s.Image().Recovery()
	switch {
	case !r.Precedes(q.log.End()):
		return nil
	case !q.ownQuorumLost(r):
		return fmt.Errorf("%s leads a recovered quorum, which this node follows only when its own has had no leader for %v",
			address, q.o.Timers.lostAfter())
	case q.votesIn(q.status.Load().Voters):
		err = q.markSuperseded(r)
	case q.hasMoreThanCopy(r):
		err = fmt.Errorf("%w. %s", ErrSuperseded, q.describeLoss(r))
	default:
		return nil
	}
	q.leave(err)
	return err
}
