package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

// This file keeps a partition's metadata.LastISR. See docs/decisions/0054.

// lastISRUnder returns the last ISR once leader, which may be -1, leads the target state. keeps I11
func (ch *partitionChange) lastISRUnder(leader int32) metadata.LastISR {
	l := ch.last
	if leader < 0 {
		return l.WithMembers(ch.replicas, l.LastLeader(), l.Members)
	}
	l.WaitedMs = 0
	if !containsAll(excluding(ch.replicas, ch.isr), l.Unheard) { // one of them no longer has the log that it had
		l.Unheard = nil
	}
	// Without an ELR, a leader may have a lower min.insync.replicas than the controller.
	commitsStop := ch.e.elr && len(ch.isr) < min(ch.minISR, len(ch.replicas))
	if commitsStop {
		return l.WithMembers(ch.replicas, leader, ch.isr, l.Members)
	}
	return l.WithMembers(ch.replicas, leader, ch.isr)
}

// mayAllHaveCrashed reports whether no leader should be named although complete replicas are not fenced, because all of them are
// quiet. After a common crash the controller removes the brokers one by one. A leader of the smaller ISR could commit without those
// that it removed first, so they would leave the last ISR, and the partition would then depend on the very last one.
//
// If one of the replicas runs after all, it learns that there is no leader, describes its log, and is elected.
func (ch *partitionChange) mayAllHaveCrashed(online []int32) bool {
	needsNewISR := ch.departure || ch.before.Leader < 0
	if !needsNewISR || len(online) == 0 || !ch.e.img.ComparesLogs(ch.replicas) {
		return false
	}
	return !slices.ContainsFunc(online, func(id int32) bool { return !ch.e.isQuiet(id) })
}

// beginHistory notes that the target's leader may lack committed records.
func (ch *partitionChange) beginHistory(u metadata.UncleanElection) {
	if len(ch.replicas) > 1 {
		u.Epoch = ch.before.LeaderEpoch + 1
		ch.last.Unclean, ch.last.Members, ch.last.Unheard = u, nil, nil
	}
}

// noteWinner notes what the election of a broker by its log means for the records.
func (ch *partitionChange) noteWinner(v *logelection.Election, winner logelection.Replica) {
	// A start that the winner has already must not displace a higher one, which a crash may have kept it from applying.
	if start := v.LogStart(); start > min(winner.Log.Start, ch.last.Deleted.Start) {
		ch.noteDeleted(start)
	}
	if u := &ch.last.Unclean; winner.Log.LastEpoch() < u.Epoch && u.Epoch > 0 { // records that were given up count again if they return
		u.End = max(u.End, winner.Log.End)
	}
	loss := v.Loss(winner.Broker)
	if loss.Kind != logelection.NoLoss {
		ch.beginHistory(metadata.UncleanElection{End: winner.Log.End, LostFrom: loss.From, LostTo: loss.To})
	}
	if loss.Kind == logelection.PossibleLoss {
		ch.last.Unheard = v.Unheard()
	}
}

// noteLateAnswer takes the answer of a member that the last unclean election went without. Once all of them have ruled out its
// possible loss, it returns the records that withdraw that. keeps I13
func (ch *partitionChange) noteLateAnswer(broker int32, a logelection.Answer) (recs []kmeta.Record) {
	l := &ch.last
	if a.Log == nil || a.LeaderEpoch < l.Unclean.Epoch || !slices.Contains(l.Unheard, broker) {
		return nil
	}
	if !a.Log.RulesOutLossFrom(l.Unclean.LostFrom) {
		l.Unheard = nil
		return nil
	}
	if l.Unheard = excluding(l.Unheard, []int32{broker}); len(l.Unheard) > 0 {
		return nil
	}
	for _, change := range ch.e.img.WithdrawLossConfigs(electionLoss(ch.topic, ch.number, l.Unclean)) {
		recs = append(recs, change.Record())
	}
	return recs
}

// noteDeleted remembers that the partition's records below start are deleted. keeps I12
func (ch *partitionChange) noteDeleted(start metadata.Offset) {
	known := ch.last.Deleted
	ofFormerHistory := known.Epoch < ch.last.Unclean.Epoch
	if start > known.Start || (ofFormerHistory && start > 0) {
		ch.last.Deleted = metadata.Deletion{Start: start, Epoch: ch.before.LeaderEpoch}
	}
}

// recordDeletions returns the records for the log start offsets that a leader reports.
func (e *election) recordDeletions(report *logelection.Report, seen map[*metadata.Partition]bool) (recs []kmeta.Record, err error) {
	for _, d := range report.Deletions {
		ch, refused := e.changeByID(d.TopicID, d.Partition, seen)
		if refused != nil {
			return nil, refuse(refused, "")
		}
		if ch.before.Leader != report.Broker || ch.before.LeaderEpoch != d.LeaderEpoch {
			return nil, refuse(kerr.FencedLeaderEpoch, "")
		}
		ch.noteDeleted(d.Start)
		if rec := ch.record(); rec != nil {
			recs = append(recs, rec)
		}
	}
	return recs, nil
}

// electionLosses returns the losses of the unclean elections among recs. They are stored in the same batch. keeps I13
func electionLosses(img *metadata.Image, recs []kmeta.Record) (losses []metadata.Loss) {
	for _, rec := range recs {
		r, ok := rec.(*kmeta.PartitionChangeRecord)
		if !ok || r.Leader < 0 {
			continue
		}
		l, stated := metadata.StatedLastISR(r.UnknownTags)
		t := img.TopicByID(r.TopicID)
		if !stated || t == nil || l.Unclean.LostFrom < 0 || l.Unclean.Epoch <= t.Partitions[r.PartitionID].LeaderEpoch {
			continue
		}
		loss := electionLoss(t, r.PartitionID, l.Unclean)
		loss.Detail = fmt.Sprintf("broker %d was elected, and the last ISR was %s",
			r.Leader, joinIDs(t.Partitions[r.PartitionID].LastISR().Members))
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
