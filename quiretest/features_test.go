package quiretest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestRunningControllerRegistersAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := quiretest.NewNetwork()
		cluster := quiretest.StartCluster(t, 3, quiretest.OnNetwork(network))
		client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...), kgo.Dialer(network.DialContext))
		must.Succeed(t, err)
		defer client.Close()
		upgrade := func() error {
			time.Sleep(5 * time.Second) // of the simulated clock
			resp, err := (&kmsg.UpdateFeaturesRequest{TimeoutMillis: 5000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
				{Feature: "metadata.version", MaxVersionLevel: 33, UpgradeType: 1}}}).RequestWith(t.Context(), client)
			must.Succeed(t, err)
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		unregister := func(id int) error {
			resp, err := (&kmsg.UnregisterControllerRequest{ControllerID: int32(id)}).RequestWith(t.Context(), client)
			must.Succeed(t, err)
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		must.Succeed(t, upgrade())
		id := 1
		if err = unregister(id); err == kerr.InvalidRequest { // the active one
			id = 2
			err = unregister(id)
		}
		must.Succeed(t, err)
		must.Succeed(t, upgrade())

		cluster.Stop(id)
		must.Succeed(t, upgrade())
		must.Succeed(t, unregister(id))
		if err := upgrade(); err != kerr.InvalidUpdateVersion {
			t.Errorf("with a voter that is not registered, a feature change gives %v", err)
		}
	})
}
