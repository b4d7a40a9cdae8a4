package admin

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/clients"
	"github.com/quire-log/quire/internal/wire/readings"
)

// An Observer counts the requests that the broker handles and the bytes of each topic. It also keeps the table of clients,
// and records fetches that are out of range.
type Observer struct {
	requests *prometheus.CounterVec
	errors   *prometheus.CounterVec
	closed   *prometheus.CounterVec
	bytesIn  *prometheus.CounterVec
	bytesOut *prometheus.CounterVec
	seconds  *prometheus.HistogramVec

	traffic  topicTraffic
	clients  *clients.Table
	readings *readings.Table

	storageEvents *storage.EventRing
	groupEvents   *GroupEvents
}

func newObserver(o Options) *Observer {
	ob := &Observer{storageEvents: o.StorageEvents, groupEvents: o.GroupEvents, clients: clients.NewTable(clientsMax())}
	ob.traffic.image, ob.readings = o.Image, readings.NewTable(readingsMax())
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, append([]string{"api"}, labels...))
	}
	ob.requests = counter("quire_requests_total", "Requests handled, by API.")
	ob.errors = counter("quire_request_errors_total", "Error codes in responses, by API and error name. Each partition counts separately.",
		"error")
	ob.closed = counter("quire_requests_refused_total", "Requests that caused their connection to be closed, by API.")
	ob.bytesIn = counter("quire_request_bytes_total", "Bytes of request bodies, by API.")
	ob.bytesOut = counter("quire_streamed_bytes_total", "Bytes of streamed responses, such as fetched records, by API.")
	ob.seconds = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "quire_request_seconds", Help: "Request handling time, including waits, by API.",
		Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10},
	}, []string{"api"})
	return ob
}

func (ob *Observer) register(registry *prometheus.Registry) {
	registry.MustRegister(ob.requests, ob.errors, ob.closed, ob.bytesIn, ob.bytesOut, ob.seconds, &ob.traffic)
}

// Measure wraps a handler so that /metrics counts its requests. The series are looked up once, not per request.
func (ob *Observer) Measure(key kmsg.Key, handle wire.Handler) wire.Handler {
	name := key.Name()
	countError := func(client *clients.Client, code *kerr.Error) {
		ob.errors.WithLabelValues(name, code.Message).Inc()
		if code != kerr.MemberIDRequired && code != kerr.RebalanceInProgress { // these are steps of every join
			client.Failed(name, code.Message)
		}
	}
	requests := ob.requests.WithLabelValues(name)
	closed := ob.closed.WithLabelValues(name)
	in := ob.bytesIn.WithLabelValues(name)
	out := ob.bytesOut.WithLabelValues(name)
	seconds := ob.seconds.WithLabelValues(name)
	record := func(resp wire.Response, client *clients.Client, received time.Time) wire.Response {
		requests.Inc()
		resp.ErrorCodes(func(code int16) { countError(client, kerr.TypedErrorForCode(code)) })
		if b := resp.Body(); b != nil {
			out.Add(float64(b.Len()))
		}
		if reason, closes := resp.Closes(); closes {
			closed.Inc()
			if reason != nil && !errors.Is(reason, context.Canceled) { // otherwise the client has left during a wait
				client.Failed(name, "disconnected: "+reason.Error())
			}
		}
		seconds.Observe(time.Since(received).Seconds())
		return resp
	}
	return func(ctx context.Context, req *wire.Request) wire.Response {
		in.Add(float64(len(req.Body)))
		client := ob.countForClient(key, req)
		resp := handle(ctx, req)
		received := req.Received // copied, because a deferred response outlives req
		if !resp.Pending() {
			return record(resp, client, received) // this path allocates no closure
		}
		return resp.After(func(resp wire.Response) wire.Response { return record(resp, client, received) })
	}
}

// countForClient returns the row of a request's sender, or nil. The requests before a login have no user yet, and get no row.
// Of those without a connection, only the callers of http.listener get one.
func (ob *Observer) countForClient(key kmsg.Key, req *wire.Request) *clients.Client {
	s, conn := req.Session(), req.Conn
	who := clients.Key{User: s.Principal.Name, ID: s.ClientID, Host: s.Host}
	switch {
	case conn == nil && s.ClientID == private.HTTPClientID:
		req.Row = ob.clients.Bind(nil, who, req.Received)
		req.Row.Disconnect()
	case conn == nil || key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate:
		return nil
	default:
		who.Password = conn.Password()
		who.Software, who.Version = conn.ClientSoftware()
		conn.Client = ob.clients.Bind(conn.Client, who, req.Received)
	}
	var produceBytes int64
	if key == kmsg.Produce {
		produceBytes = int64(len(req.Body))
	}
	req.Client().Requested(req.Received, produceBytes)
	return req.Client()
}
