package metadata

import "slices"

// RetentionFeature, in the registration of a broker in a cluster, says that it applies retention.exact and
// retention.hold.groups. It is never finalized.
var RetentionFeature = FeatureRange{Name: "quire.retention.version", Max: 1}

// ConfigsVersion is equal for two images only if their configs are.
func (i *Image) ConfigsVersion() any { return i.configs }

// IgnoresRetention reports whether a broker, which may be nil, is registered without RetentionFeature.
func (b *Broker) IgnoresRetention() bool {
	return b != nil && !slices.Contains(b.Features, RetentionFeature)
}
