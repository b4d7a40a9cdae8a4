package churn

import (
	"fmt"
	"net/http"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/golden"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

const (
	partitions = 24
	leakBytes  = 384 // a long name with its map entry, or a few bytes for each replica
)

type workload struct {
	t        *testing.T
	cluster  *quiretest.Cluster
	admin    *kadm.Client
	producer *kgo.Client
}

func (w workload) connection(name string) {
	cl := must.Get(kgo.NewClient(w.cluster.ClientOptions("", kgo.ClientID(name), kgo.ConsumeTopics("t"))...))
	defer cl.Close()
	must.Succeed(w.t, cl.PollRecords(w.t.Context(), 1).Err())
}

func (w workload) commit(group, topic string) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 0, -1)
	must.Succeed(w.t, w.admin.CommitAllOffsets(w.t.Context(), group, offsets))
}

func (w workload) group(name string) {
	cl := must.Get(kgo.NewClient(w.cluster.ClientOptions("", kgo.ConsumerGroup(name), kgo.ConsumeTopics("t"))...))
	must.Succeed(w.t, cl.PollRecords(w.t.Context(), 1).Err())
	must.Succeed(w.t, cl.CommitUncommittedOffsets(w.t.Context()))
	cl.Close()
	must.Get(w.admin.DeleteGroup(w.t.Context(), name))
}

func (w workload) topic(name string) {
	name = name[:200]
	must.Get(w.admin.CreateTopic(w.t.Context(), 1, 3, nil, name))
	w.commit("stays", name)
	must.Get(w.admin.DeleteTopic(w.t.Context(), name))
}

func (w workload) transaction(string) {
	var records []*kgo.Record
	for partition := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "wide", Partition: partition})
	}
	must.Succeed(w.t, w.producer.BeginTransaction())
	must.Succeed(w.t, w.producer.ProduceSync(w.t.Context(), records...).FirstErr())
	must.Succeed(w.t, w.producer.EndTransaction(w.t.Context(), kgo.TryCommit))
}

func (w workload) acl(name string) {
	rule := kadm.NewACLs().Topics(name).ResourcePatternType(kadm.ACLPatternLiteral)
	rule.Allow("User:" + name).AllowHosts("*").Operations(kadm.OpRead)
	must.Succeed(w.t, must.Get(w.admin.CreateACLs(w.t.Context(), rule))[0].Err)
	must.Succeed(w.t, must.Get(w.admin.DeleteACLs(w.t.Context(), rule))[0].Deleted[0].Err)
}

func (w workload) subject(name string) {
	for i, step := range [][2]string{{"POST", "/versions"}, {"DELETE", ""}, {"DELETE", "?permanent=true"}} {
		address := w.cluster.SchemaRegistryURLs()[i] + "/subjects/" + name + step[1]
		body := strings.NewReader(`{"schema":"{\"type\":\"fixed\",\"size\":1,\"name\":\"` + name + `\"}"}`)
		req := must.Get(http.NewRequestWithContext(w.t.Context(), step[0], address, body))
		resp := must.Get(w.cluster.SchemaRegistryHTTPClient("").Do(req))
		must.Succeed(w.t, resp.Body.Close())
		if resp.StatusCode != http.StatusOK {
			w.t.Fatal(step, resp.Status)
		}
	}
}

// ignored matches the functions whose allocations may rise during a short test.
var ignored = regexp.MustCompile(strings.Join([]string{
	// The test, and the buffer in which it keeps the nodes' logs.
	`testing/churn\.|^testing\.`,
	// The disk, which is in memory, and the names of its files.
	`base/vfs\.|^path\.Join|Dir\)\.Path`,
	// The buffers of the requests in flight.
	`api\.\(\*fetchState|base/memnet\.|memory\.GetBuffer|peer\.\(\*Conn\)\.exchange`,
	// Histories of a fixed length.
	`GroupEvents|Env\)\.Emit|EventRing|dirSet\)\.event|stray\.\(\*Deletions`,
	// The table of clients, which has a capacity and remembers each for ten minutes.
	`wire/clients\.`,
	// The names that the histories and the last changes of ACLs refer to.
	`internal/kmeta\.`,
}, "|"))

// liveHeap returns the live bytes of the nodes, by the function that allocated them.
func liveHeap() map[string]int64 {
	for range 3 { // pools last for two collections, and the profile lags by one
		runtime.GC()
	}
	count, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, 2*count)
	count, _ = runtime.MemProfile(records, false)
	live := map[string]int64{}
	for _, r := range records[:count] {
		frames := runtime.CallersFrames(r.Stack())
		for frame, more := frames.Next(); more && !ignored.MatchString(frame.Function); frame, more = frames.Next() {
			if strings.Contains(frame.Function, "quire/internal/") {
				live[frame.Function] += r.InUseBytes()
				break
			}
		}
	}
	return live
}

func TestChurnLeavesNothingBehind(t *testing.T) {
	golden.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		c := quiretest.StartCluster(t, 3, quiretest.OnNetwork(quiretest.NewNetwork()), quiretest.WithACLs(),
			quiretest.With("allow.everyone.if.no.acl.found", "true"), quiretest.With("log.segment.delete.delay.ms", "1"),
			quiretest.WithTopic("t", 1), quiretest.WithTopic("wide", partitions))
		cl := must.Get(kgo.NewClient(c.ClientOptions("")...))
		defer cl.Close()
		must.Succeed(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		transactional := c.ClientOptions("", kgo.TransactionalID("x"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		producer := must.Get(kgo.NewClient(transactional...))
		defer producer.Close()
		w := workload{t, c, kadm.NewClient(cl), producer}

		defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
		runtime.MemProfileRate = 1
		var heaps []map[string]int64
		var goroutines []int
		// Each round doubles the total, so that a slice that leaks must grow in each.
		const repeats = 8
		for round, count := range []int{repeats, repeats, 2 * repeats} {
			for i := range count {
				for _, churn := range []func(string){w.connection, w.group, w.topic, w.transaction, w.acl, w.subject} {
					churn(fmt.Sprintf("n%d_%d_%0200d", round, i, 0))
				}
			}
			time.Sleep(16 * time.Second) // on the simulated clock: idle HTTP connections close, and deleted logs are removed
			synctest.Wait()
			heaps, goroutines = append(heaps, liveHeap()), append(goroutines, runtime.NumGoroutine())
		}

		// A leak grows by some bytes for each repetition, and so by more in the longer round. A cache that warms up does not.
		leaks := func(first, second int64) bool { return first >= repeats*leakBytes && second >= first*3/2 }
		for function, last := range heaps[2] {
			if leaks(heaps[1][function]-heaps[0][function], last-heaps[1][function]) {
				t.Errorf("%s holds %d, then %d, then %d bytes", function, heaps[0][function], heaps[1][function], last)
			}
		}
		if goroutines[1] > goroutines[0] && goroutines[2]-goroutines[1] >= repeats {
			t.Errorf("the goroutines rise: %v", goroutines)
		}
	})
}
