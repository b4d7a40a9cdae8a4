package topics

import (
	"cmp"
	"maps"

	"github.com/quire-log/quire/internal/schemaregistry"
)

// newValidations returns the validations that changes of a topic's settings turn on or alter.
func newValidations(topic string, now []setting, changes map[string]*string) []schemaregistry.Demand {
	configs := map[string]string{}
	for _, s := range now {
		configs[s.Key] = s.Value
	}
	after := maps.Clone(configs)
	for key, value := range changes {
		after[key] = *cmp.Or(value, new(""))
	}
	return schemaregistry.NewDemands(topic, configs, after)
}
