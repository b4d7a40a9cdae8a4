package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/kmeta"
)

func TestAClientFindsTheControllerBeforeControllersRegister(t *testing.T) {
	const address = "127.0.0.1:9093"
	n, _ := simulatedNode(t, Options{
		FS:         vfs.NewMem(),
		Properties: local("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://"+address, "controller.quorum.voters", "1@"+address),
		Bootstrap:  []kmeta.Record{&kmeta.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: controller.RegistrationLevel - 1}},
	})
	if level := n.Image().MetadataVersion(); level >= controller.RegistrationLevel {
		t.Fatalf("metadata.version is %d", level)
	}
	resp := dialSimulated(t, n, address).ask(&kmsg.DescribeClusterRequest{Version: 1, EndpointType: 2}).(*kmsg.DescribeClusterResponse)
	if resp.ControllerID != 1 || len(resp.Brokers) != 1 || resp.Brokers[0].Port != 9093 {
		t.Errorf("the controllers are described as %+v", resp)
	}
}
