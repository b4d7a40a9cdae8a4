// Package quire runs a node of Quire, the Kafka log in one Go binary, in the caller's process.
package quire

import (
	"context"
	"errors"
	"log/slog"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node"
)

// Options of a node. The zero Options make a whole node on ./data, served at 127.0.0.1:9092.
type Options struct {
	// Properties are those of Kafka's server.properties, such as "log.dirs" and "listeners".
	Properties map[string]string
	// InMemory keeps all files in memory: nothing survives Close. For tests.
	InMemory bool
	// Log takes what the node has to say; nil: nothing is said.
	Log *slog.Logger
	// Console serves the web console at its default address. Setting "console.listener" also turns it on.
	Console bool
	// ClusterID, if set, is the id to format empty log directories with. Directories of another cluster stop the start.
	ClusterID string
	// TestHooks is set by the options of package quiretest. Its content is not part of the API.
	TestHooks node.TestHooks
}

// A Node is a running node.
type Node struct{ node *node.Node }

// Start returns a node that serves, or why it cannot. ctx bounds the start alone.
func Start(ctx context.Context, o Options) (*Node, error) {
	properties, err := config.ResolveProviders(o.Properties)
	if err != nil {
		return nil, err
	}
	so := node.Options{Properties: properties, Log: o.Log, Console: o.Console, ClusterID: o.ClusterID, Hooks: o.TestHooks}
	if o.InMemory {
		so.FS = vfs.NewMem()
	}
	n, err := node.Start(ctx, so)
	if err != nil {
		return nil, err
	}
	if err := n.EnsureTopics(ctx); err != nil {
		return nil, errors.Join(err, n.Close(ctx))
	}
	return &Node{n}, nil
}

// Addr is the address that clients bootstrap from, such as 127.0.0.1:9092.
func (n *Node) Addr() string { return n.node.Addr() }

// AdminAddr is where /metrics, /livez and /readyz are served by HTTP, "" if nowhere.
func (n *Node) AdminAddr() string { return n.node.AdminAddr() }

// ConsoleURL is the URL of the web console, "" if it is not served.
func (n *Node) ConsoleURL() string { return n.node.ConsoleURL() }

// Close stops the node cleanly: everything is on disk when it returns. Requests that still run when ctx ends lose their connection.
func (n *Node) Close(ctx context.Context) error { return n.node.Close(ctx) }

// Abort stops the node at once, as the loss of its process would: nothing more is written, and the next start recovers. For tests of that.
func (n *Node) Abort() { n.node.Abort() }

// Done is closed when the node has stopped. A node of a cluster stops by itself when its metadata log
// fails or another process takes its node id; Close then returns the cause.
func (n *Node) Done() <-chan struct{} { return n.node.Done() }
