package liveness

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/quire-log/quire/internal/kmeta"
)

// suspectsMax bounds the brokers that one pong asks about.
const suspectsMax = 32

// A ping is the body of a private.PingKey request. The first release uses only the first line below, and releases before
// 0.5.0 lack the last:
//
//	broker id int32 | incarnation id uuid |
//	count int8 | count times: broker id int32, outcome int8 | disk state int8 |
//	wall clock int64
type ping struct {
	broker      int32
	incarnation kmeta.UUID
	witness     bool // the ping has the second line, so its sender can probe other brokers
	reports     []report
	disk        DiskState
	clockMs     int64 // 0 if it was not sent
}

// A pong is the body of the response. The first release uses only the first field, and releases before 0.5.0 lack the last:
//
//	fenced bool | count int8 | count times: broker id int32 | wall clock int64
type pong struct {
	fenced   bool
	suspects []int32 // the brokers that the receiver should probe
	clockMs  int64   // 0 if it was not sent
}

func (p ping) encode() []byte {
	b := kbin.AppendInt8(kbin.AppendUuid(kbin.AppendInt32(nil, p.broker), p.incarnation), int8(len(p.reports)))
	for _, r := range p.reports {
		b = kbin.AppendInt8(kbin.AppendInt32(b, r.broker), int8(r.outcome))
	}
	return kbin.AppendInt64(kbin.AppendInt8(b, int8(p.disk)), p.clockMs)
}

func decodePing(body []byte) (ping, error) {
	r := kbin.Reader{Src: body}
	p := ping{broker: r.Int32(), incarnation: r.Uuid()}
	p.witness = len(r.Src) > 0
	if p.witness {
		for range r.Int8() {
			p.reports = append(p.reports, report{r.Int32(), outcome(r.Int8())})
		}
		p.disk = DiskState(r.Int8())
	}
	if len(r.Src) > 0 {
		p.clockMs = r.Int64()
	}
	if !r.Ok() {
		return ping{}, errors.New("malformed ping")
	}
	return p, nil
}

func (p pong) encode() []byte {
	b := kbin.AppendInt8(kbin.AppendBool(nil, p.fenced), int8(len(p.suspects)))
	for _, id := range p.suspects {
		b = kbin.AppendInt32(b, id)
	}
	return kbin.AppendInt64(b, p.clockMs)
}

func decodePong(body []byte) (pong, error) {
	r := kbin.Reader{Src: body}
	p := pong{fenced: r.Bool()}
	if len(r.Src) > 0 {
		for range min(r.Int8(), suspectsMax) {
			p.suspects = append(p.suspects, r.Int32())
		}
	}
	if len(r.Src) > 0 {
		p.clockMs = r.Int64()
	}
	if !r.Ok() {
		return pong{}, errors.New("malformed answer to a ping")
	}
	return p, nil
}
