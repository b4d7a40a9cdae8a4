package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/tiered"
)

func TestInternalTopicsKeepTheirState(t *testing.T) {
	for topic, unsafe := range map[string][]string{
		coordinator.OffsetsTopic:      {"cleanup.policy=delete", "cleanup.policy=compact,delete", "cleanup.policy+=delete", "cleanup.policy"},
		coordinator.TransactionsTopic: {"cleanup.policy=delete", "cleanup.policy"},
		coordinator.ShareStateTopic:   {"cleanup.policy=compact", "retention.ms=1000", "retention.bytes=0"},
		tiered.MetadataTopic:          nil,
	} {
		t.Run(topic, func(t *testing.T) {
			n := dataNode(t, "", "log.retention.bytes", "1")
			c := &shareMember{dataClient: dialNode(t, n)}
			create := func(configs ...kmsg.CreateTopicsRequestTopicConfig) kmsg.Request {
				return &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 2, ReplicationFactor: 1, Configs: configs}}}
			}
			if unsafe != nil {
				key, value, _ := strings.Cut(unsafe[0], "=")
				c.expects(create(kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value}), kerr.InvalidConfig)
			}
			c.expects(create(), nil)
			if cfg := n.cfg.logConfig(n.Image(), topic); cfg.Delete ||
				cfg.Compact != (topic == coordinator.OffsetsTopic || topic == coordinator.TransactionsTopic) {
				t.Errorf("the broker's defaults apply: delete %v, compact %v", cfg.Delete, cfg.Compact)
			}
			for _, change := range unsafe {
				if code, message := alter(n, kmsg.ConfigResourceTypeTopic, topic, false, change); code != kerr.InvalidConfig.Code || !strings.Contains(message, controller.UnsafeInternalChangesKey) {
					t.Errorf("%s: %d %s", change, code, message)
				}
			}
			if code, message := alter(n, kmsg.ConfigResourceTypeTopic, topic, false, "segment.ms=60000"); code != 0 {
				t.Error(message)
			}
			grow := &kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: 3}}}
			remove := &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 60_000, TopicNames: []string{topic}}
			c.expects(grow, kerr.InvalidPartitions)
			c.expects(remove, kerr.InvalidRequest)
			c.expects(&kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: n.Image().Topic(topic).ID}}},
				kerr.InvalidRequest)
			c.expects(&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
			}}, kerr.InvalidTopicException)

			if code, message := alter(n, kmsg.ConfigResourceTypeBroker, "", false, controller.UnsafeInternalChangesKey+"=true"); code != 0 {
				t.Fatal(message)
			}
			if unsafe != nil {
				if code, message := alter(n, kmsg.ConfigResourceTypeTopic, topic, false, unsafe[len(unsafe)-1]); code != 0 ||
					!n.cfg.logConfig(n.Image(), topic).Delete {
					t.Errorf("the setting does not allow %s: %s", unsafe[len(unsafe)-1], message)
				}
				c.expects(grow, nil)
			}
			c.expects(remove, nil)
		})
	}
}

// Groups are found by the topic's partition count, which the setting decides only once.
func TestOffsetsSurviveAnotherPartitionCountSetting(t *testing.T) {
	dir := t.TempDir()
	for _, partitions := range []string{"3", "7"} {
		t.Run(partitions, func(t *testing.T) {
			n := dataNode(t, dir, "offsets.topic.num.partitions", partitions)
			c := &shareMember{dataClient: dialNode(t, n)}
			c.ask(&kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}})
			for i := range int64(8) {
				group := fmt.Sprint("g", i)
				c.expects(&kmsg.FindCoordinatorRequest{CoordinatorKey: group}, nil)
				must.Eventually(t, "the offset of "+group, func() bool {
					if partitions == "3" {
						c.ask(&kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
							{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: i}}},
						}})
					}
					topics := c.ask(&kmsg.OffsetFetchRequest{Version: 7, Group: group}).(*kmsg.OffsetFetchResponse).Topics
					return len(topics) == 1 && topics[0].Partitions[0].Offset == i
				})
			}
		})
	}
}
