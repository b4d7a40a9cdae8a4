package config

import "strconv"

// The setting that turns fsync off, and its value for that, which is Kafka's default.
const (
	FlushMessagesKey = "log.flush.interval.messages"
	FlushNever       = "9223372036854775807"
)

// ReplicationFactorKey is the setting for topics whose request gives no replication factor.
const ReplicationFactorKey = "default.replication.factor"

// ReplicasMax is the most replicas that a topic gets by default. It is also Kafka's default for internal topics.
const ReplicasMax = 3

// DefaultReplicas is the replication factor of a new topic on a number of brokers, if nobody has chosen one.
func DefaultReplicas(brokers int) int { return min(max(brokers, 1), ReplicasMax) }

// defaultOf returns the default of a broker's option. Two defaults depend on other settings or on the cluster.
func defaultOf(o *Option, l Layers) string {
	switch {
	case o.Key == FlushMessagesKey && flushesByTime(l):
		return FlushNever
	case o.Key == ReplicationFactorKey:
		return strconv.Itoa(DefaultReplicas(l.Brokers))
	}
	return o.Default
}

// flushesByTime reports whether the node's file chooses to fsync at intervals, which would have no effect if each append were fsynced.
// An interval that is set while the cluster runs does not count: whoever adds one wants more fsyncs, and must not get fewer.
func flushesByTime(l Layers) bool {
	interval := Layers{Static: l.Static}.Of("log.flush.interval.ms")
	return !interval.Null && interval.Text != FlushNever
}

// FsyncNote says what the default of FlushMessagesKey means for a broker, and how to change it. It is "" if that setting is given.
func FsyncNote(l Layers) string {
	switch v := l.Of(FlushMessagesKey); {
	case !l.HasRole("broker") || v.Source != Default:
		return ""
	case v.Text == FlushNever:
		return "Records are fsynced only at the interval of log.flush.interval.ms, so a power cut can lose acknowledged ones. " +
			"To fsync each before it is acknowledged, set " + FlushMessagesKey + "=1."
	}
	return "Each record is fsynced before it is acknowledged, which Kafka does not do. A write then waits for the disk, " +
		"and the highest produce rate can fall by half. To keep Kafka's behaviour, with which a power cut can lose " +
		"acknowledged records, set " + FlushMessagesKey + "=" + FlushNever + "."
}
