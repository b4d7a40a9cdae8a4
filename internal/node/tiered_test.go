package node

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/tiered"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

func tieredSettings(t *testing.T, more ...string) []string {
	return append(more, "remote.log.storage.system.enable", "true", "remote.log.storage.url", "file://"+t.TempDir(),
		"remote.log.manager.task.interval.ms", "10", "rlmm.config.remote.log.metadata.topic.num.partitions", "2",
		"log.retention.check.interval.ms", "10", "log.initial.task.delay.ms", "0", "log.segment.bytes", "1048576")
}

// tieredNode has offset 0 of topic t only in remote storage, and offset 1 on its disk.
func tieredNode(t *testing.T, properties ...string) (*Node, *shareMember) {
	n, c := shareNode(t, tieredSettings(t, properties...)...)
	if code, message := alter(n, kmsg.ConfigResourceTypeTopic, "t", false, "remote.storage.enable=true", "local.retention.bytes=1"); code != 0 {
		t.Fatal(message)
	}
	for range 2 {
		c.put("t", pack(t, nil, strings.Repeat("x", 600_000)))
	}
	must.Eventually(t, "a segment is only remote", func() bool { return n.broker.replicas.Partition("t", 0).Log().LocalStartOffset() == 1 })
	return n, &shareMember{dataClient: c}
}

// With this quota at 1, no remote read finishes.
const remoteFetchQuota = "remote.log.manager.fetch.max.bytes.per.second"

func TestListOffsetsTimeoutBoundsRemoteLookups(t *testing.T) {
	_, c := tieredNode(t, remoteFetchQuota, "1", "remote.list.offsets.request.timeout.ms", "3600000")
	c.expects(&kmsg.ListOffsetsRequest{Version: 10, ReplicaID: -1, TimeoutMillis: 1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1}}},
	}}, kerr.RequestTimedOut)
}

// REQUEST_TIMED_OUT would end a Java share consumer.
func TestShareResetOnASlowStoreIsRetriable(t *testing.T) {
	n, _ := tieredNode(t, remoteFetchQuota, "1", "remote.list.offsets.request.timeout.ms", "1")
	m := joinShare(t, n, "m", "share.auto.offset.reset=by_duration:P1D")
	m.expects(m.fetchRequest(), kerr.OffsetNotAvailable)
}

func TestShareFetchAcrossTiers(t *testing.T) {
	n, _ := tieredNode(t)
	m := joinShare(t, n, "m", fromEarliest)
	m.gets("0-0x1")
	m.gets("1-1x1")
}

func TestRemoteLogMetadataIsProtected(t *testing.T) {
	n := dataNode(t, "", tieredSettings(t)...)
	c := &shareMember{dataClient: dialNode(t, n)}
	must.Eventually(t, "a client has the topic created", func() bool {
		req := &kmsg.MetadataRequest{Version: 9, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new(tiered.MetadataTopic)}}}
		return c.ask(req).(*kmsg.MetadataResponse).Topics[0].ErrorCode == 0
	})
	if got := len(n.Image().Topic(tiered.MetadataTopic).Partitions); got != 2 {
		t.Errorf("it was created with %d partitions", got)
	}
	if code, message := alter(n, kmsg.ConfigResourceTypeTopic, tiered.MetadataTopic, false, "cleanup.policy=compact,delete", "flush.messages"); code != 0 {
		t.Fatal(message)
	}
	if cfg := n.cfg.logConfig(n.Image(), tiered.MetadataTopic); cfg.Delete || cfg.Compact || cfg.FlushMessages != 1 {
		t.Errorf("its records can be lost: %+v", cfg)
	}
	c.expects(&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: tiered.MetadataTopic, Count: 3}}}, kerr.InvalidPartitions)
	c.expects(&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: tiered.MetadataTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
	}}, kerr.InvalidTopicException)
}

func TestLagNeedsNoRemoteRead(t *testing.T) {
	n, c := tieredNode(t, remoteFetchQuota, "1")
	c.expects(&kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
	}}, nil)
	if lags, _ := n.services.admin.Lag.GroupLags(10, "g"); len(lags) != 1 || lags[0].Records != 2 || lags[0].Seconds <= 0 {
		t.Errorf("%+v", lags)
	}
}

func TestClientsCannotChangeRemoteLogMetadata(t *testing.T) {
	n, c := tieredNode(t, "unsafe.internal.topic.changes.enable", "true")
	c.expects(&kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: tiered.MetadataTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: pack(t, nil, "x")}}},
	}}, kerr.InvalidTopicException)
	deletion := func(topic kmsg.DeleteTopicsRequestTopic) kmsg.Request {
		return &kmsg.DeleteTopicsRequest{Version: 6, TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{topic}}
	}
	byName := deletion(kmsg.DeleteTopicsRequestTopic{Topic: new(tiered.MetadataTopic)})
	c.expects(byName, kerr.InvalidRequest)
	c.expects(deletion(kmsg.DeleteTopicsRequestTopic{TopicID: n.Image().Topic(tiered.MetadataTopic).ID}), kerr.InvalidRequest)
	c.expects(deletion(kmsg.DeleteTopicsRequestTopic{Topic: new("t")}), nil)
	guardtest.Stop(t) // the topic has the token of the store's owner, so without it the store is rightly foreign
	c.expects(byName, nil)
}

func TestRemoteCopyLag(t *testing.T) {
	n, c := shareNode(t, tieredSettings(t)...)
	set := func(configs ...string) string {
		_, message := alter(n, kmsg.ConfigResourceTypeTopic, "t", false, configs...)
		return message
	}
	if got := set("remote.storage.enable=true", "local.retention.ms=5", "remote.copy.lag.ms=6"); !strings.Contains(got, "must not exceed local.retention.ms (effective value: 5)") {
		t.Errorf("a lag beyond the local retention: %q", got)
	}
	set("remote.storage.enable=true", "retention.ms=-1", "remote.copy.lag.ms=-1", "remote.copy.lag.bytes=1000000")
	for range 3 {
		c.put("t", pack(t, nil, strings.Repeat("x", 600_000)))
	}
	log := remotelog.Of(n.broker.replicas.Partition("t", 0).Log())
	must.Eventually(t, "the segment with enough bytes after it is uploaded", func() bool { return log.CopiedEnd() >= 1 })
	if u, err := log.NextUpload(n.broker.replicas.Partition("t", 0).HighWatermark); u != nil || err != nil || log.CopiedEnd() != 1 ||
		log.Status().LagSegments != 0 {
		t.Fatalf("the second segment is due: %v, %v, %+v", u, err, log.Status())
	}
	set("remote.copy.lag.ms=1")
	must.Eventually(t, "the segment that is old enough is uploaded", func() bool { return log.CopiedEnd() == 2 })
}
