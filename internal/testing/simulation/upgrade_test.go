package simulation

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire"
)

// olderController answers as one of 0.5.0 does, but takes no part in the quorum.
func (c *cluster) olderController(id int32, fetchError int16) (stop func()) {
	l, err := c.net.listen("tcp", address(id, controllerPort))
	c.must(err)
	server := wire.NewServer([]wire.API{
		{Key: kmsg.ApiVersions.Int16(), Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(&kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{
				{ApiKey: kmsg.ApiVersions.Int16()}, {ApiKey: kmsg.Fetch.Int16(), MaxVersion: 17},
			}})
		}},
		{Key: kmsg.Fetch.Int16(), Max: 17, Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(&kmsg.FetchResponse{Version: 17, ErrorCode: fetchError})
		}},
	}, wire.Limits{RequestBytesMax: 1 << 20}, c.log)
	served := background(func() error { return server.Serve(wire.Listener{Name: "CONTROLLER", Listener: l}) })
	return func() {
		c.must(server.Shutdown(context.Background()))
		<-served
	}
}

// askActive sends a request to the active controller.
func (c *cluster) askActive(req kmsg.Request) kmsg.Response {
	resp, err := c.hosts[1].clients.Load().Request(c.t.Context(), address(c.hosts[1].node.Load().Quorum().Leader, controllerPort), req)
	c.must(err)
	return resp
}

func TestANodeStartsOnlyOnceOlderReleasesHaveStopped(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.askActive(&kmsg.ControllerRegistrationRequest{
			ControllerID: 3, IncarnationID: kmeta.RandomUUID(),
			Features: []kmsg.ControllerRegistrationRequestFeature{{Name: "quire.election.version", MaxSupportedVersion: 1}},
		})
		c.stop(1, 2, 3)
		stop := c.olderController(3, 0)
		c.refusedUnchanged(2, "10.0.0.3:9093", "before 0.6.0", "stop all nodes")
		stop()

		stop = c.olderController(3, kerr.ClusterAuthorizationFailed.Code) // any release closes the connection then
		c.start(1, 2)
		stop()
		c.heal()
	})
}

func TestABrokerOfAnOlderReleaseIsNotRegistered(t *testing.T) {
	scenario(t, func(c *cluster) {
		resp := c.askActive(foreignRegistration(9, private.PingFeature)).(*kmsg.BrokerRegistrationResponse)
		if _, hasLimits := c.partition("t").Limits(); resp.ErrorCode != kerr.UnsupportedVersion.Code || !hasLimits {
			t.Errorf("the answer is %v, and the partition has limits: %v", kerr.ErrorForCode(resp.ErrorCode), hasLimits)
		}
	})
}

// foreignRegistration is that of a Kafka broker, unless it announces a feature.
func foreignRegistration(id byte, announced ...private.Feature) *kmsg.BrokerRegistrationRequest {
	req := &kmsg.BrokerRegistrationRequest{BrokerID: int32(id), ClusterID: clusterID, IncarnationID: [16]byte{id}, LogDirs: [][16]byte{{id}}}
	for _, f := range metadata.SupportedFeatures(announced...) {
		feature := kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max}
		req.Features = append(req.Features, feature)
	}
	return req
}
