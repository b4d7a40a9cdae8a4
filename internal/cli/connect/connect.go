package connect

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Admin connects to the cluster and logs in. If that fails, the error says within seconds which address was tried, where it
// came from and how to change it. The client logs nothing.
func (c *Connection) Admin(ctx context.Context) (*client.Admin, error) {
	t, err := c.target()
	if err != nil {
		return nil, err
	}
	if c.ClientID != "" {
		props := client.Properties{"client.id": c.ClientID}
		maps.Copy(props, t.props)
		t.props = props
	}
	_, given := c.Timeout()
	return t.admin(ctx, c.limit(), given)
}

// admin connects within a limit. If that was given by a flag, it replaces the timeouts of the client properties.
func (t target) admin(ctx context.Context, limit time.Duration, given bool) (*client.Admin, error) {
	props := defaultProperties(limit)
	maps.Copy(props, t.props)
	a, err := client.NewAdmin(client.Unobserved, props, "quire")
	if errors.Is(err, client.ErrSetup) {
		err = client.AsError(err).Cause
	}
	if errors.Is(err, client.ErrUnresolvable) {
		return nil, t.unreachable(err)
	}
	if err != nil {
		return nil, fmt.Errorf("the client's settings cannot be used: %w%s", err, ignoredKeys(t.props))
	}
	a.Properties = t.props
	timeout := client.ConnectTimeout
	if t.props.Has("request.timeout.ms") {
		timeout = a.RequestTimeout()
	}
	if given {
		a.APITimeout, timeout = limit, limit
	}
	a.WatchSilence(limit)
	if err := a.Probe(ctx, min(timeout, limit)); err != nil {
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
		origin = "from " + t.origin
		advice = "Check that a broker listens there, or name another with " + cmp.Or(t.addressFlags, "--bootstrap-server or --profile")
	}
	fileFlag := cmp.Or(t.fileFlag, "--command-config")
	_, closed := errors.AsType[*kgo.ErrFirstReadEOF](cause)
	if closed || client.IsHandshakeFailure(cause) || errors.Is(cause, io.EOF) {
		advice = "Give the settings for TLS and the login with " + fileFlag + " FILE, or save them with quire profile save"
		if len(t.props) > 1 { // more than the address
			advice = "Check security.protocol, and the ssl.* and sasl.* settings, in the profile or in " + fileFlag
		}
		if errors.As(cause, new(x509.UnknownAuthorityError)) {
			advice = "Add the certificate of the brokers' CA to the truststore in the profile or in " + fileFlag
		}
		// The TLS client withholds a certificate of a CA that the server does not list. Package tls has no type for the alert.
		if strings.Contains(cause.Error(), "tls: certificate required") {
			advice = "Put a client certificate from a CA that the brokers trust into the keystore in the profile or in " + fileFlag
		}
		if errors.Is(cause, kerr.SaslAuthenticationFailed) {
			advice = "Check the user and the password in the profile or in " + fileFlag
		}
		if t.skipped != "" {
			advice += ". Profile " + t.skipped + " was not used, because it is for other addresses"
		}
	}
	return fmt.Errorf("cannot connect to %s (%s): %s\n%s", t.props[bootstrapKey], origin, dialCause(cause), advice+ignoredKeys(t.props))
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
		return oserror.Text(errno)
	case errors.Is(err, client.ErrUnresolvable):
		return "the host name is unknown"
	}
	return err.Error()
}

// With starts the deadline, connects, does some work, and disconnects.
func (c *Connection) With(ctx context.Context, work func(context.Context, *client.Admin) error) error {
	ctx, stop := c.Start(ctx)
	defer stop()
	return c.Use(ctx, work)
}

// Use is With for a command that has called Start.
func (c *Connection) Use(ctx context.Context, work func(context.Context, *client.Admin) error) error {
	began := time.Now()
	a, err := c.Admin(ctx)
	if err != nil {
		return err
	}
	defer a.Close()
	err = work(ctx, a)
	if _, exits := errors.AsType[*command.ExitError](err); err == nil || exits {
		return err
	}
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) { // libraries report that a context has ended, but not why
		err = client.NewError(err, "%s", strings.ReplaceAll(err.Error(), ctx.Err().Error(), context.Cause(ctx).Error()))
	}
	if c.hasWaited(ctx, began) {
		return nameSickBrokers(ctx, a, err)
	}
	return a.NameSilentBrokers(err)
}

// Report is Run for a command that only reads, and shows what it can during an outage. See client.Admin.BeginReport.
func (c *Connection) Report(work func(context.Context, *client.Admin) error) error {
	return c.Run(func(ctx context.Context, a *client.Admin) error {
		if err := a.BeginReport(ctx); err != nil {
			return err
		}
		return work(ctx, a)
	})
}

// Run is With for the whole work of a command.
func (c *Connection) Run(work func(context.Context, *client.Admin) error) error {
	return c.With(context.Background(), work)
}
