package cli_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// countRequests returns a function that tells how many requests of some APIs the nodes have got since its last call.
func countRequests(faults *quiretest.Faults, apis ...kmsg.Key) func() int {
	var counters []*quiretest.Injection
	for _, api := range apis {
		counters = append(counters, faults.Inject(quiretest.Fault{API: api, Delay: time.Nanosecond}))
	}
	told := 0
	return func() int {
		n := -told
		for _, c := range counters {
			n += c.Hits()
		}
		told += n
		return n
	}
}

// makeGroups makes n groups of each type, which read the topic t. Classic group i has committed offset i%3.
func makeGroups(t *testing.T, address string, n int) {
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(address)))
	defer cl.Close()
	a := must.Get(client.NewAdmin(nil, client.Properties{"bootstrap.servers": address}, "test"))
	defer a.Close()
	for i := range n {
		at := client.PartitionOffset{Topic: "t", Offset: int64(i % 3)}
		if err := a.CommitGroupOffsets(t.Context(), fmt.Sprintf("classic-%03d", i), []client.PartitionOffset{at}); err != nil {
			t.Fatal(err)
		}
		share := kmsg.NewPtrShareGroupHeartbeatRequest()
		share.GroupID, share.MemberID, share.SubscribedTopicNames = fmt.Sprintf("share-%03d", i), "m", []string{"t"}
		streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		streams.Group, streams.MemberID = fmt.Sprintf("streams-%03d", i), "m"
		streams.RebalanceTimeoutMillis, streams.ProcessID = 60000, new("p")
		streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		streams.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}},
		}
		coordinator := cl.Broker(int(must.Get(a.FindCoordinator(t.Context(), "find", streams.Group)).ID))
		err := client.Retry{}.Do(t.Context(), func() error {
			return client.Transient(kerr.ErrorForCode(must.Get(streams.RequestWith(t.Context(), coordinator)).ErrorCode))
		})
		if code := must.Get(share.RequestWith(t.Context(), cl)).ErrorCode; err != nil || code != 0 {
			t.Fatal(err, kerr.ErrorForCode(code))
		}
	}
}

func TestCommandsAskAboutManyGroupsAtOnce(t *testing.T) {
	t.Parallel()
	const groups, requestsMax = 260, 100
	var faults quiretest.Faults
	address := quiretest.StartCluster(t, 2, quiretest.WithTopic("t", 1), quiretest.WithFaults(&faults),
		quiretest.With("offsets.topic.num.partitions", "4"), quiretest.With("share.coordinator.state.topic.num.partitions", "1"),
		quiretest.With("group.streams.initial.rebalance.delay.ms", "0")).Addr(1)
	u := user{t, "--bootstrap-server " + address}
	u.pipe("a\nb\n", "produce t", 0, "Wrote 2 records")
	makeGroups(t, address, groups)
	var plan, names strings.Builder
	for i := range groups {
		fmt.Fprintf(&plan, "classic-%03d,t,0,%d\n", i, 2-i%3)
		fmt.Fprintf(&names, " classic-%03d", i)
	}
	const reset = "kafka-consumer-groups --reset-offsets --all-groups --dry-run "
	requests := countRequests(&faults,
		kmsg.Metadata, kmsg.FindCoordinator, kmsg.ListGroups, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe,
		kmsg.StreamsGroupDescribe, kmsg.OffsetFetch, kmsg.DescribeShareGroupOffsets, kmsg.ListOffsets, kmsg.DescribeConfigs,
	)
	for line, want := range map[string]string{
		"group list": "classic-258 classic Empty 0 2\nclassic-259 classic Empty 0 1\nshare-000 share Stable 1 ...streams-259 streams",

		"group delete --dry-run" + names.String():                "Would delete classic-000, ",
		"kafka-consumer-groups --describe --all-groups":          "classic-259 t 0 1 2 1 ",
		"kafka-consumer-groups --describe --all-groups --state":  "classic-259 127.0.0.1:... Empty 0",
		reset + "--all-topics --shift-by 0":                      "classic-259 t 0 1\n",
		reset + "--topic t --by-duration PT1H":                   "classic-259 t 0 0\n",
		"kafka-configs --describe --entity-type groups":          "Dynamic configs for group streams-259 are:",
		"kafka-share-groups --describe --all-groups":             "share-259",
		"kafka-share-groups --describe --all-groups --state":     "share-259 127.0.0.1:... Stable 1",
		"kafka-streams-groups --describe --all-groups":           "streams-259 t 0 2\n",
		"kafka-streams-groups --describe --all-groups --members": "streams-259 m p",
	} {
		u.run(line, 0, want)
		if n := requests(); n > requestsMax {
			t.Errorf("%.80s sent %d requests", line, n)
		}
	}
	line := strings.Fields(reset + "--export --from-file " + clitest.File(t, "plan.csv", plan.String()))
	exported, n := tool(t, address, "", line...), requests()
	if got := slices.Sorted(strings.Lines(exported)); strings.Join(got, "") != "\n"+plan.String() || n > requestsMax {
		t.Errorf("a reset from a file sent %d requests, and exported:\n%s", n, exported)
	}
}
