// Package inprocess starts nodes in a test's own process, as package rig starts them as processes. It is for tests that need more than
// the public package quiretest gives: the defaults of production, settings for each node, a node's state, or the error of its start.
// The test fails if a guard fires that it does not expect. Nodes log to log, which may be io.Discard.
package inprocess

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/node/localcluster"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

const startTimeout = 2 * time.Minute

// Node starts a node on a free port, and kills it at the end of the test if it still runs.
// Its files are in memory, unless log.dirs is an absolute path.
func Node(t testing.TB, log io.Writer, settings map[string]string) (*node.Node, error) {
	o := node.Options{
		Log:        logger(log),
		Properties: map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": "", "disk.reserve.bytes": "0"},
	}
	maps.Copy(o.Properties, settings)
	if !filepath.IsAbs(settings["log.dirs"]) {
		o.FS = vfs.NewMem()
	}
	ctx, cancel := context.WithTimeout(guardtest.Context(t), startTimeout)
	defer cancel()
	n, err := node.Start(ctx, o)
	if err != nil {
		return nil, err
	}
	t.Cleanup(n.Abort)
	return n, nil
}

// Cluster starts nodes with their files in memory, and closes them at the end of the test. Their ids count from 1.
func Cluster(t testing.TB, nodes int, log io.Writer, settings func(id int) map[string]string) *localcluster.Cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(guardtest.Context(t), startTimeout)
	defer cancel()
	c, err := localcluster.Start(ctx, localcluster.Options{Nodes: nodes, Log: logger(log), Properties: settings})
	if err != nil {
		t.Fatalf("starting a cluster: %v", err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Errorf("closing the cluster: %v", err)
		}
	})
	return c
}

func logger(log io.Writer) *slog.Logger { return slog.New(slog.NewTextHandler(log, nil)) }
