package node

import (
	"errors"
	"strings"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/httprecords"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/calls"
)

func (c *configuration) servesHTTP() bool { return strings.TrimSpace(c.HTTP.Listener) != "" }

func (w *ports) httpExposure() httpserver.Exposure {
	e := w.exposureBesideKafka("http", w.cfg.HTTP.Listener, config.HTTPListener, w.cfg.HTTP.AllowInsecure)
	e.Name = "HTTP listener"
	return e
}

// checkHTTP refuses an http.listener that is less protected than the Kafka listeners.
func (w *ports) checkHTTP() error {
	if !w.cfg.servesHTTP() {
		return nil
	}
	err := w.httpExposure().Check(w.ownLoginListeners())
	if !w.cfg.isBroker() {
		err = errors.New("only a broker serves records: remove the setting from this controller")
	}
	if err != nil {
		return &ListenerError{Key: "http.listener", Err: err}
	}
	return nil
}

// kafkaCalls runs Kafka's requests for the callers of the console and of http.listener.
func (h *services) kafkaCalls(brokers calls.Brokers) calls.Kafka {
	return calls.Kafka{NodeID: h.id, Server: func() *wire.Server { return h.server }, Image: h.broker.image, Brokers: brokers}
}

// listenHTTP opens http.listener, if it is set.
func (h *services) listenHTTP() (*httpserver.Server, error) {
	if !h.cfg.servesHTTP() {
		return nil, nil
	}
	l, err := h.net.listenHTTP("tcp", h.cfg.HTTP.Listener)
	if err != nil {
		return nil, &ListenerError{Key: "http.listener", Err: err}
	}
	brokers := h.net.brokers(h.broker.newest.Load) // so that its callers cannot use up the connections of the coordinators
	h.onClose(brokers.Close)
	o := httprecords.Options{
		ClusterID: h.clusterID, Image: h.broker.published, Kafka: h.kafkaCalls(brokers), MinISR: h.cfg.minISR, Schemas: h.schemaRegistry,
		Listeners: h.loginListeners, Exposure: h.net.httpExposure(), TLS: h.net.httpTLS(config.HTTPListener),
		Origins: h.cfg.HTTP.AllowedOrigins, Hosts: h.net.hostsOf(h.cfg.HTTP.Listener, h.cfg.HTTP.AllowedHosts),
		Authorizer: h.access.authorizer, Audit: h.access.audit, Memory: h.memory, Log: h.log,
	}
	if h.cfg.servesSchemas() {
		o.Registry = h.builtInRegistry
	}
	server := httprecords.Start(l, o)
	h.closeFirst(server.Close)
	h.log.Info("serving records over HTTP", "url", server.URL())
	return server.Server, nil
}

// HTTPURL is the URL at which records are written and read, "" if there is none.
func (n *Node) HTTPURL() string { return n.http.records.URL() }
