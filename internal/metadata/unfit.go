package metadata

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

// This file stores the controller's verdict that a running broker is unfit. See docs/decisions/0080.

// An UnfitCause is what is wrong with a broker. The values are stored.
type UnfitCause int8

const (
	Fit          UnfitCause = iota
	UnfitDisk               // its disk is slow or hangs
	UnfitClock              // its clock makes it refuse writes
	UnfitLink               // it does not reach the peer, or the peer does not reach it
	UnfitFetches            // replication between the two is much slower than the peer's with other brokers
	UnfitPause              // it was fenced for its silence, and the same process has returned soon after
)

// Unfitness is a verdict on a broker. It ends with the broker's registration at the latest.
type Unfitness struct {
	Cause UnfitCause
	Peer  int32 // for the causes that involve two brokers
	Scope UnfitScope
}

// An UnfitScope says which leaders an unfit broker would hold up as their follower. The values are stored, and a higher one is narrower.
type UnfitScope int8

const (
	HoldsUpAll UnfitScope = iota
	HoldsUpPeer
	HoldsUpNone // it is on probation
)

// HoldsUp reports whether the records of a leader would wait for the broker, if that were in its ISR.
func (u Unfitness) HoldsUp(leader int32) bool {
	return u.Cause != Fit && (u.Scope == HoldsUpAll || (u.Scope == HoldsUpPeer && u.Peer == leader))
}

// OthersNeeded returns how many other members the ISR of a leader must have to do without the unfit broker. A partition is not left with
// a single copy for the sake of a follower that works.
func (u Unfitness) OthersNeeded(leader int32, minISR int) int {
	if u.HoldsUp(leader) {
		return minISR
	}
	return max(minISR, 2)
}

func (u Unfitness) String() string {
	switch u.Cause {
	case Fit:
		return "it is fit"
	case UnfitDisk:
		return "its disk is slow or hangs"
	case UnfitClock:
		return "its clock is wrong, so it refuses writes"
	case UnfitLink:
		return fmt.Sprint("connections fail between it and broker ", u.Peer)
	case UnfitFetches:
		return fmt.Sprint("replication is slow or has stopped between it and broker ", u.Peer)
	case UnfitPause:
		return "its process or its network has paused"
	}
	return fmt.Sprint("cause ", int8(u.Cause))
}

// Unfit returns the verdict on a broker, if there is one. It counts only if all nodes know of verdicts.
func (i *Image) Unfit(id int32) (_ Unfitness, unfit bool) {
	b := i.Broker(id)
	if b == nil || b.unfitness.Cause == Fit || !i.JudgesFitness() {
		return Unfitness{}, false
	}
	return b.unfitness, true
}

// IsUnfit is Unfit without the cause.
func (i *Image) IsUnfit(id int32) bool {
	_, unfit := i.Unfit(id)
	return unfit
}

// VerdictRecord returns the record that stores a verdict. The zero Unfitness ends one.
func (b *Broker) VerdictRecord(u Unfitness) kmeta.Record {
	return &kmeta.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, UnknownTags: []kmeta.Tag{u.tag()}}
}

// The tagged field is a big-endian Unfitness. Later bytes are ignored.
func (u Unfitness) tag() kmeta.Tag {
	data := binary.BigEndian.AppendUint32([]byte{byte(u.Cause)}, uint32(u.Peer))
	return kmeta.Tag{Num: private.UnfitTag, Data: append(data, byte(u.Scope))}
}

// snapshotTags returns the tagged fields of a broker's record in a snapshot.
func (u Unfitness) snapshotTags() []kmeta.Tag {
	if u.Cause == Fit {
		return nil
	}
	return []kmeta.Tag{u.tag()}
}

// after returns the verdict that a record states, or else u. A malformed field ends the verdict.
func (u Unfitness) after(tags []kmeta.Tag) (stated Unfitness) {
	i := slices.IndexFunc(tags, func(t kmeta.Tag) bool { return t.Num == private.UnfitTag })
	if i < 0 {
		return u
	}
	if _, err := binary.Decode(tags[i].Data, binary.BigEndian, &stated); err != nil || stated.Cause == Fit {
		return Unfitness{}
	}
	return stated
}
