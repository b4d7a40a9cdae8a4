package node

import (
	"context"
	"net"
	"slices"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/wire"
)

// reservePorts finds out early that a port is taken, before anything is recovered or written. A port that the system chooses is bound
// for good, since the node's registration names it.
func (n *Node) reservePorts() error {
	for _, http := range [][2]string{{"admin.listener", n.cfg.Admin.ConfiguredListener}, {"console.listener", n.cfg.Console.ConfiguredListener}} {
		key, address := http[0], http[1]
		if address == "" {
			continue
		}
		l, err := n.options.Listen("tcp", address)
		if err != nil {
			return &ListenerError{Key: key, Err: err}
		}
		l.Close()
	}
	for _, l := range n.listeners {
		if l.unopened {
			continue
		}
		if err := l.bind(n.options.Listen); err != nil {
			return err
		}
		if l.dynamic {
			continue
		}
		// Until the node is ready a client had better be refused than kept waiting.
		l.bound.Close()
		l.bound = nil
	}
	return nil
}

func (n *Node) listenerNamed(name string) *listener {
	for _, l := range n.listeners {
		if l.name == name && !l.controller {
			return l
		}
	}
	return nil
}

func (n *Node) newServer(apis []wire.API) *wire.Server {
	return wire.NewServer(apis, wire.Limits{
		RequestBytesMax: n.cfg.Network.RequestBytesMax,
		OnLogin:         n.auditLogin,
		QueuedBytesMax:  n.queuedBytesMax(),
		IdleMax:         n.cfg.Network.IdleMax,
	}, n.loggers.named(loggerWire))
}

// asReport is for an API that carries the requests of an HTTP server. A panic closes only its connection, as it does there.
func asReport(api wire.API) wire.API {
	handle := api.Handle
	api.Handle = func(ctx context.Context, req *wire.Request) (resp wire.Response) {
		if err := panics.Contain(func() error { resp = handle(ctx, req); return nil }); err != nil {
			return wire.Close(err)
		}
		return resp
	}
	return api
}

// listen opens the controller listeners or the broker listeners.
func (n *Node) listen(server *wire.Server, controller bool) error {
	listeners := slices.DeleteFunc(slices.Clone(n.listeners), func(l *listener) bool { return l.controller != controller || l.unopened })
	for _, l := range listeners {
		if err := l.bind(n.options.Listen); err != nil {
			return err
		}
	}
	for _, l := range listeners {
		n.serving.Go(func() {
			if err := server.Serve(wire.Listener{Name: l.name, Listener: l.bound, Login: l.login, TLS: n.tls[l.name]}); err != nil {
				n.log.Error("a listener failed", "listener", l.name, "error", err)
			}
		})
		n.log.Info("serving", "listener", l.name, "protocol", l.protocol, "address", l.bound.Addr().String(), "node", n.id, "cluster", n.clusterID)
	}
	return nil
}

// Addr is where this machine reaches the first broker listener, or the first controller listener of a node that is no broker.
func (n *Node) Addr() string {
	for _, l := range n.listeners {
		if l.controller && n.broker != nil {
			continue
		}
		host, port := splitAddr(l.bound.Addr())
		if wildcard(host) {
			host = "localhost"
		}
		return net.JoinHostPort(host, itoa(int(port)))
	}
	return ""
}
