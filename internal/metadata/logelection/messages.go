package logelection

import (
	"errors"

	"github.com/quire-log/quire/internal/kmeta"
)

// ErrNoComparison means that the active controller is Kafka's.
var ErrNoComparison = errors.New("the active controller does not compare logs: it runs Kafka")

// TimeoutKey is the setting that limits the wait for replicas that have not answered.
const TimeoutKey = "unclean.recovery.timeout.ms"

// A Request is the JSON body of the controller's private API for elections. One of its fields is set.
type Request struct {
	Report *Report `json:"report,omitempty"`
	Query  *Query  `json:"query,omitempty"`
}

// A Report describes a broker's replicas of partitions without a leader. The broker repeats it until they have one.
// It also describes, once, a replica that the metadata names as unheard.
type Report struct {
	Broker      int32    `json:"broker"`
	BrokerEpoch int64    `json:"brokerEpoch"`
	Answers     []Answer `json:"answers"`
}

// An Answer describes one replica. It holds only in its leader epoch, in which nobody writes to the log.
type Answer struct {
	TopicID     kmeta.UUID `json:"topicId"`
	Partition   int32      `json:"partition"`
	LeaderEpoch Epoch      `json:"leaderEpoch"`
	// Directory holds the log. The metadata may still have the replica in another, which is not online.
	Directory kmeta.UUID `json:"directory"`
	// Log is nil if it is offline.
	Log *Log `json:"log,omitempty"`
}

// A Query asks for the elections that are open.
type Query struct {
	Topic string `json:"topic,omitempty"` // empty: of all topics
	Limit int    `json:"limit"`
}

// A Response answers a Request. For a Report it has only the error code.
type Response struct {
	ErrorCode int16      `json:"errorCode"`
	Elections []Election `json:"elections,omitempty"`
	// Total counts the elections that match, also those beyond the limit.
	Total int `json:"total,omitempty"`
}
