package ordinary

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/quire-log/quire/internal/config"
)

// topicSettings have values with which the topics of a run keep and take all records. The settings of a row change together.
var topicSettings = []string{
	"cleanup.policy=compact min.cleanable.dirty.ratio=0.01 segment.ms=200",
	"cleanup.policy=compact,delete delete.retention.ms=0 min.compaction.lag.ms=1 max.compaction.lag.ms=200",
	"compression.type=gzip compression.gzip.level=1",
	"compression.type=lz4 compression.lz4.level=3",
	"compression.type=zstd compression.zstd.level=9",
	"errors.deadletterqueue.group.enable=true",
	"file.delete.delay.ms=0",
	"flush.messages=1",
	"flush.messages=1000 flush.ms=100",
	"follower.replication.throttled.replicas=* leader.replication.throttled.replicas=*",
	"index.interval.bytes=1 segment.index.bytes=1024",
	"max.message.bytes=5000000 max.decompressed.message.bytes=5000000",
	"message.timestamp.after.max.ms=60000 message.timestamp.before.max.ms=3600000",
	"message.timestamp.type=LogAppendTime",
	"min.insync.replicas=1",
	"preallocate=true segment.bytes=1048576 segment.ms=200 segment.jitter.ms=50",
	"retention.bytes=1000000000 retention.ms=3600000 retention.exact=true",
	"retention.hold.groups=audit retention.hold.max.bytes=1000000000 retention.hold.max.ms=1209600000",
	"unclean.leader.election.enable=true",
}

// validationSettings would refuse the records of the flows, so only the backlog gets them.
const validationSettings = "confluent.key.schema.validation=true confluent.value.schema.validation=true " +
	"confluent.key.subject.name.strategy=RecordNameStrategy confluent.value.subject.name.strategy=RecordNameStrategy"

const dataSettings = "schema.key.data.validation=count schema.value.data.validation=count"

const (
	tieringOn = "remote.storage.enable=true remote.log.copy.disable=false local.retention.bytes=1 local.retention.ms=-2 " +
		"remote.copy.lag.bytes=0 remote.copy.lag.ms=0"
	tieringPaused = "remote.log.copy.disable=true local.retention.bytes=-2"
	tieringOff    = "remote.storage.enable=false remote.log.delete.on.disable=true"
)

func keysOf(settings string) (keys []string) {
	for _, setting := range strings.Fields(settings) {
		key, _, _ := strings.Cut(setting, "=")
		keys = append(keys, key)
	}
	return keys
}

func TestEachTopicSettingIsChanged(t *testing.T) {
	changed := keysOf(strings.Join(append([]string{validationSettings, dataSettings, tieringOn, tieringOff}, topicSettings...), " "))
	for _, option := range config.Topic() {
		if !option.Internal && !slices.Contains(changed, option.Key) {
			t.Errorf("add %s to topicSettings", option.Key)
		}
	}
}

// toggleSettings turns about half of the rows on and off again, each for long enough that the cleaner and retention meet it.
func (r *run) toggleSettings() {
	for _, row := range r.random.Perm(len(topicSettings))[:len(topicSettings)/2] {
		r.toggle(topicSettings[row], append(r.flowTopics(), backlog)...)
	}
	r.toggleValidation(validationSettings)
	r.toggleValidation(dataSettings)
}

func (r *run) toggleValidation(settings string) {
	var validates bool // the control may be too old
	r.administer("a setting is described", func(ctx context.Context, admin *kadm.Client) error {
		described, err := admin.DescribeTopicConfigs(ctx, backlog)
		if err != nil {
			return err
		}
		validates = slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == keysOf(settings)[0] })
		return described[0].Err
	})
	if validates {
		r.toggle(settings, backlog)
	}
}

func (r *run) toggle(settings string, topics ...string) {
	for _, topic := range topics {
		r.alterTopic(topic, strings.Fields(settings)...)
	}
	r.hold(time.Second)
	r.awaitService()
	for _, topic := range topics {
		r.alterTopic(topic, keysOf(settings)...)
	}
}

func (r *run) addRemoteStore() {
	r.settings = append(r.settings,
		"remote.log.storage.system.enable=true",
		"remote.log.storage.url=file://"+r.t.TempDir(),
		"remote.log.manager.task.interval.ms=500",
		"rlmm.config.remote.log.metadata.topic.num.partitions=3",
		fmt.Sprint("rlmm.config.remote.log.metadata.topic.replication.factor=", r.replicas),
	)
}

// toggleTiering takes a topic through each state of tiering, while it gets records.
func (r *run) toggleTiering() {
	const topic, what, bytesEach = "archive", "segments move to the remote store", 4 << 20
	r.createTopic(topic, r.nodes, smallSegments)
	r.write(topic, r.nodes, r.nodes*bytesEach)
	r.alterTopic(topic, strings.Fields(tieringOn)...)
	r.await(what, func(context.Context) error {
		stored := r.storedBytes(topic, r.cluster...)
		return unless(stored < r.nodes*r.replicas*bytesEach/2, "the disks still have %d bytes", stored)
	})
	r.expectKeys(topic, r.nodes*bytesEach/bulkRecordBytes)

	for _, next := range []string{tieringPaused, tieringOff, tieringOff} {
		r.alterTopic(topic, strings.Fields(tieringOn)...)
		// Each node applies the local retention at its own check, so this is the usual state of a topic that gets records.
		r.await(what, func(ctx context.Context) error {
			r.write(topic, r.nodes, r.nodes*bytesEach/4)
			r.hold(time.Second)
			return unless(r.replicas == 1 || r.followerStartsLater(ctx, topic), "no follower has removed a segment before its leader")
		})
		r.alterTopic(topic, strings.Fields(next)...)
		r.write(topic, r.nodes, r.nodes*bulkRecordBytes)
	}
}

// followerStartsLater reports whether a follower is known to lack the oldest local segment of its leader.
func (r *run) followerStartsLater(ctx context.Context, topic string) (later bool) {
	oldest := func(id, partition int32) string {
		names, err := fs.Glob(os.DirFS(r.cluster[id-1].disk.Dir), fmt.Sprintf("%s-%d/*.log", topic, partition))
		r.Must(err)
		return cmp.Or(names...)
	}
	err := r.cluster[0].checkPartitions(ctx, func(name string, p partitionMetadata) error {
		if name == topic && p.Leader > 0 {
			startsLater := func(id int32) bool { return oldest(id, p.Partition) > oldest(p.Leader, p.Partition) }
			later = later || slices.ContainsFunc(p.Replicas, startsLater)
		}
		return nil
	})
	return later && err == nil
}
