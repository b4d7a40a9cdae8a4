package ordinary

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

func conditions() []part {
	return []part{
		{name: "full-cards", needs: []feature{rateLimits}, prepare: (*run).prepareBacklog, begin: (*run).fillCards},
		memoryLimit("memory-256m", 256<<20, nil),
		{name: "slow-disk", needs: []feature{fsyncDelays}, fits: without("slow-disks"), begin: (*run).slowOneDisk},
		{name: "foreign-file", fits: fitsFullDisk, configure: (*run).useSmallDisks, act: (*run).fillWithForeignFile},
		{name: "distant-zone", needs: []feature{delays}, fits: without("new-addresses"), begin: (*run).moveToDistantZone},
		{name: "cpu-limit", needs: []feature{cpuCgroups}, configure: (*run).limitCPU},
		{name: "many-fetchers", fits: isReplicated, configure: (*run).useManyFetchers, prepare: (*run).spreadOverFetchers},
		{name: "slow-link", needs: []feature{rateLimits, kcat}, prepare: (*run).prepareBacklog, begin: (*run).slowRemoteLink},
		{name: "logs-fill-disks", fits: fitsFullDisk, configure: (*run).useSmallDisks, act: (*run).fillWithLogs},
		{name: "slow-disks", needs: []feature{fsyncDelays}, fits: isSmall, begin: (*run).slowAllDisks},
		memoryLimit("memory-1g", 1<<30, without("memory-256m")),
		{name: "new-addresses", fits: isCluster, act: (*run).swapAddresses},
		{name: "many-topics", fits: fitsManyTopics, prepare: (*run).createManyTopics},
	}
}

func isCluster(s situation) bool    { return s.nodes > 1 }
func isReplicated(s situation) bool { return s.replicas > 1 }
func isSmall(s situation) bool      { return s.nodes <= 6 }

func without(names ...string) func(situation) bool {
	return func(s situation) bool { return !s.has(names...) }
}

// fillCards limits the cards of all nodes, so that another leader is no better off. Consumers that replay one partition
// fill its leader's card for about half a minute. If they went on, a follower's share would never let it catch up.
func (r *run) fillCards() {
	const megabits = 50
	queue := pick(r.random, 30*time.Millisecond, 300*time.Millisecond)
	for _, n := range r.cluster {
		n.host.LimitRate(megabits, queue)
	}
	r.atEnd(func() {
		var waits int
		for _, n := range r.cluster {
			waits = max(waits, n.host.EndRateLimit())
		}
		r.Confirm(waits > 1000, fmt.Sprint("packets waited for the busiest card only ", waits, " times"))
	})
	// The backlog was written at several times the cards' rate. While the judge of fitness still compares with that time,
	// it sees a node whose card has become slow, which is a fault.
	r.hold(3 * time.Second)
	r.startReplays("full-cards", 1, time.Hour)
	r.startLoad("busy-producer", 1, time.Second, func(ctx context.Context) error { return r.produceBulk(ctx, backlog, 1, 1<<20) })
}

// slowRemoteLink has one client read through the link. The loads that use kcat share it.
func (r *run) slowRemoteLink() {
	r.remote.LimitRate(4, 300*time.Millisecond)
	r.atEnd(func() { r.Confirm(r.remote.EndRateLimit() > 0, "no packet waited for the slow link") })
	r.createTopic("uploads", 1)
	record := r.recordFile(must.Get(incompressible(900 << 10)))
	r.startLoad("slow-link", 1, time.Second, func(ctx context.Context) error {
		if err := finish(r.kcat(ctx, "-P", "-t", "uploads", record)); err != nil {
			return err
		}
		return finish(r.kcat(ctx, "-C", "-t", backlog, "-p", "0", "-o", "beginning", "-c", "10", "-f", ""))
	})
}

// moveToDistantZone puts every third node 80 ms from the others and from the clients.
func (r *run) moveToDistantZone() {
	const roundTrip = 80 * time.Millisecond
	for i := r.random.IntN(min(r.nodes, 3)); i < r.nodes; i += 3 {
		host := r.cluster[i].host
		host.Delay(roundTrip)
		r.await("a distant node is reached", func(ctx context.Context) error {
			began := time.Now()
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", host.IP+":9092")
			if err != nil {
				return err
			}
			r.Confirm(time.Since(began) >= roundTrip, "a connection took less than a round trip")
			return conn.Close()
		})
	}
}

func memoryLimit(name string, bytes int64, fits func(situation) bool) part {
	return part{
		name: name, needs: []feature{memoryCgroups}, fits: fits,
		configure: func(r *run) { r.memoryBytes = bytes },
		begin: func(r *run) {
			for _, n := range r.cluster {
				used := n.cgroup.UsedBytes()
				r.Confirm(used > 4<<20 && used <= bytes, fmt.Sprintf("the cgroup of %s has %d bytes", n.name(), used))
			}
		},
	}
}

func (r *run) limitCPU() {
	r.millicores = 250
	r.atEnd(func() {
		r.Confirm(slices.ContainsFunc(r.cluster, func(n *node) bool { return n.cgroup.Throttled() }), "the CPU limit delayed no node")
	})
}

// busyDiskFsync is what an fsync takes on a hard disk with a queue.
const busyDiskFsync = 50 * time.Millisecond

func (r *run) slowAllDisks() { r.slowDisks(busyDiskFsync, r.cluster...) }

// slowOneDisk is much slower if nobody needs to wait for that disk: topics have no fsync, the other voters are a majority,
// and the node neither restarts nor gets new logs.
func (r *run) slowOneDisk() {
	changesLogs := slices.ContainsFunc(r.parts(), func(p part) bool { return p.act != nil && p.name != "backup" })
	if r.fsync || r.nodes == 1 || changesLogs {
		r.slowDisks(busyDiskFsync, pick(r.random, r.cluster...))
		return
	}
	r.slowDisks(700*time.Millisecond, r.cluster[int(r.activeController().id)%r.nodes])
}

func (r *run) slowDisks(delay time.Duration, nodes ...*node) {
	for _, n := range nodes {
		r.logf("an fsync of %s takes %v", n.name(), delay)
		var delays []rig.DiskDelay
		n.afterLaunch = func() { delays = append(delays, r.DelayFsync(n.process.Pid, delay)) }
		n.afterLaunch()
		r.atEnd(func() {
			r.Confirm(slices.ContainsFunc(delays, rig.DiskDelay.Caught), "no fsync was delayed on "+n.name())
			for _, delayed := range delays {
				delayed.End()
			}
		})
	}
}

// swapAddresses replaces the last three pods. Each gets the address of another, and their names follow 30 s later.
func (r *run) swapAddresses() {
	pods := r.cluster[r.nodes-3:]
	excused := excuse{guards: ofMissingQuorum, stops: true}
	if r.has("transactions") { // the marker of a partition that has all its replicas on these pods waits for their names
		excused.unreachable = pods
	}
	r.explain(excused, func() {
		r.outage(func() {
			r.stop(syscall.SIGTERM, pods...)
			pods[0].host, pods[1].host, pods[2].host = pods[1].host, pods[2].host, pods[0].host
			if pick(r.random, true, false) { // the third keeps its address
				pods[1].host, pods[2].host = pods[2].host, pods[1].host
			}
			for _, n := range pods {
				r.launch(n)
			}
			r.hold(30 * time.Second)
			stale, err := net.DefaultResolver.LookupHost(r.Context(), pods[0].name())
			r.Must(err)
			r.Confirm(stale[0] != pods[0].host.IP, "the name was not stale")
			for _, n := range pods {
				r.network.Name(n.name(), n.host)
			}
			r.hold(5 * time.Second) // Go caches the hosts file for so long
		})
		r.awaitAllFit()
		r.awaitInSync()
	})
}

const fetchers = 8

func (r *run) useManyFetchers() {
	r.settings = append(r.settings, fmt.Sprint("num.replica.fetchers=", fetchers))
}

// spreadOverFetchers creates enough partitions for a follower to use several fetchers for each leader. It adds them in steps,
// because twenty nodes that share two cores delay their pings by over a second if they all start their fetchers at once.
func (r *run) spreadOverFetchers() {
	const topic = "wide"
	step := 2 * r.nodes
	r.createTopic(topic, step)
	partitions := step
	for range fetchers - 1 {
		partitions += step
		r.growTopic(topic, partitions)
	}
	r.write(topic, partitions, partitions*bulkRecordBytes)
	r.administer("a setting is described", func(ctx context.Context, admin *kadm.Client) error {
		described, err := admin.DescribeBrokerConfigs(ctx, 1)
		if err != nil {
			return err
		}
		isSet := func(c kadm.Config) bool {
			return c.Key == "num.replica.fetchers" && c.MaybeValue() == fmt.Sprint(fetchers)
		}
		return unless(slices.ContainsFunc(described[0].Configs, isSet), "the broker has another number of fetchers")
	})
}

// fitsManyTopics leaves out what takes many minutes with so many logs.
func fitsManyTopics(s situation) bool {
	return isSmall(s) && !s.has("slow-disk", "slow-disks", "cpu-limit", "upgrade")
}

func (r *run) createManyTopics() {
	var names []string
	for i := range 7000 {
		names = append(names, fmt.Sprint("tenant-", i))
	}
	for some := range slices.Chunk(names, 250) {
		r.administer("a topic is created", func(ctx context.Context, admin *kadm.Client) error {
			created, err := admin.CreateTopics(ctx, 1, int16(r.replicas), nil, some...)
			for _, topic := range created {
				err = cmp.Or(err, ignore(topic.Err, kerr.TopicAlreadyExists))
			}
			return err
		})
	}
	r.awaitInSync()
}
