package transfer

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
)

// MarkCopy tells a cluster that a topic gets records of another, so that an erasure from the original reaches the copy.
// It reports false for Apache Kafka and an older Quire, which do not keep that.
func MarkCopy(ctx context.Context, cl *kgo.Client, original, copied string) (marked bool, _ error) {
	return mark(ctx, cl, metadata.CopyOfConfig, original, copied)
}

// MarkSharedCopy is MarkCopy for a topic that has other records too. An erasure from the original names it, and deletes nothing there.
// A topic that MarkCopy has marked for the same original stays an ordinary copy.
func MarkSharedCopy(ctx context.Context, cl *kgo.Client, original, copied string) (marked bool, _ error) {
	return mark(ctx, cl, metadata.SharedCopyOfConfig, original, copied)
}

func mark(ctx context.Context, cl *kgo.Client, config, original, copied string) (marked bool, _ error) {
	var changes client.ConfigChanges
	changes.Add(kmsg.ConfigResourceTypeTopic, copied, config, &original)
	err := client.Once(cl).AlterConfigs(ctx, changes)
	if errors.Is(err, kerr.InvalidConfig) {
		return false, nil
	}
	return err == nil, err
}

// ErasureStamp returns a text that changes with each erase request for a topic, or "" if the topic has none.
// It asks each leader, since one that is behind still serves the records.
func ErasureStamp(ctx context.Context, cl *kgo.Client, topic string) (string, error) {
	v, err := client.Once(cl).View(ctx, topic)
	if err != nil {
		return "", err
	}
	t := v.Topics[topic]
	if t == nil {
		return "", errors.New("the broker did not describe the topic")
	}
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
		return "", err
	}
	var stamps []string
	asked := map[int32]bool{}
	for _, p := range t.Partitions {
		if asked[p.Leader] {
			continue
		}
		stamp, err := stampAt(ctx, cl, p.Leader, topic)
		if err != nil {
			return "", err
		}
		asked[p.Leader], stamps = true, append(stamps, stamp)
	}
	slices.Sort(stamps)
	return strings.Join(slices.Compact(stamps), ","), nil
}

func stampAt(ctx context.Context, cl *kgo.Client, leader int32, topic string) (stamp string, _ error) {
	if leader < 0 {
		return "", kerr.LeaderNotAvailable
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{erasedkeys.StampConfig}},
	}
	resp, err := req.RequestWith(ctx, cl.Broker(int(leader)))
	if err != nil {
		return "", err
	}
	for _, r := range resp.Resources {
		err = errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
		for _, c := range r.Configs {
			if c.Name == erasedkeys.StampConfig && c.Value != nil {
				stamp = *c.Value
			}
		}
	}
	return stamp, err
}
