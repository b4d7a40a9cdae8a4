package controller

import (
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// Values of a partition's leader recovery state (KIP-704).
const (
	recovered  = 0
	recovering = 1
)

// A partitionChange is the target state of one partition. Callers replace its lists, and never change them in place.
type partitionChange struct {
	e      *election
	topic  *metadata.Topic
	number int32
	before *metadata.Partition
	minISR int

	replicas, isr, adding, removing []int32
	recoveryState                   int8
	incomplete                      []int32              // replicas that may have lost records
	moved                           map[int32]kmeta.UUID // new directories, by broker
	preferred                       bool                 // the first replica leads if it can
	balanced                        bool                 // the balancer starts its reassignment
	handOver                        bool                 // the leader stays only if no other replica can lead
	unclean                         bool                 // any replica may lead if no complete one can
}

// change returns a target that equals the partition's state.
func (e *election) change(t *metadata.Topic, n int32) *partitionChange {
	e.rules(t)
	p := t.Partitions[n]
	return &partitionChange{
		e: e, topic: t, number: n, before: p, minISR: e.minISR, unclean: e.unclean,
		replicas: p.Replicas, isr: p.ISR, adding: p.Adding, removing: p.Removing, recoveryState: p.LeaderRecoveryState,
	}
}

func (ch *partitionChange) remove(brokerID int32, lostRecords bool) {
	if ch.isr = excluding(ch.isr, []int32{brokerID}); lostRecords {
		ch.incomplete = []int32{brokerID}
	}
}

func (ch *partitionChange) emptyRecord() *kmeta.PartitionChangeRecord {
	r := kmeta.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID = ch.topic.ID, ch.number
	return r
}

// levelQuietShrink is the metadata.version, 3.6-IV0, from which a smaller ISR keeps the leader epoch.
const levelQuietShrink = 12

// record elects a leader for the target state and returns the difference, nil if there is none. keeps I6
func (ch *partitionChange) record() *kmeta.PartitionChangeRecord {
	p, level := ch.before, ch.e.img.MetadataVersion()
	ch.completeReassignment()
	elr, lastKnown := ch.eligible(), p.LastKnownELR
	leader, clean := ch.elect(elr)
	switch {
	case leader < 0 && len(ch.isr) == 0 && !ch.e.elr:
		ch.isr = p.ISR // without an ELR, the last ISR is the only record of who has the data
	case leader < 0:
		if ch.e.elr && p.Leader >= 0 {
			lastKnown = []int32{p.Leader}
		}
	case !clean:
		ch.isr, elr, ch.recoveryState = []int32{leader}, nil, recovering
	case len(ch.isr) == 0:
		// The others stay eligible only while the high watermark stands still.
		ch.isr = []int32{leader}
		elr = ch.eligible()
	}
	if leader >= 0 {
		lastKnown = nil
	}

	r, changed := ch.emptyRecord(), false
	set := func(field *[]int32, target, before []int32) {
		if !slices.Equal(target, before) {
			*field, changed = append([]int32{}, target...), true
		}
	}
	set(&r.ISR, ch.isr, p.ISR)
	set(&r.Replicas, ch.replicas, p.Replicas)
	set(&r.AddingReplicas, ch.adding, p.Adding)
	set(&r.RemovingReplicas, ch.removing, p.Removing)
	set(&r.EligibleLeaderReplicas, elr, slices.Sorted(slices.Values(p.ELR)))
	set(&r.LastKnownELR, lastKnown, p.LastKnownELR)
	if leader != p.Leader || !containsAll(ch.replicas, p.Replicas) || level < levelQuietShrink && !containsAll(ch.isr, p.ISR) {
		r.Leader, changed = leader, true // naming a leader raises the leader epoch
	}
	if ch.recoveryState != p.LeaderRecoveryState {
		r.LeaderRecoveryState, changed = ch.recoveryState, true
	}
	var directories []kmeta.UUID
	for _, id := range ch.replicas {
		directories = append(directories, ch.directory(id))
	}
	if level >= metadata.DirectoriesLevel && !slices.Equal(directories, p.Directories) {
		r.Directories, changed = directories, true
	}
	if !changed {
		return nil
	}
	return r
}

func (ch *partitionChange) directory(brokerID int32) kmeta.UUID {
	if id, ok := ch.moved[brokerID]; ok {
		return id
	}
	if slices.Contains(ch.before.Replicas, brokerID) {
		return ch.before.Directory(brokerID)
	}
	// Even a broker with one directory has to report it. That tells it that a log which it already has is of an earlier assignment.
	return metadata.UnassignedDirectory
}

// completeReassignment drops the old replicas once the new ones are in sync. A lower replication
// factor waits until all that stay are in sync.
func (ch *partitionChange) completeReassignment() {
	if len(ch.adding)+len(ch.removing) == 0 {
		return
	}
	isr, replicas := excluding(ch.isr, ch.removing), excluding(ch.replicas, ch.removing)
	if ch.needs(ch.removing) && (ch.balanced || ch.e.balances(ch.before)) { // keeps I8
		return
	}
	if len(isr) > 0 && containsAll(isr, ch.adding) && (len(ch.adding) >= len(ch.removing) || containsAll(isr, replicas)) {
		ch.isr, ch.replicas, ch.adding, ch.removing = isr, replicas, nil, nil
	}
}

// needs reports whether dropping those replicas would leave fewer than min.insync.replicas in sync, or with all records.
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

func (ch *partitionChange) online(brokerID int32) bool {
	b := ch.e.active[brokerID]
	return b != nil && slices.Contains(ch.replicas, brokerID) && b.HasOnline(ch.directory(brokerID))
}

// elect keeps the leader if it can. Otherwise it takes the first replica of the ISR, or of the ELR if the
// ISR is empty; then the last known leader if both are empty; then any replica, if that is allowed.
func (ch *partitionChange) elect(elr []int32) (leader int32, clean bool) {
	complete := ch.isr
	if len(complete) == 0 {
		complete = elr
	}
	candidates := append([]int32{ch.before.Leader}, ch.replicas...)
	if ch.preferred && !slices.Contains(ch.e.avoided, candidates[1]) {
		candidates[0], candidates[1] = candidates[1], candidates[0]
	}
	if avoided := ch.e.avoided; len(avoided) > 0 {
		if !ch.handOver {
			avoided = excluding(avoided, []int32{ch.before.Leader})
		}
		candidates = append(excluding(candidates, avoided), including(candidates, avoided)...)
	}
	for _, id := range candidates {
		if slices.Contains(complete, id) && ch.online(id) {
			return id, true
		}
	}
	if last := ch.before.LastKnownELR; ch.e.elr && len(complete) == 0 && len(last) == 1 && ch.online(last[0]) {
		return last[0], false
	}
	if i := slices.IndexFunc(ch.replicas, ch.online); ch.unclean && i >= 0 {
		return ch.replicas[i], false
	}
	return -1, true
}

func containsAll(ids, wanted []int32) bool {
	return !slices.ContainsFunc(wanted, func(id int32) bool { return !slices.Contains(ids, id) })
}
