package balancer

import (
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

// A Report is the state of a cluster and what remains of its operations, as operators see them.
type Report struct {
	Brokers    []BrokerReport      `json:"brokers"`
	Quorum     Quorum              `json:"quorum"`
	Operations metadata.Operations `json:"operations"`
	Automatic  bool                `json:"automatic"`
	// Replicating has the requested replication factors that are not reached yet, by topic.
	Replicating map[string]int `json:"replicating"`
	Survives    Tolerance      `json:"survives"`
	// Running lists the first running reassignments, whoever started them. RunningCount counts all of them.
	Running      []MoveReport `json:"running"`
	RunningCount int          `json:"running_count"`
	Plan         PlanReport   `json:"plan"`
}

// A BrokerReport is a broker's state and load.
type BrokerReport struct {
	ID   int32  `json:"id"`
	Rack string `json:"rack"`
	Up   bool   `json:"up"`
	// OutOfSync counts the broker's replicas outside the ISR, or all its replicas if it is not up.
	OutOfSync int `json:"out_of_sync"`
	// Free is the free disk space in bytes, or -1 if the broker has not reported it.
	Free  int64 `json:"free"`
	Now   Share `json:"now"`
	After Share `json:"after"` // once the plan is complete
}

// A Share counts the replicas, leaders and bytes on a broker.
type Share struct {
	Replicas int   `json:"replicas"`
	Leaders  int   `json:"leaders"`
	Bytes    int64 `json:"bytes"`
}

// A MoveReport is a running or planned reassignment.
type MoveReport struct {
	Partition string  `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Bytes     int64   `json:"bytes"` // the bytes that remain to be copied
}

// A PlanReport sums up the remaining work, which includes the balancer's running moves.
type PlanReport struct {
	Partitions     int   `json:"partitions"` // partitions that change their brokers
	Leaders        int   `json:"leaders"`    // partitions that change only their leader
	DirectoryMoves int   `json:"directory_moves"`
	Bytes          int64 `json:"bytes"`
	Throttle       int64 `json:"throttle"`
	// Seconds is how long the busiest broker needs at that throttle.
	Seconds   int64        `json:"seconds"`
	Moves     []MoveReport `json:"moves"` // the first moves that have not started
	Survives  Tolerance    `json:"survives"`
	Obstacles []Obstacle   `json:"obstacles"`
	Risks     []Obstacle   `json:"risks"`
	// Waiting is the work that is not part of the figures above, because it can be planned only when the brokers are back.
	Waiting Work `json:"waiting"`
	// Paused means that there are obstacles, and that no move can go on.
	Paused bool `json:"paused"`
}

// Work is a number of moves and the bytes that they copy.
type Work struct {
	Moves int   `json:"moves"`
	Bytes int64 `json:"bytes"`
}

// Remainder returns the planned work plus the waiting work.
func (p PlanReport) Remainder() Work {
	return Work{p.Partitions + p.DirectoryMoves + p.Waiting.Moves, p.Bytes + p.Waiting.Bytes}
}

// Empty reports whether nothing moves.
func (p PlanReport) Empty() bool { return p.Partitions+p.Leaders+p.DirectoryMoves == 0 }

// listedMax bounds each list of moves in a Report.
const listedMax = 1000

// Report plans the operations and sums them up.
func (c *Cluster) Report() Report {
	plan := c.Plan()
	r := c.report(plan)
	if len(plan.Obstacles) == 0 {
		return r
	}
	r.Plan.Paused = len(plan.Moves)+len(plan.Directories) == 0 && !c.anyMoveProceeds()
	whole := c.withBrokersBack()
	all, planned := whole.report(whole.Plan()).Plan.Remainder(), r.Plan.Remainder()
	r.Plan.Waiting = Work{max(all.Moves-planned.Moves, 0), max(all.Bytes-planned.Bytes, 0)}
	return r
}

// withBrokersBack returns the cluster as it would be if no broker that stays were down or in maintenance.
func (c *Cluster) withBrokersBack() *Cluster {
	back := *c
	back.Operations.Maintenance, back.Brokers = nil, nil
	for _, b := range c.Brokers {
		copied := *b
		copied.Up = b.Up || (b.Registered && !c.Leaving(b.ID))
		back.Brokers = append(back.Brokers, &copied)
	}
	return &back
}

// anyMoveProceeds reports whether a broker is copying a partition for a running move.
func (c *Cluster) anyMoveProceeds() bool {
	for i := range c.Partitions {
		p := &c.Partitions[i]
		copies := func(id int32) bool { return !slices.Contains(p.ISR, id) && c.Broker(id).Up && c.diskFault(p, id) == "" }
		if p.Leader >= 0 && slices.ContainsFunc(p.Adding, copies) {
			return true
		}
	}
	return false
}

func (c *Cluster) report(plan Plan) Report {
	obstacles, risks := c.VoterChange()
	r := Report{
		Quorum: c.Quorum, Operations: c.Operations, Automatic: c.Auto, Replicating: c.Replicating(), Survives: c.Tolerance(),
		Brokers: c.brokerReports(plan),
	}
	r.Plan = PlanReport{
		Throttle: c.Throttle, Survives: c.ToleranceAfter(plan), DirectoryMoves: len(plan.Directories),
		Obstacles: append(obstacles, plan.Obstacles...), Risks: append(risks, plan.Risks...),
	}
	sends, receives := map[int32]int64{}, map[int32]int64{}
	describe := func(list *[]MoveReport, p *Partition, to, added []int32, partOfPlan bool) {
		m := MoveReport{Partition: p.Name(), From: without(p.Replicas, p.Adding), To: to}
		for _, id := range added {
			m.Bytes += c.bytesToCopy(p, id)
			if partOfPlan {
				receives[id] += c.bytesToCopy(p, id)
			}
		}
		if partOfPlan {
			r.Plan.Partitions++
			r.Plan.Bytes += m.Bytes
			sends[p.Leader] += m.Bytes
		}
		if len(*list) < listedMax {
			*list = append(*list, m)
		}
	}
	for i := range c.Partitions {
		if p := &c.Partitions[i]; p.Reassigning() {
			r.RunningCount++
			describe(&r.Running, p, p.Target(), p.Adding, p.Own || slices.ContainsFunc(p.Removing, c.Leaving))
		}
	}
	for _, m := range plan.Moves {
		if m.LeaderOnly() {
			r.Plan.Leaders++
		} else {
			describe(&r.Plan.Moves, m.Partition, m.To, m.Added(), true)
		}
	}
	for _, m := range plan.Directories {
		r.Plan.Bytes += m.Bytes
		receives[m.Broker] += m.Bytes
	}
	for _, b := range c.Brokers {
		r.Plan.Seconds = max(r.Plan.Seconds, max(sends[b.ID], receives[b.ID])/c.Throttle)
	}
	return r
}

func (c *Cluster) brokerReports(plan Plan) []BrokerReport {
	reports, byID := make([]BrokerReport, len(c.Brokers)), map[int32]*BrokerReport{}
	for i, b := range c.Brokers {
		reports[i] = BrokerReport{ID: b.ID, Rack: b.Rack, Up: b.Up, Free: b.Load.Free()}
		byID[b.ID] = &reports[i]
	}
	targets := plan.targets()
	for i := range c.Partitions {
		p := &c.Partitions[i]
		for _, id := range p.Replicas {
			b, bytes := byID[id], p.Bytes
			if slices.Contains(p.Adding, id) {
				bytes -= c.bytesToCopy(p, id)
			} else if !slices.Contains(p.ISR, id) || !b.Up {
				b.OutOfSync++
			}
			b.Now.add(bytes, id == p.Leader)
		}
		target, leader := targets(p), p.Leader
		if leader >= 0 && (p.Own || !slices.Equal(target, p.Replicas) || c.Operations.Rebalance) {
			leader = target[0]
		}
		for _, id := range target {
			byID[id].After.add(p.Bytes, id == leader)
		}
	}
	return reports
}

func (s *Share) add(bytes int64, leads bool) {
	s.Replicas++
	s.Bytes += bytes
	if leads {
		s.Leaders++
	}
}
