package acls

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Command is `quire acl`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "acl", Short: "list, add and remove ACLs"}
	elsewhere := map[string]string{"create": "quire acl add", "delete": "quire acl remove", "user": "quire user"}
	return command.Group(c, elsewhere, aclList(env), aclAdd(env), aclRemove(env))
}

const aclListAbout = `Lists ACLs: all, or those that apply to a user or to resources, including prefixes and wildcards.`

const aclListExample = `  quire acl list
  quire acl list shop --topic orders`

const aclAddAbout = `Adds ACLs. USER is a name, a principal such as User:CN=shop or Group:ops, or '*' for everyone.
A resource named '*' is every one of its type.
A denial wins over a permission. quire explain acl names the rule that decides.`

const aclAddExample = `  quire acl add shop --producer --topic orders
  quire acl add billing --consumer --topic orders --group billing
  quire acl add intern --deny --operation Read,Write --topic payments. --prefix`

const aclRemoveAbout = `Shows the ACLs that match, asks, and removes them.
With resources but no operations, all of the user's ACLs on them match.`

const aclRemoveExample = `  quire acl remove shop --producer --topic orders
  quire acl remove shop --all`

func aclList(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "list [USER]",
		Short:             "list ACLs",
		Long:              aclListAbout,
		Example:           aclListExample,
		Args:              command.Args(0, 1, "a user"),
		ValidArgsFunction: command.ByPosition(connect.CompleteUsers),
	}
	conn, resources, asJSON := connect.FlagsWithTimeout(c), resourceFlags(c), command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			all, err := describeACLs(ctx, a, resources(kmsg.ACLResourcePatternTypeMatch))
			if err != nil {
				return err
			}
			if len(words) > 0 {
				all = slices.DeleteFunc(all, func(r client.ACL) bool {
					return r.Principal != manage.PrincipalOf(words[0]) && r.Principal != "User:*"
				})
			}
			return writeACLs(env.Stdout, all, *asJSON)
		})
	}
	return c
}

func aclAdd(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "add USER (--producer | --consumer | --operation OPERATION) RESOURCE...",
		Short:             "allow or deny operations to a user",
		Long:              aclAddAbout,
		Example:           aclAddExample,
		Args:              command.Args(1, 1, "a user"),
		ValidArgsFunction: command.ByPosition(connect.CompleteUsers),
	}
	conn, f, asJSON := connect.FlagsWithTimeout(c), newRuleFlags(c), command.JSONFlag(c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		rules, err := f.rules(manage.PrincipalOf(words[0]))
		onGroup := func(r client.ACL) bool { return r.Type == kmsg.ACLResourceTypeGroup }
		if err == nil && *f.consumer && !slices.ContainsFunc(rules, onGroup) {
			fmt.Fprintln(env.Stderr, "Without --group, this user can consume only outside a group.")
		}
		for _, r := range rules {
			if manage.MatchesNothing(r.Type, r.Name, *f.prefix) {
				err = fmt.Errorf("no topic can match %q: give the start of the names with --prefix, or repeat --topic", r.Name)
			}
		}
		if err != nil {
			return command.Usagef("%v", err)
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			if *dryRun {
				return connect.PreviewUser(ctx, env, a, manage.PrincipalOf(words[0]), declared.User{ACLs: rules}, *asJSON)
			}
			if err := a.CreateACLs(ctx, rules); err != nil {
				return refusal(err, "Alter")
			}
			if name, isUser := strings.CutPrefix(manage.PrincipalOf(words[0]), "User:"); isUser {
				connect.NoteUnknownUser(ctx, env, a, name)
			} else if warning := principalWarning(ctx, a, words[0]); warning != "" {
				fmt.Fprintln(env.Stderr, command.Printable("Warning: "+warning+"."))
			}
			return writeACLs(env.Stdout, rules, *asJSON)
		})
	}
	return c
}

func aclRemove(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "remove USER (--all | the flags of quire acl add)",
		Short:             "remove ACLs of a user",
		Long:              aclRemoveAbout,
		Example:           aclRemoveExample,
		Args:              command.Args(1, 1, "a user"),
		ValidArgsFunction: command.ByPosition(connect.CompleteUsers),
	}
	conn, f, yes := connect.FlagsWithTimeout(c), newRuleFlags(c), command.YesFlag(c)
	dryRun := command.DryRunFlag(c)
	everything := c.Flags().Bool("all", false, "remove every ACL of the user, denials too")
	c.RunE = func(_ *cobra.Command, words []string) error {
		principal, named := manage.PrincipalOf(words[0]), f.named()
		if hasResources := named != nil; *everything == hasResources {
			return command.Usagef("expected either --all or resources")
		}
		var exact []client.ACL
		if *f.producer || *f.consumer || len(*f.operations) > 0 {
			var err error
			if exact, err = f.rules(principal); err != nil {
				return command.Usagef("%v", err)
			}
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			found, err := describeACLs(ctx, a, named)
			if err != nil {
				return err
			}
			found = slices.DeleteFunc(found, func(r client.ACL) bool {
				otherRule := exact != nil && !slices.Contains(exact, r)
				otherPermission := *f.deny && r.Permission != kmsg.ACLPermissionTypeDeny
				otherHost := c.Flags().Changed("host") && r.Host != *f.host
				return r.Principal != principal || otherRule || otherPermission || otherHost
			})
			if len(found) == 0 {
				return fmt.Errorf("no ACL of %s matches; see quire acl list", principal)
			}
			if *dryRun {
				return connect.PreviewUser(ctx, env, a, principal, declared.User{Withdrawn: found}, false)
			}
			count := command.Count(int64(len(found)), "ACL")
			if err := writeACLs(env.Stdout, found, false); err != nil {
				return err
			}
			if err := command.Confirm(ctx, env, fmt.Sprintf("Remove %s from %s?", count, a.Address()), *yes); err != nil {
				return err
			}
			for i, r := range found {
				if err := a.DeleteACLs(ctx, r.ACLPattern, []client.ACLEntry{r.ACLEntry}); err != nil {
					return fmt.Errorf("%d of %s were removed: %w", i, count, refusal(err, "Alter"))
				}
			}
			fmt.Fprintf(env.Stdout, "Removed %s.\n", count)
			return nil
		})
	}
	return c
}

// resourceFlags defines the flags that name resources. The function returns these, or nil.
func resourceFlags(c *cobra.Command) func(kmsg.ACLResourcePatternType) []client.ACLPattern {
	names := map[kmsg.ACLResourceType]*[]string{
		kmsg.ACLResourceTypeTopic:           c.Flags().StringArray("topic", nil, "a `TOPIC`; may be repeated"),
		kmsg.ACLResourceTypeGroup:           c.Flags().StringArray("group", nil, "a `GROUP`; may be repeated"),
		kmsg.ACLResourceTypeTransactionalId: c.Flags().StringArray("transactional-id", nil, "a transactional `ID`; may be repeated"),
	}
	cluster := c.Flags().Bool("cluster", false, "the cluster")
	return func(pattern kmsg.ACLResourcePatternType) (found []client.ACLPattern) {
		for typ, of := range names {
			for _, name := range *of {
				found = append(found, client.ACLPattern{Type: typ, Name: name, Pattern: pattern})
			}
		}
		if *cluster {
			found = append(found, client.ClusterPattern)
		}
		slices.SortFunc(found, manage.ComparePatterns)
		return found
	}
}

// ruleFlags say which rules are added or removed.
type ruleFlags struct {
	resources                        func(kmsg.ACLResourcePatternType) []client.ACLPattern
	producer, consumer, deny, prefix *bool
	operations                       *[]string
	host                             *string
}

func newRuleFlags(c *cobra.Command) *ruleFlags {
	f := &ruleFlags{
		resources:  resourceFlags(c),
		producer:   c.Flags().Bool("producer", false, "Write, Describe and Create on topics; Write and Describe on transactional ids"),
		consumer:   c.Flags().Bool("consumer", false, "Read and Describe on topics; Read on groups"),
		deny:       c.Flags().Bool("deny", false, "deny the operations instead of allowing them"),
		prefix:     c.Flags().Bool("prefix", false, "the resources are all whose names begin like this"),
		operations: c.Flags().StringSlice("operation", nil, "`OPERATION`s with commas, such as Read,Describe or All"),
		host:       c.Flags().String("host", "*", "only for clients at this `IP` address, or in a network like 10.0.0.0/8"),
	}
	command.Offer(c.Flags(), "operation", manage.OperationNames[kmsg.ACLOperationAll:]...)
	return f
}

func (f *ruleFlags) named() []client.ACLPattern {
	if *f.prefix {
		return f.resources(kmsg.ACLResourcePatternTypePrefixed)
	}
	return f.resources(kmsg.ACLResourcePatternTypeLiteral)
}

// rules returns the ACLs that the flags describe.
func (f *ruleFlags) rules(principal string) ([]client.ACL, error) {
	role, named := *f.producer || *f.consumer, f.named()
	hasOperations := len(*f.operations) > 0
	grant := manage.Grant{Principal: principal, Host: *f.host, Producer: *f.producer, Consumer: *f.consumer, Operations: *f.operations}
	switch err := grant.Check(); {
	case err != nil:
		return nil, err
	case named == nil:
		return nil, errors.New("expected a resource: --topic, --group, --transactional-id or --cluster")
	case role == hasOperations:
		return nil, errors.New("expected either --operation, or --producer or --consumer")
	case role && *f.deny:
		return nil, errors.New("--deny needs --operation, because denying a role would also deny Describe")
	}
	permission := kmsg.ACLPermissionTypeAllow
	if *f.deny {
		permission = kmsg.ACLPermissionTypeDeny
	}
	var rules []client.ACL
	for _, p := range named {
		operations, err := grant.OperationsOn(p.Type)
		if err != nil {
			return nil, err
		} else if operations == nil {
			return nil, fmt.Errorf("this role has no operation on a %s: leave out --%[1]s, or use --operation", manage.TypeName(p.Type))
		}
		for _, o := range operations {
			entry := client.ACLEntry{Principal: principal, Host: *f.host, Operation: o, Permission: permission}
			rules = append(rules, client.ACL{ACLPattern: p, ACLEntry: entry})
		}
	}
	return manage.SortACLs(rules), nil
}

func describeACLs(ctx context.Context, a *client.Admin, of []client.ACLPattern) ([]client.ACL, error) {
	all, err := a.DescribeACLs(ctx, of)
	if err != nil {
		return nil, refusal(err, "Describe")
	}
	return manage.SortACLs(all), nil
}

// refusal explains the failure of a request that needs an operation on the cluster.
func refusal(err error, operation string) error {
	if client.Is(err, kerr.SecurityDisabled) {
		return errors.New(manage.NoAuthorizer)
	}
	return client.Needs(err, operation+" on the cluster")
}

func writeACLs(w io.Writer, all []client.ACL, asJSON bool) error {
	keys := []string{"principal", "permission", "operation", "type", "name", "pattern", "host"}
	objects := []map[string]string{}
	var rows [][]string
	for _, r := range all {
		row := []string{r.Principal, strings.ToLower(r.Permission.String()), manage.OperationName(r.Operation),
			manage.TypeName(r.Type), r.Name, strings.ToLower(r.Pattern.String()), r.Host}
		object := map[string]string{}
		for i, key := range keys {
			object[key] = row[i]
		}
		rows, objects = append(rows, row), append(objects, object)
	}
	if asJSON {
		return command.WriteJSON(w, objects)
	}
	command.WriteTable(w, strings.Fields(strings.ToUpper(strings.Join(keys, " "))), rows)
	return nil
}
