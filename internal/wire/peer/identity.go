package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/wire"
)

// A name can resolve to another node for a while, as when pods restart with each other's addresses. keeps I6

// AnyNode stands for the id of a node of which only the address is known.
const AnyNode int32 = -1

// A Target is a node, and the address at which it is expected.
type Target struct {
	Node    int32
	Address string
}

// ErrWrongNode means that a Target's address has led to another node, or to another cluster.
var ErrWrongNode = errors.New("another node answers at its address")

// identityVersion is the first version of ApiVersions that names the expected cluster and node (KIP-1242).
const identityVersion = 5

// greet is negotiate, but has the other node confirm its ids if it can.
func (c *Conn) greet(ctx context.Context, clusterID string, node int32) error {
	if clusterID == "" {
		return c.negotiate(ctx)
	}
	c.unconfirmedSince = time.Now()
	if node == AnyNode {
		return c.negotiate(ctx)
	}
	err := c.learnVersions(ctx, &kmsg.ApiVersionsRequest{
		Version: identityVersion, ClientSoftwareName: "quire", ClientSoftwareVersion: "1", ClusterID: &clusterID, NodeID: node,
	})
	switch {
	case errors.Is(err, kerr.UnsupportedVersion):
		return c.negotiate(ctx)
	case errors.Is(err, kerr.RebootstrapRequired):
		return fmt.Errorf("node %d: %w, %s (%v): check DNS and advertised.listeners", node, ErrWrongNode, c.address, c.conn.RemoteAddr())
	case c.Serves(kmsg.Produce): // the controllers of Kafka and of 0.6.0 accept any ids
		c.unconfirmedSince = time.Time{}
	}
	return err
}

// misdirectedCodes are the answers to a request that was meant for another node.
var misdirectedCodes = []int16{
	kerr.NotLeaderForPartition.Code, kerr.NotController.Code, kerr.NotCoordinator.Code, kerr.UnknownTopicID.Code,
	kerr.UnknownTopicOrPartition.Code, kerr.InconsistentClusterID.Code,
}

// noteAnswer sets Misdirected. The right node gives such answers too while metadata spreads, so a new connection is spared.
func (c *Conn) noteAnswer(resp kmsg.Response) {
	if c.unconfirmedSince.IsZero() || time.Since(c.unconfirmedSince) < c.timeout {
		return
	}
	wire.Reply(resp).ErrorCodes(func(code int16) {
		c.misdirected = c.misdirected || slices.Contains(misdirectedCodes, code)
	})
}

// Misdirected reports whether a node that has not confirmed its ids has answered as another one would. The owner should dial again.
func (c *Conn) Misdirected() bool { return c.misdirected }
