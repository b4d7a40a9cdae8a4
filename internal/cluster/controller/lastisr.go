package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

// This file maintains metadata.LastISR: the replicas that were last known to have all committed records. See docs/decisions/0054.

// nextLastISR returns the last ISR for the target state with that leader, which may be -1. keeps I11
func (ch *partitionChange) nextLastISR(leader int32) metadata.LastISR {
	l := ch.last
	if leader < 0 {
		return l.WithMembers(ch.replicas, l.LastLeader(), l.Members)
	}
	l.WaitedMs = 0
	// An unheard member that has rejoined the ISR or left the partition no longer has the log that could rule out the loss.
	if !containsAll(excluding(ch.replicas, ch.isr), l.Unheard) {
		l.Unheard = nil
	}
	// The high watermark is known to stop only with an ELR. Without one, the leader may use a lower min.insync.replicas than the
	// controller.
	commitsStop := ch.e.elr && len(ch.isr) < min(ch.minISR, len(ch.replicas))
	if commitsStop {
		return l.WithMembers(ch.replicas, leader, ch.isr, l.Members)
	}
	return l.WithMembers(ch.replicas, leader, ch.isr)
}

// mayAllHaveCrashed reports whether all complete replicas are quiet although they are not fenced. The partition then gets no leader.
// When brokers crash together, the controller removes them one by one. A leader of the smaller ISR could commit without the brokers
// that were removed first, so they would leave the last ISR, and the partition would depend on the last broker alone.
//
// If one of the replicas is running after all, it sees that there is no leader, describes its log, and is elected.
func (ch *partitionChange) mayAllHaveCrashed(online []int32) bool {
	needsNewISR := ch.departure || ch.before.Leader < 0
	if !needsNewISR || len(online) == 0 || !ch.e.electsBestLog(ch.replicas) {
		return false
	}
	return !slices.ContainsFunc(online, func(id int32) bool { return !ch.e.isQuiet(id) })
}

// noteUncleanElection records an unclean election: the new leader may lack committed records, so the last ISR starts again with it.
func (ch *partitionChange) noteUncleanElection(u metadata.UncleanElection) {
	if len(ch.replicas) > 1 {
		u.Epoch = ch.before.LeaderEpoch + 1
		ch.last.Unclean = u
		ch.last.Members, ch.last.Unheard = nil, nil
	}
}

// noteLateAnswer handles the answer of a last ISR member that was absent from the last unclean election. Once all absent members have
// shown that no records were lost, it returns the records that withdraw the possible loss. keeps I13
func (ch *partitionChange) noteLateAnswer(broker int32, a logelection.Answer) (recs []kmeta.Record) {
	l := &ch.last
	if a.Log == nil || a.LeaderEpoch < l.Unclean.Epoch || !slices.Contains(l.Unheard, broker) {
		return nil
	}
	if !a.Log.RulesOutLoss(*l) {
		l.Unheard = nil
		return nil
	}
	l.Unheard = excluding(l.Unheard, []int32{broker})
	if len(l.Unheard) > 0 {
		return nil
	}
	for _, change := range ch.e.img.WithdrawLossConfigs(electionLoss(ch.topic, ch.number, l.Unclean)) {
		recs = append(recs, change.Record())
	}
	return recs
}

// electionLosses returns the losses of the elections among recs. They are stored in the same batch. keeps I13
func electionLosses(img *metadata.Image, recs []kmeta.Record) (losses []metadata.Loss) {
	for _, rec := range recs {
		r, ok := rec.(*kmeta.PartitionChangeRecord)
		if !ok || r.Leader < 0 {
			continue
		}
		l, stated := metadata.StatedLastISR(r.UnknownTags)
		t := img.TopicByID(r.TopicID)
		if !stated || t == nil {
			continue
		}
		var loss metadata.Loss
		epoch := t.Partitions[r.PartitionID].LeaderEpoch
		switch u := l.Unconfirmed; {
		case l.Unclean.Epoch > epoch && l.Unclean.LostFrom >= 0:
			loss = electionLoss(t, r.PartitionID, l.Unclean)
			if loss.Certain {
				loss.PossibleFrom = &u.PossibleFrom
			}
		case u.Epoch > epoch && u.PossibleFrom >= 0:
			loss = electionLoss(t, r.PartitionID, metadata.UncleanElectionIn(u.Epoch))
			loss.From = u.PossibleFrom
			loss.Detail = "; every replica may have lost writes that were not fsynced, or has a damaged last write"
		default:
			continue
		}
		loss.Detail = fmt.Sprintf("broker %d was elected, and the last ISR was %s%s",
			r.Leader, joinIDs(t.Partitions[r.PartitionID].LastISR().Members), loss.Detail)
		losses = append(losses, loss)
	}
	return losses
}

func electionLoss(t *metadata.Topic, partition int32, u metadata.UncleanElection) metadata.Loss {
	return metadata.Loss{
		Topic: t.Name, TopicID: t.ID.String(), Partition: partition, From: u.LostFrom, To: u.LostTo,
		Epoch: u.Epoch, Cause: metadata.LossElection, Certain: u.LostTo >= 0,
	}
}

func joinIDs(ids []int32) string {
	var texts []string
	for _, id := range slices.Sorted(slices.Values(ids)) {
		texts = append(texts, fmt.Sprint(id))
	}
	return cmp.Or(strings.Join(texts, ","), "unknown")
}
