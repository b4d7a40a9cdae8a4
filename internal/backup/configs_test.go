package backup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/quiretest"
)

func (s *site) set(kind int8, name string, configs map[string]string) {
	s.t.Helper()
	resource := Resource{Type: kind, Name: name, Configs: configs}
	ok(s.t, setConfigs(s.t.Context(), s.cluster(), resource, slices.Collect(maps.Keys(configs))...))
	time.Sleep(100 * time.Millisecond)
}

func (s *site) configs(kind int8, name string) map[string]string {
	s.t.Helper()
	all, err := describeResources(s.t.Context(), s.cluster(), s.Addr(1), []Resource{{Type: kind, Name: name}})
	ok(s.t, err)
	if len(all) == 0 {
		return nil
	}
	delete(all[0].Configs, "min.insync.replicas") // the controller sets it
	return all[0].Configs
}

func TestConfigsOfGroupsAndBrokersAreRestored(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, store := newSite(t, 1), Store{newMemory()}
		s.createTopic("t", 1)
		group := map[string]string{"share.auto.offset.reset": "earliest", "consumer.session.timeout.ms": "55000"}
		s.set(groupResource, "g", group)
		s.set(metricsResource, "m", map[string]string{"interval.ms": "1234"})
		s.set(brokerResource, "", map[string]string{"log.retention.ms": "999999999", "log.cleaner.threads": "2", metadata.ThrottleKey: "5"})
		s.set(brokerResource, "1", map[string]string{"log.cleaner.backoff.ms": "777", "listener.name.plaintext.ssl.key.password": "secret"})
		s.backUp(store)
		if text := fmt.Sprintf("%#v", s.backUp(store).Resources); strings.Contains(text, ".state.") || strings.Contains(text, "secret") {
			t.Fatal("the backup has", text)
		}

		target := newSite(t, 1)
		p := target.restore(store, RestoreOptions{})
		same(t, "the group", target.configs(groupResource, "g"), group)
		same(t, "the subscription", target.configs(metricsResource, "m"), map[string]string{"interval.ms": "1234"})
		same(t, "the brokers", target.configs(brokerResource, ""),
			map[string]string{"log.retention.ms": "999999999", "log.cleaner.threads": "2"})
		fails(t, errors.New(fmt.Sprint(p.Warnings)), "listener.name.plaintext.ssl.key.password")

		used := newSite(t, 1, quiretest.With("group.consumer.max.session.timeout.ms", "50000"))
		used.createTopic("theirs", 1)
		used.set(brokerResource, "", map[string]string{"log.cleaner.threads": "1"})
		p = used.restore(store, RestoreOptions{})
		same(t, "the brokers of a cluster in use", used.configs(brokerResource, ""), map[string]string{"log.cleaner.threads": "1"})
		fails(t, errors.New(fmt.Sprint(p.Warnings)), "it would change the topics that the cluster already has")
		same(t, "the group within other bounds", used.configs(groupResource, "g"), map[string]string{"share.auto.offset.reset": "earliest"})
		fails(t, errors.New(fmt.Sprint(p.Refused)), "consumer.session.timeout.ms=55000")
	})
}

func TestDefaultsOfTheTargetDeleteNothing(t *testing.T) {
	for key, value := range map[string]string{
		"log.cleanup.policy": "compact", "log.retention.ms": "1000", "log.retention.bytes": "1", "message.max.bytes": "100",
		"log.message.timestamp.before.max.ms": "1", "log.retention.exact": "true", "log.retention.hours": "1000",
	} {
		t.Run(key, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s, store := newSite(t, 1), Store{newMemory()}
				s.createTopic("t", 1, "segment.ms=1000")
				s.fill("t", 0, 5)
				s.backUp(store)
				target := newSite(t, 1, quiretest.With(key, value))
				target.restore(store, RestoreOptions{})
				for range 3 {
					time.Sleep(5 * time.Minute)
					target.fill("t", 0, 1)
				}
				same(t, "the restored records", target.read("t")[0].below(5), s.read("t")[0])
				described, err := target.admin.DescribeTopicConfigs(t.Context(), "t")
				ok(t, err)
				own := 0
				for _, c := range described[0].Configs {
					if c.Source == kmsg.ConfigSourceDynamicTopicConfig && c.Key != "segment.ms" {
						own++
					}
				}
				same(t, "whether the topic overrides a default", own == 1, key != "log.retention.hours") // which keeps more
			})
		})
	}
}
