package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

const statusAbout = `Shows the brokers with their load and versions, the controller quorum, running operations,
partitions without a leader, findings, how many failures the cluster can survive now, and what a power cut of all nodes would lose.
It also shows the troubles of applications, which change neither the exit code nor what --wait waits for.
--wait first waits until every node is up, every replica is in sync, and none moves between log directories.
With --json, powerCut.loses is "nothing" if every replica fsyncs, and "records" if the replicas of powerCut.topics do not.
It is "unknown" if something could not be checked, such as a broker that is down. powerCut.unknown then lists it.
Exit code: 0, or 1 if the cluster or its active controller does not answer or --wait times out, 2 usage error.`

const statusExample = `  quire cluster status --bootstrap-server localhost:9092
  quire cluster status --wait --brokers 3`

// waitTimeout is the default of --timeout with --wait.
const waitTimeout = 5 * time.Minute

// Status is `quire cluster status`.
func Status(env command.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "status [--json] [--wait [--brokers N]] [--timeout DURATION]",
		Short:   "show brokers, quorum, load, moves, findings, and how many failures the cluster survives",
		Long:    statusAbout,
		Example: statusExample,
		Args:    command.NoArgs,
	}
	c := &clusterCommand{Command: cmd, env: env, connection: connect.Flags(cmd.Flags())}
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	wait := cmd.Flags().Bool("wait", false, "wait until the cluster answers, with every node up and every replica in sync")
	brokers := cmd.Flags().Int("brokers", 0, "with --wait: wait for `N` brokers that are up and in sync, whether or not others are down")
	timeout := command.DurationFlag(cmd.Flags(), "timeout", 0, "end the command after this `DURATION` (default 30s, or 5m with --wait)")
	cmd.RunE = func(_ *cobra.Command, _ []string) error {
		switch {
		case !*wait && cmd.Flags().Changed("brokers"):
			return command.Usagef("--brokers needs --wait")
		case *brokers < 0:
			return command.Usagef("--brokers is negative")
		case cmd.Flags().Changed("timeout"):
			c.connection.WaitFor(*timeout)
		case *wait:
			*timeout = waitTimeout
			c.connection.WaitFor(*timeout)
		}
		ctx, stop := c.connection.Start(context.Background())
		defer stop()
		if *wait {
			if err := c.awaitSettled(ctx, *brokers, *timeout); err != nil {
				return err
			}
		}
		show := c.withAdmin(func(ctx context.Context) error {
			st, err := c.currentStatus(ctx)
			if err != nil {
				return err
			}
			if !*asJSON {
				c.showStatus(st)
			} else if err := command.WriteJSON(env.Stdout, st); err != nil {
				return err
			}
			if st.Outdated != "" { // the status has named the sick nodes, so they are not asked again
				return command.Exit(command.Report(cmd, errors.New(st.Outdated)))
			}
			return nil
		})
		return c.connection.Use(ctx, show)
	}
	return cmd
}

// currentStatus asks a second broker if the first has an outdated status, because that one may itself be the sick node.
func (c *clusterCommand) currentStatus(ctx context.Context) (*admin.Status, error) {
	first, err := c.status(ctx)
	if err != nil || first.Outdated == "" || len(first.Brokers) < 2 {
		return first, err
	}
	ctx, cancel := context.WithTimeout(ctx, min(startPatience, deadline.Left(ctx)/2))
	defer cancel()
	c.admin.QueryAnotherBroker()
	if second, err := c.status(ctx); err == nil && second.Outdated == "" {
		return second, nil
	}
	return first, nil
}

func (c *clusterCommand) status(ctx context.Context) (*admin.Status, error) {
	st := &admin.Status{ClusterReport: &admin.ClusterReport{}}
	if err := c.get(ctx, "/cluster", url.Values{"status": {"true"}}, st); err != nil {
		return nil, err
	}
	if st.Health == nil {
		return nil, errOlderRelease
	}
	return st, nil
}

func (c *clusterCommand) showTolerance(st *admin.Status) {
	if st.Health.Behind {
		c.say("%s", strings.Join(st.Health.Outages, "\n"))
		return
	}
	t := st.Survives
	sentences := slices.Compact(append([]string{"The cluster " + manage.DescribeTolerance(t) + "."}, st.Health.Outages...))
	c.say("%s", strings.Join(sentences, "\n"))
	var voters []string
	for _, v := range st.Health.Voters {
		switch {
		case v.Observer:
			voters = append(voters, fmt.Sprintf("%d (observer)", v.ID))
		case v.State == health.VoterUp:
			voters = append(voters, fmt.Sprint(v.ID))
		default:
			voters = append(voters, fmt.Sprintf("%d (%s)", v.ID, v.State))
		}
	}
	rows := [][]string{{"  Controller quorum:", survives(t.Quorum), "voters " + strings.Join(voters, ", ")}}
	if t.Records != nil {
		rows = append(rows,
			[]string{"  Writes with acks=all:", survives(t.Writes.Failures), "least: " + t.Writes.Partition},
			[]string{"  Acknowledged records:", survives(t.Records.Failures), "least: " + t.Records.Partition})
	}
	command.WriteTable(c.env.Stdout, nil, rows)
}

func (c *clusterCommand) showStatus(st *admin.Status) {
	c.showTolerance(st)
	c.say("%s", command.Printable(describePowerCut(st.PowerCut)))
	c.showMirrored(st.Mirrored)

	var rows [][]string
	for _, b := range st.Brokers {
		size, free := "-", "-"
		if b.Up {
			size = units.FormatSize(b.Now.Bytes)
		}
		if b.Free >= 0 {
			free = units.FormatSize(b.Free)
		}
		rows = append(rows, []string{
			fmt.Sprint(b.ID), rack(b), state(b, st.ClusterReport),
			fmt.Sprint(b.Now.Replicas), fmt.Sprint(b.OutOfSync), fmt.Sprint(b.Now.Leaders), size, free,
		})
	}
	c.say("")
	command.WriteTable(c.env.Stdout, []string{"BROKER", "RACK", "STATE", "REPLICAS", "BEHIND", "LEADERS", "SIZE", "FREE"}, rows)
	c.showVersions(st.Versions)
	c.showOperations(st.ClusterReport)
	c.showElections(st.Elections)

	switch {
	case st.FindingsError != "":
		c.say("\nFindings are not shown: %s", st.FindingsError)
	case len(st.Findings) == 0 && st.Applications != nil && len(st.Applications.Findings) > 0:
		c.say("\nThe cluster itself needs no attention.")
	case len(st.Findings) == 0:
		c.say("\nNothing needs attention.")
	default:
		c.say("\nFindings:")
	}
	for _, f := range st.Findings {
		if c.say("  %s: %s", health.LevelOf(f), command.Printable(f.Text)); f.Fix != "" {
			c.say("    Fix: %s", command.Printable(f.Fix))
		}
	}
	if st.Applications != nil {
		connect.WriteApplications(c.env.Stdout, *st.Applications)
	}
}

func (c *clusterCommand) showVersions(versions map[int32]string) {
	if len(versions) == 0 {
		c.say("The broker that answered runs 0.8.0 or older. To see each node's version, name an upgraded one with --bootstrap-server.")
		return
	}
	nodes := map[string][]int32{}
	for _, id := range slices.Sorted(maps.Keys(versions)) {
		nodes[versions[id]] = append(nodes[versions[id]], id)
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(nodes)) {
		parts = append(parts, command.Printable(version)+" on "+units.Nodes("node", nodes[version]))
	}
	c.say("Version: %s.", strings.Join(parts, "; "))
}

func survives(n int) string {
	if n < 0 {
		return "unavailable"
	}
	return manage.Failures(n)
}

func state(b balancer.BrokerReport, r *admin.ClusterReport) string {
	o := r.Operations
	text := map[bool]string{true: "up", false: "down"}[b.Up]
	if slices.Contains(r.Fenced, b.ID) {
		text = "fenced"
	} else if slices.Contains(r.Unfit, b.ID) {
		text = "unfit"
	}
	if slices.Contains(o.Maintenance, b.ID) {
		text += ", maintenance"
	}
	if slices.Contains(r.Unstoppable, b.ID) {
		text += ", do not stop"
	}
	if slices.Contains(o.Decommission, b.ID) {
		text += ", leaving"
	}
	return text
}

func (c *clusterCommand) showOperations(r *admin.ClusterReport) {
	o := r.Operations
	var names []string
	if o.Rebalance {
		names = append(names, "rebalance")
	}
	if len(o.Decommission) > 0 {
		names = append(names, "decommission "+command.JoinIDs(o.Decommission, " "))
	}
	for _, topic := range slices.Sorted(maps.Keys(o.Replication)) {
		names = append(names, fmt.Sprintf("set-replication %s %d", strings.Replace(topic, metadata.AllTopics, "--all", 1), o.Replication[topic]))
	}
	for _, id := range o.Maintenance {
		names = append(names, fmt.Sprint("maintenance ", id))
	}
	if r.Automatic {
		c.say("\nAutomatic balancing is on.")
	}
	if len(names) > 0 {
		c.say("\nUnder way: %s.", strings.Join(names, "; "))
	}
	switch {
	case r.Outdated != "" && (o.MovesData() || r.RunningCount > 0):
		c.say("Paused until there is an active controller.")
	case !r.Plan.Empty() || r.Plan.Paused:
		c.say("%s.", sentence(manage.DescribeProgress(r.Plan)))
	}
	if len(r.Plan.Obstacles) > 0 {
		c.say("Waiting, because:\n%s", describeObstacles(r.Plan.Obstacles))
	}
	if r.RunningCount > 0 {
		c.say("\nRunning moves:")
		c.showMoves(r.Running, r.RunningCount)
	}
}

func (c *clusterCommand) showMirrored(topics []admin.MirroredTopic) {
	names := map[string][]string{}
	for _, t := range topics {
		title := "Mirrored from cluster " + t.Cluster
		if t.State == private.Moved {
			title = "Moved to cluster " + t.Cluster
		}
		names[title] = append(names[title], t.Topic)
	}
	for _, title := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[title])
		c.say("%s, and read-only: %s. See quire mirror status.", command.Printable(title), units.Some(names[title]))
	}
}
