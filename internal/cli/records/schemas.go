package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/serde"
)

// A decoder decodes and filters the records of a selection.
type decoder struct {
	serde.Matcher
	where           string
	url             *string
	hidesValues     bool // messages leave out why a value is not decoded, which may quote it
	takesTombstones bool // they pass all filters but those of keys, because they may delete a record that has passed
	namesTopics     bool // messages name a record's topic, since there are several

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
	flags.StringVar((*string)(&d.ValueFormat), "format", "", "decode values as `FORMAT`: "+strings.Join(serde.Formats, ", "))
	flags.StringVar((*string)(&d.KeyFormat), "key-format", "", "decode keys as `FORMAT`")
	command.Offer(flags, "format", serde.Formats...)
	command.Offer(flags, "key-format", serde.Formats...)
	flags.StringVar(&d.where, "where", "",
		"take only records whose decoded value meets `CONDITIONS`, such as 'status = paid and total > 20'")
	flags.BoolVarP(&d.IgnoreCase, "ignore-case", "i", false, "ignore case in --where, --key, --header, --key-contains and --value-contains")
	d.url = connect.RegistryFlag(flags)
	defineMatcher(flags, &d.Matcher)
}

// check returns a usage error.
func (d *decoder) check(flags *pflag.FlagSet) (err error) {
	if err := checkMatcher(flags, &d.Matcher); err != nil {
		return err
	}
	if err := d.CheckFormats(); err != nil {
		return err
	}
	if d.filter, err = serde.ParseFilter(d.where, d.IgnoreCase); err != nil {
		return fmt.Errorf("--where: %w", err)
	} else if d.filter != nil && d.ValueFormat == serde.Raw {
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

// mustTake keeps I7.
func (d *decoder) mustTake(r *kgo.Record) bool {
	return d.takesTombstones && r.Value == nil && r.Key != nil
}

// passes reports whether a record passes all filters. It also returns the decoded value if --where has needed that.
// It fails if a filter needs a registry that does not answer, because the record may be one that is looked for.
func (d *decoder) passes(ctx context.Context, r *kgo.Record) (_ *serde.Decoded, passes bool, err error) {
	if d.mustTake(r) {
		passes, err = d.matches(ctx, r, d.MatchesKey)
		return nil, passes, err
	}
	if passes, err = d.matches(ctx, r, d.Matches); !passes || d.filter == nil {
		return nil, passes, err
	}
	value := d.decodeField(ctx, serde.FieldOf(r, false), d.ValueFormat)
	if value.Err = value.WhyNoJSON(r.Value); value.Unavailable() {
		return nil, false, d.untestable("--where", r, value.Err)
	}
	d.warn(ctx, r, "value", value)
	d.filter.Survey(&d.survey, value.JSON)
	return &value, d.filter.Passes(value.JSON), nil
}

// show returns the JSON to print for the key and the value, or nil for their bytes. decoded is what passes has returned.
func (d *decoder) show(ctx context.Context, r *kgo.Record, decoded *serde.Decoded) (key, value []byte) {
	if decoded != nil {
		value = d.shown(*decoded, d.ValueFormat)
	} else {
		value = d.showField(ctx, r, "value", serde.FieldOf(r, false), d.ValueFormat)
	}
	return d.showField(ctx, r, "key", serde.FieldOf(r, true), d.KeyFormat), value
}

func (d *decoder) showField(ctx context.Context, r *kgo.Record, what string, f serde.Field, format serde.Format) []byte {
	if !d.mayShow(ctx, f, format) {
		return nil
	}
	decoded := d.decodeField(ctx, f, format)
	d.warn(ctx, r, what, decoded)
	return d.shown(decoded, format)
}

// mayShow reports whether a field may be printed in its decoded form.
func (d *decoder) mayShow(ctx context.Context, f serde.Field, format serde.Format) bool {
	return d.shows || format != "" || d.usesRegistry(ctx, f, serde.Auto)
}

// shown returns the JSON to print for a field, or nil for its bytes.
func (d *decoder) shown(decoded serde.Decoded, format serde.Format) []byte {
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
func (d *decoder) untestable(filter string, r *kgo.Record, cause error) error {
	return fmt.Errorf("%s cannot test %s, because %s; try again when it is back", filter, d.placeOf(r), command.Printable(cause.Error()))
}

// placeOf names a record in a message.
func (d *decoder) placeOf(r *kgo.Record) string {
	return fmt.Sprintf("offset %d of partition %d%s", r.Offset, r.Partition, d.ofTopic(" of ", r.Topic))
}

// ofTopic returns the words by which a message names a topic, or "" if there is only one.
func (d *decoder) ofTopic(before, topic string) string {
	if !d.namesTopics {
		return ""
	}
	return before + topic
}

func (d *decoder) decodeField(ctx context.Context, f serde.Field, named serde.Format) serde.Decoded {
	format := cmp.Or(named, serde.Auto)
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
	if d.hidesValues {
		decoded.Err = errors.New("the filter passes over it")
	}
	if decoded.SchemaID != 0 {
		what += fmt.Sprintf(" (schema %d)", decoded.SchemaID)
	}
	if d.warnings++; d.warnings <= warningsMax {
		fmt.Fprintf(d.stderr, "Warning: the %s at %s is not decoded: %s.\n", what, d.placeOf(r), command.Printable(decoded.Err.Error()))
	} else if d.warnings == warningsMax+1 {
		fmt.Fprintln(d.stderr, "Warning: more are not decoded.")
	}
}
