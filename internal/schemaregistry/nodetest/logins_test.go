package nodetest

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/testing/must"
)

// startLocked starts a node on which nobody has a permission.
func startLocked(t *testing.T, settings map[string]string) *node.Node {
	settings["console.listener"] = "127.0.0.1:0"
	settings["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	n, err := startNode(t, settings)
	must.Succeed(t, err)
	return n
}

// expectOfBoth asks the registry and the console for a subject. Their refusals name the user.
func expectOfBoth(t *testing.T, n *node.Node, secure *tls.Config, authorization, want string) {
	t.Helper()
	for _, url := range []string{n.SchemaRegistryURL() + "/subjects/s/versions", n.ConsoleURL() + "/api/v1/subject?name=s"} {
		req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))
		req.Header.Set("Authorization", authorization)
		resp := must.Get((&http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}).RoundTrip(req))
		body := string(must.Get(io.ReadAll(resp.Body)))
		if must.Succeed(t, resp.Body.Close()); !strings.Contains(body, want) {
			t.Errorf("%s: got %s, want %s", url, body, want)
		}
	}
}

// keeps httpserver I4
func TestACertificateIdentifiesItsUser(t *testing.T) {
	ca := must.Get(certgen.NewAuthority("ca", time.Hour))
	own := must.Get(ca.Issue("node", time.Hour, "127.0.0.1"))
	n := startLocked(t, map[string]string{
		"listeners": "SSL://127.0.0.1:0", "inter.broker.listener.name": "SSL", "ssl.client.auth": "required",
		"ssl.keystore.type": "PEM", "ssl.keystore.key": own.KeyPEM, "ssl.keystore.certificate.chain": own.CertPEM,
		"ssl.truststore.type": "PEM", "ssl.truststore.certificates": ca.CertPEM,
		"console.ssl.enable": "true", "schema.registry.ssl.enable": "true",
		"listener.name.ssl.ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
	})
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	issuedBy := func(issuer *certgen.Identity) *tls.Config {
		id := must.Get(issuer.Issue("shop", time.Hour))
		return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{{Certificate: [][]byte{id.Cert.Raw}, PrivateKey: id.Key}}}
	}
	expectOfBoth(t, n, issuedBy(ca), "", "User:shop may not")
	expectOfBoth(t, n, issuedBy(must.Get(certgen.NewAuthority("ca", time.Hour))), "", "a client certificate that")
	expectOfBoth(t, n, &tls.Config{RootCAs: roots}, "", "a client certificate that")
}

// keeps httpserver I4
func TestATokenIdentifiesItsUser(t *testing.T) {
	bearer := func(lifetime time.Duration) string {
		encode := base64.RawURLEncoding.EncodeToString
		claims := fmt.Appendf(nil, `{"sub":"shop","exp":%d}`, time.Now().Add(lifetime).Unix())
		return "Bearer " + encode([]byte(`{"alg":"none"}`)) + "." + encode(claims) + "."
	}
	const modules = "org.apache.kafka.common.security."
	settings := map[string]string{
		"listeners": "A://127.0.0.1:0", "inter.broker.listener.name": "A",
		"listener.security.protocol.map": "A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms":        "OAUTHBEARER", "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
		"sasl.oauthbearer.allow.unsigned.tokens": "true",
		"listener.name.a.oauthbearer.sasl.jaas.config": modules + `oauthbearer.OAuthBearerLoginModule required ` +
			`unsecuredLoginStringClaim_sub="node";`,
	}
	n := startLocked(t, settings)
	expectOfBoth(t, n, nil, bearer(time.Hour), "User:shop may not")
	expectOfBoth(t, n, nil, bearer(-time.Hour), "the token is refused")
	expectOfBoth(t, n, nil, "", "an OAuth token")

	settings["listeners"] += ",B://127.0.0.1:0"
	settings["listener.name.b.sasl.enabled.mechanisms"] = "SCRAM-SHA-256"
	expectOfBoth(t, startLocked(t, settings), nil, bearer(time.Hour), "no Kafka listener takes signed")
}
