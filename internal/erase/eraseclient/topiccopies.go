package eraseclient

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/erase"
)

// TopicCopies returns the topics that have records of a topic, in the order of their names.
func (c *Cluster) TopicCopies(ctx context.Context, topicID [16]byte) ([]erase.TopicCopy, error) {
	answers, err := c.askAll(ctx, erase.Query{Op: erase.OpState, TopicID: topicID}, nil)
	return topicCopiesIn(answers), err
}

// topicCopiesIn returns those that any broker knows.
func topicCopiesIn(answers map[int32]erase.Answer) (all []erase.TopicCopy) {
	for _, a := range answers {
		for _, found := range a.TopicCopies {
			at := slices.IndexFunc(all, func(known erase.TopicCopy) bool { return known.ID == found.ID })
			if at < 0 {
				all = append(all, found)
			} else if found.Shared {
				all[at] = found
			}
		}
	}
	slices.SortFunc(all, func(a, b erase.TopicCopy) int { return cmp.Compare(a.Topic, b.Topic) })
	return all
}

// Await waits until the live brokers have carried out the requests of one topic, or cannot go on. Report tells which.
func (c *Cluster) Await(ctx context.Context, requests []erase.Summary, deadline time.Time) error {
	_, err := c.awaitErasure(ctx, requests, deadline)
	return err
}
