package node

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memnet"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/wire"
)

// TestHooks are what package quiretest and the simulation change in a node.
type TestHooks struct {
	// Network, if not nil, replaces Options.Listen and Options.Dial.
	Network *memnet.Network
	// Interceptors wrap each handler of the broker listeners. The last one is outermost.
	Interceptors []func(n View, next wire.Handler) wire.Handler
	// Topics are for EnsureTopics.
	Topics []kmsg.CreateTopicsRequestTopic
	// OpenRemoteStore, if not nil, opens the store of remote.log.storage.url.
	OpenRemoteStore func(address string) (objectstore.Store, error)
	// KeepLogsDeferred makes a start defer logs however few there are, and open none in the background.
	KeepLogsDeferred bool

	// beforeStep, if not nil, runs on the node's goroutine before each step of the start.
	beforeStep func(step string, life *lifetime)
}

// A View is what an interceptor knows of its node.
type View struct {
	ID    int32
	Image func() *metadata.Image
}

// EnsureTopics creates those of TestHooks.Topics that do not exist. In a cluster, call it when all brokers run.
func (n *Node) EnsureTopics(ctx context.Context) error {
	return n.CreateMissingTopics(ctx, n.options.Hooks.Topics)
}

// CreateMissingTopics creates those of the topics that do not exist. Its error wraps a *kerr.Error.
func (n *Node) CreateMissingTopics(ctx context.Context, topics []kmsg.CreateTopicsRequestTopic) error {
	if len(topics) == 0 {
		return nil
	}
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version, r.Topics = 7, topics
	for _, t := range n.broker.createTopics(ctx, r).Topics {
		if e := kerr.TypedErrorForCode(t.ErrorCode); e != nil && e != kerr.TopicAlreadyExists {
			refusal := *e
			refusal.Description = *cmp.Or(t.ErrorMessage, &e.Description)
			return fmt.Errorf("creating topic %q: %w", t.Topic, &refusal)
		}
	}
	return nil
}
