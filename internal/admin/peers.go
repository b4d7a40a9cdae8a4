package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// answerTimeout is how long a node may take to answer a simple request. After that it counts as silent.
	answerTimeout = 2 * time.Second
	// peerTimeout is how long a broker may work on a query. After pingAfter it is pinged, to tell a busy broker from a silent one.
	peerTimeout = 4 * time.Second
	pingAfter   = 200 * time.Millisecond
	// peersAtOnce limits the brokers that one request asks at the same time.
	peersAtOnce = 32
)

// A peerSet asks the other brokers for their part of a report.
type peerSet struct {
	id      int32 // of this node
	image   func() *metadata.Image
	brokers coordinator.Brokers // nil: no other broker can be reached
}

// isLocal reports whether a request is about this node alone.
func isLocal(r *http.Request) bool { return r.URL.Query().Get("local") == "true" }

// of returns the brokers to ask for a request: the other unfenced ones, or none if the request is local. keeps I4
func (ps *peerSet) of(r *http.Request) []int32 {
	if isLocal(r) {
		return nil
	}
	return ps.otherBrokers()
}

func (ps *peerSet) otherBrokers() (ids []int32) {
	if ps.brokers == nil {
		return nil
	}
	for b := range ps.image().Brokers() {
		if b.ID != ps.id && !b.Fenced {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// ask repeats r as a local request on each broker. edit, if not nil, changes the query for a broker.
func ask[T any](ps *peerSet, r *http.Request, brokers []int32, edit func(broker int32, query url.Values)) []scatter.Answer[int32, T] {
	ctx, cancel := context.WithTimeout(r.Context(), peerTimeout)
	defer cancel()
	return scatter.Ask(brokers, peersAtOnce, func(broker int32) (value T, _ error) {
		query := r.URL.Query()
		query.Set("local", "true")
		if edit != nil {
			edit(broker, query)
		}
		if err := ps.query(ctx, broker, private.AdminRequest(r.URL.Path, query), &value); err != nil {
			return value, fmt.Errorf("asking broker %d: %s", broker, peer.Explain(err))
		}
		return value, nil
	}).Gather()
}

// A refusedError is the response of a broker that does not serve a query, such as one for an unknown route.
type refusedError string

func (e refusedError) Error() string { return string(e) }

// requestUnlessSilent sends a request, and waits for a busy broker until ctx ends. It gives up earlier if a ping fails too.
func (ps *peerSet) requestUnlessSilent(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		if !timing.Sleep(ctx, pingAfter) {
			return
		}
		// The ping outlives the request, because interrupting it would close the pool's connections. A live broker answers it at once.
		if err := ps.ping(context.WithoutCancel(ctx), broker); err != nil {
			cancel(err)
		}
	})
	resp, err := ps.brokers.Request(ctx, broker, req)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return resp, nil
}

// query decodes a broker's JSON response into value.
func (ps *peerSet) query(ctx context.Context, broker int32, req *private.Message, value any) error {
	resp, err := ps.requestUnlessSilent(ctx, broker, req)
	if err != nil {
		return err
	}
	return decodeAnswer(resp, value)
}

// noRoute is the body of http.NotFound. A route that does not find its subject names it instead.
const noRoute = "404 page not found"

func decodeAnswer(resp kmsg.Response, value any) error {
	body, status, err := private.ReadAdminResponse(resp, nil)
	if err != nil {
		return err
	}
	switch text := strings.TrimSpace(string(body)); {
	case text == noRoute:
		return refusedError("it runs an earlier release, which cannot answer this")
	case status != http.StatusOK:
		return refusedError(text)
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber() // a float64 would round large offsets
	return decoder.Decode(value)
}

// eventUnreachable is the kind of the event that replaces the events of a broker that did not answer.
const eventUnreachable = "unreachable"

// gather asks all peers for a list, and concatenates the lists. missing makes the entry for a broker that does not answer.
func gather[T any](ps *peerSet, r *http.Request, missing func(error) T) (all []T) {
	for _, got := range ask[[]T](ps, r, ps.of(r), nil) {
		all = append(all, got.Value...)
		if got.Err != nil {
			all = append(all, missing(got.Err))
		}
	}
	return all
}

// askLeaders returns the explanations of the partitions that other brokers lead, by partition, and each broker's error, by broker.
func (ps *peerSet) askLeaders(r *http.Request, t *metadata.Topic, partitions []int32) (map[int32]explanation, map[int32]error) {
	peers := ps.of(r)
	led := map[int32][]string{}
	for _, p := range partitions {
		if leader := t.Partitions[p].Leader; slices.Contains(peers, leader) {
			led[leader] = append(led[leader], strconv.Itoa(int(p)))
		}
	}
	byPartition, byBroker := map[int32]explanation{}, map[int32]error{}
	narrow := func(broker int32, query url.Values) { query.Set("partition", strings.Join(led[broker], ",")) }
	for _, got := range ask[[]explanation](ps, r, slices.Collect(maps.Keys(led)), narrow) {
		byBroker[got.From] = got.Err
		for _, e := range got.Value {
			byPartition[e.Partition] = e
		}
	}
	return byPartition, byBroker
}

// ping fails unless a broker answers within answerTimeout. It uses a request that Kafka serves too.
func (ps *peerSet) ping(ctx context.Context, broker int32) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "quire"
	req.ClientSoftwareVersion = "ping"
	_, err := ps.brokers.Request(ctx, broker, req)
	return err
}
