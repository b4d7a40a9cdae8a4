package released

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memnet"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// fakeBroker answers admin queries with a status.
func (t releasedTest) fakeBroker(network *memnet.Network, address string, status int) {
	apis := []wire.API{
		{Key: kmsg.ApiVersions.Int16(), Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(&kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{
				{ApiKey: kmsg.ApiVersions.Int16()}, {ApiKey: kmsg.Metadata.Int16()},
			}})
		}},
		{Key: private.AdminKey, Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(private.AdminResponse(status, nil))
		}},
	}
	l, err := network.Listen("tcp", address)
	t.must(err)
	server, served := wire.NewServer(apis, wire.Limits{RequestBytesMax: 1 << 20}, slog.New(slog.DiscardHandler)), make(chan error)
	go func() { served <- server.Serve(wire.Listener{Name: "PLAINTEXT", Listener: l}) }()
	t.Cleanup(func() {
		t.must(server.Shutdown(context.Background()))
		t.must(<-served)
	})
}

// contents returns the files below dir, apart from its lock.
func (t releasedTest) contents(dir string) map[string]string {
	files := map[string]string{}
	t.must(filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == ".lock" {
			return err
		}
		data, err := os.ReadFile(name)
		files[name] = string(data)
		return err
	}))
	return files
}

func TestANodeStartsOnlyOnceOlderReleasesHaveStopped(t *testing.T) {
	for name, c := range map[string]struct {
		status  int
		refused bool
	}{
		"beside 0.7.0":                    {status: http.StatusNotFound, refused: true},
		"beside an upgraded broker":       {status: http.StatusOK},
		"beside one that denies requests": {status: http.StatusForbidden},
	} {
		t.Run(name, func(test *testing.T) {
			t := newReleasedTest(test)
			dir := filepath.Join(unpack(test, golden.Root(t, "testdata", "released", "quire-0.7.0.zip")), "cluster", "1")
			stored, err := metalog.Inspect(vfs.OS(), filepath.Join(dir, storage.MetadataPartition.String()), true)
			t.must(err)
			endpoint, network := stored.Image.Broker(2).Endpoints[0], new(memnet.Network)
			other, before := peer.Address(endpoint.Host, endpoint.Port), t.contents(dir)
			t.fakeBroker(network, other, c.status)
			ctx, joining := context.WithCancel(t.ctx)
			defer joining()
			hooks := node.TestHooks{Network: network}
			_, err = node.Start(guardtest.Watch(ctx, t), node.Options{Joining: joining, Hooks: hooks, Properties: map[string]string{
				"node.id": "1", "process.roles": "broker", "log.dirs": dir, "listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": "",
				"controller.listener.names": "CONTROLLER", "controller.quorum.voters": "2@127.0.0.1:9093", "disk.reserve.bytes": "0",
			}})
			switch {
			case !c.refused && !errors.Is(err, context.Canceled):
				t.Errorf("the node has not begun to join: %v", err)
			case c.refused && (err == nil || !strings.Contains(err.Error(), other+" runs a release of Quire before 0.8.0")):
				t.Errorf("the start ends with %v", err)
			case c.refused && !maps.Equal(t.contents(dir), before):
				t.Error("the refused start has changed files")
			}
		})
	}
}
