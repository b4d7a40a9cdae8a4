package quorum

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// This file is the new quorum's side of a recovery (I9). The former voters may come back with their disks, and could elect
// each other. The new quorum ignores their messages, and tells them of the recovery.

// noticeEvery is how often the leader sends a recovery notice to the former voters.
const noticeEvery = time.Second

// fromFormerQuorum reports whether a message is from a voter whose log is from before the last recovery. keeps I9
func (q *Quorum) fromFormerQuorum(m *message) bool {
	return !q.status.Load().Voters.has(m.from) && q.log.Image().Recovery().Precedes(m.position.end)
}

// runNotices sends recovery notices to the former voters while this node leads. It stops for good, even across a restart, once the
// former quorum has been seen with a leader. That quorum was not lost then, and voters of older releases would stop on any notice.
func (q *Quorum) runNotices() {
	recovered := func(s metalog.State) bool { return s.Image.Recovery().Start > 0 }
	reports := rate.Sometimes{Interval: 30 * time.Second}
	var notLost metadata.Offset // the start of the recovery whose former quorum was seen with a leader
	for timing.Sleep(q.ctx, noticeEvery) {
		state, err := q.log.State().Await(q.ctx, recovered)
		if err != nil {
			return
		}
		r := state.Image.Recovery()
		former := q.formerAddresses(r)
		if leader := q.formerLeader(q.ctx, slices.Collect(maps.Values(former)), r); leader != nil {
			if notLost != r.Start {
				q.markNotLost(r)
			}
			notLost = r.Start
			reports.Do(func() {
				guard.SecondQuorum.Error(q.o.Logger,
					"two quorums run with this cluster's id: the one that `quire cluster recover` replaced has a leader. "+
						"Stop its voters, or this node if the recovery was a rehearsal", "address", leader.address)
			})
		}
		if notLost == r.Start || len(former) == 0 || q.markedNotLost(r) {
			continue
		}
		for id, address := range former {
			q.notify(id, address, r)
		}
	}
}

// notLostFile returns the path of an empty marker file. The file exists if the quorum that r replaced was seen with a leader. Kafka
// ignores the file.
func (q *Quorum) notLostFile(r metadata.Recovery) string {
	return path.Join(q.log.Dir(), fmt.Sprint("quire-not-lost-", r.Start))
}

func (q *Quorum) markNotLost(r metadata.Recovery) {
	if err := vfs.WriteFile(q.o.FS, q.notLostFile(r), nil); err != nil {
		q.o.Logger.Error("cannot record that the former quorum runs, so a restart of this node may stop its voters", "error", err)
	}
}

// markedNotLost reports whether notLostFile exists. It also returns true if that cannot be determined, because a wrong notice can stop
// a voter.
func (q *Quorum) markedNotLost(r metadata.Recovery) bool {
	_, err := q.o.FS.Stat(q.notLostFile(r))
	return !errors.Is(err, fs.ErrNotExist)
}

// formerAddresses returns the recipients of a notice about r: the voters that r replaced, and one former voter that has sent a message
// since the last call.
func (q *Quorum) formerAddresses(r metadata.Recovery) map[int32]string {
	s := q.status.Load()
	former := map[int32]string{}
	for id, address := range r.Voters {
		if s.Leader == q.o.NodeID && s.Voters.Address(id) != address {
			former[id] = address
		}
	}
	select {
	case m := <-q.formerVoters:
		former[m.from.id] = m.address
	default:
	}
	return former
}

// notify sends one recovery notice in the background. Most attempts fail, because the former voter is gone.
func (q *Quorum) notify(id int32, address string, r metadata.Recovery) {
	notice := message{
		kind: kindSuperseded, clusterID: q.o.ClusterID, from: q.self(), to: replicaKey{id: id}, address: q.ownAddress(),
		position: logPosition{end: r.Start}, copied: logPosition{r.FromEpoch, r.FromEnd},
	}
	q.background.Go(func() {
		ctx, cancel := context.WithTimeout(q.ctx, 2*noticeEvery)
		defer cancel()
		body, err := notice.encode()
		var stream *peer.Stream
		if err == nil {
			stream, err = q.openStream(ctx, address)
		}
		if err == nil {
			defer stream.Close()
			err = stream.Send(ctx, &private.Message{APIKey: private.RaftKey, Body: body})
			timing.Sleep(ctx, pollInterval) // there is no response, so the message gets time to arrive before the stream closes
		}
		if err != nil {
			q.o.Logger.Debug("cannot reach a former voter", "address", address, "error", err)
		}
	})
}
