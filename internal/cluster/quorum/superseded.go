package quorum

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire/peer"
)

// After metalog.Recover, the former voters may come back with their disks, and could elect each other. The new quorum ignores
// them and tells them so, and each then stops for good (I9).
//
// supersededFile marks that across restarts. It is empty, and Kafka ignores it.
const supersededFile = "quire-superseded"

// noticeEvery is how often the leader tells the addresses of the former voters.
const noticeEvery = time.Second

// ErrSuperseded means that this node's metadata log belongs to a quorum that was replaced.
var ErrSuperseded = errors.New("the controller quorum was rebuilt by `quire cluster recover`")

func (q *Quorum) superseded() error {
	return fmt.Errorf("%w, and this node was a voter of the former one. Move the directory %s out of the log directory, name the new voters in "+
		"controller.quorum.bootstrap.servers, and start the node again", ErrSuperseded, q.log.Dir())
}

// checkSuperseded fails if this log has been told before.
func (q *Quorum) checkSuperseded() error {
	_, err := q.o.FS.Stat(path.Join(q.log.Dir(), supersededFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil:
		return q.superseded()
	}
	return err
}

// hearSuperseded handles the notice that a new quorum starts at an offset.
func (q *Quorum) hearSuperseded(start Offset) {
	if q.votesIn(q.status.Load().Voters) && (metadata.Recovery{Start: start}).Precedes(q.log.End()) {
		q.leave(errors.Join(q.superseded(), vfs.WriteFile(q.o.FS, path.Join(q.log.Dir(), supersededFile), nil)))
	}
}

// fromFormerQuorum reports whether a message is from a voter whose log is from before the last recovery. keeps I9
func (q *Quorum) fromFormerQuorum(m *message) bool {
	return !q.status.Load().Voters.has(m.from) && q.log.Image().Recovery().Precedes(m.position.end)
}

// runNotices tells the former voters, while this node leads. One that asks is told at once.
func (q *Quorum) runNotices() {
	recovered := func(s metalog.State) bool { return s.Image.Recovery().Start > 0 }
	for q.ctx.Err() == nil {
		state, err := q.log.State().Await(q.ctx, recovered)
		if err != nil {
			return
		}
		r, s := state.Image.Recovery(), q.status.Load()
		for id, address := range r.Voters {
			if s.Leader == q.o.NodeID && s.Voters.Address(id) != address {
				q.notify(id, address, r.Start)
			}
		}
		select {
		case m := <-q.formerVoters:
			q.notify(m.from.id, m.address, r.Start)
			peer.Sleep(q.ctx, pollInterval/5, nil)
		case <-time.After(noticeEvery):
		case <-q.ctx.Done():
		}
	}
}

// notify sends one notice in the background. Most fail, since the node is gone.
func (q *Quorum) notify(id int32, address string, start Offset) {
	q.background.Go(func() {
		ctx, cancel := context.WithTimeout(q.ctx, 2*noticeEvery)
		defer cancel()
		notice := message{kind: kindSuperseded, clusterID: q.o.ClusterID, from: q.self(), to: replicaKey{id: id}, position: logPosition{end: start}}
		body, err := notice.encode()
		var stream *peer.Stream
		if err == nil {
			stream, err = q.openStream(ctx, address)
		}
		if err == nil {
			defer stream.Close()
			err = stream.Send(ctx, &peer.Private{APIKey: peer.RaftKey, Body: body})
			peer.Sleep(ctx, pollInterval, nil) // a message has no response that says when it has arrived
		}
		if err != nil {
			q.o.Logger.Debug("cannot reach a former voter", "address", address, "error", err)
		}
	})
}

// checkRecovered refuses the first snapshot of a recovered quorum if this log has more than the copy that it was made from.
// A running broker would take the missing topics as deleted. keeps I9
func (q *Quorum) checkRecovered(s *metalog.Snapshot) error {
	r, end := s.Image().Recovery(), q.log.End()
	own := logPosition{q.log.EpochBefore(end), end}
	if !r.Precedes(end) || !(logPosition{r.FromEpoch, r.FromEnd}).before(own) {
		return nil
	}
	err := fmt.Errorf("%w from a copy of the metadata that ends at offset %d of epoch %d, but this node's is newer: offset %d of epoch %d. To keep the newer changes, "+
		"stop all nodes and recover again from this copy. To drop them, move the directory %s out of the log directory, and start the node again",
		ErrSuperseded, r.FromEnd, r.FromEpoch, own.end, own.epoch, q.log.Dir())
	q.leave(err)
	return err
}
