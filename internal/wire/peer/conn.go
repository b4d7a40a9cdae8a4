package peer

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/security/tlsio"
	"github.com/quire-log/quire/internal/wire"
)

const (
	// bufferKeptMax is the largest buffer that a connection keeps after a small response.
	bufferKeptMax = 16 << 20
)

// A Dialer opens connections to one listener of other nodes.
type Dialer struct {
	// Dial replaces the operating system's network. It may be nil.
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
	ClientID string
	SASL     sasl.Mechanism      // nil: no login
	TLS      *tlsconfig.Reloader // nil: plaintext
	// ClusterID is the cluster of every Target. Without it, no node is checked.
	ClusterID string
	// Silence is how long an expected response may bring no byte before its connection counts as dead; 0: defaultSilence.
	Silence time.Duration
	// ConnectTimeout bounds dialling, version negotiation and the login together; 0: two and a half times Silence.
	// It doubles for a node that accepts connections and is too slow with the rest.
	ConnectTimeout time.Duration
	// Image, if not nil, gives the metadata.version that limits the versions of requests between brokers.
	Image func() *metadata.Image
	// Refused, if not nil, is told when a node was reached but the TLS handshake or the login failed.
	Refused func(address string, err error)

	slow slowPeers
}

// A Conn is a connection to another node. One goroutine uses it at a time.
type Conn struct {
	address     string
	conn        net.Conn
	reader      *bufio.Reader // over silence
	silence     silenceReader
	timeout     time.Duration
	slow        *slowPeers
	format      *kmsg.RequestFormatter
	versions    map[int16]int16        // the highest version of each API on the other node
	image       func() *metadata.Image // may be nil
	correlation int32
	out, in     []byte
	takeBuffer  func(context.Context, int) ([]byte, error) // may be nil
	mechanism   sasl.Mechanism
	renewAt     time.Time // when the SASL session is about to expire; zero: never
	expiresAt   time.Time // when it expires, if renewAt is set

	unconfirmedSince time.Time // zero if the other node has confirmed its ids, or need not
	misdirected      bool
}

// Connect is ConnectTo for whichever node has the address.
func (d *Dialer) Connect(ctx context.Context, address string) (*Conn, error) {
	return d.ConnectTo(ctx, Target{AnyNode, address})
}

// ConnectTo dials a node, negotiates versions and logs in.
func (d *Dialer) ConnectTo(ctx context.Context, to Target) (*Conn, error) {
	return d.connect(ctx, to, tcpport.Buffers{})
}

func (d *Dialer) connect(ctx context.Context, to Target, buffers tcpport.Buffers) (*Conn, error) {
	address := to.Address
	setup, began := requestKind{address, setupKey}, time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, d.slow.limit(setup, d.SetupTimeout()), os.ErrDeadlineExceeded)
	defer cancel()
	dialing, endDial := context.WithTimeout(ctx, d.SetupTimeout())
	defer endDial()
	dial := d.Dial
	if dial == nil {
		dial = d.netDialer(buffers).DialContext
	}
	conn, err := dial(dialing, "tcp", address)
	if err != nil {
		return nil, err
	}
	c := &Conn{address: address, conn: conn, image: d.Image, mechanism: d.SASL, format: kmsg.NewRequestFormatter(kmsg.FormatterClientID(d.ClientID))}
	c.timeout, c.slow = d.Timeout(), &d.slow
	err = c.open(ctx, d, to.Node)
	d.slow.note(setup, cmp.Or(context.Cause(ctx), err), time.Since(began) < d.SetupTimeout()/2)
	if err != nil {
		c.Close()
		if d.Refused != nil && (d.TLS != nil || d.SASL != nil) && ctx.Err() != context.Canceled && !errors.Is(err, ErrWrongNode) {
			d.Refused(address, err)
		}
		return nil, err
	}
	return c, nil
}

func (c *Conn) open(ctx context.Context, d *Dialer, node int32) error {
	if d.TLS != nil {
		secure, err := tlsio.Client(ctx, c.conn, d.TLS.Config().Client(c.address))
		if err != nil {
			return fmt.Errorf("TLS handshake with %s: %w", c.address, err)
		}
		c.conn = secure
	}
	c.silence.conn = c.conn
	c.reader = bufio.NewReader(&c.silence)
	if err := c.greet(ctx, d.ClusterID, node); err != nil || c.mechanism == nil {
		return err
	}
	return c.login(ctx)
}

func (c *Conn) negotiate(ctx context.Context) error {
	return c.learnVersions(ctx, kmsg.NewPtrApiVersionsRequest())
}

func (c *Conn) learnVersions(ctx context.Context, req *kmsg.ApiVersionsRequest) error {
	resp, err := c.exchange(ctx, req)
	if err != nil {
		return err
	}
	versions := resp.(*kmsg.ApiVersionsResponse)
	c.versions = make(map[int16]int16, len(versions.ApiKeys))
	for _, k := range versions.ApiKeys {
		c.versions[k.ApiKey] = k.MaxVersion
	}
	return kerr.ErrorForCode(versions.ErrorCode)
}

// Address is what the connection was dialled with.
func (c *Conn) Address() string { return c.address }

// SetSilence replaces the dialer's Silence for this connection.
func (c *Conn) SetSilence(d time.Duration) { c.timeout = d }

// Serves reports whether the other node lists an API.
func (c *Conn) Serves(key kmsg.Key) bool {
	_, ok := c.versions[key.Int16()]
	return ok
}

// Request sets the version of req, sends it and reads the response. Byte fields of the response are
// valid until the next request. After an error the connection is closed.
func (c *Conn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if err := c.renew(ctx); err != nil {
		return nil, err
	}
	if _, isPrivate := req.(*private.Message); !isPrivate {
		version, ok := c.versions[req.Key()]
		if !ok {
			c.Close()
			return nil, fmt.Errorf("%s does not serve %s: check that the address is that of the right listener", c.address, kmsg.NameForKey(req.Key()))
		}
		if c.image != nil {
			version = min(version, versionAllowed(kmsg.Key(req.Key()), c.image().MetadataVersion()))
		}
		req.SetVersion(min(version, req.MaxVersion()))
		dropNewerTags(req)
	}
	return c.exchange(ctx, req)
}

func (c *Conn) exchange(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	stop := context.AfterFunc(ctx, c.Close)
	if err = c.write(req); err == nil {
		var frame []byte
		if frame, err = c.awaitResponse(ctx, req); err == nil {
			resp, err = DecodeResponse(req, c.correlation, frame)
		}
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("request to %s: %w", c.address, err)
	}
	c.noteAnswer(resp)
	return resp, nil
}

func (c *Conn) write(req kmsg.Request) error {
	c.correlation++
	_, gathers := c.conn.(*net.TCPConn)
	if p, ok := req.(*private.Message); ok && gathers && len(p.Rest) > 0 { // Rest is large, so it is not copied
		c.out = c.format.AppendRequest(c.out[:0], &private.Message{APIKey: p.APIKey, Body: p.Body}, c.correlation)
		frame, size := net.Buffers{c.out}, len(c.out)-4
		for _, b := range p.Rest {
			frame, size = append(frame, b), size+len(b)
		}
		binary.BigEndian.PutUint32(c.out, uint32(size))
		_, err := frame.WriteTo(c.conn)
		return err
	}
	var err error
	if c.out, err = wire.AppendRequest(c.out[:0], c.format, req, c.correlation); err == nil {
		_, err = c.conn.Write(c.out)
	}
	return err
}

func (c *Conn) awaitResponse(ctx context.Context, req kmsg.Request) ([]byte, error) {
	kind, began := requestKind{c.address, req.Key()}, time.Now()
	var limit time.Duration
	wait, known := expectedWait(req)
	if known {
		limit = wait + c.slow.limit(kind, c.timeout)
	}
	if err := c.silence.setLimit(limit); err != nil {
		return nil, err
	}
	frame, err := c.readFrame(ctx)
	c.slow.note(kind, err, time.Since(began) < wait+c.timeout/2)
	return frame, err
}

// readFrame reads one response. The connection's own buffer grows with the bytes that arrive, not with the
// length that the other node announces.
func (c *Conn) readFrame(ctx context.Context) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(c.reader, head[:]); err != nil {
		return nil, err
	}
	if string(head[:]) == "\x15\x03\x03\x00" { // a TLS alert
		return nil, errors.New("the listener uses TLS, but this connection does not")
	}
	size := int(int32(binary.BigEndian.Uint32(head[:])))
	if size < 4 {
		return nil, fmt.Errorf("invalid response length %d", size)
	}
	if c.takeBuffer != nil && size > ownBufferMax {
		return c.readIntoTaken(ctx, size)
	}
	if cap(c.in) > bufferKeptMax && size < cap(c.in)/4 {
		c.in = nil
	}
	for c.in = c.in[:0]; len(c.in) < size; {
		have := len(c.in)
		want := min(size, max(cap(c.in), 4*have, 64<<10))
		c.in = slices.Grow(c.in, want-have)[:want]
		if _, err := io.ReadFull(c.reader, c.in[have:]); err != nil {
			return nil, err
		}
	}
	return c.in, nil
}

// DecodeResponse reads the header and body of the response to req.
func DecodeResponse(req kmsg.Request, correlation int32, frame []byte) (kmsg.Response, error) {
	r := kbin.Reader{Src: frame}
	if got := r.Int32(); got != correlation {
		return nil, fmt.Errorf("response has correlation id %d, want %d", got, correlation)
	}
	if req.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
			r.Uvarint()
			r.Span(int(r.Uvarint()))
		}
	}
	if !r.Ok() {
		return nil, errors.New("response header is cut short")
	}
	resp := req.ResponseKind()
	if body := r; req.Key() == kmsg.ApiVersions.Int16() && body.Int16() == kerr.UnsupportedVersion.Code {
		resp.SetVersion(0)
	}
	return resp, resp.ReadFrom(r.Src)
}

// Close closes the connection. It may be called from any goroutine, and more than once.
func (c *Conn) Close() {
	_ = c.conn.Close() // nothing is buffered, and the outcome of every request is already reported
}
