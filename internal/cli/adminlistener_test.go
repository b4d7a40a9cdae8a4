package cli_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

const plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required"

// kafkaLogins are the settings of a Kafka broker with the super user root, and the user bob.
func kafkaLogins(protocol string) string {
	return fmt.Sprintf(`listeners=%s://127.0.0.1:0
security.inter.broker.protocol=%[1]s
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
listener.name.%s.plain.sasl.jaas.config=%s username=root password="root-secret" user_root="root-secret" user_bob="bob-secret";
authorizer.class.name=%s
super.users=User:root
connection.failed.authentication.delay.ms=0
`, protocol, strings.ToLower(protocol), plainModule, config.StandardAuthorizer)
}

const rootClient = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
	"sasl.jaas.config=" + plainModule + ` username=root password="root-secret";` + "\n"

// answers checks the status of each URL, in which %s stands for the node's admin listener.
func (s *secured) answers(n *node.Node, cases map[string]int) {
	s.Helper()
	_, port, err := net.SplitHostPort(n.AdminAddr())
	must.Succeed(s, err)
	for url, want := range cases {
		if got, body := s.get(fmt.Sprintf(url, "127.0.0.1:"+port), ""); got != want {
			s.Errorf("%s: %d %.200s, want %d", url, got, body, want)
		}
	}
}

func TestAdminListenerHasTheLoginsAndACLsOfKafka(t *testing.T) {
	s := newSecured(t)
	n := s.start(kafkaLogins("SASL_PLAINTEXT"))
	at := " --bootstrap-server " + n.Addr()
	s.expect(0, "", rootClient, "topic create mine theirs"+at)
	s.expect(0, "", rootClient, "kafka-acls --add --allow-principal User:bob --operation All --topic mine"+at)
	cases := map[string]int{
		"http://%s/livez": 200, "http://%s/readyz": 200, "http://%s/unknown": 401, "http://root:bad-secret@%s/health": 401,
		"http://root:root-secret@%s/health": 200, "http://root:root-secret@%s/metrics": 200,
		"http://bob:bob-secret@%s/metrics": 403, "http://bob:bob-secret@%s/debug/node": 403,
		"http://bob:bob-secret@%s/explain/leader?topic=mine": 200, "http://bob:bob-secret@%s/explain/leader?topic=theirs": 403,
	}
	for _, route := range routeacl.Names(private.AdminKey) {
		if route != "/livez" && route != "/readyz" {
			cases["http://%s"+route] = 401
		}
	}
	s.answers(n, cases)
	s.expect(0, "mine-0", rootClient, "explain leader mine-0 --admin-url "+n.AdminAddr())
	s.expect(1, "a login is required", "", "explain leader mine-0 --admin-url "+n.AdminAddr())
	s.logs("event=login-failed host=127.0.0.1 listener=ADMIN_HTTP")
}

func TestAdminListenerOfASecuredNode(t *testing.T) {
	const everywhere = "admin.listener=:0\n"
	for name, c := range map[string]struct {
		settings string
		cases    map[string]int
	}{
		"public metrics": {kafkaLogins("SASL_PLAINTEXT") + everywhere + "admin.metrics.public=true",
			map[string]int{"http://%s/metrics": 200, "http://%s/debug/metrics": 401, "http://%s/health": 401}},
		"its own users": {kafkaLogins("SASL_PLAINTEXT") + "admin.users=ops:ops-secret",
			map[string]int{"http://%s/metrics": 401, "http://ops:ops-secret@%s/metrics": 200, "http://root:root-secret@%s/metrics": 401}},
		"a scraper": {kafkaLogins("SASL_PLAINTEXT") + "admin.metrics.users=prometheus:own-secret", map[string]int{
			"http://prometheus:own-secret@%s/metrics": 200, "http://prometheus:bad-secret@%s/metrics": 401,
			"http://prometheus:own-secret@%s/health": 401, "http://root:root-secret@%s/health": 200,
		}},
		"less encryption than Kafka": {kafkaLogins("SASL_SSL") + everywhere,
			map[string]int{"http://%s/readyz": 200, "http://%s/metrics": 403, "http://root:root-secret@%s/metrics": 403}},
		"behind a TLS proxy": {kafkaLogins("SASL_SSL") + everywhere + "admin.ssl.enable=false",
			map[string]int{"http://%s/metrics": 401, "http://root:root-secret@%s/metrics": 200}},
		"certificates": {"listeners=SSL://127.0.0.1:0\nssl.client.auth=required",
			map[string]int{"http://%s/readyz": 200, "http://%s/metrics": 401, "http://%s/health": 401}},
		"TLS without a login": {"listeners=SSL://127.0.0.1:0", map[string]int{"http://%s/metrics": 200, "http://%s/health": 200}},
		"ACLs without a login": {"listeners=PLAINTEXT://127.0.0.1:0\nauthorizer.class.name=" + config.StandardAuthorizer,
			map[string]int{"http://%s/readyz": 200, "http://%s/metrics": 403, "http://%s/clients": 403}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSecured(t)
			s.answers(s.start(s.as("node", time.Hour)+c.settings), c.cases)
		})
	}
}

func TestAdminListenerOfASecuredController(t *testing.T) {
	s := newSecured(t)
	properties := s.as("node", time.Hour) + "log.dirs=" + s.dir + `/data
process.roles=controller
node.id=1
listeners=CONTROLLER://127.0.0.1:0
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:0
listener.security.protocol.map=CONTROLLER:SSL
ssl.client.auth=required
`
	var out clitest.LockedBuffer
	file := s.file("node.properties", properties)
	format := []string{"quire", "kafka-storage", "format", "--cluster-id", "cXVpcmUtZXhhbXBsZS0wMQ", "--config", file}
	if cli.Main(format, nil, &out, &out) != 0 {
		t.Fatal(out.String())
	}
	s.answers(s.start(properties), map[string]int{"http://%s/livez": 200, "http://%s/metrics": 401, "http://%s/debug/node": 401})
}

func TestAdminListenerTakesTheCertificatesOfKafka(t *testing.T) {
	s := newSecured(t)
	n := s.start(s.as("node", time.Hour) + "listeners=SSL://127.0.0.1:0\nssl.client.auth=required\nadmin.ssl.enable=true\n" +
		"super.users=User:CN=root\nauthorizer.class.name=" + config.StandardAuthorizer)
	s.answers(n, map[string]int{"https://%s/health": 401})
	roots := x509.NewCertPool()
	roots.AddCert(s.ca.Cert)
	for user, want := range map[string]int{"root": 200, "bob": 403} {
		file := s.keystore(user+".pem", user, time.Hour)
		own := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{must.Get(tls.LoadX509KeyPair(file, file))}}
		web := http.Client{Transport: &http.Transport{TLSClientConfig: own, DisableKeepAlives: true}}
		resp := must.Get(web.Get("https://" + n.AdminAddr() + "/health"))
		must.Succeed(t, resp.Body.Close())
		if resp.StatusCode != want {
			t.Errorf("%s gets %d, want %d", user, resp.StatusCode, want)
		}
	}
}

func TestACertificateOfTheAdminListenerOpensNoDebugRoute(t *testing.T) {
	s := newSecured(t)
	n := s.start(s.as("node", time.Hour) + "listeners=SSL://127.0.0.1:0\nadmin.listener=:0\nadmin.ssl.enable=true\n" +
		"listener.name.admin_http.ssl.client.auth=required")
	roots, file := x509.NewCertPool(), s.keystore("bob.pem", "bob", time.Hour)
	roots.AddCert(s.ca.Cert)
	own := &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{must.Get(tls.LoadX509KeyPair(file, file))}}
	web := http.Client{Transport: &http.Transport{TLSClientConfig: own, DisableKeepAlives: true}}
	port := n.AdminAddr()[strings.LastIndex(n.AdminAddr(), ":"):]
	for route, want := range map[string]int{"/health": 200, "/debug/node": 403} {
		resp := must.Get(web.Get("https://127.0.0.1" + port + route))
		must.Succeed(t, resp.Body.Close())
		if resp.StatusCode != want {
			t.Errorf("%s gives %d, want %d", route, resp.StatusCode, want)
		}
	}
}

func TestAMirrorIntoASecuredClusterMustChooseWhoReadsItsMetrics(t *testing.T) {
	s := newSecured(t)
	const run = "mirror run --from 127.0.0.1:1 --bootstrap-server 127.0.0.1:1 --metrics-listener 127.0.0.1:0"
	s.expect(2, "--metrics-password-file FILE, or --metrics-public", rootClient, run)
	s.expect(2, "--metrics-password-file FILE, or --metrics-public", s.as("mirror", time.Hour), run)
	s.expect(1, "is empty", rootClient, run+" --metrics-password-file "+s.file("empty", "\n"))
	s.expect(1, "--metrics-password-file", rootClient, run+" --metrics-password-file "+filepath.Join(s.dir, "missing"))
}
