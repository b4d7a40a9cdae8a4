package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestRareTransactionErrorsAreKafkas(t *testing.T) {
	n, _ := shareNode(t)
	p := newRawProducer(t, n, false)
	verified := p.ask(&kmsg.AddPartitionsToTxnRequest{Version: 4, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
		TransactionalID: "x", ProducerID: p.pid, ProducerEpoch: p.epoch, VerifyOnly: true,
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0}}},
	}}}).(*kmsg.AddPartitionsToTxnResponse)
	if err := kerr.ErrorForCode(verified.Transactions[0].Topics[0].Partitions[0].ErrorCode); err != kerr.TransactionAbortable {
		t.Errorf("verifying a partition outside the transaction: %v", err)
	}
	list := &kmsg.ListTransactionsRequest{Version: 2, StateFilters: []string{"Misspelt"}, TransactionalIDPattern: new("(")}
	listed := p.ask(list).(*kmsg.ListTransactionsResponse)
	if listed.ErrorCode != kerr.InvalidRegularExpression.Code || len(listed.UnknownStateFilters) > 0 {
		t.Errorf("listing by an invalid pattern: %+v", listed)
	}
}

func TestTheOffsetOfAnUnknownPartitionBeginsNoTransaction(t *testing.T) {
	n, _ := shareNode(t)
	p := newRawProducer(t, n, true)
	partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: 99}, {Partition: 0}}
	for i, want := range []string{"Empty", "Ongoing"} {
		var topics []kmsg.TxnOffsetCommitResponseTopic
		p.must("TxnOffsetCommit", func() (code int16) {
			topics = p.ask(&kmsg.TxnOffsetCommitRequest{
				Version: 5, TransactionalID: "x", Group: "g", ProducerID: p.pid, ProducerEpoch: p.epoch, Generation: -1,
				Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: partitions[:i+1]}},
			}).(*kmsg.TxnOffsetCommitResponse).Topics
			for _, known := range topics[0].Partitions[1:] {
				code = known.ErrorCode
			}
			return code
		})
		if len(topics) != 1 || len(topics[0].Partitions) != i+1 || topics[0].Partitions[0].ErrorCode != kerr.UnknownTopicOrPartition.Code {
			t.Errorf("the response has %+v", topics)
		}
		described := p.ask(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"x"}}).(*kmsg.DescribeTransactionsResponse)
		if got := described.TransactionStates[0].State; got != want {
			t.Errorf("after %d partitions the transaction is %s, want %s", i+1, got, want)
		}
	}
}

func TestListOffsetsRefusesARepeatedPartitionOnce(t *testing.T) {
	_, c := shareNode(t)
	got := c.ask(&kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 3)},
	}}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions
	if len(got) != 1 || got[0].ErrorCode != kerr.InvalidRequest.Code {
		t.Errorf("the response has %+v", got)
	}
}
