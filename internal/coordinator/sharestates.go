package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
)

// ShareStates is this broker's share coordinator, and its client for the share coordinators of all brokers.
type ShareStates struct {
	options      Options
	shards       *shards[*shareMachine]
	createTopics TopicCreator
}

// A TopicCreator sends CreateTopics to the controller, and returns when this broker's metadata has the result.
type TopicCreator func(context.Context, *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse

// shareStateTimeout bounds an operation with all its retries. It is below the request timeout of clients.
const shareStateTimeout = 15 * time.Second

// StartShareStates loads the partitions of __share_group_state that this broker leads, in the background.
func StartShareStates(o Options, createTopics TopicCreator) *ShareStates {
	exists := func(topic kmeta.UUID, partition int32) bool {
		t := o.Image().TopicByID(topic)
		return t != nil && int(partition) < len(t.Partitions)
	}
	c := &ShareStates{options: o, createTopics: createTopics, shards: &shards[*shareMachine]{
		topic: ShareStateTopic, node: o.NodeID,
		make: func(s *shard[*shareMachine]) *shareMachine {
			updates := int(o.setting("share.coordinator.snapshot.update.records.per.snapshot").Int64())
			return &shareMachine{
				Shard: share.NewShard(share.Options{Exists: exists, UpdatesPerSnapshot: updates}), shard: s,
				sweepInterval: o.duration("share.coordinator.cold.partition.snapshot.interval.ms"),
				pruneInterval: o.duration("share.coordinator.state.topic.prune.interval.ms"),
			}
		},
		find:          func(partition int32) *replica.Partition { return o.Replicas.Partition(ShareStateTopic, partition) },
		codec:         record.Codec(o.setting("share.coordinator.state.topic.compression.codec").Int64()),
		commitTimeout: o.duration("share.coordinator.write.timeout.ms"),
		loadBuffer:    int(o.setting("share.coordinator.load.buffer.size").Int64()),
		log:           o.Log,
	}}
	c.shards.run(o.Image())
	return c
}

// Apply follows a metadata change that the replicas have already applied. It does not block.
func (c *ShareStates) Apply(img *metadata.Image, d *metadata.Delta) { c.shards.apply(img, d) }

// Close answers all waiting requests with NOT_COORDINATOR and stops the coordinator.
func (c *ShareStates) Close() { c.shards.close() }

func (c *ShareStates) partitionFor(k share.Key) int32 {
	return PartitionFor(c.options.Image().Topic(ShareStateTopic), k.String())
}

// Serve executes requests on this broker's coordinator, and returns a result for each.
func (c *ShareStates) Serve(op share.Op, requests []share.Request) []share.Result {
	results := make([]share.Result, 0, len(requests))
	for chunk := range slices.Chunk(requests, sharedMax) {
		pending := make([]*operation[*shareMachine, share.Result], len(chunk))
		for i, r := range chunk {
			pending[i] = newOperation(func(m *shareMachine, now time.Time, reply func(share.Result)) effect {
				result, records := m.Decide(now, op, r)
				return shareEffect(records, func(err error) {
					if err != nil {
						result = share.Failed(coordinatorCode(err))
					}
					reply(result)
				})
			})
			if err := pending[i].begin(c.shards, c.partitionFor(r.Key)); err != nil {
				pending[i].finish(err)
			}
		}
		for _, q := range pending {
			result, err := q.wait(context.Background())
			if err != nil {
				result = share.Failed(err)
			}
			results = append(results, result)
		}
	}
	return results
}

// Do executes requests of one group on whichever brokers coordinate them, and returns a result for each. It retries while a
// coordinator moves or loads. COORDINATOR_NOT_AVAILABLE means that it gave up, and that the request may have taken effect.
func (c *ShareStates) Do(ctx context.Context, op share.Op, requests ...share.Request) []share.Result {
	if len(requests) > 0 && c.options.Image().Topic(ShareStateTopic) == nil {
		if op == share.Summary || op == share.Delete {
			return slices.Repeat([]share.Result{{State: share.State{StartOffset: share.Unset, Complete: share.Unset}}}, len(requests))
		}
		if failed := c.createTopic(ctx); failed.Code != 0 {
			return slices.Repeat([]share.Result{failed}, len(requests))
		}
	}
	results := slices.Repeat([]share.Result{share.Failed(kerr.CoordinatorNotAvailable)}, len(requests))
	deadline := time.Now().Add(shareStateTimeout)
	for attempt := 0; ; attempt++ {
		byLeader := map[int32][]int{}
		for i, r := range requests {
			if unanswered(results[i]) {
				leader, _ := leaderOf(c.options.Image(), ShareStateTopic, c.partitionFor(r.Key))
				byLeader[leader] = append(byLeader[leader], i)
			}
		}
		var sending sync.WaitGroup // all at once, so that a silent broker does not use up the others' time
		for leader, indexes := range byLeader {
			send := func() {
				some := make([]share.Request, len(indexes))
				for n, i := range indexes {
					some[n] = requests[i]
				}
				for n, result := range c.send(ctx, deadline, leader, op, some) {
					if !c.retriable(some[n].Key, result.Code) {
						results[indexes[n]] = result
					}
				}
			}
			if len(byLeader) == 1 {
				send()
			} else {
				sending.Go(send)
			}
		}
		sending.Wait()
		if !slices.ContainsFunc(results, unanswered) || time.Now().After(deadline) || c.shards.ctx.Err() != nil ||
			!timing.Sleep(ctx, backoff(attempt)) {
			return results
		}
	}
}

func unanswered(r share.Result) bool { return r.Code == kerr.CoordinatorNotAvailable.Code }

func (c *ShareStates) retriable(k share.Key, code int16) bool {
	if code == kerr.UnknownTopicOrPartition.Code { // the coordinator's metadata may be older than ours
		t := c.options.Image().TopicByID(k.TopicID)
		return t != nil && int(k.Partition) < len(t.Partitions)
	}
	return code == kerr.NotCoordinator.Code || code == kerr.CoordinatorLoadInProgress.Code
}

// send makes one attempt at one broker.
func (c *ShareStates) send(ctx context.Context, deadline time.Time, leader int32, op share.Op, requests []share.Request) []share.Result {
	if leader == c.options.NodeID {
		return c.Serve(op, requests)
	}
	first := requests[0].Key
	resp, err := requestLeader[kmsg.Response](ctx, &c.options, time.Until(deadline), leader, ShareStateTopic,
		c.partitionFor(first), share.EncodeRequest(op, requests))
	missing := share.Failed(kerr.CoordinatorNotAvailable)
	if err != nil {
		missing.Message = new("The share coordinator is not available: " + err.Error())
	}
	answers, results := share.DecodeResponse(first.GroupID, resp), make([]share.Result, len(requests))
	for i, r := range requests {
		var ok bool
		if results[i], ok = answers[r.Key]; !ok {
			results[i] = missing
		}
	}
	return results
}

func (c *ShareStates) createTopic(ctx context.Context) share.Result {
	ctx, cancel := context.WithTimeout(ctx, shareStateTimeout)
	defer cancel()
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version, r.Topics = 7, append(r.Topics, TopicSpec(ShareStateTopic, c.options.Config(c.options.Image())))
	t := c.createTopics(ctx, r).Topics[0]
	if t.ErrorCode == 0 || t.ErrorCode == kerr.TopicAlreadyExists.Code {
		return share.Result{}
	}
	cause := share.Result{Code: t.ErrorCode, Message: t.ErrorMessage}.Reason()
	return share.Result{Code: kerr.CoordinatorNotAvailable.Code, Message: new("Cannot create " + ShareStateTopic + ": " + cause)}
}
