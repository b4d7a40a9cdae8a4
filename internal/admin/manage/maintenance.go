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

// Maintenance keeps leadership away from a node until it is cancelled. The report's Stop says what is in its way.
func Maintenance(id int32) Operation {
	running := func(r *admin.ClusterReport) bool { return slices.Contains(r.Operations.Maintenance, id) }
	return Operation{
		Name: fmt.Sprint("the maintenance of node ", id), Question: fmt.Sprintf("Put node %d into maintenance?", id),
		Query:   url.Values{"maintenance": {fmt.Sprint(id)}},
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

// BeginMaintenance puts a node into maintenance.
func BeginMaintenance(id int32) StateChange { return addState(metadata.MaintenanceConfig(id)) }

// EndMaintenance gives a node its leadership back.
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
	return append(slices.Clip(r.Stop.Obstacles), balancer.Obstacle{Cause: "leadership has not moved yet", Fix: "check the disks of the other replicas with quire cluster status"})
}

// Absence says why a node is not back from its maintenance.
func Absence(id int32, r *admin.ClusterReport) []balancer.Obstacle {
	down := r.Quorum.Votes(id) && !slices.ContainsFunc(r.Quorum.Voters, func(v balancer.Voter) bool { return v.ID == id && v.Up })
	i := slices.IndexFunc(r.Brokers, func(b balancer.BrokerReport) bool { return b.ID == id })
	switch {
	case slices.Contains(r.Fenced, id):
		return []balancer.Obstacle{{Cause: fmt.Sprintf("broker %d runs, but is fenced", id), Fix: "quire cluster status says why"}}
	case (i < 0 && down) || (i >= 0 && !r.Brokers[i].Up):
		return []balancer.Obstacle{{Cause: fmt.Sprintf("node %d is down", id), Fix: "start it if it has stopped"}}
	case down:
		return []balancer.Obstacle{{Cause: fmt.Sprintf("voter %d is not in sync yet", id), Fix: "let it catch up"}}
	case i >= 0 && r.Brokers[i].OutOfSync > 0:
		return []balancer.Obstacle{{Cause: fmt.Sprintf("broker %d is not in sync yet", id), Fix: "let it catch up"}}
	}
	return nil
}
