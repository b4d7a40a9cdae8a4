package nodetest

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

var first, second = client.TopicPartition{Topic: "t"}, client.TopicPartition{Topic: "t", Partition: 1}

// Both leaders of a topic refuse a request at the same time.
func TestAdminRequestsOutlastAChangeOfLeaders(t *testing.T) {
	var faults quiretest.Faults
	c := quiretest.StartCluster(t, 2, quiretest.WithFaults(&faults), quiretest.WithTopic("t", 2))
	if c.Leader("t", 0) == c.Leader("t", 1) {
		t.Fatal("the partitions have the same leader")
	}
	admin := must.Get(client.NewAdmin(client.Unobserved, client.Properties{"bootstrap.servers": c.Addrs()[0]}, "test"))
	defer admin.Close()

	requests := map[kmsg.Key]func() []int16{
		kmsg.ListOffsets: func() []int16 {
			both := []kmsg.ListOffsetsRequestTopicPartition{
				{Partition: 0, CurrentLeaderEpoch: -1, Timestamp: -1}, {Partition: 1, CurrentLeaderEpoch: -1, Timestamp: -1},
			}
			req := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: both}}}
			got := must.Get(client.Call[*kmsg.ListOffsetsResponse](t.Context(), admin, "listOffsets", req)).Topics[0].Partitions
			return []int16{got[0].ErrorCode, got[1].ErrorCode}
		},
		kmsg.DeleteRecords: func() (codes []int16) {
			for _, outcome := range admin.DeleteRecords(t.Context(), map[client.TopicPartition]int64{first: 0, second: 0}) {
				var code int16
				if outcome.Err != nil {
					code = client.AsError(outcome.Err).Kind.(*kerr.Error).Code
				}
				codes = append(codes, code)
			}
			return codes
		},
	}
	for _, tt := range []struct {
		api     kmsg.Key
		refusal *kerr.Error
		want    int16
	}{
		{kmsg.ListOffsets, kerr.NotLeaderForPartition, 0},
		{kmsg.ListOffsets, kerr.OffsetNotAvailable, 0},
		{kmsg.DeleteRecords, kerr.NotLeaderForPartition, 0},
		{kmsg.DeleteRecords, kerr.OffsetOutOfRange, kerr.OffsetOutOfRange.Code},
	} {
		for partition := range int32(2) {
			leader := c.Leader("t", partition)
			faults.Inject(quiretest.Fault{API: tt.api, Topic: "t", Node: leader, Times: 1, Err: tt.refusal, Delay: 50 * time.Millisecond})
		}
		if codes := requests[tt.api](); codes[0] != tt.want || codes[1] != tt.want {
			t.Errorf("%s after %s has the error codes %v", tt.api.Name(), tt.refusal.Message, codes)
		}
	}
}

// The first response refuses one partition, and the repeated request gets no response.
func TestAFailedRepeatKeepsTheEarlierAnswers(t *testing.T) {
	var faults quiretest.Faults
	c := quiretest.StartCluster(t, 1, quiretest.WithFaults(&faults), quiretest.WithTopic("t", 2))
	properties := client.Properties{"bootstrap.servers": c.Addr(1), "default.api.timeout.ms": "4000", "request.timeout.ms": "4000"}
	admin := must.Get(client.NewAdmin(client.Unobserved, properties, "test"))
	defer admin.Close()
	faults.Inject(quiretest.Fault{API: kmsg.ListOffsets, Topic: "t", Partition: new(1), Times: 1, Err: kerr.OffsetNotAvailable})
	lost := faults.Inject(quiretest.Fault{API: kmsg.ListOffsets, Topic: "t", Partition: new(1), Disconnect: true})

	both := []kmsg.ListOffsetsRequestTopicPartition{
		{Partition: 0, CurrentLeaderEpoch: -1, Timestamp: -1}, {Partition: 1, CurrentLeaderEpoch: -1, Timestamp: -1},
	}
	req := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: both}}}
	resp, err := client.Call[*kmsg.ListOffsetsResponse](t.Context(), admin, "listOffsets", req)
	must.Succeed(t, err)
	if got := resp.Topics[0].Partitions; got[0].ErrorCode != 0 || got[1].ErrorCode != kerr.OffsetNotAvailable.Code || lost.Hits() == 0 {
		t.Errorf("after %d lost requests, the partitions are %+v", lost.Hits(), got)
	}
}

func TestADeletionReportsEachPartitionBesideAFailedLeader(t *testing.T) {
	for name, tt := range map[string]struct {
		fault quiretest.Fault
		want  error
	}{
		"a lost response":    {quiretest.Fault{Disconnect: true, AfterHandling: true, Times: 1}, nil},
		"no response":        {quiretest.Fault{Delay: time.Hour}, kerr.RequestTimedOut},
		"a lasting refusal":  {quiretest.Fault{Err: kerr.NotLeaderForPartition}, kerr.RequestTimedOut},
		"a failed directory": {quiretest.Fault{Err: kerr.KafkaStorageError, Times: 1}, kerr.KafkaStorageError},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var faults quiretest.Faults
			c := quiretest.StartCluster(t, 2, quiretest.WithFaults(&faults), quiretest.WithTopic("t", 2))
			properties := client.Properties{"bootstrap.servers": c.Addr(1)}
			if errors.Is(tt.want, kerr.RequestTimedOut) {
				properties["default.api.timeout.ms"], properties["request.timeout.ms"] = "5000", "5000"
			}
			admin := must.Get(client.NewAdmin(client.Unobserved, properties, "test"))
			defer admin.Close()
			tt.fault.API, tt.fault.Node = kmsg.DeleteRecords, c.Leader("t", 1)
			faults.Inject(tt.fault)
			healthy := faults.Inject(quiretest.Fault{API: kmsg.DeleteRecords, Node: c.Leader("t", 0), Delay: time.Nanosecond})

			got := admin.DeleteRecords(t.Context(), map[client.TopicPartition]int64{first: -1, second: -1})
			if len(got) != 2 || got[first].Err != nil || !errors.Is(got[second].Err, tt.want) || healthy.Hits() != 1 {
				t.Errorf("the healthy leader got %d requests, and the outcomes are %v", healthy.Hits(), got)
			}
		})
	}
}

func TestASilentLeaderDelaysNoRetryOfADeletion(t *testing.T) {
	var faults quiretest.Faults
	c := quiretest.StartCluster(t, 2, quiretest.WithFaults(&faults), quiretest.WithTopic("t", 2))
	admin := must.Get(client.NewAdmin(client.Unobserved, client.Properties{"bootstrap.servers": c.Addr(1)}, "test"))
	defer admin.Close()
	silent := faults.Inject(quiretest.Fault{API: kmsg.DeleteRecords, Node: c.Leader("t", 1), Delay: time.Hour})
	refused := faults.Inject(quiretest.Fault{API: kmsg.DeleteRecords, Node: c.Leader("t", 0), Times: 2, Err: kerr.NotLeaderForPartition})

	outcomes := make(chan map[client.TopicPartition]client.Deletion, 1)
	go func() {
		outcomes <- admin.DeleteRecords(t.Context(), map[client.TopicPartition]int64{first: -1, second: -1})
	}()
	must.Eventually(t, "the refused partition is asked again", func() bool { return refused.Hits() == 2 && silent.Hits() > 0 })
	faults.Clear()
	if got := <-outcomes; got[first].Err != nil || got[second].Err != nil || silent.Hits() != 1 {
		t.Errorf("the silent leader got %d requests, and the outcomes are %v", silent.Hits(), got)
	}
}
