package controller

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// This file has what the controller does differently while nodes run Kafka. See metadata.Rules.

// grantsFirstLimits reports whether partitions can be given limits.
func (c *Controller) grantsFirstLimits(img *metadata.Image) bool {
	var voters []int32
	if c.quorum != nil {
		voters = c.quorum.Status().Load().Voters.IDs()
	}
	return !img.Rules(voters).Kafkas()
}

// setFirstLimits gives a new partition its limits. Under Kafka's rules it has none, until its leader proposes them.
func (c *Controller) setFirstLimits(img *metadata.Image, p *kmeta.PartitionRecord) {
	if c.grantsFirstLimits(img) {
		metadata.StateNothingRemoved(p)
	}
}

// electsBestLog reports whether a partition that has no complete replica waits for a comparison of its logs.
func (e *election) electsBestLog(replicas []int32) bool { return e.img.ComparesLogs(replicas) }

// electIncomplete returns a leader while none of the complete replicas is online, or -1. Kafka's brokers do not describe their logs, so
// their partitions get Kafka's election of the last leader, which reports no loss.
func (ch *partitionChange) electIncomplete(complete []int32) int32 {
	if ch.e.electsBestLog(ch.replicas) {
		return ch.electBestLog()
	}
	if last := ch.lastLeader(); len(complete) == 0 && ch.online(last) {
		ch.noteUncleanElection(metadata.UncleanElectionIn(0))
		return last
	}
	return ch.electFirstOnline()
}

// restartISR fills an ISR that a cancelled reassignment has left empty. Under Kafka's rules the first replica then leads. Under Quire's it
// counts as incomplete, so that the unclean election picks the best log.
func (ch *partitionChange) restartISR() {
	ch.isr = ch.replicas[:1]
	if ch.e.electsBestLog(ch.replicas) {
		ch.incomplete = ch.isr
	}
}

// leadsDespiteLoss reports whether a broker that has lost records stays the leader, because the metadata cannot record that.
func (ch *partitionChange) leadsDespiteLoss(broker int32) bool {
	leadsAlone := ch.before.Leader == broker && len(ch.isr) == 1
	return leadsAlone && !ch.e.img.RecordsLosses(ch.replicas)
}

// expectsLoad reports whether a broker sends its load to the balancer.
func (c *Controller) expectsLoad(b *metadata.Broker) bool {
	return c.quorum != nil && b.HasQuiresRules()
}

// servesPrivateAPIs is false for a controller that runs Kafka.
func (c *Client) servesPrivateAPIs(controller int32) bool {
	return c.quorum.Log().Image().HasQuiresRules(controller)
}

// checkBrokersCan refuses an action that only Quire's brokers carry out.
func (c *Controller) checkBrokersCan(img *metadata.Image, action string) error {
	return c.refuseBesideKafka(img, kerr.InvalidRequest, "cannot "+action)
}

// checkBrokersApply refuses a setting that only Quire's brokers apply.
func (c *Controller) checkBrokersApply(img *metadata.Image, key string) error {
	return c.refuseBesideKafka(img, kerr.InvalidConfig, "ignores "+key)
}

// refuseBesideKafka counts all brokers, because replicas can move to any of them.
func (c *Controller) refuseBesideKafka(img *metadata.Image, code *kerr.Error, lack string) error {
	for _, id := range img.Rules(nil).OtherNodes {
		if id != c.options.NodeID {
			return refuse(code, fmt.Sprintf("Broker %d runs Apache Kafka or an older Quire, which %s. Upgrade or unregister it.", id, lack))
		}
	}
	return nil
}
