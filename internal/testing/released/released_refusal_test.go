package released

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/wire"
)

// fakeController answers ApiVersions, Fetch and the private keys. Like every release, it closes the connection on any other request.
func (t releasedTest) fakeController(fetchError int16, privateKeys ...int16) (address string) {
	apis := []wire.API{
		{Key: kmsg.ApiVersions.Int16(), Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(&kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{
				{ApiKey: kmsg.ApiVersions.Int16()}, {ApiKey: kmsg.Fetch.Int16(), MaxVersion: 17},
			}})
		}},
		{Key: kmsg.Fetch.Int16(), Max: 17, Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(&kmsg.FetchResponse{Version: 17, ErrorCode: fetchError})
		}},
	}
	for _, key := range privateKeys {
		apis = append(apis, wire.API{Key: key, Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(&private.Message{APIKey: key})
		}})
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	t.must(err)
	server, served := wire.NewServer(apis, wire.Limits{RequestBytesMax: 1 << 20}, slog.New(slog.DiscardHandler)), make(chan error)
	go func() { served <- server.Serve(wire.Listener{Name: "CONTROLLER", Listener: l}) }()
	t.Cleanup(func() {
		t.must(server.Shutdown(context.Background()))
		t.must(<-served)
	})
	return l.Addr().String()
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
		fetchError  int16
		privateKeys []int16
		refused     bool
	}{
		"beside 0.5.0":                    {refused: true},
		"beside an upgraded controller":   {privateKeys: []int16{private.LimitsKey}},
		"beside one that denies requests": {fetchError: kerr.ClusterAuthorizationFailed.Code},
	} {
		t.Run(name, func(test *testing.T) {
			t := newReleasedTest(test)
			dir := filepath.Join(unpack(test, golden.Root(t, "testdata", "released", "quire-0.5.0.zip")), "cluster", "1")
			other, before := t.fakeController(c.fetchError, c.privateKeys...), t.contents(dir)
			ctx, joining := context.WithCancel(t.ctx)
			defer joining()
			_, err := node.Start(guardtest.Watch(ctx, t), node.Options{Joining: joining, Properties: map[string]string{
				"node.id": "1", "process.roles": "broker", "log.dirs": dir, "listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": "",
				"controller.listener.names": "CONTROLLER", "controller.quorum.voters": "2@" + other, "disk.reserve.bytes": "0",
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
