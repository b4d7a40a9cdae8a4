package oserror

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
)

// expectKind checks that the function of this name recognizes err, and no other.
func expectKind(t *testing.T, err error, want string) {
	t.Helper()
	for name, recognizes := range map[string]func(error) bool{
		"Refused": Refused, "Reset": Reset, "BrokenPipe": BrokenPipe, "AddressInUse": AddressInUse, "NoSpace": NoSpace,
	} {
		if got := recognizes(err); got != (name == want) {
			t.Errorf("%s(%v) = %v", name, err, got)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestErrorsOfRealSockets(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	address := listener.Addr().String()
	_, err = net.Listen("tcp", address)
	expectKind(t, err, "AddressInUse")

	client, err := net.Dial("tcp", address)
	check(t, err)
	server, err := listener.Accept()
	check(t, err)
	defer server.Close()

	check(t, listener.Close()) // the open connection keeps the port from other tests
	_, err = net.Dial("tcp", address)
	expectKind(t, err, "Refused")
	if errno, ok := errors.AsType[syscall.Errno](err); !ok || Text(errno) != "connection refused" {
		t.Errorf("the text of %v is %q", err, Text(errno))
	}

	check(t, client.(*net.TCPConn).SetLinger(0))
	check(t, client.Close())
	_, err = server.Read(make([]byte, 1))
	for err == nil || errors.Is(err, io.EOF) { // Wine ends the stream first, and shows the reset only to a write
		_, err = server.Write([]byte{0})
	}
	expectKind(t, err, "Reset")
}

func TestErrorOfARealPipe(t *testing.T) {
	reader, writer, err := os.Pipe()
	check(t, err)
	defer writer.Close()
	check(t, reader.Close())
	_, err = writer.WriteString("x")
	expectKind(t, err, "BrokenPipe")
}

func TestPOSIXConstants(t *testing.T) {
	for err, kind := range map[error]string{
		syscall.ECONNREFUSED: "Refused", syscall.ECONNRESET: "Reset", syscall.EPIPE: "BrokenPipe", syscall.EADDRINUSE: "AddressInUse",
		syscall.ENOSPC: "NoSpace", syscall.EDQUOT: "NoSpace", syscall.EIO: "", io.EOF: "",
	} {
		expectKind(t, fmt.Errorf("wrapped: %w", err), kind)
	}
	expectKind(t, nil, "")
}
