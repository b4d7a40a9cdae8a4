package operate

import (
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/client"
	"github.com/quire-log/quire/internal/cli/command"
)

// awaitSettled waits until the cluster answers and unsettled finds nothing. It connects anew each time, since nodes may still start.
func (c *clusterCommand) awaitSettled(brokers int, timeout time.Duration) error {
	if _, err := c.connection.Properties(); err != nil {
		return err
	}
	const tellEvery = 10 * time.Second
	told := time.Now()
	for deadline := time.Now().Add(timeout); ; time.Sleep(pollEvery) {
		r, err := c.reportOnce()
		if _, refused := errors.AsType[refusedError](err); refused {
			return err
		}
		if err == nil {
			err = unsettled(r, brokers)
		}
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the cluster is not ready after %s: %w", units.FormatDuration(timeout), err)
		}
		if time.Since(told) > tellEvery {
			told = time.Now()
			fmt.Fprintln(c.Env.Stderr, "Waiting:", command.PrintableExcept(err.Error(), "\n"))
		}
	}
}

func (c *clusterCommand) reportOnce() (*admin.ClusterReport, error) {
	a, err := c.connection.Admin(c.Env)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	a.AvoidSilentBrokers()
	s, err := newSession(a, c.connection)
	if err != nil {
		return nil, client.Plain(err)
	}
	return s.report(nil, 0)
}

// unsettled says what `status --wait` still waits for. With brokers > 0, that many must be up, and other nodes may be down.
func unsettled(r *admin.ClusterReport, brokers int) error {
	up := 0
	for _, b := range r.Brokers {
		switch {
		case !b.Up && brokers == 0:
			return fmt.Errorf("broker %d is down", b.ID)
		case !b.Up:
		case b.OutOfSync > 0:
			return fmt.Errorf("broker %d has %s behind", b.ID, command.Count(int64(b.OutOfSync), "replica"))
		default:
			up++
		}
	}
	if up < max(brokers, 1) {
		return fmt.Errorf("%d of %s are up", up, command.Count(int64(max(brokers, 1)), "broker"))
	}
	for _, v := range r.Quorum.Voters {
		if !v.Up && brokers == 0 {
			return fmt.Errorf("voter %d is down", v.ID)
		}
	}
	return nil
}
