package tlsconfig

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/testing/must"
)

func revoking(ca *certgen.Identity, left time.Duration, revoked *certgen.Identity) []byte {
	return must.Get(x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(1), ThisUpdate: time.Now().Add(-2 * time.Hour), NextUpdate: time.Now().Add(left),
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: revoked.Cert.SerialNumber, RevocationTime: time.Now()}},
	}, ca.Cert, ca.Key))
}

func TestRevocation(t *testing.T) {
	ca := authority()
	client, other := must.Get(ca.Issue("client", time.Hour)), must.Get(ca.Issue("other", time.Hour))
	asPEM := "\ufeff" + strings.ReplaceAll(string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: revoking(ca, time.Hour, client)})), "\n", "\r\n")
	for _, q := range []struct {
		list []byte
		want string
	}{
		{revoking(ca, time.Hour, other), "<nil>"},
		{revoking(ca, time.Hour, client), "is revoked"},
		{[]byte(asPEM), "is revoked"},
		{revoking(ca, -time.Hour, other), "expired"},
		{revoking(authority(), time.Hour, other), "no list from"},
		{[]byte(ca.CertPEM), "no X509 CRL"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(q.list) }))
		defer server.Close()
		client.Cert.CRLDistributionPoints = []string{server.URL}
		der := must.Get(x509.CreateCertificate(rand.Reader, client.Cert, ca.Cert, client.Key.Public(), ca.Key))
		file := filepath.Join(t.TempDir(), "crl")
		if err := os.WriteFile(file, q.list, 0o600); err != nil {
			t.Fatal(err)
		}
		for options, s := range map[string]Settings{"": {crlKey: file}, "-Dcom.sun.net.ssl.checkRevocation=true -Dcom.sun.security.enableCRLDP=true": {}} {
			t.Setenv("JDK_JAVA_OPTIONS", options)
			s["ssl.client.auth"], s["ssl.truststore.type"], s["ssl.truststore.certificates"] = "required", "PEM", ca.CertPEM
			c, err := Load(s)
			if err == nil {
				err = c.Server().VerifyPeerCertificate([][]byte{der}, nil)
			}
			if !strings.Contains(fmt.Sprint(err), q.want) {
				t.Errorf("%q: got %v, want %s", options, err, q.want)
			}
		}
	}
}

func TestJavaRestrictionsAreNotDropped(t *testing.T) {
	expect(t, Settings{"ssl.trustmanager.algorithm": "Spiffe"}.CheckJava(), "security providers")
	file := filepath.Join(t.TempDir(), "java.security")
	if err := os.WriteFile(file, []byte("ocsp.enable=true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for options, cause := range map[string]string{"-Djava.security.properties=" + file: "ocsp.enable", `"-Djdk.tls.namedGroups=x448"`: "namedGroups"} {
		t.Setenv("KAFKA_OPTS", options)
		expect(t, Settings{}.CheckJava(), cause)
	}
	t.Setenv("KAFKA_OPTS", "-Dcom.sun.net.ssl.checkRevocation=true")
	_, err := Load(Settings{})
	expect(t, err, "no OCSP")
}
