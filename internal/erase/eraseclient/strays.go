package eraseclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/replica/stray"
)

// BrokerStrays are the directories of one broker that hold records but are not replicas.
type BrokerStrays struct {
	Broker      int32             `json:"broker"`
	Directories []stray.Directory `json:"directories"`
	// Problem says why Directories may be incomplete, or why some were not removed.
	Problem string `json:"problem,omitempty"`
}

// Strays lists the stray directories of the given brokers, or of all brokers if ids is empty. It waits up to timeout for the answers.
func (c *Cluster) Strays(ctx context.Context, ids []int32, timeout time.Duration) ([]BrokerStrays, error) {
	for _, id := range ids {
		if c.broker(id) == nil {
			return nil, fmt.Errorf("the cluster has no broker %d", id)
		}
	}
	removeNothing := map[int32][]string{}
	for _, b := range c.brokers {
		if len(ids) == 0 || slices.Contains(ids, b.id) {
			removeNothing[b.id] = nil
		}
	}
	return c.RemoveStrays(ctx, removeNothing, timeout), nil
}

// RemoveStrays removes directories that Strays has listed. paths has them by broker. It returns the strays that those brokers have left.
func (c *Cluster) RemoveStrays(ctx context.Context, paths map[int32][]string, timeout time.Duration) []BrokerStrays {
	timeout = max(timeout, answerWait)
	ask := func(ctx context.Context, id int32) (BrokerStrays, error) {
		ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("it did not answer within %v", timeout))
		defer cancel()
		return c.askStrays(ctx, c.broker(id), paths[id]), nil // a failure is in BrokerStrays.Problem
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
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		result.Problem = context.Cause(ctx).Error()
	case err != nil:
		result.Problem = err.Error()
	default:
		result.Directories = append(result.Directories, a.Strays...)
		result.Problem = a.Message
	}
	return result
}
