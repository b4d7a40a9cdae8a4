package controller

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
)

func TestRetentionSettingsNeedEveryBroker(t *testing.T) {
	s := newSite(t)
	s.start()
	s.create("t", 1)
	set := func(kind kmsg.ConfigResourceType, name, key, value string) string {
		r := s.IncrementalAlterConfigs(t.Context(), &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
		}}).Resources[0]
		if r.ErrorCode == 0 {
			return ""
		}
		return *r.ErrorMessage
	}
	const topic, broker = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker
	current := registration(2, -1)
	current.Features = append(current.Features,
		kmsg.BrokerRegistrationRequestFeature{Name: string(private.RulesFeature), MaxSupportedVersion: 1})
	s.register(current)
	if refusal := set(topic, "t", "retention.exact", "true"); refusal != "" {
		t.Fatal(refusal)
	}
	s.register(registration(3, -1))
	if refusal := set(topic, "t", "retention.hold.max.bytes", "1") + set(topic, "t", "retention.exact", "false"); refusal != "" {
		t.Fatalf("other changes are refused: %s", refusal)
	}
	for _, refusal := range []string{set(topic, "t", "retention.exact", "true"), set(topic, "t", "retention.hold.groups", "g"), set(broker, "", "log.retention.exact", "true")} {
		if !strings.HasPrefix(refusal, "Broker 3 runs Apache Kafka or an older Quire") {
			t.Errorf("got %q", refusal)
		}
	}
}
