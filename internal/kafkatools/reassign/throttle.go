package reassign

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// A throttle has two parts: a rate on each broker, and on each topic the list of replicas that it applies to.
const (
	leaderThrottleRate   = "leader.replication.throttled.rate"
	followerThrottleRate = "follower.replication.throttled.rate"
	dirThrottleRate      = "replica.alter.log.dirs.io.max.bytes.per.second"
	leaderThrottled      = "leader.replication.throttled.replicas"
	followerThrottled    = "follower.replication.throttled.replicas"
)

// A replicaMove says from which brokers to which a partition's data goes.
type replicaMove struct{ sources, destinations []int32 }

// proposedMoves returns the moves in progress and those that a plan adds. A move in progress keeps its sources.
func proposedMoves(current map[client.TopicPartition]moving, plan, before map[client.TopicPartition][]int32) map[client.TopicPartition]replicaMove {
	moves := map[client.TopicPartition]replicaMove{}
	without := func(all, some []int32) []int32 {
		return slices.DeleteFunc(slices.Clone(all), func(id int32) bool { return slices.Contains(some, id) })
	}
	for at, m := range current {
		moves[at] = replicaMove{without(m.replicas, m.adding), m.adding}
	}
	for at, replicas := range plan {
		sources := before[at]
		if m, ok := moves[at]; ok {
			sources = m.sources
		}
		moves[at] = replicaMove{sources, without(replicas, sources)}
	}
	return moves
}

// throttleMoves limits moves to a rate.
func (r *reassignment) throttleMoves(ctx context.Context, moves map[client.TopicPartition]replicaMove, rate int64) error {
	leaders, followers := map[string][]string{}, map[string][]string{}
	var topics []string
	var brokers [][]int32
	for _, at := range client.SortedPartitions(moves) {
		m := moves[at]
		if !slices.Contains(topics, at.Topic) {
			topics = append(topics, at.Topic)
		}
		brokers = append(brokers, m.sources, m.destinations)
		for _, id := range m.sources {
			leaders[at.Topic] = append(leaders[at.Topic], fmt.Sprintf("%d:%d", at.Partition, id))
		}
		for _, id := range m.destinations {
			if !slices.Contains(m.sources, id) {
				followers[at.Topic] = append(followers[at.Topic], fmt.Sprintf("%d:%d", at.Partition, id))
			}
		}
	}
	var changes client.ConfigChanges
	for _, topic := range topics {
		for key, replicas := range map[string][]string{leaderThrottled: leaders[topic], followerThrottled: followers[topic]} {
			if len(replicas) > 0 {
				slices.Sort(replicas)
				text := strings.Join(replicas, ",")
				changes.Add(kmsg.ConfigResourceTypeTopic, topic, key, &text)
			}
		}
	}
	if err := r.alterConfigs(ctx, changes); err != nil {
		return err
	}
	text := strconv.FormatInt(rate, 10)
	changes = client.ConfigChanges{}
	for _, id := range brokersOf(brokers...) {
		for _, key := range []string{leaderThrottleRate, followerThrottleRate} {
			changes.Add(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id)), key, &text)
		}
	}
	if err := r.alterConfigs(ctx, changes); err != nil {
		return err
	}
	fmt.Fprintf(r.env.Stdout, "The inter-broker throttle limit was set to %d B/s\n", rate)
	return nil
}

// throttleDirs limits the moves of a plan between directories to a rate.
func (r *reassignment) throttleDirs(ctx context.Context, plan *reassignPlan, rate int64) error {
	text := strconv.FormatInt(rate, 10)
	var changes client.ConfigChanges
	var brokers []int32
	for at := range plan.dirs {
		brokers = append(brokers, at.broker)
	}
	for _, id := range brokersOf(brokers) {
		changes.Add(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id)), dirThrottleRate, &text)
	}
	if err := r.alterConfigs(ctx, changes); err != nil {
		return err
	}
	fmt.Fprintf(r.env.Stdout, "The replica-alter-dir throttle limit was set to %d B/s\n", rate)
	return nil
}

// clearThrottles removes the throttles from all brokers, and from the topics of a plan.
func (r *reassignment) clearThrottles(ctx context.Context, plan *reassignPlan) error {
	live, err := r.liveBrokers(ctx)
	if err != nil {
		return err
	}
	var ids []int32
	for _, b := range live {
		ids = append(ids, b.NodeID)
	}
	brokers := brokersOf(append([][]int32{ids}, plan.planned()...)...)
	fmt.Fprintf(r.env.Stdout, "Clearing broker-level throttles on broker%s %s\n", plural(len(brokers)), command.JoinIDs(brokers, ","))
	var changes client.ConfigChanges
	for _, id := range brokers {
		for _, key := range []string{leaderThrottleRate, followerThrottleRate, dirThrottleRate} {
			changes.Add(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id)), key, nil)
		}
	}
	if err := r.alterConfigs(ctx, changes); err != nil {
		return err
	}
	topics := plan.topics()
	fmt.Fprintf(r.env.Stdout, "Clearing topic-level throttles on topic%s %s\n", plural(len(topics)), strings.Join(topics, ","))
	changes = client.ConfigChanges{}
	for _, topic := range topics {
		for _, key := range []string{leaderThrottled, followerThrottled} {
			changes.Add(kmsg.ConfigResourceTypeTopic, topic, key, nil)
		}
	}
	return r.alterConfigs(ctx, changes)
}

func (r *reassignment) alterConfigs(ctx context.Context, changes client.ConfigChanges) error {
	if err := r.AlterConfigs(ctx, changes); err != nil {
		return javacompat.ExecutionException(err)
	}
	return nil
}
