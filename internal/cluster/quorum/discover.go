package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A Cluster is what an unformatted node learns about a cluster from its active controller.
type Cluster struct {
	ID            string
	LeaderAddress string
	Quorum        kmsg.DescribeQuorumResponseTopicPartition
	metalog.Contents
}

// A WrongTargetError is a failure of Discover that a retry cannot fix.
type WrongTargetError struct{ error }

func (e WrongTargetError) Unwrap() error { return e.error }

func wrongTarget(format string, args ...any) error {
	return WrongTargetError{fmt.Errorf(format, args...)}
}

// Discover makes one attempt to read the metadata of the cluster whose controllers are at addresses. It changes nothing in that
// cluster. controller says whether the caller has the controller role.
func Discover(ctx context.Context, d *peer.Dialer, addresses []string, controller bool) (*Cluster, error) {
	answers, problems := make([]*Cluster, len(addresses)), make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() { answers[i], problems[i] = askClusterID(ctx, d, address, controller) })
	}
	asking.Wait()
	var c *Cluster
	var first string
	for i, a := range answers {
		switch {
		case errors.Is(problems[i], ErrKafkaVoter):
			return nil, problems[i]
		case a == nil:
		case c != nil && a.ID != c.ID:
			return nil, wrongTarget("%s belongs to cluster %s, and %s to cluster %s: name the controllers of one cluster",
				first, c.ID, addresses[i], a.ID)
		case c == nil || c.LeaderAddress == "" || a.LeaderAddress == addresses[i]:
			c, first = a, addresses[i]
		}
	}
	if c == nil {
		return nil, errors.Join(problems...)
	}
	if c.LeaderAddress == "" {
		return nil, fmt.Errorf("%s knows no active controller: start a majority of the voters", first)
	}
	return c, c.read(ctx, d)
}

// FindLeader returns the address of the active controller, or "" if no controller at addresses knows one. It fails if an address
// refuses the question or is not a controller listener.
func FindLeader(ctx context.Context, d *peer.Dialer, addresses []string, clusterID string) (string, error) {
	leaders, refusals := make([]string, len(addresses)), make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			c, err := askClusterID(ctx, d, address, false)
			if _, refused := errors.AsType[WrongTargetError](err); refused {
				refusals[i] = err
			} else if err == nil && c.ID == clusterID {
				leaders[i] = c.LeaderAddress
			}
		})
	}
	asking.Wait()
	return cmp.Or(leaders...), cmp.Or(refusals...)
}

// askClusterID asks the controller at an address for its cluster id and its leader.
func askClusterID(ctx context.Context, d *peer.Dialer, address string, controller bool) (*Cluster, error) {
	conn, err := d.Connect(ctx, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*d.Timeout())
	defer cancel()
	if conn.Serves(kmsg.Metadata) {
		return nil, wrongTarget("%s is a broker's listener for clients, not a controller listener: %s",
			address, adviseControllers(ctx, conn))
	}
	if controller && conn.Serves(kmsg.Vote) {
		return nil, wrongTarget("%w; to join as a broker only, set process.roles=broker", kafkaVoter(address))
	}
	const controllerEndpoints = 2
	resp, err := (&kmsg.DescribeClusterRequest{EndpointType: controllerEndpoints}).RequestWith(ctx, conn)
	if err != nil {
		return nil, err
	}
	switch err := kerr.ErrorForCode(resp.ErrorCode); {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return nil, wrongTarget("%s does not tell this node the cluster id: its principal needs Alter and ClusterAction on the cluster, "+
			"or a place in super.users (%s)", address, kerr.ClusterAuthorizationFailed.Message)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", address, err)
	case resp.ClusterID == "":
		return nil, fmt.Errorf("%s has no cluster id", address)
	}
	c := &Cluster{ID: resp.ClusterID}
	for _, b := range resp.Brokers {
		if b.NodeID == resp.ControllerID {
			c.LeaderAddress = peer.Address(b.Host, uint16(b.Port))
		}
	}
	if _, _, err := Ask(ctx, conn); err == nil { // only the leader answers, and this address is known to work
		c.LeaderAddress = address
	}
	return c, nil
}

// adviseControllers returns advice for a user who gave a broker's address instead of a controller's. It asks that broker for the
// controllers' addresses.
func adviseControllers(ctx context.Context, broker *peer.Conn) string {
	_, voters, err := Ask(ctx, broker)
	if err != nil {
		return "give the address of a listener in controller.listener.names, usually on port 9093"
	}
	var addresses []string
	for _, v := range voters {
		if len(v.Listeners) > 0 {
			addresses = append(addresses, peer.Address(v.Listeners[0].Host, v.Listeners[0].Port))
		}
	}
	if len(addresses) == 0 {
		return "that node has none, so restart it with one, as in --override listeners=PLAINTEXT://HOST:9092,CONTROLLER://HOST:9093, " +
			"and give that address"
	}
	return "the controllers are at " + strings.Join(addresses, ",")
}

// Ask sends DescribeQuorum to a node, and returns the state of the quorum and the addresses of its voters.
func Ask(
	ctx context.Context, node kmsg.Requestor,
) (p kmsg.DescribeQuorumResponseTopicPartition, voters []kmsg.DescribeQuorumResponseNode, err error) {
	req := &kmsg.DescribeQuorumRequest{
		Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: metadataTopic, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}},
	}
	resp, err := req.RequestWith(ctx, node)
	if err != nil {
		return p, nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return p, nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode),
			errors.New("the DescribeQuorum response does not have exactly one partition"))
	}
	p = resp.Topics[0].Partitions[0]
	return p, resp.Nodes, kerr.ErrorForCode(p.ErrorCode)
}

// read replays the leader's metadata log up to its high watermark. It fetches without a replica id, so the leader does not list it as
// an observer.
func (c *Cluster) read(ctx context.Context, d *peer.Dialer) error {
	conn, err := d.Connect(ctx, c.LeaderAddress)
	if err != nil {
		return fmt.Errorf("the active controller: %w", err)
	}
	defer conn.Close()
	c.Quorum, _, err = Ask(ctx, conn)
	scan := metalog.NewScan()
	for end := Offset(0); err == nil && int64(end) < c.Quorum.HighWatermark; {
		err = c.fetch(ctx, conn, scan)
		next, _ := scan.Position()
		if err == nil && next <= end {
			err = fmt.Errorf("it sends nothing after offset %d", end)
		}
		end = next
	}
	c.Contents = scan.Contents()
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return wrongTarget("%s does not give this node the metadata log: its principal needs ClusterAction on the cluster (%s)",
			c.LeaderAddress, kerr.ClusterAuthorizationFailed.Message)
	case err != nil:
		return fmt.Errorf("the active controller at %s: %w", c.LeaderAddress, err)
	case c.Image.MetadataVersion() <= 0:
		return fmt.Errorf("the active controller at %s has not written the cluster's first records", c.LeaderAddress)
	}
	return nil
}

func (c *Cluster) fetch(ctx context.Context, conn *peer.Conn, scan *metalog.Scan) error {
	end, epoch := scan.Position()
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.LastFetchedEpoch = int64(end), int32(epoch)
	p.CurrentLeaderEpoch = c.Quorum.LeaderEpoch
	p.PartitionMaxBytes = metalog.ReadBytes
	req := kmsg.NewPtrFetchRequest()
	req.ClusterID = &c.ID
	req.ReplicaID, req.ReplicaState.ID = -1, -1
	req.MaxBytes = metalog.ReadBytes
	req.Topics = metadataFetchTopics(p)
	resp, err := req.RequestWith(ctx, conn)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the Fetch response does not have exactly one partition"))
	}
	r := &resp.Topics[0].Partitions[0]
	if err := cmp.Or(kerr.ErrorForCode(resp.ErrorCode), kerr.ErrorForCode(r.ErrorCode)); err != nil {
		return err
	}
	if r.SnapshotID.EndOffset <= 0 {
		return scan.Add(slices.Clone(r.RecordBatches)) // the image may point into these bytes
	}
	id := metalog.SnapshotID{End: Offset(r.SnapshotID.EndOffset), Epoch: Epoch(r.SnapshotID.Epoch)}
	from := kmsg.NewFetchSnapshotRequest()
	from.ClusterID, from.ReplicaID = &c.ID, -1
	send := func(req kmsg.Request) (kmsg.Response, error) { return conn.Request(ctx, req) }
	s, err := downloadSnapshot(id, from, Epoch(c.Quorum.LeaderEpoch), [16]byte{}, send)
	if err == nil {
		scan.Install(s)
	}
	return err
}
