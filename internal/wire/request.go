package wire

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

// A Request is one request, decoded as views of its frame: nothing of it may be kept after the handler returned.
type Request struct {
	Key, Version  int16
	CorrelationID int32
	ClientID      *string // nil: null
	Body          []byte  // after the header, undecoded
	Received      time.Time
	Conn          *Conn

	// Authorizer is set by the API table. nil allows everything.
	Authorizer *acl.Authorizer

	flexible   bool
	clientID   string
	waitsSince time.Time
	principal  auth.Principal // without a connection
	host       netip.Addr
}

// NewRequest makes a request that came by no connection, for tests of handlers.
func NewRequest(key, version int16, clientID *string, body []byte) *Request {
	return &Request{Key: key, Version: version, ClientID: clientID, Body: body, Received: time.Now(), flexible: version >= firstFlexible(key)}
}

// Flexible tells whether the request has the compact types and tags of KIP-482.
func (r *Request) Flexible() bool { return r.flexible }

// Waits is to be called by a handler of a Quick API before it waits for anything but a disk: it sends the answers that are gathered. keeps I5
func (r *Request) Waits() {
	if r.waitsSince.IsZero() {
		r.waitsSince = time.Now()
	}
	if r.Conn != nil {
		r.Conn.flushBeforeWait()
	}
}

// Keep makes the bytes of a request its own, for a handler that waits long for something else than a disk: its connection then holds
// no buffer meanwhile, unless more requests are in it. A body that Decode refuses is not worth it.
func (r *Request) Keep() {
	if r.boundBody() != nil {
		return
	}
	r.Body = bytes.Clone(r.Body)
	if r.ClientID != nil {
		r.clientID = strings.Clone(*r.ClientID)
		r.ClientID = &r.clientID
	}
	if c := r.Conn; c != nil && c.in != nil && c.r == c.w {
		c.letGo()
	}
}

// kmsg sizes its slices and tag maps by the counts in a request, so decoding can take about eighty times the size of the body.
// Produce and Fetch are decoded in place and have their own limit.
const (
	// uncountedMax is the largest body that is decoded without counting its entries first.
	uncountedMax = 2 << 20
	// entriesMax limits the array elements (topics, partitions, configs and so on) of a larger body.
	entriesMax = 1 << 20
)

// decodeAlone is the size from which on bodies are decoded one at a time, so that many clients cost no more memory than one.
const decodeAlone = 256 << 10

// decoding is held while a body of decodeAlone or more is decoded. Nothing is taken under it.
var decoding sync.Mutex

var errShort = errors.New("the request is truncated")

// Decode reads the body into m at the request's version, as views (UnsafeReadFrom), fixes the two defaults that kmsg leaves wrong for a server
// (Metadata v0-3 AllowAutoTopicCreation, UpdateFeatures v0 UpgradeType), and ignores trailing bytes, as Kafka does.
func (r *Request) Decode(m kmsg.Request) error {
	fail := func(err error) error {
		return fmt.Errorf("%s v%d: %w", kmsg.NameForKey(r.Key), r.Version, err)
	}
	if err := r.boundBody(); err != nil {
		return fail(err)
	}
	if len(r.Body) >= decodeAlone {
		decoding.Lock()
		defer decoding.Unlock()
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

// boundBody refuses a body that would cost too much memory to decode.
func (r *Request) boundBody() error {
	if len(r.Body) <= uncountedMax {
		return nil
	}
	p := r.Reader()
	if n := schemaOf(r.Key, r.Version).count(&p); p.Err() == nil && n > entriesMax {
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
// The length of the client id is an int16 in both versions of the header, -1 for null. flexibleFrom tells the first version of
// a key that has header v2; false: the key is not served.
func (r *Request) parseHeader(frame []byte, flexibleFrom func(key int16) (int16, bool)) error {
	p := Reader{Src: frame}
	r.Key, r.Version, r.CorrelationID = p.Int16(), p.Int16(), p.Int32()
	from, known := flexibleFrom(r.Key)
	if p.bad {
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
	if p.bad {
		return errShort
	}
	r.Body = p.Src
	return nil
}

func viewString(b []byte) string {
	return unsafe.String(unsafe.SliceData(b), len(b))
}
