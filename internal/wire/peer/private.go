package peer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// API keys that only Quire controllers serve. ApiVersions does not list them.
const (
	RaftKey int16 = 30000 // a raft message between voters; it has no response
	PingKey int16 = 30001 // a broker's liveness signal
	LoadKey int16 = 30002 // a broker's load, for the balancer
	// ElectionKey is a broker's description of its logs, or a query of the open elections. Package bestlog has the messages.
	ElectionKey int16 = 30003
)

// EraseKey is the private API of broker listeners that quire erase uses. Package erase has its messages.
const EraseKey int16 = 30121

// A Private is a request or a response of one of those APIs. It has only version 0.
type Private struct {
	APIKey int16
	Body   []byte
	Rest   [][]byte // follows Body in a request that is sent
}

func (p *Private) Key() int16                  { return p.APIKey }
func (*Private) MaxVersion() int16             { return 0 }
func (*Private) SetVersion(int16)              {}
func (*Private) GetVersion() int16             { return 0 }
func (*Private) IsFlexible() bool              { return false }
func (p *Private) ResponseKind() kmsg.Response { return &Private{APIKey: p.APIKey} }
func (p *Private) RequestKind() kmsg.Request   { return &Private{APIKey: p.APIKey} }

func (p *Private) AppendTo(dst []byte) []byte {
	size := len(p.Body)
	for _, b := range p.Rest {
		size += len(b)
	}
	dst = append(slices.Grow(dst, size), p.Body...)
	for _, b := range p.Rest {
		dst = append(dst, b...)
	}
	return dst
}

func (p *Private) ReadFrom(src []byte) error {
	p.Body = src
	return nil
}
