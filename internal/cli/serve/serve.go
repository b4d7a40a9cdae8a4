package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/container"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/storage/logdir"
)

const serveAbout = `Runs a node. SIGTERM or Ctrl-C shuts it down cleanly; a second signal stops it immediately.
The file is Kafka's server.properties. Without one, the node stores data in ./data, and listens on 127.0.0.1:9092.
A node fsyncs each record before it acknowledges it. To turn that off, set log.flush.interval.messages=9223372036854775807.
With --join, a node with empty log directories becomes a part of the cluster of those controllers. Unless settings say otherwise,
it takes a free node.id, and listens on ports 9092 and 9093 of every interface (of 127.0.0.1, if the controllers are there).
As a systemd service of Type=notify, it reports its start, and exits with 78 if its flags or settings are invalid.`

const serveExample = `  quire serve
  quire serve server.properties --override listeners=PLAINTEXT://127.0.0.1:19092
  quire serve --join kafka1.example.com:9093`

// stopTimeout bounds the wait for requests in progress when the node stops. The work that makes the shutdown clean has no bound.
const stopTimeout = 30 * time.Second

// Command is `quire serve`. It exits with 0 after a clean stop, 1 when the node cannot start or could not stop cleanly, 2 for a
// wrong command line, and 128 + n when a second signal n cut the stop short. Under systemd, see configExit.
func Command(env command.Env) *cobra.Command {
	refuse := func(c *cobra.Command, err error) error { return command.Exit(configExit(command.Report(c, err))) }
	c := &cobra.Command{
		Use:               "serve [server.properties] [--join HOST:PORT,...] [--override key=value]...",
		Short:             "run a node",
		Long:              serveAbout,
		Example:           serveExample,
		Args:              func(c *cobra.Command, args []string) error { return refuse(c, command.AtMostOneFile(c, args)) },
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return refuse(c, command.FlagError(c, err)) })
	overrides := c.Flags().StringArray("override", nil, serverconfig.OverrideHelp)
	join := c.Flags().StringSlice("join", nil, "`HOST:PORT` of one or more controller listeners of the cluster to join")
	c.RunE = func(_ *cobra.Command, args []string) error {
		if len(args) == 1 && args[0] == "" {
			return refuse(c, errors.New("the file name is empty"))
		}
		if !c.Flags().Changed("join") {
			join = nil
		}
		env, log := nodeOutput(env)
		file, code := readProperties(env, c.Flags().Arg(0), *overrides, join)
		if file == nil {
			return command.Exit(configExit(code))
		}
		return command.Exit(serveFile(env, log, file, configExit(command.ExitFailure)))
	}
	return c
}

// Node runs a node with a properties file and overrides of the form key=value. Its output and exit code are those of Run,
// but an invalid configuration gives 1 under systemd too, as in Kafka.
func Node(env command.Env, path string, overrides []string) int {
	env, log := nodeOutput(env)
	file, code := readProperties(env, path, overrides, nil)
	if file == nil {
		return code
	}
	return serveFile(env, log, file, command.ExitFailure)
}

// serveFile returns invalidCode if the file has an error that stops the start.
func serveFile(env command.Env, log *slog.Logger, file *serverconfig.File, invalidCode int) int {
	report := file.Validate()
	for _, w := range slices.Concat(file.Warnings, report.Unmet) {
		log.Warn(w)
	}
	if len(report.Errors) > 0 {
		fmt.Fprintf(env.Stderr, "quire: %v\nquire config check FILE lists every error in a file.\n", report.Errors[0])
		return invalidCode
	}
	return launch{report: report, log: log}.run(env)
}

// A launch is a node with a valid configuration.
type launch struct {
	report    serverconfig.Report
	log       *slog.Logger
	container *container.Config // nil outside the image
	options   node.Options      // what the container adds
	files     mountedFiles
	pending   string // pendingFile, below the container's root
}

// run serves until a signal arrives or the node fails, and returns the exit code.
func (l launch) run(env command.Env) int {
	report, log := l.report, l.log
	options := l.options
	options.Log, options.Console = log, true
	// If systemctl start waited for a quorum, the first node of a cluster would keep its operator from starting the second.
	options.Joining = func() { notifyStarted(log, "Joining the cluster") }
	signals := env.Signals()
	starting, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)

	type started struct {
		node *node.Node
		err  error
	}
	done := make(chan started, 1)
	go func() {
		var s started
		if options.Properties, s.err = config.ResolveProviders(report.Properties); s.err == nil {
			s.node, s.err = node.Start(starting, options)
		}
		done <- s
	}()
	var s started
	select {
	case s = <-done:
	case sig := <-signals:
		log.Info("stopping before the node was ready", "signal", sig.String())
		cancel(node.ErrStopRequested)
		select {
		case s = <-done:
		case sig := <-signals:
			return command.SignalCode(sig)
		}
	}
	if s.err != nil {
		intended := errors.Is(s.err, context.Canceled) || errors.Is(s.err, node.ErrDecommissioned)
		if intended && !errors.Is(s.err, node.ErrJournalKept) {
			return 0
		}
		fmt.Fprint(env.Stderr, l.failure(s.err))
		return 1
	}
	if starting.Err() == nil {
		notifyStarted(log, "Serving")
		warnOfFewFiles(log)
		fmt.Fprintln(env.Stdout, l.greeting(s.node.Addr()))
		if admin := s.node.AdminAddr(); admin != "" {
			fmt.Fprintf(env.Stdout, "Metrics are at http://%s/metrics.\n", admin)
		}
		if url := s.node.ConsoleURL(); url != "" {
			fmt.Fprintf(env.Stdout, "The web console is at %s\n", url)
		}
		if url := s.node.SchemaRegistryURL(); url != "" {
			fmt.Fprintf(env.Stdout, "The schema registry is at %s\n", url)
		}
		if url := s.node.HTTPURL(); url != "" {
			fmt.Fprintf(env.Stdout, "Records are written and read over HTTP at %s\n", url)
		}
		fmt.Fprintln(env.Stdout, "Ctrl-C or SIGTERM shuts it down cleanly. A second signal stops it immediately.")
		var announcing sync.WaitGroup
		if l.container != nil {
			l.warnOfOtherPasswords(s.node)
			announcing.Go(func() {
				l.prepareCluster(starting, s.node)
				if starting.Err() == nil {
					l.containerReady(env.Stdout, s.node.AdminAddr(), s.node.ID())
				}
			})
		}
		select {
		case sig := <-signals:
			log.Info("stopping", "signal", sig.String())
		case <-s.node.Done(): // stop reports the cause
		}
		cancel(nil)
		announcing.Wait()
	}
	return stop(s.node.Close, signals, log)
}

// warnOfFewFiles warns of a low limit of open files. Go has already raised it to the hard limit.
func warnOfFewFiles(log *slog.Logger) {
	if files, err := vfs.OpenFilesLimit(); err == nil && files < serverconfig.OpenFilesMin {
		log.Warn("the open file limit is low, which limits connections; raise it with ulimit -n or LimitNOFILE",
			"limit", files)
	}
}

// failure returns the message of a failed start, with a line on how to fix it where that is known.
func (l launch) failure(err error) string {
	if l.container == nil {
		return fmt.Sprintf("quire: %v\n%s", err, l.addressAdvice(err))
	}
	return fmt.Sprintf("quire: %s\n%s", l.container.Explain(err), cmp.Or(l.addressAdvice(err), l.volumeAdvice(err)))
}

// otherAddresses are suggested for an HTTP listener whose address is in use.
var otherAddresses = map[string]string{
	"admin.listener": "127.0.0.1:19644", "console.listener": "127.0.0.1:18085", "schema.registry.listener": "127.0.0.1:18081",
	"http.listener": "127.0.0.1:18082",
}

func (l launch) addressAdvice(err error) string {
	if !oserror.AddressInUse(err) {
		return ""
	}
	key, example := "listeners", "PLAINTEXT://127.0.0.1:19092"
	if listener, ok := errors.AsType[*node.ListenerError](err); ok {
		key, example = listener.Key, otherAddresses[listener.Key]
	}
	if l.container != nil {
		return fmt.Sprintf("The address is in use. Stop the other process, or change %s.\n", container.Variable(key))
	}
	return fmt.Sprintf("The address is in use. Stop the other process, or change %s, for example --override %s=%s\n", key, key, example)
}

func (l launch) volumeAdvice(err error) string {
	settings := config.Layers{Static: config.Complete(l.report.Resolved)}
	if other, ok := errors.AsType[*node.OtherClusterError](err); ok {
		quoted := "'" + other.Stored + "'"
		if strings.Contains(other.Stored, "'") {
			quoted = strconv.Quote(other.Stored)
		} else if !strings.Contains(other.Stored, `"`) {
			if len(settings.Voters()) > 1 {
				return fmt.Sprintf("If this node ran alone before, as broker 1 of a compose file may before quire container convert, its data cannot join this quorum: "+
					"keep CLUSTER_ID, and give it an empty volume. If the data is from this quorum, set CLUSTER_ID=%s on every node.\n", other.Stored)
			}
			return fmt.Sprintf("Set CLUSTER_ID=%s to use this data, or mount another volume.\n", other.Stored)
		}
		return fmt.Sprintf("The stored id includes the quotes. Set CLUSTER_ID=%s in a shell, or CLUSTER_ID: %[1]s in a compose file, to use this data, or mount another volume.\n", quoted)
	}
	if refused, ok := errors.AsType[*logdir.DirError](err); ok {
		meta, formatted, _ := logdir.Formatted(vfs.OS(), refused.Dir) // err already says why it is unreadable
		if id := settings.Of("node.id"); formatted && !id.Null && id.Int64() != int64(meta.NodeID) {
			return fmt.Sprintf("Set KAFKA_NODE_ID=%d to use this data, or mount another volume.\n", meta.NodeID)
		}
	}
	readOnly := errors.Is(err, syscall.EROFS)
	unwritable := readOnly || errors.Is(err, fs.ErrPermission)
	file, ok := errors.AsType[*fs.PathError](err)
	if !ok || !unwritable {
		return ""
	}
	for _, key := range []string{"log.dirs", "log.dir", "metadata.log.dir"} {
		for _, dir := range command.SplitList(l.report.Resolved[key]) {
			switch {
			case !isWithin(file.Path, dir) && !isWithin(dir, file.Path): // creating dir fails at its first missing parent
			case strings.ContainsAny(dir, `"'`):
				return "Remove the quotes from " + l.container.Source(key) + ": they are part of the path.\n"
			case readOnly:
				return fmt.Sprintf("Mount a writable volume at %s.\n", dir)
			default:
				return fmt.Sprintf("The container runs as uid %d, which cannot write to %s. Run chown -R %[1]d on the volume, "+
					"run the container as the volume's owner with --user, or set fsGroup in Kubernetes.\n", os.Getuid(), dir)
			}
		}
	}
	return ""
}

// isWithin reports whether name is dir or lies below it.
func isWithin(name, dir string) bool {
	name, nameErr := filepath.Abs(name)
	dir, dirErr := filepath.Abs(dir)
	if nameErr != nil || dirErr != nil {
		return false
	}
	relative, err := filepath.Rel(dir, name)
	return err == nil && filepath.IsLocal(relative)
}

// stop closes a node, or abandons it at the next signal.
func stop(closeNode func(context.Context) error, signals <-chan os.Signal, log *slog.Logger) int {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	closed := make(chan error, 1)
	go func() { closed <- closeNode(ctx) }()
	select {
	case err := <-closed:
		if err != nil {
			log.Error("the node could not stop cleanly", "error", err)
			return 1
		}
		log.Info("stopped")
		return 0
	case sig := <-signals:
		log.Warn("stopping at once: the next start recovers what was not flushed", "signal", sig.String())
		return command.SignalCode(sig)
	}
}

// readProperties reads a file and applies the overrides. join is the value of --join, or nil without that flag.
func readProperties(env command.Env, path string, overrides []string, join *[]string) (*serverconfig.File, int) {
	file, err := serverconfig.Read(path)
	if err != nil {
		fmt.Fprintf(env.Stderr, "quire serve: %v\n", err)
		return nil, 1
	}
	err = file.Override(overrides)
	if err == nil && join != nil {
		err = applyJoin(file.Values, *join)
	}
	if err != nil {
		fmt.Fprintf(env.Stderr, "quire serve: %v\n", err)
		return nil, 2
	}
	return file, 0
}

func (l launch) greeting(address string) string {
	properties := l.report.Resolved
	if (config.Layers{Static: config.Complete(properties)}).HasRole("broker") {
		if l.container != nil { // the address that it listens on may be neither published nor advertised
			address = cmp.Or(advertisedAddresses(properties), address)
		}
		return fmt.Sprintf("Kafka clients can connect at %s; its data is in %s.", address, dataDirs(properties))
	}
	return fmt.Sprintf("Other nodes can reach this controller at %s; its metadata is in %s. Kafka clients connect to the brokers.",
		address, cmp.Or(properties["metadata.log.dir"], dataDirs(properties)))
}

func dataDirs(properties map[string]string) string {
	return cmp.Or(properties["log.dirs"], properties["log.dir"], "./data")
}
