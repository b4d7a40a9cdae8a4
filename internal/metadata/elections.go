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
