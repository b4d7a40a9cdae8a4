package tlsconfig

import (
	"crypto/tls"
	"encoding/pem"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// stillRefused has the kinds of certificate that only Kafka admits, each with the words by which quire migrate check names it.
var stillRefused = map[string]string{
	"outside the root's constraints":  "has name constraints",
	"URI with an empty label":         "malformed URI",
	"underscore in a PrintableString": "PrintableString",
	"RSA-PSS with the longest salt":   "salt",
	"URN below constraints":           "URN",
	"SHA-1":                           "SHA-1",
	"expired root":                    "has expired",
}

func TestClientCertificatesGetKafkasVerdicts(t *testing.T) {
	verdicts := golden.ReadVerdicts(t, "certificates")
	synctest.Test(t, func(t *testing.T) {
		for _, mode := range []string{"required", "requested"} {
			s := Settings{"ssl.client.auth": mode, "ssl.truststore.type": "PEM", "ssl.truststore.certificates": verdicts.Trusted}
			server, differences := must.Get(Load(s)).Server(), strings.Join(must.Get(s.Differences()), "\n")
			for _, c := range verdicts.Cases {
				var chain [][]byte
				for block, rest := pem.Decode([]byte(c.Text)); block != nil; block, rest = pem.Decode(rest) {
					chain = append(chain, block.Bytes)
				}
				words, listed := stillRefused[c.Name]
				if err := server.VerifyPeerCertificate(chain, nil); (err == nil) != (c.Accepted && !listed) {
					t.Errorf("%s: %v; Kafka admits it: %v", c.Name, err, c.Accepted)
				}
				if listed && (!c.Accepted || !strings.Contains(differences, words)) {
					t.Errorf("%s: Kafka refuses it too, or the differences lack %q", c.Name, words)
				}
			}
		}
	})
}

func TestANodeTakesNoCertificateThatCostsItsPermissions(t *testing.T) {
	ca := must.Get(certgen.NewAuthority("ca", time.Hour))
	as := func(name string) Settings {
		own := must.Get(ca.Issue(name, time.Hour, "localhost"))
		return Settings{
			"ssl.keystore.type": "PEM", "ssl.keystore.key": own.KeyPEM, "ssl.keystore.certificate.chain": own.CertPEM,
			"ssl.truststore.type": "PEM", "ssl.truststore.certificates": ca.CertPEM,
			"ssl.client.auth": "required", "ssl.allow.dn.changes": "true",
		}
	}
	r := must.Get(NewReloader(as("old"), true))
	r.IsNode = func(user string) bool { return user == "CN=old" || user == "CN=new" }
	must.Succeed(t, r.Check(as("new")))
	if err := r.Check(as("other")); err == nil || !strings.Contains(err.Error(), "super.users") {
		t.Errorf("got %v", err)
	}
}

func TestAClientFindsItsAuthorityUnderAnotherSpelling(t *testing.T) {
	own := must.Get(authority().Issue("node", time.Hour, "localhost"))
	settings := Settings{"ssl.keystore.type": "PEM", "ssl.keystore.key": own.KeyPEM, "ssl.keystore.certificate.chain": own.CertPEM}
	client := must.Get(NewReloader(settings, false)).Config().Client("localhost")
	for name, want := range map[string]bool{"ca": true, "CA": true, "other": false} {
		chosen := must.Get(client.GetClientCertificate(&tls.CertificateRequestInfo{
			Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256},
			AcceptableCAs: [][]byte{must.Get(certgen.NewAuthority(name, time.Hour)).Cert.RawSubject},
		}))
		if got := len(chosen.Certificate) > 0; got != want {
			t.Errorf("a server that trusts %q gets a certificate: %t", name, got)
		}
	}
}
