package serve

import (
	"bytes"
	"cmp"
	"crypto/pbkdf2"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/container"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/security/auth"
)

// readyLines are the lines of Kafka's log that Testcontainers and start scripts wait for. The last is that of ZooKeeper mode.
const readyLines = "Transitioning from RECOVERY to RUNNING.\nKafka Server started (kafka.server.KafkaRaftServer)\n[KafkaServer id=%d] started (kafka.server.KafkaServer)\n"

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

func runContainer(env command.Env, root string, environ []string, settings string, keepID bool) int {
	c, err := container.LoadWith(root, environ, settings)
	var options node.Options
	if err == nil {
		options, err = formatOptions(c)
	}
	if err == nil && c.JAASFile != "" { // a later option of KAFKA_OPTS overrides it
		err = os.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config="+c.JAASFile+" "+os.Getenv("KAFKA_OPTS"))
	}
	if err != nil {
		fmt.Fprintln(env.Stderr, "quire:", strings.ReplaceAll(err.Error(), "\n", "\nquire: "))
		return command.ExitFailure
	}
	if keepID {
		c.KeepStoredID()
	}
	pending := filepath.Join(root, pendingFile)
	files := readMountedFiles(container.Variables(environ))
	if len(c.Topics) > 0 || files != (mountedFiles{}) { // before Save, after which the node may be found healthy
		if err := os.WriteFile(pending, []byte("the node is starting"), 0o644); err != nil {
			c.Warnings = append(c.Warnings, fmt.Sprintf("the health check does not wait for %s: %v", pendingVariables, err))
		}
	}
	if err := c.SaveClientFiles(); err != nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("the node starts without writing properties for clients: %v", err))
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
	if len(report.Errors) == 0 {
		layers := config.Layers{Static: config.Complete(report.Resolved)}
		isNew := serverconfig.IsNew(layers)
		if err := checkNewNode(c, report.Resolved); err != nil && isNew {
			report.Errors = append(report.Errors, err)
		}
		if files.err != nil && isNew && layers.HasRole("broker") { // a broker with data serves all the same
			report.Errors = append(report.Errors, files.err)
		}
		switch {
		case c.GivenID != "":
			options.ClusterID = c.ClusterID
		case !isNew, !layers.Clustered(), joinsAsController(c, report.Resolved): // the node finds an id, as it does outside a container
		case layers.HasRole("controller"):
			options.ClusterID = c.ClusterID
		default: // the broker's controller may have drawn its id
			options.AskForClusterID = true
		}
	}
	for _, err := range report.Errors {
		fmt.Fprintln(env.Stderr, "quire:", c.Explain(err))
	}
	if len(report.Errors) > 0 {
		return command.ExitFailure
	}
	env = withImpatientOutput(env)
	log := slog.New(slog.NewTextHandler(env.Stderr, &slog.HandlerOptions{Level: level}))
	misspelt := config.MisspeltDurability(report.Properties) // the node needs these for its findings
	for _, key := range c.Ignored {
		if !slices.ContainsFunc(misspelt, func(m config.Misspelling) bool { return m.Key == key }) {
			delete(report.Properties, key) // or the node would warn again
		}
	}
	awaitListenerHosts(root, report.Resolved, log)
	return launch{report: report, log: log, container: c, options: options, files: files, pending: pending}.run(env)
}

// containerReady announces a node that serves. If the node did not get the default admin port, the health check must not
// ask there: containers that share a network would judge each other.
func (l launch) containerReady(stdout io.Writer, adminAddr string, id int32) {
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
	fmt.Fprintf(stdout, readyLines, id)
}

// advertisedAddresses lists the addresses that advertised.listeners gives clients, or returns "".
func advertisedAddresses(properties map[string]string) string {
	if properties["advertised.listeners"] == "" {
		return ""
	}
	l := config.Layers{Static: config.Complete(properties)}
	listeners, _ := config.Listeners(l.Static, "advertised.listeners") // the node has started with it
	listeners = slices.DeleteFunc(listeners, func(a config.ListenerAddress) bool {
		return a.Name == l.ControllerListener() || a.Host == "" || a.Port == 0
	})
	var all []string
	for _, a := range listeners {
		address := net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port)))
		if len(listeners) > 1 {
			address += " (" + a.Name + ")"
		}
		all = append(all, address)
	}
	return strings.Join(all, " or ")
}

// warnOfOtherPasswords names the users whose SCRAM password in the cluster is not that of the container's variables.
func (l launch) warnOfOtherPasswords(n *node.Node) {
	warned := map[string]bool{}
	for _, u := range l.container.Users {
		for _, h := range []*auth.ScramHash{auth.ScramSHA256, auth.ScramSHA512} {
			stored := n.Image().ScramCredential(u.Name, h.Number)
			if h.Name != u.Mechanism || stored == nil || warned[u.Name] {
				continue
			}
			salted, err := pbkdf2.Key(h.New, u.Password, stored.Salt, int(stored.Iterations), h.Size)
			if err != nil {
				l.log.Warn("cannot compare a user's password with the stored one", "user", u.Name, "error", err)
			} else if key, _ := h.Keys(salted); !bytes.Equal(key, stored.StoredKey) {
				warned[u.Name] = true
				l.log.Warn("SCRAM accepts the user's stored password, and not the one in the container's variables, which only a new cluster stores; "+
					"to change it, run quire user password USER --bootstrap-server HOST:PORT --command-config FILE, with a login that works in FILE", "user", u.Name)
			}
		}
	}
}

// joinsAsController reports whether a controller takes its cluster id from the others.
func joinsAsController(c *container.Config, properties map[string]string) bool {
	l := config.Layers{Static: config.Complete(properties)}
	return l.HasRole("controller") && l.Joins() && c.GivenID == "" && len(c.Voters) == 0
}

// checkNewNode refuses to format a volume for a node that could not do what the container asks.
func checkNewNode(c *container.Config, properties map[string]string) error {
	l := config.Layers{Static: config.Complete(properties)}
	switch single := properties["process.roles"] == "" && !l.Clustered(); {
	case c.MustBeFormatted:
		return errors.New("KAFKA_SKIP_KRAFT_STORAGE_INIT is set, but the volume is not formatted: format it with kafka-storage.sh, or remove the variable")
	case l.HasRole("controller") && len(l.Voters())+len(c.Voters) == 0 && !single && !joinsAsController(c, properties): // it would become a cluster of its own
		return errors.New("a new controller needs KAFKA_CONTROLLER_QUORUM_VOTERS, such as 1@localhost:9093; " +
			"to join a running cluster, set KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS and no CLUSTER_ID; for a new dynamic quorum, set KAFKA_INITIAL_CONTROLLERS")
	}
	for _, t := range c.Topics {
		if t.Replicas > 1 && !namesQuorum(c, l) {
			return fmt.Errorf("%s: topic %q cannot have %d replicas on a single node", container.TopicsVariable, t.Name, t.Replicas)
		}
	}
	return nil
}

// formatOptions returns what the node needs to format a new volume.
func formatOptions(c *container.Config) (o node.Options, _ error) {
	for _, v := range c.Voters {
		directory, err := kmeta.ParseUUID(v.Directory)
		if err != nil {
			return o, fmt.Errorf("KAFKA_INITIAL_CONTROLLERS: the directory id of controller %d: %w", v.ID, err)
		}
		listener := config.Layers{Static: config.Complete(c.Effective())}.ControllerListener()
		o.Voters = append(o.Voters, kmeta.QuorumVoter{VoterID: v.ID, VoterDirectoryID: directory,
			KRaftVersionFeature: kmeta.KRaftVersionRange{MaxSupportedVersion: 1}, Endpoints: []kmeta.VoterEndpoint{{Name: listener, Host: v.Host, Port: v.Port}}})
	}
	for _, u := range c.Users {
		for _, h := range []*auth.ScramHash{auth.ScramSHA256, auth.ScramSHA512} {
			if h.Name != u.Mechanism {
				continue
			}
			r := &kmeta.UserScramCredentialRecord{Name: u.Name, Mechanism: h.Number, Salt: []byte(rand.Text()), Iterations: client.ScramIterationsMin}
			salted, err := pbkdf2.Key(h.New, u.Password, r.Salt, int(r.Iterations), h.Size)
			if err != nil {
				return o, err
			}
			r.StoredKey, r.ServerKey = h.Keys(salted)
			o.Bootstrap = append(o.Bootstrap, r)
		}
	}
	return o, nil
}
