package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
)

// Admin sends administrative requests to a cluster. It opens a connection with the first call, and sends no more than it is
// asked to.
type Admin struct {
	Requests
	Client     *kgo.Client
	Properties Properties    // for producers and consumers of the same cluster
	APITimeout time.Duration // of one call, retries included
	reqTimeout time.Duration
	dial       *dialWatch
	apis       map[kmsg.Key]int16 // nil until asked

	controllers  *controllerRoute // nil: brokers are asked
	usesQuickest bool

	// Dial opens a connection to a broker. Other clients of the same command use it, and so share what is known of silent brokers.
	Dial        DialFunc
	silence     *silence
	servers     []string // those that QueryAdmin asks, in order
	useAllSeeds func()   // undoes Probe's choice of one bootstrap server
	silent      []int32  // the unfenced brokers that did not answer BeginReport
}

const (
	defaultAPITimeoutMs     = 60000
	defaultRequestTimeoutMs = 30000
	// franz-go's default and largest read timeout.
	readTimeoutMin = 10 * time.Second
	readTimeoutMax = 15 * time.Minute
	// requestBytesMax has room for the largest record that a command writes.
	requestBytesMax = 512 << 20
)

// NewAdmin makes a client of the properties.
func NewAdmin(observer Observer, c Properties, clientID string) (*Admin, error) {
	c, err := c.Resolved()
	if err != nil {
		return nil, err
	}
	api, err := c.millis("default.api.timeout.ms", 32, defaultAPITimeoutMs)
	if err != nil {
		return nil, err
	}
	request, err := c.millis("request.timeout.ms", 32, defaultRequestTimeoutMs)
	if err != nil {
		return nil, err
	}
	opts, dial, err := c.ConnectionOptions(observer, clientID)
	a := &Admin{Properties: c, APITimeout: api, reqTimeout: request, dial: dial, silence: newSilence(), useAllSeeds: func() {}}
	if err == nil {
		a.Dial = a.silence.watch(dial.open)
		// A broker that waits for a controller names the cause only after franz-go's default read timeout.
		overhead := kgo.RequestTimeoutOverhead(min(max(request, readTimeoutMin), readTimeoutMax))
		opts = append(opts, overhead, kgo.RetryTimeout(api), kgo.Dialer(a.Dial), kgo.BrokerMaxWriteBytes(requestBytesMax))
		a.Client, err = kgo.NewClient(opts...)
	}
	if err != nil {
		return nil, &Error{Kind: ErrSetup, Message: "Failed to create new KafkaAdminClient", Cause: err}
	}
	a.Requests = a.call
	a.servers = slices.Clone(a.Client.OptValue(kgo.SeedBrokers).([]string))
	return a, nil
}

func (a *Admin) Close() {
	if a.controllers != nil {
		a.controllers.close()
	}
	a.Client.Close()
}

// request sends a request to whom it is for.
func (a *Admin) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if r, ok := req.(*BrokerRequest); ok {
		return a.Client.Broker(int(r.Broker)).RetriableRequest(ctx, r.Request)
	}
	if group, ok := groupRoutedHere(req); ok {
		return a.requestCoordinator(ctx, group, req)
	}
	if r, ok := req.(*kmsg.ListOffsetsRequest); ok {
		return a.requestOffsets(ctx, r)
	}
	if a.usesQuickest {
		return a.askWhoAnswers(ctx, req)
	}
	return a.Client.Request(ctx, req)
}

// ConnectionOptions returns what every client of the properties has in common.
func (c Properties) ConnectionOptions(observer Observer, clientID string) ([]kgo.Opt, *dialWatch, error) {
	c, err := c.Resolved()
	if err != nil {
		return nil, nil, err
	}
	encrypts, logsIn, err := c.securityProtocol()
	if err != nil {
		return nil, nil, err
	}
	seeds, err := c.bootstrap(observer)
	if err != nil {
		return nil, nil, err
	}
	if id := c["client.id"]; id != "" {
		clientID = id
	}
	dial, err := c.Dialer()
	if err != nil {
		return nil, nil, err
	}
	remote := !slices.ContainsFunc(seeds, IsLoopbackAddress)
	watch := &dialWatch{open: dial, observer: observer, clientID: clientID, encrypts: encrypts, remote: remote}
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.ClientID(clientID),
		kgo.SoftwareNameAndVersion("quire-tools", KafkaVersion),
		kgo.DisableClientMetrics(),
		kgo.WithHooks(watch),
		kgo.Dialer(dial),
	}
	if logsIn {
		login, err := c.login()
		if err != nil {
			return nil, nil, err
		}
		opts = append(opts, kgo.SASL(login))
	}
	return opts, watch, nil
}

// IsLoopbackAddress reports whether the host of HOST:PORT is this machine.
func IsLoopbackAddress(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && config.IsLoopback(host)
}

// call sends a request until it is answered, default.api.timeout.ms is over, or the caller's context ends.
// name identifies the call in a timeout.
func (a *Admin) call(caller context.Context, name string, req kmsg.Request) (resp kmsg.Response, _ error) {
	ctx, cancel := context.WithTimeout(caller, a.APITimeout)
	defer cancel()
	timeout := &TimeoutError{Call: name, After: a.APITimeout}
	err := Retry{}.Do(ctx, func() (err error) {
		resp, err = a.requestInTime(ctx, req)
		refusal := loginFailure(ctx, a.Client, err)
		_, unreachable := errors.AsType[*net.OpError](err)
		noCoordinator := errors.Is(err, kerr.CoordinatorNotAvailable) || (err == nil && coordinatorPending(resp))
		switch {
		case noCoordinator && ctx.Err() == nil:
			timeout.Last = "the coordinator is unavailable or still loading"
		case err == nil:
			return nil
		case refusal != nil:
			return refusal
		case unreachable && ctx.Err() == nil:
			timeout.Last = err.Error()
			a.useAllSeeds()
		case !a.HasConnected():
			return NoBrokerError(name)
		case ctx.Err() == nil:
			return AsError(err)
		}
		return Transient(timeout)
	})
	switch {
	case err == nil:
		return resp, nil
	case !IsTransient(err):
		return nil, err
	case !a.HasConnected():
		return nil, NoBrokerError(name)
	case caller.Err() != nil && timeout.Last != "":
		return nil, NewError(kerr.RequestTimedOut, "%v: %s", context.Cause(caller), timeout.Last)
	case caller.Err() != nil:
		return nil, NewError(kerr.RequestTimedOut, "%v", context.Cause(caller))
	}
	return nil, timeout
}

// requestInTime returns when ctx ends, although franz-go makes some lookups without the caller's context.
func (a *Admin) requestInTime(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if a.controllers != nil { // it makes no such lookups
		return a.controllers.request(ctx, a, req)
	}
	var resp kmsg.Response
	ended := make(chan error, 1)
	go func() { // if it is late, it ends with Close
		var err error
		resp, err = a.request(ctx, req)
		ended <- err
	}()
	select {
	case err := <-ended:
		return resp, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Call sends a request and returns its response in its own type.
func Call[R kmsg.Response](ctx context.Context, s Sender, name string, req kmsg.Request) (R, error) {
	var zero R
	resp, err := s.requests()(ctx, name, req)
	if err != nil {
		return zero, err
	}
	typed, ok := resp.(R)
	if !ok {
		return zero, fmt.Errorf("%s was answered by a %T", name, resp)
	}
	return typed, nil
}

// Supports reports whether the broker knows an API.
func (a *Admin) Supports(ctx context.Context, name string, key int16) (bool, error) {
	if a.apis == nil {
		apis, err := a.APIs(ctx, name)
		if err != nil {
			return false, err
		}
		a.apis = apis
	}
	_, known := a.apis[kmsg.Key(key)]
	return known, nil
}

// HasNode reports whether a broker is in the cluster.
func (a *Admin) HasNode(ctx context.Context, id int32) (bool, error) {
	endpoints := BrokerEndpoints
	if a.controllers != nil {
		endpoints = ControllerEndpoints
	}
	resp, err := a.DescribeCluster(ctx, endpoints, false)
	if err != nil {
		return false, err
	}
	for _, b := range resp.Brokers {
		if b.NodeID == id {
			return true, nil
		}
	}
	return false, nil
}

// AuthErrorOrTimeout is the error of a call that reached no broker: err if TLS or SASL failed, otherwise NoBrokerError.
func AuthErrorOrTimeout(err error, call string) error {
	if IsHandshakeFailure(err) {
		return err
	}
	return NoBrokerError(call)
}

// NoBrokerError is the timeout of a call for which no broker was found.
func NoBrokerError(call string) error {
	return NewError(kerr.RequestTimedOut, "Timed out waiting for a node assignment. Call: %s", call)
}

// HasConnected reports whether any connection has succeeded.
func (a *Admin) HasConnected() bool { return a.dial.reached.Load() }

// UsesControllers reports whether requests go to the controllers (--bootstrap-controller).
func (a *Admin) UsesControllers() bool { return a.controllers != nil }

// CallBroker is call for a request that one broker must answer.
func CallBroker[R kmsg.Response](ctx context.Context, a *Admin, name string, broker int32, req kmsg.Request) (R, error) {
	return Call[R](ctx, a, name, &BrokerRequest{req, broker})
}

// OnceAt sends each request to a broker once, for a caller that turns to another broker or must know of a lost answer.
func (a *Admin) OnceAt(broker int32) Requests {
	if a.Client != nil {
		return Once(a.Client.Broker(int(broker)))
	}
	return func(ctx context.Context, name string, req kmsg.Request) (kmsg.Response, error) {
		return a.Requests(ctx, name, &BrokerRequest{req, broker})
	}
}

// A BrokerRequest goes to a broker of the caller's choice.
type BrokerRequest struct {
	kmsg.Request
	Broker int32
}

// RequestTimeout is request.timeout.ms.
func (a *Admin) RequestTimeout() time.Duration { return a.reqTimeout }

// TimeoutMillis is how long the broker may take over a change.
func (a *Admin) TimeoutMillis() int32 { return int32(a.reqTimeout.Milliseconds()) }

// KafkaVersion is the version of Kafka that Quire matches. The client reports it to brokers.
const KafkaVersion = "4.4.0"

// Address names the cluster in a question: it is the bootstrap servers.
func (a *Admin) Address() string { return a.Properties["bootstrap.servers"] }

// RequireAPI refuses what the broker does not serve, in the words of Java's admin client.
func (a *Admin) RequireAPI(ctx context.Context, call string, key kmsg.Key, name string) error {
	known, err := a.Supports(ctx, call, int16(key))
	if err == nil && !known {
		err = NewError(kerr.UnsupportedVersion, "The node does not support %s", name)
	}
	return err
}
