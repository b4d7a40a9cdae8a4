package console

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli/client"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
	"github.com/quire-log/quire/internal/cli/javacompat/jopt"
)

const (
	consumerPurpose   = "This tool helps to read data from Kafka topics and outputs it to standard output."
	formatterDefaults = "Default properties include: \n" +
		" print.timestamp=true|false\n print.key=true|false\n print.offset=true|false\n print.epoch=true|false\n print.partition=true|false\n print.headers=true|false\n print.value=true|false\n" +
		" key.separator=<key.separator>\n line.separator=<line.separator>\n headers.separator=<headers.separator>\n null.literal=<null.literal>\n" +
		" key.deserializer=<key.deserializer>\n value.deserializer=<value.deserializer>\n header.deserializer=<header.deserializer>\n" +
		"\nUsers can also pass in customized properties for their formatter; more specifically, users can pass in properties keyed with 'key.deserializer.', 'value.deserializer.' and 'headers.deserializer.' prefixes to configure their deserializers."
)

// consumerOptions are those that the consumer and the share consumer have in common.
func consumerOptions() []jopt.Option {
	return []jopt.Option{
		{Name: "topic", Arg: jopt.RequiredArg, ArgName: "topic", Help: "The topic to consume from."},
		{Name: "consumer-property", Arg: jopt.RequiredArg, ArgName: "consumer_prop", Help: "(DEPRECATED) Consumer config properties in the form key=value. This option will be removed in a future version. Use --command-property instead."},
		{Name: "command-property", Arg: jopt.RequiredArg, ArgName: "consumer_prop", Help: "Consumer config properties in the form key=value."},
		{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "config file", Help: "Consumer config properties file. Note that [command-property] takes precedence over this config."},
		{Name: "formatter-config", Arg: jopt.RequiredArg, ArgName: "config file", Help: "Config properties file to initialize the message formatter. Note that [formatter-property] takes precedence over this config."},
		{Name: "max-messages", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "num_messages", Help: "The maximum number of messages to consume before exiting. If not set, consumption is continual."},
		client.ServerOption("REQUIRED: The server(s) to connect to."),
		{Name: "key-deserializer", Arg: jopt.RequiredArg, ArgName: "deserializer for keys", Help: "The name of the class to use for deserializing keys."},
		{Name: "value-deserializer", Arg: jopt.RequiredArg, ArgName: "deserializer for values", Help: "The name of the class to use for deserializing values."},
	}
}

func consoleConsumerParser() *jopt.Parser {
	return jopt.New(append(consumerOptions(),
		jopt.Option{Name: "include", Arg: jopt.RequiredArg, ArgName: "Java regex (String)", Help: "Regular expression specifying list of topics to include for consumption."},
		jopt.Option{Name: "partition", Arg: jopt.RequiredArg, Type: "Integer", ArgName: "partition", Help: "The partition to consume from. Consumption starts from the end of the partition unless '--offset' is specified."},
		jopt.Option{Name: "offset", Arg: jopt.RequiredArg, ArgName: "consume offset", Default: "latest", Help: "The offset to consume from (a non-negative number), or 'earliest' which means from beginning, or 'latest' which means from end"},
		jopt.Option{Name: "consumer.config", Arg: jopt.RequiredArg, ArgName: "config file", Help: "(DEPRECATED) Consumer config properties file. Note that [command-property] takes precedence over this config. This option will be removed in a future version. Use --command-config instead."},
		jopt.Option{Name: "formatter", Arg: jopt.RequiredArg, ArgName: "class", Default: formatterPackage + "DefaultMessageFormatter", Help: "The name of a class to use for formatting kafka messages for display."},
		jopt.Option{Name: "property", Arg: jopt.RequiredArg, ArgName: "prop", Help: "(DEPRECATED) The properties to initialize the message formatter. " + formatterDefaults + " \nThis option will be removed in a future version. Use --formatter-property instead."},
		jopt.Option{Name: "formatter-property", Arg: jopt.RequiredArg, ArgName: "prop", Help: "The properties to initialize the message formatter. " + formatterDefaults},
		jopt.Option{Name: "from-beginning", Help: "If the consumer does not already have an established offset to consume from, start with the earliest message present in the log rather than the latest message."},
		jopt.Option{Name: "timeout-ms", Arg: jopt.RequiredArg, Type: "Long", ArgName: "timeout_ms", Help: "If specified, exit if no message is available for consumption for the specified interval."},
		jopt.Option{Name: "skip-message-on-error", Help: "If there is an error when processing a message, skip it instead of halt."},
		jopt.Option{Name: "enable-systest-events", Help: "Log lifecycle events of the consumer in addition to logging consumed messages. (This is specific for system tests.)"},
		jopt.Option{Name: "isolation-level", Arg: jopt.RequiredArg, Default: "read_uncommitted", Help: "Set to read_committed in order to filter out transactional messages which are not committed. Set to read_uncommitted to read all messages."},
		jopt.Option{Name: "group", Arg: jopt.RequiredArg, ArgName: "consumer group id", Help: "The consumer group id of the consumer."},
	)...)
}

// consoleConsumerOptions is a command line that was accepted.
type consoleConsumerOptions struct {
	topic, include string     // one of the two
	partition      int64      // -1: all
	offset         kgo.Offset // where to begin in the one partition
	group          string     // "": none
	props          client.Properties
	formatter      formatter
	most           int64 // messages; -1: without end
	timeout        time.Duration
	skipErrors     bool
	events         bool
}

func parseConsoleConsumer(env command.Env, args []string) (*consoleConsumerOptions, error) {
	set, err := consoleConsumerParser().ParseCommandOrUsage(env, args, consumerPurpose)
	if err != nil {
		return nil, err
	}
	o := &consoleConsumerOptions{partition: -1, most: -1, timeout: forever, skipErrors: set.Has("skip-message-on-error"), events: set.Has("enable-systest-events")}
	if err := o.parseWhat(set); err != nil {
		return nil, err
	}
	used, err := renamed(set, env, "Options --%[2]s and --%[1]s cannot be specified together.",
		"Option --%s is deprecated and will be removed in a future version. Use --%s instead.",
		renamedOption{"command-property", "consumer-property"}, renamedOption{"command-config", "consumer.config"})
	if err != nil {
		return nil, err
	}
	fromFile, err := client.PropertiesFromFlag(set, used["command-config"])
	if err != nil {
		return nil, err
	}
	given := client.Properties{}
	given.AddPairs(set.All(used["command-property"]))
	if err := o.parseGroup(set, fromFile, given); err != nil {
		return nil, err
	}
	if err := o.parseProps(env, set, fromFile, given); err != nil {
		return nil, err
	}
	if o.offset, err = parseStart(set); err != nil {
		return nil, err
	}
	timeout, ok, err := set.Number("timeout-ms")
	if err != nil {
		return nil, err
	}
	if ok && timeout >= 0 {
		o.timeout = min(time.Duration(min(timeout, client.MaxMillis))*time.Millisecond, forever)
	}
	if err := o.parseFormatter(env, set); err != nil {
		return nil, err
	}
	if most, ok, err := set.Number("max-messages"); err != nil {
		return nil, err
	} else if ok {
		o.most = most
	}
	return o, nil
}

// parseWhat reads which topics and partition to consume.
func (o *consoleConsumerOptions) parseWhat(set *jopt.OptionSet) error {
	if err := set.OneOf("topic", "include"); err != nil {
		return err
	}
	number, ok, err := set.Number("partition")
	switch {
	case err != nil:
		return err
	case ok && !set.Has("topic"):
		return set.Parser.Usage("The topic is required when partition is specified.")
	case ok && set.Has("from-beginning") && set.Has("offset"):
		return set.Parser.Usage("Options from-beginning and offset cannot be specified together.")
	case ok && number < 0:
		return javacompat.Throw(javacompat.IllegalArgument, "Topic partition number must not be negative, but was "+strconv.FormatInt(number, 10))
	case ok:
		o.partition = number
	case set.Has("offset"):
		return set.Parser.Usage("The partition is required when offset is specified.")
	}
	if err := set.Require("bootstrap-server"); err != nil {
		return err
	}
	if o.topic, _, err = set.Text("topic"); err != nil {
		return err
	}
	o.include, _, err = set.Text("include")
	return err
}

// parseGroup reads the group, which may be named in three places, but not differently.
func (o *consoleConsumerOptions) parseGroup(set *jopt.OptionSet, fromFile, given client.Properties) error {
	group, ok, err := set.Text("group")
	if err != nil {
		return err
	}
	var named []string
	add := func(id string, ok bool) {
		if ok && !slices.Contains(named, id) {
			named = append(named, id)
		}
	}
	add(group, ok)
	add(fromFile["group.id"], fromFile.Has("group.id"))
	add(given["group.id"], given.Has("group.id"))
	switch {
	case len(named) > 1:
		for i := range named {
			named[i] = "'" + named[i] + "'"
		}
		slices.Sort(named)
		return set.Parser.Usage("The group ids provided in different places (directly using '--group', via '--consumer-property', or via '--consumer.config') do not match. Detected group ids: %s", strings.Join(named, ", "))
	case len(named) == 1 && o.partition >= 0:
		return set.Parser.Usage("Options group and partition cannot be specified together.")
	case len(named) == 1:
		o.group = named[0]
	}
	return nil
}

// parseProps puts the consumer's properties together.
func (o *consoleConsumerOptions) parseProps(env command.Env, set *jopt.OptionSet, fromFile, given client.Properties) error {
	o.props = fromFile
	for key, value := range given {
		o.props[key] = value
	}
	reset, ok := o.props["auto.offset.reset"]
	switch {
	case ok && set.Has("from-beginning") && reset != "earliest":
		fmt.Fprintf(env.Stderr, "Can't simultaneously specify --from-beginning and 'auto.offset.reset=%s', please remove one option\n", reset)
		return &command.ExitError{Code: 1}
	case !ok && set.Has("from-beginning"):
		o.props["auto.offset.reset"] = "earliest"
	case !ok:
		o.props["auto.offset.reset"] = "latest"
	}
	servers, _, err := set.Text("bootstrap-server")
	if err != nil {
		return err
	}
	o.props["bootstrap.servers"] = servers
	return mergeFlag(set, o.props, "isolation.level", "isolation-level")
}

// parseStart reads where to begin in the one partition.
func parseStart(set *jopt.OptionSet) (kgo.Offset, error) {
	start := kgo.NewOffset()
	if !set.Has("offset") {
		if set.Has("from-beginning") {
			return start.AtStart(), nil
		}
		return start.AtEnd(), nil
	}
	text, _, err := set.Text("offset")
	if err != nil {
		return start, err
	}
	switch strings.ToLower(text) {
	case "earliest":
		return start.AtStart(), nil
	case "latest":
		return start.AtEnd(), nil
	}
	at, err := strconv.ParseInt(text, 10, 64)
	if err != nil || at < 0 {
		return start, set.Parser.Usage("The provided offset value '%s' is incorrect. Valid values are 'earliest', 'latest', or a non-negative long.", text)
	}
	return start.At(at), nil
}

// parseFormatter makes the formatter. Whatever is wrong with it is a usage error.
func (o *consoleConsumerOptions) parseFormatter(env command.Env, set *jopt.OptionSet) error {
	class, _, err := set.Text("formatter")
	if err != nil {
		return set.Parser.Usage("%s", err)
	}
	if _, err := newFormatter(env.Stderr, class, nil); err != nil {
		return set.Parser.Usage("%s", javacompat.AsException(err).Text())
	}
	used, err := renamed(set, env, "Options --%[2]s and --%[1]s cannot be specified together.",
		"Option --%s is deprecated and will be removed in a future version. Use --%s instead.", renamedOption{"formatter-property", "property"})
	if err != nil {
		return err
	}
	props, err := client.PropertiesFromFlag(set, "formatter-config")
	if err != nil {
		return set.Parser.Usage("%s", javacompat.AsException(err).Text())
	}
	for _, d := range [][2]string{{"key-deserializer", "key.deserializer"}, {"value-deserializer", "value.deserializer"}} {
		class, ok, err := set.Text(d[0])
		if err != nil {
			return set.Parser.Usage("%s", err)
		}
		if ok && class != "" {
			props[d[1]] = class
		}
	}
	props.AddPairs(set.All(used["formatter-property"]))
	o.formatter, err = newFormatter(env.Stderr, class, props)
	return err
}
