package node

import (
	"context"
	"log/slog"
	"net"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
)

// Options of a node. Properties are those of server.properties; what they leave out makes a whole node on ./data at 127.0.0.1:9092.
type Options struct {
	Properties map[string]string
	FS         vfs.FS // nil: the operating system's
	Log        *slog.Logger
	// Console serves the web console even if Properties do not set console.listener.
	Console bool
	// Listen replaces net.Listen, for tests.
	Listen func(network, address string) (net.Listener, error)
	// Dial replaces the network towards other nodes, for tests.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// ClusterID, if set, is the id to format empty log directories with. Directories of another cluster stop the start.
	ClusterID string
	// AskForClusterID takes ClusterID from the controllers. Unlike a node that joins, the node may then reuse the id of a former broker.
	AskForClusterID bool
	// Bootstrap and Voters are what a new cluster starts with, if this start formats the metadata directory: more metadata
	// records, and the controllers of a dynamic quorum.
	Bootstrap []kmeta.Record
	Voters    []kmeta.QuorumVoter
	// Joining, if not nil, is called before each wait of the start for other nodes. The settings and ports have been checked by then.
	Joining func()

	Hooks TestHooks
}

// A Node is a broker, a controller or both, whose start is complete.
type Node struct {
	*shared
	options  Options
	broker   *brokerRole
	services *services
	http     httpListeners
	outcome  *outcome
}

func (o Options) withDefaults() Options {
	if o.FS == nil {
		o.FS = vfs.OS()
	}
	if network := o.Hooks.Network; network != nil {
		o.Listen, o.Dial = network.Listen, network.DialContext
	}
	if o.Joining == nil {
		o.Joining = func() {}
	}
	return o
}

// ID is node.id.
func (n *Node) ID() int32 { return n.id }

// Image is the metadata that the node shows to clients.
func (n *Node) Image() *metadata.Image { return n.broker.image() }

// Quorum is what the node knows of the controller quorum.
func (n *Node) Quorum() quorum.Status { return n.quorum.Status().Load() }

// Replicas are the node's partitions.
func (n *Node) Replicas() *replica.Manager { return n.broker.replicas }

// Addr is where this machine reaches the first broker listener, or the first controller listener of a node that is no broker.
func (n *Node) Addr() string {
	for _, l := range n.net.listeners {
		if l.controller && n.broker.isBroker() {
			continue
		}
		host, port := splitAddr(l.bound.Addr())
		if wildcard(host) {
			host = "localhost"
		}
		return net.JoinHostPort(host, itoa(int(port)))
	}
	return ""
}

// AdminAddr is the address of the admin listener, "" if there is none.
func (n *Node) AdminAddr() string { return n.http.adminAddr }

// ConsoleURL is the URL of the web console, "" if there is none.
func (n *Node) ConsoleURL() string { return n.http.console.URL() }

// SchemaRegistryURL is the URL of the schema registry, "" if there is none.
func (n *Node) SchemaRegistryURL() string { return n.http.registry.URL() }
