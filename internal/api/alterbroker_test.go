package api

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// A Kafka controller accepts every broker config that reaches it.
func TestBrokerChecksItsConfigsBeforeForwarding(t *testing.T) {
	h := Metadata{Node: &Node{ID: 1, Image: metadata.Empty, Config: func(*metadata.Image) config.Layers { return config.Layers{} }}}
	acceptAll := func(_ context.Context, req kmsg.Request, _ acl.Session) kmsg.Response {
		n := len(req.(*kmsg.IncrementalAlterConfigsRequest).Resources)
		return &kmsg.IncrementalAlterConfigsResponse{Resources: make([]kmsg.IncrementalAlterConfigsResponseResource, n)}
	}
	for value, want := range map[string]int16{"1000": 0, "0": kerr.InvalidRequest.Code, "soon": kerr.InvalidRequest.Code} {
		for _, name := range []string{"", "1"} {
			req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
				{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "log.retention.ms", Value: &value}}},
				{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"},
			}}
			got := h.forwardChecked(t.Context(), req, acl.Session{}, acceptAll).(*kmsg.IncrementalAlterConfigsResponse).Resources
			if len(got) != 2 || got[0].ErrorCode != want || got[1].ErrorCode != 0 {
				t.Errorf("broker %q, value %s: %+v", name, value, got)
			}
		}
	}
}
