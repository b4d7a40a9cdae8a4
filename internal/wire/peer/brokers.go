package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// Brokers reaches brokers by id on the inter-broker listener.
type Brokers struct {
	// LinkBroken, if it is set before the first request, reports whether no answer can be expected from a broker.
	LinkBroken func(brokerID int32) bool
	// Unanswered must be set with LinkBroken. It is told of a request that has failed, and again and again of one that waits.
	Unanswered func(brokerID int32, req kmsg.Request)

	pool     *Pool
	listener string
	image    func() *metadata.Image
}

// NewBrokers takes the addresses of listener from the current image.
func NewBrokers(d *Dialer, listener string, image func() *metadata.Image) *Brokers {
	return &Brokers{pool: NewPool(d), listener: listener, image: image}
}

// Request sends req to a broker once, at the highest common version. A broker that is silent holds
// the request until ctx ends or its link is found broken, or for 30 seconds if ctx has no deadline.
func (b *Brokers) Request(ctx context.Context, brokerID int32, req kmsg.Request) (kmsg.Response, error) {
	address, err := b.address(brokerID)
	if err != nil {
		return nil, err
	}
	_, isPrivate := req.(*private.Message)
	if isPrivate && b.image().RunsKafka(brokerID) { // it would log an error and close the connection
		return nil, fmt.Errorf("broker %d runs Apache Kafka, which does not serve this query", brokerID)
	}
	if b.LinkBroken == nil {
		return b.pool.RequestTo(ctx, Target{brokerID, address}, req)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(linkPatience, func() {
		for !b.LinkBroken(brokerID) && timing.Sleep(ctx, linkPatience) {
			b.Unanswered(brokerID, req)
		}
		cancel(errLinkBroken)
	}).Stop()
	resp, err := b.pool.RequestTo(ctx, Target{brokerID, address}, req)
	if err != nil {
		b.Unanswered(brokerID, req)
	}
	if err != nil && context.Cause(ctx) == errLinkBroken {
		err = errLinkBroken
	}
	return resp, err
}

// linkPatience is how often a request that waits looks at its link.
const linkPatience = 250 * time.Millisecond

var errLinkBroken = errors.New("the link to it is broken")

// Probe reports whether a broker answers.
func (b *Brokers) Probe(ctx context.Context, brokerID int32) error {
	conn, err := b.Connect(ctx, brokerID)
	if err == nil {
		conn.Close()
	}
	return err
}

// Connect opens a connection that the caller owns, for long polls.
func (b *Brokers) Connect(ctx context.Context, brokerID int32) (*Conn, error) {
	return b.ConnectWith(ctx, brokerID, tcpport.Buffers{})
}

// ConnectWith is Connect with the sizes of the socket's buffers.
func (b *Brokers) ConnectWith(ctx context.Context, brokerID int32, buffers tcpport.Buffers) (*Conn, error) {
	address, err := b.address(brokerID)
	if err != nil {
		return nil, err
	}
	return b.pool.dialer.connect(ctx, Target{brokerID, address}, buffers)
}

func (b *Brokers) address(brokerID int32) (string, error) {
	broker := b.image().Broker(brokerID)
	if broker == nil {
		return "", fmt.Errorf("broker %d is not registered", brokerID)
	}
	for _, e := range broker.Endpoints {
		if e.Listener == b.listener {
			return Address(e.Host, e.Port), nil
		}
	}
	return "", fmt.Errorf("broker %d has no listener named %s: set the same inter.broker.listener.name on all nodes", brokerID, b.listener)
}

// Close closes the pooled connections.
func (b *Brokers) Close() { b.pool.Close() }

// IsWildcard reports whether a host means every address of a machine. It can be bound, but not dialled from elsewhere.
func IsWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// Address joins a host and a port.
func Address(host string, port uint16) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }
