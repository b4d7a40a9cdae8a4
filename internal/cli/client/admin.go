package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
	"github.com/quire-log/quire/internal/config"
)

// Admin asks a cluster questions and tells failures in the words of Kafka's AdminClient. It opens a connection with the
// first call, and sends no more than it is asked to.
type Admin struct {
	Client     *kgo.Client
	Properties Properties    // as the user gave them; set by Connection.Admin, for producers and consumers of the same cluster
	APITimeout time.Duration // of one call, retries included
	reqTimeout time.Duration
	dial       *dialWatch
	versions   *kmsg.ApiVersionsResponse // nil until asked

	controllers  *controllerRoute // nil: brokers are asked
	avoidsSilent bool
}

const (
	defaultAPITimeoutMs     = 60000
	defaultRequestTimeoutMs = 30000
	// franz-go's default and largest read timeout.
	readTimeoutMin = 10 * time.Second
	readTimeoutMax = 15 * time.Minute
	// Between two tries to connect.
	DialBackoffMin = 50 * time.Millisecond
	DialBackoffMax = time.Second
)

// NewAdmin makes a client of the properties. Its errors are those of Java's constructor.
func NewAdmin(env command.Env, c Properties, clientID string) (*Admin, error) {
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
	opts, dial, err := c.ConnectionOptions(env.Stderr, "AdminClient", clientID)
	if err == nil {
		// A broker that waits for a controller names the cause only after franz-go's default read timeout.
		opts = append(opts, kgo.RequestTimeoutOverhead(min(max(request, readTimeoutMin), readTimeoutMax)))
		var cl *kgo.Client
		if cl, err = kgo.NewClient(append(opts, kgo.RetryTimeout(api))...); err == nil {
			return &Admin{Client: cl, APITimeout: api, reqTimeout: request, dial: dial}, nil
		}
	}
	return nil, javacompat.Throw(javacompat.KafkaException, "Failed to create new KafkaAdminClient").CausedBy(err)
}

func (a *Admin) Close() {
	if a.controllers != nil {
		a.controllers.close()
	}
	a.Client.Close()
}

// request sends a request to whom it is for.
func (a *Admin) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if a.controllers != nil {
		return a.controllers.request(ctx, a, req)
	}
	if r, ok := req.(*BrokerRequest); ok {
		return a.Client.Broker(int(r.Broker)).RetriableRequest(ctx, r.Request)
	}
	if group, ok := groupRoutedHere(req); ok {
		return a.requestCoordinator(ctx, group, req)
	}
	if a.avoidsSilent {
		return a.askWhoAnswers(ctx, req)
	}
	return a.Client.Request(ctx, req)
}

// ConnectionOptions returns what every client of the properties has in common. Each Java client wraps its error in words of its own.
func (c Properties) ConnectionOptions(stderr io.Writer, kind, clientID string) ([]kgo.Opt, *dialWatch, error) {
	c, err := c.Resolved()
	if err != nil {
		return nil, nil, err
	}
	encrypts, logsIn, err := c.securityProtocol()
	if err != nil {
		return nil, nil, err
	}
	seeds, err := c.bootstrap(stderr)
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
	watch := &dialWatch{stderr: stderr, kind: kind, clientID: clientID, encrypts: encrypts, remote: !slices.ContainsFunc(seeds, isLoopbackAddress)}
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.ClientID(clientID),
		kgo.SoftwareNameAndVersion("quire-tools", command.KafkaVersion),
		kgo.DisableClientMetrics(),
		kgo.WithHooks(watch),
		kgo.Dialer(dialMembers(dial)),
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

func isLoopbackAddress(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && config.IsLoopback(host)
}

// dialWatch notes whether any broker was reached, and says once that one was not.
type dialWatch struct {
	stderr         io.Writer
	kind, clientID string
	encrypts       bool
	remote         bool // no bootstrap server is a loopback address
	reached        atomic.Bool

	mu     sync.Mutex // guards told, and is held while it is told: a client that is closed says nothing more
	told   bool
	closed bool
}

// OnClientClosed is called by franz-go; connections that were being made may still fail after it.
func (d *dialWatch) OnClientClosed(*kgo.Client) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
}

// OnBrokerConnect is called by franz-go after each attempt.
func (d *dialWatch) OnBrokerConnect(meta kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		d.reached.Store(true)
		return
	}
	var dialed *net.OpError
	refused := isHandshakeFailure(err)
	if !refused && !errors.As(err, &dialed) || errors.Is(err, context.Canceled) { // given up by us
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.told || d.closed {
		return
	}
	d.told = true
	node := meta.NodeID
	if node < 0 {
		node = -1 // a seed; franz-go numbers them downwards
	}
	level, what := "WARN", "could not be established. Node may not be available."
	if refused {
		level, what = "ERROR", "failed authentication due to: "+javacompat.AsException(err).Text()
	} else if d.remote && config.IsLoopback(meta.Host) {
		what += " The broker advertises a loopback address, which works only on its own host: bootstrap from another listener, " +
			"or set its advertised.listeners (KAFKA_ADVERTISED_LISTENERS) to an address that this client can reach."
	}
	javacompat.LogLine(d.stderr, level, fmt.Sprintf("[%s clientId=%s] Connection to node %d (/%s) %s", d.kind, d.clientID, node, net.JoinHostPort(meta.Host, fmt.Sprint(meta.Port)), what),
		"org.apache.kafka.clients.NetworkClient", nil)
}

// call sends a request until it is answered, or default.api.timeout.ms is over. name is what Java calls it.
func (a *Admin) call(name string, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), a.APITimeout)
	defer cancel()
	lastCause := ""
	for backoff := DialBackoffMin; ; backoff = min(2*backoff, DialBackoffMax) {
		resp, err := a.request(ctx, req)
		var dialed *net.OpError
		switch refused := loginFailure(a.Client, err); {
		case (errors.Is(err, kerr.CoordinatorNotAvailable) || err == nil && coordinatorPending(resp)) && ctx.Err() == nil:
			lastCause = ": the coordinator is unavailable or still loading"
		case err == nil:
			return resp, nil
		case refused != nil:
			return nil, refused
		case errors.As(err, &dialed) && ctx.Err() == nil:
			lastCause = ": " + err.Error()
		case !a.dial.reached.Load():
			return nil, javacompat.Throw(javacompat.KafkaErrors+"TimeoutException", "Timed out waiting for a node assignment. Call: "+name)
		case ctx.Err() != nil:
			return nil, javacompat.Throw(javacompat.KafkaErrors+"TimeoutException", fmt.Sprintf("Call(callName=%s) timed out after %d ms%s", name, a.APITimeout.Milliseconds(), lastCause))
		default:
			return nil, javacompat.AsException(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(backoff):
		}
	}
}

// Call sends a request and returns its response in its own type.
func Call[R kmsg.Response](a *Admin, name string, req kmsg.Request) (R, error) {
	var zero R
	resp, err := a.call(name, req)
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
func (a *Admin) Supports(name string, key int16) (bool, error) {
	if a.versions == nil {
		resp, err := Call[*kmsg.ApiVersionsResponse](a, name, kmsg.NewPtrApiVersionsRequest())
		if err != nil {
			return false, err
		}
		a.versions = resp
	}
	for _, k := range a.versions.ApiKeys {
		if k.ApiKey == key {
			return true, nil
		}
	}
	return false, nil
}

// Metadata asks about topics; nil asks about all.
func (a *Admin) Metadata(callName string, topics []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	for _, topic := range topics {
		if topic == "" {
			return nil, javacompat.Throw(javacompat.KafkaErrors+"InvalidTopicException", "The given topic name '' cannot be represented in a request.")
		}
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &topic
		req.Topics = append(req.Topics, t)
	}
	return Call[*kmsg.MetadataResponse](a, callName, req)
}

// HasNode reports whether a broker is in the cluster.
func (a *Admin) HasNode(id int32) (bool, error) {
	endpoints := BrokerEndpoints
	if a.controllers != nil {
		endpoints = ControllerEndpoints
	}
	resp, err := a.DescribeCluster(endpoints, false)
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

// AuthErrorOrTimeout is the error of a call that reached no broker: err if TLS or SASL failed, otherwise NodeAssignmentTimeout.
func AuthErrorOrTimeout(err error, call string) error {
	if e, ok := errors.AsType[*javacompat.Exception](err); ok && (e.Class == sslAuthentication || e.Class == saslAuthentication) {
		return err
	}
	return NodeAssignmentTimeout(call)
}

// NodeAssignmentTimeout is the TimeoutException that Java's client throws when it finds no broker for a call.
func NodeAssignmentTimeout(call string) *javacompat.Exception {
	return javacompat.Throw(javacompat.KafkaErrors+"TimeoutException", "Timed out waiting for a node assignment. Call: "+call)
}

// HasConnected reports whether any connection has succeeded.
func (a *Admin) HasConnected() bool { return a.dial.reached.Load() }

// UsesControllers reports whether requests go to the controllers (--bootstrap-controller).
func (a *Admin) UsesControllers() bool { return a.controllers != nil }

// LogAs sets the Java client's name in connection warnings. Call it before the first request.
func (a *Admin) LogAs(kind string) { a.dial.kind = kind }

// LogUnexpected notes an error that Java's client did not reckon with.
func (a *Admin) LogUnexpected(handler, message string) {
	javacompat.LogLine(a.dial.stderr, "ERROR", "[AdminClient clientId=adminclient-1] "+message, "org.apache.kafka.clients.admin.internals."+handler, nil)
}

// CallBroker is call for a request that one broker must answer.
func CallBroker[R kmsg.Response](a *Admin, name string, broker int32, req kmsg.Request) (R, error) {
	return Call[R](a, name, &BrokerRequest{req, broker})
}

// A BrokerRequest goes to a broker of the caller's choice.
type BrokerRequest struct {
	kmsg.Request
	Broker int32
}

// TimeoutMillis is how long the broker may take over a change.
func (a *Admin) TimeoutMillis() int32 { return int32(a.reqTimeout.Milliseconds()) }
