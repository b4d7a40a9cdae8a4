package metadata

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
)

// This file is the codec of the cluster's state that Kafka has no record for. That state is in the cluster's default broker configs,
// because Kafka ignores broker configs that it does not know. See docs/decisions/0044. keeps I5

// The state configs, and their formats.
const (
	RebalanceKey      = "balancer.state.rebalance"      // true while one runs, false after a cancellation
	DecommissionKey   = "balancer.state.decommission"   // ID,...
	MaintenanceKey    = "balancer.state.maintenance"    // ID,...
	ReplicationKey    = "balancer.state.replication"    // TOPIC:FACTOR,...
	ThrottleKey       = "balancer.state.throttle"       // bytes per second
	MovesKey          = "balancer.state.moves"          // TOPICID:PARTITION:BROKER:...,...
	DecommissionedKey = "balancer.state.decommissioned" // ID:DIRECTORY:...,...
	RecoveryKey       = "controller.state.recovery"     // the last Recovery, as JSON
	LastBackupKey     = "backup.state.last.ms"          // the time of the last good backup

	// RestorePrefix and a topic id make the key that keeps a topic closed. Its value, the origin, is the restore's own note.
	RestorePrefix = "backup.state.restore."
	// MirrorPrefix and a topic id make the key of the topic's private.Mirror.
	MirrorPrefix = "backup.state.mirror."
	// NamePrefix and a topic name make the key of the name's private.Mirror.
	NamePrefix = "backup.state.name."
	// OriginalPrefix, the id of a topic, a dot and the name of another topic make the key of an Original.
	OriginalPrefix = "backup.state.original."
	// StandbyPrefix and the id of a cluster make the key of its address, once a mirror has run from this cluster into it.
	StandbyPrefix = "backup.state.standby."
	// ErasePrefix begins the configs that hold the erase requests. They are opaque here: the package of erase requests has their format.
	ErasePrefix = "erase.state."
	// LossPrefix and the id of a Loss make the key that holds it, as JSON.
	LossPrefix = "controller.state.loss."
	// AcknowledgedPrefix and the id of a Loss make a key that is set once an operator has seen the loss. It is a key of its own,
	// so that a late report of the loss cannot undo it, whichever controller stores the report.
	AcknowledgedPrefix = "controller.state.acknowledged."
)

// RestoreKey names the config that keeps a topic closed.
func RestoreKey(id kmeta.UUID) string { return RestorePrefix + id.String() }

// IsState reports whether a broker config holds state, and is no setting.
func IsState(key string) bool {
	return strings.HasPrefix(key, "controller.state.") || strings.HasPrefix(key, "balancer.state.") ||
		strings.HasPrefix(key, "backup.state.") || strings.HasPrefix(key, ErasePrefix)
}

// clusterState is the state configs of an image, parsed. Images share it until the cluster's default broker configs change.
type clusterState struct {
	operations   Operations
	moves        []storedMove
	hasMoves     bool // MovesKey is set, even if to nothing that parses
	former       []FormerBroker
	recovery     Recovery
	losses       []StoredLoss
	originals    map[kmeta.UUID][]Original // by the id of their copy
	lastBackupMs int64
	hasBackup    bool
	hasMirrors   bool
}

// A storedMove is an item of MovesKey. Its topic may be gone.
type storedMove struct {
	topic     kmeta.UUID
	partition int32
	target    []int32
}

// parseState leaves out what is malformed, and does not fail: a controller of Kafka or of an older release stores any text, and
// every node must be able to replay it.
func parseState(configs map[string]string) *clusterState {
	s := &clusterState{
		operations: parseOperations(configs),
		moves:      parseMoves(configs[MovesKey]),
		former:     parseFormerBrokers(configs[DecommissionedKey]),
		losses:     parseLosses(configs),
		originals:  parseOriginals(configs),
	}
	_, s.hasMoves = configs[MovesKey]
	if text, ok := configs[RecoveryKey]; ok && json.Unmarshal([]byte(text), &s.recovery) != nil {
		s.recovery = Recovery{}
	}
	s.lastBackupMs, s.hasBackup = parseNumber(configs[LastBackupKey])
	for key := range configs {
		s.hasMirrors = s.hasMirrors || strings.HasPrefix(key, MirrorPrefix)
	}
	return s
}

func parseOperations(configs map[string]string) Operations {
	rebalance, set := configs[RebalanceKey]
	o := Operations{
		Rebalance:          IsTrue(rebalance),
		RebalanceCancelled: set && !IsTrue(rebalance),
		Decommission:       ParseNodes(configs[DecommissionKey]),
		Maintenance:        ParseNodes(configs[MaintenanceKey]),
	}
	for _, item := range StateItems(configs[ReplicationKey]) {
		topic, rest, _ := strings.Cut(item, ":")
		if factor := numbers(rest); len(factor) == 1 && factor[0] > 0 {
			if o.Replication == nil {
				o.Replication = map[string]int{}
			}
			o.Replication[topic] = int(factor[0])
		}
	}
	if rate, ok := parseNumber(configs[ThrottleKey]); ok {
		o.Throttle = max(rate, 0)
	}
	return o
}

// ParseNodes reads the value of DecommissionKey or MaintenanceKey.
func ParseNodes(text string) (ids []int32) {
	for _, item := range StateItems(text) {
		ids = append(ids, numbers(item)...)
	}
	return ids
}

func parseMoves(text string) (moves []storedMove) {
	for _, item := range StateItems(text) {
		first, rest, _ := strings.Cut(item, ":")
		topic, err := kmeta.ParseUUID(first)
		if fields := numbers(rest); err == nil && len(fields) > 1 {
			moves = append(moves, storedMove{topic: topic, partition: fields[0], target: fields[1:]})
		}
	}
	return moves
}

func parseFormerBrokers(text string) (all []FormerBroker) {
	for _, item := range StateItems(text) {
		fields := strings.Split(item, ":")
		id := numbers(fields[0])
		if len(id) == 0 {
			continue
		}
		b := FormerBroker{ID: id[0]}
		for _, field := range fields[1:] {
			if directory, err := kmeta.ParseUUID(field); err == nil {
				b.Directories = append(b.Directories, directory)
			}
		}
		all = append(all, b)
	}
	return all
}

func parseLosses(configs map[string]string) (losses []StoredLoss) {
	for key, text := range configs {
		if l, ok := ParseLoss(key, text); ok {
			_, l.Acknowledged = configs[AcknowledgedPrefix+l.ID]
			losses = append(losses, l)
		}
	}
	sortLosses(losses)
	return losses
}

// ParseLoss reads a config that holds a loss. It returns false for any other.
func ParseLoss(key, text string) (l StoredLoss, ok bool) {
	if l.ID, ok = strings.CutPrefix(key, LossPrefix); !ok {
		return StoredLoss{}, false
	}
	return l, json.Unmarshal([]byte(text), &l.Loss) == nil && l.Cause != ""
}

// StateItems splits the value of a state config that is a list.
func StateItems(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// numbers returns those of the colon-separated fields that are numbers from 0 up.
func numbers(fields string) (all []int32) {
	for field := range strings.SplitSeq(fields, ":") {
		if n, err := strconv.ParseInt(field, 10, 32); err == nil && n >= 0 {
			all = append(all, int32(n))
		}
	}
	return all
}

func parseNumber(text string) (int64, bool) {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return n, err == nil
}

// A StateConfig is one state config, encoded. The empty value stands for a config that is not set.
type StateConfig struct{ Key, Value string }

// Record returns the record that stores or deletes the config.
func (c StateConfig) Record() *kmeta.ConfigRecord {
	r := &kmeta.ConfigRecord{ResourceType: BrokerResource, Name: c.Key}
	if c.Value != "" {
		r.Value = &c.Value
	}
	return r
}

// RebalanceConfig starts a rebalance, or cancels it.
func RebalanceConfig(runs bool) StateConfig {
	return StateConfig{RebalanceKey, strconv.FormatBool(runs)}
}

// ThrottleConfig encodes Operations.Throttle.
func ThrottleConfig(rate int64) StateConfig {
	return StateConfig{ThrottleKey, strconv.FormatInt(rate, 10)}
}

// DecommissionConfig encodes Operations.Decommission, or a part of it.
func DecommissionConfig(ids ...int32) StateConfig { return listConfig(DecommissionKey, ids) }

// MaintenanceConfig encodes Operations.Maintenance, or a part of it.
func MaintenanceConfig(ids ...int32) StateConfig { return listConfig(MaintenanceKey, ids) }

// ReplicationConfig encodes Operations.Replication, or a part of it.
func ReplicationConfig(factors map[string]int) StateConfig {
	var items []string
	for _, topic := range slices.Sorted(maps.Keys(factors)) {
		items = append(items, fmt.Sprintf("%s:%d", topic, factors[topic]))
	}
	return listConfig(ReplicationKey, items)
}

// MovesConfig encodes the balancer's running moves.
func MovesConfig(moves []BalancerMove) StateConfig { return listConfig(MovesKey, moves) }

// DecommissionedConfig encodes the former brokers, oldest first.
func DecommissionedConfig(former ...FormerBroker) StateConfig {
	return listConfig(DecommissionedKey, former)
}

// RecoveryConfig encodes the cluster's last recovery.
func RecoveryConfig(r Recovery) (StateConfig, error) {
	text, err := json.Marshal(r)
	return StateConfig{RecoveryKey, string(text)}, err
}

// LastBackupConfig encodes the point in time that the last good backup holds.
func LastBackupConfig(at time.Time) StateConfig {
	return StateConfig{LastBackupKey, strconv.FormatInt(at.UnixMilli(), 10)}
}

func lossConfig(l Loss) StateConfig {
	text, _ := json.Marshal(l) // a Loss has only numbers and strings
	return StateConfig{LossPrefix + l.ID(), string(text)}
}

// AcknowledgeConfig says that an operator has seen the loss with that id.
func AcknowledgeConfig(id string) StateConfig { return StateConfig{AcknowledgedPrefix + id, "true"} }

func forgetLossConfigs(id string) []StateConfig {
	return []StateConfig{{Key: LossPrefix + id}, {Key: AcknowledgedPrefix + id}}
}

func listConfig[T any](key string, items []T) StateConfig {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = fmt.Sprint(item)
	}
	return StateConfig{key, strings.Join(texts, ",")}
}

// String returns the move as an item of MovesKey.
func (m BalancerMove) String() string {
	item := fmt.Sprintf("%s:%d", m.Topic.ID, m.Partition)
	for _, id := range m.Target {
		item += fmt.Sprintf(":%d", id)
	}
	return item
}

// String returns the broker as an item of DecommissionedKey.
func (b FormerBroker) String() string {
	item := fmt.Sprint(b.ID)
	for _, id := range b.Directories {
		item += ":" + id.String()
	}
	return item
}
