package connect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// An AdminTarget is where a command sends its queries of admin routes: to an admin listener, or to a broker.
type AdminTarget struct {
	conn *Connection
	url  *string
}

// AdminTarget defines --admin-url beside the flags of the Connection.
func (c *Connection) AdminTarget() *AdminTarget {
	return &AdminTarget{c, c.flags.String("admin-url", "", "`URL` of any node's admin.listener, instead of a broker")}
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

// Diagnose adds the sick brokers to the error of a command that has failed after a wait. With --admin-url, no broker is known.
func (t *AdminTarget) Diagnose(ctx context.Context, began time.Time, failure error) error {
	if failure == nil || t.conn.flags.Changed("admin-url") || !t.conn.hasWaited(ctx, began) {
		return failure
	}
	props, err := t.conn.Properties()
	if err != nil {
		return failure
	}
	return Diagnose(ctx, props, failure)
}

// LikeTopic returns the end of the error about an unknown topic, as command.DidYouMean does. It needs a broker.
func (t *AdminTarget) LikeTopic(ctx context.Context, name string) string {
	if t.conn.flags.Changed("admin-url") {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, longWait)
	defer cancel()
	a, err := t.conn.Admin(ctx)
	if err != nil {
		return ""
	}
	defer a.Close()
	names, err := a.TopicNames(ctx)
	if err != nil || slices.Contains(names, name) {
		return ""
	}
	return command.DidYouMean(names, name)
}

// Get returns the body and the HTTP status of a route. If nothing names a cluster, it tries the default admin listener
// before the default broker, because a node that is only a controller has no broker listener.
func (t *AdminTarget) Get(ctx context.Context, path string, query url.Values) (body []byte, status int, err error) {
	if t.conn.flags.Changed("admin-url") {
		props, err := t.conn.file.resolved()
		if err != nil {
			return nil, 0, err
		}
		return props.GetAdminHTTP(ctx, *t.url, path, query)
	}
	to, err := t.conn.target()
	if err != nil {
		return nil, 0, err
	}
	var httpErr error
	localAdminLogin := to.origin == t.conn.file.path && to.props.Has("admin.username") && client.IsLoopbackAddress(to.props[bootstrapKey])
	hasOnlyKafkaLogin := to.props.IdentifiesClient() && !to.props.Has("admin.username") // which must not go to a guessed address
	if (to.origin == "" && !hasOnlyKafkaLogin) || localAdminLogin {
		if body, status, httpErr = to.props.GetAdminHTTP(ctx, t.conn.defaultAdmin, path, query); httpErr == nil {
			return body, status, nil
		}
	}
	if body, status, err = to.props.QueryAdmin(ctx, path, query); err == nil {
		return body, status, nil
	}
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		err = to.unreachable(dial)
	} else if client.IsHandshakeFailure(err) {
		err = to.unreachable(client.AsError(err))
	} else if to.skipped != "" {
		err = fmt.Errorf("%w\nProfile %s was not used, because it is for other addresses", err, to.skipped)
	}
	if _, down := errors.AsType[*net.OpError](httpErr); httpErr != nil && !down {
		err = errors.Join(httpErr, err)
	}
	return nil, 0, err
}
