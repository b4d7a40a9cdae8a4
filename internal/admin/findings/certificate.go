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

// Stores has the certificates that expire first in a listener's keystore and truststore. Either may be nil.
type Stores struct {
	Listener     string
	Own, Trusted *x509.Certificate
}

// Certificates checks the certificates of a node's listeners. Listeners that share a certificate share its finding.
// An expired trusted certificate is not reported, because CA bundles often have one that nobody uses.
func Certificates(node int32, stores []Stores, now time.Time) (all []Finding) {
	type expiry struct {
		store, subject string
		left           time.Duration
	}
	var expiries []expiry
	listeners := map[expiry][]string{}
	check := func(listener, store string, cert *x509.Certificate) {
		e := expiry{store, cert.Subject.String(), cert.NotAfter.Sub(now)}
		if e.left < expiresWithin && listeners[e] == nil {
			expiries = append(expiries, e)
		}
		listeners[e] = append(listeners[e], listener)
	}
	for _, s := range stores {
		if s.Own != nil {
			check(s.Listener, "keystore", s.Own)
		}
		if s.Trusted != nil && !now.After(s.Trusted.NotAfter) {
			check(s.Listener, "truststore", s.Trusted)
		}
	}
	for _, e := range expiries {
		state := "has expired, so new connections fail"
		if e.left >= 0 {
			state = "expires in " + units.FormatAge(e.left.Milliseconds())
		}
		text := fmt.Sprintf("the certificate %q in the %s of listener %s on node %d %s",
			e.subject, e.store, strings.Join(listeners[e], ", "), node, state)
		all = append(all, New(e.left < 0, Certificate, text, "replace the file of the "+e.store+"; the node reloads it").OnNode(node))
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
