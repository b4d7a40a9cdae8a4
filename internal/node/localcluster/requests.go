package localcluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	pollEvery = 5 * time.Millisecond
	// requestTimeoutMs is for the requests that have a field for it. The caller's context ends the wait.
	requestTimeoutMs = 30_000
)

// ownPrincipal is a super user of every cluster with an authorizer. No login leads to a principal of its type.
var ownPrincipal = auth.Principal{Type: "Quire", Name: "test"}

// ownClient sends requests to a node. Its client id is that of a node, so that no injected fault applies. keeps I3
func ownClient(n *node.Node) kmsg.Requestor {
	return n.LocalClient(acl.Session{Principal: ownPrincipal, Host: netip.MustParseAddr(loopback), ClientID: peer.ClientID(0)})
}

var (
	errNoMajority = errors.New("no majority of the nodes runs, so there is no controller: restart the stopped nodes first")
	errNoNode     = errors.New("all nodes are stopped: restart them first")
)

// newestNode returns the running node that has the newest metadata.
func (c *Cluster) newestNode() (newest *node.Node, _ error) {
	for _, id := range c.IDs() {
		if n := c.Node(id); n != nil && (newest == nil || n.Image().Offset() > newest.Image().Offset()) {
			newest = n
		}
	}
	if newest == nil {
		return nil, errNoNode
	}
	return newest, nil
}

// adminNode is newestNode for a request that needs the controller.
func (c *Cluster) adminNode() (*node.Node, error) {
	if !c.HasMajority() {
		return nil, errNoMajority
	}
	return c.newestNode()
}

// everyNodeSees reports whether the metadata of all running nodes meets a condition.
func (c *Cluster) everyNodeSees(condition func(*metadata.Image) bool) bool {
	return !slices.ContainsFunc(c.IDs(), func(id int) bool {
		n := c.Node(id)
		return n != nil && !condition(n.Image())
	})
}

// awaitMetadata waits until all running nodes know what one of them knows now.
func (c *Cluster) awaitMetadata(ctx context.Context) error {
	n, err := c.newestNode()
	if err != nil {
		return err
	}
	offset := n.Image().Offset()
	return poll(ctx, func() error {
		if !c.everyNodeSees(func(img *metadata.Image) bool { return img.Offset() >= offset }) {
			return notYet("a node does not have the newest metadata")
		}
		return nil
	})
}

// A pendingError says why a wait goes on.
type pendingError struct{ reason string }

func (e *pendingError) Error() string { return e.reason }

func notYet(format string, args ...any) error { return &pendingError{fmt.Sprintf(format, args...)} }

// poll repeats an attempt while its error comes from notYet, or is one that Kafka's clients retry.
func poll(ctx context.Context, attempt func() error) error {
	for {
		err := attempt()
		if _, pending := errors.AsType[*pendingError](err); !pending && !kerr.IsRetriable(err) {
			return err
		}
		if !timing.Sleep(ctx, pollEvery) {
			return fmt.Errorf("the wait is over, and %w", err)
		}
	}
}
