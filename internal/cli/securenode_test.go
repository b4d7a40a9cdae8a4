package cli_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/cli/setup"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
)

// A secured is a certificate authority with the files and the log of the nodes that trust it.
type secured struct {
	*testing.T
	ca  *certgen.Identity
	dir string
	log clitest.LockedBuffer
}

func newSecured(t *testing.T) *secured {
	t.Parallel()
	s := &secured{T: t, dir: t.TempDir()}
	var err error
	s.ca, err = certgen.NewAuthority("ca", 1000*time.Hour)
	must.Succeed(s, err)
	s.file("ca.pem", s.ca.CertPEM)
	t.Cleanup(func() {
		if t.Failed() || strings.Contains(s.log.String(), "-secret") {
			t.Errorf("the log, which must hold no secret:\n%s", s.log.String())
		}
	})
	return s
}

func (s *secured) file(name, text string) string {
	name = filepath.Join(s.dir, name)
	must.Succeed(s, errors.Join(os.WriteFile(name+".new", []byte(text), 0o600), os.Rename(name+".new", name)))
	return name
}

func (s *secured) keystore(file, name string, lifetime time.Duration) string {
	id, err := s.ca.Issue(name, lifetime, "127.0.0.1")
	must.Succeed(s, err)
	return s.file(file, id.KeyPEM+id.CertPEM)
}

func (s *secured) trust() string {
	return "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=" + s.dir + "/ca.pem\n"
}

// as returns the properties of a client with a new certificate.
func (s *secured) as(name string, lifetime time.Duration) string {
	return s.trust() + "ssl.keystore.type=PEM\nssl.keystore.location=" + s.keystore(name+".pem", name, lifetime) + "\n"
}

func (s *secured) properties(text string) map[string]string {
	p, err := config.ReadProperties(strings.NewReader(text))
	must.Succeed(s, err)
	return p
}

func (s *secured) start(properties string) *node.Node {
	n, err := inprocess.Node(s, &s.log, s.properties("admin.listener=127.0.0.1:0\nlog.dirs="+s.dir+"/data\n"+properties))
	must.Succeed(s, err)
	s.Cleanup(func() { must.Succeed(s, n.Close(context.Background())) })
	return n
}

// expect runs a command with client properties, and checks its exit code and a part of its output.
func (s *secured) expect(code int, want, properties, line string) string {
	s.Helper()
	got, text := s.run(properties, line)
	if got != code || !strings.Contains(text, want) {
		s.Errorf("%s: code %d, want %d and %q in:\n%.2000s", line, got, code, want, text)
	}
	return text
}

// largeLine spans several batches of TLS records.
var largeLine = strings.Repeat("0123456", 100_000) + "\n"

func (s *secured) run(properties, line string) (int, string) {
	var out clitest.LockedBuffer
	args := append(strings.Fields("quire "+line), "--command-config", s.file("client.properties", properties))
	return cli.Main(args, strings.NewReader(largeLine), &out, &out), out.String()
}

func (s *secured) await(what string, done func() bool) {
	s.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatal("timed out waiting for " + what)
		}
	}
}

func (s *secured) logs(text string) {
	s.Helper()
	s.await(text, func() bool { return strings.Contains(s.log.String(), text) })
}

func (s *secured) get(url, host string) (int, string) {
	roots := x509.NewCertPool()
	roots.AddCert(s.ca.Cert)
	req, err := http.NewRequest(http.MethodGet, url, nil)
	must.Succeed(s, err)
	req.Host = host
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}}).Do(req)
	must.Succeed(s, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must.Succeed(s, err)
	return resp.StatusCode, string(body)
}

const withACLs = "authorizer.class.name=" + config.StandardAuthorizer + "\nsuper.users=User:node\n"

func TestSecuredCluster(t *testing.T) {
	guardtest.Expect(t, guardtest.Kill...)
	s := newSecured(t)
	root, alice := s.as("Node", time.Hour), s.as("Alice", time.Hour)
	c := inprocess.Cluster(t, 3, &s.log, func(int) map[string]string {
		return s.properties(root + withACLs + "listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:SSL\n" +
			"ssl.client.auth=required\nssl.principal.mapping.rules=RULE:CN=(.*)/$1/L")
	})
	at := func(id int) string { return " --bootstrap-server " + c.Addr(id) }
	s.expect(0, "", root, "kafka-topics --create --topic t --replica-assignment 1:2:3"+at(1))
	s.expect(0, "", root, "kafka-acls --add --allow-principal User:alice --operation All --topic t --group *"+at(2))
	for _, id := range c.IDs() {
		s.await("the ACLs", func() bool { return c.Node(id).Image().ACLCount() == 2 })
		s.expect(1, "Authorization failed", alice, "kafka-topics --create --topic other"+at(id))
	}
	s.expect(0, "", alice, "kafka-console-producer --topic t --sync"+at(3))
	s.await("a full ISR", func() bool { return len(c.Node(2).Image().Topic("t").Partitions[0].ISR) == 3 })
	c.Kill(1)
	for _, id := range []int{2, 3} {
		s.await("a new leader", func() bool { return c.Node(id).Image().Topic("t").Partitions[0].Leader > 1 })
	}
	if _, text := s.run(alice, "kafka-console-consumer --topic t --partition 0 --offset 0 --max-messages 1 --timeout-ms 60000"+at(2)); !strings.Contains(text, largeLine) {
		t.Errorf("after the failover: %.500s", text)
	}
}

func TestSecuredListenerRefusals(t *testing.T) {
	s := newSecured(t)
	n := s.start(s.as("node", time.Hour) + "listeners=SSL://127.0.0.1:0\nssl.client.auth=required\nssl.principal.mapping.rules=RULE:CN=([a-z]*)/$1/")
	expired, unmapped := s.as("old", -time.Minute), s.as("007", time.Hour)
	var err error
	s.ca, err = certgen.NewAuthority("ca", time.Hour)
	must.Succeed(s, err)
	for _, c := range []struct{ properties, tool, log string }{
		{expired, "bad certificate", "certificate has expired"},
		{s.as("forged", time.Hour), "bad certificate", "unknown authority"},
		{s.trust(), "certificate required", "didn't provide a certificate"},
		{unmapped, "bad certificate", "no rule of ssl.principal.mapping.rules"},
		{"", "security.protocol", "plaintext to a TLS listener"},
	} {
		s.expect(1, c.tool, c.properties, "kafka-topics --list --bootstrap-server "+n.Addr())
		s.await(c.log, func() bool { // the log is rate-limited, so the attempt is repeated
			s.run(c.properties, "kafka-topics --list --bootstrap-server "+n.Addr())
			return strings.Contains(s.log.String(), c.log)
		})
		for _, tool := range []string{"kafka-console-producer", "kafka-console-consumer --timeout-ms 20000"} {
			if _, text := s.run(c.properties, tool+" --topic t --bootstrap-server "+n.Addr()); !strings.Contains(text, c.tool) {
				t.Errorf("%s does not say %q:\n%s", tool, c.tool, text)
			}
		}
	}
}

func TestSecuredListenerReloads(t *testing.T) {
	const day = 24 * time.Hour
	s := newSecured(t)
	properties := s.as("node", time.Hour) + "listeners=SSL://127.0.0.1:0"
	n := s.start(properties)
	alter := "kafka-configs --bootstrap-server " + n.Addr() + " --alter --broker 1 --add-config listener.name.ssl.ssl.keystore.location="
	serves := func(days int) {
		t.Helper()
		conn, err := tls.Dial("tcp", n.Addr(), &tls.Config{InsecureSkipVerify: true})
		must.Succeed(s, err)
		defer conn.Close()
		_, metrics := s.get("http://"+n.AdminAddr()+"/metrics", "")
		left := time.Until(conn.ConnectionState().PeerCertificates[0].NotAfter)
		if int(left/day) != days || !strings.Contains(metrics, fmt.Sprintf(`quire_tls_certificate_expiry_days{listener="SSL",store="keystore"} %d.`, days)) {
			t.Errorf("want %d days in the metric and the certificate, which has %v", days, left)
		}
	}
	s.expect(1, "no such file", s.trust(), alter+s.dir+"/none")
	s.expect(1, "DistinguishedName", s.trust(), alter+s.keystore("next", "other", day))
	serves(0)
	for _, days := range []int{5, 7} { // the second time, only the file changes
		s.expect(0, "", s.trust(), alter+s.keystore("next", "node", time.Duration(days+1)*day))
		serves(days)
	}
	must.Succeed(s, n.Close(t.Context()))
	n = s.start(properties)
	serves(7)
}

func TestSecuredAdminListener(t *testing.T) {
	s := newSecured(t)
	properties := s.as("node", time.Hour) + "listeners=PLAINTEXT://127.0.0.1:0\nssl.client.auth=required\nconnection.failed.authentication.delay.ms=0\n"
	const login = "admin.users=ops:ops-secret\nadmin.ssl.enable=true\n"
	for settings, cases := range map[string]map[string]int{
		"admin.allowed.hosts=proxy.test": {
			"http://%s/health": 200, "http://%s/health localhost:1": 200, "http://%s/health [::1]": 200, "http://%s/health Proxy.test": 200,
			"http://%s/health other.test": 403, "http://%s/metrics localhost.other.test": 403, "http://%s/readyz other.test": 200,
		},
		login: {
			"http://%s/livez": 200, "http://%s/metrics": 400, "https://%s/metrics": 401, "https://ops:ops-secret@%s/metrics": 200,
			"http://ops:ops-secret@%s/health": 400, "https://%s/health": 401, "https://%s/livez/../health": 401,
			"https://ops:bad-secret@%s/health": 401, "https://ops:ops-secret@%s/health": 200,
		},
		login + "admin.metrics.public=true": {"http://%s/metrics": 200, "https://%s/metrics": 200, "https://%s/debug/metrics": 401},
		"admin.ssl.enable=true":             {"http://%s/metrics": 200, "http://%s/health": 400, "https://%s/health": 200},
	} {
		n := s.start(properties + settings)
		for request, want := range cases {
			url, host, _ := strings.Cut(fmt.Sprintf(request, n.AdminAddr()), " ")
			if got, body := s.get(url, host); got != want {
				t.Errorf("%q, %s: %d %.100s, want %d", settings, request, got, body, want)
			}
		}
		if text := s.expect(0, "admin.", "", "kafka-configs --describe --all --broker 1 --bootstrap-server "+n.Addr()); strings.Contains(text, "-secret") {
			t.Error("DescribeConfigs shows a password")
		}
		must.Succeed(s, n.Close(t.Context()))
	}
}

func TestSecuredByInit(t *testing.T) {
	s := newSecured(t)
	dir := filepath.Join(s.dir, `é \ 日本`)
	for _, c := range []struct {
		args []string
		code int
	}{{[]string{"--user", "a;User:b"}, 2}, {[]string{"--host", "a:1"}, 2}, {[]string{"--port", "9643"}, 2}, {nil, 0}, {nil, 1}} {
		if code, _, stderr := clitest.Run(clitest.Func(setup.Init), "", append(c.args, "--secure", dir)...); code != c.code {
			t.Fatalf("%v: code %d: %s", c.args, code, stderr)
		}
	}
	read := func(name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		must.Succeed(s, err)
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s is not private: %v", name, err)
		}
		return regexp.MustCompile(`:(9092|9093|9644)\b`).ReplaceAllString(string(b), ":0")
	}
	n, root := s.start(read("server.properties")), read("client.properties")
	at := " --bootstrap-server " + n.Addr()
	s.expect(0, "Created", root, "kafka-topics --create --topic t"+at)
	s.expect(0, "", root, "kafka-configs --alter --user bob --add-config SCRAM-SHA-512=[password=bob-secret]"+at)
	s.expect(1, "Authorization failed", root+`sasl.jaas.config=m required username=bob password=bob-secret;`, "kafka-topics --create --topic u"+at)
	s.expect(0, "", root, "explain retention t --admin-url https://"+n.AdminAddr())
	s.expect(1, "refused the login", root+"admin.password=wrong", "explain retention t --admin-url https://"+n.AdminAddr())
	s.expect(1, "only to an https", root, "explain retention t --admin-url "+n.AdminAddr())
	_, port, _ := net.SplitHostPort(n.Addr())
	file := s.file("running.properties", strings.ReplaceAll(read("server.properties"), "localhost:0", "localhost:"+port))
	var report bytes.Buffer
	if cli.Main([]string{"quire", "doctor", file}, nil, &report, &report); !strings.Contains(report.String(), "SASL_SSL, is reachable") {
		t.Errorf("doctor: %s", &report)
	}
	s.logs("event=login-failed host=127.0.0.1 listener=ADMIN_HTTP")
}

const saslListener = "listeners=SASL_PLAINTEXT://127.0.0.1:0\nconnection.failed.authentication.delay.ms=0\n"

func saslLogin(mechanism, options string) string {
	return "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=" + mechanism + "\nsasl.jaas.config=m required " + options + ";\n"
}

func TestSecuredByDelegationTokens(t *testing.T) {
	s := newSecured(t)
	properties := saslListener + withACLs + "delegation.token.secret.key=key-secret\nsasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\n" +
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_node=p user_bob=p user_eve=p;\n"
	n := s.start(properties)
	as := func(user string) string { return saslLogin("PLAIN", "password=p username="+user) }
	at := func(line string) string { return line + " --bootstrap-server " + n.Addr() }
	tokens := func(args string) string { return at("kafka-delegation-tokens " + args) }
	create := func(lifetimeMs string) (hmac, login string) {
		m := regexp.MustCompile(`(\S{22}) (\S{88})`).FindStringSubmatch(s.expect(0, "", as("node"), tokens("--create --renewer-principal User:bob --max-life-time-period "+lifetimeMs)))
		return m[2], saslLogin("SCRAM-SHA-256", fmt.Sprintf("tokenauth=true username=%q password=%q", m[1], m[2]))
	}
	briefHMAC, brief := create("1")
	hmac, login := create("-1")
	renew, expire := "--renew --renew-time-period -1 --hmac ", "--expire --expiry-time-period -1 --hmac "
	s.expect(1, "AuthorizationException", as("eve"), tokens("--create --max-life-time-period -1 --owner-principal User:node"))
	s.expect(1, "InvalidPrincipalType", as("eve"), tokens("--create --max-life-time-period -1 --renewer-principal Group:g"))
	s.expect(0, "tokens : 0", as("eve"), tokens("--describe --owner-principal User:node"))
	s.expect(0, hmac, as("bob"), tokens("--describe --owner-principal User:node"))
	s.expect(0, "tokens : 0", as("bob"), tokens("--describe --owner-principal User:eve"))
	s.expect(1, "OwnerMismatch", as("eve"), tokens(expire+hmac))
	s.expect(0, "", as("bob"), tokens(renew+hmac))
	for _, args := range []string{"--describe", "--create --max-life-time-period -1", renew + hmac} {
		s.expect(1, "UnsupportedByAuthentication", login, tokens(args))
	}
	s.expect(1, "invalid credentials", strings.Replace(login, hmac, briefHMAC, 1), at("kafka-topics --list"))
	s.expect(1, "invalid credentials", brief, at("kafka-topics --list"))
	s.expect(1, "DelegationTokenExpired", as("bob"), tokens(renew+briefHMAC))
	s.logs("the delegation token has expired")

	must.Succeed(s, n.Close(t.Context()))
	n = s.start(properties + "delegation.token.expiry.check.interval.ms=10")
	s.await("the removal of the expired token", func() bool {
		return strings.Contains(s.expect(0, hmac, as("bob"), tokens("--describe --owner-principal User:node")), "tokens : 1")
	})
	s.expect(0, "Created", login, at("kafka-topics --create --topic t"))
	s.expect(0, "", as("bob"), tokens(expire+hmac))
	s.expect(1, "invalid credentials", login, at("kafka-topics --list"))
	if strings.Contains(s.log.String(), hmac) {
		t.Error("the log holds an HMAC")
	}
}

func TestSecuredByOAuthRefusals(t *testing.T) {
	s := newSecured(t)
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer down.Close()
	n := s.start(saslListener + "sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.expected.issuer=i\n" +
		"listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.jwks.endpoint.url=" + down.URL)
	list, from := "kafka-topics --list --bootstrap-server "+n.Addr(), saslLogin("OAUTHBEARER", "clientId=a clientSecret=a-secret")+"sasl.oauthbearer.token.endpoint.url="
	s.expect(1, "the token is not signed", saslLogin("OAUTHBEARER", "unsecuredLoginStringClaim_sub=node"), list)
	s.expect(1, "cannot fetch the JWKS", from+"file:"+s.file("token", "eyJhbGciOiJSUzI1NiJ9.e30.AAAA\r\n"), list)
	s.expect(1, "cannot get an OAuth token: "+down.URL+" answered 503", from+down.URL, list)
	s.logs("the token is not signed")
	s.logs("answered 503")
}
