package node

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A network has the node's Kafka listeners with their TLS and SASL settings, and the dialers with which it reaches other nodes.
type network struct {
	*process
	cfg     *configuration
	listen  func(network, address string) (net.Listener, error)
	tryPort func(network, address string) (net.Listener, error) // see tcpport.Probe
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
	// committed returns the committed metadata, which has the SCRAM users and the dynamic TLS settings.
	committed func() *metadata.Image
	access    *access

	listeners   []*listener
	tls         map[string]*tlsconfig.Reloader // by listener name
	adminAccess admin.Access
	openID      *oauth.OpenID // nil without single sign-on
	loopback    loopbackWarnings
	servers     []*wire.Server // share the connection limits
	hosts       hostResolver
	serving     sync.WaitGroup

	controllerDialer peer.Dialer
	brokerDialer     peer.Dialer
}

// readSettings parses the listeners with their TLS and SASL settings. It opens no port. Its errors hold no secret.
func (w *network) readSettings() (err error) {
	if w.listeners, err = parseListeners(w.cfg.static); err != nil {
		return err
	}
	return w.readLogins()
}

// reservePorts finds out early that a port is taken, before anything is recovered or written. A port that the system chooses
// stays bound, because the node's registration names it.
func (w *network) reservePorts() error {
	if err := w.tryHTTPPort("admin.listener", w.cfg.Admin.ConfiguredListener); err != nil {
		return err
	}
	if err := w.tryHTTPPort("console.listener", w.cfg.Console.ConfiguredListener); err != nil {
		return err
	}
	if err := w.tryHTTPPort("schema.registry.listener", w.cfg.SchemaRegistry.Listener); err != nil {
		return err
	}
	for _, l := range w.listeners {
		if l.unopened {
			continue
		}
		listen := w.tryPort
		if l.dynamic {
			listen = w.listen
		}
		if err := l.bind(listen); err != nil {
			return err
		}
		if l.dynamic {
			continue
		}
		// Until the node is ready, a client is better refused than kept waiting.
		if err := l.release(); err != nil {
			return err
		}
	}
	return nil
}

func (w *network) tryHTTPPort(key, address string) error {
	if address == "" {
		return nil
	}
	l, err := w.tryPort("tcp", address)
	if err == nil {
		err = l.Close()
	}
	if err != nil {
		return &ListenerError{Key: key, Err: err}
	}
	return nil
}

// A ListenerError says that an HTTP listener cannot be used.
type ListenerError struct {
	Key string // one of config.HTTPListeners
	Err error
}

func (e *ListenerError) Error() string { return e.Key + ": " + e.Err.Error() }

func (e *ListenerError) Unwrap() error { return e.Err }

// serve opens the controller listeners or the broker listeners.
func (w *network) serve(server *wire.Server, controller bool) error {
	var listeners []*listener
	for _, l := range w.listeners {
		if l.controller != controller || l.unopened {
			continue
		}
		listeners = append(listeners, l)
		if err := l.bind(w.listen); err != nil {
			return err
		}
	}
	for _, l := range listeners {
		w.serving.Go(func() {
			if err := server.Serve(wire.Listener{Name: l.name, Listener: l.bound, Login: l.login, TLS: w.tls[l.name]}); err != nil {
				w.log.Error("a listener failed", "listener", l.name, "error", err)
			}
		})
		w.log.Info("serving", "listener", l.name, "protocol", l.protocol,
			"address", l.bound.Addr().String(), "node", w.id, "cluster", w.clusterID)
	}
	return nil
}

// shutDown cuts the connections of a server, which may be nil, and waits for their requests. The node's context has ended.
func (w *network) shutDown(server *wire.Server) {
	if server == nil {
		return
	}
	if err := server.Shutdown(w.running); err != nil {
		w.log.Debug("closed connections with requests in progress", "error", err)
	}
}

// close waits for the accept loops of the servers, which have been shut down, and frees the ports that were never served.
func (w *network) close() {
	w.serving.Wait()
	for _, l := range w.listeners {
		if l.bound == nil {
			continue
		}
		if err := l.bound.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			w.log.Warn("cannot close a listener", "listener", l.name, "error", err)
		}
	}
}

// listenerNamed returns a broker listener, or nil.
func (w *network) listenerNamed(name string) *listener {
	for _, l := range w.listeners {
		if l.name == name && !l.controller {
			return l
		}
	}
	return nil
}

// endpoints are the controller listeners or the broker listeners, as other nodes reach them.
func (w *network) endpoints(ofController bool) (endpoints []metadata.Endpoint) {
	for _, l := range w.listeners {
		if l.controller == ofController {
			endpoints = append(endpoints, l.endpoint())
		}
	}
	return endpoints
}

// advertised returns this node's address for a connection: the advertised one. As in Kafka, the machine's name replaces a
// missing host. Where Kafka would not start or would name no leader, it is the address that the client dialled.
func (w *network) advertised(c *wire.Conn) (host string, port int32, ok bool) {
	l := w.listenerNamed(c.Listener())
	if l == nil {
		return "", 0, false
	}
	if l.advertisedHost != "" {
		w.loopback.check(w.log, l, c.RemoteIP(), c.LocalAddr())
		return l.advertisedHost, int32(l.advertisedPort), true
	}
	if l.hostless {
		if name, resolves := l.machineName(); resolves {
			return name, int32(l.advertisedPort), true
		}
	}
	host, port = splitAddr(c.LocalAddr())
	return host, port, true
}

// registration describes this process as a broker.
func (w *network) registration(id int32, clusterID string, dirs [][16]byte) kmsg.BrokerRegistrationRequest {
	r := kmsg.BrokerRegistrationRequest{
		BrokerID: id, ClusterID: clusterID, IncarnationID: w.incarnation, LogDirs: dirs, PreviousBrokerEpoch: -1,
	}
	for _, e := range w.endpoints(false) {
		r.Listeners = append(r.Listeners, kmsg.BrokerRegistrationRequestListener{
			Name: e.Listener, Host: e.Host, Port: e.Port, SecurityProtocol: e.Protocol,
		})
	}
	features := metadata.SupportedFeatures(private.RulesFeature)
	if w.cfg.fileLayers().Clustered() || len(w.endpoints(true)) > 0 { // other nodes can join
		features = metadata.SupportedFeatures(private.BrokerFeatures...)
	}
	if w.cfg.servesSchemas() {
		features = append(features, metadata.RangeOf(private.RegistryFeature))
	}
	for _, f := range features {
		r.Features = append(r.Features, kmsg.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	r.Rack = w.cfg.Broker.Rack
	return r
}

// probe lets this node check for others whether a broker answers. It keeps no connection open.
func (w *network) probe() liveness.Probe {
	return peer.NewBrokers(&w.brokerDialer, w.cfg.fileLayers().InterBrokerListener(), w.committed).Probe
}
