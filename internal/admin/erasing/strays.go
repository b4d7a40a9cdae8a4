package erasing

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/replica/erase"
	"github.com/quire-log/quire/internal/replica/stray"
)

// BrokerStrays are a broker's directories that hold records and are no replica.
type BrokerStrays struct {
	Broker      int32             `json:"broker"`
	Directories []stray.Directory `json:"directories"`
	// Problem says why Directories may be incomplete, or why some were not removed.
	Problem string `json:"problem,omitempty"`
}

// Strays lists those of the given brokers, or of all if there is none.
func (c *Cluster) Strays(ids []int32) ([]BrokerStrays, error) {
	for _, id := range ids {
		if c.broker(id) == nil {
			return nil, fmt.Errorf("the cluster has no broker %d", id)
		}
	}
	all := []BrokerStrays{}
	for _, b := range c.brokers {
		if len(ids) == 0 || slices.Contains(ids, b.id) {
			all = append(all, c.RemoveStrays(b.id, nil))
		}
	}
	return all, nil
}

// RemoveStrays removes directories of a broker that Strays has listed, and returns what the broker has afterwards.
func (c *Cluster) RemoveStrays(id int32, paths []string) BrokerStrays {
	result := BrokerStrays{Broker: id, Directories: []stray.Directory{}}
	b := c.broker(id)
	if b.lost != nil {
		result.Problem = b.lost.Error()
		return result
	}
	a, err := c.ask(c.ctx, b, erase.Query{Op: erase.OpStrays, Remove: paths})
	switch {
	case errors.Is(err, kerr.UnknownTopicID): // its answer to an operation that it does not know
		result.Problem = "it runs an older Quire"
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
