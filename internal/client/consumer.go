package client

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/units"
)

// A Consumer is a franz-go consumer that follows a topic across deletion and recreation, as Java's consumer does.
// franz-go alone stays with the first topic id that it saw.
type Consumer struct {
	*kgo.Client
	abort    context.CancelFunc // ends all requests, also those that franz-go sends by itself
	reset    kgo.Offset
	assigned map[string][]int32 // by manual assignment; empty for a subscription
}

// NewConsumer creates a consumer with bounded memory. more says what it reads.
func (config *ConsumerConfig) NewConsumer(more ...kgo.Opt) (*Consumer, error) {
	return config.open(append(FetchBudgetOptions(), more...))
}

// NewShareConsumer creates a member of a share group. The record limit bounds its memory: it cannot put off an acquired batch.
func (config *ConsumerConfig) NewShareConsumer(group, topic string, more ...kgo.Opt) (*Consumer, error) {
	return config.open(append(more, kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(MaxPollRecords)))
}

func (config *ConsumerConfig) open(more []kgo.Opt) (*Consumer, error) {
	ctx, abort := context.WithCancel(withoutMetadata(context.Background())) // franz-go's own commits use this context too
	cl, err := kgo.NewClient(append(slices.Concat(config.Options, more), kgo.KeepRetryableFetchErrors(), kgo.WithContext(ctx))...)
	if err != nil {
		abort()
		return nil, err
	}
	c := &Consumer{Client: cl, abort: abort, reset: config.Reset, assigned: map[string][]int32{}}
	for topic, partitions := range cl.OptValue(kgo.ConsumePartitions).(map[string]map[int32]kgo.Offset) {
		c.assigned[topic] = slices.Collect(maps.Keys(partitions))
	}
	return c, nil
}

// PollRecords is franz-go's. The result may hold retriable errors, which callers ignore.
func (c *Consumer) PollRecords(ctx context.Context, most int) kgo.Fetches {
	fetches := c.Client.PollRecords(ctx, most)
	for p := range polledPartitions(fetches) {
		if p.Err = WithoutAdvice(p.Err); errors.Is(p.Err, ErrOverBudget) {
			p.Err = nil
		}
	}
	if fetches.NumRecords() == 0 && fetches.Err() != nil {
		defer timing.Sleep(ctx, idleAfterError)
	}
	for _, f := range fetches {
		for _, t := range f.Topics {
			if slices.ContainsFunc(t.Partitions, func(p kgo.FetchPartition) bool { return topicGone(p.Err) }) {
				c.followRecreated(ctx, t.Topic, t.TopicID)
			}
		}
	}
	return fetches
}

// polledPartitions yields each partition of a poll, so that the caller can change it.
func polledPartitions(fetches kgo.Fetches) iter.Seq[*kgo.FetchPartition] {
	return func(yield func(*kgo.FetchPartition) bool) {
		for _, f := range fetches {
			for _, t := range f.Topics {
				for i := range t.Partitions {
					if !yield(&t.Partitions[i]) {
						return
					}
				}
			}
		}
	}
}

// WithoutAdvice removes from the error of a batch that does not decode what franz-go tells programmers to do about it.
func WithoutAdvice(err error) error {
	if err != nil && strings.Contains(err.Error(), "the response has only a part of the batch") { // franz-go has no error value for it
		return errors.New("the broker sends only a part of the batch, which may be damaged")
	}
	if cause := errors.Unwrap(err); cause != nil && strings.HasSuffix(err.Error(), "use SetOffsets to move past it") {
		return cause
	}
	return err
}

// idleAfterError keeps a failing fetch from being repeated in a tight loop.
const idleAfterError = 50 * time.Millisecond

// topicGone reports whether err can mean that the topic was deleted.
func topicGone(err error) bool {
	return errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.InconsistentTopicID)
}

// followRecreated starts a topic over by auto.offset.reset if its id is no longer old.
func (c *Consumer) followRecreated(ctx context.Context, topic string, old [16]byte) {
	resp, err := NewMetadataRequest([]string{topic}).RequestWith(ctx, c)
	if err != nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 || resp.Topics[0].TopicID == old || old == [16]byte{} {
		return // the next failed fetch asks again
	}
	c.AllowRebalance() // a purge waits for it
	c.PurgeTopicsFromClient(topic)
	if len(c.assigned) == 0 {
		c.AddConsumeTopics(topic)
		c.ForceMetadataRefresh() // a pattern finds the topic only then
		return
	}
	offsets := map[int32]kgo.Offset{}
	for _, p := range c.assigned[topic] {
		offsets[p] = c.reset
	}
	c.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets})
}

// FetchFatal returns the first error of a poll that will not pass by itself, nil if there is none.
func FetchFatal(group string, fetches kgo.Fetches) error {
	for _, failed := range fetches.Errors() {
		if e := consumerFatal(group, failed.Topic, failed.Err); e != nil {
			return e
		}
	}
	return nil
}

// consumerFatal returns a broker's error that will not pass by itself, naming its group or topic. Otherwise it returns nil.
func consumerFatal(group, topic string, err error) error {
	e, ok := errors.AsType[*kerr.Error](err)
	if !ok || e.Retriable {
		return nil
	}
	switch e.Code {
	case kerr.InvalidTopicException.Code:
		return NewError(e, "Invalid topics: [%s]", topic)
	case kerr.TopicAuthorizationFailed.Code:
		return NewError(e, "Not authorized to access topics: [%s]", topic)
	case kerr.GroupAuthorizationFailed.Code:
		return NewError(e, "Not authorized to access group: %s", group)
	case kerr.OffsetOutOfRange.Code:
		return nil // a consumer begins anew by auto.offset.reset
	}
	return BrokerError(e.Code, nil)
}

// CloseTimeout bounds the commit and the leave at the end.
const CloseTimeout = 10 * time.Second

// Close leaves the group, if there is one, within CloseTimeout. If that fails, the session timeout removes the member.
// The sessions of a share group end with what was acknowledged; all else is delivered anew. keeps I8
func (c *Consumer) Close() {
	defer c.abort()
	defer time.AfterFunc(CloseTimeout, c.abort).Stop()
	c.Client.Close() // by itself, it waits for a pending JoinGroup until the rebalance timeout, and then for a commit
}

// CommitAndClose commits the marked offsets, if there are any, and leaves the group, both within limit.
// It returns the error of the commit. keeps I8
func (c *Consumer) CommitAndClose(limit time.Duration) error {
	defer c.abort()
	defer time.AfterFunc(limit, c.abort).Stop()
	defer c.Client.Close()
	err := c.CommitMarkedOffsets(c.Context())
	if err != nil && c.Context().Err() != nil {
		return NewError(kerr.RequestTimedOut, "the coordinator did not answer within %s", units.FormatDuration(limit))
	}
	return err
}

// errNoShareGroups is the error of a broker without the requests of share groups.
var errNoShareGroups = &Error{
	Kind: kerr.UnsupportedVersion,
	Message: "The cluster does not support the share group protocol using ShareGroupHeartbeat API version 1 or later. " +
		"This version of the API was introduced in Apache Kafka v4.1.",
	Cause: NewError(kerr.UnsupportedVersion, "The node does not support SHARE_GROUP_HEARTBEAT"),
}

// lacksShareGroups asks a broker whether it serves share groups, unless err has another known cause. franz-go refuses to send a
// request that the broker does not know, with an error that it does not export.
func (c *Consumer) lacksShareGroups(err error) bool {
	pollEnded := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kgo.ErrClientClosed)
	if pollEnded || MayPass(err) {
		return false
	}
	ctx, cancel := context.WithTimeout(c.Context(), dialTimeout)
	defer cancel()
	apis, err := Once(c.Client).APIs(ctx, "apiVersions")
	_, served := apis[kmsg.ShareGroupHeartbeat]
	return err == nil && !served // without an answer, the next failed poll asks again
}

// ShareFetchFatal returns the error of a fetch that will not pass by itself: the broker serves no share groups, or not this user.
func (c *Consumer) ShareFetchFatal(fetches kgo.Fetches, group string) error {
	for _, failed := range fetches.Errors() {
		e, ok := errors.AsType[*kerr.Error](failed.Err)
		switch {
		case !ok && c.lacksShareGroups(failed.Err):
			return errNoShareGroups
		case !ok || e.Retriable:
		case e.Code == kerr.UnsupportedVersion.Code:
			return NewError(e, "The cluster does not support the share group protocol. "+
				"To use share groups, the cluster must have the share group protocol enabled.")
		case e.Code == kerr.GroupAuthorizationFailed.Code:
			return NewError(e, "Not authorized to access group: %s", group)
		case e.Code == kerr.TopicAuthorizationFailed.Code:
			return NewError(e, "Not authorized to access topics: [%s]", failed.Topic)
		default:
			return BrokerError(e.Code, nil)
		}
	}
	return nil
}

// MaxPollRecords is max.poll.records of Java's consumer.
const MaxPollRecords = 500
