package client

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/testing/clitest"
)

// socketBuffers are the sizes of a connection's buffers, of which the kernel makes twice what it is asked for.
func socketBuffers(t *testing.T, conn net.Conn) (send, receive int) {
	t.Helper()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var errs [2]error
	if err := raw.Control(func(fd uintptr) {
		send, errs[0] = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF)
		receive, errs[1] = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF)
	}); err != nil || errs[0] != nil || errs[1] != nil {
		t.Fatal(err, errs)
	}
	return send, receive
}

func TestSocketBuffers(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialed := func(c Properties) (send, receive int) {
		t.Helper()
		dial, err := c.netDialer()
		if err != nil {
			t.Fatal(err)
		}
		conn, err := dial(context.Background(), "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return socketBuffers(t, conn)
	}
	const size = 20000
	ownSend, ownReceive := dialed(Properties{})
	if send, receive := dialed(Properties{"send.buffer.bytes": "-1", "receive.buffer.bytes": "-1"}); send != ownSend || receive != ownReceive {
		t.Errorf("-1: %d and %d, want the kernel's %d and %d", send, receive, ownSend, ownReceive)
	}
	if send, receive := dialed(Properties{"send.buffer.bytes": "20000"}); send != 2*size || receive != ownReceive {
		t.Errorf("send.buffer.bytes: %d and %d", send, receive)
	}
	if send, receive := dialed(Properties{"receive.buffer.bytes": "20000"}); send != ownSend || receive != 2*size {
		t.Errorf("receive.buffer.bytes: %d and %d", send, receive)
	}
	for _, bad := range []string{"-2", "x"} {
		if _, err := (Properties{"receive.buffer.bytes": bad}).netDialer(); err == nil || !strings.Contains(err.Error(), "receive.buffer.bytes") {
			t.Errorf("%s: error %v", bad, err)
		}
	}
}

// connectHook notes the connections that franz-go makes.
type connectHook func(net.Conn)

func (h connectHook) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	if err == nil {
		h(conn)
	}
}

// The clients connect with the sizes that were asked for, whether they only read or compress what they send.
func TestClientsSocketBuffers(t *testing.T) {
	b := clitest.StartFakeBroker(t, func(b *clitest.FakeBroker, _ kmsg.Request, resp kmsg.Response) bool {
		b.FillMetadata(resp.(*kmsg.MetadataResponse), "t", 1)
		return true
	}, 3)
	props := Properties{"bootstrap.servers": b.Address, "send.buffer.bytes": "20000", "receive.buffer.bytes": "30000", "compression.type": "zstd"}
	var mu sync.Mutex // guards sizes: a client connects in goroutines of its own
	var sizes [][2]int
	hook := connectHook(func(conn net.Conn) {
		for {
			switch own := conn.(type) {
			case *producerConn:
				conn = own.Conn
				continue
			case *plainConn:
				conn = own.Conn
				continue
			}
			break
		}
		send, receive := socketBuffers(t, conn)
		mu.Lock()
		defer mu.Unlock()
		sizes = append(sizes, [2]int{send, receive})
	})
	consumer, err := props.ConsumerConfig(Unobserved, "c")
	if err != nil {
		t.Fatal(err)
	}
	reads, err := kgo.NewClient(append(consumer.Options, kgo.WithHooks(hook))...)
	if err != nil {
		t.Fatal(err)
	}
	defer reads.Close()
	producer, err := props.ProducerConfig(Unobserved, "p")
	if err != nil {
		t.Fatal(err)
	}
	writes, err := producer.NewClient(kgo.WithHooks(hook))
	if err != nil {
		t.Fatal(err)
	}
	defer writes.Close()
	for _, cl := range []*kgo.Client{reads, writes} {
		mu.Lock()
		before := len(sizes)
		mu.Unlock()
		if err := cl.Ping(t.Context()); err != nil {
			t.Fatal(err)
		}
		mu.Lock()
		if len(sizes) == before || slices.ContainsFunc(sizes, func(s [2]int) bool { return s != [2]int{40000, 60000} }) {
			t.Errorf("sizes %v, of which %d were made before", sizes, before)
		}
		mu.Unlock()
	}
}
