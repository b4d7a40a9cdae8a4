package configs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
	"github.com/quire-log/quire/internal/kmeta"
)

var clientMetricsPurpose = jopt.Purpose{
	Help:        "Manage the subscriptions that tell clients which metrics to report.",
	NoArguments: "This tool helps to manipulate and describe client metrics configurations.",
}

// clientMetricsKeys maps the options that set a config of a subscription to its key.
var clientMetricsKeys = []struct{ option, key string }{{"interval", "interval.ms"}, {"metrics", "metrics"}, {"match", "match"}}

func clientMetricsParser() *jopt.Parser {
	return jopt.New(
		toolclient.ServerOption("Required."),
		toolclient.AdminConfigOption(),
		jopt.Option{Name: "alter", Help: "Create or change a subscription."},
		jopt.Option{Name: "delete", Help: "Remove all settings of the subscription --name."},
		jopt.Option{Name: "describe", Help: "Show the settings of --name, or of all subscriptions."},
		jopt.Option{Name: "list", Help: "Print the names of the subscriptions."},
		jopt.Option{Name: "name", Arg: jopt.RequiredArg, ArgName: "name", Help: "The subscription to act on."},
		jopt.Option{Name: "generate-name", Help: "With --alter: create a subscription with a random name."},
		jopt.Option{Name: "interval", Arg: jopt.RequiredArg, ArgName: "ms",
			Help: "Milliseconds between a client's reports. An empty value restores the default."},
		jopt.Option{Name: "match", Arg: jopt.RequiredArg, ArgName: "k1=v1,k2=v2",
			Help: "Which clients report, as selector=regex pairs. Selectors: client_id, client_instance_id, " +
				"client_software_name, client_software_version, client_source_address, client_source_port."},
		jopt.Option{Name: "metrics", Arg: jopt.RequiredArg, ArgName: "m1,m2",
			Help: "Which metrics clients report, as prefixes of their names."},
	)
}

// ClientMetrics is kafka-client-metrics.
func ClientMetrics(env command.Env, args []string) int {
	ctx := context.Background()
	set, err := parseClientMetrics(env, args)
	if err != nil {
		return jopt.Exit(env, err)
	}
	admin, err := toolclient.AdminFromFlags(env, set, "adminclient-1")
	if err != nil {
		return jopt.Exit(env, err)
	}
	defer admin.Close()
	if err := listClientMetrics(ctx, admin, env, set); err != nil {
		if _, ok := errors.AsType[*jopt.UsageError](err); ok {
			return jopt.Exit(env, err)
		}
		e := javacompat.AsException(err)
		fmt.Fprintf(env.Stdout, "Error while executing client metrics command : %s\n", e.Text())
		javacompat.LogLine(env.Stderr, "ERROR", e.Trace()+"\n", "org.apache.kafka.tools.ClientMetricsCommand", nil)
		return 1
	}
	return 0
}

func parseClientMetrics(env command.Env, args []string) (*jopt.OptionSet, error) {
	parser := clientMetricsParser()
	set, err := parser.ParseCommandOrUsage(env, args, clientMetricsPurpose)
	if err != nil {
		return nil, err
	}
	if set.CountOf("alter", "delete", "describe", "list") != 1 {
		return nil, parser.Usage("Command must include exactly one action: --alter, --delete, --describe or --list.")
	}
	if !set.Has("bootstrap-server") {
		return nil, javacompat.Throw(javacompat.IllegalArgument, "--bootstrap-server must be specified.")
	}
	for _, row := range [][]string{
		{"list", "name", "generate-name", "interval", "match", "metrics"},
		{"describe", "generate-name", "interval", "match", "metrics"},
		{"delete", "generate-name", "interval", "match", "metrics"},
	} {
		if err := set.Conflict(row[0], row[1:]...); err != nil {
			return nil, err
		}
	}
	if set.Has("alter") && set.Has("name") == set.Has("generate-name") {
		return nil, javacompat.Throw(javacompat.IllegalArgument, "One of --name or --generate-name must be specified with --alter.")
	}
	if set.Has("delete") && !set.Has("name") {
		return nil, javacompat.Throw(javacompat.IllegalArgument, "A client metrics resource name must be specified with --delete.")
	}
	if text, ok, err := set.Text("interval"); err != nil {
		return nil, err
	} else if ok && text != "" {
		if _, err := strconv.ParseInt(text, 10, 32); err != nil {
			return nil, javacompat.Throw(javacompat.IllegalArgument, "Invalid interval value. Enter an integer, or leave empty to reset.")
		}
	}
	return set, nil
}

// listClientMetrics runs the requested action. Its errors are not wrapped.
func listClientMetrics(ctx context.Context, a *client.Admin, env command.Env, set *jopt.OptionSet) error {
	name, named, err := set.Text("name")
	if err != nil {
		return err
	}
	switch {
	case set.Has("alter"):
		if set.Has("generate-name") {
			name = kmeta.RandomUUID().String()
		}
		var changes client.ConfigChanges
		for _, k := range clientMetricsKeys {
			if !set.Has(k.option) {
				continue
			}
			text, _, err := set.Text(k.option)
			if err != nil {
				return err
			}
			if text == "" {
				changes.Add(kmsg.ConfigResourceTypeClientMetrics, name, k.key, nil)
			} else {
				changes.Add(kmsg.ConfigResourceTypeClientMetrics, name, k.key, &text)
			}
		}
		if err := a.AlterConfigs(ctx, changes); err != nil {
			return err
		}
		fmt.Fprintf(env.Stdout, "Altered client metrics config for %s.\n", name)
	case set.Has("delete"):
		entries, err := clientMetricsOf(ctx, a, name)
		if err != nil {
			return err
		}
		var changes client.ConfigChanges
		for _, e := range entries {
			changes.Add(kmsg.ConfigResourceTypeClientMetrics, name, e.Name, nil)
		}
		if err := a.AlterConfigs(ctx, changes); err != nil {
			return err
		}
		fmt.Fprintf(env.Stdout, "Deleted client metrics config for %s.\n", name)
	case set.Has("describe"):
		return describeClientMetrics(ctx, a, env, name, named)
	default:
		names, err := listConfigResources(ctx, a, kmsg.ConfigResourceTypeClientMetrics)
		if err != nil {
			return err
		}
		fmt.Fprintln(env.Stdout, strings.Join(names, "\n"))
	}
	return nil
}

// clientMetricsOf returns the configs that are set on a subscription.
func clientMetricsOf(ctx context.Context, a *client.Admin, name string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeClientMetrics, name
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = append(req.Resources, r)
	resp, err := client.Call[*kmsg.DescribeConfigsResponse](ctx, a, "describeConfigs", req)
	if err != nil {
		return nil, err
	}
	var entries []kmsg.DescribeConfigsResponseResourceConfig
	for _, r := range resp.Resources {
		if e := javacompat.BrokerError(r.ErrorCode, r.ErrorMessage); e != nil {
			return nil, e
		}
		for _, c := range r.Configs {
			if c.Source == kmsg.ConfigSourceClientMetricsConfig {
				entries = append(entries, c)
			}
		}
	}
	slices.SortFunc(entries, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int { return cmp.Compare(a.Name, b.Name) })
	return entries, nil
}

func describeClientMetrics(ctx context.Context, a *client.Admin, env command.Env, name string, named bool) error {
	names, err := listConfigResources(ctx, a, kmsg.ConfigResourceTypeClientMetrics)
	if err != nil {
		return err
	}
	if named {
		if !slices.Contains(names, name) {
			fmt.Fprintf(env.Stdout, "The client metric resource %s doesn't exist and doesn't have dynamic config.\n", name)
			return nil
		}
		names = []string{name}
	}
	for _, name := range names {
		entries, err := clientMetricsOf(ctx, a, name)
		if err != nil {
			return err
		}
		fmt.Fprintf(env.Stdout, "Client metrics configs for %s are:\n", name)
		for _, e := range entries {
			value := "null"
			if e.Value != nil {
				value = *e.Value
			}
			fmt.Fprintf(env.Stdout, "  %s=%s\n", e.Name, value)
		}
	}
	return nil
}
