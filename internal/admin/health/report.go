package health

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cluster/balancer"
)

// A Level is the overall result of a Report.
type Level string

const (
	OK      Level = "ok"
	Unknown Level = "unknown"
	Warning Level = "warning"
	Problem Level = "problem"
)

// levels are in ascending order of urgency.
var levels = []Level{OK, Unknown, Warning, Problem}

// LevelOf returns the level of a finding, which is never OK.
func LevelOf(f findings.Finding) Level {
	switch {
	case f.Kind == findings.Pending:
		return Unknown
	case f.Problem:
		return Problem
	}
	return Warning
}

// A Report is the health of a cluster in brief.
type Report struct {
	Level Level `json:"level"`
	// Headline is the most important sentence.
	Headline string `json:"headline"`
	// Outages has one sentence for each kind of unavailable controller, partition, broker or voter, the most serious first.
	Outages    []string           `json:"outages"`
	Voters     []Voter            `json:"voters"`
	Partitions Counts             `json:"partitions"`
	Survives   balancer.Tolerance `json:"survives"`
	// Behind means that the node's own metadata may be outdated, so Voters and Survives may not describe the cluster.
	Behind bool `json:"behind,omitempty"`
	// Unchecked says what the report leaves out.
	Unchecked []string `json:"unchecked"`
}

// A Voter is a member of the controller quorum.
type Voter struct {
	ID    int32      `json:"id"`
	State VoterState `json:"state"`
	// Observer means that the node runs with a new metadata directory, so it cannot vote until it is added again.
	Observer bool `json:"observer,omitempty"`
}

// A VoterState is what is known of a voter.
type VoterState string

const (
	VoterActive  VoterState = "active"
	VoterUp      VoterState = "up"
	VoterDown    VoterState = "down"
	VoterUnknown VoterState = "unknown"
	// VoterStalled is a running voter whose metadata disk hangs.
	VoterStalled VoterState = "stalled"
	// VoterBehind is a running voter that does not keep up with the active controller, or is fenced.
	VoterBehind VoterState = "behind"
)

// Report summarizes the view and the findings. A finding of the kind findings.Pending becomes an entry of Unchecked.
func (v *View) Report(found []findings.Finding) Report {
	r := Report{Level: OK, Outages: []string{}, Unchecked: []string{}, Survives: v.Tolerance(found), Behind: v.Behind}
	r.Voters = v.VoterStates(v.quorum())
	for t := range v.Image.Topics() {
		v.Count(&r.Partitions, t)
	}
	v.addOutages(&r)

	var problems, warnings int64
	counted := map[[3]string]bool{} // several brokers may report the same warning about a topic
	for _, f := range found {
		r.raise(LevelOf(f)) // keeps I3
		subject := [3]string{string(f.Kind), f.Topic, f.Group}
		if f.Topic != "" && counted[subject] && !f.Problem {
			continue
		}
		counted[subject] = true
		switch LevelOf(f) {
		case Unknown:
			r.Unchecked = append(r.Unchecked, f.Text)
		case Problem:
			problems += int64(1 + f.Omitted)
		default:
			warnings += int64(1 + f.Omitted)
		}
	}
	switch {
	case len(r.Outages) > 0:
		r.Headline = r.Outages[0]
	case problems > 0:
		r.Headline = "The cluster has " + units.Count(problems, "problem") + "."
	case warnings > 0:
		r.Headline = "The cluster has " + units.Count(warnings, "warning") + "."
	case len(r.Unchecked) > 0:
		r.Headline = "No fault is known, but not everything was checked."
	default:
		r.Headline = "The cluster is healthy."
	}
	return r
}

// raise sets the report's level to the given one, if that is more urgent.
func (r *Report) raise(level Level) {
	if slices.Index(levels, level) > slices.Index(levels, r.Level) {
		r.Level = level
	}
}

func (r *Report) addOutage(level Level, sentence string) {
	r.raise(level)
	r.Outages = append(r.Outages, sentence+".")
}

// VoterStates returns the state of each voter of a quorum, according to the view.
func (v *View) VoterStates(q balancer.Quorum) []Voter {
	all := []Voter{}
	for _, voter := range q.Voters {
		all = append(all, Voter{ID: voter.ID, State: v.voterState(voter, q.Leader), Observer: v.onlyObserves(voter.ID)})
	}
	return all
}

func (v *View) onlyObserves(id int32) bool {
	if v.Quorum == nil || !v.Runs(id) {
		return false
	}
	for _, voter := range v.Quorum.CurrentVoters {
		if voter.ReplicaID == id {
			return balancer.Replaced(v.Quorum, voter)
		}
	}
	return false
}

func (v *View) voterState(voter balancer.Voter, leader int32) VoterState {
	runs := v.Runs(voter.ID)
	switch {
	case voter.ID == leader:
		return VoterActive
	case voter.Stalled:
		return VoterStalled
	case runs && leader >= 0 && !voter.Up: // keeps I4
		return VoterBehind
	case runs:
		return VoterUp
	case v.Silent(voter.ID) || (!v.Removed && slices.Contains(v.SilentVoters, voter.ID)) || (leader >= 0 && !voter.Up):
		return VoterDown
	case leader >= 0:
		return VoterUp
	}
	return VoterUnknown
}

// addOutages adds the outages to a report, the most serious first.
func (v *View) addOutages(r *Report) {
	switch {
	case v.Behind:
		r.addOutage(Unknown, fmt.Sprintf("Node %d is behind with its metadata, so ask another node", v.Node))
	case v.Outdated != nil:
		r.addOutage(Problem, "The cluster has no active controller")
	}
	if n := r.Partitions.Offline; n > 0 {
		r.addOutage(Problem, partitions(n, "is", "are")+" offline")
	}
	if n := r.Partitions.RefusingWrites; n > 0 {
		r.addOutage(Problem, partitions(n, "takes", "take")+" no writes with acks=all")
	}

	var down, planned []int32
	maintenance := v.Image.Operations().Maintenance
	for b := range v.Image.Brokers() {
		switch {
		case v.Down(b) && slices.Contains(maintenance, b.ID):
			planned = append(planned, b.ID)
		case v.Down(b):
			down = append(down, b.ID)
		}
	}
	var voters []int32 // the voters that are down, and not already listed as brokers
	for _, voter := range r.Voters {
		switch {
		case voter.State != VoterDown || slices.Contains(slices.Concat(down, planned), voter.ID):
		case slices.Contains(maintenance, voter.ID):
			planned = append(planned, voter.ID)
		default:
			voters = append(voters, voter.ID)
		}
	}
	if len(down) > 0 {
		r.addOutage(Problem, nodes("Broker", down, "is", "are")+" down")
	}
	if fenced := v.FencedButRunning(); len(fenced) > 0 {
		r.addOutage(Problem, nodes("Broker", fenced, "runs, but is", "run, but are")+" fenced")
	}
	if unfit := v.Unfit(); len(unfit) > 0 {
		r.addOutage(Problem, nodes("Broker", unfit, "runs, but is", "run, but are")+" unfit")
	}
	if len(voters) > 0 {
		r.addOutage(Problem, nodes("Voter", voters, "is", "are")+" down")
	}
	if len(planned) > 0 {
		r.addOutage(Warning, nodes("Node", planned, "is", "are")+" down for maintenance")
	}
	if n := r.Partitions.UnderReplicated; n > 0 {
		r.addOutage(Warning, partitions(n, "is", "are")+" under-replicated")
	}
}

// partitions returns the subject and the verb of a sentence, such as "2 partitions are".
func partitions(n int, singular, plural string) string {
	if n == 1 {
		return "1 partition " + singular
	}
	return units.Count(int64(n), "partition") + " " + plural
}

// nodes returns the subject and the verb of a sentence, such as "Broker 2 is".
func nodes(role string, ids []int32, singular, plural string) string {
	if len(ids) == 1 {
		return units.Nodes(role, ids) + " " + singular
	}
	return units.Nodes(role, ids) + " " + plural
}
