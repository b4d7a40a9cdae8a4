package tables

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables/columns"
)

var (
	textType, binaryType = &serde.Type{Kind: serde.KindString}, &serde.Type{Kind: serde.KindBinary}

	errNamesNoSchema = errors.New("the value cannot be decoded: it names no schema, although the topic has one")
	errUnchangeable  = errors.New("a value cannot be changed")
	errOtherRegistry = errors.New("the registry has none of the topic's schemas")
)

const (
	// numberBytesMax is the size of the longest key that may be a number.
	numberBytesMax = 8
	// Random bytes hardly ever name a schema id below likelyIDMax.
	likelyIDMax = 1 << 20
)

// A decoder makes the rows of one pass. It notes in the state what it learns of the topic's values. keeps I7
type decoder struct {
	topic        string
	state        *state
	columns      *columns.Set
	openRegistry func(context.Context) (*serde.Registry, error)

	reader   serde.TypedReader
	isOpen   bool            // reader has its registry
	subjects map[string]bool // whether each exists, once that was asked
	sampled  *serde.Type     // that of state.Sample
	trusted  bool            // the registry is known to be the topic's
	plain    serde.Typed
	row      columns.Row
}

func (d *decoder) registry(ctx context.Context) (_ *serde.Registry, err error) {
	if !d.isOpen {
		d.reader.Registry, err = d.openRegistry(ctx)
		d.isOpen = err == nil
	}
	return d.reader.Registry, client.Transient(err)
}

// mayPass marks the failure of a registry that has not answered as transient.
func mayPass(err error) error {
	if serde.IsUnavailable(err) {
		return client.Transient(err)
	}
	return err
}

func (d *decoder) hasSubject(ctx context.Context, f serde.Field) (bool, error) {
	if exists, asked := d.subjects[f.Name()]; asked {
		return exists, nil
	}
	registry, err := d.registry(ctx)
	if err != nil {
		return false, err
	}
	exists, err := registry.FindSubject(ctx, f.Subject(d.topic))
	if err == nil {
		d.subjects[f.Name()] = exists
	}
	return exists, mayPass(err)
}

func (d *decoder) field(r *record.Record, isKey bool) serde.Field {
	f := serde.Field{Topic: d.topic, Data: r.Value, IsKey: isKey}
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

// decode returns a row that is valid until the next call. It may give the columns a new schema.
func (d *decoder) decode(ctx context.Context, partition int32, r *record.Record) (*columns.Row, error) {
	row := &d.row
	*row = columns.Row{Partition: partition, Record: r}
	if err := d.decodeKey(ctx, d.field(r, true)); err != nil || r.Value == nil {
		return row, err
	}
	f := d.field(r, false)
	err := d.redact(ctx, &f)
	if err == nil {
		row.Decoded, err = d.decodeValue(ctx, f)
	}
	switch {
	case err == nil:
		if d.columns.Dropped != nil {
			d.columns.Dropped.Blank(row.Decoded)
		}
		row.SchemaID, row.Problem = row.Decoded.SchemaID, row.Decoded.Loss
		if row.Plan, err = d.columns.Plan(row.Decoded); err != nil {
			row.Decoded, row.Problem = nil, err
		}
	case errors.Is(err, serde.ErrUnreadable) || errors.Is(err, errNamesNoSchema) || errors.Is(err, errUnchangeable):
		row.SchemaID, row.Problem = d.field(r, false).SchemaID(), err
	default:
		return nil, err
	}
	if row.Problem != nil {
		row.Raw = f.Data
	}
	return row, nil
}

func (d *decoder) decodeKey(ctx context.Context, f serde.Field) (err error) {
	if f.Data == nil || (f.Header == nil && serde.IsText(f.Data)) {
		d.row.KeyText, d.row.KeyIsText = f.Data, true
		return nil
	}
	// Other bytes can look like a schema id, and looking those up would soon be refused.
	bySchema := f.NeedsRegistry(serde.Auto)
	isLikely := f.Header != nil || (len(f.Data) != numberBytesMax && f.SchemaID() > 0 && f.SchemaID() < likelyIDMax)
	if bySchema && !isLikely {
		if bySchema, err = d.hasSubject(ctx, f); err != nil {
			return err
		}
	}
	var registry *serde.Registry
	if bySchema {
		if registry, err = d.registry(ctx); err != nil {
			return err
		}
	} else if len(f.Data) > numberBytesMax {
		return nil
	}
	decoded := registry.Decode(ctx, f, serde.Auto)
	if decoded.Unavailable() {
		return client.Transient(decoded.Err)
	}
	if texts := decoded.Texts(); len(texts) > 0 && (decoded.BySchema() || decoded.Format == serde.Int) {
		d.row.KeyText = texts[len(texts)-1]
	}
	return nil
}

// redact leaves a field without data if it fails. keeps I8
func (d *decoder) redact(ctx context.Context, f *serde.Field) error {
	if d.columns.Dropped == nil {
		return nil
	}
	original := *f
	f.Data = nil
	if original.NeedsRegistry(serde.Schema) { // only this tells what is wrong with the value from what is wrong with the registry
		if _, err := d.read(ctx, original); errors.Is(err, serde.ErrUnreadable) || errors.Is(err, serde.ErrNoSchema) {
			return fmt.Errorf("%w, so it is left out: it may have a field to drop", serde.ErrUnreadable)
		} else if err != nil {
			return err
		}
	}
	data, err := d.columns.Dropped.Apply(ctx, d.reader.Registry, original)
	switch {
	case serde.IsUnavailable(err):
		return client.Transient(errors.New(err.Error())) // without ErrUnreadable
	case err != nil && !errors.Is(err, serde.ErrUnreadable) && !errors.As(err, new(serde.RegistryError)):
		return fmt.Errorf("%w: %w", errUnchangeable, err)
	}
	f.Data = data
	return err
}

func (d *decoder) decodeValue(ctx context.Context, f serde.Field) (_ *serde.Typed, err error) {
	s := d.state
	bySchema := !s.Raw && f.NeedsRegistry(serde.Schema)
	if bySchema && s.HasPlain && !s.HasSchema && f.Header == nil { // as for a key
		if bySchema, err = d.hasSubject(ctx, f); err != nil {
			return nil, err
		}
	}
	if bySchema {
		if value, err := d.read(ctx, f); !errors.Is(err, serde.ErrNoSchema) {
			return value, err
		}
	}
	if !s.Raw && !s.HasPlain && !s.HasSchema {
		if s.HasSchema, err = d.hasSubject(ctx, f); err != nil {
			return nil, err
		}
		s.HasPlain = !s.HasSchema
	}
	if !s.Raw && !s.HasPlain {
		return nil, errNamesNoSchema
	}
	return d.asPlain(f.Data), nil
}

// asPlain gives text a string column, and other bytes a binary one. A table whose first value was bytes has only that.
func (d *decoder) asPlain(value []byte) *serde.Typed {
	isText := serde.IsText(value) || (d.state.HasValues && utf8.Valid(value))
	d.plain = serde.Typed{Type: binaryType, Cells: append(d.plain.Cells[:0], serde.Cell{Bytes: value})}
	if isText && !d.columns.HasBinaryValue() {
		d.plain.Type = textType
	}
	return &d.plain
}

// read decodes a value that names a schema. It takes an unknown one for the record's fault only if the registry is the topic's.
func (d *decoder) read(ctx context.Context, f serde.Field) (*serde.Typed, error) {
	if _, err := d.registry(ctx); err != nil {
		return nil, err
	}
	value, err := d.reader.Read(ctx, f)
	switch {
	case err == nil && value.Type != d.sampled:
		d.state.HasSchema, d.trusted = true, true
		d.sampled, d.state.Sample = value.Type, bytes.Clone(f.SchemaRef())
	case errors.Is(err, serde.ErrUnknownSchema) || (errors.Is(err, serde.ErrNoSchema) && d.state.HasSchema):
		if err := d.checkRegistry(ctx, f, err); err != nil {
			return nil, err
		}
		if errors.Is(err, serde.ErrUnknownSchema) {
			return nil, fmt.Errorf("%w: %w", serde.ErrUnreadable, err)
		}
	}
	return value, mayPass(err)
}

// checkRegistry fails unless the registry has the topic's subject, or the last schema that the table has used.
func (d *decoder) checkRegistry(ctx context.Context, f serde.Field, unknown error) (err error) {
	if !d.trusted {
		if d.trusted, err = d.hasSubject(ctx, f); err != nil {
			return err
		}
	}
	if !d.trusted && d.state.Sample != nil {
		if d.trusted, err = d.reader.Registry.HasSchemaOf(ctx, serde.Field{Topic: d.topic, Data: d.state.Sample}); err != nil {
			return mayPass(err)
		}
	}
	if d.trusted {
		return nil
	}
	remedy := "store the bytes with --raw"
	if d.state.HasValues {
		remedy = "store such values as errors with --continue " + d.topic
	}
	return fmt.Errorf("%w (%v). Name the right one with --schema-registry, or %s", errOtherRegistry, unknown, remedy)
}
