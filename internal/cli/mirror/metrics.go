package mirror

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/security/auth"
)

const (
	metricsConnectionsMax = 64
	metricsUser           = "metrics"
	// wrongPasswordDelay makes guesses use up the connections.
	wrongPasswordDelay = 100 * time.Millisecond
)

// metricsFlags say where a mirror serves its metrics, and to whom.
type metricsFlags struct {
	address, passwordFile string
	isPublic              bool
}

func defineMetricsFlags(flags *pflag.FlagSet) *metricsFlags {
	f := &metricsFlags{}
	flags.StringVar(&f.address, "metrics-listener", "", "serve /metrics for Prometheus on this `HOST:PORT`")
	flags.StringVar(&f.passwordFile, "metrics-password-file", "", "require the user metrics and the password in `FILE` for /metrics")
	flags.BoolVar(&f.isPublic, "metrics-public", false, "serve /metrics to anybody, although the target needs a login")
	return f
}

// users returns who may read the metrics, or nil for anybody. The metrics name topics, so they need a login if the target does.
func (f *metricsFlags) users(target *connect.Connection) (*auth.Plain, error) {
	if f.address == "" || f.isPublic {
		return nil, nil
	}
	if f.passwordFile == "" {
		props, err := target.Properties()
		if err == nil && props.IdentifiesClient() {
			err = command.Usagef("the target needs a login, and the metrics name its topics: " +
				"add --metrics-password-file FILE, or --metrics-public")
		}
		return nil, err
	}
	text, err := textfile.Read(f.passwordFile)
	if err != nil {
		return nil, fmt.Errorf("--metrics-password-file: %w", err)
	}
	password := strings.TrimSpace(string(text))
	if password == "" {
		return nil, fmt.Errorf("--metrics-password-file: %s is empty", f.passwordFile)
	}
	return auth.NewPlain(map[string]string{metricsUser: password}), nil
}

// onlyFor refuses everybody but users, unless that is nil.
func onlyFor(users *auth.Plain, next http.Handler) http.Handler {
	if users == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); users.Verify(user, password) {
			next.ServeHTTP(w, r)
			return
		}
		time.Sleep(wrongPasswordDelay)
		w.Header().Set("WWW-Authenticate", `Basic realm="Quire", charset="UTF-8"`)
		http.Error(w, "the user metrics and the password of --metrics-password-file are required", http.StatusUnauthorized)
	})
}

func (c *mirrorCommand) serveMetrics(address string, users *auth.Plain, metrics *collector) (stop func(), _ error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics, collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	routes := http.NewServeMux()
	routes.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	log := slog.New(slog.NewTextHandler(c.env.Stderr, nil))
	guarded := onlyFor(users, routes)
	server := httpserver.Start(listener, httpserver.Options{Handler: guarded, ConnectionsMax: metricsConnectionsMax, Log: log})
	c.say("Serving metrics at http://%s/metrics", listener.Addr())
	return server.Close, nil
}

// A collector has the metrics of a mirror, once that has started.
type collector struct {
	mirror atomic.Pointer[copying.Mirror]
}

func (*collector) Describe(chan<- *prometheus.Desc) {}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	m := c.mirror.Load()
	if m == nil {
		return
	}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	var (
		copied   = desc("quire_mirror_copied_bytes_total", "Bytes of batches that this process has written to the target.")
		failures = desc("quire_mirror_failures", "Kinds of work that keep failing, such as creating topics or copying group offsets.")
		groups   = desc("quire_mirror_group_offsets_age_seconds", "Seconds by which the target's group offsets are behind the source's.")
		records  = desc("quire_mirror_lag_records", "Offsets that a copy lacks. Absent while that is not known.", "topic")
		seconds  = desc("quire_mirror_lag_seconds", "Seconds by which a copy is behind its source.", "topic")
		stopped  = desc("quire_mirror_stopped", "1 if a partition of a copy has stopped and needs an operator.", "topic")
	)
	status, bytes := m.Status()
	ch <- prometheus.MustNewConstMetric(copied, prometheus.CounterValue, float64(bytes))
	ch <- prometheus.MustNewConstMetric(failures, prometheus.GaugeValue, float64(status.Failures))
	if !status.GroupsCopied.IsZero() {
		ch <- prometheus.MustNewConstMetric(groups, prometheus.GaugeValue, time.Since(status.GroupsCopied).Seconds())
	}
	for _, t := range status.Topics {
		if t.LagRecords != nil {
			ch <- prometheus.MustNewConstMetric(records, prometheus.GaugeValue, float64(*t.LagRecords), t.Topic)
		}
		var isStopped float64
		if t.State == mirror.Stopped {
			isStopped = 1
		}
		ch <- prometheus.MustNewConstMetric(seconds, prometheus.GaugeValue, *t.LagSeconds, t.Topic)
		ch <- prometheus.MustNewConstMetric(stopped, prometheus.GaugeValue, isStopped, t.Topic)
	}
}
