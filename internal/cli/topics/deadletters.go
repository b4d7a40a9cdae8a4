package topics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/deadletter"
)

// warnOfDeadLetterTopic warns if changes name a topic that cannot take dead letters. Brokers accept that, as Kafka's do, because
// the topic may be set up later. It says nothing if the cluster does not describe the setup soon, or not to this user.
func warnOfDeadLetterTopic(ctx context.Context, env command.Env, a *client.Admin, group string, changes map[string]*string) {
	name := changes[deadletter.TopicKey]
	if name == nil || strings.TrimSpace(*name) == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, extrasPatience)
	defer cancel()
	setup, err := describeDeadLetterSetup(ctx, a, group, strings.TrimSpace(*name))
	if err != nil {
		return
	}
	for _, f := range findings.DeadLetterSetup(setup) {
		fmt.Fprintln(env.Stderr, command.Printable("Warning: "+strings.TrimSuffix(f.Text, ".")+"; "+f.Fix+"."))
	}
}

func describeDeadLetterSetup(ctx context.Context, a *client.Admin, group, topic string) (deadletter.Setup, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "quire-tools", client.KafkaVersion
	versions, err := client.Call[*kmsg.ApiVersionsResponse](ctx, a, "describeFeatures", req)
	if err != nil {
		return deadletter.Setup{}, err
	}
	enabled := slices.ContainsFunc(versions.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == metadata.ShareVersion && f.MaxVersionLevel >= metadata.DeadLettersLevel
	})
	if !enabled {
		return deadletter.Setup{Group: group, Topic: topic}, nil
	}
	cluster, err := a.DescribeCluster(ctx, client.BrokerEndpoints, false)
	if err != nil {
		return deadletter.Setup{}, err
	}
	if len(cluster.Brokers) == 0 {
		return deadletter.Setup{}, errors.New("the cluster has no broker")
	}
	ofBroker, err := configValues(ctx, a, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(cluster.Brokers[0].NodeID)))
	if err != nil {
		return deadletter.Setup{}, err
	}
	ofTopic, err := configValues(ctx, a, kmsg.ConfigResourceTypeTopic, topic)
	if err != nil && !client.Is(err, kerr.UnknownTopicOrPartition) && !client.Is(err, kerr.InvalidTopicException) {
		return deadletter.Setup{}, err
	}
	return deadletter.NewSetup(group, topic, ofTopic, ofBroker), nil
}

// configValues returns the configs of a resource that have a value. After an error the map is nil.
func configValues(ctx context.Context, a *client.Admin, kind kmsg.ConfigResourceType, name string) (map[string]string, error) {
	configs, err := a.Configs(ctx, kind, name)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, c := range configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return values, nil
}
