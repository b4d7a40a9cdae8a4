package eraseclient

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/erase"
)

// ProgressPrefix and the name of a repartitioned topic make the name of its progress topic. A run opens each transaction in partition 0
// there, and then looks for erasures from its source. So either it sees an erasure, or that sees its transaction, and waits for the end.
const ProgressPrefix = "quire-repartition-"

// Relatives returns the topics that have records of a topic, and those whose records it has, in the order of their names.
func (c *Cluster) Relatives(ctx context.Context, topicID [16]byte) ([]erase.TopicCopy, []erase.Origin, error) {
	answers, err := c.askAll(ctx, erase.Query{Op: erase.OpState, TopicID: topicID}, nil)
	return topicCopiesIn(answers), originsIn(answers), err
}

// originsIn returns those that any broker knows. One is deleted if any broker says so.
func originsIn(answers map[int32]erase.Answer) []erase.Origin {
	byID := map[[16]byte]erase.Origin{}
	for _, a := range answers {
		for _, o := range a.Origins {
			if !byID[o.ID].Deleted {
				byID[o.ID] = o
			}
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b erase.Origin) int { return cmp.Compare(a.Topic, b.Topic) })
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
