package liveness

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// never is when a Kafka controller fences a broker for missing pings. Its pauses and restarts must not stop writes.
const never = math.MaxInt64 / 2

// connectRoundTrips is what a new connection needs with TLS and a SCRAM login.
const connectRoundTrips = 7

// PingerOptions configure a Pinger.
type PingerOptions struct {
	Dialer      *peer.Dialer // towards controllers
	BrokerID    int32
	Incarnation kmeta.UUID
	Timeout     Timeout
	Probe       Probe
	Disk        DiskSpeed
	Clocks      *Clocks // may be nil
}

// A Pinger is the broker's side. It is safe for concurrent use.
type Pinger struct {
	o        PingerOptions
	start    time.Time
	leaseEnd atomic.Int64 // as a duration since start
	running  sync.WaitGroup

	mu     lock.Mutex
	voters map[string]*voter
	needed int // how many of voters make a majority, with this node if it votes
}

type voter struct {
	stop context.CancelFunc
	// harmless is the last time, since Pinger.start, at which it was not about to fence this broker.
	harmless time.Duration
}

// NewPinger returns a pinger without voters.
func NewPinger(o PingerOptions) *Pinger {
	p := &Pinger{o: o, start: time.Now(), voters: map[string]*voter{}}
	p.leaseEnd.Store(math.MaxInt64)
	return p
}

// SetVoters pings the addresses of others from now on. total is the size of the quorum.
func (p *Pinger) SetVoters(others []string, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for address, v := range p.voters {
		if !slices.Contains(others, address) {
			v.stop()
			delete(p.voters, address)
		}
	}
	for _, address := range others {
		if p.voters[address] == nil {
			ctx, stop := context.WithCancel(context.Background())
			v := &voter{stop: stop, harmless: time.Since(p.start)}
			p.voters[address] = v
			p.running.Go(func() { p.run(ctx, address, v) })
		}
	}
	// The rest must be too few for a majority.
	p.needed = len(p.voters) - total/2
	p.renew()
}

func (p *Pinger) renew() {
	if p.needed <= 0 {
		p.leaseEnd.Store(math.MaxInt64)
		return
	}
	var times []time.Duration
	for _, v := range p.voters {
		times = append(times, v.harmless)
	}
	slices.Sort(times)
	p.leaseEnd.Store(int64(times[len(times)-p.needed] + p.o.Timeout.lease()))
}

// Isolated reports whether a majority of the voters may have fenced this broker.
func (p *Pinger) Isolated() bool { return int64(time.Since(p.start)) > p.leaseEnd.Load() }

// Close stops all pings.
func (p *Pinger) Close() {
	p.SetVoters(nil, 0)
	p.running.Wait()
}

func (p *Pinger) run(ctx context.Context, address string, v *voter) {
	var conn *peer.Conn
	w := newWitness(p.o.Probe)
	defer w.running.Wait()
	for ctx.Err() == nil {
		sent, connected := time.Since(p.start), conn != nil
		var harmless bool
		conn, harmless = p.ping(ctx, address, conn, w)
		p.mu.Lock()
		switch wasKafka := v.harmless == never; {
		case conn == nil && wasKafka: // it counts as Kafka until Quire answers there
		case conn != nil && conn.Serves(kmsg.Vote):
			v.harmless = never
		case harmless || wasKafka:
			v.harmless = sent
		}
		p.renew()
		p.mu.Unlock()
		if broke := connected && conn == nil; !broke {
			timing.SleepOrWake(ctx, timing.UntilTick(p.o.BrokerID, p.o.Timeout.pingInterval()), w.finished)
		}
	}
	if conn != nil {
		conn.Close()
	}
}

// ping returns the connection to use next, nil after a failure.
func (p *Pinger) ping(ctx context.Context, address string, conn *peer.Conn, w *witness) (_ *peer.Conn, harmless bool) {
	reports := w.take()
	if conn == nil {
		var err error
		if conn, err = p.o.Dialer.Connect(ctx, address); err != nil {
			return nil, errors.Is(err, syscall.ECONNREFUSED) // a voter that does not run fences nobody
		}
	}
	body := ping{
		broker: p.o.BrokerID, incarnation: p.o.Incarnation, reports: reports, disk: p.o.Disk.State(), clockMs: time.Now().UnixMilli(),
	}.encode()
	var req kmsg.Request = &private.Message{APIKey: private.PingKey, Body: body}
	if conn.Serves(kmsg.Vote) { // a Java controller does not know pings
		req = &kmsg.ApiVersionsRequest{ClientSoftwareName: "quire", ClientSoftwareVersion: "1", NodeID: -1}
	}
	sent := time.Now()
	resp, err := conn.Request(ctx, req)
	if err != nil {
		return nil, false
	}
	message, ok := resp.(*private.Message)
	if !ok {
		return conn, true
	}
	answer, err := decodePong(message.Body)
	if err != nil {
		conn.Close()
		return nil, false
	}
	p.o.Clocks.observe(address, answer.clockMs)
	if !slices.ContainsFunc(reports, func(r report) bool { return r.outcome != reached }) { // else a refusal would be probed again without a pause
		w.ask(ctx, answer.suspects, min(p.o.Timeout.probeWait()+connectRoundTrips*time.Since(sent), 2*p.o.Timeout.silence()))
	}
	return conn, !answer.fenced
}
