package metadata

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// A LossCause says how records were lost. Its text is stored, and appears in JSON.
type LossCause string

// The causes of a loss.
const (
	LossElection       LossCause = "election"        // a replica that may lack committed records was elected
	LossTruncation     LossCause = "truncation"      // a replica had records that the new leader lacks
	LossLogShorter     LossCause = "log-shorter"     // the only replica lost the end of its log
	LossLogMissing     LossCause = "log-missing"     // the only replica lost its whole log
	LossJournalDamaged LossCause = "journal-damaged" // the journal of the only replica could not be replayed in full
	LossGap            LossCause = "gap"             // records are missing before the end of the log, and no replica has them
	LossCorruption     LossCause = "corruption"      // a batch is corrupt, and no replica has a sound copy
	LossRecovery       LossCause = "quorum-recovery" // the metadata quorum was rebuilt from one copy of its log
	LossUnlisted       LossCause = "unlisted"        // stands for the losses beyond LossesMax
)

// UnknownOffset stands for an offset of a Loss that nobody knows.
const UnknownOffset Offset = -1

// LossesMax bounds the stored losses. Acknowledged ones make room for new ones, oldest first.
const LossesMax = 1000

// lossDetailMax bounds Loss.Detail, in bytes.
const lossDetailMax = 400

// A Loss says that acknowledged records are gone, or may be. Two losses are the same if they agree in topic id, partition,
// offsets, epoch, cause and certainty.
type Loss struct {
	Topic     string `json:"topic"`    // empty if the loss is not of one partition
	TopicID   string `json:"topic_id"` // as kmeta.UUID.String writes it
	Partition int32  `json:"partition"`
	// From is the first lost offset, and To the one after the last. Either may be UnknownOffset.
	From Offset `json:"from"`
	To   Offset `json:"to"`
	// Epoch tells apart two losses of the same offsets. For an event, such as an election, it is the leader epoch. For truncated
	// records, it is theirs. For damage that stays and will be found again, such as a gap, it is 0.
	Epoch Epoch     `json:"epoch"`
	Cause LossCause `json:"cause"`
	// Certain is false if the records may have been unacknowledged, or may never have existed.
	Certain bool `json:"certain"`
	// Detail is for people. It names the brokers and files. No code reads it.
	Detail string `json:"detail"`
	// TimeMs is when the loss was found.
	TimeMs int64 `json:"time_ms"`
	// PossibleFrom, beside a certain range, is the offset from which further records may be lost.
	PossibleFrom *Offset `json:"possible_from,omitempty"`
	// Election is, for a truncation, the leader epoch of the election that caused it, or 0. It puts the loss into that Incident.
	Election Epoch `json:"election,omitempty"`
	// SetAside is where a replica has kept the records.
	SetAside SetAside `json:"set_aside,omitzero"`
}

// A SetAside is a directory with the records that a replica has truncated.
type SetAside struct {
	Broker    int32  `json:"broker"`
	Directory string `json:"directory"`
	// MaybeInFlight means that no loss was recorded for the records. Most likely nobody has acknowledged them.
	MaybeInFlight bool `json:"maybe_in_flight,omitempty"`
}

// FirstOffset returns the lowest offset that may be lost.
func (l Loss) FirstOffset() Offset {
	if l.PossibleFrom != nil {
		return min(l.From, *l.PossibleFrom)
	}
	return l.From
}

// ID names the loss in commands and in its state configs.
func (l Loss) ID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %d %d %d %s %t", l.TopicID, l.Partition, l.From, l.To, l.Epoch, l.Cause, l.Certain))
	return hex.EncodeToString(sum[:6])
}

// Shortened returns the loss with a Detail that is short enough to be stored.
func (l Loss) Shortened() Loss {
	if len(l.Detail) > lossDetailMax {
		l.Detail = strings.ToValidUTF8(l.Detail[:lossDetailMax], "")
	}
	return l
}

// UnlistedLoss returns the loss that stands for first and the losses after it, for which there is no room.
func UnlistedLoss(first Loss) Loss {
	return Loss{
		TopicID: first.TopicID, Partition: first.Partition, From: first.From, To: first.To, Epoch: first.Epoch, // for an id of its own
		Cause: LossUnlisted, TimeMs: first.TimeMs,
		Detail: fmt.Sprintf("more than %d losses were not acknowledged, so later ones are only in the logs of the nodes", LossesMax),
	}
}

// A StoredLoss is a loss in the metadata.
type StoredLoss struct {
	Loss
	ID           string `json:"id"`
	Acknowledged bool   `json:"acknowledged"`
}

// Losses returns the stored losses, oldest first. Do not change the result.
func (i *Image) Losses() []StoredLoss { return i.state.losses }

// HasLoss reports whether the loss with that id is stored, acknowledged or not.
func (i *Image) HasLoss(id string) bool {
	_, stored := i.Config(BrokerResource, "", LossPrefix+id)
	return stored
}

// HasNewLoss reports whether a partition may have a loss that no operator has acknowledged. An unlisted one can be of any partition.
func (i *Image) HasNewLoss(topicID string, partition int32) bool {
	return slices.ContainsFunc(i.state.losses, func(l StoredLoss) bool {
		return !l.Acknowledged && (l.Cause == LossUnlisted || (l.Partition == partition && l.TopicID == topicID))
	})
}

// LossConfigs returns the changes that store those of the losses that are new. keeps I6
func (i *Image) LossConfigs(losses []Loss) (changes []StateConfig) {
	var acknowledged []StoredLoss
	hasUnlisted := false
	for _, s := range i.state.losses {
		if s.Acknowledged {
			acknowledged = append(acknowledged, s)
		} else if s.Cause == LossUnlisted {
			hasUnlisted = true
		}
	}
	count := len(i.state.losses)
	seen := make(map[string]bool, len(losses))
	for _, l := range losses {
		id := l.ID()
		if seen[id] || i.HasLoss(id) {
			continue
		}
		seen[id] = true
		for count >= LossesMax && len(acknowledged) > 0 {
			changes = append(changes, forgetLossConfigs(acknowledged[0].ID)...)
			acknowledged = acknowledged[1:]
			count--
		}
		if count >= LossesMax {
			if !hasUnlisted {
				changes = append(changes, lossConfig(UnlistedLoss(l)))
			}
			break
		}
		changes = append(changes, lossConfig(l.Shortened()))
		count++
	}
	return changes
}

// WithdrawLossConfigs returns the changes that remove a possible loss which has turned out to be none.
// The other possible losses of its incident go with it.
func (i *Image) WithdrawLossConfigs(l Loss) (changes []StateConfig) {
	incident := l.incident()
	for _, s := range i.state.losses {
		if !s.Certain && s.incident() == incident {
			changes = append(changes, forgetLossConfigs(s.ID)...)
		}
	}
	return changes
}

func sortLosses(losses []StoredLoss) {
	slices.SortFunc(losses, func(a, b StoredLoss) int {
		return cmp.Or(cmp.Compare(a.TimeMs, b.TimeMs), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.ID, b.ID))
	})
}
