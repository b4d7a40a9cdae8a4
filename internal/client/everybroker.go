package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// QueryEveryBroker takes at most listTimeout to find the brokers, and then answerTimeout to ask them.
const (
	listTimeout   = time.Second
	answerTimeout = 2 * time.Second
)

// A BrokerAnswer is what one broker has said to QueryEveryBroker.
type BrokerAnswer struct {
	ID      int32
	Address string
	Fenced  bool
	// Silent means that the broker could not be reached, or did not answer in time. One that refuses the query is not silent.
	Silent bool
	Body   []byte // of the response, whatever its status; nil if there is none
}

// QueryEveryBroker gets an admin route from all registered brokers at once, and returns within 3 s, in the order of the ids.
// It opens new connections, because an open one may be held up by an earlier request.
func (a *Admin) QueryEveryBroker(ctx context.Context, path string, query url.Values) ([]BrokerAnswer, error) {
	dialer, err := a.peerDialer()
	if err != nil {
		return nil, err
	}
	dialer.Silence = 2 * answerTimeout // so that only the context ends a wait
	answers := a.registeredBrokers(ctx, dialer)
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for i := range answers {
		b := &answers[i]
		asking.Go(func() {
			conn, err := dialer.Connect(ctx, b.Address)
			if err != nil {
				b.Silent = ctx.Err() != nil || isDialFailure(err)
				return
			}
			defer conn.Close()
			b.Body, _, err = private.ReadAdminResponse(conn.Request(ctx, private.AdminRequest(path, query)))
			b.Silent = err != nil && ctx.Err() != nil // Apache Kafka closes the connection at once
		})
	}
	asking.Wait()
	return answers, nil
}

func isDialFailure(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// registeredBrokers returns the brokers that Probe has found, and those that a server lists now, which include the fenced ones.
func (a *Admin) registeredBrokers(ctx context.Context, dialer *peer.Dialer) []BrokerAnswer {
	brokers := map[int32]BrokerAnswer{}
	for id, address := range a.silence.known() {
		brokers[id] = BrokerAnswer{ID: id, Address: address}
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for attempt := range connectInTurn(ctx, dialer, a.servers[:min(len(a.servers), queriedMax)]) {
		if attempt.err != nil {
			continue
		}
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeFencedBrokers = true
		resp, err := attempt.conn.Request(ctx, req)
		attempt.conn.Close()
		if err != nil {
			continue
		}
		for _, b := range resp.(*kmsg.DescribeClusterResponse).Brokers {
			brokers[b.NodeID] = BrokerAnswer{ID: b.NodeID, Address: joinHostPort(b.Host, b.Port), Fenced: b.IsFenced}
		}
		break
	}
	return slices.SortedFunc(maps.Values(brokers), func(a, b BrokerAnswer) int { return cmp.Compare(a.ID, b.ID) })
}
