package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestApiVersionsChecksTheExpectedNode(t *testing.T) {
	n := dataNode(t, "")
	c := &shareMember{dataClient: dialNode(t, n)}
	ask := func(cluster *string, node int32, want *kerr.Error) {
		t.Helper()
		c.expects(&kmsg.ApiVersionsRequest{Version: 5, ClientSoftwareName: "a", ClientSoftwareVersion: "1", ClusterID: cluster, NodeID: node}, want)
	}
	ask(nil, -1, nil)
	ask(&n.clusterID, n.id, nil)
	ask(&n.clusterID, n.id+1, kerr.RebootstrapRequired)
	ask(new("another"), n.id, kerr.RebootstrapRequired)
	ask(&n.clusterID, -1, kerr.InvalidRequest)
	ask(nil, n.id, kerr.InvalidRequest)
}

func TestTxnOffsetCommitByTopicID(t *testing.T) {
	n, client := shareNode(t)
	c := &shareMember{dataClient: client}
	id, epoch, err := newClient(t, n, kgo.TransactionalID("x")).ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	commit := func(version int16, topic [16]byte, generation int32, want *kerr.Error) {
		t.Helper()
		c.expects(&kmsg.TxnOffsetCommitRequest{
			Version: version, TransactionalID: "x", Group: "g", ProducerID: id, ProducerEpoch: epoch, Generation: generation,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", TopicID: topic, Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}},
		}, want)
	}
	topic := n.Image().Topic("t").ID
	commit(6, [16]byte{1}, -1, kerr.UnknownTopicID)
	commit(6, topic, 3, kerr.GroupIDNotFound)
	commit(5, topic, 3, kerr.IllegalGeneration)
	commit(6, topic, -1, nil)
}
