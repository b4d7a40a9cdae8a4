// Package quiretest starts a node or a cluster for one test, and closes it when the test ends.
//
// [Start] and [StartCluster] run the production broker with its files in memory. [WithTopic] creates topics,
// [OnNetwork] lets it run on the fake clock of [testing/synctest], and [WithFaults] delays or fails requests.
// A [Cluster], which may have one node, also takes users, TLS, ACLs and the files of [WithApply],
// moves leaders, rebalances groups and reads topics.
// Every node serves a schema registry with Confluent's API: see [quire.Node.SchemaRegistryURL] and [Cluster.SchemaRegistryURLs].
// The file example_test.go has a runnable example of each.
package quiretest

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/guard/testhook"
	"github.com/quire-log/quire/internal/node/faults"
	"github.com/quire-log/quire/internal/node/localcluster"
)

// An Option changes how Start sets up the node.
type Option func(*quire.Options)

// OnDisk keeps the node's files in dir instead of memory. On Windows, the start then fails.
func OnDisk(dir string) Option {
	return func(o *quire.Options) {
		o.InMemory = false
		o.Properties["log.dirs"] = dir
	}
}

// With sets one property of server.properties. A time or a size may have a unit, as in 7d or 1GiB.
func With(key, value string) Option {
	return func(o *quire.Options) { o.Properties[key] = localcluster.WithoutUnit(key, value) }
}

// WithTopic creates a topic at the start, unless it exists. Each config has the form "key=value".
func WithTopic(name string, partitions int32, configs ...string) Option {
	topic := topicOf(name, partitions, configs)
	return func(o *quire.Options) {
		if !slices.ContainsFunc(o.TestHooks.Topics, func(t kmsg.CreateTopicsRequestTopic) bool { return t.Topic == name }) {
			o.TestHooks.Topics = append(o.TestHooks.Topics, topic)
		}
	}
}

// WithApply gives the cluster the topics, schemas, users, rights, quotas and configs that files of quire apply declare. A path may be
// a directory. The files of production fit: replicas are capped at the number of nodes, and a user without a password gets one.
// If there are users, [Cluster.ClientOptions] logs in as one of them, or as the super user "quire-admin". [WithTopic], [WithUser] and
// [With] replace a file's topic, password and setting, and [WithACLs] adds to its rights. It is for [StartCluster].
func WithApply(paths ...string) Option {
	return func(o *quire.Options) { o.TestHooks.Files = append(o.TestHooks.Files, paths...) }
}

func topicOf(name string, partitions int32, configs []string) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: -1}
	for _, c := range configs {
		key, value, found := strings.Cut(c, "=")
		config := kmsg.CreateTopicsRequestTopicConfig{Name: key}
		if found { // a config without a value is reported by requireValues
			config.Value = new(localcluster.WithoutUnit(key, value))
		}
		topic.Configs = append(topic.Configs, config)
	}
	return topic
}

func requireValues(t testing.TB, topic kmsg.CreateTopicsRequestTopic) {
	t.Helper()
	for _, c := range topic.Configs {
		if c.Value == nil {
			t.Fatalf(`topic %q: the config %q has no value; use "key=value"`, topic.Topic, c.Name)
		}
	}
}

// inBubble reports whether the caller runs in a synctest bubble. Only there does time.Now lack a monotonic reading.
func inBubble() bool { return !strings.Contains(time.Now().String(), " m=") }

// options applies opts to the defaults for tests. With those, a new group waits neither for more members nor for its
// coordinator.
func options(t testing.TB, properties map[string]string, opts []Option) quire.Options {
	t.Helper()
	properties["group.initial.rebalance.delay.ms"] = "0"
	properties["schema.registry.topic.protection.enable"] = "false" // a test deletes _schemas to start again from id 1
	o := quire.Options{InMemory: true, Properties: properties, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	o.TestHooks.Interceptors = append(o.TestHooks.Interceptors, faults.AwaitCoordinator)
	for _, opt := range opts {
		opt(&o)
	}
	if o.TestHooks.Network == nil && inBubble() {
		// This is only a warning, because a test that waits for no timer still works. It goes to standard error,
		// because a test that hangs never prints its t.Log output.
		fmt.Fprintln(os.Stderr, t.Name()+": sockets stop the clock of a synctest bubble: "+
			"pass quiretest.OnNetwork(quiretest.NewNetwork()), and give clients that network's dialer")
	}
	for _, topic := range o.TestHooks.Topics {
		requireValues(t, topic)
	}
	for _, set := range o.TestHooks.Faults {
		set.LogTo(o.Log)
		t.Cleanup(func() { set.LogTo(nil) })
	}
	t.Cleanup(func() { reportUnhit(t, o.TestHooks.Faults) })
	return o
}

// stopTimeout bounds the wait for a node's running requests when it is stopped.
const stopTimeout = 10 * time.Second

// Start starts a node and closes it when the test ends. The node's log output is shown if the test fails.
func Start(t testing.TB, opts ...Option) *quire.Node {
	t.Helper()
	o := options(t, map[string]string{
		"listeners":      "PLAINTEXT://127.0.0.1:0",
		"admin.listener": "",
		"log.dirs":       "data",

		"schema.registry.listener": "127.0.0.1:0",
		config.FlushMessagesKey:    config.FlushNever,
	}, opts)
	if !o.TestHooks.Access.IsZero() || len(o.TestHooks.Files) > 0 {
		t.Fatal("files, users, TLS, ACLs and a container host need StartCluster(t, 1, ...), whose result has the client's options")
	}
	n, err := quire.Start(testhook.Watch(t), o)
	if err != nil {
		t.Fatalf("starting a node: %v", err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		if err := n.Close(ctx); err != nil {
			t.Errorf("closing the node: %v", err)
		}
	})
	return n
}
