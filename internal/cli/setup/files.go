package setup

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/certgen"
)

const (
	day           = 24 * time.Hour
	authorityDays = 3650
	serverDays    = 820 // Apple's systems refuse more than 825
)

const flushProperty = `# Fsync each record before it is acknowledged. With 9223372036854775807, a power cut can lose records.
log.flush.interval.messages=1
`

const serverProperties = `process.roles=broker,controller
node.id=1
log.dirs={dir}/data
listeners=SASL_SSL://{bind},CONTROLLER://{controller}
advertised.listeners=SASL_SSL://{address}
listener.security.protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:SSL
controller.listener.names=CONTROLLER
controller.quorum.voters=1@{controller}
inter.broker.listener.name=SASL_SSL

` + flushProperty + `
# Changed files are reloaded without a restart.
ssl.keystore.type=PEM
ssl.keystore.location={dir}/server.pem
ssl.truststore.type=PEM
ssl.truststore.location={dir}/ca.pem
listener.name.controller.ssl.client.auth=required

# Add users with quire user create, and give them rights with quire acl add.
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={jaas}
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:{user};User:CN=quire-node

admin.listener={admin}
admin.ssl.enable=true
admin.users={user}:{password}
`

const clientProperties = `# For Java clients, and for --command-config.
bootstrap.servers={address}
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location={dir}/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config={jaas}

# For Quire's commands with --admin-url.
admin.username={user}
admin.password={password}
`

const librdkafkaProperties = `# For clients built on librdkafka, such as kcat -F.
bootstrap.servers={address}
security.protocol=SASL_SSL
ssl.ca.location={unescaped-dir}/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.username={user}
sasl.password={password}
`

func address(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

const authorityPrefix = "Quire CA "

func newAuthority() (*certgen.Identity, error) {
	return certgen.NewAuthority(authorityPrefix+rand.Text()[:8], authorityDays*day)
}

// issue returns the content of a node's server.pem.
func issue(ca *certgen.Identity, hosts ...string) (string, error) {
	names := append([]string{"localhost", "127.0.0.1", "::1"}, hosts...)
	slices.Sort(names)
	server, err := ca.Issue("quire-node", serverDays*day, slices.Compact(names)...)
	if err != nil {
		return "", err
	}
	return server.KeyPEM + server.CertPEM, nil
}

// bindHost returns the host that a node binds to, if clients reach it at host.
func bindHost(host string) string {
	if config.IsLoopback(host) {
		return host
	}
	return "" // every interface
}

// fill replaces the words of a template that do not depend on a node, and the given pairs.
func (p plan) fill(template, servers, password string, pairs ...string) string {
	return strings.NewReplacer(append(pairs,
		"{dir}", escape(p.dir), "{unescaped-dir}", p.dir, "{user}", p.user, "{password}", password, "{address}", servers,
		"{jaas}", fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", p.user, password),
	)...).Replace(template)
}

// sharedFiles returns the files of the authority and the clients by name.
func (p plan) sharedFiles(ca *certgen.Identity, servers, password string) map[string]string {
	return map[string]string{
		"ca.pem": ca.CertPEM, "ca-key.pem": ca.KeyPEM,
		"client.properties": p.fill(clientProperties, servers, password), "librdkafka.properties": p.fill(librdkafkaProperties, servers, password),
	}
}

// single returns what the schema registry's lines need of a single node.
func (p plan) single() member { return member{host: p.hosts[0], registryPort: p.registryPort} }

// writeNode writes a single node.
func (p plan) writeNode() error {
	if err := p.claim(); err != nil {
		return err
	}
	password, server := rand.Text(), address(p.hosts[0], p.port)
	ca, err := newAuthority()
	if err != nil {
		return err
	}
	user, err := p.credential(password)
	if err != nil {
		return err
	}
	files := p.sharedFiles(ca, server, password)
	if files["server.pem"], err = issue(ca, p.hosts...); err != nil {
		return err
	}
	files["server.properties"] = p.fill(serverProperties, server, password,
		"{bind}", address(bindHost(p.hosts[0]), p.port), "{controller}", address("127.0.0.1", p.port+1), "{admin}", address("127.0.0.1", p.adminPort))
	files["server.properties"] += p.registryProperties(p.single())
	files["client.properties"] += p.serializerProperties(password, p.single())
	return p.create([]string{"data"}, files, func() error { return node.Format(vfs.OS(), p.path("data"), kmeta.RandomUUID().String(), 1, user) })
}

// escape makes text a value of a properties file, which Java reads as Latin-1.
func escape(text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit > '~' || unit == '\\' {
			b = fmt.Appendf(b, `\u%04x`, unit)
		} else {
			b = append(b, byte(unit))
		}
	}
	return string(b)
}

// credential is the super user's SCRAM credential, for the first records of the metadata log.
func (p plan) credential(password string) (kmeta.Record, error) {
	h := auth.ScramSHA512
	user := &kmeta.UserScramCredentialRecord{Name: p.user, Mechanism: h.Number, Salt: []byte(rand.Text()), Iterations: auth.IterationsMin}
	salted, err := pbkdf2.Key(h.New, password, user.Salt, auth.IterationsMin, h.Size)
	if err != nil {
		return nil, err
	}
	user.StoredKey, user.ServerKey = h.Keys(salted)
	return user, nil
}
