package node

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// A shareMember sends the requests of a share consumer of one topic.
type shareMember struct {
	*dataClient
	group, name string
	topicID     [16]byte
	epoch       int32 // of the session
}

func shareNode(t *testing.T, properties ...string) (*Node, *dataClient) {
	return groupsNode(t, "", append(properties, "offsets.topic.num.partitions", "1", "transaction.state.log.num.partitions", "1",
		"share.coordinator.state.topic.num.partitions", "2", "group.share.assignment.interval.ms", "0")...)
}

// joinShare returns a member of group q that has been assigned topic t.
func joinShare(t *testing.T, n *Node, name string, configs ...string) *shareMember {
	t.Helper()
	return dialNode(t, n).joinShare(n, name, configs...)
}

func (c *dataClient) joinShare(n *Node, name string, configs ...string) *shareMember {
	t := c.t
	t.Helper()
	if code, message := alter(n, kmsg.ConfigResourceTypeGroupConfig, "q", false, configs...); code != 0 {
		t.Fatal(message)
	}
	m := &shareMember{dataClient: c, group: "q", name: name, topicID: n.Image().Topic("t").ID}
	must.Eventually(t, "an assignment", func() bool {
		a := m.heartbeat(0).Assignment
		return a != nil && len(a.TopicPartitions) == 1
	})
	return m
}

func (m *shareMember) heartbeat(epoch int32) *kmsg.ShareGroupHeartbeatResponse {
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: m.group, MemberID: m.name, MemberEpoch: epoch, SubscribedTopicNames: []string{"t"}}
	return m.ask(req).(*kmsg.ShareGroupHeartbeatResponse)
}

func (m *shareMember) fetchRequest() *kmsg.ShareFetchRequest {
	m.epoch++
	return &kmsg.ShareFetchRequest{
		Version: 2, GroupID: &m.group, MemberID: &m.name, ShareSessionEpoch: m.epoch - 1, MaxWaitMillis: 30_000, MaxBytes: 1 << 20, MaxRecords: 100, BatchSize: 100,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: m.topicID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
	}
}

// gets fetches, and compares the acquired ranges, each FIRST-LASTxCOUNT.
func (m *shareMember) gets(want string) *kmsg.ShareFetchResponse {
	m.t.Helper()
	m.send(m.fetchRequest())
	return m.receives(want)
}

func (m *shareMember) receives(want string) *kmsg.ShareFetchResponse {
	m.t.Helper()
	resp := m.receive(&kmsg.ShareFetchRequest{Version: 2}).(*kmsg.ShareFetchResponse)
	var got []string
	for _, t := range resp.Topics {
		for _, a := range t.Partitions[0].AcquiredRecords {
			got = append(got, fmt.Sprintf("%d-%dx%d", a.FirstOffset, a.LastOffset, a.DeliveryCount))
		}
	}
	if strings.Join(got, " ") != want {
		m.t.Fatalf("%s acquired %v with the codes %v, want %s", m.name, got, codes(reflect.ValueOf(resp)), want)
	}
	return resp
}

func (m *shareMember) ackRequest(first int64, types ...int8) *kmsg.ShareAcknowledgeRequest {
	m.epoch++
	return &kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: &m.group, MemberID: &m.name, ShareSessionEpoch: m.epoch - 1,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: m.topicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
				{FirstOffset: first, LastOffset: first + int64(len(types)) - 1, AcknowledgeTypes: types},
			},
		}}}}}
}

// expects compares the first error code in the response to a request.
func (m *shareMember) expects(req kmsg.Request, want *kerr.Error) {
	m.t.Helper()
	if got := kerr.TypedErrorForCode(int16(cmp.Or(codes(reflect.ValueOf(m.ask(req)))...))); got != want {
		m.t.Fatalf("%s: %v, want %v", kmsg.NameForKey(req.Key()), got, want)
	}
}

// progress lists the start offset and the lag of each partition.
func (m *shareMember) progress() (lines []string) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: m.group}}}
	for _, t := range m.ask(req).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics {
		for _, p := range t.Partitions {
			lines = append(lines, fmt.Sprint(p.StartOffset, p.Lag))
		}
	}
	return lines
}

const fromEarliest = "share.auto.offset.reset=earliest"

var (
	resetShareOffsets = &kmsg.AlterShareGroupOffsetsRequest{GroupID: "q", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 1}}},
	}}
	deleteShareOffsets = &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "q", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}}
)

func TestShareDeliveryLimitAndLag(t *testing.T) {
	n, c := shareNode(t)
	c.put("t", pack(t, nil, "a", "b", "c", "d"))
	m := joinShare(t, n, "m", fromEarliest, "share.delivery.count.limit=2")
	m.gets("0-3x1")
	m.expects(m.ackRequest(0, sharepartition.Accept, sharepartition.Release, sharepartition.Reject), nil)
	if lags, _ := n.services.admin.Lag.GroupLags(10, "q"); m.progress()[0] != "0 2" || len(lags) != 1 || lags[0].Committed != 1 ||
		lags[0].Records != 2 || !lags[0].Exact {
		t.Errorf("progress %q, lags %+v", m.progress(), lags)
	}
	m.gets("1-1x2")
	m.expects(m.ackRequest(1, sharepartition.Release), nil)
	if e := groupEventsOf(t, n, "group=q&kind=delivery limit"); len(e) != 1 || e[0].Topic != "t" || *e[0].Position != 1 || e[0].Count != 1 {
		t.Errorf("events: %+v", e)
	}
	page := adminPage(n, "/metrics")
	for _, want := range []string{"quire_share_delivery_limit_records_total 1", "quire_share_locked_records 1", `records_total{type="release"} 2`} {
		if !strings.Contains(page, want) {
			t.Errorf("no metric %s", want)
		}
	}
	m.nc.Close()
	must.Eventually(t, "nothing is left in memory", func() bool {
		s := n.broker.coordinators.shares.fetches.Stats()
		return s.Sessions+s.Partitions == 0
	})
}

func TestShareSessions(t *testing.T) {
	n, c := shareNode(t, "group.share.max.share.sessions", "2", "group.share.max.size", "2")
	c.put("t", pack(t, nil, "before the group"))
	a, b := joinShare(t, n, "a"), joinShare(t, n, "b")
	a.send(a.fetchRequest())
	must.Eventually(t, "the first start offset is stored", func() bool { return b.progress()[0] == "1 0" })
	c.put("t", pack(t, nil, "x", "y"))
	a.receives("1-2x1")
	b.expects(b.ackRequest(1, sharepartition.Accept), kerr.InvalidShareSessionEpoch)
	b.expects(b.fetchRequest(), kerr.ShareSessionNotFound)
	b.epoch = 0
	open := b.fetchRequest()
	open.MaxWaitMillis = 0
	b.expects(open, nil)
	open.MemberID = new("third")
	b.expects(open, kerr.ShareSessionLimitReached)
	b.expects(b.ackRequest(1, sharepartition.Accept), kerr.InvalidRecordState)
	a.epoch = 7
	a.expects(a.fetchRequest(), kerr.InvalidShareSessionEpoch)
	b.send(b.fetchRequest())
	a.epoch = -1
	a.expects(a.ackRequest(1, sharepartition.Accept), nil)
	b.receives("2-2x2")

	large := b.fetchRequest()
	large.MinBytes = 1000
	b.send(large)
	c.put("t", pack(t, nil, "small"))
	c.put("t", pack(t, nil, strings.Repeat("x", 1000)))
	b.receives("3-4x1")

	b.expects(&kmsg.UpdateFeaturesRequest{Version: 1, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "share.version", UpgradeType: 2}}}, nil)
	b.expects(b.fetchRequest(), kerr.UnsupportedVersion)
}

// The members leave with their sessions open, so the leader keeps the old state in memory.
func TestShareOffsetsAreReset(t *testing.T) {
	n, c := shareNode(t)
	c.put("t", pack(t, nil, "a", "b"))
	m := joinShare(t, n, "first", fromEarliest)
	m.gets("0-1x1")
	for i, req := range []kmsg.Request{&kmsg.DeleteGroupsRequest{Groups: []string{"q"}}, deleteShareOffsets, resetShareOffsets} {
		m.expects(m.ackRequest(0, sharepartition.Accept, sharepartition.Accept), nil)
		m.expects(req, kerr.NonEmptyGroup)
		m.heartbeat(-1)
		m.expects(req, nil)
		m = joinShare(t, n, fmt.Sprint(i))
		m.gets([]string{"0-1x1", "0-1x1", "1-1x1"}[i])
	}
	m.expects(&kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"t"}}, nil)
	c.topic("t", 1)
	c.put("t", pack(t, nil, "new"))
	m.expects(m.fetchRequest(), kerr.UnknownTopicID)
	joinShare(t, n, m.name).gets("0-0x1")
}

func TestShareSkipsWhatIsNotDeliverable(t *testing.T) {
	n, c := shareNode(t)
	c.put("t", pack(t, nil, "deleted", "kept"))
	m := joinShare(t, n, "m", "share.auto.offset.reset=by_duration:P60000D", "share.isolation.level=read_committed")
	m.gets("0-1x1")
	m.expects(m.ackRequest(0, sharepartition.Release, sharepartition.Release), nil)
	if _, err := n.broker.replicas.Partition("t", 0).DeleteRecords(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	p := newRawProducer(t, n, false)
	for _, commit := range []bool{false, true} {
		p.write("t", "x")
		p.end(commit)
	}
	p.write("t", "open")
	m.gets("1-1x2 4-4x1")
	p.end(false)
	m.expects(m.ackRequest(1, sharepartition.Accept), nil)
	m.expects(m.ackRequest(4, sharepartition.Accept), nil)
	m.send(m.fetchRequest())
	must.Eventually(t, "the lag is 0", func() bool { return (&shareMember{dataClient: c, group: "q"}).progress()[0] == "8 0" })
}

// A response holds exactly the batches of its acquired records, however far apart they lie.
func TestShareFetchAcrossSegments(t *testing.T) {
	n, c := shareNode(t, "log.segment.bytes", "1048576")
	for i := range 43 {
		c.put("t", pack(t, nil, strings.Repeat("x", i/40*600_000)))
	}
	m := joinShare(t, n, "m", fromEarliest)
	m.gets("0-40x1") // up to MaxBytes
	m.gets("41-41x1")
	for _, offset := range []int64{1, 2, 5, 39} {
		m.expects(m.ackRequest(offset, sharepartition.Release), nil)
	}
	var sent []record.Offset
	for data := m.gets("1-2x2 5-5x2 39-39x2 42-42x1").Topics[0].Partitions[0].Records; len(data) > 0; {
		b, err := record.FirstBatch(data)
		if err != nil || !b.ChecksumValid() {
			t.Fatalf("a bad batch follows %v: %v", sent, err)
		}
		sent, data = append(sent, b.BaseOffset()), data[len(b):]
	}
	if !slices.Equal(sent, []record.Offset{1, 2, 5, 39, 42}) {
		t.Errorf("sent the batches %v", sent)
	}
}

func TestShareQuotaAndACLs(t *testing.T) {
	n, c := shareNode(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found", "true")
	c.put("t", pack(t, nil, strings.Repeat("x", 100_000)))
	m := joinShare(t, n, "m", fromEarliest)
	setQuota := func(remove bool) {
		m.expects(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user"}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "consumer_byte_rate", Value: 5000, Remove: remove}},
		}}}, nil)
	}
	setQuota(false)
	if m.gets("0-0x1").ThrottleMillis == 0 {
		t.Error("a fetch above the quota is not throttled")
	}
	m.dataClient = c
	setQuota(true)
	deny := func(kind kmsg.ACLResourceType, name string) {
		m.expects(&kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeDeny,
		}}}, nil)
	}
	refused := func(want *kerr.Error) {
		m.expects(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "q", MemberID: "m", SubscribedTopicNames: []string{"t"}}, want)
		m.expects(&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{"q"}}, want)
		m.expects(m.fetchRequest(), want)
		m.expects(m.ackRequest(0, sharepartition.Accept), want)
		m.ask(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "q", MemberID: "m", MemberEpoch: -1})
		m.expects(resetShareOffsets, want)
		m.expects(deleteShareOffsets, want)
		if got := m.progress(); got != nil {
			t.Errorf("offsets are shown: %v", got)
		}
	}
	deny(kmsg.ACLResourceTypeTopic, "t")
	refused(kerr.TopicAuthorizationFailed)
	deny(kmsg.ACLResourceTypeGroup, "q")
	refused(kerr.GroupAuthorizationFailed)
	deny(kmsg.ACLResourceTypeCluster, "kafka-cluster")
	for op := range share.Summary + 1 {
		m.expects(share.EncodeRequest(op, []share.Request{{Key: share.Key{GroupID: "q", TopicID: m.topicID}}}), kerr.ClusterAuthorizationFailed)
	}
}

// The share groups that Kafka left behind have the offsets that Kafka showed, and delivery goes on from there.
func TestGoldenShareGroups(t *testing.T) {
	n := startOn(t, golden.Unpack(t, "groups"))
	t.Cleanup(n.Abort)
	m := &shareMember{dataClient: dialNode(t, n), name: "m", topicID: n.Image().Topic("share-in").ID}
	m.awaitGroups(n)
	for _, line := range said(t, "kafka-share-groups.sh --bootstrap-server 127.0.0.1:19140 --all-groups --describe") {
		m.group = line[0]
		if got, want := m.progress()[line[2][0]-'0'], strings.ReplaceAll(line[3]+" "+line[4], "-", "-1"); got != want {
			t.Errorf("%v: got %s", line, got)
		}
	}
	m.group = "share-mixed"
	m.gets("11-11x2 15-19x1") // by the dump of __share_group_state, 11 was released once and 12 to 14 are complete
}

func TestShareGroupReadsAnAddedPartitionFromItsStart(t *testing.T) {
	n, _ := shareNode(t)
	m := joinShare(t, n, "m")
	next := int32(len(n.Image().Topic("t").Partitions))
	m.expects(&kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: next + 1}}}, nil)
	must.Eventually(t, "the new partition is assigned", func() bool {
		a := m.heartbeat(0).Assignment
		return a != nil && len(a.TopicPartitions[0].Partitions) > int(next)
	})
	if got := m.progress(); got[0] != "-1 -1" || got[next] != "0 0" {
		t.Errorf("start offsets and lags: %q", got)
	}
}
