package groups

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/admin/redrive"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/share/deadletter"
)

const groupRedriveAbout = `Sends the dead letters of a share group back to their topic, with the original key, value and headers.
It first says how many there are, which it leaves out, and which other groups will get the records again. Then it asks.
It leaves out a record whose transaction was aborted, or whose key has a later record in a compacted topic.
The dead letters stay in their topic. The consumer group GROUP.redrive remembers which have been sent, so no later run repeats one.
Only one run sends at a time. Another waits about ten seconds for it, and then fails.
One that cannot be sent now blocks no other, and stays available for a later run, unless you add --skip.
It needs DescribeConfigs on the group, Read on GROUP.redrive and on both topics, and Write and DescribeConfigs on the original topic.
Exit code: 0 success, 1 failed or a record that is still there could not be sent, 2 usage error.`

const groupRedriveExample = `  quire group redrive workers --dry-run
  quire group redrive workers --yes`

// A redriveReport is what --json prints.
type redriveReport struct {
	Group           string `json:"group"`
	DeadLetterTopic string `json:"deadLetterTopic"`
	redrive.Report
	OtherGroups []string `json:"otherGroups"`
	Applied     bool     `json:"applied"`

	preview *plan.Preview
}

func groupRedrive(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "redrive GROUP [--copies] [--skip] [--dry-run] [--yes]",
		Short:             "send a share group's dead letters back to their topic",
		Long:              groupRedriveAbout,
		Example:           groupRedriveExample,
		Args:              command.Args(1, 1, "a group"),
		ValidArgsFunction: command.ByPosition(Complete),
	}
	conn, yes, dryRun, asJSON := connect.FlagsWithStepTimeout(c), command.YesFlag(c), command.DryRunFlag(c), command.JSONFlag(c)
	copies := c.Flags().Bool("copies", false, "if an original has expired, send the copy in its dead letter")
	skip := c.Flags().Bool("skip", false, "give up the dead letters that this run does not send")
	topic := c.Flags().String("dead-letter-topic", "", "read this `TOPIC` instead of the one in the group's configs")
	c.RunE = func(_ *cobra.Command, words []string) error {
		out := env.Stdout
		if *asJSON {
			out = env.Stderr
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			r := redrive.Redrive{Admin: a, Group: words[0], Topic: *topic, Copies: *copies, Skip: *skip}
			report, err := planRedrive(ctx, &r, out)
			switch {
			case err != nil:
			case report.IsEmpty():
			case *dryRun:
				fmt.Fprintln(out, "Nothing was changed.")
			default:
				if err = report.confirm(ctx, env, r, *yes); err == nil {
					err = report.send(ctx, r, out)
				}
			}
			if err == nil && *asJSON {
				err = command.WriteJSON(env.Stdout, report)
			}
			if err == nil && report.Applied {
				return report.unsent()
			}
			return err
		})
	}
	return c
}

// planRedrive finds the dead-letter topic if r has none, and prints the plan.
func planRedrive(ctx context.Context, r *redrive.Redrive, out io.Writer) (_ *redriveReport, err error) {
	if r.Topic == "" {
		if r.Topic, err = deadLetterTopic(ctx, r.Admin, r.Group); err != nil {
			return nil, err
		}
	}
	if _, err := connect.Topic(ctx, r.Admin, r.Topic); err != nil {
		return nil, err
	}
	report := &redriveReport{Group: r.Group, DeadLetterTopic: r.Topic}
	if err := report.plan(ctx, *r, nil); err != nil {
		return nil, err
	}
	say := func(format string, args ...any) { fmt.Fprintln(out, command.Printable(fmt.Sprintf(format, args...))) }
	if report.IsEmpty() {
		say("Group %s has no dead letters in %s that have not been sent back.", r.Group, r.Topic)
		return report, nil
	}
	fmt.Fprint(out, connect.PreviewText(report.preview))
	if !r.Copies {
		for _, topic := range slices.Sorted(maps.Keys(report.Copies)) {
			say("With --copies, it would send the copies in %s to %s.", command.Count(report.Copies[topic], "dead letter"), topic)
		}
	}
	return report, nil
}

// plan covers the dead letters before ends, or all if that is nil.
func (r *redriveReport) plan(ctx context.Context, run redrive.Redrive, ends map[int32]int64) (err error) {
	if r.Report, err = run.PlanUpTo(ctx, ends); err != nil {
		return err
	}
	var others plan.Readers
	if r.OtherGroups = []string{}; !r.IsEmpty() {
		if unknown := r.findOtherGroups(ctx, run.Admin); unknown != nil {
			others.Unknown = unknown.Error()
		}
	}
	others.Groups = r.OtherGroups
	r.preview = plan.Redrive(run, r.Report, others)
	return nil
}

func (r *redriveReport) confirm(ctx context.Context, env command.Env, run redrive.Redrive, yes bool) error {
	if yes {
		return nil
	}
	return connect.Confirm(ctx, env, r.preview, "Send the dead letters back on "+run.Admin.Address()+"?", func() (*plan.Preview, error) {
		err := r.plan(ctx, run, r.Ends)
		return r.preview, err
	})
}

func deadLetterTopic(ctx context.Context, a *client.Admin, group string) (string, error) {
	configs, err := a.Configs(ctx, kmsg.ConfigResourceTypeGroupConfig, group)
	if err != nil {
		return "", client.Needs(err, "DescribeConfigs on group "+group+", or --dead-letter-topic")
	}
	for _, c := range configs {
		if c.Name == deadletter.TopicKey && c.Value != nil && strings.TrimSpace(*c.Value) != "" {
			return strings.TrimSpace(*c.Value), nil
		}
	}
	if _, err := findGroup(ctx, a, group); err != nil {
		return "", err
	}
	return "", fmt.Errorf("group %s has no dead-letter topic; quire group config sets one with %s", group, deadletter.TopicKey)
}

// findOtherGroups lists the groups that have offsets or members on the topics of the plan. An error says that some may be missing.
func (r *redriveReport) findOtherGroups(ctx context.Context, a *client.Admin) error {
	all, err := listedGroups(ctx, a)
	if err != nil {
		return err
	}
	topics := r.Topics()
	others := slices.DeleteFunc(all, func(g listedGroup) bool { return g.Name == r.Group })
	for some := range slices.Chunk(others, groupsPerLoad) {
		loaded := loadGroups(ctx, a, some)
		for _, g := range some {
			s, err := loaded.summary(g)
			if cannotBeDescribed(err) {
				continue
			} else if err != nil {
				return fmt.Errorf("group %s: %w", g.Name, err)
			}
			if slices.ContainsFunc(s.Partitions, func(p partitionSummary) bool { return slices.Contains(topics, p.Topic) }) {
				r.OtherGroups = append(r.OtherGroups, g.Name)
			}
		}
		deadline.Renew(ctx)
	}
	return nil
}

func (r *redriveReport) send(ctx context.Context, run redrive.Redrive, out io.Writer) error {
	deadline.Renew(ctx)
	done, err := run.Send(ctx, r.Ends)
	sent := command.Count(done.Sent, "record")
	if err != nil {
		return fmt.Errorf("%w\nSent %s back before that. No dead letter is lost: run the command again to continue", err, sent)
	}
	fmt.Fprintf(out, "Sent %s back.\n", sent)
	if done.Gone > r.Gone {
		fmt.Fprintf(out, "Since the plan, the original has gone for %s.\n", command.Count(done.Gone-r.Gone, "more dead letter"))
	}
	for _, left := range done.LeftOut {
		if !left.Held {
			fmt.Fprintln(out, command.Printable(fmt.Sprintf("Left out %s.", left)))
		}
	}
	r.Report, r.Applied = done, true
	return nil
}

// unsent fails if a record that is still there waits for a later run.
func (r *redriveReport) unsent() error {
	var held []string
	for _, left := range r.LeftOut {
		if left.Held {
			held = append(held, command.Printable(left.String()))
		}
	}
	if len(held) == 0 {
		return nil
	}
	return fmt.Errorf("did not send %s.\nRemove the cause and run the command again, or give them up with --skip",
		strings.Join(held, ";\nnor "))
}
