package node

import (
	"sync"

	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A network serves the ports of a node that knows its identity and has its metadata, and reaches other nodes.
type network struct {
	ports
	identity
	// committed returns the committed metadata, which has the SCRAM users and the dynamic TLS settings.
	committed        func() *metadata.Image
	controllerDialer *peer.Dialer

	loopback loopbackWarnings
	servers  []*wire.Server // share the connection limits
	hosts    hostResolver
	serving  sync.WaitGroup // the accept loops
}

func newNetwork(reserved *ports, s *store) *network {
	w := &network{
		ports: *reserved, identity: s.identity, committed: s.metadata.committed,
		controllerDialer: reserved.dialer(reserved.atControllers, s.identity, nil),
	}
	w.cfg, w.listeners = s.cfg, nil
	local := newLocalUsers(w.cfg, w.committed)
	for _, l := range reserved.listeners {
		w.listeners = append(w.listeners, w.withStoredUsers(*l, local))
	}
	if w.openID != nil {
		w.openID = w.openID.In(local)
	}
	w.onClose(w.closeListeners)
	w.onClose(w.serving.Wait)
	w.reloadTLS()
	return w
}

// brokers returns a way to the brokers of an image, with a dialer of its own.
func (w *network) brokers(image func() *metadata.Image) *peer.Brokers {
	return peer.NewBrokers(w.dialer(w.atBrokers, w.identity, image), w.cfg.fileLayers().InterBrokerListener(), image)
}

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

// shutDown cuts the connections of a server, and waits for their requests. The node's context has ended.
func (w *network) shutDown(server *wire.Server) {
	if err := server.Shutdown(w.running); err != nil {
		w.log.Debug("closed connections with requests in progress", "error", err)
	}
}

// advertised returns this node's address for a connection: the advertised one. As in Kafka, the machine's name replaces a
// missing host. Where Kafka would not start or would name no leader, it is the address that the client dialled.
func (w *network) advertised(c *wire.Conn) (host string, port int32, ok bool) {
	l := w.listenerNamed(c.Listener())
	if l == nil {
		host, port = splitAddr(c.LocalAddr())
		return host, port, c.Listener() == ownListenerName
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

// probe lets this node check for others whether a broker answers. It keeps no connection open.
func (w *network) probe() liveness.Probe {
	return w.brokers(w.committed).Probe
}
