package quorum

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// restartRaft replaces the raft node by a new follower with the durable state, as a restart of the process would. mu is held.
func (q *Quorum) restartRaft() (err error) {
	if q.voters.source != q.log.Voters() {
		q.voters = q.currentVoters()
	}
	q.stable = q.log.End()
	q.raft, err = raft.NewRawNode(&raft.Config{
		ID: raftID(q.o.NodeID), Storage: raftStorage{q}, Applied: uint64(q.log.Committed()),
		ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks,
		MaxSizePerMsg: math.MaxUint64, MaxCommittedSizePerReady: math.MaxUint64, // keeps I1
		MaxInflightMsgs: 8, CheckQuorum: true, PreVote: true, DisableProposalForwarding: true,
		Logger: raftLogger{q.o.Logger},
	})
	return err
}

// drive gives raft one input, and then stores, sends and commits what raft asks for. Every use of raft goes through drive.
func (q *Quorum) drive(input func() error) (err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.publish()
	if q.err == nil {
		q.err = q.log.State().Load().Err
	}
	if q.err != nil {
		return q.err
	}
	defer func() {
		q.fetched, q.snapshot = false, nil
		switch p := recover().(type) {
		case nil:
		case readError:
			err = q.diskFailed(p.error)
		case contradiction:
			err = errors.Join(p, q.restartRaft())
		default:
			panic(p) // a bug, after which the state cannot be trusted
		}
	}()
	err = q.withKeepAlive(input)
	for q.err == nil && q.raft.HasReady() {
		if err := q.withKeepAlive(q.handleReady); err != nil {
			return q.diskFailed(err)
		}
	}
	if invariants.Enabled && err == nil && q.err == nil {
		q.checkState()
	}
	return err
}

// A contradiction is an assertion in raft that failed on a peer's message. drive drops that message and restarts raft.
type contradiction struct{ assertion any }

func (c contradiction) Error() string {
	return fmt.Sprintf("a message contradicts this node's metadata log: %v", c.assertion)
}

// stepPeer gives raft a message from another node. A failed assertion in raft may be that node's fault here, so it becomes a
// contradiction instead of stopping this node. keeps I7
func (q *Quorum) stepPeer(m *pb.Message) error {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case runtime.Error, readError:
			panic(p)
		default:
			if text, ok := p.(string); ok && strings.HasPrefix(text, invariants.Prefix) {
				panic(p)
			}
			panic(contradiction{p})
		}
	}()
	return q.raft.Step(m)
}

// diskFailed handles an error of the metadata log. After a temporary error, such as a full disk, it truncates the unflushed batches and
// restarts raft, so that the write is retried. Any other error fails the log for good.
func (q *Quorum) diskFailed(err error) error {
	if _, final := errors.AsType[*storage.FailedError](err); !final && storage.IsTemporary(err) {
		undo := q.log.Truncate(max(q.stable, q.log.Committed()))
		if undo == nil {
			if !q.stalled {
				q.o.Logger.Error("cannot write to the metadata log; this node's metadata falls behind until it can", "error", err)
			}
			q.stalled = true
			status := q.raft.BasicStatus()
			q.stalledUnder = leaderHint{id: nodeID(status.Lead), epoch: Epoch(status.GetTerm())}
			return errors.Join(err, q.restartRaft())
		}
		err = errors.Join(err, undo)
	}
	q.log.Fail(err)
	q.err = q.log.State().Load().Err
	return q.err
}

// handleReady processes one raft.Ready: it stores the new state, then sends the messages, and then commits. keeps I3
func (q *Quorum) handleReady() error {
	rd := q.raft.Ready()
	if rd.MustSync || !raft.IsEmptySnap(rd.Snapshot) {
		if err := q.persist(rd); err != nil {
			return err
		}
	}
	for _, m := range rd.Messages {
		if invariants.Enabled {
			q.checkDurable(m)
		}
		q.sendRaft(m)
	}
	q.raft.Advance(rd)
	for _, m := range rd.Messages {
		if m.GetType() == pb.MsgSnap { // the follower downloads the snapshot itself, and raft's probes notice when it is done
			q.raft.ReportSnapshot(m.GetTo(), raft.SnapshotFinish)
		}
	}
	if n := len(rd.CommittedEntries); n > 0 {
		q.log.Commit(Offset(rd.CommittedEntries[n-1].GetIndex()))
	}
	if err := q.finishRejoin(); err != nil {
		return err
	}
	if q.voters.source != q.log.Voters() {
		// A follower may have skipped or undone several changes of the voters, so it starts raft again. keeps I4
		return q.restartRaft()
	}
	return nil
}

func (q *Quorum) persist(rd raft.Ready) error {
	defer func(began time.Time) { q.lastWrite = time.Since(began) }(time.Now())
	if err := q.saveElection(); err != nil {
		return err
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := q.log.Install(q.snapshot); err != nil {
			return err
		}
		q.stable = q.log.End()
	}
	if len(rd.Entries) > 0 {
		if err := q.store(rd.Entries); err != nil {
			return err
		}
	}
	q.stalled = false
	return nil
}

// store writes raft's new entries to the log and flushes it. An empty first entry, with which raft begins a term, becomes a
// LeaderChange batch.
func (q *Quorum) store(entries []*pb.Entry) (err error) {
	from := Offset(entries[0].GetIndex() - 1)
	if len(entries[0].Data) == 0 { // keeps I2
		if q.leaderChange, err = controlBatch(q.leaderChangeRecord()); err != nil {
			return err
		}
		q.leaderChange.SetBaseOffset(from)
		q.leaderChange.SetLeaderEpoch(Epoch(entries[0].GetTerm()))
	}
	if from < q.stable {
		q.stable = from
		if err := q.log.Truncate(from); err != nil {
			return err
		}
	}
	if q.log.End() <= from { // on the leader, propose has appended the batches already
		for _, b := range q.batchesOf(entries) {
			if err := q.log.Append(b); err != nil {
				return err
			}
		}
	}
	if err := q.log.Flush(); err != nil {
		return err
	}
	q.stable = q.log.End()
	return nil
}

func (q *Quorum) leaderChangeRecord() *kmeta.LeaderChange {
	change := &kmeta.LeaderChange{LeaderID: q.o.NodeID}
	for _, id := range q.voters.IDs() {
		change.Voters = append(change.Voters, kmeta.Voter{VoterID: id})
		p := q.peers[id]
		granted := p != nil && p.granted == q.election.LeaderEpoch
		if id == q.o.NodeID || granted {
			change.GrantingVoters = append(change.GrantingVoters, kmeta.Voter{VoterID: id})
		}
	}
	return change
}

func controlBatch(records ...kmeta.ControlRecord) (record.Batch, error) {
	b := record.NewBuilder()
	b.Attributes = record.AttrControl
	for _, r := range records {
		key := record.AppendControlKey(nil, record.ControlType(r.ControlType()))
		b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Key: key, Value: kmeta.AppendControl(nil, r, 0)})
	}
	return b.Batch(nil)
}

// changeVoters tells raft of the voter that the leader has just added or removed. keeps I4
func (q *Quorum) changeVoters() {
	before := q.voters.IDs()
	q.voters = q.currentVoters()
	after := q.voters.IDs()
	change := func(kind pb.ConfChangeType, ids, except []int32) {
		for _, id := range ids {
			if !slices.Contains(except, id) {
				q.raft.ApplyConfChange(&pb.ConfChange{Type: kind.Enum(), NodeId: new(raftID(id))})
			}
		}
	}
	change(pb.ConfChangeAddNode, after, before)
	change(pb.ConfChangeRemoveNode, before, after)
}

// knownLeader returns the leader, or -1. Raft forgets it at each failed write, but a broker with a full disk must reach the controller.
func (q *Quorum) knownLeader() int32 {
	status, last := q.raft.BasicStatus(), q.stalledUnder
	forgotten := q.stalled && status.Lead == raft.None && status.RaftState == raft.StateFollower
	if forgotten && last.epoch == q.election.LeaderEpoch && last.id != q.o.NodeID {
		return last.id
	}
	return nodeID(status.Lead)
}

func (q *Quorum) leads() bool { return q.raft.BasicStatus().RaftState == raft.StateLeader }
