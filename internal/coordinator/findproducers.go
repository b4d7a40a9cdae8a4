package coordinator

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
)

// coverage says what it means that a producer id was not found.
type coverage int

const (
	coverageNone  coverage = iota // a coordinator did not answer: ask again
	coverageQuire                 // a Kafka broker may coordinate it
	coverageAll                   // every coordinator answered in its current epoch, so the id belongs to none
)

// errKafkaCoordinator marks an answer that proves nothing: Kafka ignores epochsTag, and silently leaves out the transactions
// and topics that this broker's principal may not describe.
var errKafkaCoordinator = errors.New("the coordinator runs Apache Kafka")

// findProducers asks all transaction coordinators about producer ids; a partition does not know their transactional ids.
func (t *Transactions) findProducers(ctx context.Context, ids []int64) (found map[int64]txn.Description, covered coverage) {
	topic := t.options.Image().Topic(TransactionsTopic)
	if topic == nil {
		return nil, coverageAll
	}
	epochs := map[int32][]byte{} // the value of epochsTag, by leader
	for i, p := range topic.Partitions {
		epochs[p.Leader] = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(epochs[p.Leader], uint32(i)), uint32(p.LeaderEpoch))
	}
	found, covered = map[int64]txn.Description{}, coverageAll
	for leader, tag := range epochs {
		req := kmsg.NewPtrListTransactionsRequest()
		req.ProducerIDFilters = ids
		req.UnknownTags.Set(epochsTag, tag)
		var described []txn.Description
		var err error
		if leader == t.options.NodeID {
			described, err = t.describeLocal(req)
		} else {
			described, err = t.describeRemote(ctx, leader, int32(binary.BigEndian.Uint32(tag)), req)
		}
		if err == errKafkaCoordinator {
			covered = min(covered, coverageQuire)
		} else if err != nil {
			t.options.Log.Debug("failed to list transactions", "broker", leader, "error", err)
			covered = coverageNone
		}
		for _, d := range described {
			if d.Code == 0 {
				found[d.ProducerID] = d
			} else {
				covered = coverageNone
			}
		}
	}
	return found, covered
}

func (t *Transactions) describeLocal(req *kmsg.ListTransactionsRequest) (all []txn.Description, _ error) {
	listed, err := t.List(txn.Filter{ProducerIDs: req.ProducerIDFilters, LongerThanMs: -1}, &req.UnknownTags)
	if err != nil {
		return nil, err
	}
	for _, l := range listed {
		all = append(all, t.Describe(l.TransactionalID))
	}
	return all, nil
}

func (t *Transactions) describeRemote(ctx context.Context, leader, partition int32, req *kmsg.ListTransactionsRequest) (all []txn.Description, _ error) {
	listed, err := request[*kmsg.ListTransactionsResponse](ctx, t, leader, TransactionsTopic, partition, req)
	if err != nil {
		return nil, err
	}
	if listed.ErrorCode == 0 && !IsProducerLookup(&listed.UnknownTags) {
		return nil, errKafkaCoordinator
	}
	if listed.ErrorCode != 0 || len(listed.TransactionStates) == 0 {
		return nil, kerr.ErrorForCode(listed.ErrorCode)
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
	return all, nil
}

// IsProducerLookup reports whether a ListTransactions or DescribeTransactions request comes from findProducers. It must get a
// complete response or an error, because a transaction that is left out would be aborted as hanging.
func IsProducerLookup(tags *kmsg.Tags) bool { return tagValue(tags, epochsTag) != nil }
