package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/metadata"
)

// A View is a cluster as one node sees it.
type View struct {
	Node  int32
	Image *metadata.Image
	// Outdated says why no active controller has confirmed Image, and is nil if one has.
	Outdated error
	// Behind means that the cause of Outdated is on this node, such as its disk. The cluster may well have a controller.
	Behind bool
	// Removed means that a voter has called this node fenced or unfit, and Image is late with that.
	Removed bool
	// Answers has the result of each node that was asked: nil, or why it did not answer.
	Answers map[int32]error
	// Heard are the nodes that have not answered, but have talked to a controller since they were asked.
	Heard []int32
	// Reports has this node's report, and that of each other node that has sent one.
	Reports map[int32]NodeReport
	// Quorum is the active controller's description of the quorum, or nil if it did not answer or was not asked.
	Quorum *kmsg.DescribeQuorumResponseTopicPartition
	// Voters are the voters that this node knows. SilentVoters are those that do not answer its requests for votes.
	Voters, SilentVoters []int32
	DynamicQuorum        bool
	MinISR               func(topic string) int
}

// A NodeReport is the part of a node's self-check that needs no disk and no other node.
type NodeReport struct {
	Findings []findings.Finding
	// ClockAhead is how far the node's wall clock is ahead of the clock of View.Node.
	ClockAhead time.Duration
	// CleanStart means that the node's previous run ended with a clean shutdown.
	CleanStart bool
	// Reached are the unfit brokers that answer the node.
	Reached []int32
	// Machine is the node's node.machine, or empty.
	Machine string
	// Version is empty if the node runs a release that does not report it.
	Version string
}

// Versions returns what each node runs, as far as it has answered.
func (v *View) Versions() map[int32]string {
	versions := map[int32]string{}
	for id, failure := range v.Answers {
		if failure == nil && !v.Image.HasQuiresRules(id) {
			versions[id] = "Kafka, or Quire before 0.6.0"
		}
	}
	for id, r := range v.Reports {
		versions[id] = cmp.Or(r.Version, "0.8.0 or older")
	}
	return versions
}

// Silent reports whether a node was asked and did not answer, unless only the link to it is broken.
func (v *View) Silent(node int32) bool {
	return v.Answers[node] != nil && !v.behindBrokenLink(node) && !v.Runs(node)
}

// WontAnswer reports whether another request to a node would only wait for its timeout.
func (v *View) WontAnswer(node int32) bool { return v.Silent(node) || slices.Contains(v.Heard, node) }

// behindBrokenLink reports whether the controllers still count on a broker that does not answer, and the link is the likely fault.
func (v *View) behindBrokenLink(node int32) bool {
	blamesLink := v.Removed || (v.Outdated == nil && (v.Image.IsUnfit(node) || v.Image.IsUnfit(v.Node) || v.reachesNobody()))
	return blamesLink && v.Image.Broker(node).Active() && !oserror.Refused(v.Answers[node])
}

// reachesNobody reports whether several brokers in service were asked, and none has answered. This node is then the odd one out.
func (v *View) reachesNobody() bool {
	silent := 0
	for id, failure := range v.Answers {
		switch {
		case !v.Image.Broker(id).Active():
		case failure == nil:
			return false
		case !oserror.Refused(failure):
			silent++
		}
	}
	return silent > 1
}

// Unfit returns the running brokers that the controller has taken out of service.
func (v *View) Unfit() (ids []int32) {
	for b := range v.Image.Brokers() {
		if b.Active() && !v.Down(b) && v.Image.IsUnfit(b.ID) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// Runs reports whether a node is known to be running, because it has answered this node or another. A fenced broker can be running.
func (v *View) Runs(node int32) bool {
	for _, r := range v.Reports {
		if slices.Contains(r.Reached, node) {
			return true
		}
	}
	failure, asked := v.Answers[node]
	return node == v.Node || (asked && failure == nil) || slices.Contains(v.Heard, node)
}

// Down reports whether a broker does not answer, or is fenced and not known to be running.
// To an operator it makes no difference whether a dead broker is fenced yet.
func (v *View) Down(b *metadata.Broker) bool { return v.Silent(b.ID) || (b.Fenced && !v.Runs(b.ID)) }

// FencedButRunning returns the brokers that are fenced, answer, and are not shutting down. keeps I4
func (v *View) FencedButRunning() (ids []int32) {
	for b := range v.Image.Brokers() {
		if b.Fenced && !b.InControlledShutdown && v.Runs(b.ID) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// hasFinding reports whether a node's own report has a finding that matches.
func (v *View) hasFinding(node int32, matches func(findings.Finding) bool) bool {
	return slices.ContainsFunc(v.Reports[node].Findings, matches)
}

// Unreported returns the brokers and voters in service that have not reported whether their disks work. keeps I3
func (v *View) Unreported() (ids []int32) {
	for b := range v.Image.Brokers() {
		if !v.Down(b) {
			ids = append(ids, b.ID)
		}
	}
	for _, voter := range v.VoterStates(v.quorum()) {
		if v.Image.Broker(voter.ID) == nil && voter.State != VoterDown && voter.State != VoterUnknown {
			ids = append(ids, voter.ID)
		}
	}
	return slices.DeleteFunc(ids, func(id int32) bool {
		_, reported := v.Reports[id]
		return reported
	})
}

// A BrokerState is what is known of a registered broker.
type BrokerState string

const (
	Running     BrokerState = "running"
	Stopping    BrokerState = "stopping"
	Fenced      BrokerState = "fenced"
	Unreachable BrokerState = "unreachable"
	Unfit       BrokerState = "unfit"
)

// BrokerState returns the state of a broker of the image.
func (v *View) BrokerState(b *metadata.Broker) BrokerState {
	switch {
	case b.Fenced:
		return Fenced
	case v.Silent(b.ID):
		return Unreachable
	case b.InControlledShutdown:
		return Stopping
	case v.Image.IsUnfit(b.ID):
		return Unfit
	}
	return Running
}

// A Condition is the state of a partition.
type Condition int

const (
	InSync Condition = iota
	// Unconfirmed is a partition that is in sync according to metadata that may be outdated.
	Unconfirmed
	UnderReplicated
	// BelowMinISR is a partition that refuses writes with acks=all.
	BelowMinISR
	// Blocked is a partition that waits for an ISR member that does not answer, while no controller can remove that member.
	Blocked
	// Offline is a partition without a leader, or with one that does not answer.
	Offline
)

// LiveISR returns the members of the ISR that are not silent. keeps I1
func (v *View) LiveISR(p *metadata.Partition) []int32 {
	if !slices.ContainsFunc(p.ISR, v.Silent) {
		return p.ISR
	}
	return slices.DeleteFunc(slices.Clone(p.ISR), v.Silent)
}

// LacksReplicas reports whether a partition is under-replicated. As in Kafka, the replicas that a reassignment adds do not count.
func (v *View) LacksReplicas(p *metadata.Partition) bool {
	return len(v.LiveISR(p)) < len(p.Replicas)-len(p.Adding)
}

// Condition returns the state of a partition of a topic.
func (v *View) Condition(topic string, p *metadata.Partition) Condition {
	live := len(v.LiveISR(p))
	switch {
	case p.Leader < 0 || v.Silent(p.Leader):
		return Offline
	case live < len(p.ISR) && v.Outdated != nil:
		return Blocked
	case live < len(p.Replicas) && live < v.MinISR(topic):
		return BelowMinISR
	case v.LacksReplicas(p):
		return UnderReplicated
	case v.Outdated != nil: // keeps I2
		return Unconfirmed
	}
	return InSync
}

// Counts are numbers of partitions.
type Counts struct {
	Offline int `json:"offline"`
	// UnderReplicated have a leader and lack a replica. RefusingWrites have a leader and take no writes with acks=all.
	UnderReplicated int `json:"underReplicated"`
	RefusingWrites  int `json:"refusingWrites"`
	// Unknown have no known fault, but their metadata may be outdated.
	Unknown int `json:"unknown"`
}

// Count adds the partitions of a topic to counts.
func (v *View) Count(counts *Counts, t *metadata.Topic) {
	for _, p := range t.Partitions {
		condition := v.Condition(t.Name, p)
		switch condition {
		case Offline:
			counts.Offline++
		case BelowMinISR, Blocked:
			counts.RefusingWrites++
		case Unconfirmed:
			counts.Unknown++
		}
		if condition != Offline && v.LacksReplicas(p) {
			counts.UnderReplicated++
		}
	}
}

// Cluster converts the view into the balancer's model of the cluster. loads may lack any broker.
func (v *View) Cluster(settings balancer.Settings, loads map[int32]*balancer.Load) *balancer.Cluster {
	c := balancer.Observe(v.Image, settings, loads, v.MinISR)
	for _, b := range c.Brokers {
		b.Up = b.Up && !v.Silent(b.ID)
		b.Unwritable = b.Unwritable || v.hasFinding(b.ID, func(f findings.Finding) bool { return f.StopsWrites })
	}
	c.Quorum, c.Machines = v.quorum(), map[string][]int32{}
	for id, r := range v.Reports {
		if r.Machine != "" {
			c.Machines[r.Machine] = append(c.Machines[r.Machine], id)
		}
	}
	return c
}

func (v *View) quorum() balancer.Quorum {
	q := balancer.Quorum{Leader: -1, Dynamic: v.DynamicQuorum}
	if v.Quorum != nil {
		q = balancer.QuorumOf(v.Image, v.Quorum, v.DynamicQuorum)
	} else {
		for _, id := range v.Voters {
			q.Voters = append(q.Voters, balancer.Voter{ID: id})
		}
	}
	for i, voter := range q.Voters {
		q.Voters[i].Up = voter.Up && !v.Silent(voter.ID) // a leader whose disk hangs reports what it knew before
		q.Voters[i].Stalled = v.hasFinding(voter.ID, func(f findings.Finding) bool { return f.StopsMetadata })
	}
	return q
}

// Tolerance returns how many failures the cluster survives. If a finding in found or in a report names a partition that takes no writes,
// writes count as unavailable, even though the disks work.
func (v *View) Tolerance(found []findings.Finding) balancer.Tolerance {
	t := v.Cluster(balancer.Settings{}, nil).Tolerance()
	for _, id := range slices.Sorted(maps.Keys(v.Reports)) {
		found = slices.Concat(v.Reports[id].Findings, found)
	}
	for _, f := range found {
		if f.StopsWrites && f.Partition != nil && t.Writes != nil {
			t.Writes = &balancer.Limit{Failures: -1, Partition: fmt.Sprintf("%s-%d", f.Topic, *f.Partition)}
		}
	}
	return t
}
