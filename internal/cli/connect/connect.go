package connect

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strconv"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Admin connects to the cluster and logs in. If that fails, the error says within seconds which address was tried, where it
// came from and how to change it. The client logs nothing.
func (c *Connection) Admin() (*client.Admin, error) {
	t, err := c.target()
	if err != nil {
		return nil, err
	}
	props := client.Properties{
		"default.api.timeout.ms": strconv.FormatInt(defaultTimeout.Milliseconds(), 10),
		"request.timeout.ms":     "25000",
	}
	maps.Copy(props, t.props)
	a, err := client.NewAdmin(client.Unobserved, props, "quire")
	if errors.Is(err, client.ErrSetup) {
		err = client.AsError(err).Cause
		if !errors.Is(err, client.ErrUnresolvable) {
			return nil, fmt.Errorf("the client's settings cannot be used: %w", err)
		}
	}
	if err != nil {
		return nil, t.unreachable(err)
	}
	a.Properties = t.props
	timeout := client.ConnectTimeout
	if t.props.Has("request.timeout.ms") {
		timeout = a.RequestTimeout()
	}
	if limit, given := c.Timeout(); given {
		a.APITimeout, timeout = limit, limit
	}
	if err := a.Probe(timeout); err != nil {
		a.Close()
		return nil, t.unreachable(err)
	}
	return a, nil
}

// unreachable is the error of a cluster that cannot be used.
func (t target) unreachable(cause error) error {
	if e, ok := errors.AsType[*client.AdvertisedError](cause); ok {
		return fmt.Errorf("%s answers, but its brokers advertise %s, which cannot be reached from here: %s\n"+
			"Use another listener, or correct advertised.listeners",
			t.props[bootstrapKey], strings.Join(e.Addresses, ", "), dialCause(e.Err))
	}
	origin := "the default"
	advice := "Start a node there, or name the cluster with --bootstrap-server, " + ServerVariable + " or quire profile save"
	if t.origin != "" {
		origin, advice = "from "+t.origin, "Check that a broker listens there, or name another with --bootstrap-server or --profile"
	}
	_, closed := errors.AsType[*kgo.ErrFirstReadEOF](cause)
	if closed || client.IsHandshakeFailure(cause) || errors.Is(cause, io.EOF) {
		advice = "Give the settings for TLS and the login with --command-config FILE, or save them with quire profile save"
		if errors.Is(cause, kerr.SaslAuthenticationFailed) {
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
	case client.IsHandshakeFailure(err): // its own text names the cause
	case closed || errors.Is(err, io.EOF):
		return "the server closed the connection; it may need a login, or is not a broker"
	case dialed && failed:
		return errno.Error()
	case errors.Is(err, client.ErrUnresolvable):
		return "the host name is unknown"
	}
	return err.Error()
}

// With connects, does some work, and disconnects.
func (c *Connection) With(work func(*client.Admin) error) error {
	a, err := c.Admin()
	if err != nil {
		return err
	}
	defer a.Close()
	return work(a)
}

// Report is Run for a command that only reads, and shows what it can during an outage. See client.Admin.BeginReport.
func (c *Connection) Report(p *command.Parser, work func(*client.Admin) error) int {
	return c.Run(p, func(a *client.Admin) error {
		if err := a.BeginReport(); err != nil {
			return err
		}
		return work(a)
	})
}

// Run is With for a command: it reports the error, and returns the exit code.
func (c *Connection) Run(p *command.Parser, work func(*client.Admin) error) int {
	return p.Exit(c.With(work))
}
