package reassign

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var leaderElectionPurpose = jopt.Purpose{
	Help: "Elect partition leaders. Choose the partitions with one of --topic, --path-to-json-file and " +
		"--all-topic-partitions.",
	NoArguments: "This tool attempts to elect a new leader for a set of topic partitions. The type of elections supported are " +
		"preferred replicas and unclean replicas.",
}

// electionTypes are the election types, indexed by their number in the protocol.
var electionTypes = []string{"PREFERRED", "UNCLEAN"}

func leaderElectionParser() *jopt.Parser {
	return jopt.New(
		jopt.Option{Name: "bootstrap-server", Arg: jopt.RequiredArg, ArgName: "host:port", Help: toolclient.ServerHelp + " Required."},
		jopt.Option{Name: "admin.config", Arg: jopt.RequiredArg, ArgName: "file", Help: "Deprecated name of --command-config."},
		jopt.Option{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "file", Help: toolclient.ConfigHelp},
		jopt.Option{Name: "path-to-json-file", Arg: jopt.RequiredArg, ArgName: "file",
			Help: "Elect for the partitions in this file:\n" + `{"partitions": [{"topic": "orders", "partition": 0}]}`},
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic",
			Help: "Elect for one partition of this topic. Needs --partition."},
		jopt.Option{Name: "partition", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "partition",
			Help: "The partition of --topic."},
		jopt.Option{Name: "all-topic-partitions", Help: "Elect for every partition that needs it."},
		jopt.Option{Name: "election-type", Arg: jopt.RequiredArg, Type: "[" + strings.Join(electionTypes, ",") + "]", ArgName: "type",
			Help: "preferred moves leadership back to the first replica. unclean gives a partition without a leader to a " +
				"replica that may be out of sync, which can lose records. Required."},
	)
}

// LeaderElection is kafka-leader-election.
func LeaderElection(env command.Env, args []string) int {
	ctx := context.Background()
	return jopt.Exit(env, leaderElection(ctx, env, args))
}

func leaderElection(ctx context.Context, env command.Env, args []string) error {
	set, err := leaderElectionParser().ParseCommand(env, args, leaderElectionPurpose)
	if err != nil {
		return err
	}
	typ, err := checkLeaderElection(set)
	if err != nil {
		return err
	}
	wanted, err := electionScope(set)
	if err != nil {
		return err
	}
	option := "command-config"
	if set.Has("admin.config") {
		fmt.Fprintln(env.Stdout, "Option --admin.config has been deprecated and will be removed in a future version. Use --command-config instead.")
		option = "admin.config"
	}
	props := client.Properties{}
	if path, ok, err := set.Text(option); err != nil {
		return err
	} else if ok {
		if props, err = toolclient.LoadProperties(path); err != nil {
			return err
		}
	}
	if props["bootstrap.servers"], _, err = set.Text("bootstrap-server"); err != nil {
		return err
	}
	if props["default.api.timeout.ms"] == "" {
		props["default.api.timeout.ms"] = "30000"
	}
	if props["request.timeout.ms"] == "" {
		props["request.timeout.ms"] = "15000"
	}
	admin, err := client.NewAdmin(toolclient.AdminLog(env), props, "adminclient-1")
	if err != nil {
		return err
	}
	defer admin.Close()
	return elect(ctx, admin, env, typ, wanted)
}

// checkLeaderElection returns the protocol's number of the election's type.
func checkLeaderElection(set *jopt.OptionSet) (int8, error) {
	failed := func(format string, a ...any) error {
		return javacompat.Throw(adminCommandFailed, fmt.Sprintf(format, a...))
	}
	var missing []string
	for _, name := range []string{"bootstrap-server", "election-type"} {
		if !set.Has(name) {
			missing = append(missing, name)
		}
	}
	if missing != nil {
		return 0, failed("Missing required option(s): %s", strings.Join(missing, ", "))
	}
	if set.Has("admin.config") && set.Has("command-config") {
		return 0, set.Parser.Usage(`Option "[admin.config]" can't be used with option "[command-config]"`)
	}
	scopes := []string{"topic", "all-topic-partitions", "path-to-json-file"}
	given := 0
	for _, scope := range scopes {
		if set.Has(scope) {
			given++
		}
	}
	if given != 1 {
		return 0, failed("One and only one of the following options is required: %s", strings.Join(scopes, ", "))
	}
	switch {
	case set.Has("topic") && !set.Has("partition"):
		return 0, failed("Missing required option(s): partition")
	case set.Has("partition") && !set.Has("topic"):
		return 0, failed("Option partition is only allowed if topic is used")
	}
	text, _, err := set.Text("election-type")
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(electionTypes, func(t string) bool { return strings.EqualFold(t, text) })
	if i < 0 {
		return 0, &jopt.Error{Class: "OptionArgumentConversionException", Message: fmt.Sprintf("Cannot parse argument '%s' of option election-type", text)}
	}
	return int8(i), nil
}

// electionScope are the partitions to act on; nil is all.
func electionScope(set *jopt.OptionSet) ([]client.TopicPartition, error) {
	switch {
	case set.Has("topic"):
		topic, _, err := set.Text("topic")
		if err != nil {
			return nil, err
		}
		partition, _, err := set.Number("partition")
		return []client.TopicPartition{{Topic: topic, Partition: int32(partition)}}, err
	case set.Has("path-to-json-file"):
		path, _, err := set.Text("path-to-json-file")
		if err != nil {
			return nil, err
		}
		text, err := javacompat.ReadFileAsString(path)
		if err != nil {
			return nil, javacompat.RuntimeException(err)
		}
		return parseElections(text)
	}
	return nil, nil
}

func parseElections(text string) ([]client.TopicPartition, error) {
	js, err := javacompat.ParseJSON(text, adminOperation, "Replica election data is empty")
	if err != nil {
		return nil, err
	}
	if _, err := js.Object(); err != nil {
		return nil, javacompat.RuntimeException(err)
	}
	list, err := js.Field("partitions")
	if err != nil {
		return nil, javacompat.Throw(adminOperation, `Replica election data is missing "partitions" field`)
	}
	entries, err := list.Array(javacompat.JSONArray)
	if err != nil {
		return nil, javacompat.RuntimeException(err)
	}
	wanted := []client.TopicPartition{}
	for _, e := range entries {
		p, err := electionPartition(e)
		if err != nil {
			return nil, javacompat.RuntimeException(err)
		}
		wanted = append(wanted, p)
	}
	if twice := repeated(wanted); len(twice) > 0 {
		return nil, javacompat.Throw(adminOperation, "Replica election data contains duplicate partitions: ["+client.PartitionNames(twice, ", ")+"]")
	}
	return wanted, nil
}

func electionPartition(e javacompat.JSONValue) (at client.TopicPartition, err error) {
	field, err := e.Field("topic")
	if err != nil {
		return at, err
	}
	if at.Topic, err = field.Str(); err != nil {
		return at, err
	}
	if field, err = e.Field("partition"); err != nil {
		return at, err
	}
	at.Partition, err = field.Int32()
	return at, err
}

// elect runs the elections, and prints the result for each partition. With all partitions selected, it prints only those that needed
// one.
func elect(ctx context.Context, a *client.Admin, env command.Env, typ int8, wanted []client.TopicPartition) error {
	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType, req.TimeoutMillis = typ, a.TimeoutMillis()
	if wanted != nil {
		req.Topics = []kmsg.ElectLeadersRequestTopic{}
	}
	for topic, numbers := range client.ByTopic(wanted) {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: numbers})
	}
	resp, err := client.Call[*kmsg.ElectLeadersResponse](ctx, a, "electLeaders", req)
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, nil)
	}
	if err != nil {
		return electionFailed(env, javacompat.AsException(err))
	}
	var done, needless []client.TopicPartition
	failed := map[client.TopicPartition]*javacompat.Exception{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			at := client.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			switch e := javacompat.BrokerError(p.ErrorCode, p.ErrorMessage); {
			case e == nil:
				done = append(done, at)
			case p.ErrorCode == kerr.ElectionNotNeeded.Code:
				needless = append(needless, at)
			default:
				failed[at] = e
			}
		}
	}
	if len(done) > 0 {
		javacompat.HashMapOrder(done, javacompat.PartitionHash, javacompat.HashMapCapacity)
		fmt.Fprintf(env.Stdout, "Successfully completed leader election (%s) for partitions %s\n", electionTypes[typ], client.PartitionNames(done, ", "))
	}
	if len(needless) > 0 {
		javacompat.HashMapOrder(needless, javacompat.PartitionHash, javacompat.HashMapCapacity)
		fmt.Fprintf(env.Stdout, "Valid replica already elected for partitions %s\n", client.PartitionNames(needless, ", "))
	}
	if len(failed) == 0 {
		return nil
	}
	all := client.SortedPartitions(failed)
	javacompat.HashMapOrder(all, javacompat.PartitionHash, javacompat.HashMapCapacity)
	for _, at := range all {
		fmt.Fprintf(env.Stdout, "Error completing leader election (%s) for partition: %s: %s\n", electionTypes[typ], at, failed[at])
	}
	return javacompat.Throw(adminCommandFailed, fmt.Sprintf("%d replica(s) could not be elected", len(failed)))
}

// electionFailed reports an election request that failed.
func electionFailed(env command.Env, e *javacompat.Exception) error {
	switch e.Class {
	case javacompat.KafkaErrors + "TimeoutException":
		const message = "Timeout waiting for election results"
		fmt.Fprintln(env.Stdout, message)
		return javacompat.Throw(adminCommandFailed, message).CausedBy(e)
	case javacompat.KafkaErrors + "ClusterAuthorizationException":
		const message = "Not authorized to perform leader election"
		fmt.Fprintln(env.Stdout, message)
		return javacompat.Throw(adminCommandFailed, message).CausedBy(e)
	}
	fmt.Fprintln(env.Stdout, "Error while making request")
	return e
}
