package connect

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
)

const (
	// The environment variables that name a cluster and a profile.
	ServerVariable  = "QUIRE_BOOTSTRAP_SERVER"
	ProfileVariable = "QUIRE_PROFILE"

	defaultServer = "localhost:9092"
	bootstrapKey  = "bootstrap.servers"
	apiTimeoutKey = "default.api.timeout.ms"
)

// A Connection is how one of quire's own commands finds its cluster.
type Connection struct {
	// ClientID, unless it is "", replaces the default of client.id.
	ClientID string

	flags            *pflag.FlagSet
	servers, profile *string
	file             *propertiesFile
	timeout          *time.Duration // nil if the command has no such flag, or its own
	wait             *time.Duration // the argument of WaitFor, if it was called
	// Where a node listens by default.
	defaultServer, defaultAdmin string
}

// Flags defines --bootstrap-server, --command-config and --profile.
func Flags(flags *pflag.FlagSet) *Connection {
	admin, _ := config.Lookup(config.Broker(), "admin.listener")
	return &Connection{
		defaultServer: defaultServer, defaultAdmin: admin.Default,

		flags:   flags,
		servers: flags.String("bootstrap-server", "", "`HOST:PORT` of any broker (default: $"+ServerVariable+", the profile, "+defaultServer+")"),
		file:    propertiesFlag(flags, "command-config", "client properties `FILE`, for TLS and a login"),
		profile: flags.String("profile", "", "use the saved connection `PROFILE`"),
	}
}

// FromFile is the Connection of a command whose only flag is --command-config.
func FromFile(path string) *Connection {
	c := Flags(pflag.NewFlagSet("", pflag.ContinueOnError))
	c.file.path = path
	return c
}

// A target is a cluster, and the reason why it was chosen.
type target struct {
	props   client.Properties // resolved, with bootstrap.servers
	origin  string            // "" if nothing named a cluster
	skipped string            // the profile in use, if it was left out because it is for other addresses
	// The flags that an error advises, if they are not those of Flags.
	addressFlags, fileFlag string
}

// Properties returns the resolved client properties. bootstrap.servers is the first of: --bootstrap-server, the address of
// --profile, that in --command-config, QUIRE_BOOTSTRAP_SERVER, that of the profile in use, and localhost:9092.
// The other properties are those of --command-config, or else of the profile, if the addresses are among its own.
func (c *Connection) Properties() (client.Properties, error) {
	t, err := c.target()
	return t.props, err
}

// Named is Properties, but also reports whether a flag, the variable or a profile names the cluster.
func (c *Connection) Named() (props client.Properties, named bool, err error) {
	t, err := c.target()
	return t.props, t.origin != "", err
}

// check refuses an empty flag, which is often an unset variable in a script. Ignoring it would select another cluster.
func (c *Connection) check() error {
	for _, name := range []string{"bootstrap-server", "profile"} {
		if f := c.flags.Lookup(name); f.Changed && strings.TrimSpace(f.Value.String()) == "" {
			return fmt.Errorf("--%s is empty", name)
		}
	}
	if timeout, _ := c.Timeout(); timeout <= 0 {
		return errors.New("--timeout must be above 0")
	}
	return nil
}

func (c *Connection) target() (t target, err error) {
	if err = c.check(); err == nil {
		t.props, err = c.file.resolved()
	}
	if err != nil {
		return target{}, err
	}
	var servers string
	switch {
	case *c.servers != "":
		servers, t.origin = *c.servers, "--bootstrap-server"
	case *c.profile != "": // the address comes from the profile, below
	case t.props[bootstrapKey] != "":
		servers, t.origin = t.props[bootstrapKey], c.file.path
	case os.Getenv(ServerVariable) != "":
		servers, t.origin = os.Getenv(ServerVariable), ServerVariable
	}
	name, saved, err := c.loadProfile()
	own := saved[bootstrapKey]
	if resolved, err := saved.Resolved(); err == nil { // the address may come from a config provider
		own = resolved[bootstrapKey]
	}
	switch {
	case err != nil && (servers == "" || *c.profile != ""):
		return target{}, err
	case name == "": // no profile applies
	case servers == "" || isAmong(servers, own):
		if servers == "" {
			servers, t.origin = own, "profile "+name
		}
		if c.file.path == "" {
			if t.props, err = saved.Resolved(); err != nil {
				return target{}, fmt.Errorf("profile %s: %w", name, err)
			}
		}
	case *c.profile != "":
		return target{}, fmt.Errorf("profile %s is for %s, and its credentials are not sent to %s: "+
			"leave out --profile or --bootstrap-server", name, own, servers)
	case c.file.path == "":
		t.skipped = name
	}
	t.props[bootstrapKey] = cmp.Or(servers, c.defaultServer)
	if err := checkAddresses(t.props[bootstrapKey], " (from "+t.origin+")"); err != nil {
		return target{}, err
	}
	return t, nil
}

func checkAddresses(servers, origin string) error {
	for address := range strings.SplitSeq(strings.TrimRight(servers, ", "), ",") {
		if !client.IsAddress(strings.TrimSpace(address)) {
			return fmt.Errorf("%q%s is not an address: write HOST:PORT, such as %s", address, origin, defaultServer)
		}
	}
	return nil
}

// loadProfile reads the profile that the flag, the variable or `quire profile use` names. name is "" if none does.
func (c *Connection) loadProfile() (name string, props client.Properties, err error) {
	name = cmp.Or(*c.profile, os.Getenv(ProfileVariable))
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

// Check validates the address and the security settings of client properties, without connecting.
func Check(props client.Properties) error {
	props, err := props.Resolved()
	if err != nil {
		return err
	}
	if err := checkAddresses(props[bootstrapKey], ""); err != nil {
		return err
	}
	if err := props.CheckSecurity(); err != nil {
		return fmt.Errorf("%w%s", err, ignoredKeys(props))
	}
	return nil
}
