package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
)

// An Observer is told of the problems that a client does not return as errors. Its methods may be called by any goroutine.
type Observer interface {
	// Unresolved reports a bootstrap server that is left out, because its host name is unknown.
	Unresolved(address, host string)
	// ConnectFailed reports a client's first failed connection.
	ConnectFailed(ConnectFailure)
	// DescribeFailed reports an unusual error code in the description of a group. The call also returns it.
	DescribeFailed(api kmsg.Key, group string, code int16)
}

// Unobserved is the Observer that ignores everything.
var Unobserved Observer = unobserved{}

type unobserved struct{}

func (unobserved) Unresolved(string, string)              {}
func (unobserved) ConnectFailed(ConnectFailure)           {}
func (unobserved) DescribeFailed(kmsg.Key, string, int16) {}

// A ConnectFailure is a connection that was not established.
type ConnectFailure struct {
	ClientID string
	Node     int32 // -1 for a bootstrap server
	Address  string
	Refusal  error // of the TLS handshake or the login; nil if the node was not reached
	// Loopback says that a remote cluster advertises the node at a loopback address. LoopbackAdvice explains that.
	Loopback bool
}

// LoopbackAdvice tells a user what to do about ConnectFailure.Loopback.
const LoopbackAdvice = "The broker advertises a loopback address, which works only on its own host: bootstrap from another listener, " +
	"or set its advertised.listeners (KAFKA_ADVERTISED_LISTENERS) to an address that this client can reach."

// dialWatch notes whether any broker was reached, and reports the first that was not.
type dialWatch struct {
	open     DialFunc
	observer Observer
	clientID string
	encrypts bool
	remote   bool // no bootstrap server is a loopback address
	reached  atomic.Bool

	mu     sync.Mutex // is held during the report, so that none follows the client's Close
	told   bool
	closed bool
}

// OnClientClosed is called by franz-go; connections that were being made may still fail after it.
func (d *dialWatch) OnClientClosed(*kgo.Client) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
}

// OnBrokerConnect is called by franz-go after each attempt.
func (d *dialWatch) OnBrokerConnect(meta kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		d.reached.Store(true)
		return
	}
	_, unreachable := errors.AsType[*net.OpError](err)
	refused := IsHandshakeFailure(err)
	if (!refused && !unreachable) || errors.Is(err, context.Canceled) { // canceled: the client itself gave up
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.told || d.closed {
		return
	}
	d.told = true
	failure := ConnectFailure{
		ClientID: d.clientID,
		Node:     max(meta.NodeID, -1), // franz-go numbers the seeds downwards
		Address:  net.JoinHostPort(meta.Host, fmt.Sprint(meta.Port)),
		Loopback: d.remote && config.IsLoopback(meta.Host),
	}
	if refused {
		failure.Refusal = err
	}
	d.observer.ConnectFailed(failure)
}
