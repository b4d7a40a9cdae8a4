package node

import (
	"cmp"
	"context"
	"errors"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/auth/oauth"
	"github.com/quire-log/quire/internal/security/tlsconfig"
)

// ports are the node's listeners with their TLS and SASL settings, and its logins at other nodes. They follow from server.properties alone,
// so their SCRAM mechanisms know no user. Only a network serves them.
type ports struct {
	*process
	cfg        *configuration
	listen     listenFunc
	listenHTTP listenFunc // without the socket buffers of Kafka listeners
	tryPort    listenFunc // see tcpport.Probe
	dial       func(ctx context.Context, network, address string) (net.Conn, error)

	listeners   []*listener
	tls         map[string]*tlsconfig.Reloader // by listener name
	adminAccess admin.Access
	openID      *oauth.OpenID // nil without single sign-on

	atControllers, atBrokers peerLogin
}

type listenFunc = func(network, address string) (net.Listener, error)

// readPorts parses the listeners with their TLS and SASL settings. It opens no port. Its errors hold no secret.
func readPorts(p *process, cfg *configuration, o Options) (_ *ports, err error) {
	w := &ports{process: p, cfg: cfg, listen: o.Listen, listenHTTP: o.Listen, tryPort: o.Listen, dial: o.Dial}
	if o.Listen == nil {
		buffers := tcpport.Buffers{
			Send:    socketBuffer(cfg.Network.SendBuffer, sendBuffer, p.log),
			Receive: socketBuffer(cfg.Network.ReceiveBuffer, receiveBuffer, p.log),
		}
		w.listen, w.listenHTTP, w.tryPort = buffers.Listen, tcpport.Listen, tcpport.Probe
	}
	if w.listeners, err = parseListeners(cfg.static); err != nil {
		return nil, err
	}
	if w.tls, err = w.loadTLS(); err != nil {
		return nil, err
	}
	if w.adminAccess, err = admin.ParseAccess(cfg.fileLayers()); err != nil {
		return nil, err
	}
	if err := w.readLogins(); err != nil {
		return nil, err
	}
	if w.openID, err = cfg.singleSignOn(); err != nil {
		return nil, err
	}
	if err := cmp.Or(w.checkConsole(), w.checkRegistry(), w.checkHTTP()); err != nil {
		return nil, err
	}
	if w.atControllers, w.atBrokers, err = w.readPeerLogins(); err != nil {
		return nil, err
	}
	return w, nil
}

// reservePorts is readPorts for a node that starts.
func reservePorts(p *process, cfg *configuration, o Options) (*ports, error) {
	w, err := readPorts(p, cfg, o)
	if err != nil {
		return nil, err
	}
	w.startLogins()
	w.onClose(w.closeListeners)
	return w, w.reserve()
}

// closeListeners frees the ports that are bound and were never served.
func (w *ports) closeListeners() {
	for _, l := range w.listeners {
		if l.bound == nil {
			continue
		}
		if err := l.bound.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			w.log.Warn("cannot close a listener", "listener", l.name, "error", err)
		}
	}
}

// reserve finds out early that a port is taken, before anything is recovered or written. A port that the system chooses
// stays bound, because the node's registration names it.
func (w *ports) reserve() error {
	if err := w.tryHTTPPort("admin.listener", w.cfg.Admin.ConfiguredListener); err != nil {
		return err
	}
	if err := w.tryHTTPPort("console.listener", w.cfg.Console.ConfiguredListener); err != nil {
		return err
	}
	if err := w.tryHTTPPort("http.listener", w.cfg.HTTP.Listener); err != nil {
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

func (w *ports) tryHTTPPort(key, address string) error {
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

// listenerNamed returns a broker listener, or nil.
func (w *ports) listenerNamed(name string) *listener {
	for _, l := range w.listeners {
		if l.name == name && !l.controller {
			return l
		}
	}
	return nil
}

// endpoints are the controller listeners or the broker listeners, as other nodes reach them.
func (w *ports) endpoints(ofController bool) (endpoints []metadata.Endpoint) {
	for _, l := range w.listeners {
		if l.controller == ofController {
			endpoints = append(endpoints, l.endpoint())
		}
	}
	return endpoints
}

// registration describes this process as a broker.
func (w *ports) registration(id int32, clusterID string, dirs [][16]byte) kmsg.BrokerRegistrationRequest {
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
	if w.cfg.namesGroupsClaim() {
		features = append(features, metadata.RangeOf(private.GroupsClaimFeature))
	}
	for _, f := range features {
		r.Features = append(r.Features, kmsg.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	r.Rack = w.cfg.Broker.Rack
	return r
}
