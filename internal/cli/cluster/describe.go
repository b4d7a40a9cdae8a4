package cluster

import (
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/command"
)

// movesShown is how many moves a plan or the status lists.
const movesShown = 10

func sentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

func describeObstacles(obstacles []balancer.Obstacle) string {
	var lines []string
	for _, o := range obstacles {
		lines = append(lines, fmt.Sprintf("  %s.\n    Fix: %s", sentence(manage.DescribeCause(o)), o.Fix))
	}
	return strings.Join(lines, "\n")
}

func (c *balancerCommand) showPlan(op manage.Operation, r *admin.ClusterReport) {
	p := r.Plan
	c.say("Plan:")
	for _, step := range op.Plan(r) {
		c.say("  %s", step)
	}
	c.say("%s\n", manage.DescribeCost(p))
	change := func(now, after string) string {
		if now == after {
			return now
		}
		return now + " -> " + after
	}
	var rows [][]string
	for _, b := range r.Brokers {
		rows = append(rows, []string{
			fmt.Sprint(b.ID), rack(b), change(fmt.Sprint(b.Now.Replicas), fmt.Sprint(b.After.Replicas)), change(fmt.Sprint(b.Now.Leaders), fmt.Sprint(b.After.Leaders)),
			change(units.FormatSize(b.Now.Bytes), units.FormatSize(b.After.Bytes)),
		})
	}
	command.WriteTable(c.env.Stdout, []string{"BROKER", "RACK", "REPLICAS", "LEADERS", "SIZE"}, rows)
	if *c.dryRun && len(p.Moves) > 0 {
		c.say("")
		c.showMoves(p.Moves, p.Partitions)
	}
	c.say("\n%s", manage.DescribeOutcome(r))
}

func rack(b balancer.BrokerReport) string {
	if b.Rack == "" {
		return "-"
	}
	return b.Rack
}

// showMoves lists the first moves, of which there are total.
func (c *clusterCommand) showMoves(moves []balancer.MoveReport, total int) {
	var rows [][]string
	for _, m := range moves[:min(len(moves), movesShown)] {
		rows = append(rows, []string{m.Partition, command.JoinIDs(m.From, ","), command.JoinIDs(m.To, ","), units.FormatSize(m.Bytes)})
	}
	command.WriteTable(c.env.Stdout, []string{"PARTITION", "FROM", "TO", "TO COPY"}, rows)
	if total > len(rows) {
		c.say("and %d more", total-len(rows))
	}
}
