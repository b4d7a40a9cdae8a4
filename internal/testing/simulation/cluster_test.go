package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	_ "github.com/quire-log/quire/internal/testing/onethread"
	"github.com/quire-log/quire/internal/wire/peer"
)

const clusterID = "c2ltdWxhdGlvbi0wMDAwMQ"

// A cluster is nodes on a simulated network. Only the test's own goroutine starts and stops them.
type cluster struct {
	leaving int32 // a broker that is being decommissioned, so that its start may be refused
	t       *testing.T
	random  *rand.Rand
	net     *network
	hosts   map[int32]*host
	voters  int32 // nodes 1 to voters are in controller.quorum.voters
	log     *slog.Logger
	dialer  *peer.Dialer // of clients
	remote  *vfs.Mem     // the remote store of all brokers
	outage  atomic.Pointer[storeOutage]
	uploads atomic.Int32 // the segments that are on their way into a fakeS3

	holdNextUpload atomic.Bool // of erasedTopic: a fakeS3 does not answer it, and resets this

	patience      time.Duration // of clients; 0: requestTimeout
	topicDefaults []string      // KEY=VALUE for each topic that a client creates
}

type host struct {
	fs              *vfs.Mem
	properties      map[string]string
	node            atomic.Pointer[node.Node] // nil unless it serves
	clients         atomic.Pointer[peer.Pool] // connections to its current process
	started         chan error                // nil unless its process runs
	cancel          context.CancelFunc
	powerOn         func()
	latency         atomic.Int64 // of an fsync
	writeTime       atomic.Int64
	volume          volume
	marks           markHistory
	delayed         atomic.Int64 // counts the calls that waited for latency
	noPreallocation bool         // its file system cannot preallocate
	starts          int          // of its process
	clockOffset     atomic.Int64 // how far its wall clock is ahead
}

// frozenAfter is the real time after which a simulation counts as frozen. One takes about a second.
const frozenAfter = 10 * time.Minute

// simulate runs a scenario. Together the scenarios take too long for -short, which runs only one seed of each random test.
// A plain make test runs that seed and the numbered scenarios.
func simulate(t *testing.T, seed uint64, test func(*cluster)) {
	golden.SkipIfShort(t)
	if !strings.HasPrefix(t.Name(), "TestScenario") {
		golden.LeaveToCI(t)
	}
	runInBubble(t, seed, test)
}

// runInBubble runs test with an empty cluster. It returns the nodes' log, which it shows if the test fails.
func runInBubble(t *testing.T, seed uint64, test func(*cluster)) string {
	// Two collections empty every sync.Pool, whose channels must not pass from one bubble to the next.
	runtime.GC()
	runtime.GC()
	watchdog := time.AfterFunc(frozenAfter, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("LIVENESS: %s does not end. A goroutine that is not marked (durable) below spins or stops the simulated clock", t.Name()))
	})
	defer watchdog.Stop()
	cryptotest.SetGlobalRandom(t, seed) // ids, and raft's election timeouts
	useFakeCredentials(t)
	skipped := false
	var log bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { // registered first, so that it runs after the guards are judged
			if t.Failed() {
				t.Log(log.String())
			}
		})
		c := &cluster{t: t, random: rand.New(rand.NewPCG(seed, 0)), net: newNetwork(seed), hosts: map[int32]*host{}, voters: 3, remote: vfs.NewMem(), log: slog.New(slog.NewTextHandler(&log, nil))}
		guardtest.JudgeTiming(t) // with -clock-steps, guardtest takes this clock for the real one
		c.net.onFault = func() { guardtest.Expect(t, guardtest.Unresponsive...) }
		c.dialer = &peer.Dialer{Dial: c.net.dialer(clientHost)}
		defer func() {
			guardtest.Stop(t)
			c.abort(c.ids()...)
			skipped = t.Skipped()
		}()
		test(c)
	})
	if skipped {
		t.SkipNow() // synctest reports a skip inside its bubble as a pass
	}
	return log.String()
}

// A controller elects the preferred replicas on timers of its own: at the interval of imbalanceCheckKey, and within seconds of a restart
// of all brokers or the end of a verdict. Such an election can fail any single write, and outdate any leader that a test has looked up.
// So add turns these elections off, unless a test sets the interval. That test must retry its requests, or wait for the election.
const (
	imbalanceCheckKey      = "leader.imbalance.check.interval.seconds"
	withPreferredElections = imbalanceCheckKey + "=300" // the default
)

// add formats a node: a combined one if its id is among the voters, else a broker. Settings are KEY=VALUE, or KEY for its default.
func (c *cluster) add(id int32, settings ...string) {
	var voters []string
	for v := int32(1); v <= c.voters; v++ {
		voters = append(voters, fmt.Sprintf("%d@%s", v, address(v, controllerPort)))
	}
	p := map[string]string{
		"node.id": fmt.Sprint(id), "log.dirs": "data", "admin.listener": "", "controller.quorum.voters": strings.Join(voters, ","),
		"process.roles": "broker", "min.insync.replicas": "2", "replica.lag.time.max.ms": "3000", "disk.reserve.bytes": "0", "log.index.size.max.bytes": "4096",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "log.cleaner.dedupe.buffer.size": "2097152",
		"log.flush.interval.messages": "9223372036854775807", // a scenario that needs fsync turns it on
	}
	if id <= c.voters {
		p["process.roles"] = "broker,controller"
	}
	for _, s := range settings {
		if key, value, set := strings.Cut(s, "="); set {
			p[key] = value
		} else {
			delete(p, key)
		}
	}
	if _, set := p[imbalanceCheckKey]; !set {
		p["auto.leader.rebalance.enable"] = "false"
	}
	p["listeners"] = strings.NewReplacer("broker", "PLAINTEXT://"+address(id, brokerPort), "controller", "CONTROLLER://"+address(id, controllerPort)).Replace(p["process.roles"])
	c.hosts[id] = &host{properties: p}
	c.wipe(id)
}

// launch adds and starts nodes 1 to n.
func (c *cluster) launch(n int32, settings ...string) {
	for id := int32(1); id <= n; id++ {
		c.add(id, settings...)
	}
	c.start(c.ids()...)
}

func (c *cluster) ids() []int32 { return slices.Sorted(maps.Keys(c.hosts)) }

func (c *cluster) node(id int32) *node.Node { return c.hosts[id].node.Load() }

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// wipe gives a stopped node a new, formatted disk.
func (c *cluster) wipe(id int32) {
	h := c.hosts[id]
	if h.fs != nil {
		guardtest.Expect(c.t, guardtest.LostWrites...)
	}
	h.fs = vfs.NewMem()
	nodeID, err := strconv.Atoi(h.properties["node.id"])
	c.must(err)
	for dir := range strings.SplitSeq(h.properties["log.dirs"], ",") {
		c.must(node.Format(h.fs, dir, clusterID, int32(nodeID)))
	}
}

// boot starts the processes of nodes that do not run, and does not wait.
func (c *cluster) boot(ids ...int32) {
	for _, id := range ids {
		h := c.hosts[id]
		if h.started != nil {
			continue
		}
		afterPowerCut := h.powerOn != nil
		if afterPowerCut {
			h.powerOn()
			h.powerOn = nil
		}
		c.log.Info("SIMULATION: start", "node", id)
		ctx, cancel := context.WithCancel(context.Background())
		h.clients.Store(peer.NewPool(c.dialer))
		h.started, h.cancel = make(chan error, 1), cancel
		h.starts++
		o := node.Options{
			Properties: h.properties, FS: slowDisk{h.fs, &h.latency, &h.delayed, &h.writeTime, &h.volume, &h.marks, h.noPreallocation},
			Log:    c.log.With("node", id),
			Listen: c.net.listen, Dial: c.net.dialer(id),
		}
		o.Hooks.OpenRemoteStore = c.openRemoteStore
		go func(started chan error) {
			c.useClockOf(h)
			n, err := node.Start(guardtest.Watch(ctx, c.t), o)
			// A controller cannot tell a hole that the power cut left from corruption. The operator does what its error says.
			if afterPowerCut && id <= c.voters && err != nil && strings.Contains(err.Error(), "a valid batch follows") {
				c.log.Info("SIMULATION: move the metadata log away", "node", id, "error", err)
				if err = o.FS.RemoveAll("data/" + storage.MetadataPartition.String()); err == nil {
					n, err = node.Start(guardtest.Watch(ctx, c.t), o)
				}
			}
			h.node.Store(n)
			started <- err
			close(started)
		}(h.started)
	}
}

func (c *cluster) start(ids ...int32) {
	c.t.Helper()
	c.boot(ids...)
	for _, id := range ids {
		if err := <-c.hosts[id].started; err != nil {
			c.t.Fatalf("LIVENESS: node %d does not start: %v", id, err)
		}
	}
}

// refused expects the start of a node to fail with an error that has all the words.
func (c *cluster) refused(id int32, words ...string) {
	c.t.Helper()
	c.boot(id)
	err := <-c.hosts[id].started
	for _, w := range words {
		if err == nil || !strings.Contains(err.Error(), w) {
			c.t.Fatalf("the start of node %d: %v; want an error with %q", id, err, w)
		}
	}
	c.abort(id)
}

// end takes the running node from a host, after interrupting its start.
func (c *cluster) end(id int32, how string) *node.Node {
	h := c.hosts[id]
	if h.started == nil {
		return nil
	}
	c.log.Info("SIMULATION: "+how, "node", id)
	h.latency.Store(0)
	h.cancel()
	if err := <-h.started; err != nil && !errors.Is(err, context.Canceled) && h.powerOn == nil && id != c.leaving {
		c.t.Errorf("the start of node %d: %v", id, err)
	}
	h.started = nil
	return h.node.Swap(nil)
}

func (c *cluster) stop(ids ...int32) {
	c.t.Helper()
	for _, id := range ids {
		if n := c.end(id, "stop"); n != nil {
			if !c.hasMajority(n.Quorum().Voters.IDs()) {
				guardtest.Expect(c.t, guardtest.Unresponsive...)
			}
			c.must(n.Close(context.Background()))
		}
	}
}

// hasMajority reports whether most of the voters serve.
func (c *cluster) hasMajority(voters []int32) bool {
	serving := 0
	for _, id := range voters {
		if c.hosts[id] != nil && c.node(id) != nil {
			serving++
		}
	}
	return 2*serving > len(voters)
}

func (c *cluster) kill(ids ...int32) {
	guardtest.Expect(c.t, guardtest.Kill...)
	c.abort(ids...)
}

func (c *cluster) abort(ids ...int32) {
	for _, id := range ids {
		if n := c.end(id, "kill"); n != nil {
			n.Abort()
		}
	}
}

// cutPower makes hosts fall silent at the same moment, and lose writes that were not synced.
func (c *cluster) cutPower(ids ...int32) {
	guardtest.Expect(c.t, guardtest.LostWrites...)
	// A simulated node outlives its disk for a moment.
	guardtest.Expect(c.t, guard.DirOffline, guard.LogOffline, guard.Uncleanable, guard.SelfStop)
	for _, id := range ids {
		h := c.hosts[id]
		if h.powerOn == nil {
			thaw := c.net.freeze(id)
			h.powerOn = func() {
				c.net.reset(id)
				thaw()
			}
		}
		c.log.Info("SIMULATION: power cut", "node", id)
		h.fs = h.fs.AfterCrash(c.random.Uint64())
	}
	c.kill(ids...)
}

// await polls the simulated clock until done, and returns how long that took.
func (c *cluster) await(what string, done func() bool) time.Duration {
	c.t.Helper()
	return c.awaitWithin(livenessLimit, what, done)
}

const livenessLimit = 90 * time.Second

func (c *cluster) awaitWithin(limit time.Duration, what string, done func() bool) time.Duration {
	c.t.Helper()
	began := time.Now()
	for !done() {
		if time.Since(began) > limit {
			for t := range c.image().Topics() {
				for n, p := range t.Partitions {
					c.t.Logf("%s-%d: %+v", t.Name, n, *p)
				}
			}
			c.t.Fatalf("LIVENESS: timed out waiting until %s", what)
		}
		time.Sleep(10*time.Millisecond + time.Since(began)/50)
	}
	return time.Since(began)
}

// image is the newest that any node shows.
func (c *cluster) image() *metadata.Image {
	newest := metadata.Empty()
	for _, h := range c.hosts {
		if n := h.node.Load(); n != nil && n.Image().Offset() > newest.Offset() {
			newest = n.Image()
		}
	}
	return newest
}

// controller is the active controller of the highest epoch, or -1.
func (c *cluster) controller() int32 {
	newest := quorum.Status{Leader: -1}
	for _, h := range c.hosts {
		if n := h.node.Load(); n != nil && n.Quorum().Active && n.Quorum().Epoch > newest.Epoch {
			newest = n.Quorum()
		}
	}
	return newest.Leader
}

// healthy reports whether all nodes serve the same image, in which all replicas are in sync.
func (c *cluster) healthy() bool {
	img := c.image()
	for id, h := range c.hosts {
		if n := h.node.Load(); n == nil || n.Image().Offset() != img.Offset() || h.properties["process.roles"] != "controller" && !img.Broker(id).Active() {
			return false
		}
	}
	for t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.ISR) != len(p.Replicas) }) {
			return false
		}
	}
	return c.controller() > 0
}

// heal starts all nodes and waits until they are healthy.
func (c *cluster) heal() {
	c.t.Helper()
	c.start(c.ids()...)
	c.await("the cluster is healthy", c.healthy)
	for _, id := range c.ids() { // a broker may just have disconnected its clients, and a pool trusts a recent connection
		c.hosts[id].clients.Store(peer.NewPool(c.dialer))
	}
}

// A stored record is one record or transaction marker of a log.
type stored struct {
	offset   int64
	epoch    record.Epoch
	producer int64
	key      string
	value    string // of a marker: COMMIT or ABORT

	producerEpoch         int16
	sequence              int32
	transactional, marker bool
}

func decode(data []byte) (records []stored, next int64, err error) {
	for len(data) > 0 {
		b, err := record.FirstBatch(data)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		var r record.Reader
		if err != nil || !b.ChecksumValid() || r.Reset(b, 1<<20) != nil {
			return nil, 0, fmt.Errorf("a corrupt batch follows offset %d", next)
		}
		for r.Next() {
			s := stored{int64(r.Record().Offset), b.LeaderEpoch(), b.ProducerID(), string(r.Record().Key), string(r.Record().Value),
				b.ProducerEpoch(), b.LastSequence(), b.IsTransactional(), b.IsControl()}
			if b.IsControl() {
				s.key, s.value = "", []string{"ABORT", "COMMIT"}[s.key[3]]
			}
			records = append(records, s)
		}
		data, next = data[len(b):], int64(b.LastOffset())+1
	}
	return records, next, nil
}

func (c *cluster) replica(id int32, topic string) *replica.Partition {
	return c.node(id).Replicas().Partition(topic, 0)
}

// logOf reads the whole local log of a replica.
func (c *cluster) logOf(id int32, topic string) []stored {
	c.t.Helper()
	log := c.replica(id, topic).Log()
	all, err := readLog(log, log.LocalStartOffset())
	c.must(err)
	return all
}

// readLog reads from an offset to the end of the log.
func readLog(log *storage.Log, offset storage.Offset) (all []stored, _ error) {
	for offset < log.EndOffset() {
		data, err := log.Read(offset, storage.ReadOptions{MaxBytes: 1 << 20, Limit: log.EndOffset(), MinOneBatch: true})
		if err != nil {
			return nil, err
		}
		var buf bytes.Buffer
		for _, r := range data.Regions {
			err = errors.Join(err, errorOf(r.WriteTo(&buf)))
		}
		data.Release()
		records, next, corrupt := decode(buf.Bytes())
		if err = errors.Join(err, corrupt); err != nil {
			return nil, err
		}
		all, offset = append(all, records...), max(storage.Offset(next), offset+1)
	}
	return all, nil
}

// converged waits until all replicas of a topic have committed their whole logs, checks that these are equal, and returns one.
func (c *cluster) converged(topic string) []stored {
	c.t.Helper()
	if c.image().Topic(topic) == nil {
		c.t.Fatalf("SAFETY: topic %s is lost", topic)
	}
	var replicas []int32
	c.await("the replicas of "+topic+" have converged", func() bool {
		replicas = c.partition(topic).Replicas
		return c.healthy() && !slices.ContainsFunc(replicas, func(id int32) bool {
			p := c.replica(id, topic)
			return p.LastStableOffset() != p.Log().EndOffset() || p.HighWatermark() != c.replica(replicas[0], topic).HighWatermark()
		})
	})
	first := c.logOf(replicas[0], topic)
	for _, id := range replicas[1:] {
		other := c.logOf(id, topic)
		if !slices.Equal(c.withoutCompacted(first, id, topic, other), c.withoutCompacted(other, replicas[0], topic, first)) {
			c.t.Fatalf("SAFETY: the replicas of %s differ:\n%d: %v\n%d: %v", topic, replicas[0], first, id, other)
		}
	}
	return first
}

// withoutCompacted leaves out of records what the cleaner may have removed from a broker's replica, which has kept.
// A coordinator's log has a closed segment only after a repair, so its replicas are compacted one at a time.
func (c *cluster) withoutCompacted(records []stored, id int32, topic string, kept []stored) []stored {
	if topic != coordinator.OffsetsTopic && topic != coordinator.TransactionsTopic {
		return records
	}
	segments := c.replica(id, topic).Log().LogSegments()
	active := int64(segments[len(segments)-1].BaseOffset())
	return slices.DeleteFunc(slices.Clone(records), func(r stored) bool {
		return r.offset < active && !slices.ContainsFunc(kept, func(k stored) bool { return k.offset == r.offset })
	})
}
