package findings

import (
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
)

// expiresWithin is how soon a certificate must expire for a finding. The alert QuireCertificateExpires has the same limit.
const expiresWithin = 30 * 24 * time.Hour

// Certificates checks a listener's certificates. own and trusted are the first to expire in its keystore and its truststore, or nil.
// An expired trusted certificate is not reported, because CA bundles often have one that nobody uses.
func Certificates(node int32, listener string, own, trusted *x509.Certificate, now time.Time) (all []Finding) {
	add := func(problem bool, store string, cert *x509.Certificate, state string) {
		text := fmt.Sprintf("the certificate %q in the %s of listener %s on node %d %s", cert.Subject, store, listener, node, state)
		all = append(all, New(problem, Certificate, text, "replace the file of the "+store+"; the node reloads it").OnNode(node))
	}
	check := func(store string, cert *x509.Certificate) {
		if left := cert.NotAfter.Sub(now); left >= 0 && left < expiresWithin {
			add(false, store, cert, "expires in "+units.FormatAge(left.Milliseconds()))
		}
	}
	if own != nil {
		if now.After(own.NotAfter) {
			add(true, "keystore", own, "has expired, so new connections fail")
		}
		check("keystore", own)
	}
	if trusted != nil {
		check("truststore", trusted)
	}
	return all
}

// RefusedStores reports the listeners that have refused a changed keystore, truststore or revocation list for one cause.
func RefusedStores(node int32, listeners []string, cause string) Finding {
	text := fmt.Sprintf("the certificates on disk are not the ones in use on node %d (%s): %.2000s",
		node, strings.Join(listeners, ", "), cause)
	const fix = "correct the files, or put the old ones back; a restart loads them without comparing them with the old ones"
	return New(false, Certificate, text, fix).OnNode(node)
}
