package perf

import (
	"fmt"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat/jopt"
)

// readPerfOptions are the options that kafka-consumer-perf-test and kafka-share-consumer-perf-test have in common, in which each calls
// the consumer by its own name.
func readPerfOptions(capital, kind string) []jopt.Option {
	return []jopt.Option{
		{Name: "socket-buffer-size", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "size", Default: "2097152", Help: "The size of the tcp RECV size."},
		{Name: "consumer.config", Arg: jopt.RequiredArg, ArgName: "config file", Help: "(DEPRECATED) " + capital + " config properties file. This option will be removed in a future version. Use --command-config instead."},
		{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "config file", Help: "Config properties file."},
		{Name: "command-property", Arg: jopt.RequiredArg, ArgName: "prop1=val1", Help: kind + " related configuration properties like client.id. These configs take precedence over those passed via --command-config or --consumer.config."},
		{Name: "print-metrics", Help: "Print out the metrics."},
		{Name: "show-detailed-stats", Help: "If set, stats are reported for each reporting interval as configured by reporting-interval."},
		{Name: "timeout", Arg: jopt.OptionalArg, Type: "Long", ArgName: "milliseconds", Default: "10000", Help: "The maximum allowed time in milliseconds between returned records."},
		{Name: "messages", Arg: jopt.RequiredArg, Type: "Long", ArgName: "count", Help: "(DEPRECATED) The number of records to consume. This option will be removed in a future version. Use --num-records instead."},
		{Name: "num-records", Arg: jopt.RequiredArg, Type: "Long", ArgName: "count", Help: "REQUIRED: The number of records to consume."},
		{Name: "reporting-interval", Arg: jopt.RequiredArg, Type: "Long", ArgName: "interval_ms", Default: "5000", Help: "Interval in milliseconds at which to print progress info."},
		{Name: "date-format", Arg: jopt.RequiredArg, ArgName: "date format", Default: "yyyy-MM-dd HH:mm:ss:SSS", Help: "The date format to use for formatting the time field. See java.text.SimpleDateFormat for options."},
		{Name: "hide-header", Help: "If set, skips printing the header for the stats."},
	}
}

// parseReadPerf reads their command lines; required is what must be there.
func parseReadPerf(env command.Env, args []string, parser *jopt.Parser, purpose string, required func(*jopt.OptionSet) error) (*jopt.OptionSet, error) {
	set, err := parser.ParseCommandOrUsage(env, args, purpose)
	if err != nil {
		return nil, err
	}
	if err := required(set); err != nil {
		return nil, err
	}
	if set.Has("messages") {
		fmt.Fprintln(env.Stdout, "Warning: --messages is deprecated. Use --num-records instead.")
	}
	if err := set.Conflict("consumer.config", "command-config"); err != nil {
		return nil, err
	}
	if set.Has("consumer.config") {
		fmt.Fprintln(env.Stdout, "Warning: --consumer.config is deprecated. Use --command-config instead.")
	}
	return set, nil
}
