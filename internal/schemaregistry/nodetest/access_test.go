package nodetest

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/wire/peer"
)

func startNode(t *testing.T, settings map[string]string) (*node.Node, error) {
	properties := map[string]string{"schema.registry.listener": "127.0.0.1:0"}
	maps.Copy(properties, settings)
	return inprocess.Node(t, io.Discard, properties)
}

// A securedNode has the super user root, and the user app without ACLs. Their password is "pw".
type securedNode struct {
	*node.Node
	t     *testing.T
	admin *kadm.Client
}

func startSecured(t *testing.T) securedNode {
	n, err := startNode(t, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "inter.broker.listener.name": "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:root",
		"connection.failed.authentication.delay.ms": "0",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required " +
			`user_root="pw" user_app="pw";`,
	})
	must.Succeed(t, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.SASL(plain.Auth{User: "root", Pass: "pw"}.AsMechanism()))
	must.Succeed(t, err)
	t.Cleanup(client.Close)
	return securedNode{n, t, kadm.NewClient(client)}
}

func (s securedNode) allow(operation kadm.ACLOperation, topic string) {
	acls := kadm.NewACLs().Allow("User:app").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
	_, err := s.admin.CreateACLs(s.t.Context(), acls.Topics(topic).Operations(operation))
	must.Succeed(s.t, err)
}

// expect sends "METHOD PATH [BODY]" as "USER:PASSWORD". headers are names and values.
func (s securedNode) expect(login, request string, status int, text string, headers ...string) {
	s.t.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	req, err := http.NewRequestWithContext(s.t.Context(), words[0], s.SchemaRegistryURL()+words[1], strings.NewReader(words[2]))
	must.Succeed(s.t, err)
	if user, password, given := strings.Cut(login, ":"); given {
		req.SetBasicAuth(user, password)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	must.Succeed(s.t, err)
	body, err := io.ReadAll(resp.Body)
	must.Succeed(s.t, err)
	must.Succeed(s.t, resp.Body.Close())
	if resp.StatusCode != status || !strings.Contains(string(body), text) {
		s.t.Errorf("%s as %s: got %d %s, want %d with %s", request, login, resp.StatusCode, body, status, text)
	}
}

func TestEveryRouteNeedsALogin(t *testing.T) {
	s := startSecured(t)
	for _, request := range []string{"GET /", "GET /subjects", "GET /schemas/ids/1", `POST /subjects/s/versions {"schema":"\"int\""}`} {
		s.expect("", request, 401, "Basic")
		s.expect("root:wrong", request, 401, "wrong user or password")
	}
	s.expect("root:pw", "GET /subjects", 200, "[]")
	s.expect("root:pw", "DELETE /config", 403, "Origin", "Origin", "http://127.0.0.1:1")
	s.expect("root:pw", "PUT /config {}", 415, "application/json", "Content-Type", "text/plain")
}

func TestAPasswordEndsWhenItIsReplaced(t *testing.T) {
	s := startSecured(t)
	for _, password := range []string{"first", "second"} {
		credential := kadm.UpsertSCRAM{User: "eve", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}
		_, err := s.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{credential})
		must.Succeed(t, err)
		s.expect("eve:"+password, "GET /subjects", 200, "[]")
	}
	s.expect("eve:first", "GET /subjects", 401, "wrong user or password")
}

func TestTheACLsOfATopicApplyToItsSubjects(t *testing.T) {
	s := startSecured(t)
	const root, app = "root:pw", "app:pw"
	const secret = `{"schema":"{\"type\":\"enum\",\"name\":\"Secret\",\"symbols\":[\"A\"]}"}`
	s.expect(root, "POST /subjects/secret-value/versions "+secret, 200, `"id":1`)
	for _, request := range []string{
		"GET /schemas/ids/1", "GET /schemas/ids/1/subjects", "GET /subjects/secret-value/versions", "GET /subjects/secret-value/versions/1",
		"POST /subjects/secret-value " + secret, "POST /compatibility/subjects/secret-value/versions " + secret, "GET /config/secret-value",
		"GET /subjects/absent/versions", "POST /subjects/orders-value/versions " + secret, "DELETE /subjects/secret-value",
		"PUT /config {}", "DELETE /config", `PUT /mode {"mode":"READONLY"}`, "DELETE /contexts/.x", "GET /quire/damaged-records",
	} {
		s.expect(app, request, 403, "User:app may not")
	}
	s.expect(app, "GET /subjects", 200, "[]")
	s.expect(app, "GET /schemas", 200, "[]")

	s.allow(kadm.OpWrite, "orders")
	s.expect(app, `POST /subjects/orders-value/versions {"schema":"\"int\""}`, 200, `"id":2`)
	s.expect(app, "GET /schemas/ids/2", 200, "int")
	s.expect(app, "GET /subjects", 200, `["orders-value"]`)
	s.expect(app, "DELETE /subjects/orders-value", 403, `DELETE on the topic \"orders\"`)
	s.expect(app, `PUT /config/orders-value {"compatibility":"NONE"}`, 403, "ALTER_CONFIGS")
	const referring = `{"schema":"[\"Secret\"]","references":[{"name":"Secret","subject":"secret-value","version":1}]}`
	s.expect(app, "POST /subjects/orders-key/versions?format=resolved "+referring, 403, "secret-value")

	s.allow(kadm.OpAlterConfigs, "orders")
	s.expect(app, `PUT /mode/orders-key {"mode":"IMPORT"}`, 403, "_schemas")
	s.expect(app, `PUT /config/orders-key {"alias":"secret-value"}`, 200, "")
	s.expect(app, "GET /subjects/orders-key/versions/1", 403, "secret-value")

	s.allow(kadm.OpRead, "_schemas")
	s.expect(app, "GET /schemas/ids/1", 200, "Secret")
	s.expect(app, "DELETE /subjects/secret-value", 403, "_schemas")
	s.allow(kadm.OpWrite, "_schemas")
	s.expect(app, "DELETE /subjects/secret-value", 200, "[1]")
}

func TestOnlyANodeReadsTheTopicOrNamesACaller(t *testing.T) {
	s := startSecured(t)
	conn, err := (&peer.Dialer{SASL: plain.Auth{User: "app", Pass: "pw"}.AsMechanism()}).Connect(t.Context(), s.Addr())
	must.Succeed(t, err)
	defer conn.Close()
	for request, key := range map[string]int16{
		`{"Read":{}}`: private.SchemaLeaderKey,
		`{"Change":{"Method":"DELETE","URL":"/config"},"Internal":true}`: private.SchemaLeaderKey,
		`{"Method":"DELETE","URL":"/config"}`:                            private.SchemaRegistryKey,
	} {
		body, status, err := private.ReadAdminResponse(conn.Request(t.Context(), &private.Message{APIKey: key, Body: []byte(request)}))
		if err != nil || status != http.StatusForbidden {
			t.Errorf("%s: %d %s, %v", request, status, body, err)
		}
	}
}

// The node must refuse before it binds the port, so the address need not be one of this machine.
func TestTheRegistryIsNotMoreOpenThanTheKafkaListeners(t *testing.T) {
	_, err := startNode(t, map[string]string{"schema.registry.listener": "192.0.2.1:8081"})
	if !strings.Contains(fmt.Sprint(err), "schema.registry.allow.insecure") {
		t.Errorf("got %v", err)
	}
}

func TestADenyOnATopicHidesItsSubjects(t *testing.T) {
	s := startSecured(t)
	s.expect("root:pw", `POST /subjects/secret-value/versions {"schema":"{\"type\":\"fixed\",\"name\":\"S\",\"size\":1}"}`, 200, "")
	const user = `{"schema":"[\"S\"]","references":[{"name":"S","subject":"secret-value","version":1}]}`
	s.expect("root:pw", "POST /subjects/open-value/versions "+user, 200, "")
	s.allow(kadm.OpAll, "*")
	deny := kadm.NewACLs().Deny("User:app").DenyHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
	must.Get(s.admin.CreateACLs(t.Context(), deny.Topics("secret").Operations(kadm.OpAll)))
	for _, request := range []string{"GET /schemas/ids/1", "DELETE /subjects/secret-value", "GET /schemas/ids/2?format=resolved"} {
		s.expect("app:pw", request, 403, "may not")
	}
	s.expect("app:pw", "GET /schemas/ids/2", 200, "")
}
