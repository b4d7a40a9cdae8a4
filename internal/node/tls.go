package node

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/security/tlsconfig"
)

// storeCheckInterval is how often keystore and truststore files are checked for changes.
const storeCheckInterval = 5 * time.Second

func encrypts(protocol string) bool { return strings.HasSuffix(protocol, "SSL") }

// loadTLS loads the stores of every listener that this node serves or connects to.
func (w *ports) loadTLS() (map[string]*tlsconfig.Reloader, error) {
	s := w.cfg.fileLayers()
	served := map[string]bool{}
	peers := []string{s.ControllerListener(), s.InterBrokerListener()}
	for _, name := range peers {
		if encrypts(s.Protocol(name)) && s.Clustered() {
			served[name] = false
		}
	}
	for _, l := range w.listeners {
		if encrypts(l.protocol) {
			served[l.name] = true
		}
	}
	if w.cfg.Admin.TLS {
		served[config.AdminListener] = true
	}
	if w.cfg.Console.TLS {
		served[config.ConsoleListener] = true
	}
	if w.cfg.HTTP.TLS {
		served[config.HTTPListener] = true
	}
	if w.cfg.SchemaRegistry.TLS {
		served[config.SchemaRegistryListener] = true
	}
	stores := map[string]*tlsconfig.Reloader{}
	for _, name := range slices.Sorted(maps.Keys(served)) {
		r, err := tlsconfig.NewReloader(tlsSettings(s, name), slices.Contains(peers, name))
		if err != nil && !served[name] && name != s.ControllerListener() {
			continue // a controller needs the inter-broker listener only for admin queries
		}
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", name, err)
		}
		if err := tlsSettings(s, name).CheckJava(); err != nil {
			return nil, fmt.Errorf("listener %s: %w", name, err)
		}
		if served[name] && len(r.Config().Server().Certificates) == 0 {
			return nil, fmt.Errorf("listener %s uses TLS but has no certificate: "+
				"set ssl.keystore.location, or start from `quire init --secure DIR`", name)
		}
		stores[name] = r
	}
	return stores, nil
}

// httpTLS returns the TLS config of an HTTP listener, which follows reloads, or nil for plain HTTP.
func (w *network) httpTLS(listener string) *tls.Config {
	secure := w.tls[listener]
	if secure == nil {
		return nil
	}
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return httpserver.AskingForCertificates(secure.Config().Server(), w.ownLoginListeners()), nil
	}}
}

func tlsSettings(l config.Layers, listener string) tlsconfig.Settings {
	s := l.WithPrefix("ssl.", "", config.ListenerPrefix(listener))
	if l.Protocol(listener) != "SSL" { // as in Kafka, other listeners ask for a certificate only by their own setting
		s["ssl.client.auth"] = l.WithPrefix("ssl.", config.ListenerPrefix(listener))["ssl.client.auth"]
	}
	if listener != l.ControllerListener() && listener != l.InterBrokerListener() { // as in Kafka, only a client reads it
		delete(s, "ssl.endpoint.identification.algorithm")
	}
	return s
}

// TLSDifferences lists where the TLS listeners of a node admit other peers than Kafka's, each as "LISTENERS: text".
func TLSDifferences(l config.Layers) (all []string, _ error) {
	listeners, err := config.Listeners(l.Static, "listeners")
	if err != nil {
		return nil, err
	}
	affected := map[string][]string{}
	for _, a := range listeners {
		if !encrypts(a.Protocol) {
			continue
		}
		differences, err := tlsSettings(l, a.Name).Differences()
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", a.Name, err)
		}
		for _, text := range differences {
			affected[text] = append(affected[text], a.Name)
		}
	}
	for text, names := range affected {
		all = append(all, strings.Join(names, ", ")+": "+text)
	}
	slices.Sort(all)
	return all, nil
}

// watchStores follows changes of the files. It refuses a new certificate with which isNode would no longer accept this node.
func (w *network) watchStores(isNode func(user string) bool) {
	if len(w.tls) == 0 {
		return
	}
	s := w.cfg.fileLayers()
	for name, r := range w.tls {
		betweenNodes := name == s.ControllerListener() || name == s.InterBrokerListener()
		if betweenNodes && s.Protocol(name) == "SSL" && s.Clustered() {
			r.IsNode = isNode
		}
		if own, _ := r.Config().FirstToExpire(); own != nil {
			if err := tlsconfig.CheckValidity(own); err != nil {
				w.log.Error("clients and other nodes will refuse this listener's certificate", "listener", name, "error", err)
			}
		}
	}
	w.background.Go(func() {
		for timing.Sleep(w.running, storeCheckInterval) {
			w.reloadTLS()
		}
	})
}

// reloadTLS gives new connections the current settings and files. Open connections stay as they are.
func (w *network) reloadTLS() {
	for name, r := range w.tls {
		settings := func() tlsconfig.Settings { return tlsSettings(w.cfg.layers(w.committed()), name) }
		if changed, err := r.Reload(settings, w.ready.Load()); err != nil {
			w.log.Error("cannot reload TLS settings; the previous ones stay in use", "listener", name, "error", err)
		} else if changed {
			w.log.Info("reloaded TLS settings", "listener", name)
		}
	}
}

// controllerCertificate is the first to expire of the controller listener's chain, or nil without TLS.
func (w *network) controllerCertificate() *x509.Certificate {
	r := w.tls[w.cfg.fileLayers().ControllerListener()]
	if r == nil {
		return nil
	}
	own, _ := r.Config().FirstToExpire()
	return own
}

func (w *network) checkTLS(next config.Layers) error {
	for _, name := range slices.Sorted(maps.Keys(w.tls)) {
		if err := w.tls[name].Check(tlsSettings(next, name)); err != nil {
			return fmt.Errorf("listener %s: %w", name, err)
		}
	}
	return nil
}
