package core

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
)

// A Roster says which consumer of a group has which partitions. It shares no memory that the group changes.
type Roster struct {
	Members []Consumer
	// Topics are those that the members subscribe to, in any order, and possibly repeated.
	Topics []string
	// Generation is the group epoch, unless the group is classic. AssignedMs is the time of the last rebalance.
	Generation int32
	AssignedMs int64
	// Streams means a Kafka Streams application, by any protocol.
	Streams bool
}

// A Consumer is a member of a Roster.
type Consumer struct {
	Client
	// PollInterval is the member's rebalance timeout, which is max.poll.interval.ms in most clients.
	PollInterval time.Duration
	Partitions   []kmeta.ConsumerTopicPartitions
}

// Reads reports whether a client is a member that has a partition.
func (r Roster) Reads(client Client, topic string, partition int32) bool {
	has := func(t kmeta.ConsumerTopicPartitions) bool {
		return t.Topic == topic && slices.Contains(t.Partitions, partition)
	}
	return slices.ContainsFunc(r.Members, func(m Consumer) bool {
		return m.ID == client.ID && m.Host == client.Host && slices.ContainsFunc(m.Partitions, has)
	})
}
