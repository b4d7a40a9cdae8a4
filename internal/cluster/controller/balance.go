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
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

const (
	// balanceBusy and balanceIdle are the pauses between steps while operations run, and while the balancer only watches.
	balanceBusy, balanceIdle = 100 * time.Millisecond, time.Second
	// loadPatience is how long planning waits for a broker's first load.
	loadPatience = 5 * time.Second
	// targetPatience is how long a move waits for a broker that is down, before it is reverted.
	targetPatience = time.Minute
	// diskPatience is how long it waits for a disk that is offline or too full.
	diskPatience = 5 * time.Second
	// autoSettle is how long all brokers must be up before an automatic rebalance, and autoRest the least time between two.
	autoSettle, autoRest = 10 * time.Second, time.Minute
)

// balancing is what the active controller remembers between steps. All work is in the metadata, so losing this only causes delay.
type balancing struct {
	epoch      int32
	brokers    map[int32]presence
	wrote      metadata.Offset // an offset that includes its last change
	rebalanced time.Time       // when it last saw a rebalance
	resigned   time.Time
	stuck      map[*metadata.Partition]time.Time // since when moves wait for a disk

	mu    lock.Mutex // guards the fields below
	loads map[int32]*balancer.Load
	// directoriesDue means that only moves within brokers remain of a rebalance.
	directoriesDue bool
}

type presence struct {
	up       bool
	since    time.Time
	replaced bool // it was dead for long
}

func (b *balancing) forget(epoch int32, at metadata.Offset) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.epoch, b.wrote, b.brokers, b.loads, b.directoriesDue = epoch, at, map[int32]presence{}, map[int32]*balancer.Load{}, false
}

func (c *Controller) hasWork(img *metadata.Image) bool {
	o := img.Operations()
	return img.Balancing() || len(o.Maintenance) > 0 || o.Throttle > 0 || balancer.SettingsOf(img, c.options.Static).Auto
}

// runBalancer carries out the operations in the metadata while this controller is active.
func (c *Controller) runBalancer() {
	for failing := false; c.ctx.Err() == nil; {
		if !c.hasWork(c.Image()) || !c.active() {
			c.balancing.forget(-1, 0)
		}
		if _, err := c.quorum.Log().State().Await(c.ctx, func(s metalog.State) bool { return c.hasWork(s.Image) }); err != nil {
			return
		}
		began, pause := time.Now(), balanceIdle
		_, changed := c.quorum.Log().State().Watch()
		if c.active() {
			err := c.Balance(c.ctx)
			if err != nil && !failing && c.active() && c.ctx.Err() == nil {
				c.logger.Warn("a step of the balancer failed and is retried", "error", err)
			}
			if failing = err != nil; c.Image().Balancing() {
				pause = 2 * balanceBusy
			}
		}
		// Planning a large cluster takes at most a quarter of a core.
		timing.Sleep(c.ctx, max(balanceBusy, 3*time.Since(began)))
		timing.SleepOrWake(c.ctx, pause-balanceBusy, changed)
	}
}

// Balance takes one step in the operations. The controller calls it by itself, unless it is Unreplicated.
func (c *Controller) Balance(ctx context.Context) error {
	img := c.Image()
	if epoch := c.epoch.Load(); c.balancing.brokers == nil || c.balancing.epoch != epoch {
		c.balancing.forget(epoch, img.Offset())
	}
	cluster, complete := c.observe(img)
	s := &balanceStep{cluster: cluster}
	if complete {
		s.plan = cluster.Plan()
		s.batch = cluster.Batch(s.plan)
		s.startsRebalance = c.rebalanceDue(img, cluster)
		s.rebalanced = c.rebalanceDone(img, s)
	}
	stuck := map[*metadata.Partition]time.Time{}
	s.abandoned = cluster.Abandoned(func(id int32) bool {
		p := c.balancing.brokers[id]
		return !p.up && time.Since(p.since) > targetPatience
	}, func(p *balancer.Partition) bool {
		if !cluster.Stuck(p) {
			return false
		}
		stuck[p.Partition] = cmp.Or(c.balancing.stuck[p.Partition], time.Now())
		return time.Since(stuck[p.Partition]) > diskPatience
	})
	c.balancing.stuck = stuck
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

// observe returns the cluster, and whether the brokers have had time to report their loads.
func (c *Controller) observe(img *metadata.Image) (cluster *balancer.Cluster, complete bool) {
	b, loads, dead, down := &c.balancing, map[int32]*balancer.Load{}, map[int32]bool{}, 0
	settings, maintenance := balancer.SettingsOf(img, c.options.Static), img.Operations().Maintenance
	brokers := map[int32]presence{}
	b.mu.Lock()
	for broker := range img.Brokers() {
		p, known := b.brokers[broker.ID]
		// A broker's time as dead begins when its maintenance ends.
		if up := broker.Active(); !known || p.up != up || !up && slices.Contains(maintenance, broker.ID) {
			p.up, p.since = up, time.Now()
		}
		if !p.up {
			down++
			delete(b.loads, broker.ID)
			dead[broker.ID] = settings.Auto && time.Since(p.since) >= settings.DeadAfter
		} else if load := b.loads[broker.ID]; load != nil {
			loads[broker.ID] = load
		}
		p.replaced = dead[broker.ID] || p.replaced && time.Since(p.since) < settings.DeadAfter
		brokers[broker.ID] = p
	}
	b.mu.Unlock()
	b.brokers, complete = brokers, true
	cluster = balancer.Observe(img, settings, loads, func(topic string) int { return int(c.topicValue(img, topic, minISR).Int64()) })
	for _, broker := range cluster.Brokers {
		// When half of the brokers are down, the others should not take all their data.
		broker.Dead = dead[broker.ID] && 2*down < len(brokers)
		if !broker.Up {
			continue
		}
		registration := img.Broker(broker.ID)
		reports := registration.Has(private.BalancerFeature) || (c.quorum != nil && c.options.Liveness.Local(registration))
		silent := broker.Load == nil && reports
		complete = complete && !(silent && time.Since(brokers[broker.ID].since) < loadPatience)
		broker.Up = !silent && c.options.Liveness.Disk(registration) != liveness.DiskStalled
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
	if !cluster.Auto || img.Balancing() || time.Since(b.rebalanced) < autoRest || !cluster.Lopsided() {
		return false
	}
	for _, p := range b.brokers {
		// A broker that was dead must stay up for as long again, so that one which comes and goes is not filled each time.
		if p.up && (p.replaced || time.Since(p.since) < autoSettle) {
			return false
		}
	}
	trial := *cluster
	trial.Operations.Rebalance = true
	plan := trial.Plan()
	return len(plan.Obstacles) == 0 && (len(plan.Directories) > 0 || slices.ContainsFunc(plan.Moves, func(m balancer.Move) bool { return !m.LeaderOnly() }))
}

// rebalanceDone reports whether a rebalance has nothing left to do. It lets the brokers even out their directories last.
func (c *Controller) rebalanceDone(img *metadata.Image, s *balanceStep) bool {
	placed := s.cluster.Operations.Rebalance && len(s.plan.Moves) == 0 && len(s.plan.Obstacles) == 0 && len(img.BalancerMoves()) == 0
	b := &c.balancing
	b.mu.Lock()
	defer b.mu.Unlock()
	b.directoriesDue = placed
	return placed && len(s.plan.Directories) == 0 && !slices.ContainsFunc(s.cluster.Brokers, func(broker *balancer.Broker) bool {
		return broker.Load != nil && (broker.Load.Moving || broker.Load.Offset < int64(b.wrote))
	})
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
	const batch = 16
	return json.Marshal(moves[:min(len(moves), batch)])
}

// balanceQuorum takes the vote from one decommissioned broker that is empty, and the leadership from a node in maintenance.
func (c *Controller) balanceQuorum(ctx context.Context, cluster *balancer.Cluster) error {
	q, o := cluster.Quorum, c.Image().Operations()
	if slices.Contains(o.Maintenance, c.options.NodeID) && q.HasSuccessor(o.Maintenance) && time.Since(c.balancing.resigned) > time.Second {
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
