package logs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/client"
)

// attemptTimeout bounds one request, so that a leader which hangs is given up for its successor.
const attemptTimeout = 15 * time.Second

// ErrNoPartition means that a partition or its topic does not exist.
var ErrNoPartition = errors.New("the partition does not exist")

// A Reader remembers the leaders of the topics that it reads. It is safe for concurrent use.
type Reader struct {
	// Admin needs only the methods of a client.CoordinatorAdmin, and must route a client.BrokerRequest.
	Admin *client.Admin
	// Committed promises that each span ends at the last stable offset or before. Transactions then cost no second fetch.
	Committed bool

	mu     lock.Mutex // guards topics
	topics map[string]*kmsg.MetadataResponseTopic
}

// Topic returns a topic with its partitions in order. It has none if it does not exist.
func (l *Reader) Topic(ctx context.Context, name string) (*kmsg.MetadataResponseTopic, error) {
	l.mu.Lock()
	t := l.topics[name]
	l.mu.Unlock()
	if t != nil {
		return t, nil
	}
	err := client.Retry{}.Do(ctx, func() (err error) {
		t, err = l.describe(ctx, name)
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.topics == nil {
		l.topics = map[string]*kmsg.MetadataResponseTopic{}
	}
	l.topics[name] = t
	return t, nil
}

func (l *Reader) describe(ctx context.Context, name string) (*kmsg.MetadataResponseTopic, error) {
	req := client.NewMetadataRequest([]string{name})
	req.IncludeTopicAuthorizedOperations = true
	meta, err := client.Call[*kmsg.MetadataResponse](ctx, l.Admin, "describeTopics", req)
	if err != nil {
		return nil, err
	}
	if len(meta.Topics) != 1 {
		return nil, fmt.Errorf("the broker described %d topics instead of one", len(meta.Topics))
	}
	switch err := client.BrokerError(meta.Topics[0].ErrorCode, nil); {
	case client.Is(err, kerr.LeaderNotAvailable): // the broker is behind, and cannot tell whether the topic exists
		return nil, client.Transient(err)
	case err != nil && !client.Is(err, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException):
		return nil, client.Needs(err, "Describe on topic "+name)
	}
	return &meta.Topics[0], nil
}

// Forget makes Topic ask the cluster again.
func (l *Reader) Forget(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.topics, topic)
}

// Denies reports whether the description of a topic says that the user may not do something. Not every broker says so.
func Denies(t *kmsg.MetadataResponseTopic, operation kmsg.ACLOperation) bool {
	return t.AuthorizedOperations > 0 && t.AuthorizedOperations&(1<<operation) == 0
}

// Ask sends a request to a broker once.
func Ask[R kmsg.Response](ctx context.Context, a *client.Admin, broker int32, req kmsg.Request) (none R, _ error) {
	limited, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	resp, err := client.Call[R](limited, a.OnceAt(broker), kmsg.NameForKey(req.Key()), req)
	if err != nil && limited.Err() != nil {
		return none, client.Transientf("broker %d does not answer", broker)
	}
	return resp, err
}

// atLeader repeats an attempt while its failure may pass, such as during a change of the leader.
func (l *Reader) atLeader(ctx context.Context, p client.TopicPartition, attempt func(leader int32, topicID [16]byte) error) error {
	return client.Retry{}.Do(ctx, func() error {
		t, err := l.Topic(ctx, p.Topic)
		switch {
		case err != nil:
		case p.Partition < 0 || int(p.Partition) >= len(t.Partitions):
			err = ErrNoPartition
		case t.Partitions[p.Partition].Leader < 0:
			err = kerr.LeaderNotAvailable
		default:
			err = attempt(t.Partitions[p.Partition].Leader, t.TopicID)
		}
		if err == nil {
			deadline.Renew(ctx)
		} else if client.MayPass(err) {
			l.Forget(p.Topic)
			return client.Transient(err)
		}
		return err
	})
}

// Bound returns the start or an end of a log.
func (l *Reader) Bound(ctx context.Context, p client.TopicPartition, b client.Bound) (offset int64, _ error) {
	err := l.atLeader(ctx, p, func(leader int32, _ [16]byte) error {
		offsets, err := l.at(leader).Bounds(ctx, []client.TopicPartition{p}, b, nil)
		if err == nil {
			offset = offsets[0]
		}
		return err
	})
	return offset, err
}

// FirstSince returns the offset of the first record whose timestamp is at least ms, or -1.
func (l *Reader) FirstSince(ctx context.Context, p client.TopicPartition, ms int64) (offset int64, _ error) {
	err := l.atLeader(ctx, p, func(leader int32, _ [16]byte) error {
		offsets, err := l.at(leader).ListOffsets(ctx, []client.TopicPartition{p}, max(ms, 0))
		offset = offsets[p]
		return err
	})
	return offset, err
}

func (l *Reader) at(broker int32) client.Requests {
	return func(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
		return Ask[kmsg.Response](ctx, l.Admin, broker, req)
	}
}

// Empty returns the partitions of a topic that are known to have no records. It asks each leader once, and passes over failures.
func (l *Reader) Empty(ctx context.Context, t *kmsg.MetadataResponseTopic) map[int32]bool {
	led := map[int32][]client.TopicPartition{}
	for _, p := range t.Partitions {
		led[p.Leader] = append(led[p.Leader], client.TopicPartition{Topic: *t.Topic, Partition: p.Partition})
	}
	delete(led, -1)
	empty := map[int32]bool{}
	var mu lock.Mutex
	var asking sync.WaitGroup
	for leader, partitions := range led {
		asking.Go(func() {
			starts, startsErr := l.at(leader).Bounds(ctx, partitions, client.LogStart, nil)
			ends, endsErr := l.at(leader).Bounds(ctx, partitions, client.HighWatermark, nil)
			mu.Lock()
			defer mu.Unlock()
			for i, p := range partitions {
				empty[p.Partition] = startsErr == nil && endsErr == nil && starts[i] >= ends[i]
			}
		})
	}
	asking.Wait()
	return empty
}

// Whole returns the span from a log's start to its high watermark.
func (l *Reader) Whole(ctx context.Context, p client.TopicPartition) (s Span, err error) {
	s.TopicPartition = p
	if s.From, err = l.Bound(ctx, p, client.LogStart); err == nil {
		s.End, err = l.Bound(ctx, p, client.HighWatermark)
	}
	if err != nil {
		return s, fmt.Errorf("finding the offsets of %s: %w", p, err)
	}
	return s, nil
}
