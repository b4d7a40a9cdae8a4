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
	expiresAt *prometheus.Desc
}

func newTLSMetrics(listeners map[string]*tlsconfig.Reloader) tlsMetrics {
	labels := []string{"listener", "store"}
	return tlsMetrics{
		listeners: listeners,
		expiry: prometheus.NewDesc("quire_tls_certificate_expiry_days",
			"Days until the first certificate in a listener's keystore or truststore expires; negative after that.", labels, nil),
		expiresAt: prometheus.NewDesc("quire_tls_certificate_expiry_timestamp_seconds",
			"When the first certificate in a listener's keystore or truststore expires.", labels, nil),
	}
}

func (m tlsMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- m.expiry
	ch <- m.expiresAt
}

func (m tlsMetrics) Collect(ch chan<- prometheus.Metric) {
	for listener, r := range m.listeners {
		own, trusted := r.Config().FirstToExpire()
		for store, cert := range map[string]*x509.Certificate{"keystore": own, "truststore": trusted} {
			if cert != nil {
				ch <- prometheus.MustNewConstMetric(m.expiry, prometheus.GaugeValue, time.Until(cert.NotAfter).Hours()/24, listener, store)
				ch <- prometheus.MustNewConstMetric(m.expiresAt, prometheus.GaugeValue, float64(cert.NotAfter.Unix()), listener, store)
			}
		}
	}
}
