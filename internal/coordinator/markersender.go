package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/storage"
)

// A markerSender gets the markers of decided transactions into their partitions and then completes the transactions. It retries
// until that is done or the shard's epoch ends; the next leader starts again from the log. keeps I5, I6
type markerSender struct {
	transactions *Transactions

	// mu guards inFlight. Nothing is taken under it.
	mu       lock.Mutex
	inFlight map[string]chan struct{} // by transactional id; closed when its goroutine ends
}

// start begins to send markers. The state machine of s calls it, right after the decision is appended or loaded.
func (w *markerSender) start(s *shard[*txnMachine], m txn.Markers) {
	decision, done := s.position(), make(chan struct{})
	w.mu.Lock()
	defer w.mu.Unlock()
	previous := w.inFlight[m.TransactionalID]
	w.inFlight[m.TransactionalID] = done
	s.owner.work.Go(func() {
		// A reload asks again for markers that are on their way. Two senders must not overlap: the slower one's markers
		// could arrive during the producer's next transaction.
		if previous != nil {
			<-previous
		}
		w.complete(s, decision, m)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.inFlight[m.TransactionalID] == done {
			delete(w.inFlight, m.TransactionalID)
		}
		close(done)
	})
}

// markerWarnAttempt is the failed attempt that is logged. Earlier ones are normal during a leader change.
const markerWarnAttempt = 6

func (w *markerSender) complete(s *shard[*txnMachine], decision position, m txn.Markers) {
	missing := slices.Collect(eachPartition(m.Partitions))
	for attempt := 0; ; attempt++ {
		err := w.attempt(s, decision, m, &missing)
		if err == nil || !timing.Sleep(s.ctx, backoff(attempt)) {
			return
		}
		if attempt == markerWarnAttempt {
			w.transactions.options.Log.Warn("retrying transaction markers",
				"transactional id", m.TransactionalID, "partitions", len(missing), "error", err)
		}
		m.Resumed = true
	}
}

// attempt sends the missing markers once, and completes the transaction if none is left.
func (w *markerSender) attempt(s *shard[*txnMachine], decision position, m txn.Markers, missing *[]storage.TopicPartition) (err error) {
	if err := cmp.Or(s.ctx.Err(), decision.await(s.ctx)); err != nil {
		return err
	}
	if m.Resumed {
		wanted, err := query(s.owner, s.partition, func(state *txnMachine, _ time.Time) bool { return state.AwaitsMarkers(m) })
		if err != nil {
			return err
		}
		if !wanted {
			return nil
		}
		if !m.Commit { // the decision may have been loaded from a log that was never fsynced
			if err := syncLog(decision.partition); err != nil {
				return err
			}
		}
	}
	if invariants.Enabled {
		committed, err := decision.committed() // an error means that the epoch has ended since the wait
		invariants.Check(committed || err != nil, "coordinator I6: markers of %s precede the commit of its decision", m.TransactionalID)
	}
	if *missing, err = w.send(s.ctx, newMarker(m, s.epoch), *missing); err != nil {
		return err
	}
	if invariants.Enabled {
		invariants.Check(len(*missing) == 0, "coordinator I6: %s completes without markers in %v", m.TransactionalID, *missing)
	}
	return kerr.ErrorForCode(codeOr(execute(s.ctx, s.owner, s.partition, func(state *txnMachine, now time.Time, reply func(int16)) effect {
		return state.effect(state.MarkersWritten(now, m, reply))
	})))
}

// send sends a marker to the leaders of partitions, all at once. It returns the partitions that failed, and one of their errors.
func (w *markerSender) send(
	ctx context.Context, m marker, partitions []storage.TopicPartition,
) (failed []storage.TopicPartition, last error) {
	t := w.transactions
	img, byLeader := t.options.Image(), map[int32][]storage.TopicPartition{}
	for _, tp := range partitions {
		// A partition was in its coordinator's image when it was added, and a later coordinator's image includes its own
		// election, which came after that. So a partition that is missing here was deleted and needs no marker.
		if leader, exists := leaderOf(img, tp.Topic, tp.Partition); exists {
			byLeader[leader] = append(byLeader[leader], tp)
		}
	}
	var mu lock.Mutex
	collect := func(partitions []storage.TopicPartition, errs []error) {
		mu.Lock()
		defer mu.Unlock()
		for i, err := range errs {
			if isOldProducerEpoch(err) {
				// The partition has seen a later transaction, so this one has ended there.
				t.options.Log.Warn("skipped a transaction marker with an old producer epoch",
					"partition", partitions[i].String(), "producer", m.producer.id)
			} else if err != nil {
				failed, last = append(failed, partitions[i]), fmt.Errorf("%s: %w", partitions[i], err)
			}
		}
	}
	var remote sync.WaitGroup
	for leader, led := range byLeader {
		if leader != t.options.NodeID {
			remote.Go(func() { collect(led, w.sendTo(ctx, leader, m, led)) })
		}
	}
	local := byLeader[t.options.NodeID]
	collect(local, t.writeMarkers(ctx, m, local))
	remote.Wait()
	return failed, last
}

func isOldProducerEpoch(err error) bool {
	refused, ok := errors.AsType[*storage.SequenceError](err)
	return (ok && refused.Fault == storage.OldProducerEpoch) || errors.Is(err, kerr.InvalidProducerEpoch)
}

// sendTo is writeMarkers on another broker.
func (w *markerSender) sendTo(ctx context.Context, leader int32, m marker, partitions []storage.TopicPartition) (errs []error) {
	req := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{m.encode(partitions)}}
	resp, err := request[*kmsg.WriteTxnMarkersResponse](ctx, w.transactions, leader, partitions[0].Topic, partitions[0].Partition, req)
	results := map[storage.TopicPartition]error{}
	if err == nil && len(resp.Markers) == 1 {
		for _, topic := range resp.Markers[0].Topics {
			for _, p := range topic.Partitions {
				results[storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = kerr.ErrorForCode(p.ErrorCode)
			}
		}
	}
	for _, tp := range partitions {
		result, answered := results[tp]
		if !answered {
			result = cmp.Or(err, errors.New("the partition is missing from the leader's response"))
		}
		errs = append(errs, result)
	}
	return errs
}

// await waits at most limit for the markers of a transactional id to be written. If none are in flight, it waits at most
// pause. It returns false if ctx has ended.
func (w *markerSender) await(ctx context.Context, id string, limit, pause time.Duration) bool {
	w.mu.Lock()
	done := w.inFlight[id]
	w.mu.Unlock()
	if done == nil {
		limit = min(limit, pause)
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	case <-ctx.Done():
		return false
	}
	return true
}
