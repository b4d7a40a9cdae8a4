package manage

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/metadata"
)

// An Operation is one kind of work that the active controller does. Its functions take the report for Query.
type Operation struct {
	Name     string // such as "the rebalance"
	Question string
	Topic    string  // the one that it names, if any
	Brokers  []int32 // those that it removes
	// Query asks /cluster for a report as if the operation had been started.
	Query url.Values
	// Running reports whether it is under way. Needed reports whether there is work to start, or was when it ended.
	Running, Needed func(*admin.ClusterReport) bool
	// Unfinished, if not nil, replaces Needed after the end.
	Unfinished    func(*admin.ClusterReport) bool
	Start, Cancel func(*admin.ClusterReport) ([]StateChange, error)
	// Steps, if not nil, are what the plan has besides moves.
	Steps      func(*admin.ClusterReport) []string
	Idle, Done string
}

// Throttle adds a size per second to the query, and returns the change that sets it.
func (op Operation) Throttle(text string) ([]StateChange, error) {
	rate, err := units.ParseSize(strings.TrimSuffix(text, "/s"))
	if err != nil || rate < 1 {
		return nil, fmt.Errorf("%q is not a size above 0, such as 100MiB", text)
	}
	op.Query.Set("throttle", strconv.FormatInt(rate, 10))
	return []StateChange{setState(metadata.ThrottleConfig(rate))}, nil
}

// Plan lists the steps of the operation, as sentences.
func (op Operation) Plan(r *admin.ClusterReport) (steps []string) {
	add := func(format string, n int, thing string) {
		if n > 0 {
			steps = append(steps, fmt.Sprintf(format, units.Count(int64(n), thing)))
		}
	}
	add("Move %s between brokers.", r.Plan.Partitions, "partition")
	add("Move %s between log directories.", r.Plan.DirectoryMoves, "replica")
	add("Change the leader of %s.", r.Plan.Leaders, "partition")
	if op.Steps != nil {
		steps = append(steps, op.Steps(r)...)
	}
	return steps
}

// Blockers returns what forbids the start of the operation that r is for, and what needs the operator's consent. What concerns
// only the operations that run already does not count, and current returns the report of those.
func Blockers(r *admin.ClusterReport, current func() (*admin.ClusterReport, error)) (obstacles, risks []balancer.Obstacle, _ error) {
	if !r.Operations.MovesData() {
		return r.Plan.Obstacles, r.Plan.Risks, nil
	}
	others, err := current()
	if err != nil {
		return nil, nil, err
	}
	without := func(all, theirs []balancer.Obstacle) []balancer.Obstacle {
		return slices.DeleteFunc(slices.Clone(all), func(o balancer.Obstacle) bool { return o.Partitions > 0 && slices.Contains(theirs, o) })
	}
	return without(r.Plan.Obstacles, others.Plan.Obstacles), without(r.Plan.Risks, others.Plan.Risks), nil
}

// CheckVoters fails if a voter would not carry out operations.
func CheckVoters(r *admin.ClusterReport) error {
	if len(r.Unsupported) > 0 {
		return fmt.Errorf("the voters %s run Kafka or an older release, which would not do this work: upgrade them first", units.JoinIDs(r.Unsupported, ", "))
	}
	return nil
}

// A StateChange is a change of the balancer's state configs. Repeating it has no further effect. keeps I2
type StateChange = kmsg.IncrementalAlterConfigsRequestResourceConfig

// setState, addState and removeState set a state config, or change its list.
func setState(c metadata.StateConfig) StateChange { return StateChange{Name: c.Key, Value: &c.Value} }

func addState(c metadata.StateConfig) StateChange {
	return StateChange{Name: c.Key, Op: kmsg.IncrementalAlterConfigOpAppend, Value: &c.Value}
}

func removeState(c metadata.StateConfig) StateChange {
	return StateChange{Name: c.Key, Op: kmsg.IncrementalAlterConfigOpSubtract, Value: &c.Value}
}

// AcknowledgeLoss ends the finding of the loss with that id.
func AcknowledgeLoss(id string) StateChange { return setState(metadata.AcknowledgeConfig(id)) }

// StateRequest commits changes together.
func StateRequest(changes ...StateChange) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, Configs: changes}}}
}
