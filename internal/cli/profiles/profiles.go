package profiles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/security/auth"
)

const about = `A profile saves a cluster's address and credentials under a name. Quire's own commands take the first address of these:
  1. --bootstrap-server
  2. the profile that --profile names
  3. bootstrap.servers in the file of --command-config
  4. the variable QUIRE_BOOTSTRAP_SERVER
  5. the profile that QUIRE_PROFILE names, or else that of quire profile use
  6. localhost:9092; quire explain, group lag and group events first try the admin listener at 127.0.0.1:9644
--command-config replaces a profile's credentials. The kafka-* commands ignore profiles and these variables.`

// Command is `quire profile`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "profile", Short: "save a cluster's address and credentials, and switch between clusters", Long: about}
	elsewhere := map[string]string{"create": "quire profile save", "print": "quire profile show", "current": "quire profile show"}
	return command.Group(c, elsewhere, save(env), use(env), list(env), show(env), remove(env))
}

const useAbout = `Makes Quire's own commands use a profile. QUIRE_PROFILE chooses another for one shell, and --profile for one command.`

const listAbout = `Lists the profiles. A star marks the one in use.`

const showAbout = `Shows the file and the properties of a profile, or of the one in use. Values that may be secrets are hidden.`

const deleteAbout = `Deletes a profile with its credentials, after asking.`

// withProfiles does the work of a command on the user's profiles.
func withProfiles(work func(connect.Profiles) error) error {
	profiles, err := connect.UserProfiles()
	if err != nil {
		return err
	}
	return work(profiles)
}

func use(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "use (PROFILE | --none)",
		Short:             "choose the profile that commands use",
		Long:              useAbout,
		Example:           "  quire profile use prod",
		Args:              command.Args(0, 1, "a profile"),
		ValidArgsFunction: command.ByPosition(connect.CompleteProfiles),
	}
	none := c.Flags().Bool("none", false, "use no profile")
	c.RunE = func(_ *cobra.Command, words []string) error {
		if *none == (len(words) == 1) {
			return command.Usagef("expected either a profile or --none")
		}
		return withProfiles(func(p connect.Profiles) error {
			if *none {
				return useNone(env, p)
			}
			return makeCurrent(env, p, words[0])
		})
	}
	return c
}

func useNone(env command.Env, p connect.Profiles) error {
	if err := os.Remove(p.CurrentPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	fmt.Fprintln(env.Stdout, "No profile is in use.")
	return nil
}

func makeCurrent(env command.Env, p connect.Profiles, name string) error {
	props, err := p.Load(name)
	if err == nil {
		err = writePrivate(p.CurrentPath(), name+"\n")
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Stdout, "Commands now use profile %s, at %s.\n", name, command.Printable(props["bootstrap.servers"]))
	for variable, harmless := range map[string]string{connect.ServerVariable: props["bootstrap.servers"], connect.ProfileVariable: name} {
		if value := os.Getenv(variable); value != "" && value != harmless {
			fmt.Fprintf(env.Stderr, "Warning: %s is set in this shell, and comes first.\n", variable)
		}
	}
	return nil
}

// inUse returns the profile that a command without --profile uses.
func inUse(p connect.Profiles) (string, error) {
	current, err := p.Current()
	return cmp.Or(os.Getenv(connect.ProfileVariable), current), err
}

func list(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "list the profiles",
		Long:    listAbout,
		Example: "  quire profile list",
		Args:    command.NoArgs,
	}
	asJSON := command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, _ []string) error {
		return withProfiles(func(p connect.Profiles) error {
			names, err := p.Names()
			if err != nil {
				return err
			}
			current, err := inUse(p)
			failures, objects := []error{err}, []map[string]any{}
			var rows [][]string
			for _, name := range names {
				props, err := p.Load(name)
				failures = append(failures, err)
				login, _ := auth.ParseJAAS(props["sasl.jaas.config"]) // without one there is no user
				servers, user := props["bootstrap.servers"], login.Options["username"]
				protocol := cmp.Or(props["security.protocol"], "PLAINTEXT")
				objects = append(objects, map[string]any{
					"name": name, "current": name == current, "bootstrapServers": servers, "protocol": protocol, "user": user,
				})
				if name == current {
					name += " *"
				}
				rows = append(rows, []string{name, servers, protocol, cmp.Or(user, "-")})
			}
			if *asJSON {
				failures = append(failures, command.WriteJSON(env.Stdout, objects))
			} else {
				command.WriteTable(env.Stdout, []string{"PROFILE", "ADDRESS", "PROTOCOL", "USER"}, rows)
			}
			return errors.Join(failures...)
		})
	}
	return c
}

// public matches the keys whose values are shown.
var public = lazy.Regexp(`^(bootstrap\.servers|client\.id|acks|retries|config\.providers|admin\.username|sasl\.kerberos\.service\.name)$` +
	`|\.(protocol|protocols|mechanism|location|file|type|class|algorithm|ms|bytes|size|memory|idempotence)$`)

func show(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "show [PROFILE]",
		Short:             "show a profile without its secrets",
		Long:              showAbout,
		Example:           "  quire profile show prod",
		Args:              command.Args(0, 1, "a profile"),
		ValidArgsFunction: command.ByPosition(connect.CompleteProfiles),
	}
	asJSON := command.JSONFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		return withProfiles(func(p connect.Profiles) error {
			name, err := inUse(p)
			if len(words) == 1 {
				name = words[0]
			} else if err != nil || name == "" {
				return cmp.Or(err, errors.New("no profile is in use; name one of quire profile list"))
			}
			props, err := p.Load(name)
			if err != nil {
				return err
			}
			var rows [][]string
			for _, key := range slices.Sorted(maps.Keys(props)) {
				if !public().MatchString(key) {
					props[key] = "(hidden)"
				}
				rows = append(rows, []string{key, props[key]})
			}
			path, _ := p.Path(name) // Load has checked the name
			if *asJSON {
				return command.WriteJSON(env.Stdout, map[string]any{"name": name, "file": path, "properties": props})
			}
			fmt.Fprintf(env.Stdout, "Profile %s is in %s.\n\n", name, command.Printable(path))
			command.WriteTable(env.Stdout, []string{"KEY", "VALUE"}, rows)
			return nil
		})
	}
	return c
}

func remove(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "delete PROFILE",
		Short:             "delete a profile",
		Long:              deleteAbout,
		Example:           "  quire profile delete prod",
		Args:              command.Args(1, 1, "a profile"),
		ValidArgsFunction: command.ByPosition(connect.CompleteProfiles),
	}
	yes := command.YesFlag(c)
	dryRun := command.DryRunFlag(c)
	c.RunE = func(_ *cobra.Command, words []string) error {
		ctx := context.Background()
		name := words[0]
		return withProfiles(func(p connect.Profiles) error {
			path, err := p.Path(name)
			if err != nil {
				return err
			}
			if _, err := os.Lstat(path); err != nil { // an unreadable profile can still be deleted
				_, why := p.Load(name)
				return cmp.Or(why, err)
			}
			if *dryRun {
				return command.PrintPlan(env, "Would delete profile "+name+" with its credentials.", false)
			}
			if err := command.Confirm(ctx, env, "Delete profile "+name+" with its credentials?", *yes); err != nil {
				return err
			}
			if err := os.Remove(path); err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Deleted profile %s.\n", name)
			if current, err := p.Current(); err != nil || current != name {
				return err
			}
			return useNone(env, p)
		})
	}
	return c
}

// writePrivate replaces a file with one of mode 0600.
func writePrivate(path, text string) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".new-*")
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return vfs.OS().SyncDir(dir)
}
