package metadata

import (
	"slices"

	"github.com/quire-log/quire/internal/private"
)

// ComparesLogs reports whether there are several replicas, and all of their registered brokers describe their logs to the controller.
func (i *Image) ComparesLogs(replicas []int32) bool {
	return len(replicas) > 1 && !slices.ContainsFunc(replicas, func(id int32) bool {
		b := i.Broker(id)
		return b != nil && !b.Has(private.ElectionFeature)
	})
}

// RecordsLosses reports whether the controller can record that a partition's only in-sync replica has lost records, and so compare
// it with the other replicas. Below DirectoriesLevel it does so by the leader recovery state, which earlier releases do not.
func (i *Image) RecordsLosses(replicas []int32) bool {
	if len(replicas) < 2 {
		return false
	}
	if i.MetadataVersion() >= DirectoriesLevel {
		return true
	}
	for b := range i.Brokers() { // any of them may be a controller too, and controllers do not register at every level
		if !b.Has(private.LastISRFeature) {
			return false
		}
	}
	for c := range i.Controllers() {
		if !i.NodeHas(c.ID, private.LastISRFeature) {
			return false
		}
	}
	return true
}
