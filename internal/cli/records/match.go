package records

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/serde"
)

func defineMatcher(flags *pflag.FlagSet, m *serde.Matcher) {
	flags.StringArrayVarP(&m.Keys, "key", "k", nil, "take only records with this `KEY`; repeat it for any of several")
	flags.StringArrayVarP(&m.Headers, "header", "H", nil, "take only records with this header, as `NAME[=VALUE]`; may be repeated")
	flags.StringVar(&m.KeyPart, "key-contains", "", "take only records whose key contains `TEXT`")
	flags.StringVar(&m.ValuePart, "value-contains", "", "take only records whose value contains `TEXT`")
}

// checkMatcher refuses an empty filter, which is often an unset variable in a script, and would pass every record.
func checkMatcher(flags *pflag.FlagSet, m *serde.Matcher) error {
	for _, name := range []string{"key-contains", "value-contains"} {
		if f := flags.Lookup(name); f.Changed && f.Value.String() == "" {
			return fmt.Errorf("--%s is empty", name)
		}
	}
	if slices.Contains(m.Headers, "") {
		return errors.New("--header is empty")
	}
	return nil
}

// matches applies a method of the matcher. It fails if that needs a registry that does not answer.
func (d *decoder) matches(ctx context.Context, r *kgo.Record, test func(*kgo.Record, serde.DecodeFunc) (bool, error)) (bool, error) {
	passes, err := test(r, func(f serde.Field, format serde.Format) serde.Decoded { return d.decodeField(ctx, f, format) })
	if err != nil {
		return false, d.untestable("the filter", r, err)
	}
	return passes, nil
}
