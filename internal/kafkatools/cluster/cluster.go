package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/argparse"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

func Parser() *argparse.Parser {
	connection := func(more ...*argparse.Argument) []*argparse.Argument {
		where := &argparse.Group{Exclusive: true, Required: true}
		all := []*argparse.Argument{
			{Flags: []string{"--bootstrap-server", "-b"}, Group: where, Help: toolclient.ServerHelp},
			{Flags: []string{"--bootstrap-controller", "-C"}, Group: where, Help: toolclient.ControllerHelp},
			{Flags: []string{"--config"}, Help: "Deprecated name of --command-config."},
			{Flags: []string{"--command-config", "-c"}, Help: toolclient.ConfigHelp},
		}
		return append(all, more...)
	}
	return &argparse.Parser{
		Prog:        "kafka-cluster",
		Description: "Show a cluster's id and nodes, or unregister a node.",
		Commands: []*argparse.Parser{
			{Name: "cluster-id", Help: "Print the cluster id.", Arguments: connection()},
			{Name: "unregister", Help: "Remove a broker's registration.", Arguments: connection(
				&argparse.Argument{Flags: []string{"--id", "-i"}, Type: "Integer", Required: true, Help: "The broker's node id."})},
			{Name: "unregister-controller", Help: "Remove a controller's registration.", Arguments: connection(
				&argparse.Argument{Flags: []string{"--id", "-i"}, Type: "Integer", Required: true, Help: "The controller's node id."})},
			{Name: "list-endpoints", Help: "Show the address and rack of each node.", Arguments: connection(
				&argparse.Argument{Flags: []string{"--include-fenced-brokers"}, Action: argparse.StoreTrue,
					Help: "Show fenced brokers too. Needs --bootstrap-server."})},
			{Name: "api-versions", Help: "Show the request versions that each node serves.", Arguments: connection()},
		},
	}
}

// Run is kafka-cluster.
func Run(env command.Env, args []string) int {
	ctx := context.Background()
	values, err := Parser().Parse(args)
	if err != nil {
		return argparse.PrintError(env, err, 1)
	}
	return jopt.Exit(env, cluster(ctx, env, values))
}

func cluster(ctx context.Context, env command.Env, values *argparse.Values) error {
	path := values.Text("command-config")
	if values.Has("config") {
		if path != "" {
			return javacompat.Throw("net.sourceforge.argparse4j.inf.ArgumentParserException", "--config and --command-config cannot be specified together.")
		}
		fmt.Fprintln(env.Stdout, "Option --config has been deprecated and will be removed in a future version. Use --command-config instead.")
		path = values.Text("config")
	}
	props, err := toolclient.OptionalProperties(path)
	if err != nil {
		return err
	}
	admin, err := client.NewAdminFor(toolclient.AdminLog(env), props, values.Text("bootstrap-server"), values.Text("bootstrap-controller"))
	if err != nil {
		return err
	}
	defer admin.Close()
	switch values.Command {
	case "cluster-id":
		resp, err := admin.DescribeCluster(ctx, client.BrokerEndpoints, false)
		if err != nil {
			return javacompat.ExecutionException(err)
		}
		fmt.Fprintf(env.Stdout, "Cluster ID: %s\n", resp.ClusterID)
		return nil
	case "unregister":
		id, _ := values.Number("id")
		return unregister(ctx, admin, env, int32(id))
	case "unregister-controller":
		id, _ := values.Number("id")
		switch e := unregisterController(ctx, admin, env, int32(id)); {
		case e == nil:
			fmt.Fprintf(env.Stdout, "Controller %d is no longer registered.\n", id)
		case e.Class == unsupportedVersion:
			fmt.Fprintln(env.Stdout, "The target cluster does not support the controller unregistration API.")
		default:
			return javacompat.ExecutionException(e)
		}
		return nil
	case "api-versions":
		resp, err := admin.DescribeCluster(ctx, client.BrokerEndpoints, false)
		if err != nil {
			return javacompat.ExecutionException(err)
		}
		slices.SortFunc(resp.Brokers, byNodeID)
		for _, b := range resp.Brokers {
			node := kmsg.MetadataResponseBroker{NodeID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack}
			printAPIVersions(ctx, admin, env, "describeFeatures", node)
		}
		return nil
	}
	fenced := values.Has("include-fenced-brokers")
	if fenced && admin.UsesControllers() {
		return javacompat.Throw(javacompat.IllegalArgument, "The option --include-fenced-brokers is only supported with --bootstrap-server option")
	}
	resp, err := admin.DescribeCluster(ctx, client.BrokerEndpoints, fenced)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	printEndpoints(env, resp, !admin.UsesControllers())
	return nil
}

func unregister(ctx context.Context, a *client.Admin, env command.Env, id int32) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	resp, err := client.Call[*kmsg.UnregisterBrokerResponse](ctx, a, "unregisterBroker", req)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	if e := javacompat.BrokerError(resp.ErrorCode, resp.ErrorMessage); e != nil {
		javacompat.LogLine(env.Stderr, "ERROR", fmt.Sprintf("[AdminClient clientId=adminclient-1] Unregister broker request for broker ID %d failed: %s", id, e.Text()),
			"org.apache.kafka.clients.admin.KafkaAdminClient", nil)
		return javacompat.ExecutionException(e)
	}
	fmt.Fprintf(env.Stdout, "Broker %d is no longer registered.\n", id)
	return nil
}

const unsupportedVersion = javacompat.KafkaErrors + "UnsupportedVersionException"

func unregisterController(ctx context.Context, a *client.Admin, env command.Env, id int32) *javacompat.Exception {
	req := &kmsg.UnregisterControllerRequest{ControllerID: id}
	resp, err := client.Call[*kmsg.UnregisterControllerResponse](ctx, a, "unregisterController", req)
	if err != nil {
		return javacompat.AsException(err)
	}
	e := javacompat.BrokerError(resp.ErrorCode, resp.ErrorMessage)
	if e != nil {
		javacompat.LogLine(env.Stderr, "ERROR", fmt.Sprintf("[AdminClient clientId=adminclient-1] Unregister controller request for controller ID %d failed: %s", id, javacompat.OrNull(resp.ErrorMessage)),
			"org.apache.kafka.clients.admin.KafkaAdminClient", nil)
	}
	return e
}

func byNodeID(a, b kmsg.DescribeClusterResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) }

// printEndpoints prints a table of nodes. Only brokers have a fenced state.
func printEndpoints(env command.Env, resp *kmsg.DescribeClusterResponse, brokers bool) {
	const rackColumn = 10
	host, rack := 0, rackColumn
	for _, b := range resp.Brokers {
		host, rack = max(host, len(b.Host)), max(rack, len(javacompat.OrNull(b.Rack)))
	}
	line := func(id, name, port, rackName, state, kind string) {
		fmt.Fprintf(env.Stdout, "%-10s %-*s %-10s %-*s ", id, host, name, port, rack, rackName)
		if brokers {
			fmt.Fprintf(env.Stdout, "%-10s ", state)
		}
		fmt.Fprintf(env.Stdout, "%-15s\n", kind)
	}
	line("ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE")
	slices.SortFunc(resp.Brokers, byNodeID)
	for _, b := range resp.Brokers {
		state, kind := "unfenced", "broker"
		if b.IsFenced {
			state = "fenced"
		}
		if !brokers {
			kind = "controller"
		}
		line(strconv.Itoa(int(b.NodeID)), b.Host, strconv.Itoa(int(b.Port)), javacompat.OrNull(b.Rack), state, kind)
	}
}
