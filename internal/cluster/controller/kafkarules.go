package controller

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata"
)

// This file has what the controller does differently while nodes run Kafka. See metadata.Rules.

// keepsLimits reports whether partitions can be given limits.
func (c *Controller) keepsLimits(img *metadata.Image) bool {
	var voters []int32
	if c.quorum != nil {
		voters = c.quorum.Status().Load().Voters.IDs()
	}
	return !img.Rules(voters).Kafkas()
}

// electIncomplete returns a leader while none of the complete replicas is online, or -1. Kafka's brokers do not describe their logs, so
// their partitions get Kafka's election of the last leader, which reports no loss.
func (ch *partitionChange) electIncomplete(complete []int32) int32 {
	if ch.e.img.ComparesLogs(ch.replicas) {
		return ch.electBestLog()
	}
	if last := ch.lastLeader(); len(complete) == 0 && ch.online(last) {
		ch.noteUncleanElection(metadata.UncleanElectionIn(0))
		return last
	}
	return ch.electFirstOnline()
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
