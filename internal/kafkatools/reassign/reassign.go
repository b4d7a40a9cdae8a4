package reassign

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

const (
	adminCommandFailed = "org.apache.kafka.tools.AdminCommandFailedException"
	adminOperation     = "org.apache.kafka.tools.AdminOperationException"
)

var reassignPurpose = jopt.Purpose{
	Help:        "Move replicas between brokers or log directories.",
	NoArguments: "This tool helps to move topic partitions between replicas.",
}

func reassignParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "verify",
			Help: "Show how far the plan in --reassignment-json-file is. Once no move is left, remove the throttles."},
		jopt.Option{Name: "generate",
			Help: "Print a plan that puts the topics of --topics-to-move-json-file on --broker-list. Nothing moves."},
		jopt.Option{Name: "execute", Help: "Start the plan in --reassignment-json-file, and print a plan that undoes it."},
		jopt.Option{Name: "cancel", Help: "Stop the unfinished moves of --reassignment-json-file, and remove the throttles."},
		jopt.Option{Name: "list", Help: "Show the moves in progress."},
		jopt.Option{Name: "bootstrap-server", Arg: jopt.OptionalArg, ArgName: "host:port",
			Help: toolclient.ServerHelp},
		jopt.Option{Name: "bootstrap-controller", Arg: jopt.OptionalArg, ArgName: "host:port",
			Help: toolclient.ControllerHelp + " Only for --list and --cancel."},
		toolclient.AdminConfigOption(),
		jopt.Option{Name: "reassignment-json-file", Arg: jopt.RequiredArg, ArgName: "file",
			Help: "The plan:\n" + `{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 2]}]}` +
				"\nA partition may add log_dirs, with an absolute path or \"any\" for each replica."},
		jopt.Option{Name: "topics-to-move-json-file", Arg: jopt.RequiredArg, ArgName: "file",
			Help: "The topics for --generate:\n" + `{"version": 1, "topics": [{"topic": "orders"}]}`},
		jopt.Option{Name: "broker-list", Arg: jopt.RequiredArg, ArgName: "ids",
			Help: "With --generate: the broker ids to place replicas on, separated by commas."},
		jopt.Option{Name: "disable-rack-aware", Help: "With --generate: ignore the brokers' racks."},
		jopt.Option{Name: "throttle", Arg: jopt.RequiredArg, Type: "Long", ArgName: "throttle", Default: "-1",
			Help: "With --execute: bytes per second for copying between brokers; -1 sets no limit. To change it, run the plan " +
				"again with --additional."},
		jopt.Option{Name: "replica-alter-log-dirs-throttle", Arg: jopt.RequiredArg, Type: "Long", ArgName: "throttle", Default: "-1",
			Help: "Like --throttle, for copying between one broker's log directories."},
		jopt.Option{Name: "timeout", Arg: jopt.RequiredArg, Type: "Long", ArgName: "timeout", Default: "10000",
			Help: "Milliseconds to keep trying to start moves between log directories."},
		jopt.Option{Name: "additional", Help: "With --execute: start even though other moves are in progress."},
		jopt.Option{Name: "preserve-throttles", Help: "With --verify or --cancel: leave the throttles in place."},
		jopt.Option{Name: "disallow-replication-factor-change",
			Help: "With --execute: refuse moves that change a partition's number of replicas."},
	)
}

// reassignActions are the actions, of which exactly one must be given, each with its required and its permitted options.
var reassignActions = []struct {
	name              string
	needed, permitted []string
}{
	{"generate", []string{"topics-to-move-json-file", "broker-list"}, []string{"bootstrap-server", "command-config", "disable-rack-aware"}},
	{"execute", []string{"reassignment-json-file"}, []string{"additional", "bootstrap-server", "command-config", "throttle", "replica-alter-log-dirs-throttle", "timeout", "disallow-replication-factor-change"}},
	{"verify", []string{"reassignment-json-file"}, []string{"bootstrap-server", "command-config", "preserve-throttles"}},
	{"cancel", []string{"reassignment-json-file"}, []string{"bootstrap-server", "bootstrap-controller", "command-config", "preserve-throttles", "timeout"}},
	{"list", nil, []string{"bootstrap-server", "bootstrap-controller", "command-config"}},
}

// reassignment is one call of kafka-reassign-partitions, with its client.
type reassignment struct {
	*client.Admin
	env  command.Env
	set  *jopt.OptionSet
	file string // the JSON text, for errors
}

// Run is kafka-reassign-partitions.
func Run(env command.Env, args []string) int {
	ctx := context.Background()
	set, action, err := parseReassign(env, args)
	if err != nil {
		return jopt.ExitUncaught(env, err)
	}
	err = reassign(ctx, env, set, action)
	if err == nil {
		return 0
	}
	if terse, ok := errors.AsType[*jopt.TerseError](err); ok {
		fmt.Fprintln(env.Stdout, terse.Message)
		return 1
	}
	e := javacompat.AsException(err)
	fmt.Fprintf(env.Stdout, "Error: %s\n%s\n\n", e.Text(), e.Trace())
	return 1
}

// parseReassign returns the options and the action among them.
func parseReassign(env command.Env, args []string) (*jopt.OptionSet, string, error) {
	set, err := reassignParser().ParseCommand(env, args, reassignPurpose)
	if err != nil {
		return nil, "", err
	}
	found, names := -1, make([]string, len(reassignActions))
	for i, a := range reassignActions {
		names[i] = "--" + a.name
		if set.Has(a.name) {
			if found >= 0 {
				found = len(reassignActions)
				break
			}
			found = i
		}
	}
	if found < 0 || found == len(reassignActions) {
		for i, a := range reassignActions {
			names[i] = "--" + a.name
		}
		return nil, "", set.Parser.Usage("Command must include exactly one action: %s", strings.Join(names, ", "))
	}
	action := reassignActions[found]
	switch servers, controllers := set.Has("bootstrap-server"), set.Has("bootstrap-controller"); {
	case servers && controllers:
		return nil, "", set.Parser.Usage("Please don't specify both --bootstrap-server and --bootstrap-controller")
	case !servers && !controllers:
		return nil, "", set.Parser.Usage("Please specify either --bootstrap-server or --bootstrap-controller")
	}
	if err := set.Require(action.needed...); err != nil {
		return nil, "", err
	}
	for _, option := range set.Order {
		if option != action.name && !slices.Contains(action.needed, option) && !slices.Contains(action.permitted, option) {
			return nil, "", set.Parser.Usage(`Option "[%s]" can't be used with action "[%s]"`, option, action.name)
		}
	}
	return set, action.name, nil
}

func reassign(ctx context.Context, env command.Env, set *jopt.OptionSet, action string) error {
	admin, err := toolclient.AdminOrControllerFromFlags(env, set, "reassign-partitions-tool")
	if err != nil {
		return err
	}
	defer admin.Close()
	r := &reassignment{Admin: admin, env: env, set: set}
	if action == "list" {
		return r.list(ctx)
	}
	option := "reassignment-json-file"
	if action == "generate" {
		option = "topics-to-move-json-file"
	}
	path, _, err := set.Text(option)
	if err != nil {
		return err
	}
	text, err := javacompat.ReadFileAsString(path)
	if err != nil {
		return err
	}
	r.file = text
	switch action {
	case "verify":
		return r.verify(ctx, text)
	case "generate":
		return r.generate(ctx, text)
	case "execute":
		return r.execute(ctx, text)
	}
	return r.cancel(ctx, text)
}

// A moving is the state of a partition's reassignment.
type moving struct{ replicas, adding, removing []int32 }

// listReassignments asks for the reassignments that are under way, of all partitions or of some.
func listReassignments(ctx context.Context, a *client.Admin, only []client.TopicPartition) (map[client.TopicPartition]moving, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis = a.TimeoutMillis()
	for topic, numbers := range client.ByTopic(only) {
		req.Topics = append(req.Topics, kmsg.ListPartitionReassignmentsRequestTopic{Topic: topic, Partitions: numbers})
	}
	resp, err := client.Call[*kmsg.ListPartitionReassignmentsResponse](ctx, a, "listPartitionReassignments", req)
	if err != nil {
		return nil, javacompat.ExecutionException(err)
	}
	if e := javacompat.BrokerError(resp.ErrorCode, resp.ErrorMessage); e != nil {
		return nil, javacompat.ExecutionException(e)
	}
	all := map[client.TopicPartition]moving{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			all[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = moving{p.Replicas, p.AddingReplicas, p.RemovingReplicas}
		}
	}
	return all, nil
}

// plural returns the plural ending for a count.
func plural(n int) string {
	if n == 1 {
		return ""
	}
	return "s"
}

func (r *reassignment) list(ctx context.Context) error {
	all, err := listReassignments(ctx, r.Admin, nil)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		fmt.Fprintln(r.env.Stdout, "No partition reassignments found.")
		return nil
	}
	fmt.Fprintln(r.env.Stdout, "Current partition reassignments:")
	for _, p := range client.SortedPartitions(all) {
		m := all[p]
		fmt.Fprintf(r.env.Stdout, "%s: replicas: %s.", p, command.JoinIDs(m.replicas, ","))
		if len(m.adding) > 0 {
			fmt.Fprintf(r.env.Stdout, " adding: %s.", command.JoinIDs(m.adding, ","))
		}
		if len(m.removing) > 0 {
			fmt.Fprintf(r.env.Stdout, " removing: %s.", command.JoinIDs(m.removing, ","))
		}
		fmt.Fprintln(r.env.Stdout)
	}
	return nil
}

// verify prints the progress of a plan. If no move is in progress, it removes the throttles.
func (r *reassignment) verify(ctx context.Context, text string) error {
	plan, err := parseReassignment(text)
	if err != nil {
		return err
	}
	current, err := listReassignments(ctx, r.Admin, nil)
	if err != nil {
		return err
	}
	var topics []string
	for _, p := range plan.partitions {
		if _, moves := current[p.at]; !moves && !slices.Contains(topics, p.at.Topic) {
			topics = append(topics, p.at.Topic)
		}
	}
	described, _, _, err := r.describeReplicas(ctx, topics)
	if err != nil {
		return err
	}
	fmt.Fprintln(r.env.Stdout, "Status of partition reassignment:")
	last := map[client.TopicPartition][]int32{}
	for _, p := range plan.partitions {
		last[p.at] = p.replicas
	}
	for _, at := range client.SortedPartitions(last) {
		_, moves := current[at]
		switch now := described[at]; {
		case moves:
			fmt.Fprintf(r.env.Stdout, "Reassignment of partition %s is still in progress.\n", at)
		case slices.Equal(now, last[at]):
			fmt.Fprintf(r.env.Stdout, "Reassignment of partition %s is completed.\n", at)
		default:
			fmt.Fprintf(r.env.Stdout, "There is no active reassignment of partition %s, but replica set is %s rather than %s.\n", at, command.JoinIDs(now, ","), command.JoinIDs(last[at], ","))
		}
	}
	moves, err := r.dirMoves(ctx, plan.dirs)
	if err != nil {
		return err
	}
	var lines []string
	dirsDone := true
	for _, at := range sortedReplicas(plan.dirs) {
		m := moves[at]
		lines = append(lines, m.text(at, plan.dirs[at]))
		dirsDone = dirsDone && m.future == ""
	}
	fmt.Fprintln(r.env.Stdout, strings.Join(lines, "\n"))
	if len(current) == 0 && dirsDone && !r.set.Has("preserve-throttles") {
		return r.clearThrottles(ctx, plan)
	}
	return nil
}

// execute starts a plan.
func (r *reassignment) execute(ctx context.Context, text string) error {
	plan, err := parseReassignment(text)
	if err == nil {
		err = plan.check()
	}
	if err != nil {
		return err
	}
	throttle, _, err := r.set.Number("throttle")
	if err != nil {
		return err
	}
	dirThrottle, _, err := r.set.Number("replica-alter-log-dirs-throttle")
	if err != nil {
		return err
	}
	current, err := listReassignments(ctx, r.Admin, nil)
	if err != nil {
		return err
	}
	if len(current) > 0 && !r.set.Has("additional") {
		return jopt.Terse("Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a new partition assignment in addition to the existing one. " +
			"The --additional flag can also be used to change the throttle by resubmitting the current reassignment.")
	}
	if err := r.checkBrokers(ctx, plan); err != nil {
		return err
	}
	before, dirs, err := r.placement(ctx, plan.topics(), plan.byPartition())
	if err != nil {
		return err
	}
	fmt.Fprintf(r.env.Stdout, "Current partition replica assignment\n\n%s\n\nSave this to use as the --reassignment-json-file option during rollback\n", reassignmentJSON(before, dirs))
	if throttle >= 0 || dirThrottle >= 0 {
		fmt.Fprintln(r.env.Stdout, "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.")
	}
	if throttle >= 0 {
		if err := r.throttleMoves(ctx, proposedMoves(current, plan.byPartition(), before), throttle); err != nil {
			return err
		}
	}
	if dirThrottle >= 0 {
		if err := r.throttleDirs(ctx, plan, dirThrottle); err != nil {
			return err
		}
	}
	targets := plan.byPartition()
	failed, err := r.alterAssignments(ctx, targets, !r.set.Has("disallow-replication-factor-change"))
	if err != nil {
		return err
	}
	if len(failed) > 0 {
		return jopt.Terse("Error reassigning partition(s):\n%s", failedText(failed))
	}
	fmt.Fprintf(r.env.Stdout, "Successfully started partition reassignment%s for %s\n", plural(len(targets)), client.PartitionNames(client.SortedPartitions(targets), ","))
	return r.moveDirs(ctx, plan.dirs)
}

// cancel cancels the plan's reassignments that are in progress.
func (r *reassignment) cancel(ctx context.Context, text string) error {
	plan, err := parseReassignment(text)
	if err != nil {
		return err
	}
	current, err := listReassignments(ctx, r.Admin, client.SortedPartitions(plan.byPartition()))
	if err != nil {
		return err
	}
	targets := map[client.TopicPartition][]int32{}
	for at, m := range current {
		if len(m.adding) > 0 || len(m.removing) > 0 {
			targets[at] = nil
		}
	}
	if len(targets) == 0 {
		fmt.Fprintln(r.env.Stdout, "None of the specified partition reassignments are active.")
	} else {
		failed, err := r.alterAssignments(ctx, targets, true)
		if err != nil {
			return err
		}
		if len(failed) > 0 {
			return jopt.Terse("Error cancelling partition reassignment%s for:\n%s", plural(len(failed)), failedText(failed))
		}
		fmt.Fprintf(r.env.Stdout, "Successfully cancelled partition reassignment%s for: %s\n", plural(len(targets)), client.PartitionNames(client.SortedPartitions(targets), ","))
	}
	moves, err := r.dirMoves(ctx, plan.dirs)
	if err != nil {
		return err
	}
	back := map[partitionReplica]string{}
	for at, m := range moves {
		if m.future != "" {
			back[at] = m.current
		}
	}
	if len(back) == 0 {
		fmt.Fprint(r.env.Stdout, "None of the specified partition moves are active.")
	} else if err := r.moveDirs(ctx, back); err != nil {
		return err
	}
	if r.set.Has("preserve-throttles") {
		return nil
	}
	return r.clearThrottles(ctx, plan)
}

// alterAssignments sets the target replicas of partitions; nil cancels. It returns the errors by partition.
func (r *reassignment) alterAssignments(
	ctx context.Context, targets map[client.TopicPartition][]int32, factorMayChange bool,
) (map[client.TopicPartition]*javacompat.Exception, error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis, req.AllowReplicationFactorChange = r.TimeoutMillis(), factorMayChange
	for _, at := range client.SortedPartitions(targets) {
		if len(req.Topics) == 0 || req.Topics[len(req.Topics)-1].Topic != at.Topic {
			t := kmsg.NewAlterPartitionAssignmentsRequestTopic()
			t.Topic = at.Topic
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		p.Partition, p.Replicas = at.Partition, targets[at]
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	failed := map[client.TopicPartition]*javacompat.Exception{}
	resp, err := client.Call[*kmsg.AlterPartitionAssignmentsResponse](ctx, r.Admin, "alterPartitionReassignments", req)
	var whole *javacompat.Exception
	switch {
	case err != nil:
		whole = javacompat.AsException(err)
	default:
		whole = javacompat.BrokerError(resp.ErrorCode, resp.ErrorMessage)
	}
	if whole != nil {
		for at := range targets {
			failed[at] = whole
		}
		return failed, nil
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if e := javacompat.BrokerError(p.ErrorCode, p.ErrorMessage); e != nil {
				failed[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = e
			}
		}
	}
	return failed, nil
}

func failedText(failed map[client.TopicPartition]*javacompat.Exception) string {
	var lines []string
	for _, at := range client.SortedPartitions(failed) {
		lines = append(lines, at.String()+": "+failed[at].Text())
	}
	return strings.Join(lines, "\n")
}

// moveDirs asks brokers to move replicas between their directories. It retries until each move has begun or the time is over, because
// a new replica may not exist yet.
func (r *reassignment) moveDirs(ctx context.Context, moves map[partitionReplica]string) error {
	if len(moves) == 0 {
		return nil
	}
	timeout, _, err := r.set.Number("timeout")
	if err != nil {
		return err
	}
	const again = 100 * time.Millisecond
	end := time.Now().Add(time.Duration(min(timeout, client.MaxMillis)) * time.Millisecond)
	err = client.Retry{Every: again, Until: end}.Do(ctx, func() error {
		begun, err := r.alterDirs(ctx, moves)
		if err != nil {
			return err
		}
		for _, at := range begun {
			fmt.Fprintf(r.env.Stdout, "Successfully started moving log directory to %s for replica %s-%d with broker %d \n", moves[at], at.Topic, at.Partition, at.broker)
			delete(moves, at)
		}
		if len(moves) == 0 {
			return nil
		}
		return client.Transient(kerr.ReplicaNotAvailable)
	})
	if !client.IsTransient(err) {
		return err
	}
	var names []string
	for _, at := range sortedReplicas(moves) {
		names = append(names, at.String())
	}
	return jopt.Terse("Timed out before log directory move%s could be started for: %s", plural(len(moves)), strings.Join(names, ","))
}
