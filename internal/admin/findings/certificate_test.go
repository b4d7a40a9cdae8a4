package findings

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestCertificates(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	expiresIn := func(days time.Duration) *x509.Certificate {
		return &x509.Certificate{NotAfter: now.Add(days * 24 * time.Hour)}
	}
	for name, c := range map[string]struct {
		own, trusted *x509.Certificate
		findings     int
		problem      bool
	}{
		"no stores":            {},
		"valid":                {own: expiresIn(31), trusted: expiresIn(31)},
		"both expire":          {own: expiresIn(1), trusted: expiresIn(29), findings: 2},
		"own has expired":      {own: expiresIn(-1), findings: 1, problem: true},
		"an unused authority ": {own: expiresIn(90), trusted: expiresIn(-900)},
	} {
		got := Certificates(1, []Stores{{"SSL", c.own, c.trusted}, {"CONTROLLER", c.own, c.trusted}}, now)
		if len(got) != c.findings || (len(got) > 0 && got[0].Problem != c.problem) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
