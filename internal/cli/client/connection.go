package client

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/cli/command"
)

const (
	serverVariable  = "QUIRE_BOOTSTRAP_SERVER"
	profileVariable = "QUIRE_PROFILE"
	defaultServer   = "localhost:9092"
	bootstrapKey    = "bootstrap.servers"
)

// A Connection is how one of quire's own commands finds its cluster.
type Connection struct {
	flags                  *pflag.FlagSet
	servers, file, profile *string
}

// ConnectionFlags defines --bootstrap-server, --command-config and --profile.
func ConnectionFlags(flags *pflag.FlagSet) *Connection {
	return &Connection{
		flags:   flags,
		servers: flags.String("bootstrap-server", "", "`HOST:PORT` of any broker (default: $"+serverVariable+", the profile, "+defaultServer+")"),
		file:    flags.String("command-config", "", "client properties `FILE`, for TLS and a login"),
		profile: flags.String("profile", "", "use the saved connection `NAME`"),
	}
}

// A target is a cluster, and the reason why it was chosen.
type target struct {
	props   Properties // resolved, with bootstrap.servers
	origin  string     // "" if nothing named a cluster
	skipped string     // the profile in use, if it was left out because it is for other addresses
}

// Properties returns the resolved client properties. bootstrap.servers is the first of: --bootstrap-server, the address of
// --profile, that in --command-config, QUIRE_BOOTSTRAP_SERVER, that of the profile in use, and localhost:9092.
// The other properties are those of --command-config, or else of the profile, if the addresses are among its own.
func (c *Connection) Properties() (Properties, error) {
	t, err := c.target()
	return t.props, err
}

func (c *Connection) target() (target, error) {
	for _, name := range []string{"bootstrap-server", "profile"} {
		if f := c.flags.Lookup(name); f.Changed && strings.TrimSpace(f.Value.String()) == "" { // an unset variable of a script
			return target{}, fmt.Errorf("--%s is empty", name)
		}
	}
	t := target{props: Properties{}}
	var err error
	if *c.file != "" {
		if t.props, err = ReadProperties(*c.file); err == nil {
			t.props, err = t.props.Resolved()
		}
		if err != nil {
			return target{}, fmt.Errorf("--command-config: %w", Plain(err))
		}
	}
	var servers string
	switch {
	case *c.servers != "":
		servers, t.origin = *c.servers, "--bootstrap-server"
	case *c.profile != "":
	case t.props[bootstrapKey] != "":
		servers, t.origin = t.props[bootstrapKey], *c.file
	case os.Getenv(serverVariable) != "":
		servers, t.origin = os.Getenv(serverVariable), serverVariable
	}
	name, saved, err := c.loadProfile()
	own := saved[bootstrapKey]
	switch {
	case err != nil && (servers == "" || *c.profile != ""):
		return target{}, err
	case name == "":
	case servers == "" || isAmong(servers, own):
		if servers == "" {
			servers, t.origin = own, "profile "+name
		}
		if *c.file == "" {
			if t.props, err = saved.Resolved(); err != nil {
				return target{}, fmt.Errorf("profile %s: %w", name, Plain(err))
			}
		}
	case *c.profile != "":
		return target{}, fmt.Errorf("profile %s is for %s, and its credentials are not sent to %s: leave out --profile or --bootstrap-server", name, own, servers)
	case *c.file == "":
		t.skipped = name
	}
	t.props[bootstrapKey] = cmp.Or(servers, defaultServer)
	for address := range strings.SplitSeq(strings.TrimRight(t.props[bootstrapKey], ", "), ",") {
		if !addressPattern().MatchString(strings.TrimSpace(address)) {
			return target{}, fmt.Errorf("%q (from %s) is not an address: write HOST:PORT, such as %s", address, t.origin, defaultServer)
		}
	}
	return t, nil
}

// loadProfile reads the profile that the flag, the variable or `quire profile use` names. name is "" if none does.
func (c *Connection) loadProfile() (name string, props Properties, err error) {
	name = cmp.Or(*c.profile, os.Getenv(profileVariable))
	profiles, err := UserProfiles()
	if err != nil && name == "" {
		return "", nil, nil
	}
	if err == nil && name == "" {
		if name, err = profiles.Current(); name == "" {
			return "", nil, err
		}
	}
	if err == nil {
		props, err = profiles.Load(name)
	}
	if err == nil && props[bootstrapKey] == "" {
		err = errors.New("profile " + name + " has no bootstrap.servers: save it again")
	}
	return name, props, err
}

// isAmong reports whether every address of a list is in another list.
func isAmong(servers, others string) bool {
	known := command.SplitList(strings.ToLower(others))
	return !slices.ContainsFunc(command.SplitList(strings.ToLower(servers)), func(s string) bool { return !slices.Contains(known, s) })
}
