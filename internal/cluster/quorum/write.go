package quorum

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// writeTimeout bounds a write whose followers answer heartbeats but store nothing.
const writeTimeout = 30 * time.Second

// Write waits until the whole log is committed, calls decide with its state, and appends the batches that decide returns. It returns
// when they are committed and replayed. Writes run one at a time. The error is ErrNotLeader unless this node is the active leader of
// epoch throughout.
func (q *Quorum) Write(ctx context.Context, epoch Epoch, decide func(metalog.State) ([]record.Batch, error)) error {
	err := q.write(ctx, epoch, decide)
	if s := q.status.Load(); err != nil && (s.Err != nil || s.Stalled) && !q.soleIn(s.Voters) {
		return ErrNotLeader // this node's disk failed, and another voter takes over
	}
	return err
}

func (q *Quorum) write(ctx context.Context, epoch Epoch, decide func(metalog.State) ([]record.Batch, error)) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	select {
	case q.writes <- struct{}{}:
		defer func() { <-q.writes }()
	case <-ctx.Done():
		return ctx.Err()
	}
	state, err := q.awaitCommitted(ctx, epoch)
	if v := q.log.Voters(); err == nil && v.Since == 0 && v.KRaftVersion > 0 {
		// The voters that formatting wrote are in no log yet, so observers would never learn them.
		var first []record.Batch
		if first, err = votersBatch(v.Members, &kmeta.KRaftVersion{KRaftVersion: v.KRaftVersion}); err == nil {
			state, err = q.commit(ctx, epoch, first)
		}
	}
	if err != nil {
		return err
	}
	batches, err := decide(state)
	if err == nil && len(batches) > 0 {
		_, err = q.commit(ctx, epoch, batches)
	}
	return err
}

func (q *Quorum) commit(ctx context.Context, epoch Epoch, batches []record.Batch) (metalog.State, error) {
	if err := q.drive(func() error { return q.propose(epoch, batches) }); err != nil {
		return metalog.State{}, err
	}
	return q.awaitCommitted(ctx, epoch)
}

// awaitCommitted waits until the whole log is committed and replayed.
func (q *Quorum) awaitCommitted(ctx context.Context, epoch Epoch) (metalog.State, error) {
	s, err := q.status.Await(ctx, func(s Status) bool { return !s.Active || s.Epoch != epoch || s.HighWatermark == s.End })
	switch {
	case err != nil:
		return metalog.State{}, err
	case s.Err != nil:
		return metalog.State{}, s.Err
	case !s.Active || s.Epoch != epoch:
		return metalog.State{}, ErrNotLeader
	}
	return q.awaitReplay(ctx, s.End)
}

func (q *Quorum) awaitReplay(ctx context.Context, end Offset) (metalog.State, error) {
	state, err := q.log.State().Await(ctx, func(s metalog.State) bool { return s.End >= end || s.Err != nil })
	return state, errors.Join(err, state.Err)
}

// propose appends batches to the log and then gives them to raft. In this order, a full disk fails only the write, and does not end the
// leader epoch.
func (q *Quorum) propose(epoch Epoch, batches []record.Batch) error {
	if !q.leads() || q.election.LeaderEpoch != epoch || q.raft.BasicStatus().LeadTransferee != raft.None {
		return ErrNotLeader
	}
	for _, b := range batches {
		b.SetBaseOffset(q.log.End())
		b.SetLeaderEpoch(epoch)
		err := q.log.Append(b)
		if _, full := errors.AsType[*storage.DiskFullError](err); full && q.log.End() == q.stable {
			if q.transferLeadership(-1) {
				return ErrNotLeader
			}
			return err
		}
		if err != nil {
			return q.diskFailed(err)
		}
	}
	for _, b := range batches { // one raft message per batch, so that no message exceeds the request size limit
		m := &pb.Message{Type: pb.MsgProp.Enum(), From: new(raftID(q.o.NodeID)), Entries: entriesOf([]record.Batch{b}, 0)}
		if err := q.raft.Step(m); err != nil {
			return q.diskFailed(err)
		}
	}
	if q.voters.source != q.log.Voters() {
		q.changeVoters()
	}
	return nil
}
