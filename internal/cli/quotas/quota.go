package quotas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/security/quota"
)

// Command is `quire quota`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "quota", Short: "list, set and delete quotas"}
	elsewhere := map[string]string{"describe": "quire quota list", "alter": "quire quota set", "add": "quire quota set"}
	return command.Group(c, elsewhere, quotaList(env), quotaSet(env), quotaDelete(env))
}

const listAbout = `Lists the quotas of users, client ids and IP addresses.`

const setAbout = `Sets limits, and keeps the entity's other ones.
ENTITY is --user or --all-users, --client-id or --all-clients, or one of each pair.
For --connections it is --ip or --all-ips. Each broker enforces a limit separately.
A quota for all is a default: it limits each one that has no quota of its own. The command shows it, and asks first.
A client above its limit is throttled. Above --mutations its request is refused, and above --connections its connection is closed.`

const setExample = `  quire quota set --user shop --produce 10MiB --consume 20MiB
  quire quota set --all-users --request-time 50%
  quire quota set --ip 192.0.2.7 --connections 10`

const deleteAbout = `Deletes the named limits of an entity, or all of them, after asking. ENTITY is as in quire quota set.
--all-users names the default for users, and leaves the quotas of single users.`

const deleteExample = `  quire quota delete --user shop
  quire quota delete --all-users --request-time`

// A limit is a kind of quota, with its flag.
type limit struct {
	kind        quota.Kind
	flag, usage string
}

var limits = []limit{
	{quota.Produce, "produce", "produce at most this `SIZE` per second, such as 10MiB"},
	{quota.Fetch, "consume", "consume at most this `SIZE` per second"},
	{quota.RequestTime, "request-time", "use at most this `PERCENT` of one core in request handlers"},
	{quota.Mutations, "mutations", "create or delete at most `N` partitions per second"},
	{quota.Connections, "connections", "open at most `N` connections per second"},
}

// entityTypes are the flags that name an entity: one for a name, and one for the default of that type.
var entityTypes = []struct{ flag, usage, allFlag, allUsage string }{
	{manage.QuotaUser, "the quota of this `USER`", "all-users", "the default quota of users"},
	{manage.QuotaClient, "the quota of this client `ID`", "all-clients", "the default quota of client ids"},
	{manage.QuotaIP, "the quota of this `IP` address", "all-ips", "the default quota of IP addresses"},
}

// entityFlags defines the flags that name an entity. The function returns the entity after parsing, or a usage error.
func entityFlags(c *cobra.Command) func() (manage.QuotaEntity, error) {
	var names []*string
	var defaults []*bool
	for _, t := range entityTypes {
		names = append(names, c.Flags().String(t.flag, "", t.usage))
		defaults = append(defaults, c.Flags().Bool(t.allFlag, false, t.allUsage))
	}
	return func() (manage.QuotaEntity, error) {
		entity := manage.QuotaEntity{}
		for i, t := range entityTypes {
			named := c.Flags().Changed(t.flag)
			switch {
			case named && *defaults[i]:
				return nil, fmt.Errorf("give either --%s or --%s", t.flag, t.allFlag)
			case named && *names[i] == "": // often an unset variable in a script
				return nil, fmt.Errorf("--%s is empty; --%s is %s", t.flag, t.allFlag, t.allUsage)
			case named:
				entity[t.flag] = names[i]
			case *defaults[i]:
				entity[t.flag] = nil
			}
		}
		if len(entity) == 0 {
			return nil, errors.New("expected --user, --client-id, --ip, --all-users, --all-clients or --all-ips")
		}
		if _, hasIP := entity[manage.QuotaIP]; hasIP && len(entity) > 1 {
			return nil, errors.New("an IP address cannot be combined with a user or a client id")
		}
		return entity, nil
	}
}

func quotaList(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "list quotas",
		Long:    listAbout,
		Example: "  quire quota list",
		Args:    command.NoArgs,
	}
	conn, asJSON := connect.FlagsWithTimeout(c), command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, _ []string) error {
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			all, err := manage.DescribeQuotas(ctx, a)
			if err != nil {
				return err
			}
			if *asJSON {
				return command.WriteJSON(env.Stdout, all)
			}
			head := []string{"ENTITY"}
			for _, l := range limits {
				head = append(head, strings.ToUpper(l.flag))
			}
			var rows [][]string
			for _, q := range all {
				row := []string{q.Entity.String()}
				for _, l := range limits {
					cell := "-"
					if value, ok := q.Values[string(l.kind)]; ok {
						cell = manage.FormatQuota(string(l.kind), value)
					}
					row = append(row, cell)
				}
				rows = append(rows, row)
			}
			command.WriteTable(env.Stdout, head, rows)
			return nil
		})
	}
	return c
}

func quotaSet(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "set ENTITY LIMIT...",
		Short:   "limit a user, a client id or an IP address, or all of them",
		Long:    setAbout,
		Example: setExample,
		Args:    command.NoArgs,
	}
	conn, parseEntity, yes, dryRun := connect.FlagsWithTimeout(c), entityFlags(c), command.YesFlag(c), command.DryRunFlag(c)
	texts := map[string]*string{}
	for _, l := range limits {
		texts[string(l.kind)] = c.Flags().String(l.flag, "", l.usage)
	}
	c.RunE = func(_ *cobra.Command, _ []string) error {
		entity, err := parseEntity()
		if err != nil {
			return command.Usagef("%v", err)
		}
		_, forIP := entity[manage.QuotaIP]
		for _, l := range limits {
			if !c.Flags().Changed(l.flag) {
				delete(texts, string(l.kind))
			} else if forIP != (l.kind == quota.Connections) {
				return command.Usagef("--connections is only for --ip and --all-ips, and is their only limit")
			}
		}
		if len(texts) == 0 {
			return command.Usagef("expected a limit: --produce, --consume, --request-time, --mutations or --connections")
		}
		change, err := manage.NewQuotaChange(entity, texts)
		if err != nil {
			return command.Usagef("%v", err)
		}
		if user := entity[manage.QuotaUser]; user != nil && (*user == "*" || strings.HasPrefix(*user, "User:")) {
			return command.Usagef("--user takes a name without User: and without wildcards; --all-users sets the default")
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if user := entity[manage.QuotaUser]; user != nil {
				connect.NoteUnknownUser(ctx, env, a, *user)
			}
			if *dryRun {
				return preview(ctx, env, a, change)
			}
			fmt.Fprintln(env.Stdout, command.Printable(change.Preview()))
			question := fmt.Sprintf("This limits everybody without a quota of their own on %s. Continue?", a.Address())
			if err := command.Confirm(ctx, env, question, *yes || !change.LimitsEverybody()); err != nil {
				return err
			}
			if err := alterQuotas(ctx, a, change); err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Set %s.\n", command.Count(int64(len(texts)), "quota"))
			return nil
		})
	}
	return c
}

func quotaDelete(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "delete ENTITY [LIMIT...]",
		Short:   "delete quotas",
		Long:    deleteAbout,
		Example: deleteExample,
		Args:    command.NoArgs,
	}
	conn, parseEntity, yes := connect.FlagsWithTimeout(c), entityFlags(c), command.YesFlag(c)
	dryRun := command.DryRunFlag(c)
	chosen := map[string]*bool{}
	for _, l := range limits {
		chosen[string(l.kind)] = c.Flags().Bool(l.flag, false, "delete the limit "+string(l.kind))
	}
	c.RunE = func(_ *cobra.Command, _ []string) error {
		entity, err := parseEntity()
		if err != nil {
			return command.Usagef("%v", err)
		}
		maps.DeleteFunc(chosen, func(_ string, given *bool) bool { return !*given })
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			all, err := manage.DescribeQuotas(ctx, a)
			if err != nil {
				return err
			}
			removed := map[string]*string{}
			if i := slices.IndexFunc(all, func(q manage.Quota) bool { return maps.EqualFunc(q.Entity, entity, sameName) }); i >= 0 {
				for key := range all[i].Values {
					if len(chosen) == 0 || chosen[key] != nil {
						removed[key] = nil
					}
				}
			}
			if len(removed) == 0 {
				return fmt.Errorf("%s: no such quota; see quire quota list", entity)
			}
			change, err := manage.NewQuotaChange(entity, removed)
			if err != nil {
				return err
			}
			if *dryRun {
				return preview(ctx, env, a, change)
			}
			fmt.Fprintln(env.Stdout, command.Printable(change.Preview()))
			count := command.Count(int64(len(removed)), "quota")
			if err := command.Confirm(ctx, env, fmt.Sprintf("Delete %s from %s?", count, a.Address()), *yes); err != nil {
				return err
			}
			if err := alterQuotas(ctx, a, change); err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Deleted %s.\n", count)
			return nil
		})
	}
	return c
}

func preview(ctx context.Context, env command.Env, a *client.Admin, change manage.QuotaChange) error {
	want, q := declared.NewPartial(), declared.Quota{Entity: change.Entity, Limits: change.Limits()}
	want.Quotas[q.Name()] = q
	return connect.Preview(ctx, env, plan.Cluster{Admin: a}, want, false)
}

// sameName compares the names of two entities; nil is the default.
func sameName(a, b *string) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

func alterQuotas(ctx context.Context, a *client.Admin, change manage.QuotaChange) error {
	resp, err := client.Call[*kmsg.AlterClientQuotasResponse](ctx, a, "alterClientQuotas", change.Request())
	if err != nil {
		return err
	}
	for _, entry := range resp.Entries {
		err = cmp.Or(err, client.BrokerError(entry.ErrorCode, entry.ErrorMessage))
	}
	return client.Needs(err, "AlterConfigs on the cluster")
}
