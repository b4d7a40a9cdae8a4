package dev

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"github.com/quire-log/quire/internal/node/faults"
	"github.com/quire-log/quire/internal/node/localcluster"
)

const (
	// actionTimeout bounds what a route waits for, such as the start of a node. The routes that only wait take up to waitMax.
	actionTimeout  = 30 * time.Second
	waitMax        = time.Hour
	bodyBytesMax   = 64 << 10
	connectionsMax = 64
)

// A control serves the routes by which a test injects faults. keeps I1
type control struct {
	url, token string
	shutdown   chan struct{} // gets a value when a test asks for the end
	server     *http.Server
	cancel     context.CancelFunc // ends the requests that are running
	served     chan error

	cluster *localcluster.Cluster
	acting  sync.Mutex // held by a route that stops, starts or moves something
	faults  faultList
}

func startControl(cluster *localcluster.Cluster, set *faults.Set) (*control, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &control{
		url: "http://" + listener.Addr().String(), token: rand.Text(), shutdown: make(chan struct{}, 1), cancel: cancel,
		served: make(chan error, 1), cluster: cluster, faults: faultList{set: set},
	}
	c.server = &http.Server{Handler: c.routes(), ReadTimeout: actionTimeout, BaseContext: func(net.Listener) context.Context { return ctx }}
	go func() { c.served <- c.server.Serve(netutil.LimitListener(listener, connectionsMax)) }()
	return c, nil
}

// close returns when no route acts on the cluster any more.
func (c *control) close() error {
	c.cancel()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := c.server.Shutdown(ctx)
	if err != nil { // a client keeps a connection without a request
		err = c.server.Close()
	}
	if served := <-c.served; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	c.acting.Lock()
	defer c.acting.Unlock()
	return err
}

// A handler returns the value of a response. Its error is the caller's fault, unless it is a timeout.
type handler func(*http.Request) (any, error)

// done is the response of a route that has nothing to say.
type done struct{}

func (c *control) routes() http.Handler {
	mux := http.NewServeMux()
	for pattern, handle := range map[string]handler{
		"POST /faults":           withBody(c.addFault),
		"GET /faults":            c.faults.showAll,
		"GET /faults/{id}":       c.faults.show,
		"DELETE /faults":         c.faults.removeAll,
		"DELETE /faults/{id}":    c.faults.remove,
		"POST /stop":             c.inTurn(withBody(c.stop)),
		"POST /kill":             c.inTurn(withBody(c.kill)),
		"POST /restart":          c.inTurn(withBody(c.restart)),
		"POST /move-leader":      c.inTurn(withBody(c.moveLeader)),
		"POST /move-coordinator": c.inTurn(withBody(c.moveCoordinator)),
		"POST /rebalance":        c.inTurn(withBody(c.rebalance)),
		"POST /expire-member":    c.inTurn(withBody(c.expireMember)),
		"POST /create-topic":     c.inTurn(withBody(c.createTopic)),
		"POST /leader":           withBody(c.leader),
		"POST /records":          withBody(c.records),
		"POST /wait-for-group":   withBody(c.waitForGroup),
		"GET /mark":              c.mark,
		"POST /reset":            c.inTurn(withBody(c.reset)),
		"POST /warnings":         c.takeWarnings,
		"POST /shutdown":         c.requestShutdown,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { respond(w, r, handle) })
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusNotFound, refusal{fmt.Sprintf("there is no route %s %s", r.Method, r.URL.Path)})
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+c.token)) != 1 {
			const needs = "this needs the header Authorization: Bearer TOKEN, with the token that quire dev printed"
			writeJSON(w, http.StatusUnauthorized, refusal{needs})
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, bodyBytesMax)
		mux.ServeHTTP(w, r)
	})
}

// A refusal is the body of every response whose status is not 200.
type refusal struct {
	Error string `json:"error"`
}

func respond(w http.ResponseWriter, r *http.Request, handle handler) {
	switch value, err := handle(r); {
	case err == nil:
		writeJSON(w, http.StatusOK, value)
	case r.Context().Err() != nil || errors.As(err, new(lateError)):
		writeJSON(w, http.StatusServiceUnavailable, refusal{err.Error()})
	default:
		writeJSON(w, http.StatusBadRequest, refusal{err.Error()})
	}
}

func writeJSON(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(value); err != nil {
		panic(http.ErrAbortHandler) // the client has gone, and this closes its connection
	}
}

// A lateError is that of a route whose time ran out.
type lateError struct{ error }

// A wait is the part of a body that replaces actionTimeout.
type wait struct {
	TimeoutMs *int64 `json:"timeoutMs"`
}

func (w wait) timeout() (time.Duration, error) {
	switch {
	case w.TimeoutMs == nil:
		return actionTimeout, nil
	case *w.TimeoutMs < 0 || *w.TimeoutMs > waitMax.Milliseconds():
		return 0, fmt.Errorf("the timeout is %d ms: expected 0 to an hour", *w.TimeoutMs)
	}
	return time.Duration(*w.TimeoutMs) * time.Millisecond, nil
}

// withBody decodes the request's JSON, and bounds the time of the handler. keeps I4
func withBody[T any](handle func(context.Context, T) (any, error)) handler {
	return func(r *http.Request) (any, error) {
		var body T
		text, err := io.ReadAll(r.Body)
		if err == nil {
			err = decodeObject(text, &body)
		}
		timeout := actionTimeout
		if w, ok := any(body).(interface{ timeout() (time.Duration, error) }); ok && err == nil {
			timeout, err = w.timeout()
		}
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		value, err := handle(ctx, body)
		if err != nil && ctx.Err() != nil {
			return nil, lateError{err}
		}
		return value, err
	}
}

func (c *control) inTurn(handle handler) handler {
	return func(r *http.Request) (any, error) {
		c.acting.Lock()
		defer c.acting.Unlock()
		if err := r.Context().Err(); err != nil {
			return nil, err
		}
		return handle(r)
	}
}

func (c *control) requestShutdown(*http.Request) (any, error) {
	select {
	case c.shutdown <- struct{}{}:
	default: // it was asked for already
	}
	return done{}, nil
}
