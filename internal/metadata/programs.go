package metadata

import (
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/private"
)

// Only this file reads what a node's registration says of its program. That decides which requests the node understands, and whether
// it may join. rules.go derives from it how the cluster behaves.

func hasQuiresRules(features []FeatureRange) bool {
	return slices.Contains(features, RangeOf(private.RulesFeature))
}

// HasQuiresRules reports whether the broker runs Quire 0.6.0 or later.
func (b *Broker) HasQuiresRules() bool { return hasQuiresRules(b.Features) }

// HasQuiresRules reports the same of a node in either role. A controller that has not registered may have them.
func (i *Image) HasQuiresRules(id int32) bool {
	b, c := i.Broker(id), i.Controller(id)
	return (b != nil && b.HasQuiresRules()) || (c != nil && hasQuiresRules(c.Features)) || (b == nil && c == nil)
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

// OldestPeerRelease is the oldest release whose nodes can run beside this one's.
const OldestPeerRelease = "0.8.0"

// TooOld reports whether a node with these features runs a release before OldestPeerRelease. The controllers of 0.6.0 and 0.7.0
// announce what later ones do, so only their brokers show those releases.
func TooOld(features []FeatureRange) bool {
	has := func(f private.Feature) bool { return slices.Contains(features, RangeOf(f)) }
	return runsQuire(features) && (!hasQuiresRules(features) || (has(private.PingFeature) && !has(private.GroupsFeature)))
}

func runsQuire(features []FeatureRange) bool {
	return slices.ContainsFunc(features, func(f FeatureRange) bool { return strings.HasPrefix(f.Name, private.FeaturePrefix) })
}

// RunsKafka reports whether a broker's latest registration came from Apache Kafka. A single node may have announced no feature, but has
// registered both of its roles with one incarnation id.
func (i *Image) RunsKafka(id int32) bool {
	b, c := i.Broker(id), i.Controller(id)
	return b != nil && !runsQuire(b.Features) && (c == nil || c.IncarnationID != b.IncarnationID)
}
