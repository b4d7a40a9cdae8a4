package wireoracle

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/testing/must"
)

// longWait is more than anything takes on an overloaded machine. Only a failing test waits that long.
const (
	longWait       = time.Minute
	longWaitMillis = int32(longWait / time.Millisecond)
)

// These stand for brokers, because each cluster places its coordinators as it likes.
const (
	groupCoordinator int32 = -1 - iota
	txnCoordinator
)

// A client is a history's connections to one cluster, with the ids that this cluster has chosen.
type client struct {
	*cluster
	conns       map[int32]net.Conn // by broker
	topicIDs    map[string][16]byte
	producerIDs []int64 // in the order in which they were given
}

func newClient(t *testing.T, cl *cluster) *client {
	c := &client{cluster: cl, conns: map[int32]net.Conn{}, topicIDs: map[string][16]byte{unknownTopic: {1: 1}}}
	for _, id := range brokers {
		c.conns[id] = c.dial(t, id)
	}
	return c
}

func (c *client) dial(t *testing.T, broker int32) net.Conn {
	conn, err := net.Dial("tcp", c.addresses[broker])
	must.Succeed(t, err)
	t.Cleanup(func() { must.Succeed(t, conn.Close()) })
	return conn
}

func (c *client) topicName(id [16]byte) string {
	for name, known := range c.topicIDs {
		if id == known {
			return name
		}
	}
	return ""
}

// An exchange is a request with its outcome.
type exchange struct {
	request  kmsg.Request
	response kmsg.Response
	took     time.Duration
	err      error
}

// start sends a request in the background.
func start(conn net.Conn, request kmsg.Request) <-chan exchange {
	done := make(chan exchange, 1)
	go func() {
		began := time.Now()
		response, err := roundTrip(conn, request)
		if err != nil {
			err = fmt.Errorf("%s v%d: %w", kmsg.NameForKey(request.Key()), request.GetVersion(), err)
		}
		done <- exchange{request, response, time.Since(began), err}
	}()
	return done
}

func roundTrip(conn net.Conn, request kmsg.Request) (kmsg.Response, error) {
	if err := conn.SetDeadline(time.Now().Add(2 * longWait)); err != nil {
		return nil, err
	}
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("oracle")).AppendRequest(nil, request, 1)); err != nil {
		return nil, err
	}
	frame, err := kafkatest.ReadFrame(conn)
	if err != nil {
		return nil, err
	}
	response, headerBytes := request.ResponseKind(), 4
	if response.IsFlexible() && request.Key() != kmsg.ApiVersions.Int16() {
		headerBytes++
	}
	return response, response.ReadFrom(frame[headerBytes:])
}
