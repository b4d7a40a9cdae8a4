package metadata

import (
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/private"
)

// Rules say whether a cluster runs by Quire's rules or by Kafka's. Under Quire's, the metadata has the limits of each log. Under Kafka's,
// which a migration needs, a log starts where its files do. Only this file reads what a node's registration says of its program.
type Rules struct {
	// OtherNodes are the brokers and voters that last ran Kafka or a release before PreviousRelease, ascending.
	OtherNodes []int32
	// OldMetadata means that metadata.version is below DirectoriesLevel.
	OldMetadata bool
}

// Kafkas reports whether there is a reason for Kafka's rules.
func (r Rules) Kafkas() bool { return r.OldMetadata || len(r.OtherNodes) > 0 }

// Rules returns those of a cluster with these voters.
func (i *Image) Rules(voters []int32) Rules {
	var others []int32
	for b := range i.Brokers() {
		if !b.HasQuiresRules() {
			others = append(others, b.ID)
		}
	}
	for _, id := range voters {
		if !i.HasQuiresRules(id) {
			others = append(others, id)
		}
	}
	slices.Sort(others)
	return Rules{OtherNodes: slices.Compact(others), OldMetadata: i.MetadataVersion() < DirectoriesLevel}
}

func hasQuiresRules(features []FeatureRange) bool {
	return slices.Contains(features, RangeOf(private.RulesFeature))
}

// HasQuiresRules reports whether the broker runs this release or the previous one.
func (b *Broker) HasQuiresRules() bool { return hasQuiresRules(b.Features) }

// HasQuiresRules reports the same of a node in either role. A controller that has not registered may have them.
func (i *Image) HasQuiresRules(id int32) bool {
	b, c := i.Broker(id), i.Controller(id)
	return (b != nil && b.HasQuiresRules()) || (c != nil && hasQuiresRules(c.Features)) || (b == nil && c == nil)
}

// AllHaveQuiresRules reports the same of all registered nodes.
func (i *Image) AllHaveQuiresRules() bool {
	return i.allBrokers(hasQuiresRules) && i.allControllers(hasQuiresRules)
}

// ControllersRunQuire reports whether no registered controller last ran Kafka.
func (i *Image) ControllersRunQuire() bool { return i.allControllers(runsQuire) }

func (i *Image) allBrokers(holds func([]FeatureRange) bool) bool {
	for b := range i.Brokers() {
		if !holds(b.Features) {
			return false
		}
	}
	return true
}

// allControllers also accepts a node's registration as a broker, which comes first.
func (i *Image) allControllers(holds func([]FeatureRange) bool) bool {
	for c := range i.Controllers() {
		if b := i.Broker(c.ID); !holds(c.Features) && (b == nil || !holds(b.Features)) {
			return false
		}
	}
	return true
}

// PreviousRelease is the only other release whose nodes run beside this one's.
const PreviousRelease = "0.6.0"

// TooOld reports whether a node with these features runs a release before PreviousRelease.
func TooOld(features []FeatureRange) bool { return runsQuire(features) && !hasQuiresRules(features) }

func runsQuire(features []FeatureRange) bool {
	return slices.ContainsFunc(features, func(f FeatureRange) bool { return strings.HasPrefix(f.Name, private.FeaturePrefix) })
}

// RunsKafka reports whether a broker's latest registration came from Apache Kafka. A single node may have announced no feature, but has
// registered both of its roles with one incarnation id.
func (i *Image) RunsKafka(id int32) bool {
	b, c := i.Broker(id), i.Controller(id)
	return b != nil && !runsQuire(b.Features) && (c == nil || c.IncarnationID != b.IncarnationID)
}

// ComparesLogs reports whether there are several replicas, and each describes its log to the controller when its broker starts.
// That includes a broker that is TooOld, because it can only return upgraded.
func (i *Image) ComparesLogs(replicas []int32) bool {
	return len(replicas) > 1 && !slices.ContainsFunc(replicas, i.RunsKafka)
}

// RecordsLosses reports whether the controller can record that a partition's only in-sync replica has lost records, and so compare
// it with the other replicas. Below DirectoriesLevel it does so by the leader recovery state, which Kafka's does not.
func (i *Image) RecordsLosses(replicas []int32) bool {
	return len(replicas) > 1 && (i.MetadataVersion() >= DirectoriesLevel || (i.allBrokers(runsQuire) && i.ControllersRunQuire()))
}
