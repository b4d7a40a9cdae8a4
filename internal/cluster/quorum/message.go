package quorum

import (
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/record"
)

// A message goes from one voter to another as the body of a private.RaftKey request. It is encoded with Kafka's wire types:
//
//	kind int8 | cluster id string | from int32, uuid | to int32, uuid | sender's address string |
//	sender's last epoch int32, log end int64 | raft message without entries, bytes | record batches
//
// In place of batches, a heartbeat response has one byte of flags, unless no flag is set.
//
// In place of batches, a vote or pre-vote request has the ids of the sender's voters, int32 each. After the log end, kindSuperseded
// has the epoch and the end offset of the recovered copy.
type message struct {
	kind      messageKind
	clusterID string
	from, to  replicaKey // to.directory is zero in a static quorum
	address   string
	position  logPosition
	raft      *pb.Message // for kindRaft
	batches   []record.Batch
	slowDisk  bool
	voters    []int32     // the voters that a candidate knows; nil if it does not send them
	copied    logPosition // for kindSuperseded, the end of the recovered copy; zero if it is not sent

	unreachable bool // brokers may be unable to reach the sender
}

const (
	flagSlowDisk byte = 1 << iota
	flagUnreachable
)

func (m *message) flags() (flags byte) {
	if m.slowDisk {
		flags |= flagSlowDisk
	}
	if m.unreachable {
		flags |= flagUnreachable
	}
	return flags
}

type messageKind int8

const (
	kindRaft         messageKind = iota
	kindGreeting                 // asks for the receiver's log position
	kindPosition                 // the response to kindGreeting
	kindLostLog                  // the sender has lost records that it acknowledged to the receiver
	kindNeedSnapshot             // the receiver is behind the start of the sender's log
	kindSuperseded               // the quorum was recovered, and the new one starts at the position's end
)

func (m *message) isResponse() bool {
	if m.kind == kindRaft {
		return raft.IsResponseMsg(m.raft.GetType())
	}
	return m.kind == kindPosition || m.kind == kindLostLog
}

// raftBytesMax bounds a raft message without its entries.
const raftBytesMax = 256

func (m *message) encode() ([]byte, error) {
	b := kbin.AppendString(kbin.AppendInt8(nil, int8(m.kind)), m.clusterID)
	for _, key := range []replicaKey{m.from, m.to} {
		b = kbin.AppendUuid(kbin.AppendInt32(b, key.id), key.directory)
	}
	b = kbin.AppendString(b, m.address)
	b = kbin.AppendInt64(kbin.AppendInt32(b, int32(m.position.epoch)), int64(m.position.end))
	if m.kind == kindSuperseded {
		b = kbin.AppendInt64(kbin.AppendInt32(b, int32(m.copied.epoch)), int64(m.copied.end))
	}
	if m.kind != kindRaft {
		return b, nil
	}
	r := m.raft
	head, err := proto.Marshal(&pb.Message{
		Type: r.Type, Term: r.Term, LogTerm: r.LogTerm, Index: r.Index, Commit: r.Commit,
		Reject: r.Reject, RejectHint: r.RejectHint, Context: r.Context,
	})
	b = kbin.AppendBytes(b, head)
	for _, batch := range m.batches {
		b = append(b, batch...)
	}
	for _, id := range m.voters {
		b = kbin.AppendInt32(b, id)
	}
	if flags := m.flags(); flags != 0 && r.GetType() == pb.MsgHeartbeatResp {
		b = append(b, flags)
	}
	return b, err
}

// decodeMessage decodes a message, and makes all checks that do not depend on the receiver's state. The result points into data. keeps I7
func decodeMessage(data []byte) (*message, error) {
	r := kbin.Reader{Src: data}
	m := &message{
		kind: messageKind(r.Int8()), clusterID: r.String(), from: replicaKey{r.Int32(), r.Uuid()}, to: replicaKey{r.Int32(), r.Uuid()},
		address: r.String(), position: logPosition{Epoch(r.Int32()), Offset(r.Int64())},
	}
	var head []byte
	if m.kind == kindRaft {
		head = r.Bytes()
	}
	if m.kind == kindSuperseded && len(r.Src) > 0 {
		m.copied = logPosition{Epoch(r.Int32()), Offset(r.Int64())}
	}
	if !r.Ok() || m.kind < kindRaft || m.kind > kindSuperseded || m.from.id < 0 || len(head) > raftBytesMax {
		return nil, errors.New("invalid header")
	}
	if m.kind != kindRaft {
		return m, nil
	}
	m.raft = &pb.Message{}
	if err := proto.Unmarshal(head, m.raft); err != nil {
		return nil, err
	}
	m.raft.From, m.raft.To, m.raft.Entries = new(raftID(m.from.id)), new(raftID(m.to.id)), nil
	term := m.raft.GetTerm()
	validEpochs := term > 0 && term < math.MaxInt32 && m.raft.GetLogTerm() <= term
	validOffsets := max(m.raft.GetIndex(), m.raft.GetCommit(), m.raft.GetRejectHint()) <= math.MaxInt64/2
	if !validEpochs || !validOffsets {
		return nil, errors.New("epoch or offset out of range")
	}
	switch m.raft.GetType() {
	case pb.MsgApp:
		return m, addEntries(m.raft, r.Src)
	case pb.MsgHeartbeat, pb.MsgHeartbeatResp:
		if len(r.Src) > 0 {
			m.slowDisk, m.unreachable = r.Src[0]&flagSlowDisk != 0, r.Src[0]&flagUnreachable != 0
		}
		m.raft.Context = nil // only ReadIndex uses it
	case pb.MsgVote, pb.MsgPreVote:
		for len(r.Src) >= 4 {
			m.voters = append(m.voters, r.Int32())
		}
	case pb.MsgAppResp, pb.MsgVoteResp, pb.MsgPreVoteResp, pb.MsgTimeoutNow:
	default:
		return nil, fmt.Errorf("unexpected type %v", m.raft.GetType())
	}
	return m, nil
}

// addEntries gives an append message the entries of the batches in data.
func addEntries(m *pb.Message, data []byte) error {
	batches, err := metalog.Split(data)
	if err != nil || len(batches) == 0 {
		return err
	}
	from, first, previous := Offset(m.GetIndex()), batches[0], Epoch(m.GetLogTerm())
	containsFrom := first.BaseOffset() <= from && from <= first.LastOffset()
	epochsInOrder := previous <= first.LeaderEpoch() && uint64(batches[len(batches)-1].LeaderEpoch()) <= m.GetTerm()
	// A probe may begin inside a batch. The entry before it then belongs to the same batch, and so has the same epoch.
	epochChangesInBatch := first.BaseOffset() < from && first.LeaderEpoch() != previous
	if !containsFrom || !epochsInOrder || epochChangesInBatch {
		return fmt.Errorf("the batches do not continue offset %d of epoch %d", from, previous)
	}
	for _, b := range batches {
		if _, err := new(metalog.Voters).After(b); err != nil {
			return err
		}
	}
	m.Entries = entriesOf(batches, from)
	return nil
}
