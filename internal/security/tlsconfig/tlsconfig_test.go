package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/security/keystore"
	"github.com/quire-log/quire/internal/testing/must"
)

func authority() *certgen.Identity { return must.Get(certgen.NewAuthority("ca", time.Hour)) }

func expect(t *testing.T, err error, cause string) {
	t.Helper()
	if text := fmt.Sprint(err); (err == nil) != (cause == "") || !strings.Contains(text, cause) || strings.Contains(text, "-secret") {
		t.Errorf("error %v, want %q", err, cause)
	}
}

func sampleJKS(ca, own *certgen.Identity) []byte {
	store, b := jks.New(), new(bytes.Buffer)
	key := jks.PrivateKeyEntry{PrivateKey: must.Get(x509.MarshalPKCS8PrivateKey(own.Key)), CertificateChain: []jks.Certificate{{Type: "X.509", Content: own.Cert.Raw}}}
	must.Get(0, store.SetPrivateKeyEntry("own", key, []byte("k\xe9y-secret")))
	must.Get(0, store.SetTrustedCertificateEntry("ca", jks.TrustedCertificateEntry{Certificate: jks.Certificate{Type: "X.509", Content: ca.Cert.Raw}}))
	must.Get(0, store.Store(b, []byte("store-secret")))
	return b.Bytes()
}

func TestStores(t *testing.T) {
	ca, dir := authority(), t.TempDir()
	own := must.Get(ca.Issue("node", time.Hour, "host"))
	for name, b := range map[string][]byte{
		"jks": sampleJKS(ca, own), "cut": sampleJKS(ca, own)[:100], "padded": append(sampleJKS(ca, own), "\r\n"...),
		"p12": must.Get(pkcs12.Modern.WithIterations(1).Encode(own.Key, own.Cert, []*x509.Certificate{ca.Cert, ca.Cert}, "store-secret")),
	} {
		must.Get(0, os.WriteFile(dir+"/"+name, b, 0o600))
	}
	for _, c := range []struct{ file, key, value, cause string }{
		{"jks", "", "", ""}, {"p12", "", "", ""}, {"jks", "ssl.truststore.password", "", ""}, {"cut", "ssl.truststore.password", "", "damaged"},
		{"padded", "ssl.truststore.password", "", ""},
		{"jks", "ssl.truststore.password", "bad-secret", "password is incorrect"}, {"jks", "ssl.keystore.password", "", "password is incorrect"},
		{"p12", "ssl.keystore.password", "bad-secret", "password incorrect"}, {"jks", "ssl.key.password", "bad-secret", "ssl.key.password"},
	} {
		s := Settings{"ssl.keystore.location": dir + "/" + c.file, "ssl.truststore.location": dir + "/" + c.file,
			"ssl.keystore.password": "store-secret", "ssl.truststore.password": "store-secret", "ssl.key.password": "kéy-secret"}
		s[c.key] = c.value
		loaded, err := Load(s)
		if expect(t, err, c.cause); err == nil && !(loaded.base.Certificates[0].Leaf.Equal(own.Cert) && slices.ContainsFunc(loaded.trusted, ca.Cert.Equal)) {
			t.Errorf("%+v: other certificates were loaded", c)
		}
	}
}

func TestHostNames(t *testing.T) {
	ca := authority()
	c := must.Get(Load(Settings{"ssl.truststore.type": "PEM", "ssl.truststore.certificates": ca.CertPEM}))
	for _, q := range []struct{ name, san, host, cause string }{
		{"a", "b", "b:1", ""}, {"a", "b", "a:1", "valid for b"}, {"a", "::1", "a:1", ""}, {"a", "::1", "c:1", "valid for a"}, {"127.0.0.1", "::1", "127.0.0.1:1", "valid for ::1"},
	} {
		chain := []*x509.Certificate{must.Get(ca.Issue(q.name, time.Hour, q.san)).Cert}
		expect(t, c.Client(q.host).VerifyConnection(tls.ConnectionState{PeerCertificates: chain}), q.cause)
	}
}

func TestCipherSuitesLimitVersions(t *testing.T) {
	for suites, want := range map[string]uint16{
		"TLS_AES_256_GCM_SHA384": tls.VersionTLS13, "TLS_DHE_RSA_WITH_AES_256_GCM_SHA384, TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384": tls.VersionTLS12,
	} {
		if c := must.Get(Load(Settings{"ssl.cipher.suites": suites})).Server(); c.MinVersion != want || c.MaxVersion != want {
			t.Errorf("%s: versions %x to %x", suites, c.MinVersion, c.MaxVersion)
		}
	}
}

func TestReload(t *testing.T) {
	ca, file := authority(), t.TempDir()+"/node.pem"
	write := func(id *certgen.Identity) { must.Get(0, os.WriteFile(file, []byte(id.KeyPEM+id.CertPEM), 0o600)) }
	settings := func() Settings {
		return Settings{"ssl.keystore.type": "PEM", "ssl.keystore.location": file, "ssl.truststore.type": "PEM", "ssl.truststore.certificates": ca.CertPEM}
	}
	write(must.Get(ca.Issue("node", time.Hour, "a")))
	r := must.Get(NewReloader(settings(), true))
	for cause, id := range map[string]*certgen.Identity{
		"": must.Get(ca.Issue("node", time.Hour, "a")), "Private key not provided": {}, "expired": must.Get(ca.Issue("node", -time.Minute, "a")),
		"DistinguishedName": must.Get(ca.Issue("other", time.Hour, "a")), "SubjectAltNames": must.Get(ca.Issue("node", time.Hour, "b")),
		"would refuse": must.Get(authority().Issue("node", time.Hour, "a")),
	} {
		before := r.Config()
		write(id)
		changed, err := r.Reload(settings, true)
		if expect(t, err, cause); changed != (cause == "") || changed == (r.Config() == before) {
			t.Errorf("%q: changed is %v", cause, changed)
		}
		if changed, err := r.Reload(settings, true); changed || err != nil {
			t.Errorf("%q again: %v, %v", cause, changed, err)
		}
		expect(t, r.Refusal(), cause)
	}
}

func FuzzJKS(f *testing.F) {
	f.Add(sampleJKS(authority(), authority()))
	f.Fuzz(func(t *testing.T, b []byte) {
		if certs, err := keystore.JKSCertificates(b, ""); err == nil && len(certs) == 0 {
			t.Error("an empty truststore would stand for the system's")
		}
		if _, err := keystore.JKSIdentities(b, "store-secret", "wrong"); err == nil {
			t.Error("a key was read without its password")
		}
	})
}

func TestJVMTruststoreIsTheDefault(t *testing.T) {
	ca, other, file := authority(), authority(), t.TempDir()+"/trust.jks"
	t.Setenv("KAFKA_OPTS", "-Djavax.net.ssl.trustStore="+file+" -Djavax.net.ssl.trustStorePassword=store-secret")
	_, err := Load(Settings{})
	expect(t, err, file)
	must.Get(0, os.WriteFile(file, sampleJKS(ca, ca), 0o600))
	for want, s := range map[*certgen.Identity]Settings{
		ca: {"ssl.client.auth": "required"}, other: {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": other.CertPEM},
	} {
		if !must.Get(Load(s)).Server().ClientCAs.Equal(pool([]*x509.Certificate{want.Cert})) {
			t.Errorf("%v trusts other authorities", s)
		}
	}
}

// Java accepts negative serial numbers, and some authorities issue them.
func TestNegativeSerialNumber(t *testing.T) {
	cert := authority().Cert
	der := bytes.Clone(cert.Raw)
	der[bytes.Index(der, must.Get(asn1.Marshal(cert.SerialNumber)))+2] = 0x80
	_, err := Load(Settings{"ssl.truststore.type": "PEM", "ssl.truststore.certificates": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))})
	expect(t, err, "")
}

func TestAnEmptyTruststoreFailsOnlyWhereItIsNeeded(t *testing.T) {
	ca, name := authority(), t.TempDir()+"/empty.p12"
	own := must.Get(ca.Issue("node", time.Hour, "host"))
	must.Succeed(t, os.WriteFile(name, must.Get(pkcs12.Modern.WithIterations(1).EncodeTrustStore(nil, "store-secret")), 0o600))
	s := Settings{
		"ssl.keystore.type": "PEM", "ssl.keystore.key": own.KeyPEM, "ssl.keystore.certificate.chain": own.CertPEM,
		"ssl.truststore.location": name, "ssl.truststore.password": "store-secret",
	}
	loaded := must.Get(Load(s))
	_, err := loaded.Authenticate([]*x509.Certificate{own.Cert})
	expect(t, err, "holds no certificate")
	s["ssl.client.auth"] = "requested"
	_, err = Load(s)
	expect(t, err, "holds no certificate")
}
