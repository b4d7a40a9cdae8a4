package kafka07

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
)

// ServerOptions hold a Server's limits. A zero field means its default.
type ServerOptions struct {
	RequestBytesMax int           // the largest request; default 100 MiB
	ConnectionsMax  int           // further connections are closed at once; default 1024
	IdleTimeout     time.Duration // the longest wait for a connection's next request; default 10 minutes
	Log             *slog.Logger  // nil discards the output
}

const (
	// Reading a request or writing a response may take transferGrace, plus the time for its bytes at transferRate.
	transferGrace = 30 * time.Second
	transferRate  = 32 << 10 // bytes a second

	// frameBufferMin is the first size of a request's buffer. The buffer grows as bytes arrive, so a false length field
	// cannot allocate much memory.
	frameBufferMin = 4 << 10
	// frameBufferKeptMax is the largest buffer that a connection keeps between requests.
	frameBufferKeptMax = 64 << 10

	offsetsMax = 1 << 16 // the most offsets in one response

	// acceptPause is the wait after Accept fails, which is usually for lack of file descriptors.
	acceptPause = 50 * time.Millisecond
)

// A Server serves the Kafka 0.7 protocol from a Manager's logs. Its responses are:
//
//	response = length:int32  error:int16  body           length counts error and body
//	produce, multi-produce: none
//	fetch        -> MessageSetSend
//	multi-fetch  -> MultiMessageSetSend
//	offsets      -> count:int32 { offset:int64 }, newest first
//
// Each connection has one goroutine, which answers its requests in order. A malformed request closes its connection. So
// does a failed produce, because the protocol has no response for it.
type Server struct {
	m *Manager
	o ServerOptions

	connections sync.WaitGroup

	// mu guards the fields below. No other lock is taken while it is held.
	mu     sync.Mutex
	open   map[io.Closer]struct{} // listeners and connections
	conns  int
	closed bool
}

// NewServer returns a server for m's logs. Close the server before m.
func NewServer(m *Manager, o ServerOptions) *Server {
	if o.RequestBytesMax <= 0 {
		o.RequestBytesMax = 100 << 20
	}
	if o.ConnectionsMax <= 0 {
		o.ConnectionsMax = min(1024, vfs.ProcessBudget().Connections)
	}
	if o.IdleTimeout <= 0 {
		o.IdleTimeout = 10 * time.Minute
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return &Server{m: m, o: o, open: map[io.Closer]struct{}{}}
}

// Serve accepts connections until Close, which makes it return nil.
func (s *Server) Serve(l net.Listener) error {
	if !s.add(l, false) {
		return l.Close()
	}
	defer s.remove(l, false)
	for {
		c, err := l.Accept()
		if err != nil {
			if s.isClosed() || errors.Is(err, net.ErrClosed) {
				return nil
			}
			s.o.Log.Error("failed to accept a connection", "error", err)
			time.Sleep(acceptPause)
			continue
		}
		if !s.add(c, true) {
			s.o.Log.Warn("refused a connection: too many connections",
				"client", c.RemoteAddr().String(), "max", s.o.ConnectionsMax)
			_ = c.Close()
		}
	}
}

// add registers a listener, or registers a connection and starts its goroutine. It returns false if the server is
// closed or the connection exceeds ConnectionsMax.
func (s *Server) add(c io.Closer, isConn bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || isConn && s.conns >= s.o.ConnectionsMax {
		return false
	}
	s.open[c] = struct{}{}
	if conn, ok := c.(net.Conn); ok && isConn {
		s.conns++
		s.connections.Go(func() {
			defer s.remove(conn, true)
			s.serve(conn)
		})
	}
	return true
}

func (s *Server) remove(c io.Closer, isConn bool) {
	_ = c.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, c)
	if isConn {
		s.conns--
	}
}

func (s *Server) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// Close closes all listeners and connections, and waits for the connections' goroutines.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true
	for c := range s.open {
		_ = c.Close()
	}
	s.mu.Unlock()
	s.connections.Wait()
}

// serve handles a connection's requests until it closes or fails.
func (s *Server) serve(c net.Conn) {
	var buf []byte
	for {
		if cap(buf) > frameBufferKeptMax {
			buf = nil
		}
		frame, err := s.readFrame(c, buf[:0])
		if err == nil {
			err = s.handle(c, frame)
		}
		if err != nil {
			if !errors.Is(err, io.EOF) && !s.isClosed() {
				s.o.Log.Warn("connection ends", "client", c.RemoteAddr().String(), "error", err)
			}
			return
		}
		buf = frame
	}
}

// transferTime returns the timeout for reading or writing n bytes.
func transferTime(n int64) time.Duration {
	return transferGrace + time.Duration(n/transferRate)*time.Second
}

// readFrame reads a request, and returns it without its length field. It returns io.EOF if the client has closed the
// connection.
func (s *Server) readFrame(c net.Conn, buf []byte) ([]byte, error) {
	var head [lengthSize]byte
	_ = c.SetReadDeadline(time.Now().Add(s.o.IdleTimeout))
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return nil, err
	}
	length := int32(binary.BigEndian.Uint32(head[:]))
	if length < 0 || int(length) > s.o.RequestBytesMax {
		return nil, fmt.Errorf("a request of %d bytes: at most %d", length, s.o.RequestBytesMax)
	}
	_ = c.SetReadDeadline(time.Now().Add(transferTime(int64(length))))
	for n := int(length); len(buf) < n; {
		if len(buf) == cap(buf) {
			buf = append(make([]byte, 0, min(n, max(frameBufferMin, 2*cap(buf)))), buf...)
		}
		k, err := c.Read(buf[len(buf):min(n, cap(buf))])
		buf = buf[:len(buf)+k]
		if err != nil && len(buf) < n {
			return nil, fmt.Errorf("after %d of %d bytes of a request: %w", len(buf), n, noEOF(err))
		}
	}
	return buf, nil
}

func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// handle carries out a request and writes its response. After an error, the caller closes the connection.
func (s *Server) handle(c net.Conn, frame []byte) error {
	kind, parts, err := parseRequest(frame)
	if err != nil {
		return err
	}
	switch kind {
	case produceRequest, multiProduceRequest:
		return s.produce(parts)
	case fetchRequest:
		send := s.fetch(parts[0], SendBytesMax)
		defer send.Close()
		return write(c, send)
	case multiFetchRequest:
		return s.multiFetch(c, parts)
	}
	return write(c, bytesResponse(s.offsets(parts[0])))
}

// A response is what the server writes for one request.
type response interface {
	io.WriterTo
	Size() int64
}

func write(c net.Conn, a response) error {
	_ = c.SetWriteDeadline(time.Now().Add(transferTime(a.Size())))
	_, err := a.WriteTo(c)
	return err
}

// bytesResponse is a response that is already in memory.
type bytesResponse []byte

func (a bytesResponse) Size() int64 { return int64(len(a)) }

func (a bytesResponse) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(a)
	return int64(n), err
}

// log returns a partition's log. It returns nil and NoError for a valid partition that has no log yet.
func (s *Server) log(tp TopicPartition) (*Log, ErrorCode) {
	if tp.Partition < 0 || tp.Partition >= s.m.Partitions(tp.Topic) {
		return nil, WrongPartition
	}
	return s.m.Log(tp), NoError
}

// fetch returns the response to r, with at most bytesMax bytes of messages.
func (s *Server) fetch(r request, bytesMax int64) *MessageSetSend {
	if r.max <= 0 {
		return Refuse(InvalidFetchSize)
	}
	l, code := s.log(r.tp)
	if code != NoError {
		return Refuse(code)
	}
	if l == nil {
		// Kafka 0.7 returns an empty message set for any offset of such a partition.
		return Refuse(NoError)
	}
	send, err := l.Send(r.offset, int32(min(int64(r.max), bytesMax)))
	if err != nil {
		code := Code(err)
		if code == UnknownError {
			s.o.Log.Error("fetch failed", "partition", r.tp.String(), "offset", int64(r.offset), "error", err)
		}
		return Refuse(code)
	}
	return send
}

func (s *Server) multiFetch(c net.Conn, parts []request) error {
	var m MultiMessageSetSend
	defer m.Close()
	// The response's length field has 32 bits. If the client asks for more, the last partitions get less.
	left := int64(math.MaxInt32 - codeSize - len(parts)*sendHeaderSize)
	for _, r := range parts {
		send := s.fetch(r, left)
		left -= send.n
		m.Sends = append(m.Sends, send)
	}
	return write(c, &m)
}

// produce validates all parts before it appends any.
func (s *Server) produce(parts []request) error {
	logs := make([]*Log, len(parts))
	for i, r := range parts {
		if r.tp.Partition == -1 {
			r.tp.Partition = rand.Int32N(s.m.Partitions(r.tp.Topic))
		}
		// The entries are validated first, so that an invalid request creates no topic.
		if _, err := validateEntries(r.tp, s.m.o.Config.MessageBytesMax, r.set); err != nil {
			return err
		}
		var err error
		if logs[i], err = s.m.Create(r.tp); err != nil {
			return err
		}
	}
	for i, l := range logs {
		if _, err := l.AppendEntries(parts[i].set); err != nil {
			return err
		}
	}
	return nil
}

// offsets answers an offsets request.
func (s *Server) offsets(r request) []byte {
	l, code := s.log(r.tp)
	var offsets []Offset
	switch {
	case code != NoError:
	case l != nil:
		var err error
		if offsets, err = l.OffsetsBefore(r.time, int(min(r.max, offsetsMax))); err != nil {
			code = Code(err)
			s.o.Log.Error("offset lookup failed", "partition", r.tp.String(), "error", err)
		}
	case r.max > 0 && (r.time == LatestTime || r.time == EarliestTime):
		offsets = []Offset{0} // the partition has no log yet
	}
	if code != NoError {
		return appendSendHeader(nil, 0, code)
	}
	b := appendSendHeader(nil, int64(4+8*len(offsets)), NoError)
	b = binary.BigEndian.AppendUint32(b, uint32(len(offsets)))
	for _, o := range offsets {
		b = binary.BigEndian.AppendUint64(b, uint64(o))
	}
	return b
}
