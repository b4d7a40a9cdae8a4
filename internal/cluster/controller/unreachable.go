package controller

import (
	"time"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

const (
	// certificateMargin is how long a voter's certificate must still be valid for it to take over. The certificates of one cluster
	// often expire together.
	certificateMargin = time.Minute
	// yieldedSessions is the number of session timeouts for which a controller that has given up leadership does not take it back. So
	// if heartbeats reach no voter, each voter leads once, and the last one fences the brokers.
	yieldedSessions = 10
)

// reachability moves leadership from a controller that brokers cannot reach to one that they can. Only runSessions uses it. keeps I14
type reachability struct {
	c                   *Controller
	timeout             time.Duration // broker.session.timeout.ms
	yieldedAt, failedAt time.Time
}

// review tells the quorum whether this voter could serve the brokers, and gives up leadership if its certificate has expired.
func (r *reachability) review() {
	c := r.c
	yieldedLately := time.Since(r.yieldedAt) < yieldedSessions*r.timeout
	c.quorum.SetUnreachable(yieldedLately || r.certificateExpiresWithin(certificateMargin) || r.mostBrokers(c.options.Liveness.Quiet))
	if c.active() && r.certificateExpiresWithin(0) {
		r.yield("the certificate of its controller listener has expired")
	}
}

// yieldsBeforeFencing is called when a broker's session has expired. If most brokers' heartbeats are overdue, it gives up leadership.
// It reports whether another voter has taken over.
func (r *reachability) yieldsBeforeFencing() bool {
	c := r.c
	overdue := func(b *metadata.Broker) bool {
		otherVotersCanTell := b.Has(private.PingFeature)
		return otherVotersCanTell && !c.options.Liveness.Local(b) && !c.sessions.valid(b, r.timeout/2)
	}
	return r.mostBrokers(overdue) && r.yield("the heartbeats of most brokers do not reach it")
}

// mostBrokers reports whether more than half of the brokers are missing. A fenced broker counts only if it still pings.
func (r *reachability) mostBrokers(missing func(*metadata.Broker) bool) bool {
	total, count := 0, 0
	for b := range r.c.Image().Brokers() {
		if b.Fenced && r.c.options.Liveness.Contact(b) != liveness.Alive {
			continue
		}
		total++
		if missing(b) {
			count++
		}
	}
	return count > total/2
}

func (r *reachability) certificateExpiresWithin(d time.Duration) bool {
	if r.c.options.Certificate == nil {
		return false
	}
	certificate := r.c.options.Certificate()
	return certificate != nil && time.Until(certificate.NotAfter) < d
}

// yield tries to hand over leadership, and reports whether another voter has taken over. A transfer blocks writes, so a failed one is
// not repeated within a session timeout.
func (r *reachability) yield(cause string) bool {
	if time.Since(r.failedAt) < r.timeout {
		return false
	}
	asked, tookOver := r.c.quorum.YieldToReachable(r.c.ctx)
	switch {
	case tookOver:
		r.yieldedAt = time.Now()
		guard.ControllerYield.Warn(r.c.logger, "this node gave up the leadership of the quorum", "cause", cause)
	case asked:
		r.failedAt = time.Now()
	}
	return tookOver
}
