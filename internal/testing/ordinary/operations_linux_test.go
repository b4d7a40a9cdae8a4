package ordinary

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/rig"
)

func operations() []part {
	return []part{
		// It comes first, so that the others meet the binary under test.
		{name: "upgrade", fits: isSmall, configure: (*run).installPrevious, act: (*run).upgrade},
		{name: "compaction", act: (*run).compact},
		{name: "backup", prepare: (*run).prepareBacklog, act: (*run).backUp},
		{name: "settings", prepare: (*run).prepareBacklog, act: (*run).toggleSettings},
		{name: "kill-one", act: (*run).killOne},
		{name: "tiering", configure: (*run).addRemoteStore, act: (*run).toggleTiering},
		{name: "catch-up", fits: isReplicated, act: (*run).catchUp},
		{name: "kill-all", needs: []feature{librdkafka}, prepare: (*run).addLibrdkafka, act: (*run).killAll},
		{name: "rolling-restart", act: (*run).restartEach},
		{name: "throttled-reassignment", fits: isCluster, prepare: (*run).prepareBacklog, act: (*run).reassignWithThrottle},
		{name: "mirror", act: (*run).mirror},
		{name: "retention", act: (*run).expire},
		{name: "reassignment", fits: isCluster, prepare: (*run).prepareBacklog, act: (*run).reassign},
		{name: "delete-records", act: (*run).deleteRecords},
	}
}

// reassign gives each partition of the backlog, the uneven topic and the flows a new replica.
// If all nodes have one, a replica leaves and returns.
func (r *run) reassign() {
	topics := append(r.flowTopics(), backlog, uneven)
	if r.replicas == r.nodes {
		r.changeReplicas(topics, func(replicas []int32) []int32 { return replicas[1:] })
	}
	r.changeReplicas(topics, func(replicas []int32) []int32 {
		added := replicas[0]
		for slices.Contains(replicas, added) {
			added = added%int32(r.nodes) + 1
		}
		return append(slices.Clone(replicas[len(replicas)-r.replicas+1:]), added)
	})
}

func (r *run) changeReplicas(topics []string, change func([]int32) []int32) {
	r.excusedFromNow = slices.Concat(r.excusedFromNow, ofRemovedReplica)
	var plan kadm.AlterPartitionAssignmentsReq
	r.administer("topics are described", func(ctx context.Context, admin *kadm.Client) error {
		described, err := admin.ListTopics(ctx, topics...)
		described.EachPartition(func(p kadm.PartitionDetail) { plan.Assign(p.Topic, p.Partition, change(p.Replicas)) })
		return cmp.Or(err, described.Error())
	})
	r.administer("a reassignment begins", func(ctx context.Context, admin *kadm.Client) error {
		begun, err := admin.AlterPartitionAssignments(ctx, plan)
		return cmp.Or(err, begun.Error())
	})
	for _, n := range r.cluster {
		r.await("a reassignment ends", func(ctx context.Context) error {
			return n.checkPartitions(ctx, func(topic string, p partitionMetadata) error {
				wanted, moves := plan[topic][p.Partition]
				done := slices.Equal(p.Replicas, wanted) && len(p.ISR) == len(wanted)
				return unless(done || !moves, "it has the ISR %v of %v, and is to have %v", p.ISR, p.Replicas, wanted)
			})
		})
	}
}

// reassignWithThrottle sets what kafka-reassign-partitions --throttle does, for a move of about fifteen seconds.
func (r *run) reassignWithThrottle() {
	rate := backlogBytes / r.nodes / 15
	if r.has("full-cards") { // what its producer writes counts towards the throttle, once for each follower
		rate += r.replicas << 20
	}
	alterBrokers := func(settings ...string) {
		for _, n := range r.cluster {
			r.administer("a setting changes", func(ctx context.Context, admin *kadm.Client) error {
				return alterationError(admin.AlterBrokerConfigs(ctx, alterations(settings...), n.id))
			})
		}
	}
	alterBrokers(fmt.Sprint("leader.replication.throttled.rate=", rate), fmt.Sprint("follower.replication.throttled.rate=", rate))
	r.alterTopic(backlog, "leader.replication.throttled.replicas=*", "follower.replication.throttled.replicas=*")
	began := time.Now()
	r.reassign()
	r.Confirm(time.Since(began) > 3*time.Second, "the throttle did not slow the move")
	r.alterTopic(backlog, "leader.replication.throttled.replicas", "follower.replication.throttled.replicas")
	alterBrokers("leader.replication.throttled.rate", "follower.replication.throttled.rate")
}

// createWithSegments creates a topic of one partition, with several closed segments.
func (r *run) createWithSegments(topic string, settings ...string) {
	const bytes = 6 << 20
	r.createTopic(topic, 1, append(settings, smallSegments)...)
	r.write(topic, 1, bytes)
	r.Confirm(r.storedBytes(topic, r.cluster...) >= bytes, "the disks lack the segments of "+topic)
}

func (r *run) expire() {
	r.createWithSegments("expired")
	r.alterTopic("expired", pick(r.random, "retention.ms=1", "retention.bytes=1"))
	r.awaitStoredAtMost("retention deletes", "expired", 2<<20)
}

func (r *run) deleteRecords() {
	r.createWithSegments("trimmed")
	r.administer("DeleteRecords deletes", func(ctx context.Context, admin *kadm.Client) error {
		return deleteAllRecords(ctx, admin, "trimmed")
	})
	r.awaitStoredAtMost("DeleteRecords deletes", "trimmed", 2<<20)
}

func (r *run) compact() {
	const topic, keys = "table", 1 << 20 / bulkRecordBytes
	r.createTopic(topic, 1, smallSegments, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01")
	for range 6 {
		r.write(topic, 1, keys*bulkRecordBytes)
	}
	r.awaitStoredAtMost("compaction removes records", topic, 3<<20)
	r.expectKeys(topic, keys)
}

func (r *run) expectKeys(topic string, want int) {
	keys := map[string]bool{}
	r.await("a topic is read", func(ctx context.Context) error {
		return r.readAll(ctx, topic, func(record *kgo.Record) { keys[string(record.Key)] = true }, impatient)
	})
	if len(keys) != want {
		r.note(finding{Kind: wrongRecords, Subject: topic, Amount: 1, Detail: fmt.Sprintf("it has %d of %d keys", len(keys), want)})
	}
}

// awaitCommand repeats a command until it succeeds. Each failure counts as an error of the operator's client.
func (r *run) awaitCommand(args ...string) {
	name := "quire " + strings.Join(args[:2], " ")
	r.clients[name] = rig.NewHistory(0)
	r.await(name, func(ctx context.Context) error {
		err := r.command(ctx, args...)
		if err != nil {
			r.clients[name].Fail(err.Error())
		}
		return err
	})
}

func (r *run) backUp() {
	store := "file://" + r.t.TempDir()
	r.awaitCommand("backup", "create", store)
	r.awaitCommand("backup", "verify", store)
}

// mirror copies the cluster to a new node.
func (r *run) mirror() {
	const topic = "mirrored"
	r.createWithSegments(topic)
	standby := r.newNode(100)
	standby.binary = r.order.Tools
	r.startCluster([]*node{standby})
	clusters := []string{"--from", r.brokers()[0], "--bootstrap-server", standby.name() + ":9092"}
	process := exec.Command(r.order.Tools, append([]string{"mirror", "run"}, clusters...)...)
	process.Stdout = r.CreateLog("mirror")
	process.Stderr = process.Stdout
	r.atEnd(r.Start(process))
	for _, name := range []string{topic, uneven} {
		r.await("a mirror copies", func(context.Context) error {
			copied, want := r.storedBytes(name, standby), r.storedBytes(name, r.cluster...)/r.replicas
			return unless(copied >= want, "the standby has %d of %d bytes of %s", copied, want, name)
		})
	}
	r.awaitCommand(append([]string{"mirror", "verify", topic, uneven}, clusters...)...)
}
