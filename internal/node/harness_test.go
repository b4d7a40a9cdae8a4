package node

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

// local returns the properties of a node on a free port, without an admin listener or fsync, and then the given pairs.
func local(pairs ...string) map[string]string {
	properties := map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": "", config.FlushMessagesKey: config.FlushNever,
	}
	for i := 0; i < len(pairs); i += 2 {
		properties[pairs[i]] = pairs[i+1]
	}
	return properties
}

// mustStart starts a node that the caller stops.
func mustStart(t testing.TB, o Options) *Node {
	t.Helper()
	o.Hooks.KeepLogsDeferred = true
	n, err := Start(guardtest.Context(t), o)
	must.Succeed(t, err)
	return n
}

// startWith starts a node that is closed at the end of the test.
func startWith(t testing.TB, o Options) *Node {
	t.Helper()
	n := mustStart(t, o)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := n.Close(ctx); err != nil {
			t.Errorf("closing the node: %v", err)
		}
	})
	return n
}

// startNode starts a node in memory that logs to the test. Properties come in pairs.
func startNode(t *testing.T, properties ...string) *Node {
	t.Helper()
	return startWith(t, Options{FS: vfs.NewMem(), Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Properties: local(properties...)})
}

// dataNode starts a silent node, in memory or, with dir, on disk.
func dataNode(t testing.TB, dir string, properties ...string) *Node {
	t.Helper()
	if dir == "" {
		return startWith(t, Options{FS: vfs.NewMem(), Properties: local(properties...)})
	}
	return startWith(t, Options{Properties: local(append([]string{"log.dirs", dir}, properties...)...)})
}

// writeMetadata commits records on the quorum's leader, without the checks of its controller.
func writeMetadata(t *testing.T, n *Node, records ...kmeta.Record) {
	t.Helper()
	must.Succeed(t, n.quorum.Write(t.Context(), n.quorum.Status().Load().Epoch, func(metalog.State) ([]record.Batch, error) {
		b := record.NewBuilder()
		for _, r := range records {
			b.Add(record.Record{Value: kmeta.AppendValue(nil, r, 0)})
		}
		batch, err := b.Batch(nil)
		return []record.Batch{batch}, err
	}))
}
