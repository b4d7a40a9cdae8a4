package tcpport_test

import (
	"errors"
	"net"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestListenAgainWhileChildrenStart(t *testing.T) {
	address, started := must.ReservePort(t), make(chan error, 1)
	go func() {
		var err error
		for range 100 {
			err = errors.Join(err, exec.Command("true").Run())
		}
		started <- err
	}()
	for len(started) == 0 {
		l, err := tcpport.Listen("tcp", address)
		must.Succeed(t, err)
		must.Succeed(t, l.Close())
	}
	must.Succeed(t, <-started)
}

func TestCloseEndsAccept(t *testing.T) {
	l, ended := must.Get(tcpport.Listen("tcp", must.ReservePort(t))), make(chan error)
	go func() {
		_, err := l.Accept()
		ended <- err
	}()
	must.Succeed(t, l.Close())
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept: %v", err)
	}
	if _, err := net.Dial("tcp", l.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a client of the reserved port: %v", err)
	}
}

func TestAProbeTakesNoConnection(t *testing.T) {
	l := must.Get(tcpport.Probe("tcp", must.ReservePort(t)))
	if conn, err := net.DialTimeout("tcp", l.Addr().String(), 100*time.Millisecond); err == nil {
		t.Error("a client has connected", conn.Close())
	}
	if _, err := tcpport.Probe("tcp", l.Addr().String()); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a probe of a port that is in use: %v", err)
	}
	must.Succeed(t, l.Close())
}

func TestAProbeOfAllAddressesTakesNoConnection(t *testing.T) {
	l := must.Get(tcpport.Probe("tcp", ":0"))
	for _, loopback := range []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback} {
		address := &net.TCPAddr{IP: loopback, Port: l.Addr().(*net.TCPAddr).Port}
		if conn, err := net.DialTimeout("tcp", address.String(), 100*time.Millisecond); err == nil {
			t.Error("a client has connected to", address, conn.Close())
		}
	}
	must.Succeed(t, l.Close())
}
