// Package scrape serves the metrics of a command that runs for long.
package scrape

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/security/auth"
)

const (
	metricsConnectionsMax = 64
	metricsUser           = "metrics"
	// wrongPasswordDelay makes guesses use up the connections.
	wrongPasswordDelay = 100 * time.Millisecond
)

// Flags say where a command serves its metrics, and to whom.
type Flags struct {
	address, passwordFile string
	isPublic              bool
	cluster               string
	allowed               *auth.Plain // nil: anybody
}

// Define takes the word by which the command calls its cluster.
func Define(flags *pflag.FlagSet, cluster string) *Flags {
	f := &Flags{cluster: cluster}
	flags.StringVar(&f.address, "metrics-listener", "", "serve /metrics for Prometheus on this `HOST:PORT`")
	flags.StringVar(&f.passwordFile, "metrics-password-file", "", "require the user metrics and the password in `FILE` for /metrics")
	flags.BoolVar(&f.isPublic, "metrics-public", false, "serve /metrics to anybody, although the "+cluster+" needs a login")
	return f
}

// Check decides who may read the metrics. It must come before Serve.
func (f *Flags) Check(cluster *connect.Connection) (err error) {
	f.allowed, err = f.users(cluster)
	return err
}

// users returns nil for anybody. The metrics name topics, so they need a login if the cluster does.
func (f *Flags) users(cluster *connect.Connection) (*auth.Plain, error) {
	if f.address == "" || f.isPublic {
		return nil, nil
	}
	if f.passwordFile == "" {
		props, err := cluster.Properties()
		if err == nil && props.IdentifiesClient() {
			err = command.Usagef("the %s needs a login, and the metrics name its topics: "+
				"add --metrics-password-file FILE, or --metrics-public", f.cluster)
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

// Serve does nothing without --metrics-listener.
func (f *Flags) Serve(env command.Env, metrics prometheus.Collector) (stop func(), _ error) {
	if f.address == "" {
		return func() {}, nil
	}
	listener, err := net.Listen("tcp", f.address)
	if err != nil {
		return nil, fmt.Errorf("--metrics-listener: %w", err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics, collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	routes := http.NewServeMux()
	routes.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	log := slog.New(slog.NewTextHandler(env.Stderr, nil))
	guarded := onlyFor(f.allowed, routes)
	server := httpserver.Start(listener, httpserver.Options{Handler: guarded, ConnectionsMax: metricsConnectionsMax, Log: log})
	fmt.Fprintf(env.Stdout, "Serving metrics at http://%s/metrics\n", listener.Addr())
	return server.Close, nil
}
