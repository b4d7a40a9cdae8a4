package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
)

// logEvery is how often progress is printed where no bar can be drawn.
const logEvery = 10 * time.Second

// A balancerCommand is a command whose work the active controller does.
type balancerCommand struct {
	*clusterCommand
	force, detach *bool
	timeout       *time.Duration
	throttle      *string // nil if it moves no data
	cancel        *bool
}

func newBalancerCommand(env command.Env, cmd *cobra.Command) *balancerCommand {
	c := &balancerCommand{clusterCommand: newWaitingCommand(env, cmd)}
	c.force = c.Flags().Bool("force", false, "accept the risks that the plan names")
	c.detach = c.Flags().Bool("detach", false, "start the work, and do not wait for it")
	c.timeout = command.DurationFlag(c.Flags(), "timeout", 30*time.Minute, "stop waiting when the work has made no progress for this long")
	return c
}

func newMoveCommand(env command.Env, cmd *cobra.Command) *balancerCommand {
	cmd.Long += `

The active controller does the work, so it goes on if this command ends. Run the command again to follow it.
Exit code: 0 done, 1 refused, cancelled or still blocked, 2 usage error.`
	c := newBalancerCommand(env, cmd)
	c.throttle = c.Flags().String("throttle", "",
		"`SIZE` per second that each broker may send and receive (default: balancer.throttle.bytes.per.second)")
	c.cancel = c.Flags().Bool("cancel", false, "end the work, and revert the moves that have not completed")
	return c
}

// perform runs an operation, or cancels it.
func (c *balancerCommand) perform(op manage.Operation) error {
	var throttle []manage.StateChange
	if c.Flags().Changed("throttle") {
		var err error
		if throttle, err = op.ParseThrottle(*c.throttle); err != nil {
			return command.Usagef("--throttle: %v", err)
		}
	}
	return c.runSteps(*c.timeout, func(ctx context.Context) error { return c.execute(ctx, op, throttle) })
}

// withTopicHint adds a similar name to the refusal of an operation on a topic that the cluster does not list.
func (c *balancerCommand) withTopicHint(ctx context.Context, err error, topic string) error {
	_, refused := errors.AsType[refusedError](err)
	if !refused || topic == "" || topic == metadata.AllTopics {
		return err
	}
	names, _ := c.admin.TopicNames(ctx) // only for a better message
	if slices.Contains(names, topic) {
		return err
	}
	return fmt.Errorf("%w%s", err, command.DidYouMean(names, topic))
}

// execute starts, follows or cancels an operation, as the flags say.
func (c *balancerCommand) execute(ctx context.Context, op manage.Operation, throttle []manage.StateChange) error {
	r, err := c.report(ctx, op.Query, startPatience)
	switch {
	case err != nil:
		return c.withTopicHint(ctx, err, op.Topic)
	case *c.cancel:
		return c.cancelOperation(ctx, op, r)
	case op.Running(r):
		c.say("%s is under way.", sentence(op.Name))
		c.showPlan(op, r)
		if *c.dryRun {
			return nil
		}
		if throttle != nil {
			err = c.change(ctx, throttle...)
		}
	case !op.Needed(r):
		c.say("%s", op.Idle)
		return nil
	default:
		err = c.start(ctx, op, r, throttle)
	}
	if err != nil || *c.dryRun {
		return err
	}
	if *c.detach {
		c.say("%s goes on in the cluster. quire cluster status shows its progress.", sentence(op.Name))
		return nil
	}
	return c.follow(ctx, op)
}

func (c *balancerCommand) start(ctx context.Context, op manage.Operation, r *admin.ClusterReport, throttle []manage.StateChange) error {
	if _, err := op.Start(r); err != nil {
		return err
	}
	risks, err := c.risksOf(ctx, r)
	if err != nil {
		return err
	}
	c.showPlan(op, r)
	if r, err = c.agree(ctx, op, r, risks); err != nil || *c.dryRun {
		return err
	}
	changes, err := op.Start(r)
	if err != nil {
		return err
	}
	deadline.Renew(ctx)
	return c.change(ctx, append(changes, throttle...)...)
}

// risksOf fails if the operation that r reports on cannot start. A maintenance waits for its obstacles instead.
func (c *balancerCommand) risksOf(ctx context.Context, r *admin.ClusterReport) ([]balancer.Obstacle, error) {
	if r.Stop != nil {
		return r.Stop.Risks, nil
	}
	obstacles, risks, err := manage.Blockers(r, func() (*admin.ClusterReport, error) { return c.report(ctx, nil, startPatience) })
	if err == nil && len(obstacles) > 0 {
		err = fmt.Errorf("refused, and nothing was changed:\n%s", describeObstacles(obstacles))
	}
	return risks, err
}

// agree fails unless the plan is acceptable and the operator agrees, and returns the latest report. A dry run does not ask.
func (c *balancerCommand) agree(
	ctx context.Context, op manage.Operation, r *admin.ClusterReport, risks []balancer.Obstacle,
) (*admin.ClusterReport, error) {
	if err := manage.CheckVoters(r); err != nil {
		return nil, err
	}
	if err := c.acceptRisks(risks); err != nil {
		return nil, err
	}
	if *c.dryRun {
		c.say("Dry run: nothing was changed.")
	}
	if *c.dryRun || *c.yes {
		return r, nil
	}
	err := connect.Confirm(ctx, c.env, plan.Operation(op, r, risks), op.Question, func() (_ *plan.Preview, err error) {
		if r, err = c.report(ctx, op.Query, startPatience); err != nil {
			return nil, err
		}
		if risks, err = c.risksOf(ctx, r); err != nil {
			return nil, err
		}
		return plan.Operation(op, r, risks), c.acceptRisks(risks)
	})
	return r, err
}

func (c *balancerCommand) acceptRisks(risks []balancer.Obstacle) error {
	switch {
	case len(risks) == 0:
	case !*c.force:
		return fmt.Errorf("refused, and nothing was changed:\n%s\nTo accept that, add --force", describeObstacles(risks))
	default:
		c.say("Accepted by --force:\n%s", describeObstacles(risks))
	}
	return nil
}

func (c *balancerCommand) follow(ctx context.Context, op manage.Operation) error {
	if c.env.Terminal {
		c.say("Ctrl-C does not stop the work. Run the command again to follow it, or with --cancel to stop it.")
	}
	left := "The request stays in the cluster; --cancel withdraws it"
	r, err := c.await(ctx, op.Query, left, func(r *admin.ClusterReport) (bool, string, []balancer.Obstacle) {
		return !op.Running(r), manage.DescribeRemainder(r.Plan), r.Plan.Obstacles
	})
	if op.Unfinished == nil {
		op.Unfinished = op.Needed
	}
	switch {
	case err != nil:
		return err
	case op.Unfinished(r):
		return fmt.Errorf("%s was cancelled before it was complete", op.Name)
	}
	c.say("%s", op.Done)
	c.sayTolerance(ctx, nil)
	return nil
}

// sayTolerance prints what the cluster survives now. The work is done, so it is no failure if that is unknown.
func (c *balancerCommand) sayTolerance(ctx context.Context, query url.Values) {
	if r, err := c.report(ctx, query, startPatience); err == nil {
		c.say("The cluster %s.", manage.DescribeTolerance(r.Survives))
	}
}

func (c *balancerCommand) cancelOperation(ctx context.Context, op manage.Operation, r *admin.ClusterReport) error {
	for _, id := range op.Brokers {
		if r.Decommissioned[id] != "" {
			c.say("Broker %d has left the cluster. This lets it join again, without replicas or a vote.", id)
		}
	}
	changes, err := op.Cancel(r)
	switch {
	case err != nil:
		return err
	case len(changes) == 0:
		c.say("Nothing to cancel: %s is not under way.", op.Name)
		return nil
	case *c.dryRun:
		c.say("Dry run: %s would be cancelled.", op.Name)
		return nil
	}
	if err := c.change(ctx, changes...); err != nil {
		return err
	}
	if !*c.detach {
		left := "The cancellation stays in the cluster"
		_, err = c.await(ctx, nil, left, func(r *admin.ClusterReport) (bool, string, []balancer.Obstacle) {
			return r.Plan.Partitions == 0 || r.Operations.MovesData(), "reverting the running moves", r.Plan.Obstacles
		})
	}
	if err == nil {
		c.say("Cancelled %s. Replicas that have moved stay where they are.", op.Name)
	}
	if r.Automatic && op.Query.Has("rebalance") {
		c.say("balancer.auto.enable is true, so the controller may start another.")
	}
	return err
}

// await shows progress until check says that the work is done, and returns that report. left says what remains if it gives up.
func (c *balancerCommand) await(ctx context.Context, query url.Values, left string, check checkFunc) (r *admin.ClusterReport, err error) {
	bar := command.NewProgress(c.env.Stderr)
	defer bar.Clear()
	var shown string
	logged, progress := time.Now(), newProgressWatch()
	err = client.Retry{Every: pollEvery}.Do(ctx, func() (err error) {
		began := time.Now()
		deadline.Renew(ctx)
		r, err = c.report(ctx, query, min(contactPatience, *c.timeout-progress.stalledFor()))
		if err != nil { // not wrapped, because report has retried already
			return fmt.Errorf("cannot follow the work, which stays in the cluster; run the command again: %v", err)
		}
		deadline.Renew(ctx)
		done, remains, obstacles := check(r)
		if done {
			return nil
		}
		progress.observe(r)
		// Obstacles often pass within a moment, and their counts change, so they are shown when their causes have lasted.
		causes := ""
		for _, o := range obstacles {
			causes += o.Cause
		}
		if causes != "" && causes != shown && progress.stalledFor() > time.Second {
			bar.Clear()
			c.say("Waiting, because:\n%s", describeObstacles(obstacles))
			shown = causes
		}
		switch waited := units.FormatDuration(*c.timeout); {
		case progress.stalledFor() < *c.timeout:
		case causes != "":
			return fmt.Errorf("still blocked after %s. %s:\n%s", waited, left, describeObstacles(obstacles))
		default:
			return fmt.Errorf("no progress for %s (%s). %s", waited, remains, left)
		}
		bar.Total = max(bar.Total, r.Plan.Remainder().Bytes)
		if bar.Done = bar.Total - r.Plan.Remainder().Bytes; command.IsTerminal(c.env.Stderr) {
			bar.Add(0, remains)
		} else if time.Since(logged) > logEvery {
			c.say("%s", sentence(remains)+".")
			logged = time.Now()
		}
		timing.Sleep(ctx, 2*min(time.Since(began), 2*time.Second)-pollEvery) // a slow report is costly for the controller
		return client.Transient(errors.New(remains))
	})
	return r, err
}

// A checkFunc says whether the work is done, and otherwise what remains and what blocks it.
type checkFunc func(*admin.ClusterReport) (done bool, remains string, obstacles []balancer.Obstacle)
