package logelection

import (
	"math/bits"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

// This file has the steps of search_test.go: replication, crashes and disk faults of one partition with three replicas and an ELR.
// The histories of package replica test the product's code for those. Each election here is decided by this package.

const (
	replicaCount = 3
	recordsMax   = 3
)

// A set has small numbers: of replicas, or of records in the order of their writes. Both count from 0.
type set uint8

func (s set) has(n int8) bool    { return s&(1<<n) != 0 }
func (s set) with(n int8) set    { return s | 1<<n }
func (s set) without(n int8) set { return s &^ (1 << n) }
func (s set) count() int8        { return int8(bits.OnesCount8(uint8(s))) }
func (s set) first() int8        { return int8(bits.TrailingZeros8(uint8(s))) }

func (s set) list() (numbers []int8) {
	for n := int8(0); s>>n != 0; n++ {
		if s.has(n) {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

func (s set) brokers() (ids []int32) {
	for _, n := range s.list() {
		ids = append(ids, int32(n))
	}
	return ids
}

func setOf[T int8 | int32](numbers []T) (s set) {
	for _, n := range numbers {
		s = s.with(int8(n))
	}
	return s
}

// A disk is what a replica has stored.
type disk struct {
	records                set // their offsets rise with their numbers
	highWatermark          int8
	fsynced, inDoubt, lost bool
	unused                 bool // it has no sign that the log ever took a record
}

func (d disk) end() int8 { return d.records.count() }

// cutLast is a recovery that does not find the last record.
func (d *disk) cutLast() {
	d.records = d.records.without(int8(bits.Len8(uint8(d.records)) - 1))
	d.fsynced = d.fsynced && d.end() >= d.highWatermark
}

// A controllerState is the partition's metadata. The other fields of metadata.LastISR play no part.
type controllerState struct {
	leader, lastLeader, epoch          int8
	isr, elr, members, unheard         set
	uncleanEpoch, uncleanEnd, lostFrom int8
	givenUpEpoch                       int8
	unconfirmedEpoch, keptEpoch        int8
	electedEpoch, electedEnd           int8
}

// A world is one state of the search.
type world struct {
	disks               [replicaCount]disk
	snapshot            disk
	snapshotOf          int8 // -1: there is none
	running, rolledBack set

	controllerState

	// The truth, which no node knows.
	epochOf, offsetOf [recordsMax]int8
	acknowledged      set
	dropped           set  // acknowledged, and not in the present history
	lossIsReal        bool // that of the last unclean election
	unreported        set  // a rolled-back disk has made an election drop them unnoticed

	writes, outages, faults, shrinks int8 // so far
}

func firstWorld(b bound) world {
	const all = 1<<replicaCount - 1
	w := world{controllerState: controllerState{isr: all, members: all}, running: all, snapshotOf: -1}
	for r := range w.disks {
		w.disks[r].fsynced = b.fsync
	}
	return w
}

// A move is one kind of step. It changes w, and returns false if replica r cannot take the step.
type move struct {
	name string
	take func(s *search, w *world, r int8) bool
}

var moves = []move{
	{"writes", (*search).write},
	{"fetches", (*search).fetch},
	{"stores its high watermark", (*search).checkpoint},
	{"gets a snapshot", (*search).takeSnapshot},
	{"crashes", (*search).crash},
	{"loses power with all others", (*search).cutPower},
	{"loses a write that was not fsynced", (*search).loseUnsynced},
	{"finds a torn write that looks finished", (*search).tear},
	{"finds its last write damaged", (*search).damage},
	{"finds its last write damaged, as do all others that are down", (*search).damageAll},
	{"gets an empty disk", (*search).empty},
	{"is rolled back", (*search).rollBack},
	{"is rolled back to before the log's creation", (*search).rollBackToUnused},
	{"finds that it has not created its log", (*search).startUnused},
	{"falls out of the ISR", (*search).shrink},
	{"starts", (*search).start},
	{"is elected", func(s *search, w *world, r int8) bool { return s.elect(w, r, soon) }},
	{"is elected after the time limit", func(s *search, w *world, r int8) bool { return s.elect(w, r, afterLimit) }},
	{"is elected by force", func(s *search, w *world, r int8) bool { return s.elect(w, r, byForce) }},
}

func (s *search) write(w *world, r int8) bool {
	if r != w.leader || w.writes == s.writes || s.isLastEpoch(w) {
		return false
	}
	d := &w.disks[r]
	w.epochOf[w.writes], w.offsetOf[w.writes] = w.epoch, d.end()
	d.records = d.records.with(w.writes)
	w.writes++
	s.commit(w)
	return true
}

// fetch truncates a follower's log, or copies one record. A follower that has the leader's log joins the ISR.
func (s *search) fetch(w *world, r int8) bool {
	if w.leader < 0 || r == w.leader || !w.running.has(r) {
		return false
	}
	s.answerLate(w, r)
	d, leaders := &w.disks[r], w.disks[w.leader].records
	d.unused = false
	if tail := d.records &^ leaders; tail != 0 {
		s.checkTruncation(w, r, tail)
		d.records &= leaders
		d.highWatermark = min(d.highWatermark, d.end())
	} else if d.records != leaders {
		d.highWatermark = min(d.highWatermark, d.end())
		d.records = d.records.with((leaders &^ d.records).first())
	}
	if d.records == leaders {
		s.join(w, r)
	}
	s.commit(w)
	return true
}

func (s *search) join(w *world, r int8) {
	d := &w.disks[r]
	*d = disk{records: d.records, highWatermark: min(d.highWatermark, d.end()), fsynced: s.fsync}
	w.isr, w.members, w.rolledBack = w.isr.with(r), w.members.with(r), w.rolledBack.without(r)
}

// committed returns the records that the whole ISR has, or false if it is too small to commit.
func (s *search) committed(w *world) (records set, commits bool) {
	records = ^records
	for r, d := range w.disks {
		if w.isr.has(int8(r)) {
			records &= d.records
		}
	}
	return records, w.isr.count() >= s.minISR
}

func (s *search) commit(w *world) {
	if records, commits := s.committed(w); commits {
		w.members, w.elr = w.isr, 0
		w.acknowledged |= records
		w.dropped &^= records
	}
}

func (s *search) checkpoint(w *world, r int8) bool {
	records, commits := s.committed(w)
	w.disks[r].highWatermark = records.count()
	return commits && w.isr.has(r) && !s.isLastEpoch(w)
}

func (s *search) takeSnapshot(w *world, r int8) bool {
	possible := w.snapshotOf < 0 && w.faults < s.faults && w.outages < s.outages && w.running.has(r)
	w.snapshot, w.snapshotOf = w.disks[r], r
	return possible
}

// crash is one that the controller notices while the others run.
func (s *search) crash(w *world, r int8) bool {
	return w.running.has(r) && s.stop(w, set(0).with(r))
}

func (s *search) cutPower(w *world, r int8) bool { return r == w.leader && s.stop(w, w.running) }

func (s *search) stop(w *world, replicas set) bool {
	if w.outages == s.outages {
		return false
	}
	w.outages++
	w.elr |= w.isr & replicas
	w.running, w.isr = w.running&^replicas, w.isr&^replicas
	if w.leader >= 0 && replicas.has(w.leader) {
		w.lastLeader, w.leader = w.leader, -1
		w.epoch++
		if w.isr != 0 {
			w.leader = w.isr.first()
		}
	}
	s.commit(w)
	return true
}

func (s *search) start(w *world, r int8) bool {
	wasDown := !w.running.has(r)
	w.running, w.elr = w.running.with(r), w.elr.without(r)
	return wasDown
}

// loseUnsynced needs no case for fsync: a write that did not reach the disk then is like one that was never made.
func (s *search) loseUnsynced(w *world, r int8) bool {
	d := &w.disks[r]
	if s.fsync || w.running.has(r) || d.end() == 0 {
		return false
	}
	d.cutLast()
	return true
}

func (s *search) tear(w *world, r int8) bool {
	w.disks[r].inDoubt = true
	return s.fsync && w.members.has(r) && s.start(w, r)
}

// startAfterFault starts a replica that was down, and whose disk has changed.
func (s *search) startAfterFault(w *world, r int8) bool {
	w.faults++
	w.snapshot, w.snapshotOf = disk{}, -1
	return w.faults <= s.faults && s.start(w, r)
}

func (s *search) damage(w *world, r int8) bool {
	d := &w.disks[r]
	if d.end() == 0 {
		return false
	}
	d.cutLast()
	d.inDoubt = true
	return s.startAfterFault(w, r)
}

func (s *search) damageAll(w *world, r int8) bool {
	for other := range int8(replicaCount) {
		if d := &w.disks[other]; other != r && !w.running.has(other) && d.end() > 0 && d.records == w.disks[r].records {
			d.cutLast()
			d.inDoubt = true
		}
	}
	return s.fsync && s.damage(w, r)
}

func (s *search) empty(w *world, r int8) bool {
	w.disks[r] = disk{lost: true}
	return s.startAfterFault(w, r)
}

func (s *search) rollBack(w *world, r int8) bool {
	differs := w.snapshotOf == r && w.snapshot != w.disks[r]
	w.disks[r], w.rolledBack = w.snapshot, w.rolledBack.with(r)
	return differs && s.startAfterFault(w, r)
}

func (s *search) rollBackToUnused(w *world, r int8) bool {
	w.disks[r], w.rolledBack = disk{lost: true, unused: true}, w.rolledBack.with(r)
	return s.startAfterFault(w, r)
}

// startUnused is no fault: the first outage has interrupted the partition's creation.
func (s *search) startUnused(w *world, r int8) bool {
	interrupted := w.outages == 1 && w.acknowledged == 0 && w.disks[r].end() == 0 && w.snapshotOf != r
	w.disks[r] = disk{lost: true, unused: true}
	return interrupted && s.start(w, r)
}

// shrink removes a follower that runs. It stops at min.insync.replicas, below which the follower would stay eligible.
func (s *search) shrink(w *world, r int8) bool {
	if w.shrinks == s.shrinks || r == w.leader || !w.isr.has(r) || w.isr.count() <= s.minISR || s.isLastEpoch(w) {
		return false
	}
	w.shrinks++
	w.isr = w.isr.without(r)
	s.commit(w)
	return true
}

// describe is a broker's answer.
func (s *search) describe(w *world, r int8) *Log {
	d := w.disks[r]
	var epochs []Epoch
	for _, record := range d.records.list() {
		epochs = append(epochs, Epoch(w.epochOf[record]))
	}
	l := logOf(Offset(min(d.highWatermark, d.end())), epochs...)
	l.Fsynced, l.InDoubt, l.Lost = d.fsynced, d.inDoubt && !s.hidesDoubt, d.lost
	l.Unused = d.unused
	if d.unused && s.unusedVouches {
		l.Fsynced, l.Lost = true, false
	}
	if d.highWatermark > d.end() {
		l.CommittedTo = Offset(d.highWatermark)
	}
	return l
}

// election has the answers of the running brokers, after the short wait.
func (s *search) election(w *world) *Election {
	e := &Election{
		LastLeader: int32(w.lastLeader), LeaderEpoch: Epoch(w.epoch), UncleanEpoch: Epoch(w.uncleanEpoch),
		UncleanEnd: Offset(w.uncleanEnd), GivenUpEpoch: Epoch(w.givenUpEpoch), WaitLeftMs: -1, AnswersOverdue: true,
	}
	for r := range int8(replicaCount) {
		replica := Replica{Broker: int32(r), State: Down, InLastISR: w.members.has(r), Complete: w.elr.has(r)}
		if w.running.has(r) {
			replica.State, replica.Answered, replica.Log = Live, true, s.describe(w, r)
		}
		e.Replicas = append(e.Replicas, replica)
	}
	return e
}

// An occasion is when an election is decided.
type occasion int

const (
	soon occasion = iota
	afterLimit
	byForce
)

// A decision is what this package makes of the answers.
type decision struct {
	winner int8
	when   occasion
	loss   Risk
	after  metadata.LastISR
}

// decide runs the rule once for all worlds that look the same to the controller.
func (s *search) decide(w *world) decision {
	known := world{controllerState: w.controllerState, running: w.running, epochOf: w.epochOf}
	for _, r := range w.running.list() {
		known.disks[r] = w.disks[r]
	}
	d, decided := s.decisions[known]
	if !decided {
		e := s.election(&known)
		if d.winner, d.when = firstWinner(*e); d.winner >= 0 {
			d.loss, d.after = e.Risk(int32(d.winner)), e.Remember(known.lastISR(), int32(d.winner))
		}
		s.decisions[known] = d
	}
	return d
}

// firstWinner returns the first occasion on which an election has a winner.
func firstWinner(e Election) (winner int8, _ occasion) {
	if winner := e.Winner(Careful); winner >= 0 {
		return int8(winner), soon
	}
	if e.WaitHasLimit() {
		e.WaitLeftMs = 0
		return int8(e.Winner(Careful)), afterLimit
	}
	return int8(e.Winner(Forced)), byForce
}

func (s *search) elect(w *world, r int8, when occasion) bool {
	if w.leader >= 0 || r != s.winner || when != s.when {
		return false
	}
	lacks := w.acknowledged &^ w.dropped &^ w.disks[r].records
	s.checkElection(w, r, s.loss, lacks)
	w.dropped |= lacks
	l := s.after
	w.epoch++
	if l.Unclean.Epoch == Epoch(w.epoch) {
		w.lossIsReal = lacks != 0
	}
	w.members, w.unheard = setOf(l.Members), setOf(l.Unheard)
	w.unconfirmedEpoch, w.keptEpoch = int8(l.Unconfirmed.Epoch), int8(l.Unconfirmed.KeptEpoch)
	w.electedEpoch, w.electedEnd = int8(l.Unconfirmed.Elected.Epoch), int8(l.Unconfirmed.Elected.Offset)
	w.uncleanEpoch, w.uncleanEnd, w.lostFrom = int8(l.Unclean.Epoch), int8(l.Unclean.End), int8(l.Unclean.LostFrom)
	w.givenUpEpoch = int8(l.Unclean.GivenUpEpoch)
	if slices.Contains(l.Unheard, int32(r)) {
		w.unheard = 0
	}
	w.leader, w.lastLeader, w.elr = r, 0, 0
	s.join(w, r)
	s.commit(w)
	return true
}

func (w *world) lastISR() metadata.LastISR {
	return metadata.LastISR{
		Members: w.members.brokers(), Unheard: w.unheard.brokers(),
		Unclean: metadata.UncleanElection{
			Epoch: Epoch(w.uncleanEpoch), End: Offset(w.uncleanEnd), LostFrom: Offset(w.lostFrom), GivenUpEpoch: Epoch(w.givenUpEpoch),
		},
		Unconfirmed: metadata.UnconfirmedElection{
			Epoch: Epoch(w.unconfirmedEpoch), KeptEpoch: Epoch(w.keptEpoch),
			Elected: metadata.LogEnd{Epoch: Epoch(w.electedEpoch), Offset: Offset(w.electedEnd)},
		},
	}
}

// answerLate is the description of a log that an election went without.
func (s *search) answerLate(w *world, r int8) {
	if !w.unheard.has(r) {
		return
	}
	w.unheard = w.unheard.without(r)
	l := s.describe(w, r)
	if s.shorterWithdraws {
		l.End = max(l.End, Offset(w.lostFrom))
	}
	if !l.RulesOutLoss(w.lastISR()) {
		w.unheard = 0
	} else if w.unheard == 0 {
		s.checkWithdrawal(w, r)
	}
}
