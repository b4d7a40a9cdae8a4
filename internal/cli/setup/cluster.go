package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/security/keystore"
	"github.com/quire-log/quire/internal/storage/logdir"
)

const (
	nodesMin, nodesMax = 3, 9
	portsPerNode       = 3 // for clients, controllers and brokers
	nodePrefix         = "node-"
)

const plainMemberProperties = `process.roles=broker,controller
node.id={id}
log.dirs={dir}/data
default.replication.factor=3
min.insync.replicas=2
{flush}
listeners=PLAINTEXT://{bind-clients},CONTROLLER://{bind-controller}
advertised.listeners=PLAINTEXT://{clients},CONTROLLER://{controller}
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers={controllers}

admin.listener={admin}
console.listener={console}
`

const secureMemberProperties = `process.roles=broker,controller
node.id={id}
log.dirs={dir}/data
default.replication.factor=3
min.insync.replicas=2
{flush}
listeners=CLIENTS://{bind-clients},CONTROLLER://{bind-controller},BROKERS://{bind-brokers}
advertised.listeners=CLIENTS://{clients},CONTROLLER://{controller},BROKERS://{brokers}
listener.security.protocol.map=CLIENTS:SASL_SSL,CONTROLLER:SSL,BROKERS:SSL
inter.broker.listener.name=BROKERS
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers={controllers}

# Nodes log in with their certificates. Changed files are reloaded without a restart.
ssl.keystore.type=PEM
ssl.keystore.location={dir}/server.pem
ssl.truststore.type=PEM
ssl.truststore.location={dir}/ca.pem
listener.name.controller.ssl.client.auth=required
listener.name.brokers.ssl.client.auth=required

# Add users with quire user create, and give them rights with quire acl add.
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256
listener.name.clients.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.clients.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:{user};User:CN=quire-node

admin.listener={admin}
admin.ssl.enable=true
admin.users={user}:{password}
console.listener={console}
console.ssl.enable=true
`

// A member is one node of a cluster.
type member struct {
	id                           int32
	host                         string
	port, adminPort, consolePort int
	registryPort                 int               // 0 without a schema registry
	controller                   string            // its address; "" for a node that is only a broker
	secure                       bool              // of a node that was read from its file
	flush                        string            // its lines for log.flush.interval.messages, or ""
	needsCertificate             bool              // of an added node, in a cluster with certificates of its own
	settings                     map[string]string // of a node that was read from its file
}

func (m member) name() string { return nodePrefix + strconv.Itoa(int(m.id)) }

func (m member) ports() []int {
	ports := []int{m.port, m.port + 1, m.port + 2, m.adminPort, m.consolePort}
	if m.registryPort != 0 {
		ports = append(ports, m.registryPort)
	}
	return ports
}

func sameHost(a, b string) bool {
	return strings.EqualFold(a, b) || config.IsLoopback(a) && config.IsLoopback(b)
}

// place gives a new node the ports of base, or those after the last node on its host.
func place(others []member, base member, host string) member {
	m := base
	m.id, m.host = 1, host
	for _, o := range others {
		if m.id = max(m.id, o.id+1); sameHost(o.host, host) {
			m.port, m.adminPort, m.consolePort = o.port+portsPerNode, o.adminPort+1, o.consolePort+1
			if m.registryPort != 0 && o.registryPort != 0 {
				m.registryPort = o.registryPort + registryPortStep
			}
		}
	}
	m.controller = address(host, m.port+1)
	return m
}

// check refuses a node that could not run beside the others.
func (m member) check(others []member) error {
	var taken []int
	for _, o := range others {
		if config.IsLoopback(o.host) != config.IsLoopback(m.host) {
			return fmt.Errorf("nodes at %s and %s cannot reach each other: use a loopback address for all nodes, or for none", o.host, m.host)
		}
		if sameHost(o.host, m.host) {
			taken = append(taken, o.ports()...)
		}
	}
	for _, port := range m.ports() {
		if port < 1 || port > math.MaxUint16 || slices.Contains(taken, port) {
			return fmt.Errorf("node %d would get port %d, which is out of range or used twice on %s: "+
				"change --port, --admin-port, --console-port or --schema-registry-port", m.id, port, m.host)
		}
		taken = append(taken, port)
	}
	return nil
}

func (p plan) base() member {
	return member{port: p.port, adminPort: p.adminPort, consolePort: p.consolePort, registryPort: p.registryPort, flush: flushProperty}
}

// members places one node on each of the hosts.
func (p plan) members() (all []member, _ error) {
	for _, host := range p.hosts {
		m := place(all, p.base(), host)
		if err := m.check(all); err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

func clientAddresses(all []member) string {
	var servers []string
	for _, m := range all {
		servers = append(servers, address(m.host, m.port))
	}
	return strings.Join(servers, ",")
}

// memberFiles adds the directory of one node to files. If ca is nil, the node gets no certificate.
func (p plan) memberFiles(files map[string]string, ca *certgen.Identity, m member, all []member, password string) error {
	template := plainMemberProperties
	if p.secure {
		template = secureMemberProperties
	}
	if ca != nil {
		server, err := issue(ca, m.host)
		if err != nil {
			return err
		}
		files[m.name()+"/ca.pem"], files[m.name()+"/server.pem"] = ca.CertPEM, server
	}
	var controllers []string
	for _, o := range all {
		if o.controller != "" {
			controllers = append(controllers, o.controller)
		}
	}
	bind := bindHost(m.host)
	files[m.name()+"/server.properties"] = strings.NewReplacer(
		"{id}", fmt.Sprint(m.id), "{dir}", escape(p.path(m.name())), "{user}", p.user, "{password}", escape(password), "{controllers}", strings.Join(controllers, ","),
		"{bind-clients}", address(bind, m.port), "{bind-controller}", address(bind, m.port+1), "{bind-brokers}", address(bind, m.port+2),
		"{clients}", address(m.host, m.port), "{controller}", m.controller, "{brokers}", address(m.host, m.port+2),
		"{admin}", address("127.0.0.1", m.adminPort), "{console}", address("127.0.0.1", m.consolePort),
		"{flush}", m.flush,
	).Replace(template) + p.registryProperties(m)
	return nil
}

// writeCluster writes the first voters, formatted as by kafka-storage format --initial-controllers.
func (p plan) writeCluster(all []member) error {
	if err := p.claim(); err != nil {
		return err
	}
	files := map[string]string{"client.properties": "bootstrap.servers=" + clientAddresses(all) + "\n"}
	var ca *certgen.Identity
	var password string
	var users []kmeta.Record
	if p.secure {
		password = rand.Text()
		user, err := p.credential(password)
		if err != nil {
			return err
		}
		if ca, err = newAuthority(); err != nil {
			return err
		}
		files, users = p.sharedFiles(ca, clientAddresses(all), password), []kmeta.Record{user}
	}
	files["client.properties"] += p.serializerProperties(password, all...)
	var dirs []string
	var voters []kmeta.QuorumVoter
	for _, m := range all {
		dirs = append(dirs, m.name())
		voters = append(voters, kmeta.QuorumVoter{
			VoterID: m.id, VoterDirectoryID: kmeta.RandomUUID(), KRaftVersionFeature: kmeta.KRaftVersionRange{MaxSupportedVersion: 1},
			Endpoints: []kmeta.VoterEndpoint{{Name: "CONTROLLER", Host: m.host, Port: uint16(m.port + 1)}},
		})
	}
	for _, m := range all {
		if err := p.memberFiles(files, ca, m, all, password); err != nil {
			return err
		}
	}
	return p.create(dirs, files, func() error {
		clusterID := kmeta.RandomUUID().String()
		for i, m := range all {
			dir := p.path(m.name() + "/data")
			if err := node.WriteVoters(vfs.OS(), dir, voters); err != nil {
				return err
			}
			meta := logdir.Meta{ClusterID: clusterID, NodeID: m.id, DirectoryID: voters[i].VoterDirectoryID}
			if err := node.FormatAs(vfs.OS(), dir, meta, users...); err != nil {
				return err
			}
		}
		return nil
	})
}

// addNode writes the directory of one more node. It is not formatted: the node joins at its first start.
// given reports whether a flag is on the command line.
func (p plan) addNode(given func(flag string) bool) (member, error) {
	all, password, err := p.readCluster()
	if err != nil {
		return member{}, err
	}
	base := all[0]
	base.registryPort = cmp.Or(base.registryPort, p.registryPort)
	m := place(all, base, p.hosts[0])
	if given("port") {
		m.port, m.controller = p.port, address(m.host, p.port+1)
	}
	if given("admin-port") {
		m.adminPort = p.adminPort
	}
	if given("console-port") {
		m.consolePort = p.consolePort
	}
	if given("schema-registry-port") || (given("schema-registry") && p.registryPort == 0) {
		m.registryPort = p.registryPort
	}
	if err := m.check(all); err != nil {
		return m, err
	}
	var ca *certgen.Identity
	var trusted []byte
	if p.secure {
		if ca, trusted, err = p.loadAuthority(); err != nil {
			return m, err
		}
	}
	files := map[string]string{}
	if err := p.memberFiles(files, ca, m, append(all, m), password); err != nil {
		return m, err
	}
	if p.secure {
		files[m.name()+"/ca.pem"] = string(trusted) // it has two CAs while one replaces the other
		m.needsCertificate = ca == nil
	}
	properties := m.name() + "/server.properties"
	files[properties] = withSettings(files[properties], sharedSettings(all))
	return m, p.create([]string{m.name()}, files, func() error { return nil })
}

// loadAuthority returns the CA and the content of ca.pem. The CA is nil if the user's own has replaced that of quire init.
func (p plan) loadAuthority() (ca *certgen.Identity, trusted []byte, _ error) {
	trusted, certErr := os.ReadFile(p.path("ca.pem"))
	key, keyErr := os.ReadFile(p.path("ca-key.pem"))
	ca, err := certgen.LoadAuthority(trusted, key)
	if err == nil || isUsersAuthority(trusted) {
		return ca, trusted, nil
	}
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, nil, fmt.Errorf("%w: the new node's certificate needs ca.pem and ca-key.pem, so put them back", err)
	}
	return nil, nil, fmt.Errorf("ca.pem and ca-key.pem in %s: %w", p.dir, err)
}

func isUsersAuthority(trusted []byte) bool {
	certs, err := keystore.PEMCertificates(trusted)
	return err == nil && len(certs) > 0 && !strings.HasPrefix(certs[0].Subject.CommonName, authorityPrefix)
}

// readCluster returns the nodes in p.dir by id, and the super user's password. It sets p.user.
func (p *plan) readCluster() (all []member, password string, err error) {
	entries, err := os.ReadDir(p.dir)
	if err != nil {
		return nil, "", err
	}
	for _, e := range entries {
		number, isNode := strings.CutPrefix(e.Name(), nodePrefix)
		id, err := strconv.ParseUint(number, 10, 30)
		if !isNode || err != nil {
			continue
		}
		m, err := readMember(filepath.Join(p.dir, e.Name(), "server.properties"))
		if err != nil {
			return nil, "", err
		}
		m.id = int32(id)
		all = append(all, m)
	}
	if len(all) == 0 {
		return nil, "", fmt.Errorf("%s has no directory %s1 or the like: --add-node needs the directory that --nodes or --hosts wrote", p.dir, nodePrefix)
	}
	slices.SortFunc(all, func(a, b member) int { return int(a.id - b.id) })
	switch {
	case all[0].secure && !p.secure:
		return nil, "", fmt.Errorf("the cluster in %s is secured: add --secure", p.dir)
	case !all[0].secure && p.secure:
		return nil, "", fmt.Errorf("the cluster in %s is not secured: leave out --secure", p.dir)
	case !p.secure:
		return all, "", nil
	}
	client, err := serverconfig.Read(p.path("client.properties"))
	if err != nil {
		return nil, "", err
	}
	if p.user, password = client.Values["admin.username"], client.Values["admin.password"]; checkUser(p.user) != nil || password == "" {
		return nil, "", fmt.Errorf("%s needs the super user's admin.username and admin.password", client.Name)
	}
	return all, password, nil
}

func readMember(name string) (m member, err error) {
	file, err := serverconfig.Read(name)
	if err != nil {
		return m, err
	}
	listeners, err := config.Listeners(file.Values, "advertised.listeners")
	if err != nil {
		return m, fmt.Errorf("%s: %w", name, err)
	}
	for _, l := range listeners {
		switch l.Name {
		case "CLIENTS", "PLAINTEXT":
			m.host, m.port = l.Host, int(l.Port)
		case "CONTROLLER":
			m.controller = address(l.Host, int(l.Port))
			if m.host == "" {
				m.host, m.port = l.Host, int(l.Port)-1
			}
		}
	}
	if m.host == "" {
		return m, fmt.Errorf("%s: advertised.listeners names no host for CLIENTS or CONTROLLER", name)
	}
	if value, ok := file.Values["log.flush.interval.messages"]; ok { // a new node gets the same value
		m.flush = "log.flush.interval.messages=" + escape(value) + "\n"
	}
	m.settings = file.Values
	m.secure = strings.Contains(file.Values["listener.security.protocol.map"], "SSL")
	port := func(key string, otherwise int) int {
		text := file.Values[key]
		if n, err := strconv.Atoi(strings.TrimSpace(text[strings.LastIndexByte(text, ':')+1:])); err == nil {
			return n
		}
		return otherwise // the listener is off
	}
	m.adminPort, m.consolePort = port("admin.listener", defaultAdminPort), port("console.listener", defaultConsolePort)
	m.registryPort = port("schema.registry.listener", 0)
	return m, nil
}
