package wire

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire/clients"
)

// A Request points into its frame, so no part of it may be used after the handler returns, unless it calls Keep.
type Request struct {
	Key, Version  int16
	CorrelationID int32
	ClientID      *string // nil: null
	Body          []byte  // after the header, undecoded
	Received      time.Time
	Conn          *Conn

	// TooLarge means that a Produce request did not fit in memory. Body has its partitions, without their records.
	TooLarge bool

	// Row, unless it is nil, stands for the sender of a request without a connection in the table of clients.
	Row *clients.Client
	// Authorizer is set by the API table. nil allows everything.
	Authorizer *acl.Authorizer

	flexible   bool
	clientID   string
	waitsSince time.Time
	principal  auth.Principal // used if Conn is nil
	host       netip.Addr
}

// NewRequest returns a request without a connection.
func NewRequest(key, version int16, clientID *string, body []byte) *Request {
	return &Request{Key: key, Version: version, ClientID: clientID, Body: body, Received: time.Now(),
		flexible: version >= firstFlexible(key)}
}

// Flexible reports whether the request has the compact types and tags of KIP-482.
func (r *Request) Flexible() bool { return r.flexible }

// Waits sends the buffered responses. The handler of a Quick API must call it before it waits for anything but a disk.
// It also frees the pools that others wait for, if it can. keeps I5
func (r *Request) Waits() {
	if r.waitsSince.IsZero() {
		r.waitsSince = time.Now()
	}
	if r.Conn != nil {
		r.Conn.flushBeforeWait()
		r.Conn.park()
		r.Conn.phase.Store(waiting)
	}
}

// Keep copies the request out of the connection's buffer, which is released unless it holds more requests. A handler
// calls it before a long wait. A body that Decode would refuse is not copied.
func (r *Request) Keep() {
	if panics.Contain(r.boundBody) != nil {
		return
	}
	r.Body = bytes.Clone(r.Body)
	if r.ClientID != nil {
		r.clientID = strings.Clone(*r.ClientID)
		r.ClientID = &r.clientID
	}
	if c := r.Conn; c != nil && c.in != nil && c.r == c.w {
		c.releaseInput()
	}
}

// kmsg sizes its slices and tag maps by the counts in a request, so decoding can take about eighty times the size of the body.
// Produce and Fetch are decoded in place and have their own limit.
const (
	// uncountedMax is the largest body that is decoded without checking it first. It has no room for a string that is too long.
	uncountedMax = StringBytesMax
	// entriesMax limits the array elements (topics, partitions, configs and so on) of a larger body.
	entriesMax = 1 << 20
)

var errShort = errors.New("the request is truncated")

// Decode decodes the body into m without copying, and ignores trailing bytes, as Kafka does. It corrects two of kmsg's
// defaults: AllowAutoTopicCreation in Metadata v0 to v3, and UpgradeType in UpdateFeatures v0.
func (r *Request) Decode(m kmsg.Request) error {
	return panics.Contain(func() error { return r.decode(m) }) // keeps I3
}

func (r *Request) decode(m kmsg.Request) error {
	fail := func(err error) error {
		return fmt.Errorf("%s v%d: %w", kmsg.NameForKey(r.Key), r.Version, err)
	}
	if err := r.boundBody(); err != nil {
		return fail(err)
	}

	m.SetVersion(r.Version)
	if m.(unsafeReader).UnsafeReadFrom(r.Body) != nil {
		return fail(errShort)
	}
	switch m := m.(type) {
	case *kmsg.MetadataRequest:
		if r.Version < 4 {
			m.AllowAutoTopicCreation = true
		}
	case *kmsg.UpdateFeaturesRequest:
		if r.Version < 1 {
			for i := range m.FeatureUpdates {
				m.FeatureUpdates[i].UpgradeType = 1
			}
		}
	}
	return nil
}

// boundBody refuses a body that has too long a string, or would cost too much memory to decode.
func (r *Request) boundBody() error {
	if len(r.Body) <= uncountedMax {
		return nil
	}
	p := r.Reader()
	if n := cachedSchema(r.Key, r.Version).count(&p); p.Err() == nil && n > entriesMax {
		return fmt.Errorf("the request has %d entries, more than the limit of %d", n, entriesMax)
	}
	return p.Err()
}

type unsafeReader interface{ UnsafeReadFrom(src []byte) error }

// parseHeader reads the header of a frame (without its length):
//
//	0      2         4               8                 10
//	+------+---------+---------------+-----------------+----------+-----------------+
//	| key  | version | correlationId | clientId length | clientId | tags, header v2 |
//	+------+---------+---------------+-----------------+----------+-----------------+
//
// The length of the client id is an int16 in both header versions, and -1 for null. flexibleFrom returns the first
// version of an API with header v2, or false if the API is not served.
func (r *Request) parseHeader(frame []byte, flexibleFrom func(key int16) (int16, bool)) error {
	p := Reader{Src: frame}
	r.Key, r.Version, r.CorrelationID = p.Int16(), p.Int16(), p.Int32()
	from, known := flexibleFrom(r.Key)
	if p.err != nil {
		return errShort
	}
	if !known {
		return fmt.Errorf("unknown API key %d", r.Key)
	}
	r.flexible = r.Version >= from
	r.ClientID, r.clientID, r.waitsSince = nil, "", time.Time{}
	if n := p.Int16(); n >= 0 {
		r.clientID = viewString(p.Bytes(int(n)))
		r.ClientID = &r.clientID
	}
	if r.flexible {
		p.SkipTags()
	}
	if p.err != nil {
		return errShort
	}
	r.Body = p.Src
	return nil
}

func viewString(b []byte) string {
	return unsafe.String(unsafe.SliceData(b), len(b))
}
