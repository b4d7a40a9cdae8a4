package manage

import (
	"fmt"
	"net/url"
	"slices"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/metadata"
)

// Maintenance returns the operation that keeps leadership away from a node until it is cancelled.
// ClusterReport.Stop says what prevents the node from being stopped.
func Maintenance(id int32) Operation {
	running := func(r *admin.ClusterReport) bool { return slices.Contains(r.Operations.Maintenance, id) }
	return Operation{
		Name: fmt.Sprint("the maintenance of node ", id), Question: fmt.Sprintf("Put node %d into maintenance?", id),
		Node: id, Query: url.Values{"maintenance": {fmt.Sprint(id)}},
		Running: running, Needed: func(*admin.ClusterReport) bool { return true },
		Start: func(*admin.ClusterReport) ([]StateChange, error) { return []StateChange{BeginMaintenance(id)}, nil },
		Cancel: func(r *admin.ClusterReport) ([]StateChange, error) {
			if !running(r) {
				return nil, nil
			}
			return []StateChange{EndMaintenance(id)}, nil
		},
	}
}

// BeginMaintenance returns the change that puts a node into maintenance.
func BeginMaintenance(id int32) StateChange { return addState(metadata.MaintenanceConfig(id)) }

// EndMaintenance returns the change that lets a node lead partitions again.
func EndMaintenance(id int32) StateChange {
	return removeState(metadata.MaintenanceConfig(id))
}

// DescribeHandover says what the maintenance of a node does.
func DescribeHandover(id int32, r *admin.ClusterReport) string {
	return fmt.Sprintf("hand over %s, and keep leadership away from node %d", units.Count(int64(r.Stop.Leads), "leadership"), id)
}

// StopObstacles says why a node in maintenance must not stop yet.
func StopObstacles(r *admin.ClusterReport) []balancer.Obstacle {
	if r.Stop.Leads == 0 {
		return r.Stop.Obstacles
	}
	stillLeads := balancer.Obstacle{
		Cause: "leadership has not moved yet",
		Fix:   "let a follower fetch the last records, or find a slow one with quire cluster status",
	}
	return append(slices.Clip(r.Stop.Obstacles), stillLeads)
}

// Absence says why a node is not yet back in service after its maintenance. It returns nil if the node is back.
func Absence(id int32, r *admin.ClusterReport) []balancer.Obstacle {
	voterMissing := r.Quorum.Votes(id) && !slices.ContainsFunc(r.Quorum.Voters, func(v balancer.Voter) bool { return v.ID == id && v.Up })
	i := slices.IndexFunc(r.Brokers, func(b balancer.BrokerReport) bool { return b.ID == id })
	isBroker := i >= 0
	switch {
	case slices.Contains(r.Fenced, id):
		return []balancer.Obstacle{{Cause: fmt.Sprintf("broker %d runs, but is fenced", id), Fix: "quire cluster status says why"}}
	case !isBroker && voterMissing, isBroker && !r.Brokers[i].Up:
		return []balancer.Obstacle{{Cause: fmt.Sprintf("node %d is down", id), Fix: "start it if it has stopped"}}
	case voterMissing:
		return []balancer.Obstacle{{Cause: fmt.Sprintf("voter %d is not in sync yet", id), Fix: "let it catch up"}}
	case isBroker && r.Brokers[i].OutOfSync > 0:
		return []balancer.Obstacle{{Cause: fmt.Sprintf("broker %d is not in sync yet", id), Fix: "let it catch up"}}
	}
	return nil
}
