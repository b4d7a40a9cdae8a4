package admin

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire"
)

// An Observer counts the requests that the broker handles and the bytes of each topic. It also records fetches that are out of range.
type Observer struct {
	requests *prometheus.CounterVec
	errors   *prometheus.CounterVec
	closed   *prometheus.CounterVec
	bytesIn  *prometheus.CounterVec
	bytesOut *prometheus.CounterVec
	seconds  *prometheus.HistogramVec

	traffic topicTraffic

	storageEvents *storage.EventRing
	groupEvents   *GroupEvents
}

func newObserver(o Options) *Observer {
	ob := &Observer{storageEvents: o.StorageEvents, groupEvents: o.GroupEvents}
	ob.traffic.image = o.Image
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
	countError := func(code int16) { ob.errors.WithLabelValues(name, kerr.TypedErrorForCode(code).Message).Inc() }
	requests := ob.requests.WithLabelValues(name)
	closed := ob.closed.WithLabelValues(name)
	in := ob.bytesIn.WithLabelValues(name)
	out := ob.bytesOut.WithLabelValues(name)
	seconds := ob.seconds.WithLabelValues(name)
	record := func(resp wire.Response, received time.Time) wire.Response {
		requests.Inc()
		resp.ErrorCodes(countError)
		if b := resp.Body(); b != nil {
			out.Add(float64(b.Len()))
		}
		if _, closes := resp.Closes(); closes {
			closed.Inc()
		}
		seconds.Observe(time.Since(received).Seconds())
		return resp
	}
	return func(ctx context.Context, req *wire.Request) wire.Response {
		in.Add(float64(len(req.Body)))
		resp := handle(ctx, req)
		received := req.Received // copied, because a deferred response outlives req
		if !resp.Pending() {
			return record(resp, received) // this path allocates no closure
		}
		return resp.After(func(resp wire.Response) wire.Response { return record(resp, received) })
	}
}
