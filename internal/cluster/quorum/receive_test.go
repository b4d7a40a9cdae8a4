package quorum

import (
	"context"
	"log/slog"
	"math"
	"net"
	"strings"
	"syscall"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/peer"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testDir = "__cluster_metadata-0"

// openVoter opens voter 1 of three, whose messages go nowhere. Its clock does not run.
func openVoter(t testing.TB, fsys *vfs.Mem) *Quorum {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	file, err := storage.OpenLog(storage.LogOptions{
		FS: fsys, Dir: testDir, Partition: storage.MetadataPartition, TopicID: metadataTopicID, Config: storage.DefaultConfig(),
		Metadata: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(file.Abandon)
	log, err := metalog.Open(metalog.Options{FS: fsys, Log: file, Logger: logger, SnapshotBytes: math.MaxInt64})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(log.Close)
	o := Options{NodeID: 1, ClusterID: "c", FS: fsys, Log: log, Logger: logger, Controller: true, Endpoints: []kmeta.VoterEndpoint{{Host: "h", Port: 1}}}
	o.Dialer = &peer.Dialer{Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }}
	for id := range int32(3) {
		o.StaticVoters = append(o.StaticVoters, kmeta.QuorumVoter{VoterID: id + 1, Endpoints: o.Endpoints})
	}
	q, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(q.Close)
	return q
}

func batchAt(t testing.TB, offset Offset, epoch Epoch, records int) record.Batch {
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch = offset, epoch
	for range records {
		b.Add(record.Record{Value: kmeta.AppendValue(nil, &kmeta.NoOpRecord{}, 0)})
	}
	batch, err := b.Batch(nil)
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func raftMessage(kind pb.MessageType, term, index, logTerm, commit uint64, batches ...record.Batch) *message {
	return &message{clusterID: "c", from: replicaKey{id: 2}, to: replicaKey{id: 1}, position: logPosition{1, 3}, batches: batches,
		raft: &pb.Message{Type: kind.Enum(), Term: &term, Index: &index, LogTerm: &logTerm, Commit: &commit}}
}

func encoded(t testing.TB, m *message) []byte {
	body, err := m.encode()
	if err != nil {
		t.Fatal(err)
	}
	return body
}

// receiveNow is Receive without the queue.
func (q *Quorum) receiveNow(body []byte) error {
	m, err := q.decodeForSelf(body)
	if m == nil {
		return err
	}
	return q.deliver(context.Background(), m)
}

func (q *Quorum) mustReceive(t testing.TB, m *message) {
	t.Helper()
	if err := q.receiveNow(encoded(t, m)); err != nil {
		t.Fatal(err)
	}
}

// follower has two batches of three records from epoch 1. The first is committed.
func follower(t testing.TB, fsys *vfs.Mem) *Quorum {
	q := openVoter(t, fsys)
	q.mustReceive(t, raftMessage(pb.MsgApp, 1, 0, 0, 3, batchAt(t, 0, 1, 3), batchAt(t, 3, 1, 3)))
	return q
}

func badMessages(t testing.TB) map[string]*message {
	edit := func(f func(*message)) *message {
		m := raftMessage(pb.MsgHeartbeat, 1, 0, 0, 0)
		f(m)
		return m
	}
	flipped := batchAt(t, 6, 1, 1)
	flipped[len(flipped)-1]++
	return map[string]*message{
		"cluster id":                 edit(func(m *message) { m.clusterID = "other" }),
		"give each node its own":     edit(func(m *message) { m.from.id = 1 }),
		"check the addresses":        edit(func(m *message) { m.to.id = 3 }),
		"invalid header":             edit(func(m *message) { m.kind = 9 }),
		"unexpected type":            raftMessage(pb.MsgProp, 1, 0, 0, 0),
		"out of range":               raftMessage(pb.MsgApp, 1<<40, 0, 0, 0),
		"wrong checksum":             raftMessage(pb.MsgApp, 1, 6, 1, 0, flipped),
		"do not continue":            raftMessage(pb.MsgApp, 1, 6, 1, 0, batchAt(t, 7, 1, 1)),
		"does not follow":            raftMessage(pb.MsgApp, 1, 6, 1, 0, batchAt(t, 6, 1, 1), batchAt(t, 8, 1, 1)),
		"offset 4 is inside a batch": raftMessage(pb.MsgHeartbeat, 1, 0, 0, 4),
		"offset 7 is inside a batch": raftMessage(pb.MsgApp, 1, 6, 1, 7, batchAt(t, 6, 1, 3)),
		"offset 5 is inside a batch": raftMessage(pb.MsgApp, 2, 5, 1, 0, batchAt(t, 5, 2, 3)),
		"offset 6 is inside a batch": raftMessage(pb.MsgApp, 1, 3, 1, 0, batchAt(t, 3, 1, 5)),
	}
}

// keeps I1, I7
func TestBadMessagesChangeNothing(t *testing.T) {
	for want, m := range badMessages(t) {
		q := follower(t, vfs.NewMem())
		if err := q.receiveNow(encoded(t, m)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
		if s := q.Status().Load(); s.Err != nil || s.End != 6 || s.HighWatermark != 3 {
			t.Errorf("%s: status %+v", want, s)
		}
	}
}

// keeps I7
func FuzzReceive(f *testing.F) {
	for _, m := range badMessages(f) {
		f.Add(encoded(f, m))
	}
	f.Add(encoded(f, raftMessage(pb.MsgApp, 2, 3, 1, 5, batchAt(f, 3, 2, 2))))
	f.Add(encoded(f, raftMessage(pb.MsgVote, 2, 6, 1, 0)))
	f.Fuzz(func(t *testing.T, body []byte) {
		q := follower(t, vfs.NewMem())
		refusal := q.receiveNow(body)
		s := q.Status().Load()
		if _, err := q.awaitReplay(t.Context(), s.HighWatermark); err != nil || s.Err != nil || s.HighWatermark < 3 || s.End < s.HighWatermark {
			t.Fatalf("status %+v, replay %v, refusal %v", s, err, refusal)
		}
	})
}

// A probe begins inside a batch, and replaces the uncommitted tail. What is stored survives a power cut. keeps I1, I3
func TestTruncationAndVoteAreDurable(t *testing.T) {
	for seed := range uint64(20) {
		fsys := vfs.NewMem()
		q := follower(t, fsys)
		q.mustReceive(t, raftMessage(pb.MsgApp, 1, 6, 1, 3, batchAt(t, 6, 1, 4)))
		q.mustReceive(t, raftMessage(pb.MsgApp, 2, 4, 1, 3, batchAt(t, 3, 1, 3), batchAt(t, 6, 2, 1)))
		vote := raftMessage(pb.MsgVote, 3, 7, 2, 0)
		vote.raft.Context = []byte("CampaignTransfer")
		q.mustReceive(t, vote)
		q = openVoter(t, fsys.AfterCrash(seed))
		if q.position() != (logPosition{2, 7}) || q.election.LeaderEpoch != 3 || q.election.vote() != 2 {
			t.Fatalf("seed %d: log %+v, quorum-state %+v", seed, q.position(), q.election)
		}
	}
}

// keeps I6
func TestVoterThatLostItsTailStopsVoting(t *testing.T) {
	fsys := vfs.NewMem()
	beat := raftMessage(pb.MsgHeartbeat, 1, 0, 0, 9)
	beat.position.end = 9
	follower(t, fsys).mustReceive(t, beat)
	q := openVoter(t, fsys.AfterCrash(1))
	if q.maySupport(logPosition{1, 6}, nil) {
		t.Error("it supports a candidate without the records that it lost")
	}
	rest := raftMessage(pb.MsgApp, 1, 6, 1, 9, batchAt(t, 6, 1, 3))
	rest.position.end = 9
	if q.mustReceive(t, rest); !q.maySupport(logPosition{1, 9}, nil) {
		t.Error("it does not vote after it has caught up")
	}
}

// keeps I7
func TestOnlyAPeersMessageIsBlamedOnThePeer(t *testing.T) {
	q := follower(t, vfs.NewMem())
	commitsTooFar := raftMessage(pb.MsgHeartbeat, 1, 0, 0, 9).raft // raft asserts that its log has the commit
	commitsTooFar.From, commitsTooFar.To = new(raftID(2)), new(raftID(1))
	if err := q.drive(func() error { return q.stepPeer(commitsTooFar) }); err == nil || !strings.Contains(err.Error(), "contradicts") {
		t.Errorf("a message that raft refuses gave %v", err)
	}
	for name, bug := range map[string]func() error{
		"in a tick": func() error { panic("a bug") },
		"in a step": func() error {
			node := q.raft
			defer func() { q.raft = node }()
			q.raft = nil
			return q.stepPeer(commitsTooFar)
		},
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("a panic %s was swallowed", name)
				}
			}()
			t.Log(q.drive(bug))
		}()
	}
}
