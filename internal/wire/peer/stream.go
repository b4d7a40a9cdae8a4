package peer

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/private"
)

// slowestRate, in bytes per second, gives a probe the time that the requests before it may need.
const slowestRate = 64 << 10

// A Stream is a connection for requests without a response. Nothing would show that they are lost, so it sends
// ApiVersions requests between them, and closes itself when one gets no answer. keeps I5
type Stream struct {
	conn     *Conn
	writing  lock.Mutex
	unprobed atomic.Int64 // bytes sent since the last probe
	retired  atomic.Bool
	answered atomic.Bool
	done     chan struct{}
}

// Stream takes over the connection. The caller must run Monitor.
func (c *Conn) Stream() *Stream { return &Stream{conn: c, done: make(chan struct{})} }

// RenewAt is when the stream should be replaced, because its SASL session is about to expire. Zero means never.
// A stream cannot log in again: Monitor would take the responses, and no request could be sent meanwhile.
func (s *Stream) RenewAt() time.Time { return s.conn.renewAt }

// Retire ends the probes of a replaced stream, so that it can stay open beyond its session. The caller must still close it.
func (s *Stream) Retire() { s.retired.Store(true) }

// Answered reports whether the peer has answered a probe, and so has accepted the requests before it.
func (s *Stream) Answered() bool { return s.answered.Load() }

// Done is closed when Monitor returns.
func (s *Stream) Done() <-chan struct{} { return s.done }

// Send writes one request. After an error the stream is closed.
func (s *Stream) Send(ctx context.Context, req *private.Message) error {
	s.unprobed.Add(int64(len(req.Body)))
	defer context.AfterFunc(ctx, s.Close)()
	return s.write(req)
}

func (s *Stream) write(req kmsg.Request) (err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.conn.expiring() && time.Now().After(s.conn.expiresAt) {
		err = errors.New("the SASL session has expired")
	} else {
		err = s.conn.write(req)
	}
	if err != nil {
		s.Close()
	}
	return err
}

// Monitor probes the connection until it is dead or closed, and returns the cause.
func (s *Stream) Monitor() error {
	c := s.conn
	defer close(s.done)
	defer c.Close()
	kind := requestKind{c.address, private.RaftKey}
	err := c.silence.setLimit(0)
	for err == nil {
		began := time.Now()
		probe := time.AfterFunc(c.timeout/2, func() { s.probe(kind) })
		_, err = c.readFrame(context.Background())
		probe.Stop()
		if c.slow.note(kind, err, time.Since(began) < c.timeout); err == nil {
			s.answered.Store(true)
			err = c.conn.SetReadDeadline(time.Time{})
		}
	}
	return err
}

func (s *Stream) probe(kind requestKind) {
	if s.retired.Load() {
		return
	}
	c := s.conn
	limit := c.slow.limit(kind, c.timeout) + time.Duration(s.unprobed.Swap(0))*time.Second/slowestRate
	// The deadline comes first, because the write may wait behind a Send that is stuck.
	if c.conn.SetReadDeadline(time.Now().Add(limit)) != nil || s.write(&kmsg.ApiVersionsRequest{}) != nil {
		s.Close()
	}
}

// Close closes the connection. It may be called from any goroutine, and more than once.
func (s *Stream) Close() { s.conn.Close() }
