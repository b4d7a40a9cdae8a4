package eraseclient

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/erase"
)

// CheckTombstones fails if the schema validation of a topic would refuse one of the tombstones. It changes nothing.
func (c *Cluster) CheckTombstones(ctx context.Context, topicID [16]byte, tombstones []erase.Tombstone) error {
	const perQuery = 1000
	for some := range slices.Chunk(tombstones, perQuery) {
		if err := c.askAny(ctx, erase.Query{Op: erase.OpCheckTombstones, TopicID: topicID, Tombstones: some}); err != nil {
			return err
		}
	}
	return nil
}

// askAny asks one broker after the other until one has a verdict.
func (c *Cluster) askAny(ctx context.Context, q erase.Query) (failure error) {
	for _, b := range c.brokers {
		if b.lost != nil {
			continue
		}
		_, failure = c.ask(ctx, b, q)
		if failure == nil || errors.Is(failure, kerr.InvalidRecord) {
			break
		}
	}
	return failure
}
