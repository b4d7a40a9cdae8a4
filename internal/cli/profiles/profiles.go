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
	"regexp"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/security/auth"
)

// Subcommands are those of `quire profile`.
func Subcommands() []command.Command {
	return []command.Command{
		{Name: "save", Summary: "save a cluster's address and credentials under a name", Run: save},
		{Name: "use", Summary: "choose the profile that commands use", Run: use, Args: command.One(command.Profile)},
		{Name: "list", Summary: "list the profiles", Run: list},
		{Name: "show", Summary: "show a profile without its secrets", Run: show, Args: command.One(command.Profile)},
		{Name: "delete", Summary: "delete a profile", Run: remove, Args: command.One(command.Profile)},
	}
}

const useAbout = `Example:
  quire profile use prod

Usage: quire profile use (PROFILE | --none)

Makes Quire's own commands use a profile. QUIRE_PROFILE chooses another for one shell, and --profile for one command.
`

const listAbout = `Example:
  quire profile list

Usage: quire profile list

Lists the profiles. A star marks the one in use.
`

const showAbout = `Example:
  quire profile show prod

Usage: quire profile show [PROFILE]

Shows the file and the properties of a profile, or of the one in use. Values that may be secrets are hidden.
`

const deleteAbout = `Example:
  quire profile delete prod

Usage: quire profile delete PROFILE

Deletes a profile with its credentials, after asking.
`

// withProfiles does the work of a command, reports its error, and returns the exit code.
func withProfiles(c *command.Parser, work func(connect.Profiles) error) int {
	profiles, err := connect.UserProfiles()
	if err == nil {
		err = work(profiles)
	}
	if err != nil {
		return c.Fail(err)
	}
	return command.ExitOK
}

func use(env command.Env, args []string) int {
	c := command.NewParser(env, "quire profile use", useAbout)
	none := c.Flags.Bool("none", false, "use no profile")
	words, ok, code := c.ParseWords(args, 0, 1, "a profile")
	if !ok {
		return code
	}
	if *none == (len(words) == 1) {
		return c.UsageError("expected either a profile or --none")
	}
	return withProfiles(c, func(p connect.Profiles) error {
		if *none {
			return useNone(env, p)
		}
		return makeCurrent(env, p, words[0])
	})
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

func list(env command.Env, args []string) int {
	c := command.NewParser(env, "quire profile list", listAbout)
	asJSON := c.JSONFlag()
	if _, ok, code := c.ParseWords(args, 0, 0, ""); !ok {
		return code
	}
	return withProfiles(c, func(p connect.Profiles) error {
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
			servers, protocol, user := props["bootstrap.servers"], cmp.Or(props["security.protocol"], "PLAINTEXT"), login.Options["username"]
			objects = append(objects, map[string]any{"name": name, "current": name == current, "bootstrapServers": servers, "protocol": protocol, "user": user})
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

// public matches the keys whose values are shown.
var public = regexp.MustCompile(`^(bootstrap\.servers|client\.id|acks|retries|config\.providers|admin\.username|sasl\.kerberos\.service\.name)$` +
	`|\.(protocol|protocols|mechanism|location|file|type|class|algorithm|ms|bytes|size|memory|idempotence)$`)

func show(env command.Env, args []string) int {
	c := command.NewParser(env, "quire profile show", showAbout)
	asJSON := c.JSONFlag()
	words, ok, code := c.ParseWords(args, 0, 1, "a profile")
	if !ok {
		return code
	}
	return withProfiles(c, func(p connect.Profiles) error {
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
			if !public.MatchString(key) {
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

func remove(env command.Env, args []string) int {
	ctx := context.Background()
	c := command.NewParser(env, "quire profile delete", deleteAbout)
	yes := c.YesFlag()
	words, ok, code := c.ParseWords(args, 1, 1, "a profile")
	if !ok {
		return code
	}
	name := words[0]
	return withProfiles(c, func(p connect.Profiles) error {
		path, err := p.Path(name)
		if err != nil {
			return err
		}
		if _, err := os.Lstat(path); err != nil { // an unreadable profile can still be deleted
			_, why := p.Load(name)
			return cmp.Or(why, err)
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
