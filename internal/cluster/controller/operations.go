package controller

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/bestlog"
	"github.com/quire-log/quire/internal/security/acl"
)

// Operators start and cancel operations by changing the balancer's state configs. This file has the rules for those changes,
// and for the brokers that the operations concern.

// checkStateChange asks for the right that the operations' own requests need, which AlterConfigs does not include.
func checkStateChange(session acl.Session, ch *configChange) error {
	if ch.resource != metadata.BrokerResource || ch.whole {
		return nil
	}
	for _, op := range ch.ops {
		switch {
		case !metadata.IsState(op.key):
		case strings.HasPrefix(op.key, metadata.ErasePrefix):
			return refuse(kerr.InvalidRequest, op.key+" belongs to an erase request. Use quire erase to add or remove one.")
		case ch.name != "" && op.value != nil:
			return refuse(kerr.InvalidRequest, op.key+" can be set only for the whole cluster.")
		case !session.Allowed(acl.Alter, acl.Cluster, acl.ClusterName):
			return refuse(kerr.ClusterAuthorizationFailed, fmt.Sprintf("%s needs Alter on the cluster to change %s.", session.Principal, op.key))
		}
	}
	return nil
}

// keepState carries the state through a request that replaces all configs, and drops lists that have become empty.
func keepState(ch *configChange, before, after map[string]string) {
	for key, value := range before {
		if ch.whole && metadata.IsState(key) {
			after[key] = value
		}
	}
	for key, value := range after {
		if metadata.IsState(key) && (value == "" || ch.whole && before[key] != value) {
			delete(after, key)
		}
	}
}

// endMaintenance returns leadership to the brokers whose maintenance recs end.
func (c *Controller) endMaintenance(img *metadata.Image, recs []kmeta.Record) []kmeta.Record {
	for _, r := range recs {
		if r := r.(*kmeta.ConfigRecord); r.ResourceType == metadata.BrokerResource && r.ResourceName == "" && r.Name == metadata.MaintenanceKey {
			e := c.election(img)
			ended := slices.DeleteFunc(slices.Clone(e.avoided), func(id int32) bool {
				return r.Value != nil && slices.Contains(strings.Split(strings.ReplaceAll(*r.Value, " ", ""), ","), strconv.Itoa(int(id)))
			})
			e.avoided = excluding(e.avoided, ended)
			return e.changes(func(p *metadata.Partition) bool { return p.Leader >= 0 && slices.Contains(ended, p.Replicas[0]) },
				func(ch *partitionChange) { ch.preferred, ch.policy = true, bestlog.Careful })
		}
	}
	return nil
}

// checkNewVoter refuses a node that is decommissioned, which may be trying to join by itself.
func checkNewVoter(img *metadata.Image, id int32) error {
	if _, former := img.FormerBroker(id); former || slices.Contains(img.Operations().Decommission, id) {
		return refuse(kerr.InvalidRequest, fmt.Sprintf("Node %d is decommissioned. To use it again, run quire cluster decommission %[1]d --cancel.", id))
	}
	return nil
}
