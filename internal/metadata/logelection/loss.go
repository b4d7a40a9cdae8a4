package logelection

import (
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

// A Loss says what an election does to the committed records.
type Loss struct {
	Kind LossKind `json:"kind"`
	// From is the first offset that may be lost. To is the end of those that are certainly lost. Both are -1 where there is none.
	From Offset `json:"from"`
	To   Offset `json:"to"`
}

// A LossKind says how sure a Loss is.
type LossKind string

const (
	NoLoss       LossKind = "none"
	PossibleLoss LossKind = "possible" // a replica that has not answered, or has lost its log, may have had more
	CertainLoss  LossKind = "certain"  // a replica knows of committed records that the leader lacks
)

// Loss returns the result of electing a broker that has described its log. keeps I5
func (e *Election) Loss(broker int32) Loss {
	leader := e.Replica(broker)
	from := e.agreedTo(leader)
	if to := e.committedBeyond(leader); to > from {
		return Loss{CertainLoss, from, to}
	}
	allDescribed := !slices.ContainsFunc(e.Replicas, func(r Replica) bool { return !r.described() })
	vouches := func(r Replica) bool {
		lostRecords := r.Log.Lost || r.Log.End < e.UncleanEnd // each member has had the log of the last unclean election
		return (r.canLead() && r.intact()) || (allDescribed && !lostRecords)
	}
	vouchedFor := slices.ContainsFunc(e.undisputedMembers(), vouches)
	if vouchedFor && len(e.mayHaveMore()) == 0 {
		return Loss{NoLoss, metadata.UnknownOffset, metadata.UnknownOffset}
	}
	return Loss{PossibleLoss, from, metadata.UnknownOffset}
}

// Unheard returns the members that an election now goes without. Each can still say that a possible loss was none.
func (e *Election) Unheard() (brokers []int32) {
	for _, r := range e.Replicas {
		if r.member() && r.State != Unregistered && !r.canLead() {
			brokers = append(brokers, r.Broker)
		}
	}
	return brokers
}

// RulesOutLossFrom reports whether the log of such a member shows that nothing was committed from an offset on. It must not have
// followed the new leader yet. A shorter log does not count, because it may be from a restored disk. keeps I5
func (l *Log) RulesOutLossFrom(offset Offset) bool { return l.Fsynced && l.sound() && l.End == offset }

func (e *Election) undisputedMembers() []Replica {
	return e.undisputed(keep(keep(e.Replicas, Replica.described), Replica.member))
}

// agreedTo returns the offset below which a log has all committed records. A log that is not trusted can end with a deposed leader's.
func (e *Election) agreedTo(r Replica) Offset {
	continuesMember := func(member Replica) bool {
		return member.intact() && member.Log.LastEpoch() >= 0 && r.has(member.Log.last())
	}
	if e.trusted(r) || slices.ContainsFunc(e.undisputedMembers(), continuesMember) {
		return r.Log.End
	}
	return e.knownCommitted(r)
}

// knownCommitted returns the offset below which a log has the records of the partition's present history, by its own knowledge.
func (e *Election) knownCommitted(r Replica) Offset {
	if e.givenUp(r) {
		return r.Log.Start
	}
	return r.Log.HighWatermark
}

// committedBeyond returns the end of the records that some replica knows to be committed and that leader lacks, or 0.
//
// A high watermark that the best log does not reach has been overruled: an earlier unclean election has dropped those records,
// perhaps under a release that did not record it, or the disk is wrong.
func (e *Election) committedBeyond(leader Replica) (end Offset) {
	winners := e.winners()
	for _, r := range keep(e.Replicas, Replica.described) {
		if e.givenUp(r) || len(having(winners, r.Log.committed())) == 0 {
			continue
		}
		if to := max(r.Log.HighWatermark, r.Log.CommittedTo); to > leader.Log.End && to > r.Log.Start {
			end = max(end, to)
		}
		if slices.Contains(winners, r) && !slices.Contains(winners, leader) && !leader.has(r.Log.committed()) { // the logs conflict
			end = max(end, r.Log.HighWatermark)
		}
	}
	return end
}
