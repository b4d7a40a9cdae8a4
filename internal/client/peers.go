package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"time"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// adminQueryTimeout bounds a query of an admin route. The node may wait for other nodes first.
const adminQueryTimeout = 30 * time.Second

// QueryAdmin gets an admin route from the first of bootstrap.servers that answers.
func (c Properties) QueryAdmin(ctx context.Context, path string, query url.Values) ([]byte, int, error) {
	dialer, servers, err := c.PeerDialer()
	if err != nil {
		return nil, 0, err
	}
	return queryAdmin(ctx, dialer, servers, path, query)
}

// queriedMax bounds the servers that one query of an Admin tries. Each broker of Apache Kafka would refuse it, and log that.
const queriedMax = 5

// QueryAdmin gets an admin route from the first of the bootstrap servers and the brokers that answers.
func (a *Admin) QueryAdmin(ctx context.Context, path string, query url.Values) ([]byte, int, error) {
	dialer, err := a.peerDialer()
	if err != nil {
		return nil, 0, err
	}
	return queryAdmin(ctx, dialer, a.servers[:min(len(a.servers), queriedMax)], path, query)
}

// QueryAnotherBroker makes QueryAdmin begin with the next server, because the answer of the last one was of no use.
func (a *Admin) QueryAnotherBroker() { a.servers = append(a.servers[1:], a.servers[0]) }

func (a *Admin) peerDialer() (*peer.Dialer, error) {
	dialer, _, err := a.Properties.PeerDialer()
	if err != nil {
		return nil, err
	}
	dialer.Dial = a.Dial
	return dialer, nil
}

func queryAdmin(ctx context.Context, dialer *peer.Dialer, servers []string, path string, query url.Values) ([]byte, int, error) {
	ctx, cancel := context.WithTimeout(ctx, adminQueryTimeout)
	defer cancel()
	var failures []error
	for attempt := range connectInTurn(ctx, dialer, servers) {
		address, conn := attempt.address, attempt.conn
		if attempt.err != nil && ctx.Err() != nil {
			return nil, 0, errors.Join(append(failures, fmt.Errorf("%w: waiting for %s", context.Cause(ctx), address))...)
		}
		if attempt.err != nil {
			failures = append(failures, fmt.Errorf("cannot connect to %s: %w", address, attempt.err))
			continue
		}
		body, status, err := private.ReadAdminResponse(conn.Request(ctx, private.AdminRequest(path, query)))
		conn.Close()
		if err == nil {
			return body, status, nil
		}
		if ctx.Err() != nil {
			return nil, 0, errors.Join(append(failures, fmt.Errorf("%w: waiting for %s", context.Cause(ctx), address))...)
		}
		failures = append(failures, fmt.Errorf("%s did not answer the query; "+
			"it must be a Quire broker, and a SASL listener needs --command-config: %w", address, err))
	}
	return nil, 0, errors.Join(failures...)
}

// headStart is how long a server may take to accept a connection before the next one is tried beside it.
const headStart = 500 * time.Millisecond

type connectAttempt struct {
	address string
	conn    *peer.Conn
	err     error
}

// connectInTurn yields one attempt for each server, as they end. A server that hangs does not hold up the others.
func connectInTurn(ctx context.Context, dialer *peer.Dialer, servers []string) iter.Seq[connectAttempt] {
	return func(yield func(connectAttempt) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		attempts, done := make(chan connectAttempt), make(chan struct{})
		defer close(done)
		connect := func(address string) {
			conn, err := dialer.Connect(ctx, address)
			select {
			case attempts <- connectAttempt{address, conn, err}:
			case <-done:
				if err == nil {
					conn.Close()
				}
			}
		}
		for started, ended := 0, 0; ended < len(servers); {
			var next <-chan time.Time
			if started < len(servers) {
				go connect(servers[started])
				started, next = started+1, time.After(headStart)
			}
			select {
			case <-next:
			case attempt := <-attempts:
				if ended++; !yield(attempt) {
					return
				}
			}
		}
	}
}

// PeerDialer is for requests that a Kafka client library refuses to send.
func (c Properties) PeerDialer() (d *peer.Dialer, servers []string, err error) {
	if c, err = c.Resolved(); err != nil {
		return nil, nil, err
	}
	d = &peer.Dialer{ClientID: cmp.Or(c["client.id"], "quire-tools")}
	_, logsIn, err := c.securityProtocol()
	if err == nil && logsIn {
		d.SASL, err = c.login()
	}
	if err == nil {
		d.Dial, err = c.Dialer()
	}
	if err == nil {
		servers, err = c.bootstrap(Unobserved)
	}
	return d, servers, err
}
