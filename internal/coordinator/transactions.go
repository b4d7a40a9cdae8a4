package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
)

// Transactions is this broker's transaction coordinator.
type Transactions struct {
	options  Options
	groups   *Groups
	shards   *shards[*txnMachine]
	ids      producerIDs
	markers  markerSender
	recovery recovery
	commits  commitGate

	requestTimeout time.Duration // request.timeout.ms

	retryAfter, retryMax time.Duration // add.partitions.to.txn.retry.backoff.ms and .max.ms
}

// StartTransactions loads the partitions that this broker leads, in the background. allocate gets a block of producer ids from
// the controller. groups must stay open until after Close.
func StartTransactions(o Options, groups *Groups, allocate func(context.Context) (first int64, n int32, err error)) *Transactions {
	ms, log := o.duration, o.Log
	t := &Transactions{
		options: o, groups: groups, ids: producerIDs{allocate: allocate, turn: make(chan struct{}, 1)},
		retryAfter: ms("add.partitions.to.txn.retry.backoff.ms"), retryMax: ms("add.partitions.to.txn.retry.backoff.max.ms"),
	}
	t.requestTimeout = ms("request.timeout.ms")
	t.markers = markerSender{transactions: t, inFlight: map[string]chan struct{}{}}
	t.recovery = recovery{transactions: t, suspects: map[suspectKey]*suspect{}, failures: rate.Sometimes{Interval: time.Second}}
	options := txn.Options{
		Config: txn.Config{
			MaxTimeout:     ms("transaction.max.timeout.ms"),
			Expiration:     ms("transactional.id.expiration.ms"),
			AbortInterval:  ms("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
			ExpiryInterval: ms("transaction.remove.expired.transaction.cleanup.interval.ms"),
		},
		Version:       func() int16 { return o.Image().Feature(metadata.TransactionVersion) },
		NewProducerID: func() int64 { id, _ := t.nextProducerID(t.shards.ctx); return id },
		HighestEpoch:  t.highestEpoch,
		OnEvent: func(e txn.Event) {
			log.Info("transaction "+string(e.Kind),
				"transactional id", e.TransactionalID, "producer", e.ProducerID, "epoch", e.ProducerEpoch, "cause", e.Cause)
		},
	}
	t.shards = &shards[*txnMachine]{
		topic: TransactionsTopic, node: o.NodeID,
		commitTimeout: t.requestTimeout,
		make: func(s *shard[*txnMachine]) *txnMachine {
			o := options
			o.Markers = func(m txn.Markers) { t.markers.start(s, m) }
			return &txnMachine{Shard: txn.NewShard(o)}
		},
		find:  func(partition int32) *replica.Partition { return o.Replicas.Partition(TransactionsTopic, partition) },
		codec: record.None, sequence: -1,
		loadBuffer: int(o.setting("transaction.state.log.load.buffer.size").Int64()),
		log:        log,
	}
	t.shards.run(o.Image())
	t.recovery.apply(nil)
	return t
}

// Apply follows a metadata change that the replicas have already applied. It does not block.
func (t *Transactions) Apply(img *metadata.Image, d *metadata.Delta) {
	t.shards.apply(img, d)
	t.recovery.apply(d)
}

func (t *Transactions) partitionFor(id string) int32 {
	return PartitionFor(t.options.Image().Topic(TransactionsTopic), id)
}

// Close stops the coordinator. The next leader writes the markers that are still missing.
func (t *Transactions) Close() {
	t.recovery.close()
	t.shards.close()
}

// onTxn runs an event on the shard of a transactional id. Such events are answered promptly, so it takes no request context.
func onTxn[T any](
	t *Transactions, id string, decide func(m *txnMachine, now time.Time, reply func(T)) txn.Effect,
) (answer T, code *kerr.Error) {
	return execute(context.Background(), t.shards, t.partitionFor(id), func(m *txnMachine, now time.Time, reply func(T)) effect {
		return m.effect(decide(m, now, reply))
	})
}

// AddPartitions adds partitions to a transaction. If the producer's previous transaction is still ending, it waits for up to
// add.partitions.to.txn.retry.backoff.max.ms, which spares clients their own backoff. before, if not nil, is called before
// each attempt, because the previous transaction's marker revokes a verification that was begun earlier.
func (t *Transactions) AddPartitions(
	ctx context.Context, p txn.Producer, partitions []kmeta.TxnPartitions, version int16, before func(),
) int16 {
	for tp := range eachPartition(partitions) { // a new transaction must not adopt the records of a hanging one
		if t.recovery.active.Load() && t.Recovering(ctx, t.options.Replicas.Partition(tp.Topic, tp.Partition), p.ID) {
			return kerr.ConcurrentTransactions.Code
		}
	}
	code := t.retryConcurrent(ctx, p.TransactionalID, func() int16 {
		if before != nil {
			before()
		}
		answer, err := onTxn(t, p.TransactionalID, func(m *txnMachine, now time.Time, reply func(int16)) txn.Effect {
			return m.AddPartitions(now, p, partitions, version, reply)
		})
		if err != nil {
			return err.Code
		}
		return answer
	})
	return t.confirmed(p, code)
}

// retryConcurrent repeats try while it returns CONCURRENT_TRANSACTIONS, for at most retryMax.
func (t *Transactions) retryConcurrent(ctx context.Context, id string, try func() int16) int16 {
	var deadline time.Time
	for {
		code := try()
		if code != kerr.ConcurrentTransactions.Code {
			return code
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(t.retryMax)
		}
		left := time.Until(deadline)
		if left <= 0 || !t.markers.await(ctx, id, left, t.retryAfter) {
			return code
		}
	}
}

// VerifyPartitions checks whether partitions are part of a producer's open transaction. It returns a code for each partition,
// in order, or else one code for the whole request.
func (t *Transactions) VerifyPartitions(p txn.Producer, partitions []kmeta.TxnPartitions) ([]int16, int16) {
	answer, err := onTxn(t, p.TransactionalID, func(m *txnMachine, now time.Time, reply func([]int16)) txn.Effect {
		return txn.Effect{Then: func(error) {
			var codes []int16
			for i := range partitions {
				for _, q := range partitions[i].PartitionIDs {
					codes = append(codes, m.VerifyPartition(p, partitions[i].Topic, q))
				}
			}
			reply(codes)
		}}
	})
	if err != nil {
		return nil, err.Code
	}
	if i := slices.IndexFunc(answer, func(code int16) bool { return code != 0 }); i >= 0 {
		if code := t.confirmed(p, answer[i]); code != answer[i] {
			return nil, code
		}
	}
	return answer, 0
}

// VerificationEnabled is the current value of transaction.partition.verification.enable.
func (t *Transactions) VerificationEnabled() bool {
	return t.options.setting("transaction.partition.verification.enable").Bool()
}

// InitProducerID gives a transactional id to a producer and fences the previous one.
func (t *Transactions) InitProducerID(ctx context.Context, r txn.Init) txn.Initialised {
	for fresh := int64(-1); ; {
		result, err := onTxn(t, r.TransactionalID, func(m *txnMachine, now time.Time, reply func(txn.Initialised)) txn.Effect {
			return m.InitProducerID(now, r, fresh, reply)
		})
		code := codeOr(result.Code, err)
		if code == 0 && result.NeedsID {
			fresh, code = t.NewProducerID(ctx)
		}
		switch {
		case code != 0:
			p := txn.Producer{TransactionalID: r.TransactionalID, ID: r.ProducerID, Epoch: r.ProducerEpoch}
			return txn.Initialised{Code: t.confirmed(p, code), ProducerID: -1, ProducerEpoch: -1}
		case !result.NeedsID:
			return result
		}
	}
}

// EndTxn commits or aborts. It returns when the decision is committed; the markers follow.
func (t *Transactions) EndTxn(ctx context.Context, r txn.End) txn.Ended {
	ended := t.decideEnd(ctx, r)
	ended.Code = t.confirmed(r.Producer, ended.Code) // afterwards, so that no pause of the commits waits for it
	return ended
}

func (t *Transactions) decideEnd(ctx context.Context, r txn.End) txn.Ended {
	if r.Commit {
		if !t.commits.enter(ctx) {
			return txn.Ended{Code: kerr.CoordinatorNotAvailable.Code, ProducerID: -1, ProducerEpoch: -1}
		}
		defer t.commits.leave()
	}
	if r.Commit && r.Version < txn.V2 {
		// Before version 2 only the decision time tells one transaction's marker from the previous one's (see hasMarker), so a
		// commit is never decided in the millisecond in which its transaction began.
		start := time.UnixMilli(t.Describe(r.TransactionalID).StartMs)
		time.Sleep(min(time.Until(start.Add(time.Millisecond)), time.Millisecond))
	}
	for fresh := int64(-1); ; {
		result, err := onTxn(t, r.TransactionalID, func(m *txnMachine, now time.Time, reply func(txn.Ended)) txn.Effect {
			return m.EndTxn(now, r, fresh, reply)
		})
		code := codeOr(result.Code, err)
		if code == 0 && result.NeedsID {
			fresh, code = t.nextProducerID(ctx)
		}
		switch {
		case code != 0:
			return txn.Ended{Code: code, ProducerID: -1, ProducerEpoch: -1}
		case !result.NeedsID:
			return result
		}
	}
}

// Describe returns the state of a transactional id.
func (t *Transactions) Describe(id string) txn.Description {
	d, err := query(t.shards, t.partitionFor(id), func(m *txnMachine, _ time.Time) txn.Description { return m.Describe(id) })
	d.Code = codeOr(d.Code, err)
	return d
}

// List lists the transactional ids that this broker coordinates. tags are the request's unknown tagged fields, by which another
// broker can demand a complete list of certain partitions. If one of those fails, the others are returned with the error.
func (t *Transactions) List(f txn.Filter, tags *kmsg.Tags) ([]txn.Listed, *kerr.Error) {
	list := func(m *txnMachine, now time.Time) []txn.Listed { return m.List(now, f) }
	if epochs := tagValue(tags, private.EpochsTag); epochs != nil {
		return t.listForLookup(epochs, list)
	}
	return peekAll(t.shards, list)
}
