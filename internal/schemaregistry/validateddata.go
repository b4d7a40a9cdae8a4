package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"runtime"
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
	// A batch needs a turn of its topic after batchTimeFree, and is given up after batchTimeMax.
	// The time between two readings of the clock counts as stepTimeMax at most, so that a stall of the process refuses no batch.
	stepTimeMax   = 2 * time.Second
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

// errSlowBatch is retriable, because a broker that gets little CPU time needs as long for an ordinary batch. keeps I13
var errSlowBatch = fmt.Errorf("checking the batch takes more than %v: send smaller batches, or simplify the schema", batchTimeMax)

// An outcome is that of the check of a key or a value.
type outcome int

const (
	fits outcome = iota
	misfits
	uncheckable // and so it would be in another attempt
	postponed   // the check lacks something that it can get later
)

// turnsPerTopic leaves half of a large machine to the other topics.
func turnsPerTopic() int { return max(2, runtime.GOMAXPROCS(0)/2) }

// A dataCheck checks the data of one batch. Work that can be long needs one of the topic's turns: compiling, JSON Schema, a large record,
// and the rest of a slow batch. A batch waits for that turn without a decompressor or a claim. keeps I11
type dataCheck struct {
	topic      *checkedTopic
	validators map[*version]*validator // nil for those that prepare must compile
	unprepared bool
	hasTurn    bool

	began      time.Time     // of the pass
	elapsed    time.Duration // at the last reading of the clock
	spent      time.Duration // that without stalls
	sinceClock int           // bytes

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

func (d *dataCheck) beginPass() { d.began, d.elapsed, d.spent = time.Now(), 0, 0 }

func (d *dataCheck) isTooLarge(field *record.SchemaField) bool {
	return len(field.Data) > checkedBytesMax || (field.IsCut && errors.Is(d.recordErr, memory.ErrTooLarge))
}

// check also returns the cause of each outcome other than fits.
func (d *dataCheck) check(f *validatedField, field *record.SchemaField) (outcome, error) {
	if f.validator == nil {
		f.validator = d.validatorOf(f.version)
	}
	switch err := d.admit(f.validator, field); {
	case err == nil:
	case errors.Is(err, memory.ErrTooLarge):
		return uncheckable, fmt.Errorf("the record exceeds %d MiB, or its check a third of the broker's memory", checkedBytesMax>>20)
	default:
		d.unprepared = d.unprepared || errors.Is(err, errUnprepared)
		return postponed, err
	}
	if f.validator.err != nil {
		return uncheckable, fmt.Errorf("the schema cannot be used: %w", f.validator.err)
	}
	payload := field.ID[len(f.passed):]
	if field.InHeader && len(payload) > 0 && f.version.language == protobuf { // the header has the message indexes too
		payload = append(payload[:len(payload):len(payload)], field.Data...)
	} else if field.InHeader {
		payload = field.Data
	}
	err := f.validator.Validate(payload)
	if err == nil {
		return fits, nil
	}
	if errors.As(err, new(*jsonschema.UncheckedError)) {
		return uncheckable, err
	}
	return misfits, err
}

// admit returns nil if the batch has the time and the memory to check a field.
func (d *dataCheck) admit(v *validator, field *record.SchemaField) error {
	switch {
	case d.isTooLarge(field):
		return memory.ErrTooLarge
	case field.IsCut:
		return d.recordErr
	case v == nil || d.unprepared:
		return errUnprepared
	}
	if d.sinceClock += max(len(field.Data), recordBytesMin); d.sinceClock < clockBytes && !v.isJSON {
		return nil
	}
	elapsed := time.Since(d.began)
	d.elapsed, d.spent = elapsed, d.spent+min(elapsed-d.elapsed, stepTimeMax)
	switch {
	case d.spent > batchTimeMax:
		return errSlowBatch
	case (v.isJSON || len(field.Data) > fieldBytesFree || d.spent > batchTimeFree) && !d.tryTurn():
		return errUnprepared
	}
	d.sinceClock = 0
	if v.isJSON && len(field.Data) > clockBytes {
		return d.claim.TryGrowTo(d.recordBytes + jsonschema.CheckBytes(field.Data))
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

// prepare waits for a turn of the topic, and compiles the versions that check has missed.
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
		compiled, err := d.compileOnce(ctx, s, v)
		if err != nil {
			return fmt.Errorf("%v is not compiled yet: %w", v, err)
		}
		d.validators[v] = compiled
	}
	return nil
}

// compileOnce takes the result of another batch that is compiling the version.
func (d *dataCheck) compileOnce(ctx context.Context, s *state, v *version) (*validator, error) {
	if d.topic.compiling.acquire(ctx) != nil {
		return nil, errors.New("the topic's other schemas take too long")
	}
	defer d.topic.compiling.release()
	if compiled := d.topic.cached(v); compiled != nil {
		return compiled, nil
	}
	return d.compile(ctx, s, v)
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
