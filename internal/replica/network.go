package replica

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A network reaches the other brokers. The deterministic test has its own.
type network interface {
	Request(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error)
	// Connect opens a connection that calls onBytes whenever a part of a response arrives.
	Connect(ctx context.Context, broker int32, onBytes func(count int)) (connection, error)
}

type connection interface {
	kmsg.Requestor
	Misdirected() bool
	Close()
}

type peerNetwork struct {
	*peer.Brokers
	receiveBufferBytes int
}

func (n peerNetwork) Connect(ctx context.Context, broker int32, onBytes func(count int)) (connection, error) {
	conn, err := n.ConnectWith(ctx, broker, tcpport.Buffers{Receive: n.receiveBufferBytes})
	if err != nil {
		return nil, err
	}
	conn.OnBytes(onBytes)
	return conn, nil
}
