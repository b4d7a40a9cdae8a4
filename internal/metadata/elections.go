package metadata

import "slices"

// ElectionFeature, in the registration of a node in a cluster, says that it takes part in the comparison of logs. It is never finalized.
var ElectionFeature = FeatureRange{Name: "quire.election.version", Max: 1}

// ComparesLogs reports whether there are several replicas, and all of their registered brokers describe their logs to the controller.
func (i *Image) ComparesLogs(replicas []int32) bool {
	return len(replicas) > 1 && !slices.ContainsFunc(replicas, func(id int32) bool {
		b := i.Broker(id)
		return b != nil && !slices.Contains(b.Features, ElectionFeature)
	})
}
