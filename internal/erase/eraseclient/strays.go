package eraseclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/replica/stray"
)

// BrokerStrays are a broker's directories that hold records and are no replica.
type BrokerStrays struct {
	Broker      int32             `json:"broker"`
	Directories []stray.Directory `json:"directories"`
	// Problem says why Directories may be incomplete, or why some were not removed.
	Problem string `json:"problem,omitempty"`
}

// Strays lists those of the given brokers, or of all if there is none. It waits for the answers up to timeout.
func (c *Cluster) Strays(ctx context.Context, ids []int32, timeout time.Duration) ([]BrokerStrays, error) {
	for _, id := range ids {
		if c.broker(id) == nil {
			return nil, fmt.Errorf("the cluster has no broker %d", id)
		}
	}
	nothing := map[int32][]string{}
	for _, b := range c.brokers {
		if len(ids) == 0 || slices.Contains(ids, b.id) {
			nothing[b.id] = nil
		}
	}
	return c.RemoveStrays(ctx, nothing, timeout), nil
}

// RemoveStrays removes directories that Strays has listed, by broker, and returns what those brokers have afterwards.
func (c *Cluster) RemoveStrays(ctx context.Context, paths map[int32][]string, timeout time.Duration) []BrokerStrays {
	timeout = max(timeout, answerWait)
	ask := func(ctx context.Context, id int32) (BrokerStrays, error) {
		ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("it did not answer within %v", timeout))
		defer cancel()
		return c.askStrays(ctx, c.broker(id), paths[id]), nil // the result has the broker's error
	}
	all := []BrokerStrays{}
	for _, got := range askUnlessFenced(ctx, c, slices.Sorted(maps.Keys(paths)), ask) {
		all = append(all, got.Value)
	}
	return all
}

func (c *Cluster) askStrays(ctx context.Context, b *broker, remove []string) BrokerStrays {
	result := BrokerStrays{Broker: b.id, Directories: []stray.Directory{}}
	if b.lost != nil {
		result.Problem = b.lost.Error()
		return result
	}
	a, err := c.ask(ctx, b, erase.Query{Op: erase.OpStrays, Remove: remove})
	switch {
	case errors.Is(err, kerr.UnknownTopicID): // its answer to an operation that it does not know
		result.Problem = "it runs an older Quire"
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		result.Problem = context.Cause(ctx).Error()
	case err != nil:
		result.Problem = err.Error()
	default:
		result.Directories, result.Problem = append(result.Directories, a.Strays...), a.Message
	}
	return result
}

func (c *Cluster) broker(id int32) *broker {
	for _, b := range c.brokers {
		if b.id == id {
			return b
		}
	}
	return nil
}
