package configs

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
	"github.com/quire-log/quire/internal/kafkatools/toolclient"
)

var configsPurpose = jopt.Purpose{
	Help: "Show and change settings, quotas and SCRAM credentials while the cluster runs.",
	NoArguments: "This tool helps to manipulate and describe entity config for a topic, client, user, broker, ip, " +
		"client-metrics or group",
}

// The types of entities, as the command line names them.
const (
	topicEntity   = "topics"
	clientEntity  = "clients"
	userEntity    = "users"
	brokerEntity  = "brokers"
	loggerEntity  = "broker-loggers"
	ipEntity      = "ips"
	metricsEntity = "client-metrics"
	groupEntity   = "groups"
)

// entityTypes lists all types, in the order of the error messages.
var entityTypes = []string{topicEntity, clientEntity, userEntity, brokerEntity, ipEntity, metricsEntity, groupEntity, loggerEntity}

// An entityFlag is a short form of --entity-type with --entity-name or --entity-default.
type entityFlag struct {
	name, typ string
	isDefault bool
}

var entityFlags = []entityFlag{
	{"topic", topicEntity, false}, {"client", clientEntity, false}, {"user", userEntity, false}, {"broker", brokerEntity, false},
	{"broker-logger", loggerEntity, false}, {"client-metrics", metricsEntity, false}, {"ip", ipEntity, false}, {"group", groupEntity, false},
	{"client-defaults", clientEntity, true}, {"user-defaults", userEntity, true}, {"broker-defaults", brokerEntity, true}, {"ip-defaults", ipEntity, true},
}

// The keys of quotas and credentials, which are in no table of package config.
var (
	quotaKeys = []string{"consumer_byte_rate", "controller_mutation_rate", "producer_byte_rate", "request_percentage"}
	scramKeys = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}
	ipKeys    = []string{"connection_creation_rate"}
)

// throttleKeys are dynamic broker configs. They are in no table, because they are never read from a file.
var throttleKeys = []string{"follower.replication.throttled.rate", "leader.replication.throttled.rate", "replica.alter.log.dirs.io.max.bytes.per.second"}

// keysOf lists the keys of a type that may change at run time.
func keysOf(typ string) []string {
	var table []config.Option
	switch typ {
	case topicEntity:
		table = config.Topic()
	case metricsEntity:
		table = config.ClientMetrics()
	case groupEntity:
		table = config.Group()
	case userEntity:
		return slices.Sorted(slices.Values(append(slices.Clone(scramKeys), quotaKeys...)))
	case clientEntity:
		return quotaKeys
	case ipEntity:
		return ipKeys
	case brokerEntity:
		keys := slices.Clone(throttleKeys)
		for _, o := range config.Broker() {
			if o.Mode != config.ReadOnly && !o.Internal && !o.Own && !slices.Contains(throttleKeys, o.Key) {
				keys = append(keys, o.Key)
			}
		}
		slices.Sort(keys)
		return keys
	}
	var keys []string
	for _, o := range table {
		if !o.Internal && !o.Own {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// configsParser is the command line of kafka-configs.
func configsParser() *jopt.Parser {
	var keys strings.Builder
	for _, typ := range []string{topicEntity, brokerEntity, userEntity, clientEntity, ipEntity, metricsEntity, groupEntity} {
		fmt.Fprintf(&keys, "\n\n%s: %s", typ, strings.Join(keysOf(typ), ", "))
	}
	return jopt.New(
		toolclient.ServerOption(""),
		jopt.Option{Name: "bootstrap-controller", Arg: jopt.RequiredArg, ArgName: "host:port",
			Help: toolclient.ControllerHelp},
		jopt.Option{Name: "command-config", Arg: jopt.RequiredArg, ArgName: "file", Help: toolclient.ConfigHelp},
		jopt.Option{Name: "alter", Help: "Change settings, with --add-config, --add-config-file or --delete-config."},
		jopt.Option{Name: "describe", Help: "Show the settings that were set on the entity."},
		jopt.Option{Name: "all", Help: "With --describe: show inherited and default values too."},
		jopt.Option{Name: "entity-type", Arg: jopt.RequiredArg,
			Help: "One of topics, brokers, broker-loggers, users, clients, ips, groups, client-metrics. Give both users and " +
				"clients to mean one user's client."},
		jopt.Option{Name: "entity-name", Arg: jopt.RequiredArg,
			Help: "Which entity of the matching --entity-type: its name, id or address."},
		jopt.Option{Name: "entity-default", Help: "In place of --entity-name: the defaults of all brokers, users, clients or ips."},
		jopt.Option{Name: "add-config", Arg: jopt.RequiredArg,
			Help: "Settings to set, as a=1,b=2. Put a value with commas in brackets: c=[x,y]. Keys by entity type:" + keys.String()},
		jopt.Option{Name: "add-config-file", Arg: jopt.RequiredArg, Help: "Like --add-config, with the settings in a properties file."},
		jopt.Option{Name: "delete-config", Arg: jopt.RequiredArg, Help: "Keys to reset to their defaults, separated by commas."},
		jopt.Option{Name: "topic", Arg: jopt.RequiredArg, Help: "Act on this topic."},
		jopt.Option{Name: "client", Arg: jopt.RequiredArg, Help: "Act on this client id."},
		jopt.Option{Name: "client-defaults", Help: "Act on the defaults of client ids."},
		jopt.Option{Name: "user", Arg: jopt.RequiredArg, Help: "Act on this user."},
		jopt.Option{Name: "user-defaults", Help: "Act on the defaults of users."},
		jopt.Option{Name: "broker", Arg: jopt.RequiredArg, Help: "Act on the broker with this id."},
		jopt.Option{Name: "broker-defaults", Help: "Act on the defaults of brokers."},
		jopt.Option{Name: "broker-logger", Arg: jopt.RequiredArg, Help: "Act on the log levels of the broker with this id."},
		jopt.Option{Name: "ip", Arg: jopt.RequiredArg, Help: "Act on this client address."},
		jopt.Option{Name: "ip-defaults", Help: "Act on the defaults of client addresses."},
		jopt.Option{Name: "group", Arg: jopt.RequiredArg, Help: "Act on this group."},
		jopt.Option{Name: "client-metrics", Arg: jopt.RequiredArg, Help: "Act on this client metrics subscription."},
	)
}

// configsCommand is one call of kafka-configs, with its client. An entity's name is empty when its type's default is meant.
type configsCommand struct {
	*client.Admin
	env          command.Env
	set          *jopt.OptionSet
	types, names []string
}

// Run is kafka-configs.
func Run(env command.Env, args []string) int {
	ctx := context.Background()
	err := configs(ctx, env, args)
	if err == nil {
		return 0
	}
	if code, ended := jopt.ExitOnUsage(env, err); ended {
		return code
	}
	e := javacompat.AsException(err)
	if saysItself(e) {
		fmt.Fprintln(env.Stderr, e.Text())
	} else {
		fmt.Fprintf(env.Stderr, "Error while executing config command with args '%s'\n%s\n", strings.Join(args, " "), e.Trace())
	}
	return 1
}

// saysItself reports whether an exception is a mistake of the user, which is printed as one line.
func saysItself(e *javacompat.Exception) bool {
	switch strings.TrimPrefix(e.Class, javacompat.KafkaErrors) {
	case javacompat.IllegalArgument, javacompat.NumberFormat, "InvalidConfigurationException", "InvalidTopicException", "UnsupportedVersionException":
		return true
	}
	return strings.HasPrefix(e.Class, "joptsimple.")
}

func configs(ctx context.Context, env command.Env, args []string) error {
	set, err := configsParser().ParseCommand(env, args, configsPurpose)
	if err != nil {
		return err
	}
	c := &configsCommand{env: env, set: set}
	if err := c.check(); err != nil {
		return err
	}
	props, err := toolclient.PropertiesFromFlag(set, "command-config")
	if err != nil {
		return err
	}
	servers, _, err := set.Text("bootstrap-server")
	if err != nil {
		return err
	}
	controllers, _, err := set.Text("bootstrap-controller")
	if err != nil {
		return err
	}
	if c.Admin, err = client.NewAdminFor(toolclient.AdminLog(env), props, servers, controllers); err != nil {
		return err
	}
	defer c.Close()
	if !set.Has("alter") {
		return c.describe(ctx)
	}
	if len(c.types) != len(c.names) {
		return javacompat.Throw(javacompat.IllegalArgument, "An entity name must be specified for every entity type")
	}
	return c.alter(ctx)
}

// readEntities reads the entities to act on: first from the general options, in their order, then from the short forms.
func (c *configsCommand) readEntities() error {
	c.types = append(c.types, c.set.All("entity-type")...)
	named := c.set.All("entity-name")
	for _, option := range c.set.Order {
		switch option {
		case "entity-name":
			c.names, named = append(c.names, named[0]), named[1:]
		case "entity-default":
			c.names = append(c.names, "")
		}
	}
	for _, flag := range entityFlags {
		if !c.set.Has(flag.name) {
			continue
		}
		c.types = append(c.types, flag.typ)
		name := ""
		if !flag.isDefault {
			var err error
			if name, _, err = c.set.Text(flag.name); err != nil {
				return err
			}
		}
		c.names = append(c.names, name)
	}
	return nil
}

// is reports whether the command names an entity of any of these types.
func (c *configsCommand) is(types ...string) bool {
	return slices.ContainsFunc(types, func(t string) bool { return slices.Contains(c.types, t) })
}

// check validates the combination of options.
func (c *configsCommand) check() error {
	set := c.set
	if set.Has("alter") == set.Has("describe") {
		return set.Parser.Usage("Command must include exactly one action: --describe, --alter")
	}
	if err := set.Conflict("describe", "alter", "add-config", "delete-config"); err != nil {
		return err
	}
	if err := c.readEntities(); err != nil {
		return err
	}
	if err := c.checkTypes(); err != nil {
		return err
	}
	hasName, hasDefault := false, false
	for _, name := range c.names {
		hasName, hasDefault = hasName || name != "", hasDefault || name == ""
	}
	if !set.Has("bootstrap-server") && !set.Has("bootstrap-controller") {
		return javacompat.Throw(javacompat.IllegalArgument, "Either --bootstrap-server or --bootstrap-controller must be specified.")
	}
	if set.Has("bootstrap-server") && set.Has("bootstrap-controller") {
		return javacompat.Throw(javacompat.IllegalArgument, "Only one of --bootstrap-server or --bootstrap-controller can be specified")
	}
	if err := c.checkNames(hasName); err != nil {
		return err
	}
	list, defaultable := strings.Join(c.types, ","), c.is(userEntity, clientEntity, brokerEntity, ipEntity)
	if set.Has("describe") {
		switch {
		case set.Has("entity-default") && !defaultable:
			return javacompat.Throw(javacompat.IllegalArgument, "--entity-default must not be specified with --describe of "+list)
		case c.is(loggerEntity) && !hasName:
			return javacompat.Throw(javacompat.IllegalArgument, "An entity name must be specified with --describe of "+list)
		}
		return nil
	}
	switch {
	case defaultable && !hasName && !hasDefault:
		return javacompat.Throw(javacompat.IllegalArgument, "An entity-name or default entity must be specified with --alter of users, clients, brokers or ips")
	case !defaultable && !hasName:
		return javacompat.Throw(javacompat.IllegalArgument, "An entity name must be specified with --alter of "+list)
	case set.Has("add-config") && set.Has("add-config-file"):
		return javacompat.Throw(javacompat.IllegalArgument, "Only one of --add-config or --add-config-file must be specified")
	case !set.Has("add-config") && !set.Has("add-config-file") && !set.Has("delete-config"):
		return javacompat.Throw(javacompat.IllegalArgument, "At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter")
	}
	return nil
}

func (c *configsCommand) checkTypes() error {
	var twice []string
	for i, typ := range c.types {
		if slices.Contains(c.types[:i], typ) && !slices.Contains(twice, typ) {
			twice = append(twice, typ)
		}
	}
	if twice != nil {
		return javacompat.Throw(javacompat.IllegalArgument, "Duplicate entity type(s) specified: "+strings.Join(twice, ","))
	}
	for _, typ := range c.types {
		if !slices.Contains(entityTypes, typ) {
			return javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("Invalid entity type %s, the entity type must be one of %s with a --bootstrap-server or --bootstrap-controller argument",
				typ, strings.Join(entityTypes, ", ")))
		}
	}
	switch {
	case len(c.types) == 0:
		return javacompat.Throw(javacompat.IllegalArgument, "At least one entity type must be specified")
	case len(c.types) > 1 && (len(c.types) != 2 || !slices.Contains(c.types, userEntity) || !slices.Contains(c.types, clientEntity)):
		return javacompat.Throw(javacompat.IllegalArgument, "Only 'users' and 'clients' entity types may be specified together")
	}
	general := c.set.Has("entity-name") || c.set.Has("entity-type") || c.set.Has("entity-default")
	if general && slices.ContainsFunc(entityFlags, func(f entityFlag) bool { return c.set.Has(f.name) }) {
		return javacompat.Throw(javacompat.IllegalArgument, "--entity-{type,name,default} should not be used in conjunction with specific entity flags")
	}
	return nil
}

// checkNames refuses invalid broker ids and IP addresses.
func (c *configsCommand) checkNames(hasName bool) error {
	check := func(complaint string, valid func(string) bool, options ...string) error {
		for _, option := range options {
			if !c.set.Has(option) {
				continue
			}
			name, _, err := c.set.Text(option)
			if err != nil {
				return err
			}
			if !valid(name) {
				return javacompat.Throw(javacompat.IllegalArgument, fmt.Sprintf("The entity name for %s must be %s, but it is: %s", c.types[0], complaint, name))
			}
		}
		return nil
	}
	switch {
	case hasName && c.is(brokerEntity, loggerEntity):
		return check("a valid integer broker id", func(name string) bool { _, err := javacompat.ParseInt(name, 32); return err == nil }, "entity-name", "broker", "broker-logger")
	case hasName && c.is(ipEntity):
		return check("a valid IP or resolvable host", func(name string) bool { return net.ParseIP(name) != nil || resolves(name) }, "entity-name", "ip")
	}
	return nil
}

func resolves(host string) bool {
	_, err := net.LookupHost(host)
	return err == nil
}
