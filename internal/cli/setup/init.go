package setup

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
)

const about = `Writes the files of a cluster or a node into a new or empty directory, ready for quire serve.
--secure turns on TLS, SCRAM logins and ACLs. It adds a certificate authority, a server certificate, a super user, and
properties for Java and librdkafka clients. A single node needs files only with --secure.
--nodes and --hosts write a cluster, with a directory for each node. A node takes three ports from --port on, and further
nodes on its host take the following ones. --add-node writes one more node into the directory of such a cluster.
--schema-registry serves a schema registry on every node, with TLS and the same logins under --secure. An added node follows the first.`

const example = `  quire init ./cluster --nodes 3
  quire init ./cluster --nodes 3 --schema-registry
  quire init --secure ./secure
  quire init --secure /srv/quire --host kafka.example.com
  quire init --secure /srv/quire --hosts kafka1,kafka2,kafka3
  quire init --secure /srv/quire --add-node kafka4`

const defaultAdminPort, defaultConsolePort = 9644, 8085

// Init is `quire init`.
func Init(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "init DIR [--secure] [--host NAME | --nodes N | --hosts NAME,... | --add-node NAME] [--port N] [--user NAME]",
		Short:             "write the files of a cluster, or of a secured node",
		Long:              about,
		Example:           example,
		Args:              command.ArgsOr(command.NotEmpty(1), "expected one directory"),
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	var p plan
	c.Flags().BoolVar(&p.secure, "secure", false, "use TLS, logins and ACLs")
	c.Flags().StringSliceVar(&p.hosts, "host", []string{"localhost"},
		"`NAME` or address by which clients reach the node; repeat it to add names to the certificate")
	nodes := c.Flags().Int("nodes", 0, "write a cluster of `N` nodes on localhost")
	hosts := c.Flags().StringSlice("hosts", nil, "write a cluster with one node for each of these `NAMES`")
	added := c.Flags().String("add-node", "", "add a node on the host `NAME` to the cluster in DIR")
	c.Flags().IntVar(&p.port, "port", 9092, "port for clients; the controller takes the next one")
	c.Flags().IntVar(&p.adminPort, "admin-port", defaultAdminPort, "port of admin.listener on 127.0.0.1")
	c.Flags().IntVar(&p.consolePort, "console-port", defaultConsolePort, "port of a cluster node's console.listener on 127.0.0.1")
	registry := c.Flags().Bool("schema-registry", false, "serve a schema registry with Confluent's API")
	registryPort := c.Flags().Int("schema-registry-port", defaultRegistryPort,
		"port of schema.registry.listener; each further node on a host adds 100")
	c.Flags().StringVar(&p.user, "user", "admin", "`NAME` of the super user")
	c.RunE = func(_ *cobra.Command, words []string) error {
		given := c.Flags().Changed
		modes := slices.DeleteFunc([]string{"host", "nodes", "hosts", "add-node"}, func(flag string) bool { return !given(flag) })
		cluster := given("nodes") || given("hosts")
		switch size := *nodes + len(*hosts); {
		case !p.secure && !cluster && !given("add-node"):
			return command.Usagef("expected --nodes, --hosts or --secure; a single node without security needs no files: run quire serve")
		case !p.secure && given("user"):
			return command.Usagef("--user needs --secure")
		case len(modes) > 1:
			return command.Usagef("--%s and --%s exclude each other", modes[0], modes[1])
		case cluster && (size < nodesMin || size > nodesMax):
			return command.Usagef("--%s: expected %d to %d nodes, since fewer survive no failure; "+
				"for a single node use --host, and for more --add-node", modes[0], nodesMin, nodesMax)
		case given("add-node") && given("user"):
			return command.Usagef("--user does not apply to --add-node: the cluster has its super user")
		case given("console-port") && !cluster && !given("add-node"):
			return command.Usagef("--console-port applies only to the nodes of a cluster")
		case given("schema-registry-port") && !*registry && !given("add-node"):
			return command.Usagef("--schema-registry-port needs --schema-registry")
		case *registryPort < 1 || *registryPort > math.MaxUint16:
			return command.Usagef("--schema-registry-port %d: expected 1 to %d", *registryPort, math.MaxUint16)
		case given("nodes"):
			p.hosts = slices.Repeat(p.hosts, *nodes)
		case given("hosts"):
			p.hosts = *hosts
		case given("add-node"):
			p.hosts = []string{*added}
		}
		if *registry || given("schema-registry-port") {
			p.registryPort = *registryPort
		}
		var err error
		if p.dir, err = filepath.Abs(words[0]); err != nil {
			return err
		}
		if err := p.check(cmp.Or(append(modes, "host")...)); err != nil {
			return command.Usagef("%v", err)
		}
		switch {
		case cluster:
			return p.initCluster(c)
		case given("add-node"):
			return p.initMember(c)
		}
		if err := p.writeNode(); err != nil {
			return err
		}
		fmt.Fprintf(env.Stdout, `Wrote a secured node to %s. Start it, and connect as %s:

  quire serve %s
  quire profile save secure --command-config %s --use
  quire cluster status

The password is in client.properties. It also opens https://localhost:%d.
Give clients ca.pem. Move ca-key.pem to a safe place: you need it to renew server.pem within %d days.
`, p.dir, p.user, textfile.ShellQuote(p.path("server.properties")),
			textfile.ShellQuote(p.path("client.properties")), p.adminPort, serverDays)
		p.nameRegistry(env.Stdout, p.single())
		return nil
	}
	return c
}

func (p plan) initCluster(c *cobra.Command) error {
	all, err := p.members()
	if err != nil {
		return command.Usagef("%v", err)
	}
	if err := p.writeCluster(all); err != nil {
		return err
	}
	kind := "cluster"
	if p.secure {
		kind = "secured cluster"
	}
	fmt.Fprintf(c.OutOrStdout(), "Wrote a %s of %d nodes to %s. Start them in any order:\n\n", kind, len(all), p.dir)
	for _, m := range all {
		fmt.Fprintln(c.OutOrStdout(), p.startLine(m))
	}
	if !p.secure {
		p.sayHowToConnect(c, all)
		return nil
	}
	fmt.Fprintf(c.OutOrStdout(), `
Connect as %s:

  quire profile save secure --command-config %s --use
  quire cluster status

The password is in client.properties. It also opens the web console, at https://localhost:%d on the first node.
Give clients ca.pem. Keep ca-key.pem off the nodes: you need it to add a node, and to renew each server.pem within %d days.
`, p.user, textfile.ShellQuote(p.path("client.properties")), all[0].consolePort, serverDays)
	p.nameRegistry(c.OutOrStdout(), all...)
	return nil
}

// sayHowToConnect ends the output for a cluster without security.
func (p plan) sayHowToConnect(c *cobra.Command, all []member) {
	fmt.Fprintf(c.OutOrStdout(), `
Then check it:

  quire cluster status --wait --brokers %d --command-config %s

Clients connect to %s. On the first node, the web console is at http://localhost:%d, and metrics are at http://localhost:%d/metrics.
`, len(all), textfile.ShellQuote(p.path("client.properties")), clientAddresses(all), all[0].consolePort, all[0].adminPort)
	p.nameRegistry(c.OutOrStdout(), all...)
	if !config.IsLoopback(all[0].host) {
		fmt.Fprintln(c.ErrOrStderr(), "Warning: without --secure, anyone who reaches these hosts can read and change everything.")
	}
}

func (p plan) initMember(c *cobra.Command) error {
	m, err := p.addNode(c.Flags().Changed)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.OutOrStdout(), `Wrote node %d. It joins the cluster when it starts. The second command makes it a voter:

%s
  quire cluster add-voter %[1]d --command-config %[3]s
`, m.id, p.startLine(m), textfile.ShellQuote(p.path("client.properties")))
	if m.needsCertificate {
		fmt.Fprintf(c.OutOrStdout(), `
The cluster uses your own CA. Before you start the node, put its key and its certificate chain for %s into
%s. The certificate's subject must be in super.users on every node.
`, m.host, p.path(m.name()+"/server.pem"))
	}
	p.nameRegistry(c.OutOrStdout(), m)
	return nil
}

func (p plan) startLine(m member) string {
	line := "  quire serve " + textfile.ShellQuote(p.path(m.name()+"/server.properties"))
	if !config.IsLoopback(m.host) {
		line += fmt.Sprintf("   # on %s, after copying %s to the same path there", m.host, m.name())
	}
	return line
}

// A plan holds the directory and the flags of one run.
type plan struct {
	dir, user                    string
	hosts                        []string
	port, adminPort, consolePort int
	registryPort                 int // 0 without a schema registry
	secure                       bool
}

func (p plan) path(name string) string { return filepath.Join(p.dir, name) }

func checkUser(name string) error {
	if !regexp.MustCompile(`^[\w.@-]{1,255}$`).MatchString(name) || name == "ANONYMOUS" {
		return fmt.Errorf("--user %q: expected letters, digits and ._@-, and not ANONYMOUS", name)
	}
	return nil
}

// check refuses bad flags. hostFlag is the one that gave the hosts.
func (p plan) check(hostFlag string) error {
	switch {
	case p.port < 1 || p.port >= math.MaxUint16:
		return fmt.Errorf("--port %d: expected 1 to %d", p.port, math.MaxUint16-1)
	case p.adminPort < 1 || p.adminPort > math.MaxUint16 || p.adminPort == p.port || p.adminPort == p.port+1:
		return fmt.Errorf("--admin-port %d: expected 1 to %d, other than %d and %d", p.adminPort, math.MaxUint16, p.port, p.port+1)
	case slices.Contains([]int{p.port, p.port + 1, p.adminPort}, p.registryPort):
		return fmt.Errorf("port %d would be used twice: change --schema-registry-port", p.registryPort)
	case strings.Contains(p.dir, ",") || strings.ContainsFunc(p.dir, unicode.IsControl) || !utf8.ValidString(p.dir):
		return fmt.Errorf("%q: log.dirs cannot hold a comma, a control character or invalid UTF-8", p.dir)
	case len(p.hosts) == 0:
		return errors.New("--host is empty")
	}
	for _, host := range p.hosts {
		if ip := net.ParseIP(host); ip.IsUnspecified() || ip == nil && !regexp.MustCompile(`^\w[\w-]*(\.[\w-]+)*$`).MatchString(host) {
			return fmt.Errorf("--%s %q: expected a host name or an address that clients can connect to, without a port", hostFlag, host)
		}
	}
	return checkUser(p.user)
}

// claim creates the directory, or checks that it is empty.
func (p plan) claim() error {
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return err
	}
	if entries, err := os.ReadDir(p.dir); err != nil {
		return err
	} else if len(entries) > 0 {
		return fmt.Errorf("%s is not empty; nothing was changed", p.dir)
	}
	return nil
}

// create makes new directories and files, and then calls format.
func (p plan) create(dirs []string, files map[string]string, format func() error) (err error) {
	var written []string
	defer func() { // keeps I1
		if err != nil {
			for _, name := range written {
				err = errors.Join(err, os.RemoveAll(p.path(name)))
			}
		}
	}()
	for _, name := range dirs {
		if err := os.Mkdir(p.path(name), 0o700); err != nil { // if two runs race, one fails here
			return err
		}
		written = append(written, name)
	}
	for name, text := range files {
		f, err := os.OpenFile(p.path(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		written = append(written, name)
		_, err = f.WriteString(text)
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	for _, name := range append(dirs, ".") {
		if err := vfs.OS().SyncDir(p.path(name)); err != nil {
			return err
		}
	}
	return format()
}
