package serve

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/container"
	"github.com/quire-log/quire/internal/node"
)

const containerAbout = `Example:
  quire container health

Usage: quire container run|health

The container image's entry points. "run" starts a node from KAFKA_* variables and CLUSTER_ID, like the apache/kafka image.
"health" exits with 0 if that node is ready.
`

// readyLines are the lines of Kafka's log that Testcontainers and start scripts wait for.
const readyLines = "Transitioning from RECOVERY to RUNNING.\nKafka Server started (kafka.server.KafkaRaftServer)\n"

const healthTimeout = 4 * time.Second

// Container is `quire container`.
func Container(env command.Env, args []string) int {
	c := command.NewParser(env, "quire container", containerAbout)
	switch words, ok, code := c.Parse(args); {
	case !ok:
		return code
	case slices.Equal(words, []string{"run"}):
		if err := exportCleanNames(); err != nil {
			return c.Fail(err)
		}
		return runContainer(env, "/", os.Environ())
	case !slices.Equal(words, []string{"health"}):
		return c.UsageError("expected run or health")
	}
	if err := containerHealth("/", os.Environ()); err != nil {
		return c.Fail(err)
	}
	return command.ExitOK
}

// exportCleanNames lets the node find a variable that it reads itself, such as KAFKA_OPTS, despite a byte order mark.
func exportCleanNames() error {
	for name, value := range container.Variables(os.Environ()) {
		if _, set := os.LookupEnv(name); !set && name != "" {
			if err := os.Setenv(name, value); err != nil {
				return err
			}
		}
	}
	return nil
}

func runContainer(env command.Env, root string, environ []string) int {
	c, err := container.Load(root, environ)
	if err != nil {
		fmt.Fprintln(env.Stderr, "quire:", strings.ReplaceAll(err.Error(), "\n", "\nquire: "))
		return command.ExitFailure
	}
	level, ok := node.LogLevel(cmp.Or(c.LogLevel, "INFO"))
	if !ok {
		c.Warnings = append(c.Warnings, "KAFKA_LOG4J_ROOT_LOGLEVEL is ignored: use TRACE, DEBUG, INFO, WARN, ERROR or FATAL")
	}
	if err := c.Save(); err != nil {
		if err := c.CheckUnread(container.FinalFile); err != nil { // the user has mounted a file there
			fmt.Fprintln(env.Stderr, "quire:", err)
			return command.ExitFailure
		}
		c.Warnings = append(c.Warnings, fmt.Sprintf("the node starts without writing %s: %v; settings are read from %s only", container.FinalFile, err, container.MountedFile))
	}
	file := serverconfig.File{Properties: config.Properties{Values: c.Effective()}}
	report := file.Validate()
	if len(report.Errors) == 0 {
		c.Warnings = append(c.Warnings, c.UnusedVolumes(serverconfig.LogDirs(config.Layers{Static: config.Complete(report.Resolved)}))...)
	}
	for _, w := range slices.Concat(c.Warnings, report.Unmet) {
		slog.New(slog.NewTextHandler(env.Stderr, nil)).Warn(w) // at any log level: it often explains the error below
	}
	if len(report.Errors) == 0 && joinsAsController(report.Resolved, environ) {
		c.ClusterID = ""
	} else if len(report.Errors) == 0 && lacksVoters(report.Resolved) {
		report.Errors = append(report.Errors, errors.New("a new controller needs KAFKA_CONTROLLER_QUORUM_VOTERS, such as 1@localhost:9093; "+
			"to join a running cluster, set KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS and no CLUSTER_ID; for a new dynamic quorum, format the volume first with kafka-storage.sh"))
	}
	for _, err := range report.Errors {
		fmt.Fprintln(env.Stderr, "quire:", c.Explain(err))
	}
	if len(report.Errors) > 0 {
		return command.ExitFailure
	}
	log := slog.New(slog.NewTextHandler(env.Stderr, &slog.HandlerOptions{Level: level}))
	for _, key := range c.Ignored {
		delete(report.Properties, key) // or the node would warn again
	}
	return launch{report: report, log: log, container: c}.run(env)
}

// containerReady announces a node that serves. If the node did not get the default admin port, the health check must not
// ask there: containers that share a network would judge each other.
func (l launch) containerReady(stdout io.Writer, adminAddr string) {
	if _, set := l.container.Properties["admin.listener"]; !set && adminAddr == "" {
		l.container.Properties["admin.listener"] = ""
		if err := l.container.Save(); err != nil {
			l.log.Warn("the health check may ask another node; set KAFKA_ADMIN_LISTENER to a free address", "error", err)
		}
	}
	console := config.Layers{Static: config.Complete(l.report.Resolved)}.Of("console.listener").Text
	if host, _, err := net.SplitHostPort(console); err == nil && config.IsLoopback(host) {
		fmt.Fprintln(stdout, "To reach the web console from outside the container, set KAFKA_CONSOLE_LISTENER=:8085 and publish that port. "+
			"Without a SASL listener, also set KAFKA_CONSOLE_ALLOW_INSECURE=true.")
	}
	fmt.Fprint(stdout, readyLines)
}

// joinsAsController reports whether a controller takes its cluster id from the others. A broker keeps the default id, as in apache/kafka.
func joinsAsController(properties map[string]string, environ []string) bool {
	l := config.Layers{Static: config.Complete(properties)}
	return l.HasRole("controller") && l.Joins() && strings.TrimSpace(container.Variables(environ)["CLUSTER_ID"]) == ""
}

// lacksVoters reports whether a controller would be formatted without knowing its quorum. It would become a cluster of its own.
func lacksVoters(properties map[string]string) bool {
	l := config.Layers{Static: config.Complete(properties)}
	if !l.HasRole("controller") || len(l.Voters()) > 0 || properties["process.roles"] == "" && !l.Clustered() {
		return false
	}
	return serverconfig.IsNew(l)
}

// containerHealth asks /readyz. Without an admin listener it connects to each listener, which a broker opens once it is ready.
func containerHealth(root string, environ []string) error {
	file, saved, err := serverconfig.OfContainer(root, environ)
	if err != nil {
		return err
	}
	properties, err := config.ResolveProviders(file.Values)
	if err != nil {
		return err
	}
	l := config.Layers{Static: config.Complete(properties)}
	host, port, err := net.SplitHostPort(l.Of("admin.listener").Text)
	if err != nil || port == "0" {
		return dialListeners(l)
	}
	if _, set := properties["admin.listener"]; saved && !set { // until this node has started, the default port may be another's
		if err := dialListeners(l); err != nil {
			return err
		}
	}
	return askReady(localAddress(host, port))
}

func dialListeners(l config.Layers) error {
	listeners, err := config.Listeners(l.Static, "listeners")
	if err != nil {
		return err
	}
	for _, a := range listeners {
		if l.HasRole("broker") && a.Name == l.ControllerListener() {
			continue
		}
		conn, err := net.DialTimeout("tcp", localAddress(a.Host, strconv.Itoa(int(a.Port))), healthTimeout)
		if err != nil {
			return err
		}
		conn.Close()
	}
	return nil
}

func localAddress(host, port string) string {
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

func askReady(address string) error {
	client := http.Client{Timeout: healthTimeout, Transport: &http.Transport{DisableKeepAlives: true}} // ignores HTTP_PROXY
	resp, err := client.Get("http://" + address + "/readyz")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	reason, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(reason)))
	}
	return err
}
