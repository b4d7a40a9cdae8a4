package wire

import (
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"

	"github.com/quire-log/quire/internal/base/memory"
)

// keeps I2
func TestGrowthIsBounded(t *testing.T) {
	server := NewServer(echoAPIs, Limits{}, nil)
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	c := newConn(server, Listener{Name: "X"}, near, remoteIP(near))
	const claimed = 64 << 20
	c.in = memory.GetBuffer(memory.ClassSize(0))
	binary.BigEndian.PutUint32(c.in.B, claimed)
	for c.w = 4; c.w < claimed/2; c.w = len(c.in.B) {
		c.prepareRead(4 + claimed)
		if limit := 2*max(4*c.w, growBytesMin) + memory.ClassSlack; len(c.in.B) > limit {
			t.Fatalf("after %d bytes the buffer has %d, want at most %d", c.w, len(c.in.B), limit)
		}
	}
	c.largestFrame, c.w = preallocateBytesMax, 100
	c.in = memory.GetBuffer(200)
	c.prepareRead(4 + claimed)
	if len(c.in.B) < preallocateBytesMax || len(c.in.B) > 2*preallocateBytesMax+memory.ClassSlack {
		t.Errorf("a connection that has sent large frames gets %d bytes", len(c.in.B))
	}
}

// TestIdleHoldsNothing looks at a connection that has been served and waits. keeps I4
func TestIdleHoldsNothing(t *testing.T) {
	server := NewServer(echoAPIs, Limits{}, nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client := dial(t, l.Addr().String())
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	c := newConn(server, Listener{Name: "X"}, nc, remoteIP(nc))
	server.conns[c] = struct{}{}
	var idle atomic.Bool
	read := c.tryRead
	c.tryRead = func(fd uintptr) bool {
		done := read(fd)
		idle.Store(!done && c.in == nil && c.outBuf == nil)
		return done
	}
	ended := make(chan struct{})
	go func() { c.serve(); close(ended) }()
	for i := range 3 {
		client.Write(frame(metadata("t"), int32(i)))
		readFrame(t, client)
		waitFor(t, "an idle connection without buffers", idle.Load)
	}
	client.Close()
	<-ended
}
