package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/wire/peer"
)

// ErrKafkaVoter means that this controller has connected to an Apache Kafka controller.
var ErrKafkaVoter = errors.New("it is an Apache Kafka controller, which cannot share a quorum with Quire: " +
	"stop all controllers, then start them all as the same program")

func kafkaVoter(address string) error {
	return fmt.Errorf("the controller at %s: %w", address, ErrKafkaVoter)
}

func foreignCluster(address, clusterID string) error {
	return fmt.Errorf("the controller at %s belongs to another cluster than %s, the cluster id in this node's meta.properties: "+
		"correct the addresses of the controllers, or format an empty directory with their cluster id (INCONSISTENT_CLUSTER_ID)",
		address, clusterID)
}

// Survey asks the controllers at addresses whether a node of clusterID can join them. It fails if most belong to another
// cluster, or if the node is a controller and one of them runs Kafka. Controllers that do not answer are ignored.
func Survey(ctx context.Context, d *peer.Dialer, addresses []string, clusterID string, controller bool) error {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout())
	defer cancel()
	problems := make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			conn, err := d.Connect(ctx, address)
			if err != nil {
				return
			}
			defer conn.Close()
			if conn.Serves(kmsg.Metadata) { // a broker ignores the cluster id of a Fetch
				resp, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, conn)
				if err == nil && resp.ErrorCode == 0 && resp.ClusterID != clusterID {
					problems[i] = foreignCluster(address, clusterID)
				}
				return
			}
			req := kmsg.NewPtrFetchRequest()
			req.ClusterID = &clusterID
			switch resp, err := req.RequestWith(ctx, conn); {
			case err == nil && resp.ErrorCode == kerr.InconsistentClusterID.Code:
				problems[i] = foreignCluster(address, clusterID)
			case controller && conn.Serves(kmsg.Vote):
				problems[i] = kafkaVoter(address)
			case err == nil:
				cancel() // so that a silent host does not delay the start
			}
		})
	}
	asking.Wait()
	problems = slices.DeleteFunc(problems, func(err error) bool { return err == nil })
	for _, err := range problems {
		if errors.Is(err, ErrKafkaVoter) || len(problems) > len(addresses)/2 {
			return err
		}
	}
	return nil
}
