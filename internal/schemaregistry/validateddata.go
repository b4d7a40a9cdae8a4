package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/serde/jsonschema"
	"github.com/quire-log/quire/internal/serde/schema"
)

const (
	// checkedBytesMax bounds a record whose data is checked.
	checkedBytesMax = 16 << 20
	// A batch needs its topic's turn after batchTimeFree, and is given up after batchTimeMax.
	batchTimeFree = 20 * time.Millisecond
	batchTimeMax  = 5 * time.Second
	// A field above fieldBytesFree can take longer than batchTimeFree by itself.
	fieldBytesFree = 128 << 10
	// compileTimeMax is longer than a request waits for the registry, so that a large schema is ever compiled.
	compileTimeMax = 10 * time.Second
	// The clock is read once for each clockBytes of Avro or Protobuf. A record counts as recordBytesMin at least.
	clockBytes     = 16 << 10
	recordBytesMin = 256
)

// errUnprepared means that a check needs something for which only prepare may wait.
var errUnprepared = errors.New("the check is not prepared")

// A dataCheck checks the data of one batch. Work that can be long needs the topic's turn: compiling, JSON Schema, a large record,
// and the rest of a slow batch. A batch waits for that turn without a decompressor or a claim. keeps I11
type dataCheck struct {
	topic      *checkedTopic
	validators map[*version]*validator // nil for those that prepare must compile
	unprepared bool
	hasTurn    bool

	began      time.Time
	sinceClock int // bytes

	claim       memory.Claim
	recordBytes int64 // the part of claim that is for a decompressed record
	recordErr   error // why the current record was not decompressed
}

// A validator is the result of compiling a version.
type validator struct {
	serde.Validator
	err    error
	isJSON bool
	bytes  int64
}

func (d *dataCheck) reserveRecord(bytes int) bool {
	d.recordErr = memory.ErrTooLarge
	if bytes <= checkedBytesMax {
		d.recordErr = d.claim.TryGrowTo(int64(bytes))
	}
	if d.recordErr == nil {
		d.recordBytes = max(d.recordBytes, int64(bytes))
	}
	return d.recordErr == nil
}

// validatorOf returns nil until prepare has compiled the version.
func (d *dataCheck) validatorOf(v *version) *validator {
	if d.validators[v] == nil {
		d.validators[v] = d.topic.cached(v)
	}
	return d.validators[v]
}

// check returns why a key or a value does not fit, or else an error if there is no verdict now.
func (d *dataCheck) check(f *validatedField, field *record.SchemaField) (mismatch, _ error) {
	if f.validator == nil {
		f.validator = d.validatorOf(f.version)
	}
	switch err := d.admit(f.validator, field); {
	case err == nil:
	case errors.Is(err, memory.ErrTooLarge):
		return fmt.Errorf("the record exceeds %d MiB, or its check a third of the broker's memory", checkedBytesMax>>20), nil
	default:
		d.unprepared = d.unprepared || errors.Is(err, errUnprepared)
		return nil, err
	}
	if f.validator.err != nil {
		return fmt.Errorf("the schema cannot be used: %w", f.validator.err), nil
	}
	payload := field.ID[len(f.passed):]
	if field.InHeader && len(payload) > 0 && f.version.language == protobuf { // the header has the message indexes too
		payload = append(payload[:len(payload):len(payload)], field.Data...)
	} else if field.InHeader {
		payload = field.Data
	}
	if mismatch = f.validator.Validate(payload); errors.As(mismatch, new(*jsonschema.UncheckedError)) {
		return nil, mismatch
	}
	return mismatch, nil
}

// admit returns nil if the batch has the time and the memory to check a field.
func (d *dataCheck) admit(v *validator, field *record.SchemaField) error {
	switch {
	case field.IsCut:
		return d.recordErr
	case len(field.Data) > checkedBytesMax:
		return memory.ErrTooLarge
	case v == nil || d.unprepared:
		return errUnprepared
	}
	if d.sinceClock += max(len(field.Data), recordBytesMin); d.sinceClock < clockBytes && !v.isJSON {
		return nil
	}
	switch took := time.Since(d.began); {
	case took > batchTimeMax:
		return fmt.Errorf("checking the batch takes more than %v: send smaller batches, or simplify the schema", batchTimeMax)
	case (v.isJSON || len(field.Data) > fieldBytesFree || took > batchTimeFree) && !d.tryTurn():
		return errUnprepared
	}
	d.sinceClock = 0
	if v.isJSON && len(field.Data) > clockBytes {
		return d.claim.TryGrowTo(d.recordBytes + schema.ParsedBytes(jsonSchema, schema.Source{Text: string(field.Data)}))
	}
	return nil
}

func (d *dataCheck) tryTurn() bool {
	if !d.hasTurn {
		select {
		case d.topic.turn <- struct{}{}:
			d.hasTurn = true
		default:
		}
	}
	return d.hasTurn
}

// prepare waits for the topic's turn, and compiles the versions that check has missed.
func (d *dataCheck) prepare(ctx context.Context, s *state) error {
	d.unprepared = false
	if !d.tryTurn() {
		select {
		case d.topic.turn <- struct{}{}:
			d.hasTurn = true
		case <-ctx.Done():
			return errors.New("the checks of the topic's other batches take too long")
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), compileTimeMax)
	defer cancel()
	for v := range d.validators {
		if d.validatorOf(v) != nil {
			continue
		}
		compiled, err := d.compile(ctx, s, v)
		if err != nil {
			return fmt.Errorf("%v is not compiled yet: %w", v, err)
		}
		d.validators[v] = compiled
	}
	return nil
}

func (d *dataCheck) compile(ctx context.Context, s *state, v *version) (*validator, error) {
	compiled := &validator{isJSON: v.language == jsonSchema}
	var references *referenceReader
	if references, compiled.err = s.readReferences(contextOf(v.subject), &v.content); compiled.err == nil {
		compiled.bytes = schema.ParsedBytes(v.language, schema.Source{Text: v.text}) + schema.ParsedBytes(v.language, references.sources...)
		if err := d.claim.TryGrowTo(d.claim.Bytes() + compiled.bytes); errors.Is(err, memory.ErrTooLarge) {
			compiled.err = errors.New("it is too large for the broker's memory")
			return compiled, nil
		} else if err != nil {
			return nil, err
		}
		compiled.Validator, compiled.err = serde.NewValidator(ctx, v.language, v.text, references.sources)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		d.topic.keep(v, compiled) // not without its references, which may still be imported
	}
	return compiled, nil
}

func (d *dataCheck) release() {
	d.claim.Release()
	d.recordBytes = 0
	if d.hasTurn {
		<-d.topic.turn
		d.hasTurn = false
	}
}
