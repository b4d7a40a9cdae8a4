package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"time"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// adminQueryTimeout bounds a query of an admin route. The node may wait for other nodes first.
const adminQueryTimeout = 30 * time.Second

// An AdminTarget is where a command sends its queries of admin routes: to an admin listener, or to a broker.
type AdminTarget struct {
	conn *Connection
	url  *string
}

// AdminTargetFlags defines --admin-url and the flags of a Connection.
func AdminTargetFlags(flags *pflag.FlagSet) *AdminTarget {
	return &AdminTarget{ConnectionFlags(flags), flags.String("admin-url", "", "`URL` of any node's admin.listener, instead of a broker")}
}

// Check returns the usage error of the parsed flags, if any.
func (t *AdminTarget) Check() error {
	for _, name := range []string{"bootstrap-server", "profile"} {
		if t.conn.flags.Changed(name) && t.conn.flags.Changed("admin-url") {
			return fmt.Errorf("give either --%s or --admin-url", name)
		}
	}
	return t.conn.check()
}

// Get returns the body and the HTTP status of a route. If nothing names a cluster, it tries the default admin listener
// before the default broker: that needs no login on a node whose brokers do.
func (t *AdminTarget) Get(path string, query url.Values) (body []byte, status int, err error) {
	if t.conn.flags.Changed("admin-url") {
		props, err := t.conn.fileProperties()
		if err != nil {
			return nil, 0, err
		}
		return props.getAdminHTTP(*t.url, path, query)
	}
	to, err := t.conn.target()
	if err != nil {
		return nil, 0, err
	}
	var httpErr error
	if to.origin == "" || to.origin == *t.conn.file && to.props.Has("admin.username") && isLoopbackAddress(to.props[bootstrapKey]) {
		if body, status, httpErr = to.props.getAdminHTTP(t.conn.defaultAdmin, path, query); httpErr == nil {
			return body, status, nil
		}
	}
	if body, status, err = to.props.QueryAdmin(path, query); err == nil {
		return body, status, nil
	}
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		err = to.unreachable(dial)
	} else if isHandshakeFailure(err) {
		err = to.unreachable(javacompat.AsException(err))
	} else if to.skipped != "" {
		err = fmt.Errorf("%w\nProfile %s was not used, because it is for other addresses", err, to.skipped)
	}
	if _, down := errors.AsType[*net.OpError](httpErr); httpErr != nil && !down {
		err = errors.Join(httpErr, err)
	}
	return nil, 0, err
}

// QueryAdmin gets an admin route from the first of bootstrap.servers that answers.
func (c Properties) QueryAdmin(path string, query url.Values) ([]byte, int, error) {
	dialer, servers, err := c.PeerDialer()
	if err != nil {
		return nil, 0, errors.New(command.PlainText(err))
	}
	ctx, cancel := context.WithTimeout(context.Background(), adminQueryTimeout)
	defer cancel()
	var failures []error
	for _, address := range servers {
		conn, err := dialer.Connect(ctx, address)
		if err != nil {
			failures = append(failures, fmt.Errorf("cannot connect to %s: %w", address, err))
			continue
		}
		body, status, err := private.ReadAdminResponse(conn.Request(ctx, private.AdminRequest(path, query)))
		conn.Close()
		if err == nil {
			return body, status, nil
		}
		failures = append(failures, fmt.Errorf("%s did not answer the query; it must be a Quire broker, and a SASL listener needs --command-config: %w", address, err))
	}
	return nil, 0, errors.Join(failures...)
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
		servers, err = c.bootstrap(io.Discard)
	}
	return d, servers, err
}
