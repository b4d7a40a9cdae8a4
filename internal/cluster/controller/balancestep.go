package controller

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

// formerBrokersMax bounds the decommissioned brokers that the cluster remembers.
const formerBrokersMax = 50

// A balanceStep is what the balancer has planned on one image. Its records are built on a later image, and skip the partitions that
// have changed in between.
type balanceStep struct {
	cluster                     *balancer.Cluster
	plan                        balancer.Plan
	batch                       []balancer.Move
	abandoned                   []*balancer.Partition
	startsRebalance, rebalanced bool
	trial                       bool // its records only show which leaders must be told of a handover

	e       *election
	changed map[*metadata.Partition]bool
	recs    []kmeta.Record
	events  []string
}

func (s *balanceStep) records(c *Controller, img *metadata.Image) []kmeta.Record {
	s.e, s.changed = c.election(img), map[*metadata.Partition]bool{}
	for id, b := range s.e.active {
		if c.options.Liveness.Disk(b) == liveness.DiskStalled {
			s.e.avoided = append(s.e.avoided, id)
		}
	}
	moves := s.moveReplicas()
	s.setState(metadata.MovesConfig(moves))
	s.relieveMaintenance()
	s.finishOperations(c)
	return s.recs
}

// changeIfCurrent begins a change of a partition. It returns nil if the partition has changed since the plan was made. keeps I7
func (s *balanceStep) changeIfCurrent(p *balancer.Partition) *partitionChange {
	t := s.e.img.TopicByID(p.Topic.ID)
	if t == nil || t.Partitions[p.Number] != p.Partition || s.changed[p.Partition] {
		return nil
	}
	return s.e.change(t, p.Number)
}

// add appends the record of a change, if there is one. The balancer allows no unclean election.
func (s *balanceStep) add(ch *partitionChange) {
	ch.policy = logelection.Careful
	if rec := ch.record(); rec != nil {
		s.recs = append(s.recs, rec)
		s.changed[ch.before] = true
	}
}

// moveReplicas reverts, starts and finishes moves, and returns the moves that are running afterwards.
func (s *balanceStep) moveReplicas() (moves []metadata.BalancerMove) {
	for _, p := range s.abandoned {
		if ch := s.changeIfCurrent(p); ch != nil && ch.tryRevert() {
			s.add(ch)
			s.events = append(s.events, "reverted the move of "+p.Name())
		}
	}
	for _, m := range s.batch {
		ch := s.changeIfCurrent(m.Partition)
		if ch == nil || slices.ContainsFunc(m.Added(), func(id int32) bool { return s.e.active[id] == nil }) {
			continue
		}
		ch.reassign(m.To)
		ch.preferred, ch.balanced = m.LeaderOnly(), true
		s.add(ch)
		if !m.LeaderOnly() || m.Reassigning() {
			moves = append(moves, metadata.BalancerMove{Topic: ch.topic, Partition: ch.number, Target: m.To})
		}
	}
	if len(moves) > 0 {
		s.events = append(s.events, fmt.Sprintf("started to move %d of %d partitions", len(moves), len(s.plan.Moves)))
	}
	var running []metadata.BalancerMove
	for _, m := range s.e.img.BalancerMoves() {
		ch := s.e.change(m.Topic, m.Partition)
		if s.changed[ch.before] {
			continue
		}
		if ch.before.Reassigning() {
			running = append(running, m)
		} else {
			ch.preferred = true // the move has finished, so its first replica takes over
		}
		s.add(ch) // a running move may be able to complete now, if min.insync.replicas was lowered
	}
	return append(running, moves...)
}

// tryRevert cancels the reassignment in the target state. It reports false if acks=all or committed records depend on a new
// replica, and the change must then be dropped. keeps I8
func (ch *partitionChange) tryRevert() bool {
	needed := ch.needs(ch.adding)
	ch.revert()
	return !needed && ch.canLeadCleanly(ch.isr)
}

// relieveMaintenance moves leadership from nodes in maintenance to other replicas in the ISR.
func (s *balanceStep) relieveMaintenance() {
	maintenance := s.cluster.Operations.Maintenance
	if len(maintenance) == 0 {
		return
	}
	s.recs = append(s.recs, s.e.changes(func(p *metadata.Partition) bool {
		return !s.changed[p] && slices.Contains(maintenance, p.Leader) &&
			slices.ContainsFunc(p.ISR, func(id int32) bool { return s.e.active[id] != nil && !slices.Contains(s.e.avoided, id) })
	}, func(ch *partitionChange) { ch.handOver = s.trial || ch.successors.hasSuccessor(s.e.avoided) })...)
}

// finishOperations removes the operations that are done from the metadata.
func (s *balanceStep) finishOperations(c *Controller) {
	img, o := s.e.img, s.cluster.Operations
	switch {
	case s.startsRebalance:
		s.setState(metadata.RebalanceConfig(true))
		s.events = append(s.events, "started a rebalance, because a broker has few replicas or a disk is filling")
	case s.rebalanced:
		s.setState(metadata.StateConfig{Key: metadata.RebalanceKey})
		s.events = append(s.events, "finished the rebalance")
	}
	if open := s.cluster.Replicating(); len(open) < len(o.Replication) {
		s.setState(metadata.ReplicationConfig(open))
		s.events = append(s.events, "finished changing a replication factor")
	}
	s.finishDecommissions(c)
	if !img.Balancing() {
		s.setState(metadata.StateConfig{Key: metadata.ThrottleKey})
	}
}

// finishDecommissions unregisters the decommissioned brokers that have no replica and no vote left, and deletes their configs.
func (s *balanceStep) finishDecommissions(c *Controller) {
	img, o := s.e.img, s.cluster.Operations
	var voters []int32
	if c.quorum != nil {
		voters = c.quorum.Status().Load().Voters.IDs()
	}
	var gone []int32
	former := img.FormerBrokers()
	for _, id := range o.Decommission {
		if slices.Contains(gone, id) {
			continue
		}
		stillNeeded := slices.Contains(voters, id) || !s.cluster.Empty(id) || hasReplicas(img, id) // keeps I8
		if stillNeeded {
			continue
		}
		entry := metadata.FormerBroker{ID: id}
		if b := img.Broker(id); b != nil {
			entry.Directories = b.Directories[:min(len(b.Directories), 16)]
			s.recs = append(s.recs, &kmeta.UnregisterBrokerRecord{BrokerID: id, BrokerEpoch: b.Epoch})
		}
		if img.Controller(id) != nil && img.MetadataVersion() >= metadata.UnregisterControllerLevel {
			s.recs = append(s.recs, &kmeta.UnregisterControllerRecord{ControllerID: id})
		}
		if _, known := img.FormerBroker(id); !known {
			former = append(former, entry)
		}
		name := strconv.Itoa(int(id))
		configs := img.Configs(metadata.BrokerResource, name)
		s.recs = append(s.recs, configRecords(&configChange{resource: metadata.BrokerResource, name: name}, configs, nil)...)
		s.events = append(s.events, "decommissioned broker "+name)
		gone = append(gone, id)
	}
	if len(gone) > 0 {
		s.setState(metadata.DecommissionConfig(excluding(o.Decommission, gone)...))
		s.setState(metadata.MaintenanceConfig(excluding(o.Maintenance, gone)...))
		s.setState(metadata.DecommissionedConfig(former[max(len(former)-formerBrokersMax, 0):]...))
	}
}

func hasReplicas(img *metadata.Image, id int32) bool {
	for t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return slices.Contains(p.Replicas, id) }) {
			return true
		}
	}
	return false
}

// setState appends the record of a state config, unless the config has that value already.
func (s *balanceStep) setState(c metadata.StateConfig) {
	before, had := s.e.img.Config(metadata.BrokerResource, "", c.Key)
	deletes := had && c.Value == ""
	if before != c.Value || deletes {
		s.recs = append(s.recs, c.Record())
	}
}
