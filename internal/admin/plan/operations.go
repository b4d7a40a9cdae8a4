package plan

import (
	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cluster/balancer"
)

// Operation is the plan to start an operation of the balancer, from the report of the cluster as if it had been started.
// The balancer chooses each move anew, so the plan limits their number, and neither their bytes nor their brokers.
func Operation(op manage.Operation, r *admin.ClusterReport, risks []balancer.Obstacle) *Preview {
	p := &Preview{}
	says := append(op.Plan(r), manage.DescribeCost(r.Plan), manage.DescribeOutcome(r))
	if r.Stop != nil {
		says = []string{
			"This will " + manage.DescribeHandover(op.Node, r) + ". No data moves.",
			"While it is stopped, the cluster " + manage.DescribeTolerance(r.Plan.Survives) + ".",
		}
	}
	for _, text := range says {
		p.Sayf(Plain, "%s", text)
	}
	p.Same(op.Question, manage.DescribeTolerance(r.Plan.Survives))
	if op.Steps != nil {
		p.Same(op.Steps(r))
	}
	var endangered int
	for _, risk := range risks {
		p.Same(risk.Cause)
		endangered += risk.Partitions
	}
	p.AtMost(int64(endangered))
	p.About(int64(r.Plan.Partitions + r.Plan.DirectoryMoves))
	return p
}
