package controller

import (
	"slices"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// An election decides leaders, ISRs and ELRs on one image.
type election struct {
	c      *Controller
	img    *metadata.Image
	active map[int32]*metadata.Broker // brokers that may lead
	elr    bool                       // eligible.leader.replicas.version is 1
	// avoided are the brokers that become leaders only if no other can.
	avoided []int32
	moves   map[*metadata.Partition]bool // caches the result of startedByBalancer
	quiet   map[int32]bool               // caches the result of isQuiet

	// These fields cache the configs of the last topic, because partitions are processed topic by topic.
	topic   *metadata.Topic
	minISR  int
	unclean bool
}

func (c *Controller) election(img *metadata.Image) *election {
	e := &election{c: c, img: img, active: map[int32]*metadata.Broker{}, elr: img.Feature(metadata.ELRVersion) > 0}
	e.quiet = map[int32]bool{}
	e.avoided = img.Operations().Maintenance
	for b := range img.Brokers() {
		if b.Active() {
			e.active[b.ID] = b
		}
		if img.IsUnfit(b.ID) {
			e.avoided = append(slices.Clip(e.avoided), b.ID)
		}
	}
	return e
}

// changes returns the change records for the partitions that selected accepts. If edit is not nil, it first sets the target state of each.
func (e *election) changes(selected func(*metadata.Partition) bool, edit func(*partitionChange)) (recs []kmeta.Record) {
	for t := range e.img.Topics() {
		for n, p := range t.Partitions {
			if !selected(p) {
				continue
			}
			ch := e.change(t, int32(n))
			if edit != nil {
				edit(ch)
			}
			if r := ch.record(); r != nil {
				recs = append(recs, r)
			}
		}
	}
	return recs
}

// removeBroker removes a broker from every ISR. If the broker may have lost records, it is removed from every ELR too.
func (e *election) removeBroker(brokerID int32, lostRecords bool) []kmeta.Record {
	delete(e.active, brokerID)
	return e.changes(func(p *metadata.Partition) bool {
		return p.Leader == brokerID || slices.Contains(p.ISR, brokerID) || (lostRecords && slices.Contains(p.ELR, brokerID))
	}, func(ch *partitionChange) {
		ch.departure = true
		ch.remove(brokerID, lostRecords)
	})
}

// activateBroker marks a broker as active, and holds elections for those of its partitions that have no leader.
func (e *election) activateBroker(b *metadata.Broker) []kmeta.Record {
	e.active[b.ID] = b
	e.markHeard(b.ID)
	return e.changes(func(p *metadata.Partition) bool { return p.Leader < 0 && slices.Contains(p.Replicas, b.ID) }, nil)
}

// isQuiet reports whether the latest pings of an active broker are missing. The result is cached, so that all partitions see the same one.
func (e *election) isQuiet(id int32) bool {
	quiet, known := e.quiet[id]
	if !known {
		quiet = e.c.contacts().Quiet(e.active[id])
		e.quiet[id] = quiet
	}
	return quiet
}

// markHeard marks a broker as not quiet, because the request that is being decided came from it.
func (e *election) markHeard(id int32) { e.quiet[id] = false }

// startedByBalancer reports whether the balancer started a partition's reassignment.
func (e *election) startedByBalancer(p *metadata.Partition) bool {
	if e.moves == nil {
		e.moves = map[*metadata.Partition]bool{}
		for _, m := range e.img.BalancerMoves() {
			e.moves[m.Topic.Partitions[m.Partition]] = true
		}
	}
	return e.moves[p]
}

// loadTopicConfigs loads a topic's min.insync.replicas and unclean.leader.election.enable into e.
func (e *election) loadTopicConfigs(t *metadata.Topic) {
	if e.topic != t {
		e.topic = t
		e.minISR = int(e.c.topicValue(e.img, t.Name, "min.insync.replicas").Int64())
		e.unclean = e.c.topicValue(e.img, t.Name, "unclean.leader.election.enable").Bool()
	}
}

// topicValue resolves a topic config from the topic's overrides and the cluster defaults. Per-broker configs do not count.
func (c *Controller) topicValue(img *metadata.Image, topic, key string) config.Value {
	option, ok := config.Lookup(config.Topic(), key)
	if !ok {
		panic("no topic option " + key)
	}
	return config.TopicValue(option, img.Configs(metadata.TopicResource, topic), c.clusterLayers(img))
}

// clusterLayers returns the configs that apply to every broker.
func (c *Controller) clusterLayers(img *metadata.Image) config.Layers {
	return config.Layers{DynamicDefault: img.Configs(metadata.BrokerResource, ""), Static: c.options.Static}
}

// restoreISRs fills each empty ISR with the replicas that could be elected. Once the ELR feature is off, only the ISR can record them.
func restoreISRs(img *metadata.Image) (recs []kmeta.Record) {
	for t := range img.Topics() {
		for n, p := range t.Partitions {
			candidates := p.ELR
			if len(candidates) == 0 {
				candidates = including(p.LastKnownELR, p.Replicas)
			}
			if len(p.ISR) == 0 && len(candidates) > 0 {
				r := kmeta.NewPartitionChangeRecord()
				r.TopicID, r.PartitionID, r.ISR = t.ID, int32(n), candidates
				r.LeaderRecoveryState = recovered
				if len(p.ELR) == 0 {
					r.LeaderRecoveryState = recovering
				}
				recs = append(recs, r)
			}
		}
	}
	return recs
}
