package records

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/serde"
)

// An encoder encodes the keys and values of `quire produce` by the schemas of their subjects.
type encoder struct {
	keySubject, valueSubject, message string
	url                               *string
	key, value                        *serde.Encoder
}

func (e *encoder) define(flags *pflag.FlagSet) {
	flags.StringVar(&e.valueSubject, "subject", "", "read values as JSON, and encode them by the latest schema of `SUBJECT`")
	flags.StringVar(&e.keySubject, "key-subject", "", "do the same for keys by `SUBJECT`")
	flags.StringVar(&e.message, "message", "", "the `NAME` of the values' message, if it is not the first of a Protobuf schema")
	e.url = connect.RegistryFlag(flags)
}

func (e *encoder) open(ctx context.Context, a *client.Admin) error {
	if e.keySubject == "" && e.valueSubject == "" {
		return nil
	}
	registry, err := connect.OpenRegistry(a.Properties, *e.url)
	if err != nil {
		return err
	}
	defer registry.Close()
	if registry == nil {
		builtIn := builtin.NewRegistry(a)
		defer builtIn.Close()
		if err := builtIn.Find(ctx); errors.Is(err, builtin.ErrNoRegistry) {
			return fmt.Errorf("a subject needs --schema-registry, or the client property schema.registry.url: %w", err)
		} else if err != nil {
			return err
		}
		registry = builtIn.Registry
	}
	if e.keySubject != "" {
		e.key, err = registry.Encoder(ctx, e.keySubject, "")
	}
	if e.valueSubject != "" && err == nil {
		e.value, err = registry.Encoder(ctx, e.valueSubject, e.message)
	}
	return err
}

// encode leaves a null key or value as it is.
func (e *encoder) encode(r *kgo.Record) (err error) {
	if e.key != nil && r.Key != nil {
		if r.Key, err = e.key.Encode(r.Key); err != nil {
			return fmt.Errorf("the key: %w", err)
		}
	}
	if e.value != nil && r.Value != nil {
		r.Value, err = e.value.Encode(r.Value)
	}
	return err
}
