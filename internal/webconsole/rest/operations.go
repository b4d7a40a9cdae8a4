package rest

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/metadata"
)

// movesShown bounds each list of moves.
const movesShown = 50

type obstacle struct {
	Cause string `json:"cause"`
	Fix   string `json:"fix"`
}

func obstaclesOf(list []balancer.Obstacle) []obstacle {
	all := []obstacle{}
	for _, o := range list {
		all = append(all, obstacle{manage.DescribeCause(o), o.Fix})
	}
	return all
}

type brokerShare struct {
	ID        int32          `json:"id"`
	OutOfSync int            `json:"outOfSync"`
	Now       balancer.Share `json:"now"`
	After     balancer.Share `json:"after"`
}

func sharesOf(r *admin.ClusterReport) []brokerShare {
	all := []brokerShare{}
	for _, b := range r.Brokers {
		all = append(all, brokerShare{b.ID, b.OutOfSync, b.Now, b.After})
	}
	return all
}

func firstMoves(moves []balancer.MoveReport) []balancer.MoveReport {
	return append([]balancer.MoveReport{}, moves[:min(len(moves), movesShown)]...)
}

// A runningOperation has the parameters that cancel it.
type runningOperation struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Broker *int32 `json:"broker,omitempty"`
	Topic  string `json:"topic,omitempty"`
	Factor int    `json:"factor,omitempty"`
}

type operationList struct {
	Gaps
	Survives   string                `json:"survives"`
	Automatic  bool                  `json:"automatic"`
	Brokers    []brokerShare         `json:"brokers"`
	Operations []runningOperation    `json:"operations"`
	Remainder  string                `json:"remainder"`
	Progress   string                `json:"progress"` // Remainder with the rate
	Paused     bool                  `json:"paused"`
	Left       int                   `json:"left"` // moves and changes of leaders
	Bytes      int64                 `json:"bytes"`
	Throttle   int64                 `json:"throttle"`
	Obstacles  []obstacle            `json:"obstacles"`
	Moves      []balancer.MoveReport `json:"moves"`
	MoveCount  int                   `json:"moveCount"`
}

func listOperations(c *call) (any, error) {
	r, err := c.node.Admin.Cluster(c.ctx, nil)
	if err != nil {
		return nil, err
	}
	p, o := r.Plan, r.Operations
	v := operationList{
		Survives: manage.DescribeTolerance(r.Survives), Automatic: r.Automatic, Brokers: sharesOf(r), Operations: []runningOperation{},
		Remainder: manage.DescribeRemainder(p), Progress: manage.DescribeProgress(p), Paused: p.Paused,
		Left: p.Remainder().Moves + p.Leaders, Bytes: p.Remainder().Bytes, Throttle: p.Throttle,
		Obstacles: obstaclesOf(p.Obstacles), Moves: firstMoves(r.Running), MoveCount: r.RunningCount,
	}
	if r.Outdated != "" {
		v.Missing, v.Paused, v.Progress = []string{noController}, true, "paused until there is an active controller"
	}
	if o.Rebalance {
		v.Operations = append(v.Operations, runningOperation{Kind: "rebalance", Name: manage.Rebalance().Name})
	}
	for _, id := range o.Decommission {
		v.Operations = append(v.Operations, runningOperation{Kind: "decommission", Name: manage.Decommission([]int32{id}).Name, Broker: &id})
	}
	for _, topic := range slices.Sorted(maps.Keys(o.Replication)) {
		factor := o.Replication[topic]
		v.Operations = append(v.Operations, runningOperation{Kind: "replication", Name: manage.SetReplication(topic, factor).Name, Topic: topic, Factor: factor})
	}
	for _, id := range o.Maintenance {
		v.Operations = append(v.Operations, runningOperation{Kind: "maintenance", Name: manage.Maintenance(id).Name, Broker: &id})
	}
	return v, nil
}

const noController = "the active controller does not answer, so no operation can start or go on: see the overview for the voters that are down"

// A planned is the operation that a request names, with the report of the cluster as if it had been started.
type planned struct {
	manage.Operation
	*admin.ClusterReport
	broker, factor int
	throttle       []manage.StateChange
}

func (c *call) plan() (p planned, err error) {
	p.broker, p.factor = int(c.number("broker", -1, 0, math.MaxInt32)), int(c.number("factor", 0, 1, manage.FactorMax))
	switch kind, topic := c.path("kind"), c.query.Get("topic"); {
	case c.invalid != nil:
		return p, c.invalid
	case kind == "rebalance":
		p.Operation = manage.Rebalance()
	case kind == "decommission" && p.broker >= 0:
		p.Operation = manage.Decommission([]int32{int32(p.broker)})
	case kind == "maintenance" && p.broker >= 0:
		p.Operation = manage.Maintenance(int32(p.broker))
	case kind == "replication" && topic != "" && p.factor > 0:
		p.Operation = manage.SetReplication(topic, p.factor)
	default:
		return p, badRequest("expected rebalance, decommission or maintenance with broker, or replication with topic and factor")
	}
	if text := strings.TrimSpace(c.query.Get("throttle")); text != "" && c.path("kind") != "maintenance" {
		if p.throttle, err = p.ParseThrottle(text); err != nil {
			return p, badRequest("the throttle %v", err)
		}
	}
	if p.ClusterReport, err = c.node.Admin.Cluster(c.ctx, p.Query); err != nil {
		return p, badRequest("%v", err)
	} else if p.Outdated != "" {
		return p, unavailable(noController)
	}
	return p, nil
}

// blockers returns what forbids the start of an operation, and what needs force.
func (c *call) blockers(p planned) (obstacles, risks []balancer.Obstacle, err error) {
	if p.Stop != nil {
		return p.Stop.Obstacles, p.Stop.Risks, nil
	}
	obstacles, risks, err = manage.Blockers(p.ClusterReport, func() (*admin.ClusterReport, error) { return c.node.Admin.Cluster(c.ctx, nil) })
	for t := range c.img.Topics() {
		if (p.Topic == t.Name || p.Topic == metadata.AllTopics) && admin.IsInternal(t.Name) && p.factor < len(t.Partitions[0].Replicas) {
			obstacles = append(obstacles, balancer.Obstacle{
				Cause: "the brokers keep their state in " + t.Name + ", so the console does not take replicas from it", Fix: "choose a higher factor, or use quire topic set-replication",
			})
		}
	}
	return obstacles, risks, err
}

type operationPlan struct {
	// State is ready, running, or idle if there is nothing to do.
	State     string                `json:"state"`
	Says      []string              `json:"says"`
	Obstacles []obstacle            `json:"obstacles"`
	Risks     []obstacle            `json:"risks"`
	Absence   []obstacle            `json:"absence"` // why a node is not back from its maintenance
	Brokers   []brokerShare         `json:"brokers"`
	Moves     []balancer.MoveReport `json:"moves"`
	MoveCount int                   `json:"moveCount"`
}

func planOperation(c *call) (any, error) {
	p, err := proposeOperation(c)
	if err != nil {
		return nil, err
	}
	return p.Details, nil
}

func proposeOperation(c *call) (*proposal, error) {
	p, err := c.plan()
	if err != nil {
		return nil, err
	}
	obstacles, risks, err := c.blockers(p)
	if err != nil {
		return nil, err
	}
	r := p.ClusterReport
	preview := plan.Operation(p.Operation, r, risks)
	v := operationPlan{State: "ready", Absence: []obstacle{}, Brokers: []brokerShare{}, Moves: firstMoves(nil)}
	for _, line := range preview.Lines {
		v.Says = append(v.Says, line.Text)
	}
	if p.Stop == nil {
		v.Brokers, v.Moves, v.MoveCount = sharesOf(r), firstMoves(r.Plan.Moves), r.Plan.Partitions
	}
	switch {
	case p.Operation.Running(r):
		if v.State = "running"; p.Stop != nil {
			obstacles, v.Absence = manage.StopObstacles(r), obstaclesOf(manage.Absence(p.Node, r))
		}
	case !p.Needed(r):
		v.State, v.Says, preview.Lines, preview.Obstacle = "idle", []string{p.Idle}, nil, p.Idle
	case len(obstacles) > 0:
		preview.Obstacle = "it cannot start now"
	}
	v.Obstacles, v.Risks = obstaclesOf(obstacles), obstaclesOf(risks)
	return &proposal{Preview: preview, Details: v}, nil
}

func refuse(o balancer.Obstacle, otherwise string) error {
	return conflict("nothing was changed, because %s: %s%s", manage.DescribeCause(o), o.Fix, otherwise)
}

// startOperation only records the request. The active controller does the work. keeps I5
func startOperation(c *call) (any, error) {
	force := c.flag("force")
	p, err := c.plan()
	if err != nil {
		return nil, err
	}
	r := p.ClusterReport
	if p.Operation.Running(r) {
		return done{}, c.changeState(p.throttle)
	} else if !p.Needed(r) {
		return done{}, nil
	}
	changes, refused := p.Start(r)
	if refused = cmp.Or(refused, manage.CheckVoters(r)); refused != nil {
		return nil, conflict("%v", refused)
	}
	switch obstacles, risks, err := c.blockers(p); {
	case err != nil:
		return nil, err
	case len(obstacles) > 0:
		return nil, refuse(obstacles[0], "")
	case len(risks) > 0 && !force:
		return nil, refuse(risks[0], ", or accept the risk with force=true")
	}
	return done{}, c.changeState(append(changes, p.throttle...))
}

func cancelOperation(c *call) (any, error) {
	force := c.flag("force")
	p, err := c.plan()
	if err != nil {
		return nil, err
	}
	changes, err := p.Cancel(p.ClusterReport)
	if err != nil {
		return nil, conflict("%v", err)
	}
	if absence := manage.Absence(int32(p.broker), p.ClusterReport); p.Stop != nil && len(changes) > 0 && len(absence) > 0 && !force {
		return nil, refuse(absence[0], ", or end the maintenance anyway with force=true")
	}
	return done{}, c.changeState(changes)
}

func (c *call) changeState(changes []manage.StateChange) error {
	if len(changes) == 0 {
		return nil
	}
	return c.alter(manage.StateRequest(changes...))
}
