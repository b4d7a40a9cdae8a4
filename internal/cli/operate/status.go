package operate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/metadata"
)

const statusAbout = `Example:
  quire cluster status --bootstrap-server localhost:9092
  quire cluster status --wait --brokers 3

Usage: quire cluster status [--json] [--wait [--brokers N] [--timeout DURATION]]

Shows the brokers and their load, the controller quorum, running operations, partitions without a leader, findings, how
many failures the cluster can survive now, and what a power cut of all nodes would lose. --wait first waits until every node
is up, every replica is in sync, and none moves between log directories.
Exit code: 0, or 1 if the cluster or its active controller does not answer or --wait times out, 2 usage error.
`

// A status is what `quire cluster status --json` prints.
type status struct {
	*admin.ClusterReport
	Findings []admin.Finding `json:"findings"`
	// FindingsError says why Findings is missing.
	FindingsError string `json:"findings_error,omitempty"`
	// Elections is nil if the broker runs an earlier release.
	Elections *admin.ElectionsReport `json:"elections,omitempty"`
	PowerCut  admin.PowerCutReport   `json:"powerCut"`
}

// Status is `quire cluster status`.
func Status(env command.Env, args []string) int {
	p := command.NewParser(env, "quire cluster status", statusAbout)
	c := &clusterCommand{Parser: p, connection: connect.Flags(p.Flags)}
	asJSON := p.Flags.Bool("json", false, "print JSON")
	wait := p.Flags.Bool("wait", false, "wait until the cluster answers, with every node up and every replica in sync")
	brokers := p.Flags.Int("brokers", 0, "with --wait: wait for `N` brokers that are up and in sync, whether or not others are down")
	timeout := p.Duration("timeout", 5*time.Minute, "with --wait: give up after this `DURATION`")
	words, ok, code := p.Parse(args)
	if !ok {
		return code
	}
	if len(words) > 0 {
		return p.UsageError("unexpected argument %q", words[0])
	}
	switch {
	case !*wait && (p.Flags.Changed("brokers") || p.Flags.Changed("timeout")):
		return p.UsageError("--brokers and --timeout need --wait")
	case *brokers < 0:
		return p.UsageError("--brokers is negative")
	case *wait:
		if err := c.awaitSettled(*brokers, *timeout); err != nil {
			return p.Fail(err)
		}
	}
	return c.run(func(context.Context) error {
		s, err := newSession(c.admin, c.connection)
		if err != nil {
			return err
		}
		r, outdated := s.report(nil, 0)
		if r == nil {
			return outdated
		}
		st := status{ClusterReport: r}
		if err := s.get("/health", nil, &st.Findings); err != nil {
			st.FindingsError = err.Error()
		}
		st.Elections = s.elections()
		st.PowerCut = s.powerCut(outdated != nil)
		if !*asJSON {
			c.showStatus(st)
		} else if err := command.WriteJSON(env.Stdout, st); err != nil {
			return err
		}
		return outdated
	})
}

func (c *clusterCommand) showStatus(st status) {
	t := st.Survives
	c.say("The cluster %s.", manage.DescribeTolerance(t))
	var voters []string
	for _, v := range st.Quorum.Voters {
		switch {
		case v.ID == st.Quorum.Leader:
			voters = append(voters, fmt.Sprintf("%d (active)", v.ID))
		case !v.Up && st.Outdated == "":
			voters = append(voters, fmt.Sprintf("%d (down)", v.ID))
		default:
			voters = append(voters, fmt.Sprint(v.ID))
		}
	}
	rows := [][]string{{"  Controller quorum:", survives(t.Quorum), "voters " + strings.Join(voters, ", ")}}
	if t.Records != nil {
		rows = append(rows,
			[]string{"  Writes with acks=all:", survives(t.Writes.Failures), "least: " + t.Writes.Partition},
			[]string{"  Acknowledged records:", survives(t.Records.Failures), "least: " + t.Records.Partition})
	}
	command.WriteTable(c.Env.Stdout, nil, rows)
	c.say("%s", command.Printable(describePowerCut(st.PowerCut)))

	rows = nil
	for _, b := range st.Brokers {
		free := "-"
		if b.Free >= 0 {
			free = units.FormatSize(b.Free)
		}
		rows = append(rows, []string{
			fmt.Sprint(b.ID), rack(b), state(b, st.ClusterReport), fmt.Sprint(b.Now.Replicas), fmt.Sprint(b.OutOfSync), fmt.Sprint(b.Now.Leaders), units.FormatSize(b.Now.Bytes), free,
		})
	}
	c.say("")
	command.WriteTable(c.Env.Stdout, []string{"BROKER", "RACK", "STATE", "REPLICAS", "BEHIND", "LEADERS", "SIZE", "FREE"}, rows)
	c.showOperations(st.ClusterReport)
	c.showElections(st.Elections)

	switch {
	case st.FindingsError != "":
		c.say("\nFindings are not shown: %s", st.FindingsError)
	case len(st.Findings) == 0:
		c.say("\nNothing needs attention.")
	default:
		c.say("\nFindings:")
	}
	for _, f := range st.Findings {
		if c.say("  %s: %s", map[bool]string{true: "problem", false: "warning"}[f.Problem], command.Printable(f.Text)); f.Fix != "" {
			c.say("    Fix: %s", command.Printable(f.Fix))
		}
	}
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
	if !r.Plan.Empty() {
		c.say("%s, at %s/s per broker.", sentence(manage.DescribeRemainder(r.Plan)), units.FormatSize(r.Plan.Throttle))
	}
	if len(r.Plan.Obstacles) > 0 {
		c.say("Waiting, because:\n%s", describeObstacles(r.Plan.Obstacles))
	}
	if r.RunningCount > 0 {
		c.say("\nRunning moves:")
		c.showMoves(r.Running, r.RunningCount)
	}
}
