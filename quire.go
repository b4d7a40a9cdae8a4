// Package quire runs a Quire node, which is a Kafka broker and controller, in the caller's process.
//
// Java and the quire binary accept certificates with negative serial numbers. For the same in your program, add the line
// "godebug x509negativeserial=1" to its go.mod: Go ignores that of a dependency.
package quire

import (
	"context"
	"errors"
	"log/slog"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/node/localcluster"
)

// Options configure a node. The zero value gives a single node that stores its data in ./data and listens on
// 127.0.0.1:9092.
type Options struct {
	// Properties are the settings of Kafka's server.properties, such as "log.dirs" and "listeners".
	// Config providers are resolved, but the JAAS file in KAFKA_OPTS is not read.
	// Several nodes in one process each need their own "log.dirs", "listeners" and "admin.listener".
	Properties map[string]string
	// InMemory keeps all files in memory, so nothing survives Close. It is meant for tests.
	// The files may take an eighth of the process's memory limit. Then writes fail as on a full disk.
	InMemory bool
	// Log receives the node's log output. Nil discards it.
	Log *slog.Logger
	// Console serves the web console at its default address. Setting "console.listener" also turns it on.
	Console bool
	// ClusterID, if set, is the id to format empty log directories with. Directories of another cluster stop the start.
	ClusterID string
	// TestHooks is set by the options of package quiretest. Its content is not part of the API.
	TestHooks localcluster.Hooks
}

// A Node is a running node.
type Node struct{ node *node.Node }

// Start starts a node and returns once it serves clients. ctx bounds only the start, not the node's lifetime.
func Start(ctx context.Context, o Options) (*Node, error) {
	properties, err := config.ResolveProviders(o.Properties)
	if err != nil {
		return nil, err
	}
	nodeOptions := node.Options{
		Properties: properties,
		Log:        o.Log,
		Console:    o.Console,
		ClusterID:  o.ClusterID,
		Hooks:      o.TestHooks.TestHooks,
	}
	if o.InMemory {
		nodeOptions.FS = vfs.NewBoundedMem(1)
	}
	n, err := node.Start(ctx, nodeOptions)
	if err != nil {
		return nil, err
	}
	if err := n.EnsureTopics(ctx); err != nil {
		return nil, errors.Join(err, n.Close(ctx))
	}
	return &Node{n}, nil
}

// Addr returns the address that clients bootstrap from, such as 127.0.0.1:9092.
func (n *Node) Addr() string { return n.node.Addr() }

// AdminAddr returns the HTTP address of /metrics, /livez and /readyz, or "" if the admin listener is off.
func (n *Node) AdminAddr() string { return n.node.AdminAddr() }

// ConsoleURL returns the URL of the web console, or "" if the console is off.
func (n *Node) ConsoleURL() string { return n.node.ConsoleURL() }

// SchemaRegistryURL returns the URL of the schema registry, or "" unless "schema.registry.listener" is set.
func (n *Node) SchemaRegistryURL() string { return n.node.SchemaRegistryURL() }

// HTTPURL returns the URL at which records are written and read, or "" unless "http.listener" is set.
func (n *Node) HTTPURL() string { return n.node.HTTPURL() }

// Close shuts the node down cleanly, and all its data is on disk afterwards. Requests that are still running when ctx
// ends lose their connection.
func (n *Node) Close(ctx context.Context) error { return n.node.Close(ctx) }

// Abort stops the node as kill -9 would: nothing more is written, and the next start recovers the logs. It is meant for
// tests of recovery.
func (n *Node) Abort() { n.node.Abort() }

// Done is closed when the node has stopped. A node of a cluster stops by itself when its metadata log
// fails or another process takes its node id; Close then returns the cause.
func (n *Node) Done() <-chan struct{} { return n.node.Done() }
