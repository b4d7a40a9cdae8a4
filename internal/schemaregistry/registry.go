package schemaregistry

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/audit"
)

// Topic has the registry's data, in one partition.
const Topic = metadata.SchemasTopic

const (
	// requestTimeout bounds a request, with its wait for a leader.
	requestTimeout = 15 * time.Second
	// knownSchemaPatience is how long a request waits for the topic if the copy has the schema that it asks for.
	knownSchemaPatience = 500 * time.Millisecond
	// askTimeout bounds a question to several brokers. It is short, so that the next attempt soon leaves out one that was fenced.
	askTimeout    = 2 * time.Second
	brokersAtOnce = 16
	retryPauseMax = 200 * time.Millisecond
	// computingMax bounds the cheap requests that parse or compare schemas at the same time, and likewise the costly ones.
	computingMax = 4
)

// Options are the parts of a node that a Registry uses.
type Options struct {
	NodeID    int32
	ClusterID string
	// Enabled means that the node serves the API. Otherwise it answers only other nodes, while it leads the topic.
	Enabled bool
	Image   *watch.Value[*metadata.Image]
	Replica func(topic kmeta.UUID, partition int32) *replica.Partition
	// Brokers reaches the other brokers, and Local this one.
	Brokers coordinator.Brokers
	Local   func() kmsg.Requestor
	// CreateTopics returns when the node's image has the result.
	CreateTopics func(context.Context, *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse
	// ReplicationFactor is that of the topic, if the registry creates it.
	ReplicationFactor func() int16
	// BatchBytes is the max.message.bytes of the topic.
	BatchBytes func() int
	// Compacted reports whether the topic's cleanup.policy is compact alone. The log's own config does not tell, because the
	// protection overrides it, and that ends when the registry is turned off.
	Compacted func() bool

	Authorizer *acl.Authorizer
	Audit      *audit.Log
	Memory     *memory.Budget // nil: that of the process
	Log        *slog.Logger
}

// A Registry answers the requests of the API. It is safe for concurrent use.
type Registry struct {
	options Options
	copy    topicCopy
	// cheap and costly are separate, so that the lookups of serializers never wait behind long comparisons.
	cheap, costly semaphore
	writing       semaphore
	// failure is nil unless the last attempt to read the topic failed.
	failure atomic.Pointer[readFailure]
	counts  counts
	checked checkedTopics
	samples *sampleQueue
	// needed is closed by startRefreshing, once the copy must be kept recent.
	needed          chan struct{}
	startRefreshing func()
}

// New returns a Registry that has not read its topic yet.
func New(o Options) *Registry {
	o.Memory = cmp.Or(o.Memory, memory.Process())
	needed := make(chan struct{})
	return &Registry{
		needed: needed, startRefreshing: sync.OnceFunc(func() { close(needed) }), samples: newSampleQueue(),
		options: o, copy: topicCopy{reads: lock.NewRounds()}, checked: checkedTopics{byName: map[string]*checkedTopic{}},
		cheap: make(semaphore, computingMax), costly: make(semaphore, computingMax), writing: make(semaphore, 1),
	}
}

// A semaphore serves its waiters in order.
type semaphore chan struct{}

// errBusy answers a request whose time ended before its turn came.
var errBusy = errorf(codeStoreUnavailable, "The schema registry is busy with earlier requests: try again later")

func (s semaphore) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return errBusy
	}
}

func (s semaphore) release() { <-s }

// A Request is a request of the API.
type Request struct {
	Method string
	URL    string // path and query
	Body   []byte
}

// A Response has a body of JSON, or the bare text of a schema.
type Response struct {
	Status int
	Body   []byte

	list *schemaList // in place of Body, until it is encoded
}

// Serve answers a request under the ACLs of a session.
func (r *Registry) Serve(ctx context.Context, session acl.Session, req Request) Response {
	return r.whole(ctx, r.serve(ctx, session, req, false))
}

// serve is Serve, but does not encode a list. relayed means that another node has chosen this one as the leader of the topic.
func (r *Registry) serve(ctx context.Context, session acl.Session, req Request, relayed bool) Response {
	c, err := newCall(session, req)
	if err != nil {
		return failure(err)
	}
	c.options = &r.options
	if c.route.needs == nothing {
		return respond(c.route.handle(c))
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if c.route.needs == anyCopy && !c.asksForLatest() {
		if response, ok := r.serveKnownSchema(ctx, c); ok {
			return response
		}
	}
	backoff := timing.Backoff{Max: retryPauseMax}
	for {
		response, err := r.attempt(ctx, c, relayed)
		if err == nil {
			return response
		}
		if _, final := errors.AsType[*Error](err); final {
			return failure(cmp.Or(c.unknownOutcome, err))
		}
		if !backoff.Wait(ctx, nil) {
			return failure(cmp.Or[error](c.unknownOutcome, errorf(codeStoreUnavailable, "The topic %s is not available: %v", Topic, err)))
		}
	}
}

// serveKnownSchema answers if the schema is in the copy, even if the topic cannot be read. keeps I3
func (r *Registry) serveKnownSchema(ctx context.Context, c *call) (_ Response, ok bool) {
	s := r.copy.current.Load()
	if s == nil {
		return Response{}, false
	}
	if r.failure.Load() == nil {
		patient, cancel := context.WithTimeout(ctx, knownSchemaPatience)
		defer cancel()
		if newer, err := r.catchUp(patient); err == nil {
			s = newer
		} else if ctx.Err() == nil {
			r.noteFailure(err)
		}
	}
	d, err := r.decide(ctx, c, s)
	return d.response, err == nil
}

// attempt runs a request once. An error that is no *Error means that it may run again.
func (r *Registry) attempt(ctx context.Context, c *call, relayed bool) (Response, error) {
	s, err := r.catchUp(ctx)
	if err != nil {
		return Response{}, err
	}
	d, err := r.decide(ctx, c, s)
	if err != nil {
		return Response{}, cmp.Or(r.confirmLeader(ctx, d.from), err)
	}
	if len(d.changes) == 0 {
		return d.response, nil
	}
	if !d.from.hasTopic() {
		if err := r.createTopic(ctx); err != nil {
			return Response{}, err
		}
		return r.attempt(ctx, c, relayed)
	}
	l, err := leaderIn(r.options.Image.Load())
	switch {
	case err != nil:
		return Response{}, err
	case l.broker == r.options.NodeID:
		return r.write(ctx, c, d)
	case relayed:
		return Response{}, errorf(codeLeadershipIsMoving, "its leadership is moving to broker %d", l.broker)
	}
	return r.relay(ctx, l, c)
}

// A decision is the outcome of a request in one state.
type decision struct {
	state    *state
	from     position // of the state, before the route ran
	response Response
	changes  []change
}

// decide runs a route. Its error is an *Error.
// A request that may parse schemas runs as a cheap one first, and again as a costly one if it uses up that budget. keeps I9
func (r *Registry) decide(ctx context.Context, c *call, s *state) (decision, error) {
	if len(c.request.Body) == 0 && !c.query.Has("format") {
		return r.run(ctx, c, s, stepsMax)
	}
	if len(c.request.Body) <= cheapSteps*bytesPerStep {
		d, err := r.runInTurn(ctx, c, r.cheap, s, cheapSteps)
		if d.state == nil || c.budget.Spend(1) == nil {
			return d, err
		}
	}
	return r.runInTurn(ctx, c, r.costly, s, stepsMax)
}

// runInTurn returns the zero decision if the request found no turn.
func (r *Registry) runInTurn(ctx context.Context, c *call, turns semaphore, s *state, steps int) (decision, error) {
	if err := turns.acquire(ctx); err != nil {
		return decision{}, err
	}
	defer turns.release()
	return r.run(ctx, c, s, steps)
}

func (r *Registry) run(ctx context.Context, c *call, s *state, steps int) (decision, error) {
	d := decision{state: s, from: s.position()}
	c.begin(s, steps)
	c.space = workspace{ctx: ctx, claim: r.options.Memory.Schemas.Claim()}
	defer c.space.claim.Release()
	result, err := c.route.handle(c)
	guard.NoteMemoryRefusal(ctx, r.options.Log, c.space.err)
	if err = cmp.Or(c.space.err, err); err != nil {
		return d, asError(err)
	}
	d.response, d.changes = respond(result, nil), c.changes
	return d, nil
}

// bareText is a response that is not encoded as JSON.
type bareText string

func respond(result any, err error) Response {
	if err != nil {
		return failure(err)
	}
	switch result := result.(type) {
	case nil:
		return Response{Status: http.StatusNoContent}
	case *schemaList:
		return Response{Status: http.StatusOK, list: result}
	case bareText:
		return Response{Status: http.StatusOK, Body: []byte(result)}
	}
	body, err := marshal(result)
	if err != nil {
		return failure(err)
	}
	return Response{Status: http.StatusOK, Body: body}
}

func asError(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	switch {
	case errors.Is(err, memory.ErrBusy):
		return errBusy
	case errors.Is(err, memory.ErrTooLarge):
		return errorf(codeTooLarge, "The schemas cannot be processed, because %v", err)
	}
	return errorf(codeStoreFailed, "%v", err)
}

func failure(err error) Response {
	e := asError(err)
	body, err := marshal(e)
	if err != nil {
		return Response{Status: http.StatusInternalServerError}
	}
	return Response{Status: e.status(), Body: body}
}
