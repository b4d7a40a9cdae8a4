package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire"
)

const (
	// peerTimeout limits how long a silent broker delays an answer.
	peerTimeout = 4 * time.Second
	// peersAtOnce limits the brokers that one request asks at the same time.
	peersAtOnce = 32
	// queryBytesMax bounds the path and query of a request over a Kafka listener.
	queryBytesMax = 1 << 20
)

// QueryAPI serves the routes on Kafka listeners, to other nodes and to Quire's commands.
func (a *Server) QueryAPI() wire.API {
	return wire.API{Key: private.AdminKey, Handle: func(ctx context.Context, req *wire.Request) wire.Response {
		if len(req.Body) > queryBytesMax {
			return wire.Reply(private.AdminResponse(http.StatusRequestURITooLong, []byte("the query is too long")))
		}
		req.Waits()
		req.Authorizer = a.node.Authorizer
		defer a.throttle(req, time.Now())
		r, err := http.NewRequestWithContext(acl.NewContext(ctx, req.Session()), http.MethodGet, string(req.Body), nil)
		if err != nil {
			return wire.Reply(private.AdminResponse(http.StatusBadRequest, []byte(err.Error())))
		}
		if missing := missingPermission(req.Session(), r); missing != "" {
			return wire.Reply(private.AdminResponse(http.StatusForbidden, []byte(missing)))
		}
		b := &bufferedResponse{header: http.Header{}, status: http.StatusOK}
		a.ServeHTTP(b, r)
		return wire.Reply(private.AdminResponse(b.status, b.Bytes()))
	}}
}

// throttle counts a query as request time, including what other brokers spend on it. Known brokers are exempt.
func (a *Server) throttle(req *wire.Request, began time.Time) {
	s, now := req.Session(), time.Now()
	if s.Authorizer == nil || !s.Has(acl.ClusterAction, acl.Cluster, acl.ClusterName) {
		req.Throttle(a.node.Quotas.Handled(quota.Client{User: s.Principal.Name, ID: s.ClientID}, now.Sub(began), now))
	}
}

// isLocal reports whether a request is about this node alone.
func isLocal(r *http.Request) bool { return r.URL.Query().Get("local") == "true" }

// peers are the other unfenced brokers, or none for a local request. keeps I4
func (a *Server) peers(r *http.Request) (ids []int32) {
	if isLocal(r) || a.node.Brokers == nil {
		return nil
	}
	for b := range a.node.Image().Brokers() {
		if b.ID != a.node.ID && !b.Fenced {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// An answer is one broker's JSON response.
type answer[T any] struct {
	broker int32
	value  T
	err    error
}

// ask repeats r as a local request on each broker. edit, if not nil, changes the query for a broker.
func ask[T any](a *Server, r *http.Request, brokers []int32, edit func(broker int32, query url.Values)) []answer[T] {
	ctx, cancel := context.WithTimeout(r.Context(), peerTimeout)
	defer cancel()
	answers, slots := make([]answer[T], len(brokers)), make(chan struct{}, peersAtOnce)
	var asking sync.WaitGroup
	for i, id := range brokers {
		query := r.URL.Query()
		if query.Set("local", "true"); edit != nil {
			edit(id, query)
		}
		slots <- struct{}{}
		asking.Go(func() {
			defer func() { <-slots }()
			body, status, err := private.ReadAdminResponse(a.node.Brokers.Request(ctx, id, private.AdminRequest(r.URL.Path, query)))
			if err == nil && status != http.StatusOK {
				err = errors.New(strings.TrimSpace(string(body)))
			} else if err == nil {
				decoder := json.NewDecoder(bytes.NewReader(body))
				decoder.UseNumber() // a float64 would round large offsets
				err = decoder.Decode(&answers[i].value)
			}
			if answers[i].broker = id; err != nil {
				answers[i].err = fmt.Errorf("asking broker %d: %w", id, err)
			}
		})
	}
	asking.Wait()
	return answers
}

// eventUnreachable stands in for the events of a broker that did not answer.
const eventUnreachable = "unreachable"

// gather joins the lists of all peers. missing makes the entry for a broker that does not answer.
func gather[T any](a *Server, r *http.Request, missing func(error) T) (all []T) {
	for _, got := range ask[[]T](a, r, a.peers(r), nil) {
		if all = append(all, got.value...); got.err != nil {
			all = append(all, missing(got.err))
		}
	}
	return all
}

// askLeaders returns the explanations of the partitions that other brokers lead, and the errors of those that did not answer.
func (a *Server) askLeaders(r *http.Request, t *metadata.Topic, partitions []int32) (map[int32]explanation, map[int32]error) {
	peers, led := a.peers(r), map[int32][]string{}
	for _, p := range partitions {
		if leader := t.Partitions[p].Leader; slices.Contains(peers, leader) {
			led[leader] = append(led[leader], strconv.Itoa(int(p)))
		}
	}
	byPartition, byBroker := map[int32]explanation{}, map[int32]error{}
	narrow := func(broker int32, query url.Values) { query.Set("partition", strings.Join(led[broker], ",")) }
	for _, got := range ask[[]explanation](a, r, slices.Collect(maps.Keys(led)), narrow) {
		byBroker[got.broker] = got.err
		for _, e := range got.value {
			byPartition[e.Partition] = e
		}
	}
	return byPartition, byBroker
}
