package manage

import (
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cluster/balancer"
)

// Failures counts the failures that something survives.
func Failures(n int) string {
	if n < 1 {
		return "no failure"
	}
	return units.Count(int64(n), "failure")
}

// DescribeTolerance completes a sentence that begins with "the cluster".
func DescribeTolerance(t balancer.Tolerance) string {
	switch n := t.Failures(); {
	case t.Quorum < 0:
		return "has no active controller"
	case t.Records != nil && t.Records.Failures < 0:
		return "has partitions without a leader, such as " + t.Records.Partition
	case n < 0:
		return "refuses acks=all for some partitions, such as " + t.Writes.Partition
	case n > 0 && t.Machine != "":
		return "does not survive the loss of the machine " + t.Machine + ", which runs several of its nodes"
	case n > 0:
		return "survives " + Failures(n)
	case t.Quorum == 0:
		return "survives no failure, because its quorum needs every voter that is up"
	}
	return "survives no failure, because of " + t.Writes.Partition
}

// DescribeRemainder says what is left of a plan.
func DescribeRemainder(p balancer.PlanReport) string {
	left := p.Remainder()
	moves := fmt.Sprintf("%s left to move: %s", units.Count(int64(left.Moves), "partition"), units.FormatSize(left.Bytes))
	switch {
	case p.Paused && left.Moves > 0:
		return "paused with " + moves
	case p.Paused:
		return "paused for now"
	case left.Moves > 0 && len(p.Obstacles) > 0: // nobody knows how long they last
		return moves
	case left.Moves > 0:
		return moves + ", " + describeTime(p.Seconds)
	case p.Leaders > 0:
		return units.Count(int64(p.Leaders), "leader") + " left to change"
	}
	return "no moves left"
}

// DescribeProgress is DescribeRemainder with the rate, if anything moves.
func DescribeProgress(p balancer.PlanReport) string {
	if p.Paused || p.Empty() {
		return DescribeRemainder(p)
	}
	return fmt.Sprintf("%s, at %s/s per broker", DescribeRemainder(p), units.FormatSize(p.Throttle))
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

// DescribeCost is a sentence on what a plan copies.
func DescribeCost(p balancer.PlanReport) string {
	return fmt.Sprintf("This copies %s, and takes %s at %s/s per broker.", units.FormatSize(p.Bytes), describeTime(p.Seconds), units.FormatSize(p.Throttle))
}

// DescribeOutcome says what the cluster survives before and after the plan.
func DescribeOutcome(r *admin.ClusterReport) string {
	return fmt.Sprintf("Now the cluster %s. Afterwards it %s.", DescribeTolerance(r.Survives), DescribeTolerance(r.Plan.Survives))
}

// DescribeCause is the cause of an obstacle, with the partitions that it concerns.
func DescribeCause(o balancer.Obstacle) string {
	switch {
	case o.Partitions == 1:
		return fmt.Sprintf("%s (%s)", o.Cause, o.Example)
	case o.Partitions > 1:
		return fmt.Sprintf("%s (%s and %d more)", o.Cause, o.Example, o.Partitions-1)
	}
	return o.Cause
}
