package controller

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

// This file has the rules for brokers that are in maintenance or being decommissioned.

// endMaintenance returns the preferred elections for the brokers that recs take out of maintenance.
func (c *Controller) endMaintenance(img *metadata.Image, recs []kmeta.Record) []kmeta.Record {
	for _, r := range recs {
		r := r.(*kmeta.ConfigRecord)
		if r.ResourceType != metadata.BrokerResource || r.ResourceName != "" || r.Name != metadata.MaintenanceKey {
			continue
		}
		var remaining []int32
		if r.Value != nil {
			remaining = metadata.ParseNodes(*r.Value)
		}
		e := c.election(img)
		ended := slices.DeleteFunc(slices.Clone(excluding(e.avoided, remaining)), img.IsUnfit)
		e.avoided = excluding(e.avoided, ended)
		return e.changes(func(p *metadata.Partition) bool { return p.Leader >= 0 && slices.Contains(ended, p.Replicas[0]) },
			func(ch *partitionChange) { ch.preferred, ch.policy = true, logelection.Careful })
	}
	return nil
}

// checkNewVoter refuses to make a decommissioned node a voter. Such a node may be asking to join the voters by itself.
func checkNewVoter(img *metadata.Image, id int32) error {
	if _, former := img.FormerBroker(id); former || slices.Contains(img.Operations().Decommission, id) {
		return refuse(kerr.InvalidRequest,
			fmt.Sprintf("Node %d is decommissioned. To use it again, run quire cluster decommission %[1]d --cancel.", id))
	}
	return nil
}
