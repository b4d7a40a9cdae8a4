package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
	"github.com/quire-log/quire/internal/testing/seeds"
)

const (
	killTopic      = "kept"
	killPartitions = 3
)

// TestKill kills the real process under load again and again. Whatever was acknowledged is there after each restart, once, at the
// offset that was named, and records of a partition are in the order in which they were written.
func TestKill(t *testing.T) {
	golden.SkipIfShort(t)
	guardtest.Expect(t, guardtest.Kill...)
	killRounds := golden.Scale(10, 50)
	dir := t.TempDir()
	program := builtProgram(t)
	addr := must.ReservePort(t)

	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	lot := rand.New(rand.NewPCG(seed, 0))
	acked := ackedRecords{at: map[place]string{}}
	for round := range killRounds {
		var settings []string
		if lot.IntN(2) == 0 { // half of the rounds run with Kafka's default
			settings = []string{"log.flush.interval.messages=9223372036854775807"}
		}
		b := startBroker(t, program, filepath.Join(dir, "data"), addr, settings...)
		if round == 0 {
			createKept(t, addr)
		}
		ctx, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for w := range 3 {
			writers.Go(func() { acked.write(ctx, addr, fmt.Sprintf("%d-%d", round, w)) })
		}
		// When the blow falls is what is varied: some time after the round's first record was acknowledged, or wherever the start is.
		if before := acked.count(); lot.IntN(8) > 0 {
			for begin := time.Now(); acked.count() == before && time.Since(begin) < time.Minute; time.Sleep(time.Millisecond) {
			}
		}
		time.Sleep(time.Duration(lot.IntN(80)) * time.Millisecond)
		b.Kill()
		stop()
		writers.Wait()
	}
	b := startBroker(t, program, filepath.Join(dir, "data"), addr)
	acked.check(t, addr)
	b.Kill()
	if len(acked.at) < killRounds {
		t.Errorf("only %d records were acknowledged in %d rounds: nothing was shown", len(acked.at), killRounds)
	}
	t.Logf("%d records acknowledged", len(acked.at))
}

// startBroker returns when a single node listens. A failed test shows the node's log.
func startBroker(t testing.TB, program, data, addr string, settings ...string) *rig.Process {
	t.Helper()
	var log bytes.Buffer
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the node's log:\n%s", &log)
		}
	})
	common := []string{"log.dirs=" + data, "listeners=PLAINTEXT://" + addr, "admin.listener=", "log.segment.bytes=1048576"}
	node := rig.LaunchNode(t, rig.Serve(program, append(common, settings...)...), &log)
	node.AwaitListener(addr)
	return node
}

func createKept(t *testing.T, addr string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = killTopic, killPartitions, 1
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(t.Context(), cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A place is where a record was said to be.
type place struct {
	partition int32
	offset    int64
}

type ackedRecords struct {
	mu sync.Mutex // guards at
	at map[place]string
}

// write produces records that say who wrote them and in what order, until ctx ends, and keeps those that were acknowledged.
func (a *ackedRecords) write(ctx context.Context, addr, writer string) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(killTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerLinger(0), kgo.MaxBufferedRecords(200))
	if err != nil {
		return
	}
	var told sync.WaitGroup // of each record what became of it: the client may tell after it is closed
	defer told.Wait()
	defer cl.Close()
	for n := 0; ctx.Err() == nil; n++ {
		value := fmt.Sprintf("%s/%06d", writer, n)
		told.Add(1)
		cl.Produce(ctx, &kgo.Record{Value: append([]byte(value+" "), seeds.NthPayload(n, 2048)...)}, func(r *kgo.Record, err error) {
			defer told.Done()
			if err != nil {
				return
			}
			a.mu.Lock()
			defer a.mu.Unlock()
			a.at[place{r.Partition, r.Offset}] = value
		})
	}
}

func (a *ackedRecords) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.at)
}

func (a *ackedRecords) check(t *testing.T, addr string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	offsets := map[int32]kgo.Offset{}
	for p := range int32(killPartitions) {
		offsets[p] = kgo.NewOffset().AtStart()
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{killTopic: offsets}))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	left, seen := map[place]bool{}, map[string]place{}
	for at := range a.at {
		left[at] = true
	}
	type line struct {
		writer    string
		partition int32
	}
	last := map[line]string{}
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%d of %d acknowledged records did not come back: %v", len(left), len(a.at), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			value := string(r.Value[:bytes.IndexByte(r.Value, ' ')])
			at := place{r.Partition, r.Offset}
			if want, ok := a.at[at]; ok && want != value {
				t.Errorf("partition %d offset %d holds %s, acknowledged was %s", r.Partition, r.Offset, value, want)
			}
			if first, twice := seen[value]; twice {
				t.Errorf("%s is at %v and at %v", value, first, at)
			}
			seen[value] = at
			writer, _, _ := bytes.Cut([]byte(value), []byte("/"))
			l := line{string(writer), r.Partition}
			if value <= last[l] {
				t.Errorf("partition %d: %s comes after %s", r.Partition, value, last[l])
			}
			last[l] = value
			delete(left, at)
		})
	}
}
