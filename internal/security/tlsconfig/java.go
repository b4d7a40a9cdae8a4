package tlsconfig

import (
	"crypto/tls"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/fileurl"
	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/auth"
)

// javaRestriction matches the system and security properties by which a JVM admits fewer peers.
var javaRestriction = lazy.Regexp(`^(jdk\.tls\.(disabledAlgorithms|namedGroups|server\.(protocols|cipherSuites|SignatureSchemes))|` +
	`jdk\.certpath\.disabledAlgorithms|jdk\.security\.caDistrustPolicies|ocsp\.enable|security\.provider\.\d+|com\.redhat\.fips)$`)

// CheckJava refuses the settings and JVM options that restrict Java's TLS in a way that Go's cannot follow.
func (s Settings) CheckJava() error {
	if key := config.NeedsJavaProvider(s); key != "" {
		return &ValueError{key, s[key], "Quire cannot load Java security providers"}
	}
	properties := auth.SystemProperties(auth.JVMOptions())
	if name := fileurl.Name(strings.TrimPrefix(strings.TrimPrefix(properties["java.security.properties"], "="), "file:")); name != "" {
		text, err := textfile.Read(name)
		if err != nil {
			return fmt.Errorf("-Djava.security.properties may restrict TLS, and cannot be read: %w", err)
		}
		file, err := config.ParseProperties(strings.NewReader(string(text)))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		maps.Copy(properties, file.Values)
	}
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if value := strings.TrimSpace(properties[key]); javaRestriction().MatchString(key) && value != "" && value != "false" {
			return fmt.Errorf("the JVM property %s restricts TLS, and would be ignored: use ssl.enabled.protocols, ssl.cipher.suites or ssl.crl.location, and remove it", key)
		}
	}
	return nil
}

// Differences lists where a listener with these settings admits other peers than Kafka's.
func (s Settings) Differences() (all []string, _ error) {
	c, err := Load(s)
	if err != nil {
		return nil, err
	}
	note := func(applies bool, format string, args ...any) {
		if applies {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	var missing []string
	for _, name := range s.list("ssl.cipher.suites") {
		if !slices.ContainsFunc(c.base.CipherSuites, func(id uint16) bool { return tls.CipherSuiteName(id) == name }) {
			missing = append(missing, name)
		}
	}
	note(true, "The JDK's java.security is not read, so its disabled algorithms and key sizes do not apply. Quire refuses SHA-1 signatures, DSA keys, RSA keys below 1024 bits, and TLS below 1.2.")
	note(len(c.base.CipherSuites) == 0, "Clients that offer only DHE or RSA key exchange, or only CBC suites with SHA-2, are refused.")
	note(len(missing) > 0, "Clients that offer only %s are refused.", strings.Join(missing, ", "))
	note(c.base.GetConfigForClient != nil, "A TLS 1.3 client must offer a listed cipher suite, but may be given another that it offers.")
	if c.base.ClientAuth == tls.NoClientCert {
		return all, nil
	}
	note(c.trusted == nil, "There is no truststore, so clients of the system's authorities are admitted, not those of the JDK's cacerts.")
	note(true, "A client certificate whose key usage lacks digitalSignature is admitted.")
	note(true, "A client certificate is refused if it is signed by RSA-PSS with a salt of another length than its hash, "+
		"or if its key is of the type Ed448 or RSASSA-PSS.")
	note(true, "A client certificate is refused if it has a malformed URI, or a character such as _ or @ in a PrintableString.")
	note(true, "A client certificate is refused if it has an e-mail address that is not ASCII, "+
		"a CRL distribution point with a relative name, or a URN below an authority with name constraints.")
	note(c.revocation == nil, "No revocation is checked: set ssl.crl.location if Kafka's JVM or a plug-in checks it.")
	note(c.revocation != nil, "The revocation check uses complete lists from ssl.crl.location or over HTTP. A certificate that has only OCSP or LDAP is refused.")
	for _, ca := range c.trusted {
		note(time.Now().After(ca.NotAfter), "The trusted certificate %q has expired, so its clients are refused; Java admits them.", ca.Subject)
		note(extension(ca, oidNameConstraints).Value != nil,
			"The trusted certificate %q has name constraints, so clients outside them are refused; Java admits them.", ca.Subject)
		note(ca.MaxPathLenZero || ca.MaxPathLen > 0,
			"The trusted certificate %q limits the length of chains, so longer ones are refused; Java admits them.", ca.Subject)
		note(len(asJavaReads(ca).UnhandledCriticalExtensions) > 0,
			"The trusted certificate %q has an unknown critical extension, so its clients are refused; Java admits them.", ca.Subject)
		note(ca.Version == 3 && !ca.IsCA, "The trusted certificate %q is not an authority, so certificates that it signed are refused.", ca.Subject)
	}
	return all, nil
}
