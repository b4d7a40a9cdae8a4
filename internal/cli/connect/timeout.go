package connect

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const (
	// DefaultTimeout is the default of --timeout, unless the client properties set default.api.timeout.ms.
	DefaultTimeout = 30 * time.Second
	// A wait that is shorter than shortWait has no room for one look at the cluster, which then gets lookTime more.
	shortWait = 5 * time.Second
	lookTime  = 10 * time.Second
	// reportTime follows a longer wait, for the last look and its report.
	reportTime = 3 * time.Second
)

// FlagsWithTimeout is Flags with a --timeout that bounds the whole command.
func FlagsWithTimeout(cmd *cobra.Command) *Connection {
	c := Flags(cmd.Flags())
	c.timeout = command.DurationFlag(cmd.Flags(), "timeout", DefaultTimeout, "end the command after this `DURATION`")
	return c
}

// FlagsWithStepTimeout is Flags with the --timeout of a command that runs for as long as it makes progress.
// Once it is connected, the command renews its deadline, or suspends it and bounds each step by itself.
func FlagsWithStepTimeout(cmd *cobra.Command) *Connection {
	c := Flags(cmd.Flags())
	c.timeout = command.DurationFlag(cmd.Flags(), "timeout", DefaultTimeout, "give up when a step has made no progress for this `DURATION`")
	return c
}

// Timeout returns the value of --timeout, and whether the command line gave it. If so, it replaces the client properties' timeouts.
func (c *Connection) Timeout() (timeout time.Duration, given bool) {
	if c.timeout == nil {
		return DefaultTimeout, false
	}
	return *c.timeout, c.flags.Changed("timeout")
}

// WaitFor sets the deadline of a command that defines --timeout itself, because it waits for a state of the cluster.
// Such a command looks once even if the timeout is 0.
func (c *Connection) WaitFor(timeout time.Duration) { c.wait = new(max(timeout, 0)) }

// WaitEnd follows WaitFor. It returns when a wait that begins now must end, so that the command can still report in time.
func (c *Connection) WaitEnd(ctx context.Context) time.Time {
	left := deadline.Left(ctx)
	return time.Now().Add(min(*c.wait, left-min(left/2, reportTime)))
}

// limit is the time that the command has.
func (c *Connection) limit() time.Duration {
	timeout, given := c.Timeout()
	switch {
	case c.wait != nil && *c.wait < shortWait:
		return *c.wait + lookTime
	case c.wait != nil:
		return *c.wait + reportTime
	case given:
		return timeout
	}
	props, _ := c.Properties() // connecting reports the error, and an invalid number too
	if millis, err := strconv.ParseInt(props[apiTimeoutKey], 10, 32); err == nil && millis > 0 {
		return time.Duration(millis) * time.Millisecond
	}
	return timeout
}

// Start begins the deadline of the command. Run and With call it. keeps I2
func (c *Connection) Start(parent context.Context) (_ context.Context, stop func()) {
	limit := c.limit()
	return deadline.Start(parent, limit, fmt.Errorf("the cluster did not answer within %s", units.FormatDuration(limit)))
}

// defaultProperties fit the client's timeouts to the command's. A broker that waits for a controller then names the cause in time.
func defaultProperties(limit time.Duration) client.Properties {
	millis := max(min(limit, DefaultTimeout).Milliseconds(), 2)
	return client.Properties{apiTimeoutKey: strconv.FormatInt(millis, 10), "request.timeout.ms": strconv.FormatInt(millis*5/6, 10)}
}
