package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
)

var topics = []string{"a", "b", "c"}

// A workload is clients that run through the faults. Each records what it was told, and returns a
// check of that against the final logs.
type workload struct {
	*cluster
	ctx     context.Context
	logs    map[string][]stored // final
	running sync.WaitGroup
}

// startWorkload returns the function that stops the clients, and the one that then checks their histories.
// shrinking is compactedTopic, tieredTopic or "".
func (c *cluster) startWorkload(replicas func() []int32, shrinking string) (stop, check func()) {
	for _, topic := range topics {
		c.must(c.create(topic, replicas(), "segment.ms=4000"))
	}
	c.createCoordinators()
	ctx, cancel := context.WithCancel(c.t.Context())
	w := &workload{cluster: c, ctx: ctx, logs: map[string][]stored{}}
	clients := []func() func(){w.transact, w.commitOffsets, w.administer, w.watchElections, w.readInSession}
	if shrinking != compactedTopic {
		clients = append(clients, w.eraseClients(replicas(), shrinking == tieredTopic)...)
	}
	for _, topic := range topics {
		clients = append(clients, func() func() { return w.write(topic, -1) }, func() func() { return w.read(topic) })
	}
	if shrinking != "" {
		clients = append(clients, w.shrinkingClients(shrinking, replicas())...)
	}
	clients = append(clients, w.ledgerClients(shrinking, replicas())...)
	clients = append(clients, w.pipelineClient(replicas), w.shareOperatorClient())
	clients = append(clients, w.crewClients()...)
	if shrinking == tieredTopic {
		clients = append(clients, w.retentionClients(c.partition(shrinking).Replicas)...)
		clients = append(clients, w.storeOutages())
	}
	if c.random.IntN(2) == 0 { // the other seeds keep the feature levels of a new cluster
		c.openDeadLetterQueue(replicas(), replicas())
		clients = append(clients, w.giveUpJobs)
	}
	clients = append(clients, w.applicationClients(shrinking)...)
	clients = append(clients, w.administratorClient())
	checks := make([]func(), len(clients))
	for i, client := range clients {
		w.running.Go(func() { checks[i] = client() })
	}
	return func() {
			cancel()
			w.running.Wait()
		}, func() {
			for _, topic := range append([]string{coordinator.OffsetsTopic, coordinator.TransactionsTopic}, topics...) {
				w.logs[topic] = c.converged(topic)
			}
			for _, check := range checks {
				check()
			}
		}
}

func (w *workload) pause(ms time.Duration) bool { return timing.Sleep(w.ctx, ms*time.Millisecond) }

// newRandom returns a source for one client. Only the test's own goroutine may call it.
func (w *workload) newRandom() *rand.Rand { return rand.New(rand.NewPCG(w.random.Uint64(), 0)) }

func (w *workload) violation(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("SAFETY: "+format, args...)
}

// write is an idempotent producer. Like a real client, it stays with a leader until that fails it.
func (w *workload) write(topic string, acks int16) func() {
	var offsets []int64 // by sequence number
	p, err := w.initProducer(w.leader(topic), nil)
	for ; err != nil && w.pause(100); p, err = w.initProducer(w.leader(topic), nil) {
	}
	p.acks, p.misleading = acks, true
	for leader := w.leader(topic); w.pause(100); {
		if offset, err := w.produceChecked(leader, topic, p, fmt.Sprint(p.sequence)); err != nil {
			leader = w.leader(topic)
		} else {
			offsets = append(offsets, offset)
			p.sequence++
		}
	}
	return func() {
		own := slices.DeleteFunc(slices.Clone(w.logs[topic]), func(s stored) bool { return s.producer != p.id })
		for i, s := range own {
			if s.value != fmt.Sprint(i) || i < len(offsets) && s.offset != offsets[i] {
				w.violation("%s: record %d of the producer is %v; acknowledged offsets: %v", topic, i, s, offsets)
			}
		}
		if len(own) < len(offsets) || len(offsets) == 0 {
			w.violation("%s has %d of %d acknowledged records", topic, len(own), len(offsets))
		}
	}
}

// read is a consumer that asks each replica in turn, leader or not.
func (w *workload) read(topic string) func() {
	var seen []stored
	for turn, next := 0, int64(0); w.pause(200); turn++ {
		replicas := append(slices.Clone(w.partition(topic).Replicas), w.leader(topic))
		if r, err := w.fetch(replicas[turn%len(replicas)], topic, next, nil); err == nil {
			records, end, err := decode(r.RecordBatches)
			if err != nil {
				w.t.Errorf("SAFETY: %s: %v", topic, err)
			}
			seen, next = append(seen, records...), max(next, end)
		}
	}
	return func() {
		if log := w.logs[topic]; len(seen) > len(log) || !slices.Equal(seen, log[:len(seen)]) {
			w.violation("%s: a consumer read\n%v\nbut the log is\n%v", topic, seen, log)
		}
	}
}

// transact writes one record to each topic in a transaction, and aborts every fourth.
func (w *workload) transact() func() {
	var outcomes []string // "" if the client does not know
	var p producer
	for err := errors.New("not initialized"); w.pause(300); {
		if err != nil {
			p, err = w.initProducer(w.leader(coordinator.TransactionsTopic), new("txn"))
			continue
		}
		for i := 0; i < len(topics) && err == nil; i++ {
			_, err = w.produce(w.leader(topics[i]), topics[i], p, fmt.Sprint("txn", len(outcomes)))
		}
		outcome := "ABORT"
		if commit := len(outcomes)%4 != 3; err == nil {
			if err = w.endTransactionChecked(&p, commit, topics...); commit && err == nil {
				outcome = "COMMIT"
			} else if commit {
				outcome = ""
			}
		}
		outcomes = append(outcomes, outcome)
	}
	return func() {
		commits := map[string]int{}
		for _, topic := range topics {
			for _, value := range committedValues(w.logs[topic]) {
				commits[value]++
			}
		}
		for i, outcome := range outcomes {
			if n := commits[fmt.Sprint("txn", i)]; n != 0 && (n != len(topics) || outcome == "ABORT") || n == 0 && outcome == "COMMIT" {
				w.violation("transaction %d, whose client saw %q, is committed in %d of %d topics", i, outcome, n, len(topics))
			}
		}
	}
}

// committedValues are the values that a COMMIT marker follows.
func committedValues(log []stored) (values []string) {
	open := map[int64][]string{}
	for _, s := range log {
		switch s.value {
		case "COMMIT":
			values = append(values, open[s.producer]...)
			fallthrough
		case "ABORT":
			delete(open, s.producer)
		default:
			open[s.producer] = append(open[s.producer], s.value)
		}
	}
	return values
}

// commitOffsets commits each offset for a group of its own, so that a late request overwrites nothing.
func (w *workload) commitOffsets() func() {
	var acknowledged []int64
	for offset, broker := int64(0), int32(-1); w.pause(300); offset++ {
		if w.commit(broker, fmt.Sprint(offset), topics[0], offset) == nil {
			acknowledged = append(acknowledged, offset)
		} else {
			broker = w.leader(coordinator.OffsetsTopic)
		}
	}
	return func() {
		for _, want := range acknowledged {
			w.await("the coordinator answers", func() bool {
				got, err := w.committed(w.leader(coordinator.OffsetsTopic), fmt.Sprint(want), topics[0])
				if err == nil && got != want {
					w.violation("the acknowledged offset commit %d reads as %d", want, got)
				}
				return err == nil
			})
		}
	}
}

// administer keeps the metadata log growing.
func (w *workload) administer() func() {
	const key = "consumer.session.timeout.ms"
	var acknowledged []string
	for i := 0; w.pause(400); i++ {
		if w.configure(kmsg.ConfigResourceType(metadata.GroupResource), fmt.Sprint(i), key, "50000") == nil {
			acknowledged = append(acknowledged, fmt.Sprint(i))
		}
	}
	return func() {
		w.await("all nodes have the same metadata offset", w.healthy)
		files := map[string]bool{}
		for _, id := range w.ids() {
			img := w.node(id).Image()
			for _, name := range acknowledged {
				if _, ok := img.Config(metadata.GroupResource, name, key); !ok {
					w.violation("node %d lacks the acknowledged config of group %s", id, name)
				}
			}
			file, err := (&metadata.Snapshot{Records: img.Records()}).AppendTo(nil, 0)
			w.must(err)
			files[string(file)] = true
			w.checkSnapshot(img, file)
		}
		if len(files) != 1 || len(acknowledged) == 0 {
			w.violation("the nodes have %d different images after %d changes", len(files), len(acknowledged))
		}
	}
}

// checkSnapshot compares an image with what a node would load from its snapshot, field by field. Comparing two snapshots would
// not show what both lack.
func (w *workload) checkSnapshot(img *metadata.Image, file []byte) {
	loaded, err := metalog.ParseSnapshot(metalog.SnapshotID{End: img.Offset() + 1, Epoch: img.Epoch()}, file)
	w.must(err)
	if diff := gocmp.Diff(img, loaded.Image(), everyField, treesByContent, withoutHistory, cmpopts.EquateEmpty()); diff != "" {
		w.violation("a snapshot differs from the image that the log gives:\n%s", diff)
	}
}

var (
	everyField = gocmp.Exporter(func(reflect.Type) bool { return true })
	// withoutHistory ignores what depends on the way to an image, for which a snapshot has no record: the offset at which a topic
	// became tiered, and the order of the last ACL changes. The ACLs themselves are compared.
	withoutHistory = gocmp.FilterPath(func(p gocmp.Path) bool {
		field, isField := p.Last().(gocmp.StructField)
		return isField && (field.Name() == "tieredSince" || field.Name() == "aclChanges")
	}, gocmp.Ignore())
	// treesByContent leaves out the shape of a B-tree, which depends on the order of its changes.
	treesByContent = gocmp.FilterPath(
		func(p gocmp.Path) bool { _, isTree := p.Last().Type().MethodByName("KeyValues"); return isTree },
		gocmp.Transformer("content", func(tree any) map[any]any {
			keysAndValues := reflect.ValueOf(tree).MethodByName("KeyValues").Call(nil)
			content := map[any]any{} // slices take several times as long to compare
			for i := range keysAndValues[0].Len() {
				content[keysAndValues[0].Index(i).Interface()] = keysAndValues[1].Index(i).Interface()
			}
			return content
		}))
)

func (w *workload) watchElections() func() {
	leaders := map[quorum.Epoch][]int32{}
	for w.pause(50) {
		for _, h := range w.hosts {
			if n := h.node.Load(); n != nil {
				if s := n.Quorum(); s.Leader >= 0 && !slices.Contains(leaders[s.Epoch], s.Leader) {
					leaders[s.Epoch] = append(leaders[s.Epoch], s.Leader)
				}
			}
		}
	}
	return func() {
		for epoch, ids := range leaders {
			if len(ids) > 1 {
				w.violation("epoch %d of the quorum had the leaders %v", epoch, ids)
			}
		}
	}
}
