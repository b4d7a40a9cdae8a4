package records

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
)

// registryPrefix begins the client properties of a schema registry, as in Confluent's clients.
const registryPrefix = "schema.registry."

func registryFlag(flags *pflag.FlagSet) *string {
	return flags.String("schema-registry", "", "the `URL` of a schema registry, instead of the client property schema.registry.url")
}

// openRegistry returns nil if none is named. The login in the properties is not sent to another registry than theirs.
func openRegistry(props client.Properties, url string) (*serde.Registry, error) {
	settings, err := props.Resolved()
	if err != nil {
		return nil, err
	}
	settings = maps.Clone(settings)
	for _, key := range []string{serde.UserInfoKey, serde.TokenKey} { // Confluent's clients have these without the prefix
		settings[registryPrefix+key] = cmp.Or(settings[registryPrefix+key], settings[key])
	}
	if own := settings[registryPrefix+serde.URLKey]; url != "" && own != "" && own != url {
		clear(settings)
	}
	settings[registryPrefix+serde.URLKey] = cmp.Or(url, settings[registryPrefix+serde.URLKey])
	return serde.NewRegistry(registryPrefix, settings)
}

// A decoder decodes and filters the records of `quire consume`.
type decoder struct {
	matcher
	keyFormat, valueFormat, where string
	ignoreCase                    bool
	url                           *string

	registry *serde.Registry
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
	d.url = registryFlag(flags)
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
func (d *decoder) open(env command.Env, props client.Properties) (err error) {
	d.registry, err = openRegistry(props, *d.url)
	d.shows, d.stderr = d.registry != nil || command.IsTerminal(env.Stdout), env.Stderr
	return err
}

// decode returns the JSON to print for the key and the value, or nil for their bytes. It reports whether the record passes the filter.
// It fails if the filter needs a registry that does not answer, because the record may be one that is looked for.
func (d *decoder) decode(ctx context.Context, r *kgo.Record) (key, value []byte, passes bool, err error) {
	if passes, err = d.matches(ctx, r); !passes {
		return nil, nil, false, err
	}
	showsValue := d.shows || d.valueFormat != ""
	if showsValue || d.filter != nil {
		value, err = d.field(ctx, r, serde.Field{Data: r.Value, Key: r.Key}, d.valueFormat)
	}
	d.filter.Survey(&d.survey, value)
	if !d.filter.Passes(value) {
		return nil, nil, false, err
	}
	if !showsValue {
		value = nil
	}
	if d.shows || d.keyFormat != "" {
		key, err = d.field(ctx, r, serde.Field{Data: r.Key, IsKey: true}, d.keyFormat)
	}
	return key, value, true, err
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

func (d *decoder) decodeField(ctx context.Context, r *kgo.Record, f serde.Field, format string) serde.Decoded {
	f.Topic = r.Topic
	for _, h := range r.Headers {
		if h.Key == serde.SchemaHeader(f.IsKey) {
			f.Header = h.Value
		}
	}
	return d.registry.Decode(ctx, f, serde.Format(cmp.Or(format, string(serde.Auto))))
}

// field returns the JSON of a key or a value, or nil. It warns about the first few that cannot be decoded.
func (d *decoder) field(ctx context.Context, r *kgo.Record, f serde.Field, format string) ([]byte, error) {
	const warningsMax = 5
	decoded := d.decodeField(ctx, r, f, format)
	if d.filter != nil && !f.IsKey {
		if decoded.Err = decoded.WhyNoJSON(f.Data); decoded.Unavailable() {
			return nil, untestable("--where", r, decoded.Err)
		}
	}
	if decoded.Err == nil || ctx.Err() != nil {
		return decoded.JSON, nil
	}
	what := "value"
	if f.IsKey {
		what = "key"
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
	return nil, nil
}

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
	e.url = registryFlag(flags)
}

func (e *encoder) open(ctx context.Context, props client.Properties) error {
	if e.keySubject == "" && e.valueSubject == "" {
		return nil
	}
	registry, err := openRegistry(props, *e.url)
	if err != nil || registry == nil {
		return cmp.Or(err, fmt.Errorf("a subject needs --schema-registry, or the client property %s%s", registryPrefix, serde.URLKey))
	}
	defer registry.Close()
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
