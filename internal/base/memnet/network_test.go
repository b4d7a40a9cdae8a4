package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := func(want error) func(any, error) {
			return func(_ any, err error) {
				t.Helper()
				if !errors.Is(err, want) {
					t.Fatalf("got %v, want %v", err, want)
				}
			}
		}
		var n Network
		l, err := n.Listen("tcp", ":0")
		want(nil)(l, err)
		address := l.Addr().String()
		want(syscall.EADDRINUSE)(n.Listen("tcp", address))
		client, err := n.DialContext(t.Context(), "tcp", address)
		want(nil)(client, err)
		server, err := l.Accept()
		want(nil)(server, err)

		buffer := make([]byte, bufferMax)
		client.SetDeadline(time.Now().Add(time.Hour))
		want(nil)(client.Write(buffer))
		want(os.ErrDeadlineExceeded)(client.Write(buffer))
		client.SetDeadline(time.Time{})
		time.AfterFunc(time.Hour, func() { client.SetReadDeadline(time.Now()) })
		want(os.ErrDeadlineExceeded)(client.Read(buffer))
		go func() {
			client.Write([]byte("end"))
			client.Close()
		}()
		if got, err := io.ReadAll(server); err != nil || string(got[bufferMax:]) != "end" {
			t.Fatalf("read %d bytes: %v", len(got), err)
		}
		want(syscall.EPIPE)(server.Write(buffer))
		want(net.ErrClosed)(client.Read(buffer))

		unaccepted, err := n.DialContext(t.Context(), "tcp", address)
		want(nil)(unaccepted, errors.Join(err, l.Close()))
		want(io.EOF)(unaccepted.Read(buffer))
		want(net.ErrClosed)(l.Accept())
		want(syscall.ECONNREFUSED)(n.DialContext(t.Context(), "tcp", address))
		if l, err = n.Listen("tcp", ":0"); err != nil || l.Addr().String() == address {
			t.Fatalf("the port was chosen again, or: %v", err)
		}
	})
}
