package webconsole_test

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/webconsole/rest"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

func secured(o *quire.Options) {
	maps.Copy(o.Properties, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "inter.broker.listener.name": "SASL_PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
		"sasl.mechanism.inter.broker.protocol": "PLAIN", "connection.failed.authentication.delay.ms": "0",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:root",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_root="pw" user_bob="pw" user_mirror="pw";`,
	})
}

func asRoot() kgo.Opt { return kgo.SASL(plain.Auth{User: "root", Pass: "pw"}.AsMechanism()) }

func TestOtherOriginsAreRefused(t *testing.T) {
	_, c := start(t, quiretest.With("console.allowed.hosts", "proxy.example"))
	const create = `POST /topics {"name":"t"}`
	for _, request := range []string{create, "GET /topics"} {
		c.with("Host", "other.example").want(request, 403, "console.allowed.hosts")
		c.with("Origin", "http://127.0.0.1:1").want(request, 403, "cross-origin")
		c.with("Origin", "null").want(request, 403, "cross-origin")
		c.with("Sec-Fetch-Site", "same-site").want(request, 403, "cross-origin")
	}
	c.with("Content-Type", "text/plain").want(create, 415, "application/json")
	c.with("Host", "Proxy.example:443").want("GET /topics", 200, `"total":0`)
	c.with("Origin", c.url).want(create, 200, "")
	resp, _ := c.send("GET /session")
	if policy := resp.Header.Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		t.Errorf("policy: %s", policy)
	}
}

func TestLogin(t *testing.T) {
	n, c := start(t, secured)
	_, err := kadm.NewClient(kafka(t, n.Addr(), asRoot())).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "eve", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "scram"}})
	must.Succeed(t, err)
	for _, wrong := range [][2]string{{"root", ""}, {"root", "scram"}, {"eve", "pw"}, {"", ""}, {"root\x00root", "pw"}} {
		c.as(wrong[0], wrong[1]).want("GET /topics", 401, "wrong user or password")
	}
	resp, body := c.send(`POST /session {"user":"eve","password":"scram"}`)
	cookies := resp.Cookies()
	if len(cookies) != 1 || !cookies[0].HttpOnly || cookies[0].SameSite != http.SameSiteStrictMode {
		t.Fatalf("cookies %v, body %s", cookies, body)
	}
	eve := c.with("Cookie", cookies[0].Name+"="+cookies[0].Value)
	eve.want("GET /cluster", 403, "User:eve lacks")
	eve.want("DELETE /session", 200, "")
	eve.want("GET /cluster", 401, "sign in")
}

func TestSessionEndsWithItsCredential(t *testing.T) {
	n, c := start(t, secured)
	root := kadm.NewClient(kafka(t, n.Addr(), asRoot()))
	password := func(text string) []kadm.UpsertSCRAM {
		return []kadm.UpsertSCRAM{{User: "eve", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: text}}
	}
	signIn := func(password string) console {
		c.as("eve", password).await("GET /topics", 200, "")
		resp, _ := c.send(`POST /session {"user":"eve","password":"` + password + `"}`)
		eve := c.with("Cookie", resp.Cookies()[0].Name+"="+resp.Cookies()[0].Value)
		eve.want("GET /topics", 200, "")
		return eve
	}
	_, err := root.AlterUserSCRAMs(t.Context(), nil, password("first"))
	must.Succeed(t, err)
	first := signIn("first")
	_, err = root.AlterUserSCRAMs(t.Context(), nil, password("second"))
	must.Succeed(t, err)
	second := signIn("second")
	first.want("GET /topics", 401, "sign in")
	_, err = root.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "eve", Mechanism: kadm.ScramSha256}}, nil)
	must.Succeed(t, err)
	second.await("GET /topics", 401, "sign in")
}

func TestGroupEventsNameOnlyVisibleTopics(t *testing.T) {
	n, c := start(t, secured)
	root, client := c.as("root", "pw"), kafka(t, n.Addr(), asRoot())
	root.want(`POST /topics {"name":"secret"}`, 200, "")
	root.want("GET /topics/__consumer_offsets", 404, "")
	commit(t, client, "g", "secret", 1)
	root.want("GET /topics/__consumer_offsets", 200, `"internal":true`)
	_, err := kadm.NewClient(client).CreateACLs(t.Context(),
		kadm.NewACLs().Groups("g").Allow("User:bob").AllowHosts().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe))
	must.Succeed(t, err)
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "g", new("i"), 60_000, 60_000
	join.ProtocolType, join.Protocols = "other", []kmsg.JoinGroupRequestProtocol{{Name: "p"}}
	_, err = join.RequestWith(t.Context(), client)
	must.Succeed(t, err)
	leave := kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{InstanceID: new("i"), Reason: new("lost secret-0")}}}
	_, err = leave.RequestWith(t.Context(), client)
	must.Succeed(t, err)
	root.want("GET /groups/g/events", 200, "lost secret-0")
	c.as("bob", "pw").want("GET /groups/g/events", 200, "lost [hidden]-0")
}

// documentedRequests has a request for every route but /session. A test of package rest keeps the page complete.
func documentedRequests(t *testing.T, name string) map[string]string {
	page, err := os.ReadFile("../../docs/reference/console-api.md")
	must.Succeed(t, err)
	all, fill := map[string]string{}, strings.NewReplacer("{topic}", name, "{group}", name, "{partition}", "0", "{offset}", "0")
	for _, m := range regexp.MustCompile("(?m)^\\| `([A-Z]+ /[^`]*)`").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(m[1], " /session") {
			continue
		}
		body := map[string]string{
			"POST /topics": `{"name":"{topic}"}`, "POST /topics/{topic}/partitioner": `{"key":""}`,
			"PUT /groups/{group}/offsets": `{"offsets":[{"topic":"{topic}","partition":0,"offset":1}]}`,
		}[m[1]]
		all[m[1]] = fill.Replace(m[1] + "?id={group} " + cmp.Or(body, "{}"))
	}
	if len(all) == 0 {
		t.Fatal("the page lists no route")
	}
	return all
}

func TestEveryRouteChecksACLs(t *testing.T) {
	n, c := start(t, secured)
	root, bob, client := c.as("root", "pw"), c.as("bob", "pw"), kafka(t, n.Addr(), asRoot())
	root.want(`POST /topics {"name":"secret","configs":{"cleanup.policy":"compact"}}`, 200, "")
	root.want(`POST /topics/secret/partitions/0/records {"key":"aw==","value":"dg=="}`, 200, "")
	commit(t, client, "secret", "secret", 1)
	grant := func(b *kadm.ACLBuilder, op kadm.ACLOperation) {
		_, err := kadm.NewClient(client).CreateACLs(t.Context(), b.Allow("User:bob").AllowHosts("127.0.0.1").ResourcePatternType(kadm.ACLPatternLiteral).Operations(op))
		must.Succeed(t, err)
	}
	allowed := map[string]string{"GET /permissions": `"cluster":[],"createTopics":false`, "GET /topics": `"topics":[]`, "GET /groups": `"groups":[]`, "GET /group-summaries": `"groups":[]`}
	allowed["GET /subjects"] = `"subjects":[]`
	check := func(name string) {
		t.Helper()
		for route, request := range documentedRequests(t, name) {
			c.want(request, 401, "sign in")
			if text, ok := allowed[route]; ok {
				bob.want(request, 200, text)
			} else {
				bob.want(request, 403, "")
			}
		}
	}
	check("secret")
	check("absent")

	grant(kadm.NewACLs().Groups("secret"), kadm.OpDescribe)
	maps.Copy(allowed, map[string]string{
		"GET /groups": "secret", "GET /group-summaries": `"topics":[]`, "GET /groups/{group}": `"offsets":[]`, "GET /groups/{group}/events": "", "GET /groups/{group}/reset": `"offsets":[]`,
		"GET /groups/{group}/troubles": `"findings":[]`, "GET /groups/{group}/dead-letters": `"count":0`,
	})
	check("secret")

	grant(kadm.NewACLs().Topics("secret"), kadm.OpDescribe)
	maps.Copy(allowed, map[string]string{
		"GET /topics": `"bytes":-1`, "GET /topics/{topic}": `"replicationFactor":1,"id"`, "GET /topics/{topic}/offsets": "", "GET /topics/{topic}/groups": "secret",
		"POST /topics/{topic}/partitioner": "", "GET /group-summaries": `"lagRecords":1`, "GET /groups/{group}": `"lagRecords":1`, "GET /groups/{group}/reset": "secret",
		"GET /topics/{topic}/own-subjects": "",
	})
	check("secret")

	grant(kadm.NewACLs().Topics("secret"), kadm.OpRead)
	bob.want("GET /topics/secret/records", 200, "dg==")
	bob.want("GET /topics/secret/partitions/0/retention", 403, "DESCRIBE_CONFIGS")
	bob.want("POST /topics/secret/partitions/0/cleaner", 403, "ALTER_CONFIGS")
	bob.want(documentedRequests(t, "secret")["PUT /groups/{group}/offsets"], 403, "GROUP_AUTHORIZATION_FAILED")
}

func TestRelayActsAsTheCallerAndOnlyForNodes(t *testing.T) {
	n, _ := start(t, secured)
	_, err := kadm.NewClient(kafka(t, n.Addr(), asRoot())).CreateACLs(t.Context(),
		kadm.NewACLs().Clusters().Allow("User:mirror").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpClusterAction))
	must.Succeed(t, err)
	for _, tc := range []struct{ sender, caller, want string }{
		{"root", "root", `"brokers"`}, {"root", "bob", "User:bob lacks"}, {"root", "", "need a login"}, {"bob", "root", "CLUSTER_ACTION"},
		{"mirror", "root", "ALTER"},
	} {
		conn, err := (&peer.Dialer{SASL: plain.Auth{User: tc.sender, Pass: "pw"}.AsMechanism()}).Connect(t.Context(), n.Addr())
		must.Succeed(t, err)
		request, err := json.Marshal(rest.Request{Caller: rest.Caller{User: tc.caller}, Method: "GET", URL: "/api/v1/cluster"})
		must.Succeed(t, err)
		body, _, err := private.ReadAdminResponse(conn.Request(t.Context(), &private.Message{APIKey: private.ConsoleKey, Body: request}))
		if conn.Close(); err != nil || !strings.Contains(string(body), tc.want) {
			t.Errorf("%+v: %s, %v", tc, body, err)
		}
	}
}

func TestClosedWhereListenersNeedCertificates(t *testing.T) {
	ca, err := certgen.NewAuthority("ca", time.Hour)
	must.Succeed(t, err)
	server, err := ca.Issue("node", time.Hour, "127.0.0.1")
	must.Succeed(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	for clientAuth, status := range map[string]int{"none": 200, "required": 401} {
		_, c := start(t, func(o *quire.Options) {
			maps.Copy(o.Properties, map[string]string{
				"listeners": "SSL://127.0.0.1:0", "inter.broker.listener.name": "SSL", "ssl.client.auth": clientAuth, "console.ssl.enable": "true",
				"ssl.keystore.type": "PEM", "ssl.keystore.key": server.KeyPEM, "ssl.keystore.certificate.chain": server.CertPEM,
				"ssl.truststore.type": "PEM", "ssl.truststore.certificates": ca.CertPEM,
			})
		})
		if !strings.HasPrefix(c.url, "https://") {
			t.Fatalf("the console is at %s", c.url)
		}
		c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
		c.want("GET /topics", status, map[int]string{401: "a client certificate"}[status])
	}
}

func TestClientsShowOnlyWhatTheCallerMayDescribe(t *testing.T) {
	n, c := start(t, secured)
	root, client := c.as("root", "pw"), kafka(t, n.Addr(), asRoot())
	root.want(`POST /topics {"name":"secret"}`, 200, "")
	must.Succeed(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "secret"}).FirstErr())
	commit(t, client, "secret", "secret", 1)
	allow := kadm.NewACLs().Clusters().Allow("User:bob").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
	must.Get(kadm.NewClient(client).CreateACLs(t.Context(), allow.Operations(kadm.OpDescribe)))
	root.want("GET /clients?search=secret", 200, `"user":"root"`)
	c.as("bob", "pw").await("GET /clients?user=root", 200, `"topics":[],"groups":[]`)
	c.as("bob", "pw").want("GET /clients?search=secret", 200, `"total":0`)
}
