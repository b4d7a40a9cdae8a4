package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/quire-log/quire/internal/cli/acls"
	"github.com/quire-log/quire/internal/cli/backup"
	"github.com/quire-log/quire/internal/cli/classic"
	"github.com/quire-log/quire/internal/cli/cluster"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/configs"
	"github.com/quire-log/quire/internal/cli/console"
	"github.com/quire-log/quire/internal/cli/doctor"
	"github.com/quire-log/quire/internal/cli/dumplog"
	"github.com/quire-log/quire/internal/cli/erase"
	"github.com/quire-log/quire/internal/cli/explain"
	"github.com/quire-log/quire/internal/cli/groups"
	"github.com/quire-log/quire/internal/cli/kubernetes"
	"github.com/quire-log/quire/internal/cli/metadatashell"
	"github.com/quire-log/quire/internal/cli/migrate"
	"github.com/quire-log/quire/internal/cli/operate"
	"github.com/quire-log/quire/internal/cli/perf"
	"github.com/quire-log/quire/internal/cli/profiles"
	"github.com/quire-log/quire/internal/cli/reassign"
	"github.com/quire-log/quire/internal/cli/repartition"
	"github.com/quire-log/quire/internal/cli/serve"
	"github.com/quire-log/quire/internal/cli/setup"
	"github.com/quire-log/quire/internal/cli/storage"
	"github.com/quire-log/quire/internal/cli/topics"
	"github.com/quire-log/quire/internal/cli/transactions"
	"github.com/quire-log/quire/internal/cli/verifiable"
	"github.com/quire-log/quire/internal/cli/verify"
)

// entry is a row of the table of tools.
type entry struct {
	name, summary string
	run           command.Func
}

// commands is the table: quire's own, then Kafka's. Main, help and link read it.
func commands() []entry {
	return []entry{
		{"help", "list the commands", help},
		{"link", "create links named quire, kafka-topics.sh, ... in a directory", link},
		{"version", "print the Quire version and the Kafka version it matches", quireVersion},
		{"init", "write the files of a cluster, or of a secured node", setup.Init},
		{"serve", "run a node", serve.Run},
		{"explain", "explain retention, compaction, leaders and topic configs; list storage events", explain.Run},
		{"verify", "check a log directory for corruption", verify.Run},
		{"config", "check a server.properties, or show every setting with its source", serve.Config},
		{"migrate", "check whether a Kafka node can switch to Quire", migrate.Run},
		{"doctor", "diagnose limits, disks, clock, ports, addresses and message sizes", doctor.Run},
		{"dev", "run a temporary node or cluster", serve.Dev},
		{"kubernetes", "start, stop and scale the pods of the Helm chart", kubernetes.Command(runNamed)},
		{"container", "run a node in the container image, or convert a compose file", serve.Container},
		{"completion", "print a completion script for bash, zsh or fish", quireCompletion},
		{"classic", "read, write, check and import logs of Kafka 0.7", classic.Run},
		{"topic", "list, create, describe, configure and delete topics", topic},
		{"produce", "write lines of standard input to a topic", console.Produce},
		{"consume", "print the records of a topic", console.Consume},
		{"group", "list, describe and delete groups; show lag and events; reset offsets", groups.Group},
		{"profile", "save a cluster's address and credentials, and switch between clusters", profiles.Run},
		{"user", "list, create and delete SCRAM users; change passwords", configs.User},
		{"acl", "list, add and remove ACLs", acls.ACL},
		{"cluster", "show the status; rebalance; decommission a broker; maintenance; change voters", operateCluster},
		{"backup", "back up to S3 or a directory, and restore with the same offsets", backup.Run},
		{"erase", "remove the records of some keys from every copy of a topic", erase.Run},
		{"kafka-acls", "list, add and remove ACLs", acls.Run},
		{"kafka-broker-api-versions", "list the API versions of each broker", cluster.BrokerAPIVersions},
		{"kafka-client-metrics", "manage client metrics subscriptions", configs.ClientMetrics},
		{"kafka-cluster", "show the cluster id, endpoints and API versions; unregister a node", cluster.Run},
		{"kafka-configs", "describe and alter configs, quotas and SCRAM credentials", configs.Run},
		{"kafka-console-consumer", "print the records of a topic", console.Consumer},
		{"kafka-console-producer", "write lines of standard input to a topic", console.Producer},
		{"kafka-console-share-consumer", "print the records of a topic as a member of a share group", console.ShareConsumer},
		{"kafka-consumer-groups", "list, describe and delete consumer groups; reset offsets", groups.ConsumerGroups},
		{"kafka-consumer-perf-test", "measure consumer throughput", perf.Consumer},
		{"kafka-delegation-tokens", "create, renew, expire and describe delegation tokens", acls.DelegationTokens},
		{"kafka-delete-records", "delete records up to an offset", topics.DeleteRecords},
		{"kafka-dump-log", "print segment, index and snapshot files", dumplog.Run},
		{"kafka-e2e-latency", "measure end-to-end latency", perf.E2ELatency},
		{"kafka-features", "show and change the feature levels of a cluster", cluster.Features},
		{"kafka-get-offsets", "list partition offsets: earliest, latest or by timestamp", topics.GetOffsets},
		{"kafka-groups", "list groups of every type", groups.List},
		{"kafka-leader-election", "trigger leader elections", reassign.LeaderElection},
		{"kafka-log-dirs", "describe log directories", cluster.LogDirs},
		{"kafka-metadata-quorum", "describe the controller quorum; add and remove controllers", cluster.MetadataQuorum},
		{"kafka-metadata-shell", "browse a metadata snapshot", metadatashell.Run},
		{"kafka-producer-perf-test", "measure producer throughput and latency", perf.Producer},
		{"kafka-reassign-partitions", "move partitions between brokers and directories", reassign.Run},
		{"kafka-replica-verification", "check that replicas hold the same data", verifiable.ReplicaVerification},
		{"kafka-server-start", "run a node", serve.ServerStart},
		{"kafka-server-stop", "stop the nodes of this machine cleanly", serve.ServerStop},
		{"kafka-share-consumer-perf-test", "measure share consumer throughput", perf.ShareConsumer},
		{"kafka-share-groups", "list, describe and delete share groups; reset offsets", groups.ShareGroups},
		{"kafka-storage", "format and inspect log directories", storage.Run},
		{"kafka-streams-application-reset", "reset a Kafka Streams application", groups.StreamsApplicationReset},
		{"kafka-streams-groups", "list, describe and delete streams groups; reset offsets", groups.StreamsGroups},
		{"kafka-topics", "create, list, describe, change and delete topics", topics.Run},
		{"kafka-transactions", "list and describe transactions; abort hanging ones", transactions.Run},
		{"kafka-verifiable-consumer", "consume in a group and print events as JSON", verifiable.Consumer},
		{"kafka-verifiable-producer", "produce numbers and print each result as JSON", verifiable.Producer},
		{"kafka-verifiable-share-consumer", "consume in a share group and print events as JSON", verifiable.ShareConsumer},
	}
}

// operateCluster is `quire cluster`, whose subcommands come from several packages.
func operateCluster(env command.Env, args []string) int {
	config := command.Subcommand{Name: "config", Summary: "show or change the configs of the whole cluster", Run: topics.ClusterConfig}
	return command.Dispatch(env, "quire cluster", append(operate.Subcommands(), config), args)
}

// topic is `quire topic`, whose subcommands come from several packages.
func topic(env command.Env, args []string) int {
	return command.Dispatch(env, "quire topic", []command.Subcommand{
		{Name: "list", Summary: "list topics", Run: topics.List},
		{Name: "create", Summary: "create topics", Run: topics.Create},
		{Name: "describe", Summary: "show a topic's partitions, offsets, sizes and configs", Run: topics.Describe},
		{Name: "config", Summary: "show or change a topic's configs", Run: topics.Config},
		{Name: "delete", Summary: "delete topics", Run: topics.Delete},
		{Name: "add-partitions", Summary: "raise the number of partitions", Run: topics.AddPartitions},
		{Name: "repartition", Summary: "copy a topic to one with another number of partitions, in key order", Run: repartition.Run},
		{Name: "set-replication", Summary: "change the replication factor", Run: operate.SetReplication},
	}, args)
}

// runNamed runs the command that the first argument names, which must be in the table.
func runNamed(env command.Env, args []string) int {
	c, _ := lookup(args[0])
	return c.run(env, args[1:])
}

const toolPrefix = "kafka-"

// lookup finds a command by its name, which may end in .sh as Kafka's scripts do.
func lookup(name string) (entry, bool) {
	all := commands()
	i := slices.IndexFunc(all, func(c entry) bool { return c.name == strings.TrimSuffix(name, ".sh") })
	if i < 0 {
		return entry{}, false
	}
	return all[i], true
}

// Main runs the tool that argv names: by the name of the binary (kafka-topics.sh, a symlink that `quire link` made) or by the first argument.
func Main(argv []string, stdin io.Reader, stdout, stderr io.Writer) int {
	env := command.Env{Stdin: stdin, Stdout: stdout, Stderr: stderr, Interrupted: interrupted, Terminal: command.IsTerminal(stdin) && command.IsTerminal(stdout)}
	if name := filepath.Base(argv[0]); strings.HasPrefix(name, toolPrefix) {
		if c, ok := lookup(name); ok {
			return runTool(c, env, argv[1:])
		}
		fmt.Fprintf(stderr, "%s is not one of quire's tools; quire help lists them\n", name)
		return 1
	}
	if len(argv) < 2 {
		return help(env, nil)
	}
	name := argv[1]
	switch name {
	case "-h", "-help", "--help":
		name = "help"
	case "--version":
		name = "version"
	}
	c, ok := lookup(name)
	if !ok {
		fmt.Fprintf(stderr, "quire: no command %q\n", name)
		if strings.HasPrefix(name, "-") {
			fmt.Fprintln(stderr, "Flags go after the command, as in quire topic list --profile prod.")
		} else if near := nearest(name); near != "" {
			fmt.Fprintf(stderr, "Did you mean %s?\n", near)
		}
		fmt.Fprintln(stderr, "quire help lists the commands.")
		return 2
	}
	return runTool(c, env, argv[2:])
}

// runTool runs a tool with a closed pipe on its output as an error instead of the end, as Java has it. Of Kafka's tools most pass over an
// output that takes nothing; of quire's own commands that answer, one that could not say all has not done its work.
func runTool(c entry, env command.Env, args []string) int {
	signal.Ignore(syscall.SIGPIPE)
	if strings.HasPrefix(c.name, toolPrefix) || c.name == "serve" || c.name == "dev" || c.name == "container" || c.name == "kubernetes" {
		return c.run(env, args)
	}
	out := &errorRecorder{Writer: env.Stdout}
	env.Stdout = out
	code := c.run(env, args)
	if err := out.failure(); code == command.ExitOK && err != nil && !errors.Is(err, syscall.EPIPE) {
		fmt.Fprintf(env.Stderr, "quire %s: the output is not complete: %v\n", c.name, err)
		return command.ExitFailure
	}
	return code
}

// A errorRecorder remembers the first write that failed.
type errorRecorder struct {
	io.Writer

	mu  sync.Mutex
	err error
}

func (w *errorRecorder) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	if err != nil {
		w.mu.Lock()
		w.err = cmp.Or(w.err, err)
		w.mu.Unlock()
	}
	return n, err
}

// Unwrap lets command.IsTerminal see the stream.
func (w *errorRecorder) Unwrap() io.Writer { return w.Writer }

func (w *errorRecorder) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

func interrupted() <-chan os.Signal {
	ch := make(chan os.Signal, 2)
	signal.Notify(ch, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	return ch
}
