package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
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
	a, err := c.connection.Admin()
	if err != nil {
		return nil, err
	}
	defer a.Close()
	a.AvoidSilentBrokers()
	s, err := newSession(a, c.connection)
	if err != nil {
		return nil, err
	}
	r, err := s.report(nil, 0)
	if err != nil {
		return nil, err
	}
	if err := pingBrokers(a, r); err != nil {
		return nil, err
	}
	return r, checkDirectoryMoves(a, r)
}

// checkDirectoryMoves fails while a broker copies a replica to another of its log directories. The report does not show that.
func checkDirectoryMoves(a *client.Admin, r *admin.ClusterReport) error {
	for _, b := range r.Brokers {
		if !b.Up {
			continue
		}
		resp, err := client.CallBroker[*kmsg.DescribeLogDirsResponse](a, "describeLogDirs", b.ID, kmsg.NewPtrDescribeLogDirsRequest())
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

// pingBrokers fails unless each broker that counts as up answers. One is up just before it listens, and just after it was killed.
func pingBrokers(a *client.Admin, r *admin.ClusterReport) error {
	ctx, cancel := context.WithTimeout(context.Background(), startPatience)
	defer cancel()
	var pings errgroup.Group
	for _, b := range r.Brokers {
		if !b.Up {
			continue
		}
		pings.Go(func() error {
			if _, err := a.Client.Broker(int(b.ID)).Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}); err != nil {
				return fmt.Errorf("broker %d does not answer: %w", b.ID, err)
			}
			return nil
		})
	}
	return pings.Wait()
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
