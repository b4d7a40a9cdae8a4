package peer

import (
	"cmp"
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/private"
)

const (
	// defaultSilence is the default of controller.quorum.request.timeout.ms.
	defaultSilence = 2 * time.Second
	// doublingsMax bounds how often the silence allowed to a slow node doubles.
	doublingsMax = 4
	// slowPeersMax bounds the table of slow nodes.
	slowPeersMax = 4096
)

// Timeout is Silence, or its default.
func (d *Dialer) Timeout() time.Duration { return cmp.Or(max(d.Silence, 0), defaultSilence) }

// SetupTimeout is ConnectTimeout, or its default.
func (d *Dialer) SetupTimeout() time.Duration {
	return cmp.Or(max(d.ConnectTimeout, 0), d.Timeout()*5/2)
}

// netDialer makes the kernel end a connection whose packets get no acknowledgement. That covers requests that
// the other node may take any time to answer.
func (d *Dialer) netDialer(buffers tcpport.Buffers) *net.Dialer {
	const probes = 3
	idle := max(d.Timeout(), time.Second)
	return &net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: idle, Interval: idle / 2, Count: probes},
		Control: func(network, address string, socket syscall.RawConn) error {
			return errors.Join(limitRetransmission(socket, idle+probes*idle/2), buffers.Control(network, address, socket))
		},
	}
}

// expectedWait is how long req lets the other node wait. It is known only for requests that may be sent twice, because
// a slow answer is taken for a dead connection. WriteTxnMarkers is not among them: with transaction version 1, a copy
// that arrives late ends the producer's next transaction.
func expectedWait(req kmsg.Request) (wait time.Duration, known bool) {
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		return time.Duration(fetch.MaxWaitMillis) * time.Millisecond, true
	}
	switch kmsg.Key(req.Key()) {
	case kmsg.ApiVersions, kmsg.FetchSnapshot, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.OffsetFetch,
		kmsg.BrokerHeartbeat, kmsg.BrokerRegistration, kmsg.ControllerRegistration,
		kmsg.AlterPartition, kmsg.AssignReplicasToDirs, kmsg.AllocateProducerIDs, kmsg.AddPartitionsToTxn,
		kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState, kmsg.WriteShareGroupState, kmsg.DeleteShareGroupState,
		kmsg.ReadShareGroupStateSummary, kmsg.Key(private.PingKey), kmsg.Key(private.LoadKey), kmsg.Key(private.ElectionKey),
		kmsg.Key(private.LimitsKey), kmsg.Key(private.LinkKey):
		return 0, true
	}
	return 0, false
}

// slowPeers doubles the silence allowed to a kind of request after each timeout, so that a slow node is still served.
type slowPeers struct {
	mu        lock.Mutex
	doublings map[requestKind]int
}

// setupKey stands for the TLS handshake and the login of a new connection.
const setupKey = -1

type requestKind struct {
	address string
	key     int16
}

func (s *slowPeers) limit(kind requestKind, base time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return base << s.doublings[kind]
}

func (s *slowPeers) note(kind requestKind, err error, quick bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		if s.doublings == nil || len(s.doublings) >= slowPeersMax {
			s.doublings = map[requestKind]int{}
		}
		s.doublings[kind] = min(s.doublings[kind]+1, doublingsMax)
	case err == nil && quick:
		delete(s.doublings, kind)
	}
}

// A silenceReader fails when no byte arrives for limit. A large response may take any time while it makes progress. keeps I5
type silenceReader struct {
	conn    net.Conn
	limit   time.Duration   // 0: none
	onBytes func(count int) // may be nil
}

func (r *silenceReader) Read(p []byte) (int, error) {
	if r.limit > 0 {
		if err := r.conn.SetReadDeadline(time.Now().Add(r.limit)); err != nil {
			return 0, err
		}
	}
	n, err := r.conn.Read(p)
	if n > 0 && r.onBytes != nil {
		r.onBytes(n)
	}
	return n, err
}

func (r *silenceReader) setLimit(limit time.Duration) error {
	before := r.limit
	if r.limit = limit; before > 0 && limit == 0 {
		return r.conn.SetReadDeadline(time.Time{})
	}
	return nil
}

// OnBytes sets a function that Request calls whenever a part of its response arrives.
func (c *Conn) OnBytes(f func(count int)) { c.silence.onBytes = f }
