package metadata

import "github.com/quire-log/quire/internal/private"

// SchemasTopic has the data of the schema registry, in one partition.
const SchemasTopic = "_schemas"

// HoldsSchemas reports whether a topic is the one that the schema registry of some broker writes.
func (i *Image) HoldsSchemas(topic string) bool {
	if topic != SchemasTopic {
		return false
	}
	t := i.Topic(topic)
	if _, restoring := i.Restoring(t); t == nil || len(t.Partitions) != 1 || restoring || i.Mirror(t).State.ReadOnly() {
		return false
	}
	for b := range i.Brokers() {
		if b.Has(private.RegistryFeature) {
			return true
		}
	}
	return false
}
