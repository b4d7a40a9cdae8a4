package operate

import (
	"fmt"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cluster/balancer"
)

// movesShown is how many moves a plan or the status lists.
const movesShown = 10

func sentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

func describeObstacles(obstacles []balancer.Obstacle) string {
	var lines []string
	for _, o := range obstacles {
		cause := sentence(o.Cause)
		switch {
		case o.Partitions == 1:
			cause += fmt.Sprintf(" (%s)", o.Example)
		case o.Partitions > 1:
			cause += fmt.Sprintf(" (%s and %d more)", o.Example, o.Partitions-1)
		}
		lines = append(lines, fmt.Sprintf("  %s.\n    Fix: %s", cause, o.Fix))
	}
	return strings.Join(lines, "\n")
}

func failures(n int) string {
	if n < 1 {
		return "no failure"
	}
	return command.Count(int64(n), "failure")
}

// describeTolerance completes a sentence that begins with "the cluster".
func describeTolerance(t balancer.Tolerance) string {
	switch n := t.Failures(); {
	case t.Quorum < 0:
		return "has no active controller"
	case t.Records != nil && t.Records.Failures < 0:
		return "has partitions without a leader, such as " + t.Records.Partition
	case n < 0:
		return "refuses acks=all for some partitions, such as " + t.Writes.Partition
	case n > 0:
		return "survives " + failures(n)
	case t.Quorum == 0:
		return "survives no failure of a voter"
	}
	return "survives no failure, because of " + t.Writes.Partition
}

func describeRemainder(p balancer.PlanReport) string {
	switch {
	case p.Partitions+p.DirectoryMoves > 0:
		return fmt.Sprintf("%s left to move: %s, %s", command.Count(int64(p.Partitions+p.DirectoryMoves), "partition"), units.FormatSize(p.Bytes), describeTime(p.Seconds))
	case p.Leaders > 0:
		return command.Count(int64(p.Leaders), "leader") + " left to change"
	}
	return "no moves left"
}

func describeTime(seconds int64) string {
	d := time.Duration(min(seconds, 1<<32)) * time.Second
	switch {
	case seconds < 5:
		return "a few seconds"
	case d > 10*time.Minute:
		d = d.Round(time.Minute)
	}
	return "about " + units.FormatDuration(d)
}

func (c *balancerCommand) showPlan(op operation, r *admin.ClusterReport) {
	p := r.Plan
	c.say("Plan:")
	if p.Partitions > 0 {
		c.say("  Move %s between brokers.", command.Count(int64(p.Partitions), "partition"))
	}
	if p.DirectoryMoves > 0 {
		c.say("  Move %s between log directories.", command.Count(int64(p.DirectoryMoves), "replica"))
	}
	if p.Leaders > 0 {
		c.say("  Change the leader of %s.", command.Count(int64(p.Leaders), "partition"))
	}
	if op.steps != nil {
		for _, step := range op.steps(r) {
			c.say("  %s", step)
		}
	}
	c.say("This copies %s, and takes %s at %s/s per broker.\n", units.FormatSize(p.Bytes), describeTime(p.Seconds), units.FormatSize(p.Throttle))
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
	command.WriteTable(c.Env.Stdout, []string{"BROKER", "RACK", "REPLICAS", "LEADERS", "SIZE"}, rows)
	if *c.dryRun && len(p.Moves) > 0 {
		c.say("")
		c.showMoves(p.Moves, p.Partitions)
	}
	c.say("\nNow the cluster %s. Afterwards it %s.", describeTolerance(r.Survives), describeTolerance(p.Survives))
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
	command.WriteTable(c.Env.Stdout, []string{"PARTITION", "FROM", "TO", "TO COPY"}, rows)
	if total > len(rows) {
		c.say("and %d more", total-len(rows))
	}
}
