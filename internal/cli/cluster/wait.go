package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// awaitSettled waits until the cluster answers and unsettled finds nothing. It connects anew each time, since nodes may still start.
func (c *clusterCommand) awaitSettled(ctx context.Context, brokers int, timeout time.Duration) error {
	if _, err := c.connection.Properties(); err != nil {
		return err
	}
	const tellEvery = 10 * time.Second
	told := time.Now()
	look := c.withAdmin(func(ctx context.Context) error { return c.checkSettled(ctx, brokers) })
	err := client.Retry{Every: pollEvery, Until: c.connection.WaitEnd(ctx)}.Do(ctx, func() error {
		err := c.connection.Use(ctx, look)
		if _, refused := errors.AsType[refusedError](err); refused || err == nil {
			return err
		}
		if time.Since(told) > tellEvery {
			told = time.Now()
			fmt.Fprintln(c.env.Stderr, "Waiting:", command.PrintableExcept(err.Error(), "\n"))
		}
		return client.Transient(err)
	})
	if client.IsTransient(err) {
		return fmt.Errorf("the cluster is not ready after %s: %w", units.FormatDuration(timeout), err)
	}
	return err
}

func (c *clusterCommand) checkSettled(ctx context.Context, brokers int) error {
	r, err := c.report(ctx, nil, 0)
	if err != nil {
		return err
	}
	var up []int32
	for _, b := range r.Brokers {
		if b.Up {
			up = append(up, b.ID)
		}
	}
	// A broker counts as up just before it listens, and just after it was killed.
	if silent := c.admin.SilentBrokers(ctx, up); len(silent) > 0 {
		return fmt.Errorf("broker %d does not answer", silent[0])
	}
	if err := checkDirectoryMoves(ctx, c.admin, r); err != nil {
		return err
	}
	return unsettled(r, brokers)
}

// checkDirectoryMoves fails while a broker copies a replica to another of its log directories. The report does not show that.
func checkDirectoryMoves(ctx context.Context, a *client.Admin, r *admin.ClusterReport) error {
	for _, b := range r.Brokers {
		if !b.Up {
			continue
		}
		resp, err := client.CallBroker[*kmsg.DescribeLogDirsResponse](ctx, a, "describeLogDirs", b.ID, kmsg.NewPtrDescribeLogDirsRequest())
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil {
			return fmt.Errorf("broker %d does not list its log directories: %w", b.ID, err)
		}
		for _, dir := range resp.Dirs {
			for _, topic := range dir.Topics {
				for _, p := range topic.Partitions {
					if p.IsFuture {
						return fmt.Errorf("broker %d is moving %s-%d to %s", b.ID, topic.Topic, p.Partition, dir.Dir)
					}
				}
			}
		}
	}
	return nil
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
