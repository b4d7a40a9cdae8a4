package liveness

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// never is the value of voter.safeAt for a Kafka controller, which does not fence a broker for missing pings. So its pauses and
// restarts do not stop writes.
const never = math.MaxInt64 / 2

// connectRoundTrips is the number of round trips that a new connection needs with TLS and a SCRAM login.
const connectRoundTrips = 7

// PingerOptions configure a Pinger.
type PingerOptions struct {
	Dialer      *peer.Dialer // connects to the controller listener
	BrokerID    int32
	Incarnation kmeta.UUID
	Timeout     Timeout
	Probe       Probe
	Disk        DiskSpeed
	Clocks      *Clocks // may be nil
	Sensor      *Sensor // may be nil
}

// A Pinger sends a broker's pings to every voter. It is safe for concurrent use.
type Pinger struct {
	o        PingerOptions
	start    time.Time
	leaseEnd atomic.Int64 // as a duration since start
	running  sync.WaitGroup

	mu     lock.Mutex
	voters map[peer.Target]*voter
	needed int // how many voters must answer, so that the others are no majority
}

type voter struct {
	stop context.CancelFunc
	// safeAt is the last time, since Pinger.start, at which this voter was known not to be about to fence the broker.
	safeAt time.Duration
}

// NewPinger returns a pinger without voters.
func NewPinger(o PingerOptions) *Pinger {
	p := &Pinger{o: o, start: time.Now(), voters: map[peer.Target]*voter{}}
	p.leaseEnd.Store(math.MaxInt64)
	return p
}

// SetVoters pings others from now on. total is the size of the quorum.
func (p *Pinger) SetVoters(others []peer.Target, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for target, v := range p.voters {
		if !slices.Contains(others, target) {
			v.stop()
			delete(p.voters, target)
		}
	}
	for _, target := range others {
		if p.voters[target] == nil {
			ctx, stop := context.WithCancel(context.Background())
			v := &voter{stop: stop, safeAt: time.Since(p.start)}
			p.voters[target] = v
			p.running.Go(func() { p.pingVoter(ctx, target, v) })
		}
	}
	// The voters that do not answer must be too few for a majority.
	p.needed = len(p.voters) - total/2
	p.renewLease()
}

// renewLease computes until when no majority of the voters can have fenced this broker. mu is held.
func (p *Pinger) renewLease() {
	if p.needed <= 0 {
		p.leaseEnd.Store(math.MaxInt64)
		return
	}
	var times []time.Duration
	for _, v := range p.voters {
		times = append(times, v.safeAt)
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

// pingVoter pings one voter until ctx ends.
func (p *Pinger) pingVoter(ctx context.Context, target peer.Target, v *voter) {
	var conn *peer.Conn
	w := newWitness(p.o.Probe)
	defer w.running.Wait()
	for ctx.Err() == nil {
		sent, connected := time.Since(p.start), conn != nil
		var safe bool
		conn, safe = p.ping(ctx, target, conn, w)
		p.mu.Lock()
		switch wasKafka := v.safeAt == never; {
		case conn == nil && wasKafka: // the address counts as a Kafka controller until Quire answers there
		case conn != nil && conn.Serves(kmsg.Vote):
			v.safeAt = never
		case safe || wasKafka:
			v.safeAt = sent
		}
		p.renewLease()
		p.mu.Unlock()
		if broke := connected && conn == nil; !broke {
			timing.SleepOrWake(ctx, timing.UntilTick(p.o.BrokerID, p.o.Timeout.pingInterval()), w.finished)
		}
	}
	if conn != nil {
		conn.Close()
	}
}

// ping sends one ping. It returns the connection to use next, or nil after a failure, and whether the voter is known not to fence this
// broker.
func (p *Pinger) ping(ctx context.Context, target peer.Target, conn *peer.Conn, w *witness) (_ *peer.Conn, safe bool) {
	reports := w.takeReports()
	if conn == nil {
		var err error
		if conn, err = p.o.Dialer.ConnectTo(ctx, target); err != nil {
			return nil, oserror.Refused(err) // a voter that does not run fences nobody
		}
	}
	body := ping{
		broker: p.o.BrokerID, incarnation: p.o.Incarnation, reports: reports, disk: p.o.Disk.State(), clockMs: time.Now().UnixMilli(),
		condition: p.o.Sensor.condition(p.o.BrokerID, p.o.Disk),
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
	p.o.Clocks.observe(target.Address, answer.clockMs)
	p.o.Sensor.hear(answer)
	// After a failed probe, the next one waits for the next ping. Otherwise a refused connection would be retried without a pause.
	if !slices.ContainsFunc(reports, func(r report) bool { return r.outcome != reached }) {
		w.startProbes(ctx, answer.suspects, min(p.o.Timeout.probeWait()+connectRoundTrips*time.Since(sent), 2*p.o.Timeout.silence()))
	}
	return conn, !answer.fenced
}
