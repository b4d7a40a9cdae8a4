package coordinator

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/replica"
)

// coverage says which coordinators have answered a lookup, and so what it means that a producer id was not found.
type coverage int

const (
	coverageNone  coverage = iota // a coordinator did not answer: ask again
	coverageQuire                 // a Kafka broker may coordinate it
	coverageAll                   // every coordinator answered in its current epoch, so the id belongs to none
)

// errKafkaCoordinator marks an answer that proves nothing: Kafka ignores private.EpochsTag, and silently leaves out the transactions
// and topics that this broker's principal may not describe.
var errKafkaCoordinator = errors.New("the coordinator runs Apache Kafka")

// lookupTimeout bounds one round of findProducers, so that a silent broker does not hold back the others' answers for long.
const lookupTimeout = 5 * time.Second

// findProducers asks all transaction coordinators about producer ids; a partition does not know their transactional ids.
// A description with an error code is of an ongoing transaction in a shard whose records are not committed.
func (t *Transactions) findProducers(ctx context.Context, ids []int64) (found map[int64]txn.Description, covered coverage) {
	topic := t.options.Image().Topic(TransactionsTopic)
	if topic == nil {
		return nil, coverageAll
	}
	epochs := map[int32][]byte{} // the value of private.EpochsTag, by leader
	for i, p := range topic.Partitions {
		epochs[p.Leader] = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(epochs[p.Leader], uint32(i)), uint32(p.LeaderEpoch))
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, covered = map[int64]txn.Description{}, coverageAll
	var mu lock.Mutex // guards found and covered
	var asking sync.WaitGroup
	for leader, tag := range epochs {
		asking.Go(func() {
			described, err := t.describeAt(ctx, leader, tag, ids)
			mu.Lock()
			defer mu.Unlock()
			if err == errKafkaCoordinator {
				covered = min(covered, coverageQuire)
			} else if err != nil {
				t.options.Log.Debug("failed to list transactions", "broker", leader, "error", err)
				covered = coverageNone
			}
			for _, d := range described {
				if d.Code != 0 {
					covered = coverageNone
				}
				if d.Code == 0 || d.State == txn.Ongoing {
					found[d.ProducerID] = d
				}
			}
		})
	}
	asking.Wait()
	return found, covered
}

// describeAt asks one broker about the partitions in tag. With an error, it still returns the results of the partitions that
// did answer.
func (t *Transactions) describeAt(ctx context.Context, leader int32, tag []byte, ids []int64) ([]txn.Description, error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.ProducerIDFilters = ids
	req.UnknownTags.Set(private.EpochsTag, tag)
	if leader != t.options.NodeID {
		return t.describeRemote(ctx, leader, int32(binary.BigEndian.Uint32(tag)), req)
	}
	listed, incomplete := t.List(txn.Filter{ProducerIDs: ids, LongerThanMs: -1}, &req.UnknownTags)
	var names []string
	for _, l := range listed {
		names = append(names, l.TransactionalID)
	}
	return t.DescribeForLookup(names), kerr.ErrorForCode(codeOr(0, incomplete))
}

// listForLookup lists the partitions in the value of private.EpochsTag. The error is that of the first one whose list is missing or not
// committed.
func (t *Transactions) listForLookup(epochs []byte, list func(*txnMachine, time.Time) []txn.Listed) (all []txn.Listed, first *kerr.Error) {
	var peeks []peek[*txnMachine, []txn.Listed] // started together, since each waits for its followers
	for previous := int32(-1); len(epochs) >= 8; epochs = epochs[8:] {
		partition, epoch := int32(binary.BigEndian.Uint32(epochs)), replica.Epoch(binary.BigEndian.Uint32(epochs[4:]))
		if partition <= previous {
			return nil, kerr.InvalidRequest
		}
		previous = partition
		if s, err := t.shards.shard(partition); err != nil || s.epoch < epoch {
			first = kerr.NotCoordinator
			continue
		}
		peeks = append(peeks, startPeek(t.shards, partition, list))
	}
	ctx, cancel := context.WithTimeout(context.Background(), peekWait)
	defer cancel()
	for _, p := range peeks {
		some, committed, err := p.wait(ctx)
		if !committed {
			first = cmp.Or(first, err, kerr.CoordinatorNotAvailable)
		}
		all = append(all, some...)
	}
	return all, first
}

// DescribeForLookup describes transactional ids for findProducers. If a shard's records are not committed, its ids get
// COORDINATOR_NOT_AVAILABLE together with their latest state. keeps I9
func (t *Transactions) DescribeForLookup(ids []string) []txn.Description {
	peeks := make([]peek[*txnMachine, txn.Description], len(ids))
	for i, id := range ids {
		peeks[i] = startPeek(t.shards, t.partitionFor(id), func(m *txnMachine, _ time.Time) txn.Description { return m.Describe(id) })
	}
	ctx, cancel := context.WithTimeout(context.Background(), peekWait)
	defer cancel()
	all := make([]txn.Description, len(ids))
	for i, p := range peeks {
		d, committed, err := p.wait(ctx)
		if !committed {
			d.Code = cmp.Or(err, kerr.CoordinatorNotAvailable).Code
		}
		all[i] = d
	}
	return all
}

func (t *Transactions) describeRemote(
	ctx context.Context, leader, partition int32, req *kmsg.ListTransactionsRequest,
) (all []txn.Description, _ error) {
	listed, err := request[*kmsg.ListTransactionsResponse](ctx, t, leader, TransactionsTopic, partition, req)
	if err != nil {
		return nil, err
	}
	if listed.ErrorCode == 0 && !IsProducerLookup(&listed.UnknownTags) {
		return nil, errKafkaCoordinator
	}
	incomplete := kerr.ErrorForCode(listed.ErrorCode)
	if len(listed.TransactionStates) == 0 || !IsProducerLookup(&listed.UnknownTags) {
		return nil, incomplete
	}
	describe := kmsg.NewPtrDescribeTransactionsRequest()
	describe.UnknownTags = req.UnknownTags
	for _, l := range listed.TransactionStates {
		describe.TransactionalIDs = append(describe.TransactionalIDs, l.TransactionalID)
	}
	resp, err := request[*kmsg.DescribeTransactionsResponse](ctx, t, leader, TransactionsTopic, partition, describe)
	if err != nil {
		return nil, err
	}
	for _, s := range resp.TransactionStates {
		d := txn.Description{Code: s.ErrorCode, ProducerID: s.ProducerID, ProducerEpoch: s.ProducerEpoch}
		d.State, _ = txn.StateNamed(s.State)
		for _, topic := range s.Topics {
			d.Partitions = append(d.Partitions, kmeta.TxnPartitions{Topic: topic.Topic, PartitionIDs: topic.Partitions})
		}
		all = append(all, d)
	}
	return all, incomplete
}

// IsProducerLookup reports whether a ListTransactions or DescribeTransactions request comes from findProducers. It must get a
// complete response or an error, because a transaction that is left out would be aborted as hanging.
func IsProducerLookup(tags *kmsg.Tags) bool { return tagValue(tags, private.EpochsTag) != nil }
