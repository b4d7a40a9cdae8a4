package connect

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/client"
)

// A Source is how a command finds a second cluster, from which it reads. Neither the environment nor the profile in use applies to it.
type Source struct {
	flags      *pflag.FlagSet
	from, file *string
}

// SourceFlags defines --from and --from-config.
func SourceFlags(flags *pflag.FlagSet) *Source {
	return &Source{
		flags: flags,
		from:  flags.String("from", "", "the `SOURCE` cluster: HOST:PORT of any broker, or the name of a profile"),
		file:  flags.String("from-config", "", "client properties `FILE` for the source, for TLS and a login"),
	}
}

// Given reports whether the command line names a source.
func (s *Source) Given() bool { return s.flags.Changed("from") }

// Admin is like Connection.Admin.
func (s *Source) Admin(ctx context.Context) (*client.Admin, error) {
	t, err := s.target()
	if err != nil {
		return nil, err
	}
	return t.admin(ctx, DefaultTimeout, false)
}

func (s *Source) target() (t target, err error) {
	t = target{props: client.Properties{}, origin: "--from", addressFlags: "--from", fileFlag: "--from-config"}
	servers := strings.TrimSpace(*s.from)
	if servers == "" {
		return t, errors.New("--from is empty")
	}
	if !strings.Contains(servers, ":") {
		t.origin = "profile " + servers
		if _, t.props, err = (&Connection{profile: &servers}).loadProfile(); err == nil {
			t.props, err = t.props.Resolved()
		}
		if err != nil {
			return t, fmt.Errorf("--from is not HOST:PORT, so it must name a profile: %w", err)
		}
		servers = t.props[bootstrapKey]
	}
	if *s.file != "" {
		if t.props, err = readProperties(t.fileFlag, *s.file); err != nil {
			return t, err
		}
	}
	t.props[bootstrapKey] = servers
	return t, checkAddresses(servers, " (from "+t.origin+")")
}
