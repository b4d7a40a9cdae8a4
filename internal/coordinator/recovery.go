package coordinator

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// recovery aborts hanging transactions. A power loss or an unclean election can cut a partition and __transaction_state at
// different points, which leaves a transaction open that no coordinator will end. So whenever this broker starts to lead a
// partition, or a transaction coordinator moves, the open transactions are checked with their coordinators. keeps I7
type recovery struct {
	transactions *Transactions
	active       atomic.Bool    // there are suspects, and a goroutine checks them; stored under mu
	failures     rate.Sometimes // limits the warnings, because each retry of a producer or a coordinator can repeat a failing abort

	// mu guards the fields below. Nothing is taken under it.
	mu       lock.Mutex
	suspects map[suspectKey]*suspect
	closed   bool
}

type suspectKey struct {
	partition  *replica.Partition
	producerID int64
}

// A suspect is an open transaction that its coordinator has not confirmed yet.
type suspect struct {
	suspectKey
	state storage.ProducerInfo
	// prepared is set once the coordinator was seen to end a transaction. Whatever it has open later is a different one.
	prepared bool
}

const (
	// recoveryWait is how long a write waits for the check.
	recoveryWait = time.Second
	recoveryPoll = 2 * time.Millisecond
)

// apply checks the partitions that a metadata change puts in question, or all if d is nil. A single broker that was shut down
// cleanly has lost nothing, so taking up leadership leaves its logs as they are.
func (r *recovery) apply(d *metadata.Delta) {
	replicas := r.transactions.options.Replicas
	intact := r.transactions.options.CleanStart && r.singleBroker()
	all := d == nil && !intact
	var moved []*replica.Partition
	check := func(t *metadata.Topic, partition int32) {
		all = all || t.Name == TransactionsTopic
		if p := replicas.Partition(t.Name, partition); p != nil {
			moved = append(moved, p)
		}
	}
	if d != nil {
		for _, t := range d.Created { // these have records if the broker is catching up with the metadata
			for i := 0; i < len(t.Partitions) && !intact; i++ {
				check(t, int32(i))
			}
		}
		for _, c := range d.Changed {
			before, after := &metadata.Partition{Leader: -1, LeaderEpoch: -1}, c.Topic.Partitions[c.Partition]
			if old := d.Before.TopicByID(c.Topic.ID).Partitions; int(c.Partition) < len(old) {
				before = old[c.Partition]
			}
			// A new epoch for the same leader means that its log came back shorter after a disk failure.
			if after.Leader >= 0 && before.LeaderEpoch != after.LeaderEpoch && (!intact || before.Leader == after.Leader) {
				check(c.Topic, c.Partition)
			}
		}
	}
	if all {
		moved = replicas.Partitions()
	}
	r.inspect(moved)
}

func (r *recovery) singleBroker() bool {
	return len(slices.Collect(r.transactions.options.Image().Brokers())) <= 1
}

// RecoveryUnfinished reports whether Close interrupted a check that a start with Options.CleanStart would not repeat.
func (t *Transactions) RecoveryUnfinished() bool {
	return t.recovery.active.Load() && t.recovery.singleBroker()
}

// logToCheck returns the log of a partition that this broker leads, or nil. It leaves out a restored or mirrored log, whose open
// transactions have their coordinators in another cluster. p may be nil.
func logToCheck(p *replica.Partition) *storage.Log {
	if p == nil || p.CheckLeader(-1) != nil || p.Restoring() || p.Mirror().IsCopy() {
		return nil
	}
	return p.Log()
}

// inspect makes a suspect of each open transaction in those partitions that this broker leads.
func (r *recovery) inspect(partitions []*replica.Partition) {
	var found []*suspect
	for _, p := range partitions {
		log := logToCheck(p)
		if log == nil {
			continue
		}
		for _, state := range log.Producers().All() {
			if state.CurrentTxnStart >= 0 {
				found = append(found, &suspect{suspectKey: suspectKey{p, state.ProducerID}, state: state})
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || len(found) == 0 {
		return
	}
	for _, s := range found {
		r.suspects[s.suspectKey] = s
	}
	if !r.active.Swap(true) {
		r.transactions.shards.work.Go(r.run)
	}
}

func (r *recovery) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
}

// remaining removes the settled suspects and returns the others.
func (r *recovery) remaining(settled []*suspect) []*suspect {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range settled {
		if r.suspects[s.suspectKey] == s {
			delete(r.suspects, s.suspectKey)
		}
	}
	r.active.Store(len(r.suspects) > 0)
	return slices.Collect(maps.Values(r.suspects))
}

// run checks suspects until none is left.
func (r *recovery) run() {
	ctx := r.transactions.shards.ctx
	suspects := r.remaining(nil)
	for attempt := 0; ; attempt++ {
		var ids []int64
		for _, s := range suspects {
			ids = append(ids, s.producerID)
		}
		slices.Sort(ids)
		known, covered := r.transactions.findProducers(ctx, slices.Compact(ids))
		var settled []*suspect
		for _, s := range suspects {
			d, found := known[s.producerID]
			leftToKafka := !found && covered == coverageQuire // it is checked again when that coordinator moves
			conclusive := found || covered == coverageAll
			if !s.open() || leftToKafka || (conclusive && r.settle(s, d)) {
				settled = append(settled, s)
			}
		}
		if suspects = r.remaining(settled); len(suspects) == 0 || !timing.Sleep(ctx, backoff(attempt)) {
			return
		}
	}
}

// open reports whether the same transaction is still open, and this broker still leads its partition.
func (s *suspect) open() bool {
	log := s.partition.Log()
	if log == nil || s.partition.CheckLeader(-1) != nil {
		return false
	}
	now, known := log.Producers().Get(s.producerID)
	return known && now.CurrentTxnStart == s.state.CurrentTxnStart
}

// settle confirms or aborts a transaction that was open both before and after its coordinator reported d. A coordinator knows
// a partition from before the first write until after the marker, so a healthy transaction is never aborted. It returns false
// if the suspect must be checked again.
func (r *recovery) settle(s *suspect, d txn.Description) bool {
	if slices.Contains(slices.Collect(eachPartition(d.Partitions)), s.partition.TopicPartition()) {
		if d.State != txn.Ongoing {
			s.prepared = true
			return false
		}
		if !s.prepared && d.ProducerEpoch == s.state.ProducerEpoch {
			return true
		}
	}
	if d.Code != 0 { // the coordinator's state is not committed. keeps I9
		return false
	}
	return r.transactions.abortHanging(s.partition, s.state) == nil
}

// earlierTransaction returns a producer's open transaction if that is from before the epoch of its present one. A coordinator begins
// a transaction only after the markers of the last, so the partition has lost a marker. The check may not have found that yet.
func earlierTransaction(p *replica.Partition, producerID int64, epoch int16) (_ storage.ProducerInfo, found bool) {
	log := logToCheck(p)
	if log == nil {
		return storage.ProducerInfo{}, false
	}
	state, known := log.Producers().Get(producerID)
	return state, known && state.CurrentTxnStart >= 0 && state.ProducerEpoch < epoch
}

// abortHanging aborts a producer's open transaction, which no coordinator will end. After an error, the caller tries again.
func (t *Transactions) abortHanging(p *replica.Partition, state storage.ProducerInfo) error {
	// The epoch is raised because the coordinator may give out the old one again. New batches would then be dropped as
	// duplicates of the aborted ones. At version 2, the log refuses the marker if a transaction has begun in that epoch meanwhile.
	epoch := min(state.ProducerEpoch, math.MaxInt16-1) + 1
	end, err := t.appendMarker(p, marker{
		producer: coordProducer{state.ProducerID, epoch}, coordinatorEpoch: max(state.CoordinatorEpoch, 0), version: txn.V2,
	})
	if isOldProducerEpoch(err) { // another caller has ended it, and the producer has gone on
		return nil
	}
	if err == nil {
		err = syncLog(p)
	}
	log := t.options.Log.With(
		"partition", p.TopicPartition().String(), "producer", state.ProducerID, "first_offset", int64(state.CurrentTxnStart))
	if err != nil {
		t.recovery.failures.Do(func() { log.Warn("failed to abort a hanging transaction: retrying", "error", err) })
		return err
	}
	t.recovery.inBackground(func() { reportAbort(t.shards.ctx, log, end) })
	return nil
}

// reportAbort warns of an abort once its marker is committed. A deposed leader may only lack a marker that its successor has, and its
// own is then truncated. The wait ends with the leadership at the latest.
func reportAbort(ctx context.Context, log *slog.Logger, marker position) {
	if err := marker.partition.AwaitCommit(ctx, marker.epoch, marker.end); err != nil {
		log.Warn("wrote an abort marker for a transaction that seemed to hang: the next leader may keep or drop it", "error", err)
		return
	}
	guard.HangingTransaction.Warn(log, "aborted a hanging transaction: its coordinator does not know it")
}

// inBackground runs a task that ends with the coordinator's context. During Close, the caller runs it.
func (r *recovery) inBackground(task func()) {
	r.mu.Lock()
	closed := r.closed
	if !closed {
		r.transactions.shards.work.Go(task)
	}
	r.mu.Unlock()
	if closed {
		task()
	}
}

// Recovering reports whether a producer must not write to a partition yet, because its open transaction there is still being
// checked. It waits a short time for the check.
func (t *Transactions) Recovering(ctx context.Context, p *replica.Partition, producerID int64) bool {
	r := &t.recovery
	return r.active.Load() && waitWhile(ctx, func() bool {
		r.mu.Lock()
		s := r.suspects[suspectKey{p, producerID}]
		r.mu.Unlock()
		return s != nil && s.open()
	})
}

// waitWhile waits at most recoveryWait for a condition to end, and reports whether it still holds.
func waitWhile(ctx context.Context, holds func() bool) bool {
	for deadline := time.Now().Add(recoveryWait); holds(); {
		if time.Now().After(deadline) || !timing.Sleep(ctx, recoveryPoll) {
			return true
		}
	}
	return false
}

// highestEpoch returns the highest epoch of a producer id in this broker's replicas, or -1.
func (t *Transactions) highestEpoch(producerID int64) int16 {
	highest := int16(-1)
	for _, p := range t.options.Replicas.Partitions() {
		if log := p.Log(); log != nil {
			if state, known := log.Producers().Get(producerID); known {
				highest = max(highest, state.ProducerEpoch)
			}
		}
	}
	return highest
}
