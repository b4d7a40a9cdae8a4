package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/serde"
)

// A matcher holds the filters of a selection for keys, headers and substrings. A record must pass all that are given.
type matcher struct {
	keys, headers      []string
	keyPart, valuePart string
}

func (m *matcher) define(flags *pflag.FlagSet) {
	flags.StringArrayVarP(&m.keys, "key", "k", nil, "take only records with this `KEY`; repeat it for any of several")
	flags.StringArrayVarP(&m.headers, "header", "H", nil, "take only records with this header, as `NAME[=VALUE]`; may be repeated")
	flags.StringVar(&m.keyPart, "key-contains", "", "take only records whose key contains `TEXT`")
	flags.StringVar(&m.valuePart, "value-contains", "", "take only records whose value contains `TEXT`")
}

// check refuses an empty filter, which is often an unset variable in a script, and would pass every record.
func (m *matcher) check(flags *pflag.FlagSet) error {
	for _, name := range []string{"key-contains", "value-contains"} {
		if f := flags.Lookup(name); f.Changed && f.Value.String() == "" {
			return fmt.Errorf("--%s is empty", name)
		}
	}
	if slices.Contains(m.headers, "") {
		return errors.New("--header is empty")
	}
	return nil
}

// matches reports whether a record passes the matcher. It fails if it needs a registry that does not answer.
func (d *decoder) matches(ctx context.Context, r *kgo.Record) (bool, error) {
	for _, wanted := range d.headers {
		name, value, hasValue := strings.Cut(wanted, "=")
		isWanted := func(h kgo.RecordHeader) bool {
			return d.equal([]byte(h.Key), name) && (!hasValue || d.equal(h.Value, value))
		}
		if !slices.ContainsFunc(r.Headers, isWanted) {
			return false, nil
		}
	}
	if ok, err := d.matchesKey(ctx, r); !ok || d.valuePart == "" {
		return ok, err
	}
	return d.test(ctx, r, serde.FieldOf(r, false), d.valueFormat, func(text []byte) bool { return d.contains(text, d.valuePart) })
}

func (d *decoder) matchesKey(ctx context.Context, r *kgo.Record) (bool, error) {
	key := serde.FieldOf(r, true)
	if d.keys != nil {
		isWanted := func(text []byte) bool {
			return slices.ContainsFunc(d.keys, func(wanted string) bool { return d.equal(text, wanted) })
		}
		if ok, err := d.test(ctx, r, key, d.keyFormat, isWanted); !ok {
			return false, err
		}
	}
	if d.keyPart != "" {
		return d.test(ctx, r, key, d.keyFormat, func(text []byte) bool { return d.contains(text, d.keyPart) })
	}
	return true, nil
}

// test tries the bytes of a key or a value. If those are not text, or a format is given, it also tries their decoded form.
func (d *decoder) test(ctx context.Context, r *kgo.Record, f serde.Field, format string, passes func([]byte) bool) (bool, error) {
	switch {
	case f.Data == nil:
		return false, nil
	case passes(f.Data):
		return true, nil
	case format == "" && serde.IsText(f.Data):
		return false, nil
	}
	decoded := d.decodeField(ctx, f, format)
	if decoded.Unavailable() {
		return false, d.untestable("the filter", r, decoded.Err)
	}
	return slices.ContainsFunc(decoded.Texts(), passes), nil
}

func (d *decoder) equal(text []byte, wanted string) bool {
	return string(text) == wanted || (d.ignoreCase && strings.EqualFold(string(text), wanted))
}

func (d *decoder) contains(text []byte, part string) bool {
	if d.ignoreCase {
		text, part = bytes.ToLower(text), strings.ToLower(part)
	}
	return bytes.Contains(text, []byte(part))
}
