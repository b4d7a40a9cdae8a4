package dev

import (
	"log/slog"
	"net"
	"testing"

	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/node/localcluster"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestPreferredPort(t *testing.T) {
	l, err := tcpport.Listen("tcp", must.ReservePort(t))
	must.Succeed(t, err)
	port := uint16(l.Addr().(*net.TCPAddr).Port)
	if first, second := preferredPort(port, 1), preferredPort(port-1, 2); first != 0 || second != 0 {
		t.Errorf("with port %d in use: %d and %d", port, first, second)
	}
	must.Succeed(t, l.Close())
	if got := preferredPort(port, 1); got != port {
		t.Errorf("with port %d free: %d", port, got)
	}
}

func TestSchemaRegistryGivesWayIfItsPortIsTaken(t *testing.T) {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { must.Succeed(t, l.Close()) }()
	c, err := localcluster.Start(guardtest.Context(t), localcluster.Options{
		Nodes: 1, Log: slog.New(slog.DiscardHandler), SchemaRegistry: true, SchemaRegistryPort: l.Addr().(*net.TCPAddr).Port,
	})
	must.Succeed(t, err)
	if urls := c.SchemaRegistryURLs(); len(urls) != 1 || urls[0] == "http://"+l.Addr().String() {
		t.Errorf("with %s in use, the registry is at %v", l.Addr(), urls)
	}
	must.Succeed(t, c.Close())
}
