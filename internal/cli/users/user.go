package users

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Command is `quire user`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "user", Short: "list, create and delete SCRAM users; change passwords"}
	elsewhere := map[string]string{"update": "quire user password", "add": "quire user create"}
	return command.Group(c, elsewhere, userList(env), userCreate(env), userPassword(env), userDelete(env))
}

const userListAbout = `Lists the users that have SCRAM credentials.
Logins by PLAIN, OAuth, Kerberos or certificate are configured on the brokers.`

const userCreateAbout = `Asks for a password, and creates credentials for SCRAM-SHA-256 and SCRAM-SHA-512, so that either works
once a listener enables it.
Give the user its rights with quire acl add.`

const userCreateExample = `  quire user create shop
  quire user create shop --password-stdin <shop.password`

const userPasswordAbout = `Asks for a password, and sets it for each mechanism that the user has.
Open connections stay until they log in again.
Brokers that log in as this user need the new password in their sasl.jaas.config.`

func userList(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "list the SCRAM users",
		Long:    userListAbout,
		Example: "  quire user list",
		Args:    command.NoArgs,
	}
	conn, asJSON := connect.FlagsWithTimeout(c), command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, _ []string) error {
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			users, err := manage.DescribeUsers(ctx, a)
			if err != nil {
				return err
			}
			objects := []map[string]any{}
			var rows [][]string
			for _, name := range slices.Sorted(maps.Keys(users)) {
				mechanisms := slices.Sorted(maps.Keys(users[name]))
				objects = append(objects, map[string]any{"name": name, "mechanisms": mechanisms})
				rows = append(rows, []string{name, strings.Join(mechanisms, ",")})
			}
			if *asJSON {
				return command.WriteJSON(env.Stdout, objects)
			}
			command.WriteTable(env.Stdout, []string{"USER", "MECHANISMS"}, rows)
			return nil
		})
	}
	return c
}

func userCreate(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "create NAME",
		Short:   "create a user with a password",
		Long:    userCreateAbout,
		Example: userCreateExample,
		Args:    command.Args(1, 1, "a user name"),
	}
	conn, setPassword := connect.FlagsWithTimeout(c), passwordFlags(env, c)
	dryRun := command.DryRunFlag(c)
	only := c.Flags().String("mechanism", "", "create only the credential for `MECHANISM`")
	command.Offer(c.Flags(), "mechanism", "SCRAM-SHA-256", "SCRAM-SHA-512")
	c.RunE = func(_ *cobra.Command, words []string) error {
		name := words[0]
		wanted, err := manage.NewUser(name, *only)
		if err != nil {
			return command.Usagef("%v", err)
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			users, err := manage.DescribeUsers(ctx, a)
			if err != nil {
				return err
			}
			if users[name] != nil {
				return fmt.Errorf("user %s exists already; quire user password changes its password", name)
			}
			if *dryRun {
				return previewPassword(ctx, env, a, name)
			}
			if err := setPassword(ctx, a, name, wanted); err != nil {
				return err
			}
			usable := slices.Sorted(maps.Keys(wanted))
			if enabled, known := enabledMechanisms(ctx, a); known {
				usable = slices.DeleteFunc(usable, func(m string) bool { return !slices.Contains(enabled, m) })
			}
			if len(usable) == 0 {
				fmt.Fprintf(env.Stderr, "Created user %s. It can log in once a listener has %s in sasl.enabled.mechanisms.\n",
					command.Printable(name), strings.Join(slices.Sorted(maps.Keys(wanted)), " or "))
			} else {
				fmt.Fprintf(env.Stderr, "Created user %s, which logs in with %s.\n", command.Printable(name), strings.Join(usable, " or "))
			}
			return nil
		})
	}
	return c
}

func userPassword(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "password USER",
		Short:             "change a user's password",
		Long:              userPasswordAbout,
		Example:           "  quire user password shop",
		Args:              command.Args(1, 1, "a user"),
		ValidArgsFunction: command.ByPosition(connect.CompleteUsers),
	}
	conn, setPassword := connect.FlagsWithTimeout(c), passwordFlags(env, c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			users, err := usersWith(ctx, a, words[0])
			if err == nil && *dryRun {
				return previewPassword(ctx, env, a, words[0])
			}
			if err == nil {
				err = setPassword(ctx, a, words[0], users[words[0]])
			}
			if err == nil {
				fmt.Fprintf(env.Stderr, "Changed the password of %s.\n", command.Printable(words[0]))
			}
			return err
		})
	}
	return c
}

func previewPassword(ctx context.Context, env command.Env, a *client.Admin, name string) error {
	return connect.PreviewUser(ctx, env, a, "User:"+name, declared.User{Password: &declared.Password{IsNew: true}}, false)
}

// passwordFlags defines where a password comes from. The function gets it, and sets a user's credentials.
// A generated password is all that goes to standard output.
func passwordFlags(env command.Env, c *cobra.Command) func(context.Context, *client.Admin, string, manage.Credentials) error {
	fromStdin := command.PasswordStdinFlag(c)
	generate := c.Flags().Bool("generate", false, "make a random password and print it")
	return func(ctx context.Context, a *client.Admin, user string, of manage.Credentials) (err error) {
		password := rand.Text()
		switch {
		case *generate && *fromStdin:
			return errors.New("give either --generate or --password-stdin")
		case *generate: // print it first, so that a failed write sets no unknown password
			_, err = fmt.Fprintln(env.Stdout, password)
		default:
			password, err = command.ReadPassword(ctx, env, *fromStdin, "New password of "+user+": ", "Again: ")
		}
		if err != nil {
			return err
		}
		return of.SetPassword(user, password, sender(ctx, a))
	}
}

func sender(ctx context.Context, a *client.Admin) manage.SendCredentials {
	return func(req *kmsg.AlterUserSCRAMCredentialsRequest) error {
		return client.Needs(a.AlterCredentials(ctx, req), "Alter on the cluster")
	}
}

// usersWith returns all users, and fails if name is not among them.
func usersWith(ctx context.Context, a *client.Admin, name string) (map[string]manage.Credentials, error) {
	users, err := manage.DescribeUsers(ctx, a)
	if err == nil && users[name] == nil {
		err = fmt.Errorf("no such user %q%s", name, command.DidYouMean(slices.Sorted(maps.Keys(users)), name))
	}
	return users, err
}

// enabledMechanisms returns those of all listeners of one broker. known is false if the broker hides some.
func enabledMechanisms(ctx context.Context, a *client.Admin) (enabled []string, known bool) {
	cluster, err := a.DescribeCluster(ctx, client.BrokerEndpoints, false)
	if err != nil || len(cluster.Brokers) == 0 {
		return nil, false
	}
	configs, err := a.Configs(ctx, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(cluster.Brokers[0].NodeID)))
	for _, c := range configs {
		if strings.HasSuffix(c.Name, "sasl.enabled.mechanisms") {
			if c.Value == nil {
				return nil, false
			}
			enabled = append(enabled, command.SplitList(*c.Value)...)
		}
	}
	return enabled, err == nil
}

// SetPassword changes a user's password, or creates the user with credentials for every mechanism.
func SetPassword(ctx context.Context, a *client.Admin, name, password string) error {
	users, err := manage.DescribeUsers(ctx, a)
	if err != nil {
		return err
	}
	credentials := users[name]
	if credentials == nil {
		if credentials, err = manage.NewUser(name, ""); err != nil {
			return err
		}
	}
	return credentials.SetPassword(name, password, sender(ctx, a))
}
