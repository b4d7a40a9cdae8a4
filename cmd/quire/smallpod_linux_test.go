package main

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/wire/peer"
)

const podBytes = 256 << 20

// limitedProgram returns a script that runs the binary in a new cgroup. If the machine does not allow one,
// the script runs main in the test binary, which then takes the machine to be that small.
func limitedProgram(t *testing.T) (script string) {
	golden.SkipIfShort(t)
	limit, program := fmt.Sprint("export QUIRE_TEST_MACHINE_BYTES=", podBytes), must.Get(os.Executable())
	if dir, err := newMemoryCgroup(t); err == nil {
		limit, program = fmt.Sprintf("echo $$ >'%s/cgroup.procs'", dir), builtProgram(t)
	} else {
		t.Log("the node runs without a cgroup:", err)
	}
	script = filepath.Join(t.TempDir(), "quire")
	text := fmt.Sprintf("#!/bin/sh -e\nunset GOGC GOMEMLIMIT\n%s\nexec '%s' \"$@\"\n", limit, program)
	must.Succeed(t, os.WriteFile(script, []byte(text), 0o700))
	return script
}

func newMemoryCgroup(t *testing.T) (dir string, _ error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	parent, file := "/sys/fs/cgroup"+strings.TrimSpace(strings.TrimPrefix(string(own), "0::")), "memory.max"
	if v1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); v1 != nil {
		parent, file = "/sys/fs/cgroup/memory"+string(v1[1]), "memory.limit_in_bytes"
	} else {
		parent = nearestWithMemoryController(parent)
	}
	if dir, err = os.MkdirTemp(parent, "quire-test"); err != nil {
		return "", err
	}
	t.Cleanup(func() { must.Succeed(t, os.Remove(dir)) })
	return dir, os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, podBytes), 0)
}

// nearestWithMemoryController finds the parent for a cgroup of version 2. One that has processes gives its children no controllers.
func nearestWithMemoryController(dir string) string {
	for dir = filepath.Clean(dir); strings.HasPrefix(dir, "/sys/fs/cgroup/"); dir = filepath.Dir(dir) {
		if given, err := os.ReadFile(dir + "/cgroup.subtree_control"); err == nil && strings.Contains(string(given), "memory") {
			break
		}
	}
	return dir
}

// A pod is a node under test, with its addresses.
type pod struct {
	t                      *testing.T
	kafka, admin, registry string
	batches                int // of each producer
}

// ask sends requests over a new connection, and returns the responses.
func (p pod) ask(requests ...kmsg.Request) (responses []kmsg.Response, _ error) {
	conn, err := (&peer.Dialer{ClientID: "test", Silence: 5 * time.Minute}).Connect(p.t.Context(), p.kafka)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for _, req := range requests {
		resp, err := conn.Request(p.t.Context(), req)
		if err != nil {
			return nil, err
		}
		responses = append(responses, resp)
	}
	return responses, nil
}

// call repeats an HTTP request until it has the status, while the node is busy or cuts the response off.
func (p pod) call(method, address, body string, want int) (err error) {
	for range 60 {
		var resp *http.Response
		req := must.Get(http.NewRequestWithContext(p.t.Context(), method, "http://"+address, strings.NewReader(body)))
		if resp, err = http.DefaultClient.Do(req); err == nil {
			_, err = io.Copy(io.Discard, resp.Body)
			if err = errors.Join(err, resp.Body.Close()); err == nil && resp.StatusCode == want {
				return nil
			}
			err = cmp.Or(err, fmt.Errorf("%s %s: %s", method, address, resp.Status))
			if resp.StatusCode != want && resp.StatusCode != http.StatusServiceUnavailable {
				break
			}
		}
		time.Sleep(time.Second) // as Retry-After says
	}
	return err
}

func (p pod) register(subject int, language, text string, want int) error {
	body := must.Get(json.Marshal(map[string]string{"schemaType": language, "schema": text}))
	return p.call(http.MethodPost, fmt.Sprintf("%s/subjects/s%d/versions", p.registry, subject), string(body), want)
}

func (p pod) produce(topic kadm.CreateTopicResponse, partition int32, batch record.Batch) error {
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}}
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 120_000}
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic.Topic, TopicID: topic.ID, Partitions: partitions}}
	responses, err := p.ask(slices.Repeat([]kmsg.Request{req}, p.batches)...)
	for _, resp := range responses {
		err = cmp.Or(err, kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode))
	}
	return err
}

// storeState leaves dead groups with offsets for 12 partitions, and schemas of 60 KB.
func (p pod) storeState(cl *kadm.Client, topic kadm.CreateTopicResponse, groups, schemas int) {
	var first kadm.Offsets
	first.AddOffset(topic.Topic, 0, 0, -1)
	must.Succeed(p.t, cl.CommitAllOffsets(p.t.Context(), "first", first)) // it creates the offsets topic
	must.Get(cl.ListGroups(p.t.Context()))                                // it waits until that is loaded

	offsets := []kmsg.OffsetCommitRequestTopic{{Topic: topic.Topic, TopicID: topic.ID}}
	for partition := range topic.NumPartitions {
		offsets[0].Partitions = append(offsets[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: partition})
	}
	var commits []kmsg.Request
	for i := range groups {
		commits = append(commits, &kmsg.OffsetCommitRequest{Group: fmt.Sprint("service-", i), Generation: -1, Topics: offsets})
	}
	var writers errgroup.Group
	writers.SetLimit(16)
	for i := range schemas { // first, because each registration lists all groups
		text := fmt.Sprintf(`{"type":"record","name":"T%d","doc":"%s","fields":[]}`, i, strings.Repeat("x", 60_000))
		writers.Go(func() error { return p.register(i, "AVRO", text, http.StatusOK) })
	}
	for some := range slices.Chunk(commits, 100) {
		writers.Go(func() error {
			responses, err := p.ask(some...)
			for _, resp := range responses {
				err = cmp.Or(err, kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
			}
			return err
		})
	}
	must.Succeed(p.t, writers.Wait())
}

// pauseConsumers writes rounds of 3.6 MB, and has 100 consumers fetch one each and read only the size of the response.
// resume reads the rest.
func (p pod) pauseConsumers(topic kadm.CreateTopicResponse, rounds int) (resume func()) {
	const records = 900
	p.batches = rounds + 1
	for partition := range int32(4) {
		must.Succeed(p.t, p.produce(topic, partition, batchOfKilobytes(record.None, records)))
	}
	unread := map[net.Conn]int32{}
	for i := range 100 {
		asked := kmsg.FetchRequestTopic{Topic: topic.Topic}
		for partition := range int32(4) {
			asked.Partitions = append(asked.Partitions,
				kmsg.FetchRequestTopicPartition{Partition: partition, FetchOffset: int64(i % rounds * records), PartitionMaxBytes: 1 << 20})
		}
		req := &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxBytes: 50 << 20, Topics: []kmsg.FetchRequestTopic{asked}}
		conn := must.Get(net.Dial("tcp", p.kafka))
		p.t.Cleanup(func() { must.Succeed(p.t, conn.Close()) })
		must.Get(conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)))
		var size int32
		must.Succeed(p.t, conn.SetDeadline(time.Now().Add(30*time.Minute)), binary.Read(conn, binary.BigEndian, &size))
		unread[conn] = size
	}
	return func() {
		for conn, size := range unread {
			must.Get(io.CopyN(io.Discard, conn, int64(size)))
		}
	}
}

// queuedBytes returns what the sockets of the Kafka listener have yet to deliver.
func (p pod) queuedBytes() (bytes int64) {
	port := must.Get(net.ResolveTCPAddr("tcp", p.kafka)).Port
	sendQueue := regexp.MustCompile(fmt.Sprintf(`: \w+:%04X \S+ 01 (\w+):`, port))
	for _, table := range must.Get(filepath.Glob("/proc/net/tcp*")) {
		for _, match := range sendQueue.FindAllSubmatch(must.Get(os.ReadFile(table)), -1) {
			bytes += must.Get(strconv.ParseInt(string(match[1]), 16, 64))
		}
	}
	return bytes
}

func batchOfKilobytes(codec record.Codec, count int) record.Batch {
	b := record.NewBuilder()
	b.Codec = codec
	for i := range count {
		b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: fmt.Appendf(nil, "%1000d", i)})
	}
	return must.Get(b.Batch(nil))
}

// podScale returns the size of a load. The full sizes take minutes, so only make test-long uses them.
func podScale(quick, full int) int {
	if os.Getenv("QUIRE_TEST_LONG") == "1" {
		return full
	}
	return quick
}

func TestAllLoadsAtOnceFitASmallPod(t *testing.T) {
	golden.LeaveToCI(t)
	guardtest.Expect(t, guard.MemoryRefusal) // of the schemas that can never fit
	p := pod{t, must.ReservePort(t), must.ReservePort(t), must.ReservePort(t), podScale(1, 3)}
	program := limitedProgram(t)
	node := startBroker(t, program, t.TempDir(), p.kafka, "admin.listener="+p.admin,
		"schema.registry.listener="+p.registry, "console.listener=",
		"log.flush.interval.messages=9223372036854775807", "log.segment.bytes=1073741824")
	cl := kadm.NewClient(must.Get(kgo.NewClient(kgo.SeedBrokers(p.kafka))))
	defer cl.Close()
	topic := must.Get(cl.CreateTopic(t.Context(), 12, 1, nil, "t"))
	p.storeState(cl, topic, podScale(1000, 50_000), podScale(50, 1000))
	resume := p.pauseConsumers(topic, podScale(2, 100))

	began := time.Now()
	var clients errgroup.Group
	start := func(count int, client func(i int) error) {
		for i := range count {
			clients.Go(func() error { return client(i) })
		}
	}
	compressed, plain := batchOfKilobytes(record.Zstd, 3000), batchOfKilobytes(record.None, 900)
	numbers := func(n int) string { return "option (a) = {b:[" + strings.Repeat("1,", n) + "1]}; message A {}" }
	start(500, func(i int) error { return p.produce(topic, int32(i%12), compressed) })
	start(podScale(30, 100), func(i int) error { return p.produce(topic, int32(i%12), plain) })
	start(2, func(int) error { return p.call(http.MethodGet, p.admin+"/metrics", "", http.StatusOK) })
	start(1, func(int) error { return p.call(http.MethodGet, p.admin+"/groups/lag", "", http.StatusOK) })
	start(12, func(int) error { return p.call(http.MethodGet, p.registry+"/schemas", "", http.StatusOK) })
	start(4, func(i int) error {
		return p.register(-1-i, "PROTOBUF", numbers(1_000_000), http.StatusUnprocessableEntity)
	})
	start(20, func(int) error {
		_, err := p.ask(kmsg.NewPtrListGroupsRequest())
		return err
	})
	must.Succeed(t, clients.Wait())
	must.Succeed(t, p.call(http.MethodGet, p.admin+"/readyz", "", http.StatusOK))
	if queued := p.queuedBytes(); queued == 0 || queued > podBytes/6 {
		t.Errorf("the sockets of the paused consumers hold %d bytes", queued)
	}
	resume()

	status := must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/status", node.Pid)))
	bytesOf := func(field string) int {
		return must.Get(strconv.Atoi(string(regexp.MustCompile(field + `:\s+(\d+)`).FindSubmatch(status)[1]))) << 10
	}
	peak := bytesOf("VmHWM") - bytesOf("RssFile") // the kernel can reclaim the pages of the binary
	t.Logf("the loads took %v, with a peak of %d MiB", time.Since(began), peak>>20)
	if peak > podBytes {
		t.Error("the node exceeded its limit")
	}
}

func TestASmallPodStoresALargeBatchOrNamesTheCause(t *testing.T) {
	guardtest.Require(t, guard.MemoryRefusal)
	program := limitedProgram(t)
	p := pod{t: t, kafka: must.ReservePort(t), batches: 2} // the first request must not stay in memory beside the second
	startBroker(t, program, t.TempDir(), p.kafka, "console.listener=", "log.segment.bytes=1073741824",
		"message.max.bytes=200000000", "socket.request.max.bytes=200000000")
	cl := kadm.NewClient(must.Get(kgo.NewClient(kgo.SeedBrokers(p.kafka))))
	defer cl.Close()
	topic := must.Get(cl.CreateTopic(t.Context(), 1, 1, nil, "t"))
	for _, kilobytes := range []int{115_000, 125_000} { // the first fits as a request
		if err := p.produce(topic, 0, batchOfKilobytes(record.None, kilobytes)); !errors.Is(err, kerr.MessageTooLarge) {
			t.Errorf("a batch of %d KB: %v", kilobytes, err)
		}
	}
	p.batches = 1
	must.Succeed(t, p.produce(topic, 0, batchOfKilobytes(record.None, 64_000)))
}

func TestAFullPodRefusesNewClientsAndServesTheOthers(t *testing.T) {
	guardtest.Require(t, guard.MemoryExhausted)
	program := limitedProgram(t)
	p := pod{t: t, kafka: must.ReservePort(t), batches: 1}
	startBroker(t, program, t.TempDir(), p.kafka, "console.listener=", "group.initial.rebalance.delay.ms=0")
	cl := kadm.NewClient(must.Get(kgo.NewClient(kgo.SeedBrokers(p.kafka))))
	defer cl.Close()
	topic := must.Get(cl.CreateTopic(t.Context(), 1, 1, nil, "t"))
	p.storeState(cl, topic, 1, 0)

	refused := kerr.CoordinatorLoadInProgress.Code
	join := kmsg.JoinGroupRequest{
		InstanceID: new("static"), SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000, ProtocolType: "test",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "large", Metadata: make([]byte, 1<<20)}},
	}
	joined := 0
	for i := range 2 * podBytes >> 20 {
		join.Group = fmt.Sprint("large-", i)
		if code := must.Get(p.ask(&join))[0].(*kmsg.JoinGroupResponse).ErrorCode; code != refused {
			must.Succeed(t, kerr.ErrorForCode(code))
			joined++
		}
	}
	if joined < 64 || joined > podBytes>>20 {
		t.Errorf("%d members of 1 MiB have joined", joined)
	}
	p.storeState(cl, topic, 1, 0)
	must.Succeed(t, p.produce(topic, 0, batchOfKilobytes(record.None, 1)))
}
