package simulation

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// askActive sends a request to the active controller.
func (c *cluster) askActive(req kmsg.Request) kmsg.Response {
	resp, err := c.hosts[1].clients.Load().Request(c.t.Context(), address(c.hosts[1].node.Load().Quorum().Leader, controllerPort), req)
	c.must(err)
	return resp
}

func TestAControllerOfAnOlderReleaseIsNotRegistered(t *testing.T) {
	scenario(t, func(c *cluster) {
		resp := c.askActive(&kmsg.ControllerRegistrationRequest{
			ControllerID: 9,
			Features:     []kmsg.ControllerRegistrationRequestFeature{{Name: "quire.election.version", MaxSupportedVersion: 1}},
		}).(*kmsg.ControllerRegistrationResponse)
		if resp.ErrorCode != kerr.InvalidRegistration.Code || !strings.Contains(*resp.ErrorMessage, "upgrade it") {
			t.Errorf("the answer is %v", kerr.ErrorForCode(resp.ErrorCode))
		}
	})
}

func TestABrokerOfAnOlderReleaseIsNotRegistered(t *testing.T) {
	scenario(t, func(c *cluster) {
		for release, features := range map[string][]private.Feature{
			"0.5.0": {private.PingFeature},
			"0.7.0": {private.PingFeature, private.RulesFeature},
		} {
			resp := c.askActive(foreignRegistration(9, features...)).(*kmsg.BrokerRegistrationResponse)
			if _, hasLimits := c.partition("t").Limits(); resp.ErrorCode != kerr.UnsupportedVersion.Code || !hasLimits {
				t.Errorf("%s gets %v, and the partition has limits: %v", release, kerr.ErrorForCode(resp.ErrorCode), hasLimits)
			}
		}
	})
}

// foreignRegistration is that of a Kafka broker, unless it announces a feature.
func foreignRegistration(id byte, announced ...private.Feature) *kmsg.BrokerRegistrationRequest {
	req := &kmsg.BrokerRegistrationRequest{
		BrokerID: int32(id), ClusterID: clusterID, IncarnationID: [16]byte{id}, LogDirs: [][16]byte{{id}},
	}
	for _, f := range metadata.SupportedFeatures(announced...) {
		feature := kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max}
		req.Features = append(req.Features, feature)
	}
	return req
}
