package logelection

import "slices"

// This file says which log is the best. wait.go says when it is elected.

// best returns those of the replicas that no other beats, in their order. All must have described their logs. keeps I1
//
// A member has had every committed record, and has none that conflicts with them. So a log that continues the best member's has all
// committed records that any member still has, and the longest such log has the most. But one disk can be wrong: a rollback brings
// back records that were truncated, and no checksum covers a leader epoch. So what two disks show, and what a replica knows to be
// committed, counts before the word of one member.
func (e *Election) best(replicas []Replica) []Replica {
	replicas = beyondLogStart(e.inPresentHistory(replicas))
	replicas = having(replicas, sharedByTwoMembers(replicas))
	replicas = e.havingCommitted(replicas)
	replicas = e.continuingBestMember(replicas)
	longest := lastOf(replicas)
	replicas = keep(replicas, func(r Replica) bool { return r.Log.last() == longest })
	return prefer(replicas, Replica.whole)
}

// givenUp reports whether a log ends with records that the last unclean election may have dropped. A member has such a log only if
// its disk was rolled back.
func (e *Election) givenUp(r Replica) bool {
	if e.UncleanEpoch == 0 || r.Log.LastEpoch() >= e.UncleanEpoch {
		return false
	}
	beyondElectedLog := e.UncleanEnd >= 0 && r.Log.End > e.UncleanEnd && r.Log.LastEpoch() >= 0
	ofLaterEpoch := e.GivenUpEpoch > 0 && r.Log.LastEpoch() >= e.GivenUpEpoch
	return !r.member() || beyondElectedLog || ofLaterEpoch
}

// inPresentHistory leaves out the logs that were given up, unless all others have lost records of the log that was elected then.
func (e *Election) inPresentHistory(replicas []Replica) []Replica {
	present := slices.DeleteFunc(slices.Clone(replicas), e.givenUp)
	hasElectedLog := func(r Replica) bool { return r.intactMember() || (e.UncleanEnd >= 0 && r.Log.End >= e.UncleanEnd) }
	if slices.ContainsFunc(present, hasElectedLog) {
		return present
	}
	return replicas
}

// beyondLogStart leaves out the logs whose records have all been deleted, apart from those of members.
func beyondLogStart(replicas []Replica) []Replica {
	start := logStart(replicas)
	return keep(replicas, func(r Replica) bool { return start == 0 || r.Log.End > start || (r.member() && r.Log.End == start) })
}

// logStart returns the highest log start offset that two undamaged members have reached, or that of the only one.
// A single start may be the result of a missing file, and would delete those records on every replica.
func logStart(replicas []Replica) Offset {
	var starts []Offset
	for _, r := range replicas {
		if r.member() && r.Log.sound() {
			starts = append(starts, r.Log.Start)
		}
	}
	if len(starts) == 0 {
		return 0
	}
	slices.Sort(starts)
	return starts[max(len(starts)-2, 0)]
}

// sharedByTwoMembers returns the last position at which one member's log ends and that another member has.
func sharedByTwoMembers(replicas []Replica) position {
	shared := nowhere
	members := keep(replicas, Replica.member)
	for _, r := range members {
		last := r.Log.last()
		if len(having(members, last)) > 1 && last.epoch >= 0 && last.compare(shared) > 0 {
			shared = last
		}
	}
	return shared
}

// havingCommitted leaves out the logs that lack the last committed batch. Like a member, a copy of the last leader's log need not show
// that batch's epoch.
func (e *Election) havingCommitted(replicas []Replica) []Replica {
	p := e.lastCommitted(replicas)
	return keep(replicas, func(r Replica) bool { return r.has(p) || (e.followedLastLeader(r) && r.Log.passes(p)) })
}

// lastCommitted returns the last position that a replica knows to be committed. A high watermark from before an unclean election
// proves nothing, and Kafka's snapshots do not say when the last one was. So none counts that is older than a leader epoch which
// a member shows to be part of the history.
func (e *Election) lastCommitted(replicas []Replica) position {
	since := e.UncleanEpoch
	for _, r := range keep(replicas, Replica.member) {
		since = max(since, r.Log.committed().epoch)
		if e.followedLastLeader(r) {
			since = max(since, r.Log.LastEpoch())
		}
	}
	committed := nowhere
	for _, r := range replicas {
		if p := r.Log.committed(); p.epoch >= since && p.end > committed.end {
			committed = p
		}
	}
	return committed
}

// continuingBestMember keeps the logs that have the last batch of the best member. A log that conflicts with that one has the
// records of a deposed leader.
func (e *Election) continuingBestMember(replicas []Replica) []Replica {
	if vouch(replicas) { // a damaged log can only have more records that are not committed
		replicas = keep(replicas, Replica.whole)
	}
	trusted := keep(replicas, e.trusted)
	last := lastOf(trusted)
	emptied := func(r Replica) bool { return r.witness() && r.Log.Start > 0 && r.Log.Start == r.Log.End }
	if last.epoch < 0 && vouch(trusted) && slices.ContainsFunc(trusted, emptied) { // no batch is left by which another log could show it
		return trusted
	}
	return having(replicas, last)
}

// trusted reports whether a log cannot conflict with the committed records.
func (e *Election) trusted(r Replica) bool { return r.member() || e.followedLastLeader(r) }

// followedLastLeader reports whether a log has a batch of the last leader, and so is a part of that leader's log.
func (e *Election) followedLastLeader(r Replica) bool {
	return r.Log.LastEpoch() >= max(e.LeaderEpoch-1, 0)
}

// has reports whether the replica has the batch at p, or has deleted it. A member need not show the epoch of that batch, which
// compaction can remove.
func (r Replica) has(p position) bool {
	if r.member() {
		return p.end <= r.Log.Start || r.Log.passes(p)
	}
	return r.Log.reaches(p)
}

func having(replicas []Replica, p position) []Replica {
	return keep(replicas, func(r Replica) bool { return r.has(p) })
}

// lastOf returns the highest end of a log: by the leader epoch of its last batch, and then by its offset.
func lastOf(replicas []Replica) position {
	last := nowhere
	for _, r := range replicas {
		if r.Log.last().compare(last) > 0 {
			last = r.Log.last()
		}
	}
	return last
}

func keep(replicas []Replica, wanted func(Replica) bool) []Replica {
	return slices.DeleteFunc(slices.Clone(replicas), func(r Replica) bool { return !wanted(r) })
}

// prefer is keep, unless that leaves none.
func prefer(replicas []Replica, wanted func(Replica) bool) []Replica {
	if slices.ContainsFunc(replicas, wanted) {
		return keep(replicas, wanted)
	}
	return replicas
}
