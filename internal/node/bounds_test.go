package node

import (
	"encoding/binary"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/kafkatest"
)

// A partition that is refused names the node to go to, and where Metadata says that it is: not how it was registered.
func TestLeaderHints(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	n := dataNode(t, "", "listeners", "PLAINTEXT://0.0.0.0:0")
	c := dialNode(t, n)
	c.topic("t", 1)
	img := n.Image()
	// The partition goes from this node while metadata still shows it here, as in the moment before a change is shown.
	if err := n.broker.replicas.Apply(img, &metadata.Delta{
		Before: img, After: img, Deleted: []*metadata.Topic{img.Topic("t")},
	}); err != nil {
		t.Fatal(err)
	}
	resp := c.ask(kafkatest.Produce(10, "t", [16]byte{}, 1, pack(t, nil, "v"))).(*kmsg.ProduceResponse)
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != kerr.NotLeaderForPartition.Code || p.CurrentLeader.LeaderID != n.id {
		t.Fatalf("error %d, leader %+v", p.ErrorCode, p.CurrentLeader)
	}
	host, port := splitAddr(c.nc.RemoteAddr())
	if len(resp.Brokers) != 1 || resp.Brokers[0].Host != host || resp.Brokers[0].Port != port {
		t.Errorf("the hint is %+v, want %s", resp.Brokers, net.JoinHostPort(host, itoa(int(port))))
	}
}

// What is meant for a topic never reaches another that has got its name meanwhile.
func TestNameOfAYoungerTopic(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	n := dataNode(t, "")
	c := dialNode(t, n)
	c.topic("t", 1)
	img := n.Image()
	younger := kmeta.RandomUUID()
	next, delta, err := metadata.NewReplayer(img).Replay([]kmeta.Record{
		&kmeta.RemoveTopicRecord{TopicID: img.Topic("t").ID},
		&kmeta.TopicRecord{Name: "t", TopicID: younger},
		&kmeta.PartitionRecord{TopicID: younger, Replicas: []int32{n.id}, ISR: []int32{n.id}, Leader: n.id},
	}, img.Offset()+3, img.Epoch())
	if err != nil {
		t.Fatal(err)
	}
	if err := n.broker.replicas.Apply(next, delta); err != nil { // and not shown yet
		t.Fatal(err)
	}
	for _, v := range []int16{12, 13} {
		req := kafkatest.Produce(v, "t", img.Topic("t").ID, 1, pack(t, nil, "v"))
		if p := c.ask(req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]; p.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("v%d: error %d, want %d", v, p.ErrorCode, kerr.NotLeaderForPartition.Code)
		}
	}
	if end := n.broker.replicas.PartitionByID(younger, 0).Log().EndOffset(); end != 0 {
		t.Errorf("%d records came to the younger topic", end)
	}
}

// manyPartitions is a frame that names count partitions of one topic, each in the bytes of entry after its number.
func manyPartitions(head, entry []byte, count int) []byte {
	b := append([]byte{0, 0, 0, 0}, head...)
	b = binary.BigEndian.AppendUint32(b, uint32(count))
	for i := range count {
		b = append(binary.BigEndian.AppendUint32(b, uint32(i)), entry...)
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// One request cannot have this node keep something for millions of partitions: a few bytes each is all that they cost a client.
func TestPartitionsOfARequestAreBounded(t *testing.T) {
	golden.SkipIfShort(t)
	n := dataNode(t, "")
	// Produce v3: no client id, no transactional id, acks 1, topic "t"; each partition's records are null.
	produce := []byte{0, 0, 0, 3, 0, 0, 0, 1, 255, 255, 255, 255, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1, 't'}
	// Fetch v4: no client id, a consumer, no wait, topic "t"; each partition from offset 0, at most 0 bytes.
	fetch := []byte{0, 1, 0, 4, 0, 0, 0, 1, 255, 255, 255, 255, 255, 255, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 1, 0, 1, 't'}
	for _, q := range []struct {
		name        string
		head, entry []byte
		answer      int // bytes of a partition in the answer
	}{
		{"produce", produce, []byte{255, 255, 255, 255}, 4 + 2 + 8 + 8},
		{"fetch", fetch, make([]byte, 12), 4 + 2 + 8 + 8 + 4 + 4},
	} {
		c := dialNode(t, n)
		c.nc.Write(manyPartitions(q.head, q.entry, requestPartitionsMax))
		if b, err := kafkatest.ReadFrame(c.nc); err != nil || len(b) < requestPartitionsMax*q.answer {
			t.Errorf("%s of %d partitions: %d bytes, %v", q.name, requestPartitionsMax, len(b), err)
		}
		c.nc.Write(manyPartitions(q.head, q.entry, requestPartitionsMax+1))
		if b, err := kafkatest.ReadFrame(c.nc); err == nil {
			t.Errorf("%s of one partition more is answered with %d bytes", q.name, len(b))
		}
	}
}

// An error message that quotes a name can be longer than any string of a request.
func TestErrorThatQuotesTheLongestName(t *testing.T) {
	c := dialNode(t, dataNode(t, ""))
	topic := kmsg.CreateTopicsRequestTopic{Topic: strings.Repeat("x", kmeta.MaxPlainString), NumPartitions: 1, ReplicationFactor: 1}
	req := &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	if code := c.ask(req).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode; code != kerr.InvalidTopicException.Code {
		t.Errorf("error %d, want %d", code, kerr.InvalidTopicException.Code)
	}
	c.topic("t", 1)
}
