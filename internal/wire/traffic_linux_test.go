package wire

import (
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestALargeResponseCountsAsItArrives(t *testing.T) {
	const size = 32 << 20
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	client := must.Get(net.Dial("tcp", listener.Addr().String()))
	defer client.Close()
	socket := must.Get(listener.Accept()).(*net.TCPConn)
	defer socket.Close()
	server := NewServer(nil, Limits{}, slog.New(slog.DiscardHandler))
	c := &Conn{server: server, stream: socket, socket: must.Get(socket.SyscallConn())}
	sent := func() int64 {
		bytes, _ := server.Traffic()
		return bytes
	}
	sent()

	written := make(chan error, 1)
	go func() { written <- c.write(make([]byte, size)) }()
	must.Get(io.CopyN(io.Discard, client, 1))
	if early := sent(); early > size/2 {
		t.Errorf("%d bytes count before the client has read them", early)
	}
	must.Get(io.CopyN(io.Discard, client, size-1))
	must.Succeed(t, <-written)
	spinUntil(t, "all bytes count", func() bool { return sent() == size })
	spinUntil(t, "the idle connection is no longer watched", func() bool { return sent() == size && !c.draining.Load() })
}
