package node

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A sessionClient keeps what its fetch session has told it about the partitions of topic t.
type sessionClient struct {
	*dataClient
	session, epoch int32
	offsets        []int64
	known          map[int32]string
}

func describeFetched(p kmsg.FetchResponseTopicPartition) string {
	return fmt.Sprint("code ", p.ErrorCode, ", offsets ", p.LogStartOffset, p.LastStableOffset, p.HighWatermark, ", bytes ", len(p.RecordBatches))
}

// request names the partitions that have moved.
func (s *sessionClient) request(moved ...int) *kmsg.FetchRequest {
	topic := kafkatest.FetchTopic("t", [16]byte{}, s.offsets...)
	all := topic.Partitions
	topic.Partitions = nil
	for _, n := range moved {
		topic.Partitions = append(topic.Partitions, all[n])
	}
	req := kafkatest.Fetch(12, topic)
	req.SessionID, req.SessionEpoch = s.session, s.epoch
	return req
}

func (s *sessionClient) take(resp kmsg.Response) {
	r := resp.(*kmsg.FetchResponse)
	if r.ErrorCode != 0 {
		s.t.Fatalf("the session ended with code %d", r.ErrorCode)
	}
	s.session, s.epoch = r.SessionID, s.epoch+1
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			s.known[p.Partition] = describeFetched(p)
		}
	}
}

// Most partitions of the session are idle at each step. keeps api I5
func TestASessionTellsWhatAFullFetchTells(t *testing.T) {
	const partitions = 6
	n := dataNode(t, "")
	other := dialNode(t, n)
	other.topic("t", partitions)
	s := &sessionClient{dataClient: dialNode(t, n), offsets: make([]int64, partitions), known: map[int32]string{}}
	s.take(s.ask(s.request(0, 1, 2, 3, 4, 5)))
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 1000 {
		number := random.IntN(partitions)
		p := n.broker.replicas.Partition("t", int32(number))
		put := func() { must.Succeed(t, storagetest.ErrOf(p.Append(pack(t, nil, "v"), 1, storage.AppendOptions{}))) }
		req := s.request()
		switch action := random.IntN(10); action {
		case 0, 1:
			put()
		case 2: // as retention does it, without the replica
			must.Succeed(t, storagetest.ErrOf(p.Log().DeleteRecords(p.HighWatermark())))
		case 3: // the client forgets the partition, and then asks for it again
			req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t", Partitions: []int32{int32(number)}}}
			s.take(s.ask(req))
			put()
			req = s.request(number)
		case 4: // a record arrives while the request waits
			req.MaxWaitMillis = 600_000 // longer than the connection's deadline
			s.send(req)
			put()
			s.take(s.receive(req))
			req = s.request()
		default:
			var moved []int
			for i := range s.offsets {
				if end := int64(n.broker.replicas.Partition("t", int32(i)).HighWatermark()); end != s.offsets[i] {
					s.offsets[i], moved = end, append(moved, i)
				}
			}
			req = s.request(moved...)
			for _, i := range moved { // an answer without records leaves them out
				q := n.broker.replicas.Partition("t", int32(i))
				s.known[int32(i)] = fmt.Sprint("code 0, offsets ", q.Log().StartOffset(), q.HighWatermark(), q.HighWatermark(), ", bytes 0")
			}
		}
		s.take(s.ask(req))
		for _, want := range other.ask(kafkatest.Fetch(12, kafkatest.FetchTopic("t", [16]byte{}, s.offsets...))).(*kmsg.FetchResponse).Topics[0].Partitions {
			if got := s.known[want.Partition]; got != describeFetched(want) {
				t.Fatalf("step %d, partition %d: the session says %s, and a full fetch %s", step, want.Partition, got, describeFetched(want))
			}
		}
	}
}

// The isolation level belongs to a request, not to its session. keeps api I5
func TestASessionFollowsTheIsolationLevel(t *testing.T) {
	n := dataNode(t, "")
	s := &sessionClient{dataClient: dialNode(t, n), offsets: []int64{0}, known: map[int32]string{}}
	s.topic("t", 1)
	open := pack(t, func(b *record.Builder) {
		b.Attributes, b.ProducerID, b.ProducerEpoch, b.BaseSequence = record.AttrTransactional, 1, 0, 0
	}, "v")
	must.Succeed(t, storagetest.ErrOf(n.broker.replicas.Partition("t", 0).Append(open, 1, storage.AppendOptions{})))
	for _, moved := range [][]int{{0}, nil, nil} {
		req := s.request(moved...)
		req.IsolationLevel = 1
		s.take(s.ask(req))
	}
	s.take(s.ask(s.request()))
	if got, want := s.known[0], fmt.Sprint("code 0, offsets 0 0 1, bytes ", len(open)); got != want {
		t.Errorf("read_uncommitted after read_committed: %s, want %s", got, want)
	}
}

func TestAFetchWithoutTheRightToReadGetsNoSession(t *testing.T) {
	n := dataNode(t, "", "authorizer.class.name", config.StandardAuthorizer, "allow.everyone.if.no.acl.found", "true")
	s := &sessionClient{dataClient: dialNode(t, n), offsets: []int64{0}, known: map[int32]string{}}
	s.topic("t", 1)
	if id := s.ask(s.request(0)).(*kmsg.FetchResponse).SessionID; id == 0 {
		t.Fatal("a client with the right has no session")
	}
	writeMetadata(t, n, &kmeta.AccessControlEntryRecord{
		ID: kmeta.RandomUUID(), ResourceType: int8(kmsg.ACLResourceTypeTopic), ResourceName: "t",
		PatternType: int8(kmsg.ACLResourcePatternTypeLiteral), Principal: "User:other", Host: "*",
		Operation: int8(kmsg.ACLOperationRead), PermissionType: int8(kmsg.ACLPermissionTypeAllow),
	})
	if id := s.ask(s.request(0)).(*kmsg.FetchResponse).SessionID; id != 0 {
		t.Errorf("a client without the right has the session %d", id)
	}
}
