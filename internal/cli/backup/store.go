package backup

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// The commands of this file work on the store. Only verify --against-cluster needs a cluster.

const listAbout = `Lists the backups, oldest first. A good one is finished and has all its objects; only verify reads them.`

// List is `quire backup list`.
func List(env command.Env) *cobra.Command {
	c := newStoreCommand(env, &cobra.Command{
		Use:     "list URL [--backup ID] [--json]",
		Short:   "list the backups in a store, or the topics of one",
		Long:    listAbout,
		Example: "  quire backup list s3://backups/production",
	})
	id, asJSON := c.backupFlag("list the topics of the backup with this `ID`"), command.JSONFlag(c.Command)
	c.RunE = func(_ *cobra.Command, args []string) error {
		if err := c.open(args[0]); err != nil {
			return err
		}
		defer c.store.Close()
		return c.run(func(ctx context.Context) error {
			if *id != "" {
				return c.listTopics(ctx, *id, *asJSON)
			}
			all, err := c.store.Backups(ctx)
			switch {
			case err != nil:
				return err
			case *asJSON:
				return command.WriteJSON(env.Stdout, all)
			case len(all) == 0:
				c.say("The store has no backups.")
			default:
				c.showBackups(all)
			}
			return nil
		})
	}
	return c.Command
}

func (c *storeCommand) showBackups(all []backup.Summary) {
	var rows [][]string
	var problems []string
	for _, b := range all {
		row := []string{b.ID, b.State, formatTime(b.Time), "-", "-", "-", "-"}
		if b.Point != "" {
			copy(row[3:], []string{string(b.Point), strconv.Itoa(b.Topics), strconv.Itoa(b.Groups), units.FormatSize(b.Bytes)})
		}
		rows = append(rows, row)
		if b.Problem != "" {
			problems = append(problems, b.ID+": "+b.Problem)
		}
		if b.Loss != nil {
			problems = append(problems, b.ID+": "+b.Loss.String())
		}
	}
	command.WriteTable(c.env.Stdout, []string{"BACKUP", "STATE", "TIME", "POINT", "TOPICS", "GROUPS", "SIZE"}, rows)
	c.warn(problems)
}

func (c *storeCommand) listTopics(ctx context.Context, id string, asJSON bool) error {
	m, err := c.store.Load(ctx, id)
	if err != nil {
		return err
	}
	type topic struct {
		Name       string `json:"name"`
		Partitions int    `json:"partitions"`
		Replicas   int    `json:"replicas"`
		Bytes      int64  `json:"bytes"`
	}
	topics, rows := []topic{}, [][]string{}
	for _, t := range m.Topics {
		topics = append(topics, topic{t.Name, len(t.Partitions), t.Replicas, t.Bytes()})
		rows = append(rows, []string{t.Name, strconv.Itoa(len(t.Partitions)), strconv.Itoa(t.Replicas), units.FormatSize(t.Bytes())})
	}
	c.warn(m.Warnings)
	if asJSON {
		return command.WriteJSON(c.env.Stdout, topics)
	}
	command.WriteTable(c.env.Stdout, []string{"TOPIC", "PARTITIONS", "REPLICAS", "SIZE"}, rows)
	return nil
}

const verifyAbout = `Reads all of the newest backup, and checks every checksum and the order of the offsets. It exits with 1 on any damage.
With --against-cluster it also compares each record with the live logs, and names what it could not compare. It then also
exits with 1 if a record differs, or a partition cannot be read.`

const verifyExample = `  quire backup verify s3://backups/production
  quire backup verify s3://backups/production --against-cluster`

// Verify is `quire backup verify`.
func Verify(env command.Env) *cobra.Command {
	c := newStoreCommand(env, &cobra.Command{
		Use:     "verify URL [--backup ID] [--against-cluster] [--throttle SIZE]",
		Short:   "read a backup and check all of it",
		Long:    verifyAbout,
		Example: verifyExample,
	})
	connection := connect.FlagsWithStepTimeout(c.Command)
	id := c.backupFlag("the `ID` of the backup, instead of the newest")
	against := c.Flags().Bool("against-cluster", false, "also compare the records with those of the cluster")
	c.throttleFlag()
	c.RunE = func(_ *cobra.Command, args []string) error {
		if err := c.open(args[0]); err != nil {
			return err
		}
		defer c.store.Close()
		if !*against {
			for _, name := range []string{"bootstrap-server", "command-config", "profile", "timeout"} {
				if c.Flags().Changed(name) {
					return command.Usagef("--%s needs --against-cluster", name)
				}
			}
			return c.run(func(ctx context.Context) error {
				_, err := c.verify(ctx, *id)
				return err
			})
		}
		return c.runOn(connection, func(ctx context.Context, cluster *backup.Cluster, _ *client.Admin) error {
			m, err := c.verify(ctx, *id)
			if err != nil {
				return err
			}
			return c.compare(ctx, cluster, m)
		})
	}
	return c.Command
}

// verify returns a backup if it is intact.
func (c *storeCommand) verify(ctx context.Context, id string) (*backup.Manifest, error) {
	m, err := c.store.Load(ctx, id)
	if err != nil {
		return nil, c.suggestOlder(ctx, err, id, nil)
	}
	problems, err := c.store.Verify(ctx, m, c.transfer)
	for _, p := range problems {
		c.say("%v", p)
	}
	if err != nil {
		return nil, err
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("backup %s has %s, and later backups may share them: run quire backup create --full",
			m.ID, count(len(problems), "damaged object"))
	}
	c.say("Backup %s is intact: %s, %s.", m.ID, count(len(m.Topics), "topic"), units.FormatSize(m.Bytes()))
	c.warn(m.Warnings)
	loss, err := c.store.LossOf(ctx, m.ID)
	if err != nil {
		c.warn([]string{fmt.Sprintf("The backup was not compared with the earlier ones: %v", err)})
	}
	if loss != nil {
		c.warn([]string{fmt.Sprintf("In this backup %s.", loss)})
	}
	return m, nil
}

const pruneAbout = `Removes the backups that neither flag keeps, and unfinished ones that have written nothing for a day.
It always keeps the newest good backup, and the last one before the cluster lost data. It is safe while a backup runs.`

// Prune is `quire backup prune`.
func Prune(env command.Env) *cobra.Command {
	c := newStoreCommand(env, &cobra.Command{
		Use:     "prune URL [--keep-last N] [--keep-within DURATION] [--dry-run] [--yes]",
		Short:   "remove old backups, and the data that only they need",
		Long:    pruneAbout,
		Example: "  quire backup prune s3://backups/production --keep-last 7 --keep-within 30d --yes",
	})
	last := c.Flags().Int("keep-last", 0, "keep the newest `N` good backups")
	within := c.Flags().String("keep-within", "", "keep the backups that are not older than this `DURATION`, such as 30d")
	dryRun, yes := c.Flags().Bool("dry-run", false, "show the plan, and change nothing"), command.YesFlag(c.Command)
	c.RunE = func(_ *cobra.Command, args []string) error {
		if err := c.open(args[0]); err != nil {
			return err
		}
		defer c.store.Close()
		var age time.Duration
		var err error
		if c.Flags().Changed("keep-last") && *last < 1 {
			return command.Usagef("--keep-last must be at least 1")
		} else if *within != "" {
			if age, err = units.ParseDuration(*within); err != nil {
				return command.Usagef("--keep-within: %v", err)
			}
		} else if *last == 0 {
			return command.Usagef("expected --keep-last or --keep-within")
		}
		return c.run(func(ctx context.Context) error {
			all, err := c.store.Backups(ctx)
			if err != nil {
				return err
			}
			expired := backup.Expired(all, *last, age, time.Now())
			if len(expired) > 0 {
				lost, err := c.lostTopics(ctx, all, expired)
				if err != nil {
					return err
				}
				c.showBackups(expired)
				if len(lost) > 0 {
					c.warn([]string{"No good backup that is kept has these topics: " + units.Some(lost) + "."})
				}
			}
			if loss := newestLoss(all); loss != nil {
				c.warn([]string{fmt.Sprintf("Backup %s is kept: in the newest backup, %s. "+
					"If that is intended, run quire backup create --accept-loss.", loss.Backup, loss)})
			}
			if *dryRun {
				c.say("Would remove %s, and keep %d.", count(len(expired), "backup"), len(all)-len(expired))
				return nil
			}
			if len(expired) > 0 {
				question := fmt.Sprintf("Remove %s, and keep %d?", count(len(expired), "backup"), len(all)-len(expired))
				if err := command.Confirm(ctx, env, question, *yes); err != nil {
					return err
				}
			}
			freed, err := c.store.Prune(ctx, expired)
			if err == nil {
				c.say("Removed %s, and freed %s.", count(len(expired), "backup"), units.FormatSize(freed))
			}
			return err
		})
	}
	return c.Command
}

// newestLoss returns the loss of the newest good backup, or nil.
func newestLoss(all []backup.Summary) *backup.MissingTopics {
	for _, b := range slices.Backward(all) {
		if b.State == backup.Good {
			return b.Loss
		}
	}
	return nil
}
