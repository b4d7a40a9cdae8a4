package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/transfer"
)

const promoteAbout = `Waits until the copies have all that the source has, sets the group offsets, and opens the topics to producers.
Stop the applications first. A source that runs Quire is made read-only. Any other must get no records for two seconds.
If the source gets records afterwards, the command names their offsets and exits with 1. Run it again to repeat that check.
It also waits while a group's offsets cannot be set, because the group has members in the target and has not committed there.
With --reverse, it then makes a Quire source the standby, as quire mirror reverse does.
It copies the last records itself, so no mirror needs to run. After a crash, run it again.`

const promoteExample = `  quire mirror promote --from kafka:9092 --bootstrap-server quire:9092 --all
  quire mirror promote --from production orders payments --dry-run`

// An openCommand is what promote, failover and reverse share.
type openCommand struct {
	mirrorCommand
	all, dryRun, yes *bool
	timeout          *time.Duration
}

func newOpenCommand(env command.Env, cmd *cobra.Command) *openCommand {
	cmd.Args = cobra.ArbitraryArgs
	return &openCommand{
		mirrorCommand: mirrorCommand{Command: cmd, env: env, target: connect.Flags(cmd.Flags())},
		all:           cmd.Flags().Bool("all", false, "choose all mirrored topics"),
		dryRun:        command.DryRunFlag(cmd), yes: command.YesFlag(cmd),
		timeout: command.DurationFlag(cmd.Flags(), "timeout", 5*time.Minute, "give up after this `DURATION`"),
	}
}

func checkChoice(topics []string, all bool) error {
	if all == (len(topics) > 0) {
		return command.Usagef("expected either topics or --all")
	}
	return nil
}

func (c *openCommand) check(topics []string) error {
	if *c.timeout <= 0 {
		return command.Usagef("--timeout must be above 0")
	}
	c.target.WaitFor(*c.timeout)
	return checkChoice(topics, *c.all)
}

// warnOfValidation names the copies that would refuse their producers' records once they are open.
func (c *openCommand) warnOfValidation(ctx context.Context, topics []mirror.TopicStatus) {
	var names []string
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	builtin.WarnOfTopics(ctx, c.env, c.admin, names...)
}

// carryOut runs the changes until --timeout or a signal.
func (c *openCommand) carryOut(ctx context.Context, run func(context.Context) error) error {
	limited, cancel := context.WithDeadline(ctx, c.target.WaitEnd(ctx))
	defer cancel()
	deadline.Suspend(ctx)
	running, end := command.UntilInterrupted(limited, c.env)
	err := run(running)
	sig := end()
	if err == nil {
		return nil
	}
	if limited.Err() != nil {
		err = fmt.Errorf("timed out after %s: %w", units.FormatDuration(*c.timeout), err)
	}
	if !errors.Is(err, switching.ErrNotPromoted) {
		err = fmt.Errorf("%w\nRun the command again to complete it", err)
	}
	if sig != nil {
		fmt.Fprintln(c.env.Stderr, "Interrupted:", printable(err))
		return command.Exit(command.SignalCode(sig))
	}
	return err
}

// Promote is `quire mirror promote`.
func Promote(env command.Env) *cobra.Command {
	c := newOpenCommand(env, &cobra.Command{
		Use:     "promote --from SOURCE (TOPIC... | --all [--exclude-topic PATTERN]) [--reverse] [--dry-run] [--yes] [--timeout DURATION]",
		Short:   "open copies to producers, once nothing is missing",
		Long:    promoteAbout,
		Example: promoteExample,
	})
	c.source = connect.SourceFlags(c.Flags())
	readChoice := c.choiceFlag()
	reverses := c.Flags().Bool("reverse", false, "then make the source the standby")
	c.RunE = func(_ *cobra.Command, topics []string) error {
		choice, err := readChoice(topics)
		if err := cmp.Or(c.needSource(), c.check(topics), err); err != nil {
			return err
		}
		return c.connect(func(ctx context.Context, source, target *transfer.Cluster) error {
			p, err := switching.NewPromotion(ctx, source, target, choice)
			if *reverses && errors.Is(err, mirror.ErrTurned) { // an earlier run may have turned only some of the topics
				return c.reverseAfterPromotion(ctx, source, target, choice)
			}
			if err == nil && *reverses {
				err = p.CanReverse()
			}
			if err != nil {
				return err
			}
			c.showPromotion(p)
			if *reverses {
				c.say("The source then becomes the standby.")
			}
			c.warnOfValidation(ctx, p.Topics)
			if *c.dryRun {
				return nil
			}
			question := fmt.Sprintf("Promote %s in the cluster at %s?", count(len(p.Topics)+len(p.New), "topic"), target.Seeds[0])
			if err := command.Confirm(ctx, env, question, *c.yes || len(p.Topics)+len(p.New) == 0); err != nil {
				return err
			}
			return c.promote(ctx, p, func(ctx context.Context) error {
				if !*reverses {
					return nil
				}
				return c.reverseAfterPromotion(ctx, source, target, choice)
			})
		})
	}
	return c.Command
}

func (c *openCommand) showPromotion(p *switching.Promotion) {
	c.showTopics(p.Topics)
	if len(p.New) > 0 {
		c.say("New at the source, and copied first: %s.", units.Some(p.New))
	}
	if len(p.Open) > 0 {
		c.say("Already promoted: %s.", units.Some(p.Open))
	}
	switch {
	case len(p.Topics)+len(p.New) == 0:
	case p.Closes:
		c.say("The source's topics become read-only.")
	default:
		c.say("The source's topics stay open, so their producers must be stopped.")
	}
	c.warn(p.Warnings)
}

// showWaiting returns a function that prints what the command waits for, now and then.
func (c *openCommand) showWaiting() func(reason string) {
	told := time.Now()
	return func(reason string) {
		if time.Since(told) >= behindInterval {
			told = time.Now()
			fmt.Fprintln(c.env.Stderr, "Waiting:", command.Printable(reason))
		}
	}
}

// promote runs a promotion, and then the step that follows one without late records.
func (c *openCommand) promote(ctx context.Context, p *switching.Promotion, then func(context.Context) error) error {
	p.Waiting = c.showWaiting()
	var late error
	err := c.carryOut(ctx, func(ctx context.Context) error {
		result, err := p.Run(ctx)
		if err != nil {
			return err
		}
		if late = c.showPromoted(result); late != nil {
			return nil // running the command again does not help
		}
		return then(ctx)
	})
	return cmp.Or(err, late)
}

// showPromoted fails if the source has late records or group offsets.
func (c *openCommand) showPromoted(result switching.PromotionResult) error {
	c.warn(result.Warnings)
	if result.Topics > 0 {
		c.say("Promoted %s, with the offsets of %s.", count(result.Topics, "topic"), count(result.Groups, "group"))
	}
	var ofGroups error
	if len(result.LateGroups) > 0 {
		ofGroups = fmt.Errorf("the target lacks the offsets that these groups have since committed at the source: %s. "+
			"Stop their consumers there. Unless this was a rehearsal, set the offsets with quire group reset, or let them read again",
			units.Some(result.LateGroups))
	}
	if len(result.Late) == 0 {
		c.say("The source has no later records.")
		return ofGroups
	}
	for _, late := range result.Late {
		c.say("%s: offsets %d to %d came late, and are only at the source.", late.TopicPartition, late.From, late.To-1)
	}
	const ofRecords = "the topics are open, but lack those records: stop their producers, and write the records to the target. " +
		"For a Quire source, quire mirror reverse --restore does that"
	return errors.Join(errors.New(ofRecords), ofGroups)
}
