package doctor

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/container"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

const doctorAbout = `Checks system limits, the clock, log directories, free space, fsync latency, ports, advertised addresses,
replication factors and message size limits. FILE is the server.properties of a running or stopped node. --bootstrap-server checks a running
Quire or Kafka cluster and its partitions; of Quire also the quorum, fenced brokers and the findings of the web console.
With neither, it checks the cluster of QUIRE_BOOTSTRAP_SERVER, of the profile in use, or at localhost:9092. If no broker
answers there, it checks the default configuration. In the container image it checks the container's node.
What doctor may not or cannot ask is reported as unknown.
Exit code: 0 no problem was found, 1 a problem was found, 2 usage error.`

const doctorExample = `  quire doctor server.properties
  quire doctor --bootstrap-server localhost:9092 --client-config producer.properties
  quire doctor --bundle report.zip`

// A doctor prints what it finds, one line each, problems with what to do about them.
type doctor struct {
	env                command.Env
	timeout            time.Duration   // of each dial and question
	dial               client.DialFunc // with TLS if --command-config asks for it
	inContainer        bool            // published ports are out of reach
	problems, warnings int64
	asJSON             bool
	checks             []check // for --json
	skipped            int64   // checks that could not be made

	// What a Quire cluster has reported of itself is not checked again by Kafka's requests.
	hasFindings        bool
	reportedDirs       map[string]bool
	quorumReported     bool // it has no leader, or the broker cannot tell
	partitionsReported bool
	replicasReported   bool // of internal topics
}

// Command is `quire doctor`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "doctor [FILE] [--bootstrap-server HOST:PORT]",
		Short:             "diagnose limits, disks, clock, ports, addresses and message sizes",
		Long:              doctorAbout,
		Example:           doctorExample,
		Args:              command.AtMostOneFile,
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	conn, asJSON := connect.Flags(c.Flags()), command.JSONFlag(c)
	clientConfigs := c.Flags().StringArray("client-config", nil,
		"producer or consumer properties `FILE` to compare with the broker's limits; may be repeated")
	timeout := c.Flags().Duration("timeout", 5*time.Second, "timeout of each connection and request")
	bundle := c.Flags().String("bundle", "",
		"also write the versions, settings, status, events, metrics and profiles of all nodes to this new ZIP `FILE`")
	c.RunE = func(_ *cobra.Command, words []string) error {
		ctx := context.Background()
		if *timeout <= 0 {
			return command.Usagef("--timeout must be positive")
		}
		var clients []clientSizes
		for _, name := range *clientConfigs {
			props, err := client.ReadProperties(name)
			if err == nil {
				props, err = props.Resolved()
			}
			if err != nil {
				return err
			}
			sizes, err := clientSizesOf(props, name)
			if err != nil {
				return err
			}
			clients = append(clients, sizes)
		}
		// A FILE is about one node, which need not belong to the cluster of the variable or the profile.
		byFlag := c.Flags().Changed("bootstrap-server") || c.Flags().Changed("profile")
		login, named := client.Properties{}, false
		if byFlag || len(words) == 0 {
			var err error
			if login, named, err = conn.Named(); err != nil {
				return err
			}
		}
		d := &doctor{env: env, timeout: *timeout, dial: new(net.Dialer).DialContext, asJSON: *asJSON}
		d.machine()
		if !named || len(words) == 1 {
			file, ofContainer, err := nodeFile("/", c.Flags().Arg(0))
			if err != nil {
				return err
			}
			d.inContainer = ofContainer
			if len(words) == 0 && !ofContainer {
				named = d.defaultNode(ctx, login["bootstrap.servers"], file, clients)
			} else if address := d.node(ctx, file, clients); ofContainer && address != "" {
				login["bootstrap.servers"], named = address, true
			}
		}
		if named {
			d.cluster(ctx, login, clients)
		}
		if *bundle != "" && named {
			d.bundle(ctx, login, *bundle)
		} else if *bundle != "" {
			d.problem("bundle", "name a running broker with --bootstrap-server", "%s was not written", *bundle)
		}
		if *asJSON {
			report := map[string]any{"problems": d.problems, "warnings": d.warnings, "unknown": d.skipped, "checks": d.checks}
			if err := command.WriteJSON(env.Stdout, report); err != nil {
				return err
			}
			d.env.Stdout = io.Discard
		}
		return command.Exit(d.end())
	}
	return c
}

// defaultNode reports whether a broker answers at the address that commands use by default. If none does, it checks whether
// one could start with the default configuration.
func (d *doctor) defaultNode(ctx context.Context, address string, defaults *serverconfig.File, clients []clientSizes) (answers bool) {
	if _, err := d.probe(ctx, address); err == nil {
		return true
	}
	d.node(ctx, defaults, clients)
	d.unchecked("cluster", "start a node, or name one with --bootstrap-server", "%s: no broker answers at %s", clusterChecks, address)
	return false
}

// nodeFile reads the named file. Without a name in the container image, it returns the settings of the container's node.
func nodeFile(root, name string) (file *serverconfig.File, ofContainer bool, err error) {
	if _, err = os.Stat(filepath.Join(root, container.DefaultFile)); err != nil || name != "" {
		file, err = serverconfig.Read(name)
		return file, false, err
	}
	file, _, err = serverconfig.OfContainer(root, os.Environ())
	return file, true, err
}

// A check is a line of the report.
type check struct {
	State   string `json:"state"` // ok, note, unknown, warning or problem
	Subject string `json:"subject"`
	Message string `json:"message"`
	Advice  string `json:"advice,omitempty"`
}

func (d *doctor) say(state, subject, advice, message string) {
	if d.asJSON {
		d.checks = append(d.checks, check{strings.ToLower(state), subject, message, advice})
		return
	}
	fmt.Fprintf(d.env.Stdout, "%-8s %-10s %s\n", state, subject, command.PrintableExcept(message, "\n"))
	if advice != "" {
		fmt.Fprintf(d.env.Stdout, "%-19s -> %s\n", "", command.PrintableExcept(advice, "\n"))
	}
}

func (d *doctor) ok(subject, format string, a ...any) {
	d.say("ok", subject, "", fmt.Sprintf(format, a...))
}

func (d *doctor) note(subject, format string, a ...any) {
	d.say("note", subject, "", fmt.Sprintf(format, a...))
}

// warn tells of what may make trouble, and what to do about it.
func (d *doctor) warn(subject, advice, format string, a ...any) {
	d.warnings++
	d.say("warning", subject, advice, fmt.Sprintf(format, a...))
}

// problem tells of what does make trouble, and what to do about it.
func (d *doctor) problem(subject, advice, format string, a ...any) {
	d.problems++
	d.say("PROBLEM", subject, advice, fmt.Sprintf(format, a...))
}

// unchecked tells of a check that could not be made.
func (d *doctor) unchecked(subject, advice, format string, a ...any) {
	d.skipped++
	d.say("unknown", subject, advice, "not checked: "+fmt.Sprintf(format, a...))
}

func (d *doctor) end() int {
	var counts []string
	if d.problems > 0 {
		counts = append(counts, command.Count(d.problems, "problem"))
	} else if d.skipped == 0 {
		counts = append(counts, "no problem")
	}
	if d.problems+d.warnings > 0 {
		counts = append(counts, command.Count(d.warnings, "warning"))
	}
	if d.skipped > 0 {
		counts = append(counts, command.Count(d.skipped, "check")+" could not be made")
	}
	fmt.Fprintln(d.env.Stdout, strings.Join(counts, ", "))
	if d.problems > 0 {
		return command.ExitFailure
	}
	return command.ExitOK
}

const clusterChecks = "the brokers, the cluster and its partitions"

// skipCluster says why the cluster of a container's node is not checked. With a FILE, nobody expects it to be.
func (d *doctor) skipCluster(why string) {
	if d.inContainer {
		d.unchecked("cluster", "run quire doctor --bootstrap-server HOST:PORT, with --command-config FILE for TLS or a login",
			"%s: %s", clusterChecks, why)
	}
}

// node looks at a node by its server.properties. If it runs and brokers reach it without a login, it returns that address.
func (d *doctor) node(ctx context.Context, file *serverconfig.File, clients []clientSizes) (address string) {
	r := file.Validate()
	for _, w := range slices.Concat(file.Warnings, r.Warnings) {
		d.warn("config", "", "%s: %s", file.Name, w)
	}
	for _, err := range r.Errors {
		d.problem("config", "quire config check "+file.Name+" shows the line", "%s: %v", file.Name, err)
	}
	if len(r.Errors) > 0 {
		d.skipCluster("the configuration has errors")
		return ""
	}
	for _, text := range r.Unmet {
		d.problem("config", replicationAdvice, "%s: %s", file.Name, text)
	}
	static := config.Complete(r.Resolved)
	layers := config.Layers{Static: static}
	d.ok("config", "%s: %s", file.Name, command.Count(int64(len(file.Values)), "setting"))
	running := d.directories(layers)
	d.droppedDirectories(layers)
	d.segmentFiles(layers)
	d.ports(ctx, static, running)
	for _, key := range config.HTTPListeners {
		d.httpPort(key, r.Resolved[key], running)
	}
	if layers.HasRole("broker") {
		d.sizes(brokerSizesOf(layers), nil, clients)
	}
	d.remoteStore(ctx, layers)
	d.singleSignOn(ctx, layers)
	advertised, _ := config.Listeners(static, "advertised.listeners") // Validate has parsed it
	name := layers.InterBrokerListener()
	i := slices.IndexFunc(advertised, func(a config.ListenerAddress) bool { return a.Name == name })
	switch {
	case !layers.HasRole("broker"):
		d.skipCluster("this node is not a broker")
	case layers.Protocol(name) != "PLAINTEXT":
		d.skipCluster(fmt.Sprintf("the listener %s uses %s", name, layers.Protocol(name)))
	case layers.Of("authorizer.class.name").Text != "":
		d.skipCluster("the node has an authorizer")
	case !running:
		d.skipCluster("the node is not running")
	case i < 0:
		d.skipCluster(fmt.Sprintf("advertised.listeners has no address for the listener %s", name))
	default:
		address = net.JoinHostPort(advertised[i].Host, strconv.Itoa(int(advertised[i].Port)))
		if _, err := d.probe(ctx, address); err == nil { // the error was reported above
			return address
		}
		d.skipCluster(fmt.Sprintf("the advertised address %s does not answer in this container", address))
	}
	return ""
}

// remoteStore tests the store of tiered storage, if the node has one.
func (d *doctor) remoteStore(ctx context.Context, l config.Layers) {
	store, err := node.OpenRemoteStore(l)
	if store != nil {
		defer store.Close()
		ctx, cancel := context.WithTimeoutCause(ctx, d.timeout, fmt.Errorf("no answer within %v", d.timeout))
		defer cancel()
		err = objectstore.Probe(ctx, store, "doctor-"+l.Of("node.id").Text)
	}
	if err != nil {
		d.problem("tiering", "check the store and remote.log.storage.url, and run doctor with the broker's user and credentials", "the test of remote storage failed: %v", err)
	} else if store != nil {
		d.ok("tiering", "an object was written, read and deleted in %s", l.Of("remote.log.storage.url").Text)
	}
}
