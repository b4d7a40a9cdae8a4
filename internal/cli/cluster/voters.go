package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
)

const addVoterAbout = `Makes running controllers voters of the quorum.
It waits for each node to join and catch up, shows its plan, and asks.
A static quorum is first made dynamic. A voter with a new disk takes the place of its old one.
Exit code: 0 once the change is committed, 1 refused or failed, 2 usage error.`

const removeVoterAbout = `Takes a node's vote away, whether it runs or not. It shows its plan, and asks. The node keeps its partitions.
A node with controller.quorum.auto.join.enable=true becomes a voter again, so stop it first.
Exit code: 0 once the change is committed, 1 refused or failed, 2 usage error.`

// joinTimeout is how long a new voter may take to join and catch up, unless --timeout is given.
const joinTimeout = 30 * time.Second

// registrationGrace is how long after it has caught up a node may take to register as a controller.
const registrationGrace = 3 * time.Second

// carryOut shows a plan, asks, does it, and shows the result.
func (c *clusterCommand) carryOut(ctx context.Context, steps []string, safety string, do func() error) error {
	c.say("Plan:\n  %s\n%s", strings.Join(steps, "\n  "), safety)
	if *c.dryRun {
		c.say("Dry run: nothing was changed.")
		return nil
	}
	if err := command.Confirm(ctx, c.env, "Change the voters?", *c.yes); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	q, err := readQuorum(ctx, c.admin)
	if err != nil {
		return fmt.Errorf("the change is committed, but then: %w", err)
	}
	c.say("The voters are %s. The quorum survives %s.", q.voterList(), q.tolerance())
	return nil
}

// controllers returns the registrations of the controllers by id.
func (c *clusterCommand) controllers(ctx context.Context) (map[int32]admin.Controller, error) {
	body, status, err := c.admin.QueryAdmin(ctx, "/controllers", nil)
	var all []admin.Controller
	switch {
	case err != nil:
	case status != http.StatusOK:
		err = errors.New(command.PrintableExcept(strings.TrimSpace(string(body)), ""))
	default:
		err = json.Unmarshal(body, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list the controllers: %w", err)
	}
	byID := map[int32]admin.Controller{}
	for _, controller := range all {
		byID[controller.ID] = controller
	}
	return byID, nil
}

func noControllerRole(id int32) error {
	return fmt.Errorf("node %d does not have the controller role: only a node with controller in process.roles, and a controller listener, can vote", id)
}

// RemoveVoter is `quire cluster remove-voter`.
func RemoveVoter(env command.Env) *cobra.Command {
	c := newClusterCommand(env, &cobra.Command{
		Use:     "remove-voter ID [--dry-run] [--yes] [--force]",
		Short:   "take a node's vote away",
		Long:    removeVoterAbout,
		Example: "  quire cluster remove-voter 3",
		Args:    cobra.ArbitraryArgs,
	})
	force := c.Flags().Bool("force", false, "go on although the quorum will survive no failure, to shrink to one node")
	c.RunE = func(_ *cobra.Command, args []string) error {
		ids, err := parseNodeIDs(args)
		if err != nil {
			return err
		}
		if len(ids) > 1 {
			return command.Usagef("expected one node id: remove voters one at a time")
		}
		return c.run(func(ctx context.Context) error { return c.remove(ctx, ids[0], *force) })
	}
	return c.Command
}

func (c *clusterCommand) remove(ctx context.Context, id int32, force bool) error {
	q, err := readQuorum(ctx, c.admin)
	if err != nil {
		return err
	}
	do := func() error { return removeVoter(ctx, c.admin, id, force) }
	if _, votes := q.voter(id); votes {
		safety, err := checkVoterRemoval(q, id, force)
		if errors.Is(err, errFragileQuorum) {
			return fmt.Errorf("%w; to shrink the cluster anyway, add --force", err)
		} else if err != nil {
			return err
		}
		return c.carryOut(ctx, []string{fmt.Sprintf("Remove voter %d.", id)}, safety, do)
	}
	controllers, err := c.controllers(ctx)
	if _, known := controllers[id]; err != nil {
		return fmt.Errorf("node %d is not among the voters %s, and %w", id, q.voterList(), err)
	} else if !known && slices.ContainsFunc(q.observers, func(o quorumMember) bool { return o.id == id }) {
		return noControllerRole(id)
	} else if !known {
		return fmt.Errorf("there is no controller %d; the voters are %s", id, q.voterList())
	}
	if !*c.dryRun { // an earlier run may have left the change uncommitted
		err = changeVoters(ctx, c.admin, func(q quorumState) (bool, error) {
			if _, votes := q.voter(id); votes {
				return false, fmt.Errorf("node %d has become a voter meanwhile: run the command again", id)
			}
			return true, nil
		})
	}
	if err == nil {
		c.say("Node %d is not a voter. The voters are %s.", id, q.voterList())
	}
	return err
}

// AddVoter is `quire cluster add-voter`.
func AddVoter(env command.Env) *cobra.Command {
	c := newWaitingCommand(env, &cobra.Command{
		Use:     "add-voter ID... [--dry-run] [--yes] [--timeout DURATION]",
		Short:   "make controllers voters of the quorum",
		Long:    addVoterAbout,
		Example: "  quire cluster add-voter 2 3",
		Args:    cobra.ArbitraryArgs,
	})
	timeout := c.Flags().Duration("timeout", joinTimeout, "how long to wait for the nodes to join and catch up")
	c.RunE = func(_ *cobra.Command, args []string) error {
		ids, err := parseNodeIDs(args)
		if err != nil {
			return err
		}
		if *timeout < 0 {
			return command.Usagef("--timeout is negative")
		}
		return c.runSteps(*timeout, func(ctx context.Context) error { return c.add(ctx, ids, *timeout) })
	}
	return c.Command
}

// A candidate is a controller that is ready to vote.
type candidate struct {
	quorumMember
	listeners []kmsg.AddRaftVoterRequestListener
}

func (c *clusterCommand) add(ctx context.Context, ids []int32, timeout time.Duration) error {
	q, candidates, err := c.awaitCandidates(ctx, ids, timeout)
	if err != nil {
		return err
	}
	if len(candidates) == 0 {
		if !*c.dryRun { // an earlier run may have left the change uncommitted
			err = changeVoters(ctx, c.admin, func(q quorumState) (bool, error) {
				return !slices.ContainsFunc(ids, func(id int32) bool { _, votes := q.voter(id); return !votes }), nil
			})
		}
		if err == nil {
			c.say("Nothing to do. The voters are %s. The quorum survives %s.", q.voterList(), q.tolerance())
		}
		return err
	}
	steps, safety, err := planAddition(q, candidates)
	if err != nil {
		return err
	}
	return c.carryOut(ctx, steps, safety, func() error {
		for _, v := range candidates {
			if err := addVoter(ctx, c.admin, v); err != nil {
				return fmt.Errorf("adding voter %d: %w", v.id, err)
			}
			deadline.Renew(ctx)
		}
		if !q.dynamic {
			c.say("In every node's file, list the voters in controller.quorum.bootstrap.servers, and remove controller.quorum.voters. That needs no restart now.")
		}
		return nil
	})
}

// awaitCandidates waits until each node is a running voter, or a controller that has caught up. It returns the latter.
func (c *clusterCommand) awaitCandidates(
	ctx context.Context, ids []int32, timeout time.Duration,
) (q quorumState, ready []candidate, err error) {
	caughtUpAt, told := map[int32]time.Time{}, map[int32]bool{}
	err = client.Retry{Every: quorumPoll, Until: time.Now().Add(timeout)}.Do(ctx, func() (err error) {
		if q, err = readQuorum(ctx, c.admin); err != nil {
			return err
		}
		controllers, err := c.controllers(ctx)
		if err != nil {
			return err
		}
		deadline.Renew(ctx)
		ready = nil
		var obstacle error
		for _, id := range ids {
			v, err := findCandidate(q, controllers, id)
			if v != nil && v.listeners == nil {
				if caughtUpAt[id].IsZero() {
					caughtUpAt[id] = time.Now()
				}
				if err = noControllerRole(id); time.Since(caughtUpAt[id]) > registrationGrace {
					return err
				}
			}
			if err != nil && !told[id] {
				told[id] = true
				fmt.Fprintf(c.env.Stderr, "Waiting up to %s for controller %d to join and catch up.\n", units.FormatDuration(timeout), id)
			}
			if obstacle = errors.Join(obstacle, err); v != nil {
				ready = append(ready, *v)
			}
		}
		return client.Transient(obstacle)
	})
	return q, ready, err
}

// findCandidate returns a node that has caught up, without listeners if it is not registered as a controller.
// It returns nil for a running voter, and otherwise says what is missing.
func findCandidate(q quorumState, controllers map[int32]admin.Controller, id int32) (*candidate, error) {
	running := slices.DeleteFunc(slices.Clone(q.observers), func(o quorumMember) bool { return o.id != id || !o.up })
	_, known := controllers[id]
	switch v, votes := q.voter(id); {
	case votes && v.up && len(running) == 0:
		return nil, nil
	case votes && len(running) == 0:
		return nil, fmt.Errorf("node %d is a voter already, but it is down: start it", id)
	case len(running) > 1 || votes && v.up:
		return nil, fmt.Errorf("two processes run with node.id=%d: stop one of them", id)
	case len(running) == 0 && known:
		return nil, fmt.Errorf("controller %d is not running: start it", id)
	case len(running) == 0:
		return nil, fmt.Errorf("no node %d has joined the cluster: check the id, or start the node with quire serve --join", id)
	case !running[0].caughtUp:
		return nil, fmt.Errorf("node %d is %s behind: run the command again, or raise --timeout", id, command.Count(running[0].lag, "metadata record"))
	}
	found := &candidate{quorumMember: running[0]}
	if !controllers[id].Outdated {
		for _, l := range controllers[id].Listeners {
			found.listeners = append(found.listeners, kmsg.AddRaftVoterRequestListener{Name: l.Name, Host: l.Host, Port: l.Port})
		}
	}
	return found, nil
}

func planAddition(q quorumState, candidates []candidate) (steps []string, safety string, err error) {
	if !q.dynamic {
		if slices.ContainsFunc(q.voters, func(v quorumMember) bool { return !v.up }) {
			return nil, "", fmt.Errorf("the quorum is static, and can be made dynamic only while all of its voters run: start those that are down (voters %s)", q.voterList())
		}
		steps = append(steps, "Make the quorum dynamic (kraft.version=1). This cannot be undone.")
	}
	after := q
	for _, v := range candidates {
		if _, votes := q.voter(v.id); votes {
			steps = append(steps, fmt.Sprintf("Remove voter %d's former disk from the quorum.", v.id))
		}
		steps = append(steps, fmt.Sprintf("Add voter %d at %s.", v.id, net.JoinHostPort(v.listeners[0].Host, strconv.Itoa(int(v.listeners[0].Port)))))
		after = after.with(v.quorumMember)
	}
	if safety = safetyChange(q, after); len(after.voters) == 2 {
		safety += "\nTwo voters both have to run. Add a third one."
	}
	return steps, safety, nil
}

// addVoter takes the steps of planAddition for one node, and returns once they are committed.
func addVoter(ctx context.Context, a *client.Admin, v candidate) error {
	return changeVoters(ctx, a, func(q quorumState) (bool, error) {
		switch former, votes := q.voter(v.id); {
		case !q.dynamic:
			return false, makeDynamic(ctx, a)
		case !votes:
			return false, a.AddVoter(ctx, v.id, v.directory, v.listeners)
		case former.directory == v.directory:
			return true, nil
		case former.up:
			return false, fmt.Errorf("another process with node.id=%d has become the voter: stop one of them", v.id)
		default:
			return false, requestRemoval(ctx, a, former)
		}
	})
}

func makeDynamic(ctx context.Context, a *client.Admin) error {
	const upgrade = 1
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis = a.TimeoutMillis()
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: metadata.KRaftVersion, MaxVersionLevel: 1, UpgradeType: upgrade}}
	resp, err := client.Call[*kmsg.UpdateFeaturesResponse](ctx, a, "updateFeatures", req)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		if r.ErrorCode != 0 {
			return client.BrokerError(r.ErrorCode, r.ErrorMessage)
		}
	}
	return client.BrokerError(resp.ErrorCode, resp.ErrorMessage)
}
