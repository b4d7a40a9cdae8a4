package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

// waitSteps is how many times during its time limit an election stores the time that it has waited, so that a new controller can
// continue the wait.
const waitSteps = 20

// ballots holds the brokers' descriptions of their logs, for each partition without a leader. They are kept in memory only, because
// brokers repeat them.
type ballots struct {
	mu   lock.Mutex
	open map[kmeta.TopicIDPartition]*ballot
}

// A ballot collects the brokers' answers for one partition in one leader epoch.
type ballot struct {
	leaderEpoch metadata.Epoch
	answers     map[int32]ballotAnswer // by broker
	// runningSince has the brokers that were running when the last answer arrived, and when each was first seen running.
	runningSince map[int32]time.Time
	// waited is how much of the time limit had passed at countedAt. countedAt is zero while the time limit is suspended.
	waited    time.Duration
	countedAt time.Time
}

type ballotAnswer struct {
	logelection.Answer
	brokerEpoch int64
}

// current returns the ballot of a partition's present leader epoch, or nil. mu is held.
func (all *ballots) current(id kmeta.TopicIDPartition, p *metadata.Partition) *ballot {
	if b := all.open[id]; b != nil && p.Leader < 0 && b.leaderEpoch == p.LeaderEpoch {
		return b
	}
	return nil
}

// forgetDecided drops the ballots of the partitions that are gone, or in a later leader epoch.
func (all *ballots) forgetDecided(img *metadata.Image) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.open, func(id kmeta.TopicIDPartition, b *ballot) bool {
		t := img.TopicByID(id.TopicID)
		return t == nil || int(id.Partition) >= len(t.Partitions) || t.Partitions[id.Partition].LeaderEpoch > b.leaderEpoch
	})
	if len(all.open) == 0 {
		all.open = nil // frees the memory, because an emptied map does not shrink
	}
}

// forgetBroker drops the answers of a broker whose process has restarted. They would still count otherwise, because the image has the
// old broker epoch until the new registration is committed.
func (all *ballots) forgetBroker(id int32) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, b := range all.open {
		delete(b.answers, id)
		delete(b.runningSince, id)
		b.countedAt = time.Time{} // the time since the last answer does not count, as there may have been no candidate
	}
}

func (all *ballots) reset() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.open = nil
}

// HandleElection answers the body of a private.ElectionKey request.
func (c *Controller) HandleElection(ctx context.Context, body []byte) ([]byte, error) {
	var req logelection.Request
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, fmt.Errorf("a request about elections: %w", err)
	}
	var resp logelection.Response
	var err error
	switch {
	case !c.active():
		err = quorum.ErrNotLeader
	case req.Report != nil:
		err = c.compareLogs(ctx, req.Report)
	case req.Query != nil:
		resp = c.openElections(req.Query)
	}
	resp.ErrorCode = errorCode(err)
	return json.Marshal(resp)
}

// compareLogs stores a broker's answers, and elects a leader for each partition that they decide. Brokers repeat their answers, so this
// is also where an expired time limit is noticed.
func (c *Controller) compareLogs(ctx context.Context, report *logelection.Report) error {
	elected := 0
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		if _, err := registeredBroker(d.img, report.Broker, report.BrokerEpoch); err != nil {
			return nil, err
		}
		e, seen := c.election(d.img), map[*metadata.Partition]bool{}
		e.markHeard(report.Broker)
		var recs []kmeta.Record
		for _, a := range report.Answers {
			ch, refused := e.changeByID(a.TopicID, a.Partition, seen)
			if refused != nil {
				continue
			}
			recs = append(recs, ch.noteLateAnswer(report.Broker, a)...)
			electionOpen := ch.before.Leader < 0 && ch.before.LeaderEpoch == a.LeaderEpoch
			if electionOpen {
				ch.noteAnswer(report.Broker, ballotAnswer{a, report.BrokerEpoch})
			} else if ch.last.Equal(ch.before.LastISR()) {
				continue
			}
			if rec := ch.record(); rec != nil {
				recs = append(recs, rec)
				if rec.Leader >= 0 {
					elected++
				}
			}
		}
		return recs, nil
	})
	if err == nil && elected > 0 {
		c.logger.Info("elected leaders", "type", "best log", "partitions", elected)
	}
	return err
}

func (ch *partitionChange) id() kmeta.TopicIDPartition {
	return kmeta.TopicIDPartition{TopicID: ch.topic.ID, Partition: ch.number}
}

// noteAnswer adds a broker's answer to the partition's ballot, and updates the time that the election has waited.
func (ch *partitionChange) noteAnswer(broker int32, a ballotAnswer) {
	all := &ch.e.c.ballots
	all.mu.Lock()
	defer all.mu.Unlock()
	b := all.current(ch.id(), ch.before)
	if b == nil {
		if all.open == nil {
			all.open = map[kmeta.TopicIDPartition]*ballot{}
		}
		b = &ballot{leaderEpoch: a.LeaderEpoch, answers: map[int32]ballotAnswer{}, runningSince: map[int32]time.Time{}}
		b.waited = time.Duration(ch.last.WaitedMs) * time.Millisecond
		all.open[ch.id()] = b
	}
	b.answers[broker] = a
	v := ch.describe(b)
	b.noteRunning(v.Replicas)
	b.countWait(v.WaitHasLimit())
	if unstored := b.waited.Milliseconds() - ch.last.WaitedMs; unstored > ch.e.waitLimit().Milliseconds()/waitSteps {
		ch.last.WaitedMs = b.waited.Milliseconds()
	}
}

// countWait adds the time since the last answer to b.waited, if the time limit applied then and still applies.
func (b *ballot) countWait(limited bool) {
	if limited && !b.countedAt.IsZero() {
		b.waited += time.Since(b.countedAt)
	}
	b.countedAt = time.Time{}
	if limited {
		b.countedAt = time.Now()
	}
}

func (b *ballot) noteRunning(replicas []logelection.Replica) {
	for _, r := range replicas {
		if !r.Runs() {
			delete(b.runningSince, r.Broker)
		} else if _, known := b.runningSince[r.Broker]; !known {
			b.runningSince[r.Broker] = time.Now()
		}
	}
}

// answersOverdue reports whether each running broker has had logelection.AnswerWait to answer, since it was first seen in this election.
func (b *ballot) answersOverdue(replicas []logelection.Replica) bool {
	return !slices.ContainsFunc(replicas, func(r logelection.Replica) bool {
		since, known := b.runningSince[r.Broker]
		return r.Runs() && (!known || time.Since(since) < logelection.AnswerWait)
	})
}

// comparison returns the input for electing the replica with the best log, given the target state and the answers so far.
func (ch *partitionChange) comparison() *logelection.Election {
	all := &ch.e.c.ballots
	all.mu.Lock()
	defer all.mu.Unlock()
	return ch.describe(cmp.Or(all.current(ch.id(), ch.before), &ballot{}))
}

// describe combines a ballot and the target state into a logelection.Election. ballots.mu is held.
func (ch *partitionChange) describe(b *ballot) *logelection.Election {
	v := &logelection.Election{
		Topic: ch.topic.Name, Partition: ch.number, LastLeader: ch.lastLeader(), LeaderEpoch: ch.before.LeaderEpoch,
		UncleanEpoch: ch.last.Unclean.Epoch, UncleanEnd: ch.last.Unclean.End, GivenUpEpoch: ch.last.Unclean.GivenUpEpoch, WaitLeftMs: -1,
	}
	// Without an ELR, the last ISR shrinks with the ISR even below min.insync.replicas, so a small one may omit complete replicas.
	v.MembersUnknown = !ch.e.elr && len(ch.last.Members) < min(ch.minISR, len(ch.replicas))
	complete := ch.complete(ch.eligible())
	for _, id := range slices.Concat(excluding(ch.replicas, ch.e.avoided), including(ch.replicas, ch.e.avoided)) {
		r := logelection.Replica{Broker: id, Complete: slices.Contains(complete, id), InLastISR: slices.Contains(ch.last.Members, id)}
		a, answered := b.answers[id]
		if broker := ch.e.img.Broker(id); answered && broker != nil && broker.Epoch == a.brokerEpoch { // keeps I9
			r.Answered = true
			if broker.HasOnline(a.Directory) {
				r.Log, r.Directory = a.Log, a.Directory
			}
		}
		r.State = ch.e.brokerState(id, r.Answered)
		v.Replicas = append(v.Replicas, r)
	}
	// A change of min.insync.replicas clears LastKnownELR and the ELR. A member that has not answered may have been in the ELR, so the
	// last ISR's leader is used only if all members have answered.
	if v.LastLeader < 0 && !slices.ContainsFunc(v.Replicas, func(r logelection.Replica) bool { return r.InLastISR && !r.Answered }) {
		v.LastLeader = ch.last.LastLeader()
	}
	v.AnswersOverdue = b.answersOverdue(v.Replicas)
	if !b.countedAt.IsZero() && v.WaitHasLimit() {
		v.WaitLeftMs = max(ch.e.waitLimit()-b.waited, 0).Milliseconds()
	}
	return v
}

// useAnsweredDirectory assigns a replica to the log directory in its answer, unless its current directory is online. A replica that
// lost records does not request that assignment itself, because Kafka's controller would then elect it without comparing logs.
func (ch *partitionChange) useAnsweredDirectory(r logelection.Replica) {
	if ch.online(r.Broker) {
		return
	}
	if ch.moved == nil {
		ch.moved = map[int32]kmeta.UUID{}
	}
	ch.moved[r.Broker] = r.Directory
}

// brokerState classifies a broker by its registration and its pings. answered says whether the broker has answered in this election.
func (e *election) brokerState(id int32, answered bool) logelection.BrokerState {
	b := e.img.Broker(id)
	if b == nil {
		return logelection.Unregistered
	}
	contact := e.c.contacts().Contact(b)
	missing := contact == liveness.Silent || contact == liveness.Disconnected
	justRegistered := contact == liveness.Unknown && e.c.sessions.valid(b, e.c.sessionTimeout())
	switch {
	case e.active[id] != nil && (answered || !missing):
		return logelection.Live
	case b.Fenced && !b.InControlledShutdown && (contact == liveness.Alive || justRegistered):
		return logelection.Starting
	}
	return logelection.Down
}

func (e *election) waitLimit() time.Duration {
	return e.c.clusterLayers(e.img).Of(logelection.TimeoutKey).Duration(time.Millisecond)
}

// openElections describes the partitions without a leader whose logs are compared.
func (c *Controller) openElections(q *logelection.Query) (resp logelection.Response) {
	e := c.election(c.Image())
	for t := range e.img.Topics() {
		if q.Topic != "" && q.Topic != t.Name {
			continue
		}
		for n, p := range t.Partitions {
			if p.Leader >= 0 || !e.electsBestLog(p.Replicas) {
				continue
			}
			resp.Total++
			if len(resp.Elections) < q.Limit {
				resp.Elections = append(resp.Elections, *e.change(t, int32(n)).comparison())
			}
		}
	}
	return resp
}
