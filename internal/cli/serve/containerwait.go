package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/container"
	"github.com/quire-log/quire/internal/node"
)

const (
	// pendingFile fails the health check until the cluster has what pendingVariables declare, and holds the reason.
	pendingFile      = container.FinalFile + ".pending"
	pendingVariables = container.TopicsVariable + " or " + applyVariable
)

const (
	pollInterval   = 250 * time.Millisecond
	attemptTimeout = 10 * time.Second
)

// prepareCluster lets the health check pass once a broker has created the container's topics and applied its files.
func (l launch) prepareCluster(ctx context.Context, n *node.Node) {
	layers := config.Layers{Static: config.Complete(l.report.Resolved)}
	if layers.HasRole("broker") && (!l.createTopics(ctx, n, layers) || !l.applyFiles(ctx, n)) {
		return
	}
	if _, err := os.Stat(l.pending); errors.Is(err, fs.ErrNotExist) {
		return
	} else if err := os.Remove(l.pending); err != nil {
		l.log.Warn("the health check will fail", "error", err)
	}
}

// createTopics waits for missing brokers. It returns false if a topic is refused for good, or ctx ends.
func (l launch) createTopics(ctx context.Context, n *node.Node, layers config.Layers) bool {
	var topics []kmsg.CreateTopicsRequestTopic
	for _, t := range l.container.Topics {
		topic := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: t.Replicas}
		for key, value := range t.Configs {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
		}
		topics = append(topics, topic)
	}
	for reported := ""; ; {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err := n.CreateMissingTopics(attempt, topics)
		cancel()
		if err == nil {
			return true
		}
		refusal, _ := errors.AsType[*kerr.Error](err)
		lacksBrokers := refusal.Code == kerr.InvalidReplicationFactor.Code && namesQuorum(l.container, layers)
		waits := refusal.Retriable || lacksBrokers
		if ctx.Err() == nil && err.Error() != reported {
			reported = err.Error()
			l.log.Warn("a topic of "+container.TopicsVariable+" was not created", "retrying", waits,
				"error", errors.Join(err, os.WriteFile(l.pending, []byte(reported), 0o644)))
		}
		if !waits {
			return false
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(pollInterval):
		}
	}
}

// awaitBrokers is `cub kafka-ready` of Confluent's images.
func awaitBrokers(servers, file string, brokers int, timeout time.Duration) error {
	properties := client.Properties{}
	if file != "" {
		given, err := client.ReadProperties(file)
		if err != nil {
			return err
		}
		maps.Copy(properties, given)
	}
	if servers != "" {
		properties["bootstrap.servers"] = servers
	} else if properties["bootstrap.servers"] == "" {
		return errors.New("kafka-ready needs -b HOST:PORT")
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := client.Retry{Every: pollInterval}.Do(ctx, func() error {
		found, err := countBrokers(ctx, properties)
		if err == nil && found < brokers {
			err = fmt.Errorf("the cluster has %d of %d brokers", found, brokers)
		}
		return client.Transient(err)
	})
	if err != nil {
		return fmt.Errorf("not ready after %s: %w", timeout, err)
	}
	return nil
}

// countBrokers makes a client for each attempt, because a broker's name resolves only once its container runs.
func countBrokers(ctx context.Context, properties client.Properties) (int, error) {
	admin, err := client.NewAdmin(client.Unobserved, properties, "kafka-ready")
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	found, err := admin.FirstBrokers(ctx, attemptTimeout)
	return len(found), err
}

// namesQuorum reports whether other brokers may join the node.
func namesQuorum(c *container.Config, l config.Layers) bool {
	return len(c.Voters)+len(l.Voters()) > 0 || l.Of("controller.quorum.bootstrap.servers").Text != ""
}
