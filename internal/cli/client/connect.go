package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
)

const (
	// connectTimeout bounds the first answer of a cluster, unless request.timeout.ms is set.
	connectTimeout = 5 * time.Second
	// startGrace is how long a refused connection is tried again: a script may just have started the node.
	startGrace = 2 * time.Second
)

// Admin connects to the cluster and logs in. If that fails, the error says within seconds which address was tried, where it
// came from and how to change it. The client logs nothing; Plain words the errors of its calls.
func (c *Connection) Admin(env command.Env) (*Admin, error) {
	t, err := c.target()
	if err != nil {
		return nil, err
	}
	props := Properties{"default.api.timeout.ms": "30000", "request.timeout.ms": "25000"}
	maps.Copy(props, t.props)
	env.Stderr = io.Discard
	a, err := NewAdmin(env, props, "quire")
	if err != nil {
		return nil, t.unreachable(javacompat.AsException(err))
	}
	a.Properties = t.props
	timeout := connectTimeout
	if t.props.Has("request.timeout.ms") {
		timeout = a.reqTimeout
	}
	if err := t.probe(a.Client, timeout); err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

// probe checks that a bootstrap server answers, and one of the brokers that it names.
func (t target) probe(cl *kgo.Client, timeout time.Duration) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	meta, _, err := firstAnswer(cl.SeedBrokers(), *req, timeout)
	for began := time.Now(); errors.Is(err, syscall.ECONNREFUSED) && time.Since(began) < startGrace; {
		time.Sleep(DialBackoffMin)
		meta, _, err = firstAnswer(cl.SeedBrokers(), *req, timeout)
	}
	if refused := loginFailure(cl, err); refused != nil {
		err = refused
	}
	if err != nil {
		return t.unreachable(err)
	}
	var advertised []string
	for _, b := range meta.Brokers {
		advertised = append(advertised, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	if len(advertised) == 0 {
		return nil
	}
	if err := learnBrokers(cl, advertised, *req, timeout); err != nil {
		return fmt.Errorf("%s answers, but its brokers advertise %s, which cannot be reached from here: %s\nUse another listener, or correct advertised.listeners",
			t.props[bootstrapKey], strings.Join(advertised[:min(len(advertised), probedMax)], ", "), dialCause(err))
	}
	seeds, err := t.props.bootstrap(io.Discard)
	if err != nil {
		return err
	}
	return cl.UpdateSeedBrokers(seeds...)
}

// learnBrokers has the client load the metadata from one of the addresses that answers, which becomes its only seed. By itself
// it would ask the bootstrap servers in turn, and give up after a few that are down.
func learnBrokers(cl *kgo.Client, addresses []string, req kmsg.MetadataRequest, timeout time.Duration) error {
	if err := cl.UpdateSeedBrokers(addresses...); err != nil {
		return err
	}
	seeds := cl.SeedBrokers()
	_, from, err := firstAnswer(seeds, req, timeout)
	if err == nil {
		err = cl.UpdateSeedBrokers(addresses[slices.Index(seeds, from)])
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_, err = req.RequestWith(ctx, cl)
	}
	return err
}

// probedMax bounds the brokers that are asked at a time.
const probedMax = 3

// firstAnswer asks some brokers at a time, so that one that is down costs no wait. It returns the first answer, or else the
// most telling error.
func firstAnswer(brokers []*kgo.Broker, req kmsg.MetadataRequest, timeout time.Duration) (*kmsg.MetadataResponse, *kgo.Broker, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	type answer struct {
		resp *kmsg.MetadataResponse
		from *kgo.Broker
		err  error
	}
	answers, turns := make(chan answer, len(brokers)), make(chan struct{}, probedMax)
	for _, b := range brokers {
		go func(req kmsg.MetadataRequest) {
			turns <- struct{}{}
			resp, err := req.RequestWith(ctx, b)
			answers <- answer{resp, b, err}
			<-turns
		}(req)
	}
	var failure error
	for range brokers {
		select {
		case a := <-answers:
			if a.err == nil {
				return a.resp, a.from, nil
			}
			if _, dialed := errors.AsType[*net.OpError](a.err); failure == nil || !dialed && ctx.Err() == nil {
				failure = a.err
			}
		case <-ctx.Done():
			return nil, nil, fmt.Errorf("no answer within %s", units.FormatDuration(timeout))
		}
	}
	return nil, nil, failure
}

// AvoidSilentBrokers sends each later request to a broker that has just answered. Any broker must be able to serve those requests.
// A broker that hangs stays in the metadata for a while, and a request that is sent to it waits for its whole timeout.
func (a *Admin) AvoidSilentBrokers() { a.avoidsSilent = true }

func (a *Admin) askWhoAnswers(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	probe := kmsg.NewMetadataRequest()
	probe.Topics = []kmsg.MetadataRequestTopic{}
	if _, b, _ := firstAnswer(append(a.Client.DiscoveredBrokers(), a.Client.SeedBrokers()...), probe, connectTimeout); b != nil {
		if resp, err := b.Request(ctx, req); err == nil {
			return resp, nil
		}
	}
	return a.Client.Request(ctx, req) // it retries, and reports a failure that lasts
}

// unreachable is the error of a cluster that cannot be used.
func (t target) unreachable(cause error) error {
	origin, advice := "the default", "Start a node there, or name the cluster with --bootstrap-server, "+ServerVariable+" or quire profile save"
	if t.origin != "" {
		origin, advice = "from "+t.origin, "Check that a broker listens there, or name another with --bootstrap-server or --profile"
	}
	_, closed := errors.AsType[*kgo.ErrFirstReadEOF](cause)
	if closed || isHandshakeFailure(cause) || errors.Is(cause, io.EOF) {
		advice = "Give the settings for TLS and the login with --command-config FILE, or save them with quire profile save"
		if Is(cause, kerr.SaslAuthenticationFailed) {
			advice = "Check the user and the password in the profile or in --command-config"
		}
		if t.skipped != "" {
			advice += ". Profile " + t.skipped + " was not used, because it is for other addresses"
		}
	}
	return fmt.Errorf("cannot connect to %s (%s): %s\n%s", t.props[bootstrapKey], origin, dialCause(cause), advice)
}

// dialCause is why a connection failed, without the address.
func dialCause(err error) string {
	_, closed := errors.AsType[*kgo.ErrFirstReadEOF](err)
	errno, failed := errors.AsType[syscall.Errno](err)
	_, dialed := errors.AsType[*net.OpError](err)
	switch {
	case isHandshakeFailure(err):
	case closed || errors.Is(err, io.EOF):
		return "the server closed the connection; it may need a login, or is not a broker"
	case dialed && failed:
		return errno.Error()
	}
	return strings.NewReplacer("Failed to create new KafkaAdminClient: ", "",
		"No resolvable bootstrap urls given in bootstrap.servers", "the host name is unknown").Replace(Plain(err).Error())
}

// Run connects, does the work of a command, reports its error, and returns the exit code.
func (c *Connection) Run(p *command.Parser, work func(*Admin) error) int {
	a, err := c.Admin(p.Env)
	if err == nil {
		defer a.Close()
		err = work(a)
	}
	if exit, ok := errors.AsType[*command.ExitError](err); ok {
		return exit.Code
	} else if err != nil {
		return p.Fail(Plain(err))
	}
	return command.ExitOK
}

// Address names the cluster in a question: it is the bootstrap servers.
func (a *Admin) Address() string { return a.Properties[bootstrapKey] }
