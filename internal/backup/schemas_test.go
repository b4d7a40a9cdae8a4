package backup

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func TestOptionsForAllTopicsLoseNoSchemas(t *testing.T) {
	guardtest.Expect(t, guard.SkipRecord) // the records of fill are no schemas
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 1)
		s.createTopic(schemasTopic, 1)
		s.fill(schemasTopic, 0, 2)
		until, earlier := time.Now(), s.read(schemasTopic)
		time.Sleep(time.Second)
		s.fill(schemasTopic, 0, 2)
		all := s.read(schemasTopic)
		s.backUp(store)

		s.deleteTopic(schemasTopic)
		s.restore(store, RestoreOptions{Topics: map[string]string{schemasTopic: ""}, Until: until})
		same(t, "the schemas that are restored alone", s.read(schemasTopic), earlier)

		s.deleteTopic(schemasTopic)
		s.deleteTopic("t")
		p := s.restore(store, RestoreOptions{Until: until, Configs: map[string]string{"cleanup.policy": "delete"}})
		same(t, "the schemas", s.read(schemasTopic), all)
		for _, target := range p.Topics {
			want := map[string]string{schemasTopic: "compact", "t": "delete"}[target.Name]
			same(t, "the policy of "+target.Name, target.configs["cleanup.policy"], want)
		}
	})
}
