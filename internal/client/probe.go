package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/base/units"
)

const (
	// ConnectTimeout bounds the first answer of a cluster, unless request.timeout.ms is set.
	ConnectTimeout = 5 * time.Second
	// startGrace is how long a refused connection is tried again: a script may just have started the node.
	startGrace = 2 * time.Second
	startPoll  = 50 * time.Millisecond
)

// An AdvertisedError says that a bootstrap server answers, but none of the brokers that it names.
type AdvertisedError struct {
	Addresses []string // the first few
	Err       error
}

func (e *AdvertisedError) Error() string {
	return fmt.Sprintf("the brokers at %s cannot be reached: %v", strings.Join(e.Addresses, ", "), e.Err)
}

func (e *AdvertisedError) Unwrap() error { return e.Err }

// Probe checks that a bootstrap server answers within timeout, and one of the brokers that it names.
// The client then uses only that bootstrap server while it can be reached, because another one may hang.
func (a *Admin) Probe(ctx context.Context, timeout time.Duration) error {
	cl := a.Client
	seeds := cl.OptValue(kgo.SeedBrokers).([]string)
	var meta *kmsg.MetadataResponse
	var from *kgo.Broker
	var err error
	Retry{Every: startPoll, Until: time.Now().Add(startGrace)}.Poll(ctx, func() bool {
		meta, from, err = firstAnswer(ctx, cl.SeedBrokers(), timeout)
		return !oserror.Refused(err)
	})
	if err != nil {
		return cmp.Or(loginFailure(ctx, cl, err), err)
	}
	answering := seeds[slices.IndexFunc(cl.SeedBrokers(), func(b *kgo.Broker) bool { return *b == *from })]
	var advertised []string
	brokers := map[int32]string{}
	for _, b := range meta.Brokers {
		brokers[b.NodeID] = joinHostPort(b.Host, b.Port)
		advertised = append(advertised, brokers[b.NodeID])
	}
	a.silence.learn(brokers)
	a.servers = []string{answering}
	for _, address := range slices.Concat(seeds, advertised) { // the bootstrap server may be the one that stops
		if !slices.Contains(a.servers, address) {
			a.servers = append(a.servers, address)
		}
	}
	if len(advertised) == 0 {
		return nil
	}
	if err := learnBrokers(ctx, cl, advertised, timeout); err != nil {
		return a.blame(ctx, advertised[:min(len(advertised), probedMax)], err)
	}
	if len(seeds) > 1 {
		a.useAllSeeds = sync.OnceFunc(func() { _ = cl.UpdateSeedBrokers(seeds...) }) // NewClient has parsed them already
	}
	return cl.UpdateSeedBrokers(answering)
}

// blame explains why no advertised broker has answered. The addresses are right if one of them takes a connection, and is only slow.
func (a *Admin) blame(ctx context.Context, addresses []string, failure error) error {
	wrongAddresses := &AdvertisedError{Addresses: addresses, Err: failure}
	if errors.Is(ctx.Err(), context.Canceled) || !(errors.Is(failure, errNoAnswer) || errors.Is(failure, context.DeadlineExceeded)) {
		return cmp.Or(ctx.Err(), error(wrongAddresses))
	}
	dial, err := a.Properties.netDialer()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	accepted := scatter.Ask(addresses, probedMax, func(address string) (struct{}, error) {
		conn, err := dial(ctx, "tcp", address)
		if err == nil {
			err = conn.Close()
		}
		return struct{}{}, err
	})
	for _, got := range accepted.Gather() {
		if got.Err == nil {
			return fmt.Errorf("%s takes connections, but is overloaded or stands still: %w", got.From, failure)
		}
	}
	return wrongAddresses
}

var errNoAnswer = errors.New("no answer")

// learnBrokers has the client load the metadata from one of the addresses that answers, which becomes its only seed. By itself
// it would ask the bootstrap servers in turn, and give up after a few that are down.
func learnBrokers(ctx context.Context, cl *kgo.Client, addresses []string, timeout time.Duration) error {
	if err := cl.UpdateSeedBrokers(addresses...); err != nil {
		return err
	}
	seeds := cl.SeedBrokers()
	_, from, err := firstAnswer(ctx, seeds, timeout)
	if err == nil {
		err = cl.UpdateSeedBrokers(addresses[slices.Index(seeds, from)])
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err = brokersRequest().RequestWith(ctx, cl)
	}
	return err
}

// probedMax bounds the brokers that are asked at a time.
const probedMax = 3

// firstAnswer asks some brokers at a time, so that one that is down costs no wait. It returns the first answer, or else the
// most telling error.
func firstAnswer(ctx context.Context, brokers []*kgo.Broker, timeout time.Duration) (*kmsg.MetadataResponse, *kgo.Broker, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type answer struct {
		resp *kmsg.MetadataResponse
		from *kgo.Broker
		err  error
	}
	answers, turns := make(chan answer, len(brokers)), make(chan struct{}, probedMax)
	for _, b := range brokers {
		go func() {
			turns <- struct{}{}
			resp, err := brokersRequest().RequestWith(ctx, b)
			answers <- answer{resp, b, err}
			<-turns
		}()
	}
	var failure error
	late := fmt.Errorf("%w within %s", errNoAnswer, units.FormatDuration(timeout))
	for range brokers {
		select {
		case a := <-answers:
			if a.err == nil {
				return a.resp, a.from, nil
			}
			if ctx.Err() != nil {
				return nil, nil, late
			}
			if _, dialed := errors.AsType[*net.OpError](a.err); failure == nil || !dialed {
				failure = a.err
			}
		case <-ctx.Done():
			return nil, nil, late
		}
	}
	return nil, nil, failure
}

// UseQuickestBroker sends each later request to a broker that has just answered, which saves the wait until another is found silent.
// Any broker must be able to serve those requests, apart from ListOffsets.
func (a *Admin) UseQuickestBroker() { a.usesQuickest = true }

func (a *Admin) askWhoAnswers(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if _, b, _ := firstAnswer(ctx, append(a.Client.DiscoveredBrokers(), a.Client.SeedBrokers()...), ConnectTimeout); b != nil {
		if resp, err := b.Request(ctx, req); err == nil {
			return resp, nil
		}
	}
	a.useAllSeeds()
	return a.Client.Request(ctx, req) // it retries, and reports a failure that lasts
}

// FirstBrokers returns the brokers that the quickest bootstrap server names. Unlike Probe, it does not need to reach them.
func (a *Admin) FirstBrokers(ctx context.Context, timeout time.Duration) ([]kmsg.MetadataResponseBroker, error) {
	meta, _, err := firstAnswer(ctx, a.Client.SeedBrokers(), timeout)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.Address(), err)
	}
	return meta.Brokers, nil
}
