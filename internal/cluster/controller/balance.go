package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
)

const (
	// balanceBusy is the shortest pause between the balancer's steps. It applies while operations run.
	balanceBusy = 100 * time.Millisecond
	// balanceIdle is the pause between steps while no operation runs.
	balanceIdle = time.Second
	// loadWait is how long planning waits for a broker's first load report.
	loadWait = 5 * time.Second
	// targetWait is how long a move waits for a target broker that is down, before the move is reverted.
	targetWait = time.Minute
	// diskWait is how long a move waits for a target disk that is offline or too full, before the move is reverted.
	diskWait = 5 * time.Second
	// autoUptime is how long the brokers must have been up before an automatic rebalance starts.
	autoUptime = 10 * time.Second
	// autoInterval is the minimum time between a rebalance and the next automatic one.
	autoInterval = time.Minute
)

// balancing is what the active controller remembers between steps of the balancer. All pending work is in the metadata, so losing this
// state only causes a delay.
type balancing struct {
	epoch      int32
	brokers    map[int32]presence
	wrote      metadata.Offset                   // an offset that includes the balancer's last records
	rebalanced time.Time                         // when a rebalance was last seen running
	resigned   time.Time                         // when this node last gave up leadership for its maintenance
	stuck      map[*metadata.Partition]time.Time // since when each move has waited for a disk
	waited     time.Duration                     // for successors, in the current step

	mu    lock.Mutex // guards the fields below
	loads map[int32]*balancer.Load
	// directoriesDue means that the rebalance has only moves between log directories left.
	directoriesDue bool
}

// A presence says whether a broker is up, and since when it has been in that state.
type presence struct {
	up       bool
	since    time.Time
	replaced bool // the broker was down for balancer.dead.broker.ms, and has not been up for as long since
}

func (b *balancing) reset(epoch int32, at metadata.Offset) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.epoch = epoch
	b.wrote = at
	b.brokers = map[int32]presence{}
	b.loads = map[int32]*balancer.Load{}
	b.directoriesDue = false
}

func (c *Controller) hasWork(img *metadata.Image) bool {
	o := img.Operations()
	return img.Balancing() || len(o.Maintenance) > 0 || o.Throttle > 0 || balancer.SettingsOf(img, c.options.Static).Auto
}

// runBalancer carries out the operations in the metadata while this controller is active.
func (c *Controller) runBalancer() {
	for failing := false; c.ctx.Err() == nil; {
		if !c.hasWork(c.Image()) || !c.active() {
			c.balancing.reset(-1, 0)
		}
		if _, err := c.quorum.Log().State().Await(c.ctx, func(s metalog.State) bool { return c.hasWork(s.Image) }); err != nil {
			return
		}
		began, pause := time.Now(), balanceIdle
		c.balancing.waited = 0
		_, changed := c.quorum.Log().State().Watch()
		if c.active() {
			err := c.Balance(c.ctx)
			if err != nil && !failing && c.active() && c.ctx.Err() == nil {
				c.logger.Warn("a step of the balancer failed and is retried", "error", err)
			}
			failing = err != nil
			if c.Image().Balancing() {
				pause = 2 * balanceBusy
			}
		}
		// Sleeping three times as long as the step took limits the balancer to a quarter of a core.
		timing.Sleep(c.ctx, max(balanceBusy, 3*(time.Since(began)-c.balancing.waited)))
		timing.SleepOrWake(c.ctx, pause-balanceBusy, changed)
	}
}

// Balance plans the pending operations, and writes their next step. The controller calls Balance itself, unless it is Unreplicated.
func (c *Controller) Balance(ctx context.Context) error {
	img := c.Image()
	if epoch := c.epoch.Load(); c.balancing.brokers == nil || c.balancing.epoch != epoch {
		c.balancing.reset(epoch, img.Offset())
	}
	cluster, complete := c.observe(img)
	s := &balanceStep{cluster: cluster}
	if complete {
		s.plan = cluster.Plan()
		s.batch = cluster.Batch(s.plan)
		s.startsRebalance = c.rebalanceDue(img, cluster)
		s.rebalanced = c.rebalanceDone(img, s)
	}
	s.abandoned = c.abandonedMoves(cluster)
	trial := *s
	trial.trial = true
	if handovers := handoversIn(img, trial.records(c, img)); len(handovers) > 0 { // keeps I16
		began := time.Now()
		defer c.awaitSuccessors(ctx, handovers)()
		c.balancing.waited = time.Since(began)
	}
	var wrote bool
	err := c.write(ctx, func(d draft) (recs []kmeta.Record, _ error) {
		if reflect.DeepEqual(d.img.Operations(), img.Operations()) { // keeps I7
			recs = s.records(c, d.img)
		}
		wrote = len(recs) > 0
		return recs, nil
	})
	if err != nil {
		return err
	}
	if wrote {
		c.balancing.wrote = c.Image().Offset()
		for _, event := range s.events {
			c.logger.Info(event)
		}
	}
	return c.balanceQuorum(ctx, cluster)
}

// abandonedMoves returns the moves to revert. It also updates since when each move has waited for a disk.
func (c *Controller) abandonedMoves(cluster *balancer.Cluster) []*balancer.Partition {
	downTooLong := func(id int32) bool {
		p := c.balancing.brokers[id]
		return !p.up && time.Since(p.since) > targetWait
	}
	stuckSince := map[*metadata.Partition]time.Time{}
	stuckTooLong := func(p *balancer.Partition) bool {
		if !cluster.Stuck(p) {
			return false
		}
		stuckSince[p.Partition] = cmp.Or(c.balancing.stuck[p.Partition], time.Now())
		return time.Since(stuckSince[p.Partition]) > diskWait
	}
	abandoned := cluster.Abandoned(downTooLong, stuckTooLong)
	c.balancing.stuck = stuckSince
	return abandoned
}

// observe returns the balancer's view of the cluster, and whether all brokers have reported their loads or have had time to.
func (c *Controller) observe(img *metadata.Image) (cluster *balancer.Cluster, complete bool) {
	b := &c.balancing
	loads := map[int32]*balancer.Load{}
	dead := map[int32]bool{}
	down := 0
	settings, maintenance := balancer.SettingsOf(img, c.options.Static), img.Operations().Maintenance
	brokers := map[int32]presence{}
	b.mu.Lock()
	for broker := range img.Brokers() {
		p, known := b.brokers[broker.ID]
		up := broker.Active()
		downForMaintenance := !up && slices.Contains(maintenance, broker.ID) // does not count towards balancer.dead.broker.ms
		if !known || p.up != up || downForMaintenance {
			p.up, p.since = up, time.Now()
		}
		if !p.up {
			down++
			delete(b.loads, broker.ID)
			dead[broker.ID] = settings.Auto && time.Since(p.since) >= settings.DeadAfter
		} else if load := b.loads[broker.ID]; load != nil {
			loads[broker.ID] = load
		}
		p.replaced = dead[broker.ID] || (p.replaced && time.Since(p.since) < settings.DeadAfter)
		brokers[broker.ID] = p
	}
	b.mu.Unlock()
	b.brokers = brokers
	complete = true
	cluster = balancer.Observe(img, settings, loads, func(topic string) int { return int(c.topicValue(img, topic, minISR).Int64()) })
	for _, broker := range cluster.Brokers {
		// No broker is replaced while at least half of them are down, because the others would have to take all the data.
		broker.Dead = dead[broker.ID] && 2*down < len(brokers)
		if !broker.Up {
			continue
		}
		registration := img.Broker(broker.ID)
		loadMissing := broker.Load == nil && c.expectsLoad(registration)
		if loadMissing && time.Since(brokers[broker.ID].since) < loadWait {
			complete = false
		}
		broker.Up = !loadMissing && !img.IsUnfit(registration.ID) && c.options.Liveness.Disk(registration) != liveness.DiskStalled
	}
	if c.quorum != nil {
		resp := c.quorum.Describe(&kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
			{Topic: storage.MetadataPartition.Topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
		}})
		cluster.Quorum = balancer.QuorumOf(img, &resp.Topics[0].Partitions[0], c.quorum.Status().Load().Voters.KRaftVersion > 0)
	}
	return cluster, complete
}

// rebalanceDue reports whether the controller should start a rebalance by itself.
func (c *Controller) rebalanceDue(img *metadata.Image, cluster *balancer.Cluster) bool {
	b := &c.balancing
	if cluster.Operations.Rebalance {
		b.rebalanced = time.Now()
	}
	if !cluster.Auto || img.Balancing() || time.Since(b.rebalanced) < autoInterval || !cluster.Lopsided() {
		return false
	}
	for _, p := range b.brokers {
		// A broker that was replaced must stay up for balancer.dead.broker.ms first, so that a flapping broker is not refilled each time.
		if p.up && (p.replaced || time.Since(p.since) < autoUptime) {
			return false
		}
	}
	trial := *cluster
	trial.Operations.Rebalance = true
	plan := trial.Plan()
	movesReplicas := slices.ContainsFunc(plan.Moves, func(m balancer.Move) bool { return !m.LeaderOnly() })
	return len(plan.Obstacles) == 0 && (len(plan.Directories) > 0 || movesReplicas)
}

// rebalanceDone reports whether a rebalance has nothing left to do. Once all replicas are on their brokers, it sets directoriesDue, so
// that the brokers balance their log directories last.
func (c *Controller) rebalanceDone(img *metadata.Image, s *balanceStep) bool {
	placed := s.cluster.Operations.Rebalance && len(s.plan.Moves) == 0 && len(s.plan.Obstacles) == 0 && len(img.BalancerMoves()) == 0
	b := &c.balancing
	b.mu.Lock()
	defer b.mu.Unlock()
	b.directoriesDue = placed
	mayStillMove := func(broker *balancer.Broker) bool {
		return broker.Load != nil && (broker.Load.Moving || broker.Load.Offset < int64(b.wrote))
	}
	return placed && len(s.plan.Directories) == 0 && !slices.ContainsFunc(s.cluster.Brokers, mayStillMove)
}

// ReportLoad handles the body of a private.LoadKey request, a balancer.Load. The response lists the moves between directories
// that the broker should start.
func (c *Controller) ReportLoad(body []byte) ([]byte, error) {
	load := &balancer.Load{}
	if err := json.Unmarshal(body, load); err != nil {
		return nil, fmt.Errorf("a broker's load: %w", err)
	}
	img, b := c.Image(), &c.balancing
	if !c.active() || img.Broker(load.Broker) == nil {
		return json.Marshal([]balancer.DirectoryMove{})
	}
	b.mu.Lock()
	if b.loads != nil {
		b.loads[load.Broker] = load
	}
	due := b.directoriesDue && !load.Moving
	b.mu.Unlock()
	var moves []balancer.DirectoryMove
	if due {
		moves = load.PlanDirectories(balancer.SettingsOf(img, c.options.Static).DiskPercent)
	}
	const movesMax = 16
	return json.Marshal(moves[:min(len(moves), movesMax)])
}

// balanceQuorum hands over the quorum's leadership if this node is in maintenance. Otherwise it removes one decommissioned, empty
// broker from the voters.
func (c *Controller) balanceQuorum(ctx context.Context, cluster *balancer.Cluster) error {
	q, o := cluster.Quorum, c.Image().Operations()
	shouldResign := slices.Contains(o.Maintenance, c.options.NodeID) && q.HasSuccessor(o.Maintenance)
	if shouldResign && time.Since(c.balancing.resigned) > time.Second {
		c.quorum.Resign(ctx)
		c.balancing.resigned = time.Now()
		return nil
	}
	v, ok := cluster.NextVoterToRemove()
	if !ok || !slices.Contains(o.Decommission, v.ID) {
		return nil
	}
	err := c.quorum.RemoveVoter(ctx, &kmsg.RemoveRaftVoterRequest{VoterID: v.ID, VoterDirectoryID: v.Directory})
	if err == nil {
		c.logger.Info("removed the vote of a decommissioned broker", "broker", v.ID)
	}
	return err
}
