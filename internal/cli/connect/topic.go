package connect

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
)

// Topic describes a topic, with its partitions in order. It never creates one. The error for a typo suggests a name.
func Topic(ctx context.Context, a *client.Admin, name string) (*kmsg.MetadataResponseTopic, error) {
	meta, err := a.Metadata(ctx, "describeTopics", []string{name})
	if err != nil {
		return nil, err
	}
	if len(meta.Topics) != 1 {
		return nil, fmt.Errorf("the broker described %d topics instead of one", len(meta.Topics))
	}
	t := &meta.Topics[0]
	if t.ErrorCode == kerr.UnknownTopicOrPartition.Code || t.ErrorCode == kerr.InvalidTopicException.Code {
		names, _ := a.TopicNames(ctx) // only for a better message
		hint := cmp.Or(command.DidYouMean(names, name), "; see quire topic list and quire topic create")
		return nil, fmt.Errorf("no such topic %q%s", name, hint)
	}
	if err := client.BrokerError(t.ErrorCode, nil); err != nil {
		return nil, client.Needs(err, "Describe on topic "+name)
	}
	t.Topic = &name
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	return t, nil
}

// TopicConfigKeys lists the configs of topics, for completion.
func TopicConfigKeys() (keys []string) {
	for _, o := range config.Topic() {
		keys = append(keys, o.Key)
	}
	return keys
}
