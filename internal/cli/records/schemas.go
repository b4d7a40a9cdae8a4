package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/serde"
)

// A decoder decodes and filters the records of `quire consume`.
type decoder struct {
	matcher
	keyFormat, valueFormat, where string
	ignoreCase                    bool
	url                           *string

	registry *serde.Registry
	// builtIn is set if no registry is configured. The cluster is asked for its own once, when a record first needs one.
	builtIn  *builtin.Registry
	searched bool
	filter   *serde.Filter
	survey   serde.FieldSurvey
	hinted   bool // the survey's hint was printed
	shows    bool // decoded keys and values are printed
	stderr   io.Writer
	warnings int
}

func (d *decoder) define(flags *pflag.FlagSet) {
	flags.StringVar(&d.valueFormat, "format", "", "decode values as `FORMAT`: "+strings.Join(serde.Formats, ", "))
	flags.StringVar(&d.keyFormat, "key-format", "", "decode keys as `FORMAT`")
	command.Offer(flags, "format", serde.Formats...)
	command.Offer(flags, "key-format", serde.Formats...)
	flags.StringVar(&d.where, "where", "", "print only records whose decoded value meets `CONDITIONS`, such as 'status = paid and total > 20'")
	flags.BoolVarP(&d.ignoreCase, "ignore-case", "i", false, "ignore case in --where, --key, --header, --key-contains and --value-contains")
	d.url = connect.RegistryFlag(flags)
	d.matcher.define(flags)
}

// check returns a usage error.
func (d *decoder) check(flags *pflag.FlagSet) (err error) {
	if err := d.matcher.check(flags); err != nil {
		return err
	}
	for _, format := range []string{d.valueFormat, d.keyFormat} {
		if format != "" && !slices.Contains(serde.Formats, format) {
			return fmt.Errorf("no format %q: expected one of %s", format, strings.Join(serde.Formats, ", "))
		}
	}
	if d.filter, err = serde.ParseFilter(d.where, d.ignoreCase); err != nil {
		return fmt.Errorf("--where: %w", err)
	} else if d.filter != nil && d.valueFormat == string(serde.Raw) {
		return fmt.Errorf("--where needs decoded values, so it does not go with --format %s", serde.Raw)
	}
	return nil
}

// open decides what is decoded. A pipe gets the bytes as they are, unless a flag or a registry asks for more.
// The built-in registry asks for that only for keys and values that name a schema.
func (d *decoder) open(env command.Env, a *client.Admin) (err error) {
	if d.registry, err = connect.OpenRegistry(a.Properties, *d.url); err == nil && d.registry == nil {
		d.builtIn = builtin.NewRegistry(a)
	}
	d.shows, d.stderr = d.registry != nil || command.IsTerminal(env.Stdout), env.Stderr
	return err
}

func (d *decoder) close() {
	if d.builtIn != nil {
		d.builtIn.Close()
	} else {
		d.registry.Close()
	}
}

// usesRegistry reports whether a field names a schema, and there is a registry to look it up in.
func (d *decoder) usesRegistry(ctx context.Context, f serde.Field, format serde.Format) bool {
	if (d.registry == nil && d.searched) || !f.NeedsRegistry(format) {
		return false
	}
	if d.registry == nil {
		d.searched = true
		// After any other failure the cluster may have a registry, and each lookup says why it does not answer.
		if err := d.builtIn.Find(ctx); !errors.Is(err, builtin.ErrNoRegistry) {
			d.registry = d.builtIn.Registry
		}
	}
	return d.registry != nil
}

// decode returns the JSON to print for the key and the value, or nil for their bytes. It reports whether the record passes the filter.
// It fails if the filter needs a registry that does not answer, because the record may be one that is looked for.
func (d *decoder) decode(ctx context.Context, r *kgo.Record) (key, value []byte, passes bool, err error) {
	if passes, err = d.matches(ctx, r); !passes {
		return nil, nil, false, err
	}
	valueField := fieldOf(r, false)
	var decoded serde.Decoded
	if d.filter != nil || d.mayShow(ctx, valueField, d.valueFormat) {
		decoded = d.decodeField(ctx, valueField, d.valueFormat)
	}
	if d.filter != nil {
		if decoded.Err = decoded.WhyNoJSON(r.Value); decoded.Unavailable() {
			return nil, nil, false, untestable("--where", r, decoded.Err)
		}
	}
	d.warn(ctx, r, "value", decoded)
	d.filter.Survey(&d.survey, decoded.JSON)
	if !d.filter.Passes(decoded.JSON) {
		return nil, nil, false, nil
	}
	value = d.shown(decoded, d.valueFormat)
	if keyField := fieldOf(r, true); d.mayShow(ctx, keyField, d.keyFormat) {
		decoded = d.decodeField(ctx, keyField, d.keyFormat)
		d.warn(ctx, r, "key", decoded)
		key = d.shown(decoded, d.keyFormat)
	}
	return key, value, true, nil
}

// mayShow reports whether a field may be printed in its decoded form.
func (d *decoder) mayShow(ctx context.Context, f serde.Field, format string) bool {
	return d.shows || format != "" || d.usesRegistry(ctx, f, serde.Auto)
}

// shown returns the JSON to print for a field, or nil for its bytes.
func (d *decoder) shown(decoded serde.Decoded, format string) []byte {
	if d.shows || format != "" || (d.registry != nil && decoded.BySchema()) {
		return decoded.JSON
	}
	return nil
}

// hint says once if no record so far had a field of --where.
func (d *decoder) hint() {
	if hint := d.filter.Hint(d.survey); hint != "" && !d.hinted {
		fmt.Fprintln(d.stderr, command.Printable(hint))
		d.hinted = true
	}
}

// untestable is the error of a filter that needs a registry that does not answer.
func untestable(filter string, r *kgo.Record, cause error) error {
	return fmt.Errorf("%s cannot test offset %d of partition %d, because %s; try again when it is back",
		filter, r.Offset, r.Partition, command.Printable(cause.Error()))
}

// fieldOf returns the key or the value of a record.
func fieldOf(r *kgo.Record, isKey bool) serde.Field {
	f := serde.Field{Topic: r.Topic, Data: r.Value, Key: r.Key, IsKey: isKey}
	if isKey {
		f.Data = r.Key
	}
	for _, h := range r.Headers {
		if h.Key == serde.SchemaHeader(isKey) {
			f.Header = h.Value
		}
	}
	return f
}

func (d *decoder) decodeField(ctx context.Context, f serde.Field, name string) serde.Decoded {
	format := cmp.Or(serde.Format(name), serde.Auto)
	var registry *serde.Registry
	if d.usesRegistry(ctx, f, format) {
		registry = d.registry
	}
	return registry.Decode(ctx, f, format)
}

// warn reports the first few keys and values that cannot be decoded.
func (d *decoder) warn(ctx context.Context, r *kgo.Record, what string, decoded serde.Decoded) {
	const warningsMax = 5
	if decoded.Err == nil || ctx.Err() != nil {
		return
	}
	if decoded.SchemaID != 0 {
		what += fmt.Sprintf(" (schema %d)", decoded.SchemaID)
	}
	if d.warnings++; d.warnings <= warningsMax {
		fmt.Fprintf(d.stderr, "Warning: the %s at offset %d of partition %d is not decoded: %s.\n",
			what, r.Offset, r.Partition, command.Printable(decoded.Err.Error()))
	} else if d.warnings == warningsMax+1 {
		fmt.Fprintln(d.stderr, "Warning: more are not decoded.")
	}
}
