package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

const restoreAbout = `Creates the topics of a backup with the same offsets, and sets the positions and configs of its groups.
Without --topic it also adds the cluster-wide broker configs, ACLs, quotas and SCRAM users that the cluster lacks.
A topic under a new name gets the ACLs of the old one. It shows its plan, and asks.
If retention would delete restored records at once, it fails until --keep-expired or --drop-expired says what to do.
The topics are closed to clients until all is complete; after a failure, run the command again.`

const restoreExample = `  quire backup restore s3://backups/production
  quire backup restore s3://backups/production --topic orders=orders-monday --until 2026-03-02T09:00:00Z --no-groups`

// Restore is `quire backup restore`.
func Restore(env command.Env) *cobra.Command {
	c := newStoreCommand(env, &cobra.Command{
		Use:     "restore URL [--backup ID] [--topic OLD[=NEW]]... [--until TIME] [--keep-closed] [--dry-run] [--yes]",
		Short:   "bring topics back with the same offsets and group positions",
		Long:    restoreAbout,
		Example: restoreExample,
	})
	var o backup.RestoreOptions
	connection, yes := connect.FlagsWithStepTimeout(c.Command), command.YesFlag(c.Command)
	id := c.backupFlag("the `ID` of the backup, instead of the newest")
	topics := c.Flags().StringSlice("topic", nil, "restore only this topic, or with `OLD=NEW` under another name; repeat it or use commas")
	until := c.Flags().String("until", "", "end each partition before its first batch with a timestamp after this `TIME`")
	configs := c.Flags().StringArray("config", nil, "replace a config of the topics, as `KEY=VALUE`")
	dryRun := c.Flags().Bool("dry-run", false, "show the plan, and change nothing")
	c.Flags().IntVar(&o.Replicas, "replication-factor", 0, "replicas of each partition, instead of as many as in the backup")
	c.Flags().BoolVar(&o.KeepClosed, "keep-closed", false, "copy the records and leave the topics closed, to continue from a newer backup")
	c.Flags().BoolVar(&o.NoGroups, "no-groups", false, "leave the offsets and configs of groups as they are")
	c.Flags().BoolVar(&o.NoBrokerConfigs, "no-broker-configs", false, "leave the configs of brokers and client metrics as they are")
	c.Flags().BoolVar(&o.NoSecurity, "no-security", false, "leave the ACLs, quotas and SCRAM users as they are")
	keepExpired := c.Flags().Bool("keep-expired", false, "turn off the retention of each topic that would lose restored records to it")
	dropExpired := c.Flags().Bool("drop-expired", false, "let retention delete the restored records that are beyond it")
	c.throttleFlag()
	c.RunE = func(_ *cobra.Command, args []string) error {
		if err := c.open(args[0]); err != nil {
			return err
		}
		defer c.store.Close()
		o.Transfer, o.Backup, o.Configs = c.transfer, *id, map[string]string{}
		if c.Flags().Changed("replication-factor") && (o.Replicas < 1 || o.Replicas > math.MaxInt16) {
			return command.Usagef("--replication-factor must be from 1 to %d", math.MaxInt16)
		}
		switch {
		case *keepExpired && *dropExpired:
			return command.Usagef("give only one of --keep-expired and --drop-expired")
		case *keepExpired:
			o.Expired = backup.KeepExpired
		case *dropExpired:
			o.Expired = backup.DropExpired
		}
		if c.Flags().Changed("topic") {
			if o.Topics = map[string]string{}; len(*topics) == 0 {
				return command.Usagef("--topic is empty")
			}
		}
		for _, text := range *topics {
			from, to, renamed := strings.Cut(text, "=")
			_, twice := o.Topics[from]
			lacksName := from == "" || (renamed && to == "")
			if twice || lacksName {
				return command.Usagef("--topic %q: expected OLD or OLD=NEW, and each topic once", text)
			}
			o.Topics[from] = to
		}
		for _, text := range *configs {
			key, value, ok := strings.Cut(text, "=")
			if !ok || key == "" {
				return command.Usagef("--config %q: expected KEY=VALUE", text)
			}
			o.Configs[key] = value
		}
		if *until != "" {
			var err error
			if o.Until, err = units.ParseTime(*until); err != nil {
				return command.Usagef("--until: %v", err)
			} else if o.Until.UnixMilli() <= 0 {
				return command.Usagef("--until must be after 1970")
			}
		}
		return c.runOn(connection, func(ctx context.Context, cluster *backup.Cluster, a *client.Admin) error {
			p, err := backup.NewPlan(ctx, cluster, c.store, o)
			if err != nil {
				return c.suggestOlder(ctx, err, o.Backup, slices.Collect(maps.Keys(o.Topics)))
			}
			c.showPlan(p)
			c.warn(planWarnings(p, o.Until))
			if !p.RestoresSchemas() {
				builtin.Warn(ctx, env, a, demandsOf(p))
			}
			if *dryRun {
				return nil
			}
			if err := command.Confirm(ctx, env, fmt.Sprintf("Restore into the cluster at %s?", a.Address()), *yes); err != nil {
				return err
			}
			err = c.interruptible(ctx, "The topics stay closed to clients. Run the command again to continue, or delete them.", p.Run)
			if _, interrupted := errors.AsType[*command.ExitError](err); interrupted {
				return err
			} else if objectstore.Damaged(err) {
				return fmt.Errorf("%w\nThe backup is damaged, and the topics stay closed to clients. "+
					"quire backup verify names the damage. "+
					"Restore an intact --backup, or the other topics with --topic, and delete the topics that are left", err)
			} else if err != nil {
				return fmt.Errorf("%w\nThe restore is not complete. Run the command again to continue it", err)
			}
			c.warn(p.Refused)
			if o.KeepClosed {
				c.say("Copied %s. They stay closed until a restore without --keep-closed.", count(len(p.Topics), "topic"))
			} else {
				c.say("Restored %s and %s.", count(len(p.Topics), "topic"), count(len(p.Groups), "group"))
			}
			if p.RestoresSchemas() && !o.KeepClosed { // the subjects were not known before
				builtin.Warn(ctx, env, a, demandsOf(p))
			}
			return nil
		})
	}
	return c.Command
}

func demandsOf(p *backup.Plan) (all []schemaregistry.Demand) {
	for _, t := range p.Topics {
		all = append(all, schemaregistry.Demands(t.Name, t.Configs())...)
	}
	return all
}

func (c *storeCommand) showPlan(p *backup.Plan) {
	c.say("Backup %s holds cluster %s at %s.", p.Backup.ID, p.Backup.ClusterID, formatTime(p.Backup.Time))
	var rows [][]string
	for _, t := range p.Topics {
		rows = append(rows, []string{t.Name, t.From.Name, strconv.Itoa(len(t.From.Partitions)), strconv.Itoa(t.Replicas), units.FormatSize(t.From.Bytes()), string(t.Action)})
	}
	command.WriteTable(c.env.Stdout, []string{"TOPIC", "FROM", "PARTITIONS", "REPLICAS", "SIZE", "ACTION"}, rows)
	for _, r := range p.Resources {
		var configs []string
		for _, key := range slices.Sorted(maps.Keys(r.Configs)) {
			configs = append(configs, key+"="+r.Configs[key])
		}
		c.say("Sets for %s: %s", r, strings.Join(configs, ", "))
	}
	c.say("Sets the offsets of %s. Adds %s, %s and %s.", count(len(p.Groups), "group"), count(len(p.ACLs), "ACL"), count(len(p.Quotas), "quota"), count(len(p.Users), "SCRAM credential"))
}
