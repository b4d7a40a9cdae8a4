package replica_test

import (
	"context"
	"errors"
	"iter"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/readings"
)

// An actor runs one round of a background loop as a coroutine, which stops at each request that it sends.
// The history decides when the request arrives, and when or whether the response does.
type actor struct {
	resume func() (struct{}, bool)
	stop   func()
	yield  func(struct{}) bool

	task     func() // nil while idle
	call     *call
	panicked string
}

type call struct {
	to        *process // nil: the controller
	req       kmsg.Request
	resp      kmsg.Response
	err       error
	delivered bool
}

var errLost = errors.New("the connection was lost")

// An actorPool keeps what is expensive to create from one history to the next.
type actorPool struct {
	idle    []*actor
	running *actor
	server  *wire.Server // the handlers of package api, which act for the broker in node and data
	node    *api.Node
	data    *api.Data
}

var discard = slog.New(slog.DiscardHandler)

type noObserver struct{}

func (noObserver) Produced(*metadata.Topic, int64)                          {}
func (noObserver) Fetched(*metadata.Topic, int64)                           {}
func (noObserver) OffsetOutOfRange(group.Client, *replica.Partition, int64) {}
func (noObserver) Readings() *readings.Table                                { return readings.NewTable(1) }

func newActorPool() *actorPool {
	// Without fetch sessions the handlers keep no state, so one set serves every broker.
	layers := config.Layers{Static: map[string]string{"max.incremental.fetch.session.cache.slots": "0"}}
	node := &api.Node{Log: discard, Image: metadata.Empty, Config: func(*metadata.Image) config.Layers { return layers }}
	data := &api.Data{Node: node, Observer: noObserver{}, NewestImage: func() *metadata.Image { return node.Image() }}
	table := api.Broker{Data: data, Metadata: &api.Metadata{Node: node}, Groups: &api.Groups{}, Transactions: &api.Transactions{}, Shares: &api.Shares{}}.Table()
	return &actorPool{server: wire.NewServer(table, wire.Limits{}, discard), node: node, data: data}
}

func (p *actorPool) close() {
	for _, a := range p.idle {
		a.stop()
	}
}

// start runs task up to its first request. It returns nil if the task has ended.
func (p *actorPool) start(task func()) *actor {
	var a *actor
	if n := len(p.idle) - 1; n >= 0 {
		a, p.idle = p.idle[n], p.idle[:n]
	} else {
		a = &actor{}
		a.resume, a.stop = iter.Pull(func(yield func(struct{}) bool) {
			a.yield = yield
			for a.runTask(); yield(struct{}{}); {
				a.runTask()
			}
		})
	}
	a.task = task
	return p.proceed(a)
}

func (a *actor) runTask() {
	defer func() {
		if p := recover(); p != nil {
			a.panicked = describePanic(p)
		}
		a.task = nil
	}()
	a.task()
}

// proceed gives a the outcome of its call, and runs it up to the next. It returns nil if the task has ended.
func (p *actorPool) proceed(a *actor) *actor {
	p.running = a
	a.resume()
	if a.task != nil {
		return a
	}
	p.idle = append(p.idle, a)
	if text := a.panicked; text != "" {
		a.panicked = ""
		panic(text)
	}
	return nil
}

// send is called by the running actor, and returns when the history lets it.
func (p *actorPool) send(to *process, req kmsg.Request) (kmsg.Response, error) {
	a, c := p.running, &call{to: to, req: req}
	a.call = c
	a.yield(struct{}{})
	return c.resp, c.err
}

func (p *actorPool) serve(to *process, req kmsg.Request) (kmsg.Response, error) {
	if to.ended || !to.listening {
		return nil, errLost
	}
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		fetch.MaxWaitMillis = 0
	}
	p.node.ID, p.node.Image, p.data.Replicas = to.id, func() *metadata.Image { return to.image }, to.replicas
	return wire.LocalClient{Server: p.server}.Request(context.Background(), req)
}

// brokerNetwork is how a replica manager reaches the other brokers.
type brokerNetwork struct{ *cluster }

func (n brokerNetwork) Connect(_ context.Context, id int32, _ func(int)) (replica.Connection, error) {
	to := n.hosts[id-1].process
	if to == nil {
		return nil, errLost
	}
	return connection{n.pool, to}, nil
}

func (n brokerNetwork) Request(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error) {
	conn, err := n.Connect(ctx, id, nil)
	if err != nil {
		return nil, err
	}
	return conn.Request(ctx, req)
}

type connection struct {
	pool *actorPool
	to   *process // nil: the controller
}

func (connection) Misdirected() bool { return false }

func (connection) Close() {}
func (c connection) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.pool.send(c.to, req)
}
