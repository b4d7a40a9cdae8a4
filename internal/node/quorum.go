package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// A metadataQuorum is the node's place in the metadata quorum, as a voter or an observer. Every node has one, whatever its roles.
type metadataQuorum struct {
	*quorum.Quorum
	*metadataCopy
	*process
	identity
	cfg *configuration
	net *network

	// leaderlessAt is when watchQuorum last found no leader.
	leaderlessAt atomic.Pointer[time.Time]
}

// openQuorum reads the quorum's state. The node takes no part in the quorum before start.
func openQuorum(ctx context.Context, s *store, w *network) (_ *metadataQuorum, err error) {
	q := &metadataQuorum{metadataCopy: s.metadata, process: s.process, identity: s.identity, cfg: s.cfg, net: w}
	file, logs := q.cfg.fileLayers(), s.logs
	o := quorum.Options{
		NodeID: q.id, DirectoryID: logs.Meta().DirectoryID, ClusterID: q.clusterID, FS: q.fs, Log: q.metadataLog,
		Logger: q.loggers.named(loggerController), Dialer: q.net.controllerDialer, Timers: q.cfg.quorumTimers(),
		Controller: q.cfg.isController(), Listener: file.ControllerListener(), HasPartitions: logs.HasPartitions(),
	}
	o.HostGuessed = slices.ContainsFunc(q.net.listeners, func(l *listener) bool { return l.name == o.Listener && l.advertisedHost == "" })
	o.Disk = func() (slow, stalled bool) {
		state := liveness.DiskSpeed(logs.MetadataSpeed).State()
		slow = state != liveness.DiskHealthy
		return slow, state == liveness.DiskStalled || (slow && q.sensor.DiskAtFault())
	}
	if file.Clustered() {
		o.Bootstrap = file.BootstrapServers()
	}
	for _, e := range q.net.endpoints(true) {
		o.Endpoints = append(o.Endpoints, kmeta.VoterEndpoint{Name: e.Listener, Host: e.Host, Port: e.Port})
	}
	for _, v := range file.Voters() {
		endpoint := kmeta.VoterEndpoint{Name: o.Listener, Host: v.Host, Port: v.Port}
		o.StaticVoters = append(o.StaticVoters, kmeta.QuorumVoter{VoterID: v.ID, Endpoints: []kmeta.VoterEndpoint{endpoint}})
	}
	if q.Quorum, err = quorum.Open(ctx, o); err != nil {
		return nil, err
	}
	q.add(part{interrupt: q.Close})
	if q.Sole() && q.cfg.isBroker() {
		return q, q.checkOwnMetadata(logs)
	}
	return q, nil
}

// checkOwnMetadata compares a sole voter's metadata, which is up to date, with its node id and its directories.
func (q *metadataQuorum) checkOwnMetadata(logs *logdir.Manager) error {
	img := q.metadataLog.Image()
	if img.MetadataVersion() <= 0 && q.cfg.replicatesMetadata() && logs.HasPartitions() {
		return fmt.Errorf("%s is empty and names this node as the only voter, but the node has partitions: "+
			"restore it, or move it away to copy it from the other controllers", q.metadataLog.Dir())
	}
	if img.Broker(q.id) == nil && len(q.net.endpoints(true)) == 0 {
		for b := range img.Brokers() {
			return quorum.WrongNodeID(q.id, b.ID)
		}
	}
	return replica.CheckDirs(logs, img, q.id)
}

// start joins the quorum.
func (q *metadataQuorum) start() error {
	q.background.Go(q.watchQuorum)
	q.background.Go(q.watchMetadataLog)
	if q.cfg.isController() && q.cfg.Quorum.AutoJoin {
		q.run(q.AutoJoin)
	}
	q.add(part{handOver: func(ctx context.Context) error {
		q.Resign(ctx)
		return nil
	}})
	return q.Start()
}

// await runs a step of the start that needs the active controller.
func (q *metadataQuorum) await(ctx context.Context, step func(context.Context) error) error {
	timeout := q.cfg.Broker.RegistrationTimeout
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := step(limited)
	switch {
	case err == nil || limited.Err() == nil:
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return fmt.Errorf("this node did not join the cluster within initial.broker.registration.timeout.ms (%v): %w",
		timeout, cmp.Or(q.Problem(), err))
}

// hasPeers reports whether the cluster has another broker or another voter.
func (q *metadataQuorum) hasPeers(img *metadata.Image) bool {
	for b := range img.Brokers() {
		if b.ID != q.id {
			return true
		}
	}
	return !q.Sole()
}

// caughtUp reports whether img has everything that was committed before this process started.
func (q *metadataQuorum) caughtUp(img *metadata.Image) bool {
	if q.ready.Load() && q.cfg.isBroker() {
		return true
	}
	if b := img.Broker(q.id); b != nil && b.IncarnationID == q.incarnation {
		return true
	}
	if c := img.Controller(q.id); c != nil && c.IncarnationID == q.incarnation {
		return true
	}
	s := q.Status().Load()
	controllersDoNotRegister := img.MetadataVersion() > 0 && img.MetadataVersion() < controller.RegistrationLevel
	return controllersDoNotRegister && s.Leader >= 0 && img.Epoch() >= s.Epoch
}

// catchUpMax is how long a node may take to learn the high watermark from a leader that it has just found.
const catchUpMax = 5 * time.Second

// mayBeOutdated reports whether other brokers may know of changes, such as a smaller ISR, that img does not have.
func (q *metadataQuorum) mayBeOutdated(img *metadata.Image) bool {
	s, leaderlessAt := q.Status().Load(), q.leaderlessAt.Load()
	outOfTouch := s.Leader < 0 || s.Stalled
	behind := img.Offset()+1 < s.HighWatermark
	justFoundLeader := leaderlessAt != nil && time.Since(*leaderlessAt) < catchUpMax
	return q.hasPeers(img) && (outOfTouch || behind || justFoundLeader)
}

// watchQuorum logs lasting problems of the quorum, and fails the node when it has left the quorum.
func (q *metadataQuorum) watchQuorum() {
	const patience, repeat = 3, 30 // seconds
	for seconds := 0; timing.Sleep(q.running, time.Second); {
		s, err := q.Status().Await(q.running, func(s quorum.Status) bool {
			return !q.Sole() || errors.Is(s.Err, quorum.ErrSecondCluster)
		})
		if err != nil {
			return
		}
		if s.Err != nil {
			q.fail(s.Err)
			return
		}
		if s.Leader < 0 {
			q.leaderlessAt.Store(new(time.Now()))
		}
		problem := cmp.Or(q.Problem(), q.MissingVote())
		if problem == nil {
			seconds = 0
			continue
		}
		seconds++
		if seconds%repeat == patience {
			q.log.Warn(problem.Error())
		}
	}
}

// watchMetadataLog fails a node that can no longer follow the metadata, since it would serve partitions
// that it has lost. A sole voter's metadata cannot change without it, so it goes on serving.
func (q *metadataQuorum) watchMetadataLog() {
	s, err := q.metadataLog.State().Await(q.running, func(s metalog.State) bool { return s.Err != nil })
	if err == nil && !(q.Sole() && q.ready.Load()) {
		q.fail(s.Err)
	}
}
