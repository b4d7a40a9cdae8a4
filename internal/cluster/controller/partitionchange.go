package controller

import (
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

// The values of a partition's leader recovery state (KIP-704). Without an ELR, the last member stays in the ISR even if it loses
// records. In a partition without a leader, recovering marks that case.
const (
	recovered  = 0
	recovering = 1
)

// A partitionChange is the target state of one partition. Its slices are shared with the image, so callers replace them and never
// change them in place.
type partitionChange struct {
	e      *election
	topic  *metadata.Topic
	number int32
	before *metadata.Partition
	minISR int

	replicas, isr, adding, removing []int32
	recoveryState                   int8
	last                            metadata.LastISR
	departure                       bool                 // a broker is fenced, or has restarted
	incomplete                      []int32              // replicas that may have lost records
	moved                           map[int32]kmeta.UUID // new directories, by broker
	successors                      succession           // if not zero, it says which replicas replace the leader first
	preferred                       bool                 // the first replica leads if it can
	balanced                        bool                 // the balancer starts its reassignment
	handOver                        bool                 // the leader stays only if no other replica can lead
	policy                          logelection.Policy   // who may lead if no complete replica can
	requested                       bool                 // an operator asks for the election, and has waited for the brokers' answers
}

// change begins a change of a partition. The target state starts as the current state.
func (e *election) change(t *metadata.Topic, n int32) *partitionChange {
	e.loadTopicConfigs(t)
	p := t.Partitions[n]
	ch := &partitionChange{
		e: e, topic: t, number: n, before: p, minISR: e.minISR,
		replicas: p.Replicas, isr: p.ISR, adding: p.Adding, removing: p.Removing, recoveryState: p.LeaderRecoveryState,
		last: p.LastISR(),
	}
	ch.successors = e.c.successions.of(ch.id())
	if e.unclean {
		ch.policy = logelection.Unclean
	}
	if p.Leader < 0 {
		ch.incomplete = e.incomplete(p)
	}
	return ch
}

// incomplete returns the members of ISR and ELR that may have lost records, in a partition without a leader.
// Kafka's controller records that only by a directory that is not online.
func (e *election) incomplete(p *metadata.Partition) (ids []int32) {
	if len(p.ISR) == 1 && p.LeaderRecoveryState == recovering {
		return p.ISR
	}
	for _, id := range slices.Concat(p.ISR, p.ELR) {
		if b := e.active[id]; b != nil && !b.HasOnline(p.Directory(id)) {
			ids = append(ids, id)
		}
	}
	return ids
}

// remove takes a broker out of the target ISR. If the broker may have lost records, it is also marked as incomplete.
func (ch *partitionChange) remove(brokerID int32, lostRecords bool) {
	ch.isr = excluding(ch.isr, []int32{brokerID})
	if lostRecords {
		ch.incomplete = append([]int32{brokerID}, ch.incomplete...)
	}
}

func (ch *partitionChange) emptyRecord() *kmeta.PartitionChangeRecord {
	r := kmeta.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID = ch.topic.ID, ch.number
	return r
}

// levelShrinkKeepsEpoch is 3.6-IV0, the first metadata.version at which shrinking the ISR does not raise the leader epoch.
const levelShrinkKeepsEpoch = 12

// record elects a leader for the target state, and returns the record of all changes, or nil if nothing changes. keeps I6
func (ch *partitionChange) record() *kmeta.PartitionChangeRecord {
	p := ch.before
	ch.completeReassignment()
	elr, lastKnown := ch.eligible(), including(p.LastKnownELR, ch.replicas)
	leader, clean := ch.elect(elr)
	switch {
	case leader < 0 && len(ch.isr) == 0 && !ch.e.elr:
		ch.isr = p.ISR // without an ELR, the last ISR is the only record of who has the data
	case leader < 0:
		if ch.e.elr && p.Leader >= 0 {
			lastKnown = []int32{p.Leader}
		}
	case !clean:
		ch.isr, elr = []int32{leader}, nil
		ch.recoveryState = recovering
	case !slices.Contains(ch.isr, leader):
		// The leader comes from the ELR. The other members stay eligible only if the new ISR is too small to move the high watermark.
		ch.isr = []int32{leader}
		elr = ch.eligible()
	}
	if leader >= 0 {
		lastKnown = nil
	} else if len(ch.isr) == 1 && len(ch.replicas) > 1 {
		ch.recoveryState = recovered
		if slices.Contains(ch.incomplete, ch.isr[0]) {
			ch.recoveryState = recovering
		}
	}

	return ch.changedFields(leader, elr, lastKnown)
}

// changedFields returns a record with the fields in which the target state differs from the partition, or nil if there are none.
func (ch *partitionChange) changedFields(leader int32, elr, lastKnown []int32) *kmeta.PartitionChangeRecord {
	p, level := ch.before, ch.e.img.MetadataVersion()
	r := ch.emptyRecord()
	changed := false
	set := func(field *[]int32, target, before []int32) {
		if !slices.Equal(target, before) {
			*field = append([]int32{}, target...)
			changed = true
		}
	}
	set(&r.ISR, ch.isr, p.ISR)
	set(&r.Replicas, ch.replicas, p.Replicas)
	set(&r.AddingReplicas, ch.adding, p.Adding)
	set(&r.RemovingReplicas, ch.removing, p.Removing)
	set(&r.EligibleLeaderReplicas, elr, slices.Sorted(slices.Values(p.ELR)))
	set(&r.LastKnownELR, lastKnown, p.LastKnownELR)
	replicaRemoved := !containsAll(ch.replicas, p.Replicas)
	shrinkRaisesEpoch := level < levelShrinkKeepsEpoch && !containsAll(ch.isr, p.ISR)
	if leader != p.Leader || replicaRemoved || shrinkRaisesEpoch {
		r.Leader = leader // a record that has a leader raises the leader epoch
		changed = true
	}
	if ch.recoveryState != p.LeaderRecoveryState {
		r.LeaderRecoveryState = ch.recoveryState
		changed = true
	}
	var directories []kmeta.UUID
	for _, id := range ch.replicas {
		directories = append(directories, ch.directory(id))
	}
	if level >= metadata.DirectoriesLevel && !slices.Equal(directories, p.Directories) {
		r.Directories = directories
		changed = true
	}
	last := ch.nextLastISR(leader)
	if !changed && last.Equal(p.LastISR()) {
		return nil
	}
	p.StateLastISR(r, last)
	return r
}

func (ch *partitionChange) directory(brokerID int32) kmeta.UUID {
	if id, ok := ch.moved[brokerID]; ok {
		return id
	}
	if slices.Contains(ch.before.Replicas, brokerID) {
		return ch.before.Directory(brokerID)
	}
	// A new replica is unassigned even on a broker with one log directory. The broker then knows that it has not lost the log.
	return kmeta.UnassignedDirectory
}

// completeReassignment drops the old replicas once the new ones are in sync. If the replication factor shrinks, it waits until all
// remaining replicas are in sync.
func (ch *partitionChange) completeReassignment() {
	if len(ch.adding)+len(ch.removing) == 0 {
		return
	}
	isr, replicas := excluding(ch.isr, ch.removing), excluding(ch.replicas, ch.removing)
	if ch.needs(ch.removing) && (ch.balanced || ch.e.startedByBalancer(ch.before)) { // keeps I8
		return
	}
	factorShrinks := len(ch.adding) < len(ch.removing)
	inSync := containsAll(isr, ch.adding) && (!factorShrinks || containsAll(isr, replicas))
	if inSync && ch.canLeadCleanly(isr) {
		ch.isr, ch.replicas = isr, replicas
		ch.adding, ch.removing = nil, nil
	}
}

// canLeadCleanly reports whether a member of isr is online and has all committed records. If none is, any replica may have the best log.
func (ch *partitionChange) canLeadCleanly(isr []int32) bool {
	return slices.ContainsFunc(excluding(isr, ch.incomplete), ch.online)
}

// needs reports whether dropping those replicas would leave fewer than min.insync.replicas in the ISR, or in the ISR and the ELR together.
func (ch *partitionChange) needs(ids []int32) bool {
	required := min(ch.minISR, len(excluding(ch.replicas, ids)))
	for _, members := range [][]int32{ch.isr, slices.Concat(ch.isr, ch.eligible())} {
		if len(excluding(members, ids)) < min(required, len(members)) {
			return true
		}
	}
	return false
}

// eligible returns the ELR (KIP-966): the replicas that left an ISR which is now too small to move the high watermark.
func (ch *partitionChange) eligible() []int32 {
	if !ch.e.elr || len(ch.isr) >= min(ch.minISR, len(ch.replicas)) {
		return nil
	}
	elr := excluding(including(ch.replicas, slices.Concat(ch.before.ISR, ch.before.ELR)), slices.Concat(ch.isr, ch.incomplete))
	slices.Sort(elr)
	return elr
}

// online reports whether a broker is active, and has a replica of the target state in an online log directory.
func (ch *partitionChange) online(brokerID int32) bool {
	b := ch.e.active[brokerID]
	return b != nil && slices.Contains(ch.replicas, brokerID) && b.HasOnline(ch.directory(brokerID))
}

// complete returns the replicas that a clean election can choose: the ISR, or the ELR if the ISR has none.
func (ch *partitionChange) complete(elr []int32) []int32 {
	if isr := excluding(ch.isr, ch.incomplete); len(isr) > 0 {
		return isr
	}
	return elr
}

// lastLeader returns the replica that Kafka elects when none is known to be complete, or -1.
func (ch *partitionChange) lastLeader() int32 {
	switch p := ch.before; {
	case p.Leader >= 0:
		return p.Leader
	case len(p.ISR) == 1:
		return p.ISR[0]
	case ch.e.elr && len(p.LastKnownELR) == 1:
		return p.LastKnownELR[0]
	case len(p.Replicas) == 1: // a change of min.insync.replicas clears LastKnownELR
		return p.Replicas[0]
	}
	return -1
}

// elect returns the leader for the target state, or -1. It keeps the current leader if it can. Otherwise it takes the first replica
// with all committed records. If there is none, clean is false and the leader may lack records.
func (ch *partitionChange) elect(elr []int32) (leader int32, clean bool) {
	complete := ch.complete(elr)
	candidates := slices.Concat([]int32{ch.before.Leader}, ch.successors.order, ch.replicas)
	if ch.preferred && !slices.Contains(slices.Concat(ch.e.avoided, ch.successors.behind), ch.replicas[0]) {
		candidates = slices.Insert(candidates, 0, ch.replicas[0])
	}
	if avoided := ch.e.avoided; len(avoided) > 0 {
		if !ch.handOver {
			avoided = excluding(avoided, []int32{ch.before.Leader})
		}
		candidates = append(excluding(candidates, avoided), including(candidates, avoided)...)
	}
	online := slices.DeleteFunc(including(candidates, complete), func(id int32) bool { return !ch.online(id) })
	switch {
	case ch.mayAllHaveCrashed(online):
		if ch.policy == logelection.Unclean { // a few missed pings do not justify giving up a complete replica
			ch.policy = logelection.Careful
		}
		return ch.electBestLog(), false
	case len(online) > 0:
		return online[0], true
	}
	return ch.electIncomplete(complete), false
}

// electBestLog returns the winner of the comparison of logs, or -1. keeps I9
func (ch *partitionChange) electBestLog() int32 {
	v := ch.comparison()
	v.AnswersOverdue = v.AnswersOverdue || ch.requested
	leader := v.Winner(ch.policy)
	// An unclean election does not wait for answers if only one replica runs, or once the answers are overdue.
	if leader < 0 && ch.policy != logelection.Careful && (v.Running() == 1 || v.AnswersOverdue) {
		leader = v.Best()
		if !ch.online(leader) {
			return ch.electFirstOnline()
		}
	}
	if leader >= 0 {
		ch.useAnsweredDirectory(v.Replica(leader))
		ch.last = v.Remember(ch.last, leader)
	}
	return leader
}

// electFirstOnline is Kafka's unclean election. It returns -1 if the policy forbids it.
func (ch *partitionChange) electFirstOnline() int32 {
	i := slices.IndexFunc(ch.replicas, ch.online)
	if i < 0 || ch.policy == logelection.Careful {
		return -1
	}
	ch.noteUncleanElection(metadata.UncleanElection{End: metadata.UnknownOffset, LostFrom: 0, LostTo: metadata.UnknownOffset})
	return ch.replicas[i]
}
