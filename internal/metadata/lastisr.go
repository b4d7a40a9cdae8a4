package metadata

import (
	"encoding/binary"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

// LastISR is what the controller remembers of a partition for its next election. See docs/decisions/0054.
//
// Replay derives it from Kafka's own fields, cautiously, so it holds whichever controller wrote a record. Where Quire's controller
// knows more than those fields say, it adds the whole value to the record as a tagged field.
type LastISR struct {
	// Members were in sync when the high watermark could last move, or have been since. Each has had every committed record.
	// The last leader comes first, and the others follow by id.
	Members []int32
	// Unclean is the last election that may have dropped committed records. It is zero if there was none.
	Unclean UncleanElection
	// Unheard are the former members without which that election recorded a possible loss, for as long as they can still rule it out.
	Unheard []int32
	// Unconfirmed is the last election by logs for which no two members vouched beyond doubt. It is zero if there was none.
	Unconfirmed UnconfirmedElection
	// WaitedMs is how much of its time limit the open election has used.
	WaitedMs int64
}

// An UncleanElection begins a new history of a partition. What a replica knew to be committed before it no longer counts.
// Each of its offsets may be UnknownOffset.
type UncleanElection struct {
	Epoch Epoch  // the leader epoch that it began
	End   Offset // of the elected log, or of a longer one from before Epoch that was elected later
	// LostFrom and LostTo are the committed offsets that it has dropped. If LostTo is unknown, it may have dropped any from LostFrom on.
	LostFrom, LostTo Offset
	// GivenUpEpoch follows the leader epoch of that log's last batch. It is 0 if that is unknown.
	GivenUpEpoch Epoch
}

// An UnconfirmedElection may have dropped committed records, if only because one disk was wrong.
type UnconfirmedElection struct {
	Epoch Epoch // the leader epoch that it began
	// PossibleFrom is the offset from which it has recorded a possible loss, or UnknownOffset.
	PossibleFrom Offset
	// KeptEpoch is the leader epoch of the elected log's batch before PossibleFrom, or -1.
	KeptEpoch Epoch
	// Elected is the end of the elected log, or that of an earlier such election which a replica has missed.
	Elected LogEnd
	// Torn means that the elected log had cut a write there. If another replica returns with that write, it is a possible loss.
	Torn bool
}

// A LogEnd is a log end offset, with the leader epoch of the last batch or -1.
type LogEnd struct {
	Epoch  Epoch
	Offset Offset
}

// Before orders logs as an election does.
func (e LogEnd) Before(other LogEnd) bool {
	return e.Epoch < other.Epoch || (e.Epoch == other.Epoch && e.Offset < other.Offset)
}

// MayHaveDropped reports whether an election may have dropped committed records of a leader epoch. It returns the last such election's.
func (l LastISR) MayHaveDropped(epoch Epoch) (election Epoch, may bool) {
	election = max(l.Unclean.Epoch, l.Unconfirmed.Epoch)
	return election, election > max(epoch, 0)
}

// RecordedLoss reports whether an election after a leader epoch has recorded a loss. The table of losses may have had no room for it.
func (l LastISR) RecordedLoss(epoch Epoch) bool {
	after := max(epoch, 0)
	return l.Unclean.Epoch > after || (l.Unconfirmed.Epoch > after && l.Unconfirmed.PossibleFrom >= 0)
}

// UncleanElectionIn returns an election of which only the leader epoch is known.
func UncleanElectionIn(epoch Epoch) UncleanElection {
	return UncleanElection{Epoch: epoch, End: UnknownOffset, LostFrom: UnknownOffset, LostTo: UnknownOffset}
}

// Equal reports whether both say the same.
func (l LastISR) Equal(other LastISR) bool {
	return slices.Equal(l.Members, other.Members) && l.Unclean == other.Unclean && slices.Equal(l.Unheard, other.Unheard) &&
		l.WaitedMs == other.WaitedMs && l.Unconfirmed == other.Unconfirmed
}

// WithMembers returns l with those of the brokers as members that have a replica. leader comes first if it is one of them.
func (l LastISR) WithMembers(replicas []int32, leader int32, brokers ...[]int32) LastISR {
	l.Members = nil
	for _, id := range replicas {
		if slices.ContainsFunc(brokers, func(ids []int32) bool { return slices.Contains(ids, id) }) {
			l.Members = append(l.Members, id)
		}
	}
	slices.Sort(l.Members)
	if i := slices.Index(l.Members, leader); i > 0 {
		copy(l.Members[1:], l.Members[:i])
		l.Members[0] = leader
	}
	return l
}

// LastLeader returns the member that led last, or -1 if there are no members.
func (l LastISR) LastLeader() int32 {
	if len(l.Members) == 0 {
		return -1
	}
	return l.Members[0]
}

// LastISR returns what the controller remembers. Do not change its Members.
func (p *Partition) LastISR() LastISR {
	if p.lastISR != nil {
		return *p.lastISR
	}
	return p.impliedLastISR()
}

// impliedLastISR is what Kafka's fields say without the records before them, as in a snapshot of Kafka.
func (p *Partition) impliedLastISR() LastISR {
	if p.Leader < 0 && len(p.LastKnownELR) == 1 {
		return LastISR{}.WithMembers(p.Replicas, p.LastKnownELR[0], p.ISR, p.ELR, p.LastKnownELR)
	}
	return LastISR{}.WithMembers(p.Replicas, p.Leader, p.ISR, p.ELR)
}

// derivedLastISR is the value after a change that does not state it.
func (p *Partition) derivedLastISR(before *Partition) LastISR {
	l := before.LastISR()
	l.Unheard = nil   // another controller may have let them truncate
	if p.Leader < 0 { // the high watermark stands still
		return l.WithMembers(p.Replicas, l.LastLeader(), l.Members)
	}
	const recovering = 1 // the leader recovery state after an unclean election
	if p.Leader != before.Leader && p.LeaderRecoveryState == recovering && len(p.Replicas) > 1 {
		l.Unclean = UncleanElectionIn(p.LeaderEpoch)
	}
	l.WaitedMs = 0
	return l.WithMembers(p.Replicas, p.Leader, p.ISR, p.ELR)
}

// setLastISR is for a partition that no image has yet. Most partitions need no memory for the value.
func (p *Partition) setLastISR(l LastISR) {
	p.lastISR = nil
	if !l.Equal(p.impliedLastISR()) {
		p.lastISR = &l
	}
}

// StateLastISR makes l the value after a change of the partition. It adds to r only what replay would not derive.
func (p *Partition) StateLastISR(r *kmeta.PartitionChangeRecord, l LastISR) {
	if !l.Equal(p.changed(r).LastISR()) {
		r.UnknownTags = append(r.UnknownTags, l.tag())
	}
}

// The tagged field is big-endian. Bytes after the last field are ignored, so that a later release can add some.
//
//	unclean election  epoch int32, end int64, lost from int64, lost to int64
//	unused            12 bytes
//	waited            ms int64
//	counts            members uint16, unheard uint16
//	lists             an int32 for each of the members, and then for each of the unheard
//	unconfirmed       epoch int32, possible from int64, kept epoch int32, elected epoch int32 and offset int64, torn one byte
//	given up          epoch int32
//
// What is left out after the lists is zero. 0.6.0 ends before torn.
type lastISRHead struct {
	Epoch                 Epoch
	End, LostFrom, LostTo Offset
	_                     [12]byte
	WaitedMs              int64
	Members, Unheard      uint16
}

type lastISRTail struct {
	Unconfirmed  UnconfirmedElection
	GivenUpEpoch Epoch
}

func (l LastISR) tag() kmeta.Tag {
	head := lastISRHead{
		Epoch: l.Unclean.Epoch, End: l.Unclean.End, LostFrom: l.Unclean.LostFrom, LostTo: l.Unclean.LostTo,
		WaitedMs: l.WaitedMs, Members: uint16(len(l.Members)), Unheard: uint16(len(l.Unheard)),
	}
	data, err := binary.Append(nil, binary.BigEndian, head)
	if err != nil {
		panic(err) // the head has a fixed size
	}
	for _, id := range slices.Concat(l.Members, l.Unheard) {
		data = binary.BigEndian.AppendUint32(data, uint32(id))
	}
	if tail := (lastISRTail{l.Unconfirmed, l.Unclean.GivenUpEpoch}); tail != (lastISRTail{}) {
		if data, err = binary.Append(data, binary.BigEndian, tail); err != nil {
			panic(err)
		}
	}
	return kmeta.Tag{Num: private.LastISRTag, Data: data}
}

// StatedLastISR returns the value in the tagged fields of a partition's record. It ignores a malformed one, as Kafka does.
func StatedLastISR(tags []kmeta.Tag) (_ LastISR, stated bool) {
	i := slices.IndexFunc(tags, func(t kmeta.Tag) bool { return t.Num == private.LastISRTag })
	if i < 0 {
		return LastISR{}, false
	}
	var head lastISRHead
	n, err := binary.Decode(tags[i].Data, binary.BigEndian, &head)
	if err != nil {
		return LastISR{}, false
	}
	ids := make([]int32, int(head.Members)+int(head.Unheard))
	if _, err := binary.Decode(tags[i].Data[n:], binary.BigEndian, ids); err != nil {
		return LastISR{}, false
	}
	var tail lastISRTail
	padded := slices.Concat(tags[i].Data[n+binary.Size(ids):], make([]byte, binary.Size(tail)))
	if _, err := binary.Decode(padded, binary.BigEndian, &tail); err != nil {
		return LastISR{}, false
	}
	l := LastISR{Unconfirmed: tail.Unconfirmed, WaitedMs: head.WaitedMs}
	l.Unclean = UncleanElection{head.Epoch, head.End, head.LostFrom, head.LostTo, tail.GivenUpEpoch}
	l.Members = append(l.Members, ids[:head.Members]...)
	l.Unheard = append(l.Unheard, ids[head.Members:]...)
	return l, true
}
