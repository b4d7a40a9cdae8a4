package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/wire/peer"
)

// adminQueryTimeout bounds a query of an admin route. The node may wait for other nodes first.
const adminQueryTimeout = 30 * time.Second

// An AdminTarget is where a command sends its queries of admin routes: to an admin listener, or to a broker.
type AdminTarget struct {
	flags              *pflag.FlagSet
	url, servers, file *string
}

// AdminTargetFlags defines --admin-url, --bootstrap-server and --command-config.
func AdminTargetFlags(flags *pflag.FlagSet) *AdminTarget {
	o, _ := config.Lookup(config.Broker(), "admin.listener")
	return &AdminTarget{
		flags:   flags,
		url:     flags.String("admin-url", "http://"+o.Default, "URL of any node's admin.listener"),
		servers: flags.String("bootstrap-server", "", "`HOST:PORT` of any broker, instead of --admin-url"),
		file:    flags.String("command-config", "", "client properties `FILE`, for TLS and a login"),
	}
}

// Check returns the usage error of the parsed flags, if any.
func (t *AdminTarget) Check() error {
	switch broker := t.flags.Changed("bootstrap-server"); {
	case broker && t.flags.Changed("admin-url"):
		return errors.New("give either --bootstrap-server or --admin-url")
	case broker && *t.servers == "":
		return errors.New("--bootstrap-server is empty")
	}
	return nil
}

// Get returns the body and the HTTP status of a route.
func (t *AdminTarget) Get(path string, query url.Values) (body []byte, status int, err error) {
	props := Properties{}
	if *t.file != "" {
		if props, err = LoadProperties(*t.file); err != nil {
			return nil, 0, err
		}
	}
	if *t.servers == "" {
		return props.getAdminHTTP(*t.url, path, query)
	}
	props["bootstrap.servers"] = *t.servers
	return props.QueryAdmin(path, query)
}

// QueryAdmin gets an admin route from the first of bootstrap.servers that answers.
func (c Properties) QueryAdmin(path string, query url.Values) ([]byte, int, error) {
	dialer, servers, err := c.peerDialer()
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
		body, status, err := peer.ReadAdminResponse(conn.Request(ctx, peer.AdminRequest(path, query)))
		conn.Close()
		if err == nil {
			return body, status, nil
		}
		failures = append(failures, fmt.Errorf("%s did not answer the query; it must be a Quire broker, and a SASL listener needs --command-config: %w", address, err))
	}
	return nil, 0, errors.Join(failures...)
}

// peerDialer is for requests that a Kafka client library refuses to send.
func (c Properties) peerDialer() (d *peer.Dialer, servers []string, err error) {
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
