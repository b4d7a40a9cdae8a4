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
	"github.com/quire-log/quire/internal/metadata/bestlog"
)

// ballots are the brokers' descriptions of their logs, by partition without a leader. They are not stored: brokers repeat them, so a
// new controller starts over.
type ballots struct {
	mu   lock.Mutex
	open map[partitionID]*ballot
}

type partitionID struct {
	topic  kmeta.UUID
	number int32
}

// A ballot has the answers of one leader epoch.
type ballot struct {
	leaderEpoch metadata.Epoch
	answers     map[int32]ballotAnswer // by broker
	// runningSince has the brokers that ran at the last answer, and since when each has been seen to.
	runningSince map[int32]time.Time
	waitingFrom  time.Time // zero unless the wait has a limit
}

type ballotAnswer struct {
	bestlog.Answer
	brokerEpoch int64
}

// current returns the ballot of a partition's present leader epoch, or nil. mu is held.
func (all *ballots) current(id partitionID, p *metadata.Partition) *ballot {
	if b := all.open[id]; b != nil && p.Leader < 0 && b.leaderEpoch == p.LeaderEpoch {
		return b
	}
	return nil
}

// forgetDecided drops the ballots of the partitions that are gone, or in a later leader epoch.
func (all *ballots) forgetDecided(img *metadata.Image) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.open, func(id partitionID, b *ballot) bool {
		t := img.TopicByID(id.topic)
		return t == nil || int(id.number) >= len(t.Partitions) || t.Partitions[id.number].LeaderEpoch > b.leaderEpoch
	})
	if len(all.open) == 0 {
		all.open = nil // a map keeps its size
	}
}

// forgetBroker drops the answers of a process that has been replaced. The image has its broker epoch until that is recorded.
func (all *ballots) forgetBroker(id int32) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, b := range all.open {
		delete(b.answers, id)
		delete(b.runningSince, id)
	}
}

func (all *ballots) reset() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.open = nil
}

// HandleElection answers the body of a private.ElectionKey request.
func (c *Controller) HandleElection(ctx context.Context, body []byte) ([]byte, error) {
	var req bestlog.Request
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, fmt.Errorf("a request about elections: %w", err)
	}
	var resp bestlog.Response
	var err error
	switch {
	case !c.active():
		err = quorum.ErrNotLeader
	case req.Report != nil:
		err = c.compareLogs(ctx, req.Report)
	case req.Query != nil:
		resp = c.openElections(req.Query)
	}
	resp.ErrorCode, _ = answer(err)
	return json.Marshal(resp)
}

// compareLogs notes a broker's answers, and elects where they decide. Brokers repeat them, which also ends a wait in time.
func (c *Controller) compareLogs(ctx context.Context, report *bestlog.Report) error {
	var recs []kmeta.Record
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		if _, err := registered(d.img, report.Broker, report.BrokerEpoch); err != nil {
			return nil, err
		}
		e, seen := c.election(d.img), map[*metadata.Partition]bool{}
		for _, a := range report.Answers {
			ch, refused := e.changeByID(a.TopicID, a.Partition, seen)
			if refused != nil || ch.before.Leader >= 0 || ch.before.LeaderEpoch != a.LeaderEpoch {
				continue
			}
			ch.noteAnswer(report.Broker, ballotAnswer{a, report.BrokerEpoch})
			if rec := ch.record(); rec != nil {
				recs = append(recs, rec)
			}
		}
		return recs, nil
	})
	if err == nil && len(recs) > 0 {
		c.logger.Info("elected leaders", "type", "best log", "partitions", len(recs))
	}
	return err
}

func (ch *partitionChange) id() partitionID { return partitionID{ch.topic.ID, ch.number} }

func (ch *partitionChange) noteAnswer(broker int32, a ballotAnswer) {
	all := &ch.e.c.ballots
	all.mu.Lock()
	defer all.mu.Unlock()
	b := all.current(ch.id(), ch.before)
	if b == nil {
		if all.open == nil {
			all.open = map[partitionID]*ballot{}
		}
		b = &ballot{leaderEpoch: a.LeaderEpoch, answers: map[int32]ballotAnswer{}, runningSince: map[int32]time.Time{}}
		all.open[ch.id()] = b
	}
	lastLeaderRestarted := broker == ch.lastLeader() && b.answers[broker].brokerEpoch != a.brokerEpoch
	b.answers[broker] = a
	v := ch.describe(b)
	b.noteRunning(v.Replicas)
	if !v.WaitHasLimit() {
		b.waitingFrom = time.Time{}
	} else if b.waitingFrom.IsZero() || lastLeaderRestarted {
		b.waitingFrom = time.Now()
	}
}

func (b *ballot) noteRunning(replicas []bestlog.Replica) {
	for _, r := range replicas {
		if _, known := b.runningSince[r.Broker]; !r.Runs() {
			delete(b.runningSince, r.Broker)
		} else if !known {
			b.runningSince[r.Broker] = time.Now()
		}
	}
}

// answersOverdue reports whether each running broker has had bestlog.AnswerWait since it was first seen in this election.
func (b *ballot) answersOverdue(replicas []bestlog.Replica) bool {
	return !slices.ContainsFunc(replicas, func(r bestlog.Replica) bool {
		since, known := b.runningSince[r.Broker]
		return r.Runs() && (!known || time.Since(since) < bestlog.AnswerWait)
	})
}

// comparison returns the election by logs of the target state.
func (ch *partitionChange) comparison() *bestlog.Election {
	all := &ch.e.c.ballots
	all.mu.Lock()
	defer all.mu.Unlock()
	return ch.describe(cmp.Or(all.current(ch.id(), ch.before), &ballot{}))
}

// describe joins a ballot and the target state. ballots.mu is held.
func (ch *partitionChange) describe(b *ballot) *bestlog.Election {
	v := &bestlog.Election{
		Topic: ch.topic.Name, Partition: ch.number, LastLeader: ch.lastLeader(), LeaderEpoch: ch.before.LeaderEpoch, WaitLeftMs: -1,
	}
	complete := ch.complete(ch.eligible())
	for _, id := range slices.Concat(excluding(ch.replicas, ch.e.avoided), including(ch.replicas, ch.e.avoided)) {
		r := bestlog.Replica{Broker: id, State: ch.e.brokerState(id), Complete: slices.Contains(complete, id)}
		a, answered := b.answers[id]
		if broker := ch.e.img.Broker(id); answered && broker != nil && broker.Epoch == a.brokerEpoch { // keeps I9
			r.Answered = true
			if broker.HasOnline(a.Directory) {
				r.Log, r.Directory = a.Log, a.Directory
			}
		}
		v.Replicas = append(v.Replicas, r)
	}
	v.AnswersOverdue = b.answersOverdue(v.Replicas)
	if !b.waitingFrom.IsZero() && v.WaitHasLimit() {
		v.WaitLeftMs = max(ch.e.waitLimit()-time.Since(b.waitingFrom), 0).Milliseconds()
	}
	return v
}

// useAnsweredDirectory assigns a replica to the directory that its answer names, unless the present one is online.
// A replica that lost records does not ask for that itself, because an older controller would elect it without a comparison.
func (ch *partitionChange) useAnsweredDirectory(r bestlog.Replica) {
	if ch.online(r.Broker) {
		return
	}
	if ch.moved == nil {
		ch.moved = map[int32]kmeta.UUID{}
	}
	ch.moved[r.Broker] = r.Directory
}

func (e *election) brokerState(id int32) bestlog.BrokerState {
	switch b := e.img.Broker(id); {
	case b == nil:
		return bestlog.Unregistered
	case e.active[id] != nil:
		return bestlog.Live
	case b.Fenced && !b.InControlledShutdown && e.c.options.Liveness.Verdict(b) == liveness.Alive:
		return bestlog.Starting
	}
	return bestlog.Down
}

func (e *election) waitLimit() time.Duration {
	return e.c.clusterLayers(e.img).Of(bestlog.TimeoutKey).Duration(time.Millisecond)
}

// openElections describes the partitions without a leader whose logs are compared.
func (c *Controller) openElections(q *bestlog.Query) (resp bestlog.Response) {
	e := c.election(c.Image())
	for t := range e.img.Topics() {
		if q.Topic != "" && q.Topic != t.Name {
			continue
		}
		for n, p := range t.Partitions {
			if p.Leader >= 0 || !e.img.ComparesLogs(p.Replicas) {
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
