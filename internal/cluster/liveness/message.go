package liveness

import (
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/kmeta"
)

// suspectsMax bounds the brokers in one list of a ping or a pong.
const suspectsMax = 32

// A ping is the body of a private.PingKey request. 0.8.0 leaves out the last line, 0.7.0 the last three, and 0.6.0 the last four:
//
//	broker id int32 | incarnation id uuid |
//	count int8 | count times: broker id int32, outcome int8 | disk state int8 |
//	wall clock int64 |
//	wrong clock bool | keeps lag bool | unreached brokers | overdue brokers |
//	awaited brokers | copying brokers | published offset int64 | disk hangs bool |
//	count int8 | count times: follower id int32, and its lag, wait, fetch and round trip as int32 in milliseconds |
//	uptime in nanoseconds int64 | six times: total work int64 | receiving brokers | silent leaders | sole records bool |
//	settled announcement int64
//
// A list of brokers is: count int8 | count times: broker id int32
type ping struct {
	broker      int32
	incarnation kmeta.UUID
	reports     []report
	disk        DiskState
	clockMs     int64
	condition   condition
}

// A pong is the body of the response. 0.8.0 leaves out the last field, and 0.6.0 the last two:
//
//	fenced bool | suspected brokers | wall clock int64 | removed at int64 | handover bool | announcement int64
type pong struct {
	fenced   bool
	suspects []int32 // the brokers that the receiver should probe
	clockMs  int64
	// removedAt is the voter's metadata offset if the broker is fenced or unfit there. Otherwise it is the offset at which the voter has
	// moved leaderships from the broker's stalled disk, or 0.
	removedAt int64
	handover  bool // other brokers are about to take over leaderships of the receiver
	// announcement identifies the voter's latest announcement of a handover.
	announcement int64
}

func (p ping) encode() []byte {
	b := kbin.AppendInt8(kbin.AppendUuid(kbin.AppendInt32(nil, p.broker), p.incarnation), int8(len(p.reports)))
	for _, r := range p.reports {
		b = kbin.AppendInt8(kbin.AppendInt32(b, r.broker), int8(r.outcome))
	}
	b = kbin.AppendInt64(kbin.AppendInt8(b, int8(p.disk)), p.clockMs)
	b = kbin.AppendBool(kbin.AppendBool(b, p.condition.WrongClock), p.condition.KeepsLag)
	b = appendBrokers(appendBrokers(b, p.condition.Unreached), p.condition.Overdue)
	b = appendBrokers(appendBrokers(b, p.condition.Awaited), p.condition.Copying)
	b = kbin.AppendBool(kbin.AppendInt64(b, p.condition.published), p.condition.DiskHangs)
	b = appendWork(appendFollowers(b, p.condition.Followers), p.condition.Work)
	b = appendBrokers(appendBrokers(b, p.condition.Receiving), p.condition.SilentLeaders)
	return kbin.AppendInt64(kbin.AppendBool(b, p.condition.SoleRecords), p.condition.settled)
}

// appendFollowers leaves out all but the first suspectsMax.
func appendFollowers(b []byte, followers []fitness.Follower) []byte {
	followers = followers[:min(len(followers), suspectsMax)]
	b = kbin.AppendInt8(b, int8(len(followers)))
	for _, f := range followers {
		b = kbin.AppendInt32(b, f.ID)
		for _, d := range []time.Duration{f.Lag, f.Wait, f.Fetch, f.RoundTrip} {
			b = kbin.AppendInt32(b, int32(min(d.Milliseconds(), math.MaxInt32)))
		}
	}
	return b
}

func readFollowers(r *kbin.Reader) (all []fitness.Follower) {
	millis := func() time.Duration { return time.Duration(r.Int32()) * time.Millisecond }
	for range min(r.Int8(), suspectsMax) {
		all = append(all, fitness.Follower{ID: r.Int32(), Lag: millis(), Wait: millis(), Fetch: millis(), RoundTrip: millis()})
	}
	return all
}

func appendWork(b []byte, work fitness.Reading) []byte {
	b = kbin.AppendInt64(b, int64(work.At))
	for _, total := range work.Total {
		b = kbin.AppendInt64(b, total)
	}
	return b
}

func readWork(r *kbin.Reader) fitness.Reading {
	work := fitness.Reading{At: time.Duration(r.Int64())}
	for resource := range work.Total {
		work.Total[resource] = r.Int64()
	}
	return work
}

// appendBrokers leaves out all but the first suspectsMax.
func appendBrokers(b []byte, ids []int32) []byte {
	ids = ids[:min(len(ids), suspectsMax)]
	b = kbin.AppendInt8(b, int8(len(ids)))
	for _, id := range ids {
		b = kbin.AppendInt32(b, id)
	}
	return b
}

func readBrokers(r *kbin.Reader) (ids []int32) {
	for range min(r.Int8(), suspectsMax) {
		ids = append(ids, r.Int32())
	}
	return ids
}

func decodePing(body []byte) (ping, error) {
	r := kbin.Reader{Src: body}
	p := ping{broker: r.Int32(), incarnation: r.Uuid()}
	for range r.Int8() {
		p.reports = append(p.reports, report{r.Int32(), outcome(r.Int8())})
	}
	p.disk, p.clockMs = DiskState(r.Int8()), r.Int64()
	p.condition.WrongClock, p.condition.KeepsLag = r.Bool(), r.Bool()
	p.condition.Unreached, p.condition.Overdue = readBrokers(&r), readBrokers(&r)
	if len(r.Src) > 0 {
		p.condition.Awaited, p.condition.Copying = readBrokers(&r), readBrokers(&r)
		p.condition.Receiving = p.condition.Copying // 0.7.0 does not tell them apart
		p.condition.published, p.condition.DiskHangs = r.Int64(), r.Bool()
	} else { // 0.6.0 does not say what waits, so each of its symptoms counts
		p.condition.Awaited = append([]int32{p.broker}, p.condition.Unreached[:min(len(p.condition.Unreached), suspectsMax-1)]...)
		p.condition.DiskHangs = p.disk == DiskStalled
	}
	if len(r.Src) > 0 {
		p.condition.Followers, p.condition.Work = readFollowers(&r), readWork(&r)
		p.condition.Receiving, p.condition.SilentLeaders = readBrokers(&r), readBrokers(&r)
		p.condition.SoleRecords = r.Bool()
	}
	p.condition.settled = cannotSettle
	if len(r.Src) > 0 {
		p.condition.settled = r.Int64()
	}
	if !r.Ok() {
		return ping{}, errors.New("malformed ping")
	}
	return p, nil
}

func (p pong) encode() []byte {
	b := appendBrokers(kbin.AppendBool(nil, p.fenced), p.suspects)
	b = kbin.AppendBool(kbin.AppendInt64(kbin.AppendInt64(b, p.clockMs), p.removedAt), p.handover)
	return kbin.AppendInt64(b, p.announcement)
}

func decodePong(body []byte) (pong, error) {
	r := kbin.Reader{Src: body}
	p := pong{fenced: r.Bool(), suspects: readBrokers(&r)}
	if len(r.Src) >= 16 { // an older voter cannot be kept from leading
		p.clockMs, p.removedAt = r.Int64(), r.Int64()
	} else {
		r.Src = nil
	}
	if len(r.Src) > 0 {
		p.handover = r.Bool()
	}
	if len(r.Src) > 0 {
		p.announcement = r.Int64()
	}
	if !r.Ok() {
		return pong{}, errors.New("malformed answer to a ping")
	}
	return p, nil
}
