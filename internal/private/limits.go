package private

import (
	"math"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
)

// LogLimits say what the replicas of a partition may have removed, and so what each of them must still have. The controller commits
// them before any replica removes a record. They only rise. See docs/decisions/0074.
type LogLimits struct {
	// Start is the log start offset. Cause is the setting that last moved it, or CauseRequest. It is empty if that is unknown.
	Start record.Offset `json:"start,omitempty"`
	Cause string        `json:"cause,omitempty"`
	// CompactedTo is the offset from which on the log has no gaps.
	CompactedTo record.Offset `json:"compactedTo,omitempty"`
	// PurgedTo is the offset from which on no tombstone or transaction marker has expired.
	PurgedTo record.Offset `json:"purgedTo,omitempty"`
}

const (
	// CauseRequest is the Cause of a DeleteRecords.
	CauseRequest = "DeleteRecords"
	// CauseBytesMax bounds a Cause.
	CauseBytesMax = 100
)

// Unlimited permits every removal.
var Unlimited = LogLimits{Start: math.MaxInt64, CompactedTo: math.MaxInt64, PurgedTo: math.MaxInt64}

// Max returns the higher value of each limit.
func (l LogLimits) Max(other LogLimits) LogLimits {
	if other.Start > l.Start {
		l.Start, l.Cause = other.Start, other.Cause
	}
	l.CompactedTo = max(l.CompactedTo, other.CompactedTo)
	l.PurgedTo = max(l.PurgedTo, other.PurgedTo)
	return l
}

// Permits reports whether no limit of want is higher.
func (l LogLimits) Permits(want LogLimits) bool { return l.Max(want) == l }

// A LimitsRequest is the JSON body of a LimitsKey request.
type LimitsRequest struct {
	Broker      int32            `json:"broker"`
	BrokerEpoch int64            `json:"brokerEpoch"`
	Proposals   []LimitsProposal `json:"proposals"`
	// Low makes the request a report, which has no proposals. 0.6.0 ignores it and WantStarts.
	Low []LowDirectory `json:"low,omitempty"`
	// WantStarts is set in the report of a broker that cannot append to its metadata log.
	WantStarts bool `json:"wantStarts,omitempty"`
}

// A LowDirectory is a log directory that is full or nearly full.
type LowDirectory struct {
	ID   kmeta.UUID `json:"id"`
	Full bool       `json:"full,omitempty"`
}

// LowReportLifetime is how long a report of low directories counts, and also its answer.
const LowReportLifetime = 5 * time.Second

// A CommittedStart is the Start of a partition's limits, with its Cause.
type CommittedStart struct {
	TopicID   kmeta.UUID    `json:"topicId"`
	Partition int32         `json:"partition"`
	Start     record.Offset `json:"start"`
	Cause     string        `json:"cause,omitempty"`
}

// A LimitsProposal asks the controller to raise the limits of a partition. It counts only in its leader epoch.
type LimitsProposal struct {
	TopicID     kmeta.UUID   `json:"topicId"`
	Partition   int32        `json:"partition"`
	LeaderEpoch record.Epoch `json:"leaderEpoch"`
	LogLimits
	// Initial means that the limits cover all that was removed before the partition had any. Only its leader can say so.
	Initial bool `json:"initial,omitempty"`
}

// A LimitsResponse answers a LimitsRequest. The metadata at Offset shows which proposals were accepted.
type LimitsResponse struct {
	ErrorCode int16         `json:"errorCode"`
	Offset    record.Offset `json:"offset"`
	// Low answers a report with the low directories of the other brokers.
	Low map[int32][]LowDirectory `json:"low,omitempty"`
	// Starts answers WantStarts for the broker's replicas.
	Starts []CommittedStart `json:"starts,omitempty"`
}
