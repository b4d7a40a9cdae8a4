package liveness

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/kmeta"
)

// suspectsMax bounds the brokers in one list of a ping or a pong.
const suspectsMax = 32

// overdueAfter is how long an in-sync follower must have lacked records, and not have fetched, to be listed as overdue.
const overdueAfter = 600 * time.Millisecond

// A ping is the body of a private.PingKey request. 0.8.0 leaves out the last line:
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
//
// The lists and the followers are the columns of a report's links. The awaited brokers include the sender if it awaits its own disk.
// Only 0.8.0 reads the overdue brokers.
type ping struct {
	broker      int32
	incarnation kmeta.UUID
	reports     []report
	disk        DiskState
	clockMs     int64
	condition   condition
}

// A pong is the body of the response. 0.8.0 leaves out the last field:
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
	c := p.condition
	var awaited []int32
	if c.AwaitsDisk {
		awaited = []int32{p.broker}
	}
	awaited = append(awaited, peers(c.Links, func(l fitness.Link) bool { return l.Awaited })...)
	overdue := peers(c.Links, func(l fitness.Link) bool { return !c.KeepsLag && min(l.Wait, l.Fetch) >= overdueAfter })
	b = kbin.AppendBool(kbin.AppendBool(b, c.WrongClock), c.KeepsLag)
	b = appendBrokers(appendBrokers(b, peersIn(c.Links, fitness.Unreached)), overdue)
	b = appendBrokers(appendBrokers(b, awaited), peersIn(c.Links, fitness.Storing, fitness.Receiving))
	b = kbin.AppendBool(kbin.AppendInt64(b, c.published), c.DiskHangs)
	b = appendWork(appendFollowers(b, c.Links), c.Work)
	b = appendBrokers(appendBrokers(b, peersIn(c.Links, fitness.Receiving)), peersIn(c.Links, fitness.Silent))
	return kbin.AppendInt64(kbin.AppendBool(b, c.SoleRecords), c.settled)
}

func peers(links map[int32]fitness.Link, match func(fitness.Link) bool) (ids []int32) {
	for id, l := range links {
		if match(l) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids) // so that a ping always has the same ones, if it cannot have all
	return ids
}

func peersIn(links map[int32]fitness.Link, states ...fitness.State) []int32 {
	return peers(links, func(l fitness.Link) bool { return slices.Contains(states, l.State) })
}

func readState(r *kbin.Reader, c *condition, state fitness.State) {
	for _, id := range readBrokers(r) {
		c.note(id, state)
	}
}

// appendFollowers leaves out all but the suspectsMax with the longest lag.
func appendFollowers(b []byte, links map[int32]fitness.Link) []byte {
	followers := peers(links, func(l fitness.Link) bool { return l.Fetch > 0 })
	slices.SortStableFunc(followers, func(a, b int32) int { return cmp.Compare(links[b].Lag, links[a].Lag) })
	followers = followers[:min(len(followers), suspectsMax)]
	b = kbin.AppendInt8(b, int8(len(followers)))
	for _, id := range followers {
		f := links[id]
		b = kbin.AppendInt32(b, id)
		for _, d := range []time.Duration{f.Lag, f.Wait, f.Fetch, f.RoundTrip} {
			b = kbin.AppendInt32(b, int32(min(d.Milliseconds(), math.MaxInt32)))
		}
	}
	return b
}

func readFollowers(r *kbin.Reader, c *condition) {
	millis := func() time.Duration { return time.Duration(r.Int32()) * time.Millisecond }
	for range min(r.Int8(), suspectsMax) {
		c.edit(r.Int32(), func(l *fitness.Link) {
			l.Lag, l.Wait = millis(), millis()
			l.Fetch, l.RoundTrip = max(millis(), time.Millisecond), millis() // 0 would mean that it has had nothing to fetch
		})
	}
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
	c := &p.condition
	c.WrongClock, c.KeepsLag = r.Bool(), r.Bool()
	readState(&r, c, fitness.Unreached)
	readBrokers(&r) // overdue
	for _, id := range readBrokers(&r) {
		c.await(p.broker, id)
	}
	readState(&r, c, fitness.Storing)
	c.published, c.DiskHangs = r.Int64(), r.Bool()
	readFollowers(&r, c)
	c.Work = readWork(&r)
	readState(&r, c, fitness.Receiving)
	readState(&r, c, fitness.Silent)
	c.SoleRecords, c.settled = r.Bool(), cannotSettle
	if len(r.Src) > 0 {
		c.settled = r.Int64()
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
	p := pong{fenced: r.Bool(), suspects: readBrokers(&r), clockMs: r.Int64(), removedAt: r.Int64(), handover: r.Bool()}
	if len(r.Src) > 0 {
		p.announcement = r.Int64()
	}
	if !r.Ok() {
		return pong{}, errors.New("malformed answer to a ping")
	}
	return p, nil
}
