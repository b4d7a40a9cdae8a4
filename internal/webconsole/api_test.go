package webconsole_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestListenerSetting(t *testing.T) {
	for _, tc := range []struct {
		asked   bool
		address string
		want    string
	}{{false, "", ""}, {true, "", "no web console is served"}, {false, "127.0.0.1:8085", "console.listener: taken"}, {false, ":8085", "console.allow.insecure"}} {
		var log bytes.Buffer
		o := node.Options{Console: tc.asked, FS: vfs.NewMem(), Log: slog.New(slog.NewTextHandler(&log, nil)), Properties: map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": ""}}
		o.Listen = func(network, address string) (net.Listener, error) {
			if strings.HasSuffix(address, ":8085") {
				return nil, errors.New("taken")
			}
			return tcpport.Listen(network, address)
		}
		if tc.address != "" {
			o.Properties["console.listener"] = tc.address
		}
		n, err := node.Start(guardtest.Context(t), o)
		if err == nil {
			n.Abort()
		}
		if got := fmt.Sprint(&log, err); !strings.Contains(got, tc.want) || tc.want == "" && strings.Contains(got, "web console") || (err == nil) != (tc.address == "") {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}

func TestBadInput(t *testing.T) {
	n, c := start(t)
	c.want("POST /topics \uFEFF{\"name\":\"t\"}\r\n", 200, "")
	commit(t, kafka(t, n.Addr()), "..", "t", 1)
	c.want("GET /nothing", 404, "no route")
	c.want("PUT /topics", 405, "no route")
	c.want(`POST /topics {"name":"t"}`, 409, "TOPIC_ALREADY_EXISTS")
	c.want(`POST /topics {"nmae":"u"}`, 400, "nmae")
	c.want(`PATCH /topics/t/configs {"retention.ms":"soon"}`, 400, "soon")
	c.want("GET /topics?limit=0", 400, "limit")
	c.want("GET /topics?offset=9", 200, `"topics":[]`)
	c.want("GET /topics/t/records?from=time", 400, "parameter at")
	c.want("GET /topics/t/records?until=noon", 400, "until")
	c.want("GET /topics/t/records?cursor=0:-1", 400, "cursor")
	c.want("GET /topics/t/records?partition=1", 400, "from 0 to 0")
	c.want("GET /topics/t/partitions/-1", 404, "no partition")
	c.want("GET /topics/t/partitions/0/records/0", 404, "no record")
	c.want("GET /topics/t/partitions/0/find?offset=0", 404, "no record")
	c.want("GET /topics/t/partitions/0/retention?segment.ms=0", 400, "segment.ms")
	c.want("GET /topics/t/partitions/0/cleaner", 409, "cleanup.policy")
	c.want(`POST /topics/t/partitions/0/records {"value":"not base64"}`, 400, "base64")
	c.want(`PATCH /topics/t/configs {"cleanup.policy":"compact"}`, 200, "")
	c.want("GET /topics/t/partitions/0/cleaner/preview", 200, `"records":[]`)
	c.want("POST /topics/t/partitions/0/cleaner", 409, "active segment")
	c.want("POST /topics/t/partitions/0/records {}", 400, "has no key")
	c.want("GET /groups/-/reset?id=..&to=shift&value=-5", 200, `"offset":0`)
	c.want(`PUT /groups/-/offsets?id=.. {"offsets":[{"topic":"t","partition":0}]}`, 400, "an offset")
	c.want("DELETE /groups/-?id=..", 200, "")
	c.want("GET /groups/-?id=..", 404, "does not exist")
}

// searchAll follows the cursor, and returns the offsets found in each partition.
func searchAll(c console, path string) map[int32][]int64 {
	found := map[int32][]int64{}
	for cursor, began := "", time.Now(); ; {
		var step struct {
			Cursor    string
			Remaining int
			Missing   []string
			Records   []struct {
				Partition int32
				Offset    int64
			}
		}
		c.get(path+"&cursor="+cursor, &step)
		for _, r := range step.Records {
			found[r.Partition] = append(found[r.Partition], r.Offset)
		}
		if cursor = step.Cursor; step.Remaining == 0 && step.Missing == nil || time.Since(began) > time.Minute {
			return found
		}
	}
}

func TestOneConsoleShowsTheCluster(t *testing.T) {
	cluster := inprocess.Cluster(t, 3, io.Discard, func(id int) map[string]string {
		return map[string]string{"console.listener": map[int]string{1: "127.0.0.1:0"}[id]}
	})
	c := console{t: t, url: cluster.Node(1).ConsoleURL()}
	c.await(`POST /topics {"name":"t","partitions":6,"replicationFactor":1}`, 200, "")
	random, records := rand.New(rand.NewPCG(1, 2)), make([]*kgo.Record, 300)
	for i := range records {
		text := fmt.Append(nil, random.IntN(10))
		records[i] = &kgo.Record{Topic: "t", Partition: random.Int32N(6), Key: text, Value: text, Headers: []kgo.RecordHeader{{Key: "h", Value: text}},
			Timestamp: time.Now().Add(-time.Duration(random.IntN(1000)) * time.Second)}
	}
	must.Succeed(t, kafka(t, cluster.Addr(1), kgo.ProducerBatchMaxBytes(512)).ProduceSync(t.Context(), records...).FirstErr())
	c.await("GET /topics", 200, `"offsets":300`)
	for _, query := range []string{"from=oldest&limit=37", "limit=37", "from=oldest&limit=4&key=7", "limit=2&value=7", "header=h%3D7"} {
		want := map[int32][]int64{}
		for _, r := range records {
			if strings.HasSuffix(query, "limit=37") || string(r.Key) == "7" {
				want[r.Partition] = append(want[r.Partition], r.Offset)
			}
		}
		for _, offsets := range want {
			if !strings.Contains(query, "oldest") {
				slices.Reverse(offsets)
			}
		}
		if diff := cmp.Diff(want, searchAll(c, "/topics/t/records?"+query)); diff != "" {
			t.Errorf("%s:\n%s", query, diff)
		}
	}
	from, until := records[0].Timestamp.UnixMilli(), records[0].Timestamp.UnixMilli()+100_000
	inWindow, beforeEnd := map[int32][]int64{}, map[int32][]int64{}
	for _, r := range records {
		if ms := r.Timestamp.UnixMilli(); ms < until {
			beforeEnd[r.Partition] = slices.Insert(beforeEnd[r.Partition], 0, r.Offset)
			if ms >= from {
				inWindow[r.Partition] = append(inWindow[r.Partition], r.Offset)
			}
		}
	}
	for query, want := range map[string]map[int32][]int64{fmt.Sprint("from=time&at=", from): inWindow, "from=newest": beforeEnd} {
		if diff := cmp.Diff(want, searchAll(c, fmt.Sprintf("/topics/t/records?limit=7&until=%d&%s", until, query))); diff != "" {
			t.Errorf("%s:\n%s", query, diff)
		}
	}
	for n, p := range cluster.Node(1).Image().Topic("t").Partitions {
		c.await(fmt.Sprint("GET /topics/t/partitions/", n), 200, fmt.Sprintf(`{"leader":%d`, p.Replicas[0]))
	}
	must.Succeed(t, cluster.Stop(t.Context(), 3))
	c.await("GET /cluster", 200, `"state":"fenced"`)
	c.await("GET /topics/t/records", 200, "t has offline partitions")
	c.await("GET /timeline", 200, `"kind":"broker-stopped","partition":"","partitions":0,"brokers":[3]`)
	c.await("GET /timeline", 200, `"partitions":2,"brokers":[],"cause":"broker 3 stopped leading (controlled shutdown)"`)
}

func TestALostQuorumIsOneFindingThatNamesTheVoters(t *testing.T) {
	cluster := inprocess.Cluster(t, 3, io.Discard, func(id int) map[string]string {
		return map[string]string{"console.listener": map[int]string{1: "127.0.0.1:0"}[id]}
	})
	c := console{t: t, url: cluster.Node(1).ConsoleURL()}
	guardtest.Expect(t, guardtest.Kill...)
	cluster.Kill(3)
	c.await("GET /timeline", 200, `"kind":"broker-down","partition":"","partitions":0,"brokers":[3]`)
	cluster.Kill(2)
	c.await("GET /findings", 200, "so topics, configs and partition leaders cannot change: there is no answer from voters 2 and 3")
	cluster.Kill(1)
}

func TestFindingsAreTheSameEverywhere(t *testing.T) {
	n, c := start(t, quiretest.With("admin.listener", "127.0.0.1:0"))
	c.want(`POST /topics {"name":"t"}`, 200, "")
	c.want(`POST /topics/t/partitions/0/records {"key":"aw=="}`, 200, "")
	c.want(`POST /topics/t/partitions {"count":2}`, 200, "")
	const text = "grew from 1 to 2 partitions"
	c.await("GET /findings", 200, text)
	var out bytes.Buffer
	cli.Main([]string{"quire", "doctor", "--timeout", "1m", "--bootstrap-server", n.Addr()}, nil, &out, &out)
	resp, err := http.Get("http://" + n.AdminAddr() + "/metrics")
	must.Succeed(t, err)
	defer resp.Body.Close()
	_, err = out.ReadFrom(resp.Body)
	must.Succeed(t, err)
	for _, want := range []string{text, `quire_findings{kind="keys_moved"} 1`, `quire_findings{kind="quorum"} 0`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("neither doctor nor /metrics has %s", want)
		}
	}
}

func TestShareAndStreamsGroups(t *testing.T) {
	n, c := start(t, quiretest.With("share.coordinator.state.topic.num.partitions", "1"), quiretest.With("group.streams.initial.rebalance.delay.ms", "0"))
	c.want(`POST /topics {"name":"t"}`, 200, "")
	c.want(`POST /topics/t/partitions/0/records {}`, 200, "")
	const rewind = `PUT /groups/queue/offsets {"offsets":[{"topic":"t","partition":0,"offset":0}]}`
	client := kafka(t, n.Addr(), kgo.ClientID("worker"))
	commit(t, client, "other", "t", 1) // loads the coordinator
	share := &kmsg.ShareGroupHeartbeatRequest{GroupID: "queue", MemberID: "m", SubscribedTopicNames: []string{"t"}}
	_, err := share.RequestWith(t.Context(), client)
	must.Succeed(t, err)
	c.want("GET /groups/queue", 200, `"clientId":"worker"`)
	c.want(rewind, 409, "NON_EMPTY_GROUP")
	share.MemberEpoch = -1
	_, err = share.RequestWith(t.Context(), client)
	must.Succeed(t, err)
	c.await(rewind, 200, "")
	c.await("GET /groups/queue", 200, `"lagRecords":1`)

	streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	must.Succeed(t, json.Unmarshal([]byte(`{"Group":"app","MemberID":"m","ProcessID":"p","RebalanceTimeoutMillis":60000,"ActiveTasks":[],"StandbyTasks":[],"WarmupTasks":[],
		"Topology":{"Subtopologies":[{"SubtopologyID":"0","SourceTopics":["t"]}]}}`), streams))
	_, err = streams.RequestWith(t.Context(), client.SeedBrokers()[0])
	must.Succeed(t, err)
	c.want("GET /groups/app", 200, `"assignment":{"subtopology 0":[0]}`)
}

func TestACountWithMarkersSaysSo(t *testing.T) {
	n, c := start(t, quiretest.WithTopic("t", 1))
	producer := kafka(t, n.Addr(), kgo.TransactionalID("x"))
	must.Succeed(t, producer.BeginTransaction())
	must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	must.Succeed(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	c.await("GET /topics?internal=false", 200, `"transactional":true`)
	c.want("GET /topics/t", 200, `"transactional":true`)
}
