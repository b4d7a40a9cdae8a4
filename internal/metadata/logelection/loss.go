package logelection

import (
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

// A Risk says what an election does to the committed records.
type Risk struct {
	Kind LossKind `json:"kind"`
	// From and To are the offsets of a certain loss. A possible loss has only From. Each is -1 where there is none.
	From Offset `json:"from"`
	To   Offset `json:"to"`
	// PossibleFrom is the first offset that may be lost, or -1.
	PossibleFrom Offset `json:"possibleFrom"`
}

// A LossKind says how sure a Risk is.
type LossKind string

const (
	NoLoss       LossKind = "none"
	PossibleLoss LossKind = "possible" // a replica that has not answered, or cannot vouch for its log, may have had more
	CertainLoss  LossKind = "certain"  // a replica knows of committed records that the leader lacks
)

// Risk returns the result of electing a broker that has described its log. keeps I5
func (e *Election) Risk(broker int32) Risk {
	leader := e.Replica(broker)
	possibleFrom := e.agreedTo(leader)
	if winners := e.winners(); len(winners) > 0 && !slices.Contains(winners, leader) { // a rollback can bring back a member's old tail
		possibleFrom = min(possibleFrom, leader.Log.truncatedBy(winners[0].Log))
	}
	if from, to := e.committedBeyond(leader); to > from {
		return Risk{CertainLoss, from, to, min(from, possibleFrom)}
	}
	if len(e.mayHaveMore()) == 0 && e.vouchedFor() {
		return Risk{NoLoss, metadata.UnknownOffset, metadata.UnknownOffset, metadata.UnknownOffset}
	}
	return Risk{PossibleLoss, possibleFrom, metadata.UnknownOffset, possibleFrom}
}

// vouchedFor reports whether the best log has every committed record.
func (e *Election) vouchedFor() bool { return vouch(e.undisputedMembers()) }

// keepsAllThatIsLeft reports whether every log was compared, and a member shows which of them count.
func (e *Election) keepsAllThatIsLeft() bool {
	allDescribed := len(keep(e.Replicas, Replica.described)) == len(e.Replicas)
	// Each member has had the log of the last unclean election.
	knowsOfNoLoss := func(r Replica) bool { return !r.Log.Lost && r.Log.End >= e.UncleanEnd }
	return allDescribed && len(e.mayHaveMore()) == 0 && slices.ContainsFunc(e.undisputedMembers(), knowsOfNoLoss)
}

// Remember returns what the controller must remember once it has elected a broker that has described its log. keeps I7
func (e *Election) Remember(l metadata.LastISR, broker int32) metadata.LastISR {
	elected, loss, epoch := e.Replica(broker).Log, e.Risk(broker), e.LeaderEpoch+1
	// Records that an earlier unclean election gave up count again if a log from before that election wins.
	if elected.LastEpoch() < l.Unclean.Epoch && l.Unclean.Epoch > 0 {
		l.Unclean.End = max(l.Unclean.End, elected.End)
		l.Unclean.GivenUpEpoch = max(l.Unclean.GivenUpEpoch, elected.LastEpoch()+1)
	}
	if loss.Kind != NoLoss || len(keep(e.Replicas, Replica.intactMember)) < 2 {
		lowest := e.lowestElected(l.Unconfirmed, elected)
		l.Unconfirmed = metadata.UnconfirmedElection{
			Epoch: epoch, PossibleFrom: loss.PossibleFrom, KeptEpoch: elected.epochBefore(loss.PossibleFrom),
			Elected: lowest, Torn: elected.Torn || (l.Unconfirmed.Torn && lowest == l.Unconfirmed.Elected),
		}
	}
	if loss.Kind == NoLoss || (loss.Kind == PossibleLoss && e.keepsAllThatIsLeft()) {
		return l
	}
	l.Unclean = metadata.UncleanElection{
		Epoch: epoch, End: elected.End, GivenUpEpoch: elected.LastEpoch() + 1, LostFrom: loss.From, LostTo: loss.To,
	}
	l.Members, l.Unheard = nil, nil
	if loss.Kind == PossibleLoss {
		l.Unheard = e.unheard()
	}
	return l
}

// lowestElected returns the end of the elected log. It returns that of an earlier election while a replica may still have records
// which that one lacked. keeps I8
func (e *Election) lowestElected(earlier metadata.UnconfirmedElection, elected *Log) metadata.LogEnd {
	end := metadata.LogEnd{Epoch: elected.LastEpoch(), Offset: elected.End}
	missedEarlier := func(r Replica) bool { return !r.member() && (r.Log == nil || r.Log.LastEpoch() < earlier.Epoch) }
	if earlier.Epoch > 0 && earlier.Elected.Before(end) && slices.ContainsFunc(e.Replicas, missedEarlier) {
		return earlier.Elected
	}
	return end
}

// unheard returns the members that an election now goes without. Each can still say that a possible loss was none.
func (e *Election) unheard() (brokers []int32) {
	for _, r := range e.Replicas {
		if r.member() && r.State != Unregistered && !r.canLead() {
			brokers = append(brokers, r.Broker)
		}
	}
	return brokers
}

// RulesOutLoss reports whether the log of such a member shows that the last unclean election has dropped nothing. It must not have
// followed the new leader yet. A shorter log does not count, because it may be from a restored disk. keeps I5
func (l *Log) RulesOutLoss(last metadata.LastISR) bool {
	kept := last.Unconfirmed.KeptEpoch
	epochsKnown := last.Unconfirmed.Epoch == last.Unclean.Epoch && kept >= 0 && l.LastEpoch() >= 0
	conflicts := epochsKnown && l.LastEpoch() != kept
	return l.intact() && l.End == last.Unclean.LostFrom && !conflicts
}

func (e *Election) undisputedMembers() []Replica {
	return e.undisputed(keep(keep(e.Replicas, Replica.described), Replica.member))
}

// agreedTo returns the offset below which a log has all committed records. A log that is not trusted can end with a deposed leader's.
func (e *Election) agreedTo(r Replica) Offset {
	continuesMember := func(member Replica) bool {
		return member.witness() && member.Log.LastEpoch() >= 0 && r.has(member.Log.last())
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

// committedBeyond returns the offsets that some replica knows to be committed and that leader lacks. There are none unless end > from.
//
// A high watermark that the best log does not reach has been overruled: an earlier unclean election has dropped those records,
// perhaps under a release that did not record it, or the disk is wrong.
func (e *Election) committedBeyond(leader Replica) (from, end Offset) {
	from = leader.Log.End
	winners := e.winners()
	for _, r := range keep(e.Replicas, Replica.described) {
		if e.givenUp(r) || len(having(winners, r.Log.committed())) == 0 {
			continue
		}
		if to := max(r.Log.HighWatermark, r.Log.CommittedTo); to > leader.Log.End && to > r.Log.Start {
			end = max(end, to)
		}
		if slices.Contains(winners, r) && !slices.Contains(winners, leader) && !leader.has(r.Log.committed()) { // the logs conflict
			from = min(from, max(leader.Log.truncatedBy(r.Log), e.agreedTo(leader)))
			end = max(end, r.Log.HighWatermark)
		}
	}
	return from, end
}
