package connect

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/client"
)

// A Second is how a command finds a second cluster. Neither the environment nor the profile in use applies to it.
type Second struct {
	flags   *pflag.FlagSet
	flag    string
	cluster *string
	file    *propertiesFile
}

// SourceFlags defines --from and --from-config.
func SourceFlags(flags *pflag.FlagSet) *Second {
	return secondFlags(flags, "from", "source", "the `SOURCE` cluster")
}

// TargetFlags defines --to and --to-config.
func TargetFlags(flags *pflag.FlagSet) *Second {
	return secondFlags(flags, "to", "target", "the target's `CLUSTER`, if it is another")
}

func secondFlags(flags *pflag.FlagSet, flag, role, usage string) *Second {
	return &Second{
		flags: flags, flag: flag,
		cluster: flags.String(flag, "", usage+": HOST:PORT of any broker, or the name of a profile"),
		file:    propertiesFlag(flags, flag+"-config", "client properties `FILE` for the "+role+", for TLS and a login"),
	}
}

// Given reports whether the command line names the cluster.
func (s *Second) Given() bool { return s.flags.Changed(s.flag) }

// Admin is like Connection.Admin.
func (s *Second) Admin(ctx context.Context) (*client.Admin, error) {
	t, err := s.target()
	if err != nil {
		return nil, err
	}
	return t.admin(ctx, DefaultTimeout, false)
}

func (s *Second) target() (t target, err error) {
	flag := "--" + s.flag
	t = target{props: client.Properties{}, origin: flag, addressFlags: flag, fileFlag: flag + "-config"}
	servers := strings.TrimSpace(*s.cluster)
	if servers == "" {
		return t, errors.New(flag + " is empty")
	}
	if !strings.Contains(servers, ":") {
		t.origin = "profile " + servers
		if _, t.props, err = (&Connection{profile: &servers}).loadProfile(); err == nil {
			t.props, err = t.props.Resolved()
		}
		if err != nil {
			return t, fmt.Errorf("%s is not HOST:PORT, so it must name a profile: %w", flag, err)
		}
		servers = t.props[bootstrapKey]
	}
	if s.file.path != "" {
		if t.props, err = s.file.resolved(); err != nil {
			return t, err
		}
	}
	t.props[bootstrapKey] = servers
	return t, checkAddresses(servers, " (from "+t.origin+")")
}
