package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Options of a Broker.
type Options struct {
	Registration kmsg.BrokerRegistrationRequest
	Controller   kmsg.Requestor
	Quorum       *watch.Value[quorum.Status]
	Published    *watch.Value[*metadata.Image]
	Pings        liveness.PingerOptions
	Bootstrap    []string      // controller.quorum.bootstrap.servers
	Interval     time.Duration // broker.heartbeat.interval.ms
	// Failed is called when the broker has lost its registration.
	Failed func(error)
	Log    *slog.Logger
}

// A Broker holds one broker's registration and session. It is safe for concurrent use.
type Broker struct {
	o      Options
	epoch  atomic.Int64
	ready  atomic.Bool
	due    chan struct{} // asks for a heartbeat now
	pinger *liveness.Pinger

	mu          lock.Mutex // guards the fields below
	directories [][16]byte
	cordoned    [][16]byte // nil until the broker has read its dynamic configs
	registered  int        // how many of the directories the controller knows; -1 forces a new registration

	stopHeartbeats, stopPings context.CancelFunc
	heartbeats, pings         sync.WaitGroup
}

// Register registers the broker, fenced, and starts its heartbeats. It tries until ctx ends.
func Register(ctx context.Context, o Options) (*Broker, error) {
	b := &Broker{o: o, due: make(chan struct{}, 1), directories: o.Registration.LogDirs}
	if err := b.awaitRegistration(ctx); err != nil {
		return nil, err
	}
	b.pinger = liveness.NewPinger(o.Pings)
	pings, stopPings := context.WithCancel(context.Background())
	heartbeats, stopHeartbeats := context.WithCancel(pings)
	b.stopPings, b.stopHeartbeats = stopPings, stopHeartbeats
	b.pings.Go(func() { b.followQuorum(pings) })
	b.heartbeats.Go(func() { b.runHeartbeats(heartbeats) })
	return b, nil
}

func (b *Broker) awaitRegistration(ctx context.Context) error {
	backoff := timing.Backoff{Max: 100 * time.Millisecond}
	var refused error
	for warnAt := time.Now().Add(2 * time.Second); ; {
		err := b.register(ctx)
		switch {
		case errors.Is(err, context.DeadlineExceeded), errors.Is(err, kerr.RequestTimedOut):
		case b.refusalMayEnd(err):
			refused = err
			if time.Now().After(warnAt) {
				b.o.Log.Warn("cannot register yet; retrying", "error", err)
				warnAt = time.Now().Add(10 * time.Second)
			}
		default:
			return err
		}
		if !backoff.Wait(ctx, nil) {
			return cmp.Or(refused, err)
		}
	}
}

// refusalMayEnd reports whether a refused registration is worth repeating. A duplicate registration ends with the session of the other
// process. An unexpected error is retried too, unless it comes from the controller in this process: that fails the startup.
func (b *Broker) refusalMayEnd(err error) bool {
	if errors.Is(err, kerr.DuplicateBrokerRegistration) {
		return true
	}
	return errors.Is(err, errUnexpected) && !b.o.Quorum.Load().Active
}

// errUnexpected marks an error code that registrationAdvice does not have.
var errUnexpected = errors.New("unexpected error from the controller")

// registrationAdvice tells the operator what to do about each error code of BrokerRegistration.
var registrationAdvice = map[int16]string{
	kerr.DuplicateBrokerRegistration.Code: "the session of this broker's previous process may not have expired yet; " +
		"if this outlasts broker.session.timeout.ms, another running broker has this node.id",
	kerr.ClusterAuthorizationFailed.Code: "this broker's principal needs ClusterAction on the cluster",
	kerr.InconsistentClusterID.Code:      "the controllers have another cluster id than meta.properties; check their addresses",
	kerr.UnsupportedVersion.Code:         "the cluster uses a feature level that this version does not support; upgrade this node",
	kerr.PolicyViolation.Code: "this node was decommissioned; to use it again, empty its log directories, " +
		"or run quire cluster decommission --cancel with its id",
	kerr.InvalidRegistration.Code: "another broker has the id of one of its log directories; format a copied directory again",
}

// requestTimeout bounds one registration or heartbeat, with its retries.
func (b *Broker) requestTimeout() time.Duration { return 2 * b.o.Pings.Dialer.Timeout() }

func (b *Broker) register(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, b.requestTimeout())
	defer cancel()
	req := b.o.Registration
	b.mu.Lock()
	req.LogDirs = slices.Clone(b.directories)
	b.mu.Unlock()
	resp, err := req.RequestWith(ctx, b.o.Controller)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
		if advice := registrationAdvice[resp.ErrorCode]; advice != "" {
			err = fmt.Errorf("%s: %w", advice, err)
		} else if err != nil {
			err = fmt.Errorf("%w: %w", errUnexpected, err)
		}
	}
	if err != nil {
		return fmt.Errorf("registering broker %d: %w", req.BrokerID, err)
	}
	b.epoch.Store(resp.BrokerEpoch)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.registered = len(req.LogDirs)
	return nil
}

// Epoch is the broker epoch.
func (b *Broker) Epoch() int64 { return b.epoch.Load() }

// Isolated reports whether the controllers may have fenced the broker without the broker knowing it.
func (b *Broker) Isolated() bool { return b.pinger.Isolated() }

// AddDirectories registers log directories that were offline at the start.
func (b *Broker) AddDirectories(ids [][16]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range ids {
		if !slices.Contains(b.directories, id) {
			b.directories = append(b.directories, id)
			b.heartbeatNow()
		}
	}
}

// Cordon names the log directories that take no new replicas. The next heartbeat reports them.
func (b *Broker) Cordon(ids [][16]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cordoned = append([][16]byte{}, ids...)
}

func (b *Broker) heartbeatNow() {
	select {
	case b.due <- struct{}{}:
	default:
	}
}

// Unfence asks the controller to unfence the broker, and returns when the published image shows that. keeps I1
func (b *Broker) Unfence(ctx context.Context) error {
	b.ready.Store(true)
	b.heartbeatNow()
	_, err := b.o.Published.Await(ctx, func(img *metadata.Image) bool {
		self := img.Broker(b.o.Registration.BrokerID)
		return self.Active() && self.Epoch == b.Epoch()
	})
	return err
}

// followQuorum keeps the pinger's list of voters up to date. It also triggers a heartbeat when the leader changes or the metadata disk
// becomes full.
func (b *Broker) followQuorum(ctx context.Context) {
	defer b.pinger.Close()
	var last quorum.Status
	known := slices.Clone(b.o.Bootstrap)
	for {
		s, err := b.o.Quorum.Await(ctx, func(s quorum.Status) bool {
			return s.Voters != last.Voters || s.Stalled != last.Stalled || s.Leader != last.Leader
		})
		if err != nil {
			return
		}
		var others []peer.Target
		for _, id := range s.Voters.IDs() {
			if id != b.o.Registration.BrokerID {
				others = append(others, peer.Target{Node: id, Address: s.Voters.Address(id)})
			}
		}
		if len(s.Voters.Members) > 0 {
			b.pinger.SetVoters(others, len(s.Voters.Members))
		} else { // a static quorum that was found through controller.quorum.bootstrap.servers
			if s.LeaderAddress != "" && !slices.Contains(known, s.LeaderAddress) { // the setting need not list every voter
				known = append(known, s.LeaderAddress)
			}
			for _, address := range known {
				others = append(others, peer.Target{Node: peer.AnyNode, Address: address})
			}
			b.pinger.SetVoters(others, len(others))
		}
		b.heartbeatNow()
		last = s
	}
}

func (b *Broker) runHeartbeats(ctx context.Context) {
	backoff := timing.Backoff{Max: b.o.Interval / 4}
	for failing := false; ctx.Err() == nil; {
		_, published := b.o.Published.Watch()
		err := b.keepSession(ctx)
		s := b.o.Quorum.Load()
		var next <-chan time.Time
		switch {
		case ctx.Err() != nil || s.Err != nil:
			return
		case errors.Is(err, kerr.StaleBrokerEpoch) || errors.Is(err, kerr.DuplicateBrokerRegistration): // keeps I3
			b.o.Failed(fmt.Errorf("broker %d lost its registration: it was unregistered, "+
				"or another process has registered with its node.id: %w", b.o.Registration.BrokerID, err))
			return
		case err != nil:
			if !failing {
				b.o.Log.Warn("heartbeats to the active controller fail", "error", err)
			}
			next = time.After(backoff.Next())
		case !s.Active: // if the active controller is in this process, it needs no periodic heartbeats
			next = time.After(b.o.Interval)
		}
		failing = err != nil
		if !failing {
			backoff.Reset()
		}
		select {
		case <-ctx.Done():
		case <-next:
		case <-b.due:
		case <-published: // keeps I2
		}
	}
}

// keepSession sends one heartbeat. It registers first if the log directories have changed, or if the controller has dropped the
// registration.
func (b *Broker) keepSession(ctx context.Context) error {
	b.mu.Lock()
	outdated := b.registered != len(b.directories)
	b.mu.Unlock()
	if outdated {
		if err := b.register(ctx); err != nil {
			return err
		}
	}
	_, err := b.heartbeat(ctx, false)
	if errors.Is(err, kerr.BrokerIDNotRegistered) {
		if _, decommissioned := b.o.Published.Load().FormerBroker(b.o.Registration.BrokerID); decommissioned {
			return nil // a decommissioned node stops by itself
		}
		b.o.Log.Warn("this broker was unregistered while it runs, and registers again")
		b.mu.Lock()
		b.registered = -1
		b.mu.Unlock()
	}
	return err
}

func (b *Broker) heartbeat(ctx context.Context, shutdown bool) (*kmsg.BrokerHeartbeatResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, b.requestTimeout())
	defer cancel()
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.BrokerID, req.BrokerEpoch, req.WantShutdown = b.o.Registration.BrokerID, b.Epoch(), shutdown
	req.CurrentMetadataOffset = int64(b.o.Published.Load().Offset())
	req.WantFence = !b.ready.Load() || b.o.Quorum.Load().Stalled
	b.mu.Lock()
	req.CordonedLogDirs = b.cordoned
	b.mu.Unlock()
	resp, err := req.RequestWith(ctx, b.o.Controller)
	if err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// Shutdown asks the controller to move the broker's leaderships away, and waits until that is published. The controller does not answer
// while successors fetch the acknowledged records, so a request that times out is repeated if followersLack reported such records.
func (b *Broker) Shutdown(ctx context.Context, followersLack func() bool) error {
	b.stopHeartbeats()
	b.heartbeats.Wait()
	for {
		lacked := followersLack()
		resp, err := b.heartbeat(ctx, true)
		if lacked && errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			continue
		}
		if err != nil {
			return err
		}
		if resp.ShouldShutdown && b.awaitInactive(ctx) {
			return nil
		}
		if timing.Sleep(ctx, 50*time.Millisecond); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// shutdownRepeat is how soon a broker asks again for a shutdown that its metadata does not show.
const shutdownRepeat = 200 * time.Millisecond

// awaitInactive gives up after a while, because a controller that has not applied the broker's unfencing yet agrees to a shutdown
// without changing anything.
func (b *Broker) awaitInactive(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, shutdownRepeat)
	defer cancel()
	_, err := b.o.Published.Await(ctx, func(img *metadata.Image) bool { return !img.Broker(b.o.Registration.BrokerID).Active() })
	return err == nil
}

// Interrupt stops heartbeats and pings, and does not wait for those in flight.
func (b *Broker) Interrupt() { b.stopPings() }

// Close stops heartbeats and pings.
func (b *Broker) Close() {
	b.stopPings()
	b.heartbeats.Wait()
	b.pings.Wait()
}
