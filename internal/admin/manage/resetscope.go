package manage

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
)

// A ResetScope is the partitions that a user names for a reset.
type ResetScope struct {
	Named []client.TopicPartition
	Whole []string // the topics that were named without partitions
}

// ParseResetScope reads arguments of the form TOPIC or TOPIC:0,1.
func ParseResetScope(args []string) (ResetScope, error) {
	var s ResetScope
	for _, arg := range args {
		if !strings.Contains(arg, ":") {
			if !slices.Contains(s.Whole, arg) {
				s.Whole = append(s.Whole, arg)
			}
			continue
		}
		topic, list, ok := strings.Cut(strings.TrimRight(arg, ":"), ":")
		if !ok || strings.Contains(list, ":") {
			return ResetScope{}, client.NewError(client.ErrArgument, "Invalid topic arg '%s', expected topic name and partitions", arg)
		}
		list = strings.TrimRight(list, ",")
		if list == "" {
			continue
		}
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.ParseInt(text, 10, 32)
			if err != nil {
				return ResetScope{}, client.NewError(client.ErrArgument, "Invalid partition '%s' specified in topic arg '%s''", text, arg)
			}
			partition := client.TopicPartition{Topic: topic, Partition: int32(n)}
			if !slices.Contains(s.Named, partition) {
				s.Named = append(s.Named, partition)
			}
		}
	}
	return s, nil
}

// Topics returns each topic of the scope once.
func (s ResetScope) Topics() []string {
	topics := slices.Clone(s.Whole)
	for _, topic := range client.TopicsOf(s.Named) {
		if !slices.Contains(topics, topic) {
			topics = append(topics, topic)
		}
	}
	return topics
}

// Partitions returns all partitions of the scope, given the metadata of its Topics. Each must exist and have a leader.
func (s ResetScope) Partitions(described []kmsg.MetadataResponseTopic) ([]client.TopicPartition, error) {
	leaders := map[client.TopicPartition]int32{}
	var all []client.TopicPartition
	for _, t := range described {
		if err := client.BrokerError(t.ErrorCode, nil); err != nil {
			return nil, err
		}
		for _, p := range t.Partitions {
			partition := client.TopicPartition{Topic: *t.Topic, Partition: p.Partition}
			leaders[partition] = p.Leader
			if slices.Contains(s.Whole, partition.Topic) && !slices.Contains(s.Named, partition) {
				all = append(all, partition)
			}
		}
	}
	all = append(all, s.Named...)
	var unknown, leaderless []client.TopicPartition
	for _, p := range all {
		leader, known := leaders[p]
		if !known {
			unknown = append(unknown, p)
		} else if leader < 0 {
			leaderless = append(leaderless, p)
		}
	}
	switch {
	case unknown != nil:
		return nil, client.NewError(kerr.UnknownTopicOrPartition, `The partitions "%s" do not exist`, client.PartitionNames(unknown, ","))
	case leaderless != nil:
		return nil, client.NewError(kerr.LeaderNotAvailable, `The partitions "%s" have no leader`, client.PartitionNames(leaderless, ","))
	}
	return all, nil
}
