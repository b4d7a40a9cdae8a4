package dev

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node/localcluster"
)

const about = `Runs a node or a cluster whose data is deleted when it ends. Prints its address, example commands and the URLs of its
web console, schema registry and HTTP listener. quire dev fault delays or fails its requests, and stops its nodes.
Without --port, the schema registry takes port 8081 if that is free. --override schema.registry.listener= turns it off.
A single node's HTTP listener then takes port 8082. --override http.listener= turns it off.
--json is for a test that starts this command. It prints the addresses as one line once the nodes serve, takes free
ports, and ends when the process that started it ends.`

const example = `  quire dev
  quire dev --demo --brokers 3
  quire dev --apply kafka.yaml
  quire dev --tls --user app=secret --acls '[{"user":"app","operations":["all"],"topic":"*","group":"*"}]'
  quire dev --json --in-memory --topic orders:3 --topic prices:1:cleanup.policy=compact`

// brokersMax bounds --brokers. Each broker is also a voter.
const brokersMax = 9

// Command is `quire dev`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "dev [--port N] [--brokers N] [--topic SPEC]... [--apply FILE]... [--override KEY=VALUE]... [--json] [--demo]",
		Short:   "run a temporary node or cluster, and inject faults",
		Long:    about,
		Example: example,
		Args:    noFile,
	}
	r := &run{env: env, log: slog.New(slog.DiscardHandler)}
	port := c.Flags().Int("port", 0,
		"port `N` on 127.0.0.1; further brokers take the next ports; 0 picks free ones (default 9092 if it is free)")
	c.Flags().IntVar(&r.brokers, "brokers", 1, "number of brokers, all in this process")
	topics := c.Flags().StringArray("topic", nil, "create a topic; `SPEC` is NAME[:PARTITIONS[:KEY=VALUE]...]; may be repeated")
	c.Flags().StringArrayVar(&r.hooks.Files, "apply", nil,
		"start with what a `FILE` or directory of quire apply declares, fitted to this cluster; may be repeated")
	overrides := c.Flags().StringArray("override", nil, "set a broker setting as `KEY=VALUE`; may be repeated")
	c.Flags().BoolVar(&r.inMemory, "in-memory", false, "keep the data in memory instead of a temporary directory; on Windows it always is")
	c.Flags().BoolVar(&r.forProgram, "json", false, "print the addresses as one line of JSON, and end with the parent process")
	c.Flags().BoolVar(&r.demo, "demo", false, "run sample producers and consumers, to explore in the web console")
	var access accessFlags
	access.define(c.Flags())
	verbose := c.Flags().BoolP("verbose", "v", false, "print the node's log to standard error")
	c.RunE = func(_ *cobra.Command, _ []string) error {
		switch {
		case r.brokers < 1 || r.brokers > brokersMax:
			return command.Usagef("the number of brokers is %d: expected 1 to %d", r.brokers, brokersMax)
		case *port < 0 || *port > math.MaxUint16:
			return command.Usagef("the port is %d: expected 1 to %d, or 0 for a free one", *port, math.MaxUint16)
		case *port+r.brokers-1 > math.MaxUint16:
			return command.Usagef("port %d is too high for %d brokers", *port, r.brokers)
		}
		var err error
		if r.hooks.Topics, err = parseTopics(*topics); err != nil {
			return command.Usagef("%v", err)
		}
		if r.overrides, err = parseOverrides(*overrides); err != nil {
			return command.Usagef("%v", err)
		}
		if r.hooks.Access, err = access.parse(); err != nil {
			return command.Usagef("%v", err)
		}
		if err := r.hooks.ReadFiles(env.Stdin); err != nil {
			return err
		}
		if err := r.hooks.Access.Check(); err != nil { // an ACL may name a user of the files
			return command.Usagef("%v", err)
		}
		if a := r.hooks.Access; r.demo && (a.TLS || len(a.Users) > 0 || a.ACLs != nil) {
			return command.Usagef("the clients of --demo do not log in, so it cannot be combined with --user, --tls, --acls " +
				"or a file's users")
		}
		if !c.Flags().Changed("port") && !r.forProgram {
			*port = int(preferredPort(defaultPort, r.brokers))
			if *port == defaultPort { // of several runs, one has both of the usual ports
				r.registryPort = defaultRegistryPort
			}
		}
		r.port, r.inMemory = *port, r.inMemory || runtime.GOOS == "windows"
		if *verbose {
			r.log = slog.New(slog.NewTextHandler(env.Stderr, nil))
		}
		return r.serve()
	}
	c.AddCommand(faultCommands(env))
	return c
}

func noFile(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		return command.Usagef("unexpected argument %q; use quire serve to run with a properties file", args[0])
	}
	return nil
}

// parseTopics leaves it to the controller to check names and configs.
func parseTopics(specs []string) (topics []kmsg.CreateTopicsRequestTopic, _ error) {
	for _, spec := range specs {
		parts := strings.Split(spec, ":")
		t := kmsg.CreateTopicsRequestTopic{Topic: parts[0], NumPartitions: -1, ReplicationFactor: -1}
		if len(parts) > 1 {
			n, err := strconv.ParseInt(parts[1], 10, 32)
			if err != nil || n < 1 {
				return nil, fmt.Errorf("topic %s: %q is not a number of partitions", t.Topic, parts[1])
			}
			t.NumPartitions = int32(n)
		}
		for _, part := range parts[min(2, len(parts)):] {
			key, value, isPair := strings.Cut(part, "=")
			switch {
			case isPair:
				t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
			case len(t.Configs) == 0:
				return nil, fmt.Errorf("topic %s: the config %q has no value; expected KEY=VALUE", t.Topic, part)
			default: // the last value has a colon
				*t.Configs[len(t.Configs)-1].Value += ":" + part
			}
		}
		if slices.ContainsFunc(topics, func(other kmsg.CreateTopicsRequestTopic) bool { return other.Topic == t.Topic }) {
			return nil, fmt.Errorf("topic %s is given twice", t.Topic)
		}
		topics = append(topics, t)
	}
	return topics, nil
}

// ownSettings are those that make the temporary cluster.
var ownSettings = []string{
	"node.id", "broker.id", "process.roles", "log.dirs", "log.dir", "metadata.log.dir", "listeners", "controller.listener.names",
	"controller.quorum.voters", "controller.quorum.bootstrap.servers",
}

// parseOverrides refuses an unknown key, which a server.properties would only log. keeps I4
func parseOverrides(pairs []string) (map[string]string, error) {
	settings := map[string]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		switch {
		case !ok:
			return nil, fmt.Errorf("--override %s: expected KEY=VALUE", pair)
		case slices.Contains(ownSettings, key):
			return nil, fmt.Errorf("setting %s: quire dev sets that itself; it has options for the port, users, TLS and containers", key)
		case !config.Recognized(key):
			return nil, errors.New("setting " + config.DescribeUnknown(key))
		}
		settings[key] = localcluster.WithoutUnit(key, value)
	}
	return settings, nil
}
