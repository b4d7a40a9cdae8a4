package httprecords

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// leaderWait bounds the wait for one leader's offsets, which holds up the readers of the other partitions.
const leaderWait = 2 * time.Second

// bounds are one kind of offset of each partition of a topic, or why that is not known.
type bounds struct {
	askedAt time.Time
	offsets []int64
	errs    []error
}

// askLeaders finds a bound of each partition. Only the leader that this broker knows may answer, so a replaced one cannot.
func (c *caller) askLeaders(ctx context.Context, t *metadata.Topic, bound client.Bound) bounds {
	b := bounds{time.Now(), make([]int64, len(t.Partitions)), make([]error, len(t.Partitions))}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	led, epochs := map[int32][]client.TopicPartition{}, map[client.TopicPartition]int32{}
	for n, p := range t.Partitions {
		if p.Leader < 0 {
			b.errs[n] = failf(http.StatusServiceUnavailable, "partition %d has no leader", n)
			continue
		}
		tp := client.TopicPartition{Topic: t.Name, Partition: int32(n)}
		led[p.Leader], epochs[tp] = append(led[p.Leader], tp), int32(p.LeaderEpoch)
	}
	var asking sync.WaitGroup
	for leader, partitions := range led {
		at := client.Requests(func(ctx context.Context, name string, req kmsg.Request) (kmsg.Response, error) {
			return c.request(ctx, name, &client.BrokerRequest{Request: req, Broker: leader})
		})
		asking.Go(func() {
			offsets, err := at.Bounds(ctx, partitions, bound, epochs)
			for i, p := range partitions {
				if b.errs[p.Partition] = err; err == nil {
					b.offsets[p.Partition] = offsets[i]
				}
			}
		})
	}
	asking.Wait()
	return b
}

// topicEnds has the last stable offsets of the topics that are being read, so that many readers cost the leaders no more than one.
type topicEnds struct {
	mu     lock.Mutex
	topics map[kmeta.UUID]*sharedEnds
}

type sharedEnds struct {
	usedAt time.Time  // is guarded by topicEnds.mu
	mu     lock.Mutex // is held while the leaders are asked
	bounds
}

// of returns offsets for which the leaders were asked at or after a time.
func (e *topicEnds) of(ctx context.Context, c *caller, t *metadata.Topic, since time.Time) bounds {
	shared := e.entry(t.ID)
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if !shared.askedAt.Before(since) && len(shared.offsets) == len(t.Partitions) {
		return shared.bounds
	}
	b := c.askLeaders(ctx, t, client.LastStable)
	if ctx.Err() == nil && !client.IsDenied(errors.Join(b.errs...)) { // those failures are this reader's own
		shared.bounds = b
	}
	return b
}

func (e *topicEnds) entry(topic kmeta.UUID) *sharedEnds {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.topics == nil {
		e.topics = map[kmeta.UUID]*sharedEnds{}
	}
	if e.topics[topic] == nil {
		maps.DeleteFunc(e.topics, func(_ kmeta.UUID, old *sharedEnds) bool { return time.Since(old.usedAt) > time.Minute })
		e.topics[topic] = &sharedEnds{}
	}
	e.topics[topic].usedAt = time.Now()
	return e.topics[topic]
}
