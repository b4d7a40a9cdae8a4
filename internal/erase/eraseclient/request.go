package eraseclient

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
)

// NewRequest builds a request to erase keys from a topic, and has the controller validate it without storing it. keeps I1
func (c *Cluster) NewRequest(ctx context.Context, topic string, keys [][]byte) (*erasedkeys.Request, error) {
	t, err := c.Topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	r := &erasedkeys.Request{ID: strings.ToLower(rand.Text()[:12]), Topic: topic, TopicID: t.TopicID, Salt: c.id}
	for _, key := range keys {
		d := erasedkeys.DigestOf(r.Salt, key)
		r.Digests = append(r.Digests, d[:]...)
	}
	return r, c.Submit(ctx, r, true)
}

// Submit sets the request's end positions to the current ends of the partitions, and sends the request to the controller. keeps I3
func (c *Cluster) Submit(ctx context.Context, r *erasedkeys.Request, validateOnly bool) error {
	return client.Retry{Every: pollPause, Until: time.Now().Add(c.Patience)}.Do(ctx, func() error {
		err := cmp.Or(c.refresh(ctx), c.findEnds(ctx, r, validateOnly))
		if err == nil {
			var configs map[string]string
			r.Time = time.Now().UnixMilli()
			if configs, err = r.Configs(metadata.EraseConfigPrefix); err != nil {
				return err
			}
			err = c.Change(ctx, r.Topic, configs, validateOnly)
			_, refused := errors.AsType[Refusal](err)
			outcomeUnknown := err != nil && (!refused || errors.Is(err, kerr.RequestTimedOut))
			if outcomeUnknown && !validateOnly {
				return fmt.Errorf("%w; request %s may have been stored: check with quire erase status", err, r.ID)
			}
		}
		if errors.Is(err, kerr.FencedLeaderEpoch) {
			return client.Transient(err)
		}
		return err
	})
}

// findEnds sets r.Ends by asking the leaders for their log end offsets. A partition without a leader has no record in its current
// leader epoch, so that epoch alone is its end. With epochsOnly, no leader is asked.
func (c *Cluster) findEnds(ctx context.Context, r *erasedkeys.Request, epochsOnly bool) error {
	t, err := c.Topic(ctx, r.Topic)
	if err != nil {
		return err
	}
	if t.TopicID != r.TopicID {
		return fmt.Errorf("topic %s was deleted and created again since its records were counted; nothing was erased", r.Topic)
	}
	r.Ends, r.Copies, r.Replaces = nil, nil, nil
	for _, p := range t.Partitions {
		r.Ends = append(r.Ends, erasedkeys.Position{Epoch: erasedkeys.Epoch(p.LeaderEpoch)})
	}
	if epochsOnly {
		return nil
	}
	answers, err := c.askAll(ctx, erase.Query{Op: erase.OpState, TopicID: r.TopicID}, nil)
	if err != nil {
		return err
	}
	if !r.Repeats {
		for _, found := range topicCopiesIn(answers) {
			r.Copies = append(r.Copies, found.ID)
		}
	}
	for _, o := range originsIn(answers) {
		if o.Deleted {
			r.Replaces = append(r.Replaces, o.ID)
		}
	}
	known := map[int32]bool{}
	for _, a := range answers {
		for _, s := range a.Replicas {
			inCurrentEpoch := s.End != nil && int(s.Partition) < len(r.Ends) && s.End.Epoch == r.Ends[s.Partition].Epoch
			if inCurrentEpoch {
				r.Ends[s.Partition] = *s.End
				known[s.Partition] = true
			}
		}
	}
	for _, p := range t.Partitions {
		epochIsEnough := p.Leader < 0 && p.LeaderEpoch >= 0
		if !known[p.Partition] && !epochIsEnough {
			text := fmt.Sprintf("the leader of %s-%d does not tell where its log ends; nothing was erased", r.Topic, p.Partition)
			return Refusal{text, kerr.FencedLeaderEpoch}
		}
	}
	return nil
}

// Count has the leaders count the records with r's keys. It returns their results by partition, and the number of partitions.
// If a partition has a leader and was not counted, as after an election, Count scans again.
func (c *Cluster) Count(
	ctx context.Context, r *erasedkeys.Request, deadline time.Time,
) (counted map[int32]erase.Copy, partitions int, _ error) {
	counted = map[int32]erase.Copy{}
	resumedRetry := c.isRetry
	defer func() { c.isRetry = false }()
	var giveUp time.Time
	err := client.Retry{Every: pollPause}.Do(ctx, func() error {
		answers, err := c.scan(ctx, erase.Query{Op: erase.OpCount, TopicID: r.TopicID, Salt: r.Salt, Digests: r.Digests}, deadline)
		if err != nil {
			return err
		}
		for _, a := range answers {
			for _, found := range a.Copies {
				if known, ok := counted[found.Partition]; !ok || known.Error != "" {
					counted[found.Partition] = found
				}
			}
		}
		c.SayLost()
		t, err := c.Topic(ctx, r.Topic)
		if err != nil {
			return err
		}
		if giveUp.IsZero() {
			giveUp = time.Now().Add(min(failureGrace, time.Until(deadline)))
		}
		partitions = len(t.Partitions)
		c.isRetry = true
		uncounted := slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			_, ok := counted[p.Partition]
			return !ok && p.Leader >= 0
		})
		if resumedRetry || time.Now().After(giveUp) || !uncounted {
			return nil
		}
		return cmp.Or(c.refresh(ctx), client.Transientf("a leader has not counted its partition"))
	})
	if err != nil {
		return nil, 0, err
	}
	return counted, partitions, nil
}
