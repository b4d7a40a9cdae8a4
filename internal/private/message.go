package private

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Message is a request or a response of a private API. It has only version 0.
type Message struct {
	APIKey int16
	Body   []byte
	Rest   [][]byte // follows Body in a request that is sent
}

func (p *Message) Key() int16                  { return p.APIKey }
func (*Message) MaxVersion() int16             { return 0 }
func (*Message) SetVersion(int16)              {}
func (*Message) GetVersion() int16             { return 0 }
func (*Message) IsFlexible() bool              { return false }
func (p *Message) ResponseKind() kmsg.Response { return &Message{APIKey: p.APIKey} }
func (p *Message) RequestKind() kmsg.Request   { return &Message{APIKey: p.APIKey} }

func (p *Message) AppendTo(dst []byte) []byte {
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

func (p *Message) ReadFrom(src []byte) error {
	p.Body = src
	return nil
}
