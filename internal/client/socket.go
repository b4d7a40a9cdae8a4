package client

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/tcpport"
)

// netDialer returns how to open a connection, with the buffers of its socket of the sizes that send.buffer.bytes and
// receive.buffer.bytes ask for. Unless they are set the sizes are the kernel's, which lets them grow as a connection needs it; Java's
// clients always set them, which takes that from the kernel.
func (c Properties) netDialer() (DialFunc, error) {
	const kernels = -1
	send, err := c.AtLeast("send.buffer.bytes", 32, kernels, kernels)
	if err != nil {
		return nil, err
	}
	receive, err := c.AtLeast("receive.buffer.bytes", 32, kernels, kernels)
	if err != nil {
		return nil, err
	}
	if dial := testNetwork.Load(); dial != nil {
		return *dial, nil
	}
	buffers := tcpport.Buffers{Send: int(send), Receive: int(receive)}
	return (&net.Dialer{Timeout: dialTimeout, Control: buffers.Control}).DialContext, nil
}

// A DialFunc opens a connection to a broker.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

var testNetwork atomic.Pointer[DialFunc]

// UseNetwork makes all new clients of the process dial by a function, so that a test can run commands on a simulated clock.
func UseNetwork(dial DialFunc) (restore func()) {
	testNetwork.Store(&dial)
	return func() { testNetwork.Store(nil) }
}
