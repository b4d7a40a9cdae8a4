package admin

import (
	"crypto/x509"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/security/tlsconfig"
)

type tlsMetrics struct {
	listeners map[string]*tlsconfig.Reloader
	expiry    *prometheus.Desc
}

func newTLSMetrics(listeners map[string]*tlsconfig.Reloader) tlsMetrics {
	return tlsMetrics{listeners, prometheus.NewDesc("quire_tls_certificate_expiry_days",
		"Days until the first certificate in a listener's keystore or truststore expires; negative after that.", []string{"listener", "store"}, nil)}
}

func (m tlsMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- m.expiry }

func (m tlsMetrics) Collect(ch chan<- prometheus.Metric) {
	for listener, r := range m.listeners {
		own, trusted := r.Config().FirstToExpire()
		for store, cert := range map[string]*x509.Certificate{"keystore": own, "truststore": trusted} {
			if cert != nil {
				ch <- prometheus.MustNewConstMetric(m.expiry, prometheus.GaugeValue, time.Until(cert.NotAfter).Hours()/24, listener, store)
			}
		}
	}
}
