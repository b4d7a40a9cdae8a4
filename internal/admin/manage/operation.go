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

// An Operation is one kind of work that the active controller's balancer does, such as a rebalance.
// The caller requests /cluster with Query, and passes the resulting report to the Operation's functions.
type Operation struct {
	Name     string  // such as "the rebalance"
	Question string  // asks the operator for confirmation
	Topic    string  // the topic that the operation changes, if any
	Brokers  []int32 // the brokers that the operation removes
	Node     int32   // the node of a maintenance
	// Query asks /cluster for a report as if the operation had been started.
	Query url.Values
	// Running reports whether the operation is under way.
	Running func(*admin.ClusterReport) bool
	// Needed reports whether there is work to start. After the operation has ended, it reports whether work was left undone.
	Needed func(*admin.ClusterReport) bool
	// Unfinished, if not nil, is used instead of Needed after the operation has ended.
	Unfinished func(*admin.ClusterReport) bool
	// Start and Cancel return the changes that start and cancel the operation.
	Start, Cancel func(*admin.ClusterReport) ([]StateChange, error)
	// Steps, if not nil, returns the steps of the plan other than moves, as sentences.
	Steps func(*admin.ClusterReport) []string
	// Idle is the message if there is nothing to do, and Done the message after success.
	Idle, Done string
}

// ParseThrottle parses a rate such as 100MiB/s, adds it to the operation's Query, and returns the change that sets it.
func (op Operation) ParseThrottle(text string) ([]StateChange, error) {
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

// Blockers returns the obstacles that forbid starting the operation that r reports on, and the risks that need the operator's consent.
// It leaves out those that the already running operations have anyway. current returns the report without the new operation.
func Blockers(r *admin.ClusterReport, current func() (*admin.ClusterReport, error)) (obstacles, risks []balancer.Obstacle, _ error) {
	if !r.Operations.MovesData() {
		return r.Plan.Obstacles, r.Plan.Risks, nil
	}
	others, err := current()
	if err != nil {
		return nil, nil, err
	}
	without := func(all, theirs []balancer.Obstacle) []balancer.Obstacle {
		return slices.DeleteFunc(slices.Clone(all), func(o balancer.Obstacle) bool {
			return o.Partitions > 0 && slices.Contains(theirs, o)
		})
	}
	return without(r.Plan.Obstacles, others.Plan.Obstacles), without(r.Plan.Risks, others.Plan.Risks), nil
}

// CheckVoters fails if a voter runs a release that would not carry out operations as the active controller.
func CheckVoters(r *admin.ClusterReport) error {
	if len(r.Unsupported) > 0 {
		return fmt.Errorf("the voters %s run Kafka or an older release, which would not do this work: upgrade them first",
			units.JoinIDs(r.Unsupported, ", "))
	}
	return nil
}

// A StateChange is a change of the balancer's state configs. Repeating it has no further effect. keeps I2
type StateChange = kmsg.IncrementalAlterConfigsRequestResourceConfig

// setState sets a state config. addState and removeState append to and subtract from a config that is a list.
func setState(c metadata.StateConfig) StateChange { return StateChange{Name: c.Key, Value: &c.Value} }

func addState(c metadata.StateConfig) StateChange {
	return StateChange{Name: c.Key, Op: kmsg.IncrementalAlterConfigOpAppend, Value: &c.Value}
}

func removeState(c metadata.StateConfig) StateChange {
	return StateChange{Name: c.Key, Op: kmsg.IncrementalAlterConfigOpSubtract, Value: &c.Value}
}

// AcknowledgeLoss returns the change that acknowledges a loss of records, which ends its finding.
func AcknowledgeLoss(id string) StateChange { return setState(metadata.AcknowledgeConfig(id)) }

// StateRequest returns the request that commits the changes atomically.
func StateRequest(changes ...StateChange) *kmsg.IncrementalAlterConfigsRequest {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, Configs: changes}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
}
