package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// fakeBroker answers admin queries with a status. With 0 it closes the connection, as Kafka does.
func fakeBroker(t *testing.T, status int) (address string) {
	apis := []wire.API{{Key: kmsg.ApiVersions.Int16(), Handle: func(context.Context, *wire.Request) wire.Response {
		return wire.Reply(&kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{
			{ApiKey: kmsg.ApiVersions.Int16()}, {ApiKey: kmsg.Metadata.Int16()},
		}})
	}}}
	if status != 0 {
		apis = append(apis, wire.API{Key: private.AdminKey, Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(private.AdminResponse(status, nil))
		}})
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, served := wire.NewServer(apis, wire.Limits{RequestBytesMax: 1 << 20}, slog.New(slog.DiscardHandler)), make(chan error)
	go func() { served <- server.Serve(wire.Listener{Name: "PLAINTEXT", Listener: l}) }()
	t.Cleanup(func() {
		if err := errors.Join(server.Shutdown(context.Background()), <-served); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func TestOnlyABrokerOfAnOlderReleaseStopsTheStart(t *testing.T) {
	for broker, status := range map[string]int{
		"0.7.0": http.StatusNotFound, "0.8.0": http.StatusOK, "Kafka": 0,
		"one that denies requests": http.StatusForbidden, "one that is starting": http.StatusServiceUnavailable,
	} {
		err := checkRelease(t.Context(), &peer.Dialer{}, fakeBroker(t, status))
		if refused := err != nil; refused != (broker == "0.7.0") {
			t.Errorf("beside %s, the check ends with %v", broker, err)
		}
	}
}
