package simulation

import (
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// keeps schemaregistry I10
func TestValidationWhileTheRegistryIsUnavailable(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.add(1) // it validates without serving the registry
		c.add(2, "schema.registry.listener="+address(2, 8081))
		c.add(3)
		c.heal()
		c.must(c.create(schemasTopic, []int32{3}, "cleanup.policy=compact", "min.insync.replicas=1"))
		c.must(c.create("t", []int32{1, 2}, "confluent.value.schema.validation=true"))
		c.must(c.create("r", []int32{1, 2}, "confluent.value.schema.validation=true",
			"confluent.value.subject.name.strategy=RecordNameStrategy"))
		c.heal()
		withID := func(id byte) string { return string([]byte{0, 0, 0, 0, id, 2}) }
		write := func(id byte) error { return errorOf(c.produce(1, "t", plain, withID(id))) }
		c.expectOfRegistry(2, "POST", "/subjects/t-value/versions", `"int"`, http.StatusOK)
		c.expectOfRegistry(2, "POST", "/subjects/F/versions", `{"type":"fixed","name":"F","size":1}`, http.StatusOK)
		c.must(write(1))

		first, err := c.initProducer(1, nil)
		c.must(err)
		second := first
		second.sequence++

		c.stop(3)
		c.must(write(1))
		c.must(errorOf(c.produce(1, "r", plain, withID(2)))) // its schema is not parsed yet
		c.expectError(errorOf(c.produce(1, "t", first, withID(3))), kerr.NotEnoughReplicas)
		c.expectError(errorOf(c.produce(1, "t", second, withID(1))), kerr.NotEnoughReplicas) // keeps api I6
		c.must(errorOf(c.produce(1, "t", first, withID(1))))
		c.must(errorOf(c.produce(1, "t", second, withID(1))))
		c.expectError(errorOf(c.produce(1, "t", plain, "text")), kerr.InvalidRecord)
		time.Sleep(20 * time.Second)
		c.shows(1, "/health", "cannot read its topic")
		c.shows(1, "/health", "The value has no schema id")
		c.shows(1, "/metrics", "quire_schema_registry_up 0")
		c.shows(1, "/metrics", `quire_schema_validation_failures_total{reason="unavailable"} 1`)

		c.heal()
		c.expectError(write(2), kerr.InvalidRecord)
		c.shows(1, "/metrics", "quire_schema_registry_up 1")
		c.expectOfRegistry(2, "DELETE", "/subjects/t-value", "", http.StatusOK)
		time.Sleep(6 * time.Second)
		c.expectError(write(1), kerr.InvalidRecord)
	})
}
