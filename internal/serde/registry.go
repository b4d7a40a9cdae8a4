package serde

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/serde/schema"
)

const (
	// loadTimeout bounds the requests for one schema and its references.
	loadTimeout = 10 * time.Second
	// failureLifetime is how long a failed lookup, or the failure to reach the registry, is cached.
	failureLifetime = 5 * time.Second
	// The next two bound the cache. It has room for the largest schema, which takes about ten times the size of its texts.
	cacheBytesMax = 2*schema.TextBytesMax + schema.ReferenceBytesMax
	cacheSize     = 1000
)

var (
	errNoRegistry = errors.New("no schema registry is configured")
	// errUnavailable marks a failure of the registry itself. The same lookup may succeed later.
	errUnavailable = errors.New("the schema registry does not answer")
	// errRefused marks an answer that says nothing about a schema, and errMissing one that says that it does not exist.
	errRefused     = errors.New("the schema registry refuses")
	errMissing     = errors.New("the schema registry has no")
	errManyUnknown = errors.New("too many unknown schema ids were looked up just now")
)

// An unusableSchemaError says that the registry has a schema, but that it cannot be compiled.
type unusableSchemaError struct {
	name      string
	cause     error
	mayBeJSON bool // it is a JSON Schema, or its type is unknown
}

func (e unusableSchemaError) Error() string {
	return fmt.Sprintf("schema %s cannot be used: %v", e.name, e.cause)
}
func (e unusableSchemaError) Unwrap() error { return e.cause }

// A codec is a compiled schema. It is safe for concurrent use.
type codec interface {
	format() Format
	// decode returns the JSON text of a payload and, for Protobuf, the full name of its message.
	decode(payload []byte) (text []byte, message string, _ error)
	// encode appends the payload for a JSON text. message names a message of a Protobuf schema; "" means the first.
	encode(dst, text []byte, message string) ([]byte, error)
	template(message string) ([]byte, error)
	column(message string) (Column, error)
	// typed returns a decoder for one goroutine.
	typed() (typedDecoder, error)
}

// A loadedSchema is a compiled schema with its texts. The schema's own text is the last source, after those of its references.
type loadedSchema struct {
	codec
	sources []source
}

// A Registry is a client of a schema registry, with a cache. The nil Registry has no schemas. It is safe for concurrent use.
type Registry struct {
	unusable error // the reason why a Switch could not open the Registry; if it is set, no other field is

	client    *sr.Client
	transport *http.Transport // nil for the built-in registry
	ctx       context.Context
	cancel    context.CancelFunc
	loading   sync.WaitGroup
	failures  *rate.Limiter // of the lookups that find no usable schema

	// mu guards the fields below.
	mu      lock.Mutex
	running int // lookups, each of which may fail
	entries map[schemaRef]*cacheEntry
	down    error // the last failure to reach the registry
	downAt  time.Time
}

// A cacheEntry is the lookup of one schema, finished or not.
type cacheEntry struct {
	loaded chan struct{} // closed once schema or err is set
	schema loadedSchema
	err    error
	// guarded by Registry.mu:
	bytes    int
	failedAt time.Time
	used     time.Time
}

// Close ends the lookups. It may be called on the nil Registry.
func (r *Registry) Close() {
	if r.usable() == nil {
		r.mu.Lock()
		r.cancel()
		r.mu.Unlock()
		r.loading.Wait()
		if r.transport != nil {
			r.transport.CloseIdleConnections()
		}
	}
}

func (r *Registry) usable() error {
	if r == nil {
		return errNoRegistry
	}
	return r.unusable
}

// schema returns a schema from the cache or the registry. If ctx ends first, the lookup continues, and a later call finds its result.
func (r *Registry) schema(ctx context.Context, ref schemaRef) (loadedSchema, error) {
	if err := r.usable(); err != nil {
		return loadedSchema{}, err
	}
	e, err := r.lookUp(ref)
	if err != nil {
		return loadedSchema{}, err
	}
	select { // a cached schema is returned even if ctx has ended
	case <-e.loaded:
		return e.schema, e.err
	default:
	}
	select {
	case <-e.loaded:
		return e.schema, e.err
	case <-ctx.Done():
		return loadedSchema{}, fmt.Errorf("%w yet", errUnavailable)
	}
}

// lookUp returns the cache's entry for a schema. If there is none, or its failure has expired, it starts to load the schema. keeps I4
func (r *Registry) lookUp(ref schemaRef) (*cacheEntry, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if e := r.entries[ref]; e != nil && !e.expired(now) {
		e.used = now
		return e, nil
	}
	switch {
	case r.down != nil && now.Sub(r.downAt) < failureLifetime:
		return nil, r.down
	case r.ctx.Err() != nil:
		return nil, fmt.Errorf("%w: its client was closed", errUnavailable)
	case r.failures.TokensAt(now) < float64(r.running+1):
		return nil, errManyUnknown
	}
	r.running++
	e := &cacheEntry{loaded: make(chan struct{}), used: now}
	r.entries[ref] = e
	r.loading.Go(func() { r.fill(e, ref) })
	return e, nil
}

// expired reports whether the entry holds a failure that is old enough for another attempt.
func (e *cacheEntry) expired(now time.Time) bool {
	return !e.failedAt.IsZero() && now.Sub(e.failedAt) >= failureLifetime
}

// fill loads a schema into its cache entry.
func (r *Registry) fill(e *cacheEntry, ref schemaRef) {
	defer close(e.loaded)
	ctx, cancel := context.WithTimeout(r.ctx, loadTimeout)
	defer cancel()
	var size int
	e.schema, size, e.err = r.load(ctx, ref)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.running--
	if e.err == nil {
		e.bytes = size
	} else {
		r.failures.Reserve()
		e.failedAt = time.Now()
		e.err = shorten(e.err)
	}
	if errors.Is(e.err, errUnavailable) {
		r.down = e.err
		r.downAt = time.Now()
	}
	r.evict()
}

// evict drops the least recently used entries until the cache is within its bounds. The caller holds mu.
func (r *Registry) evict() {
	total := 0
	for _, e := range r.entries {
		total += e.bytes
	}
	if total <= cacheBytesMax && len(r.entries) <= cacheSize {
		return
	}
	byLastUse := func(a, b schemaRef) int { return r.entries[a].used.Compare(r.entries[b].used) }
	for _, ref := range slices.SortedFunc(maps.Keys(r.entries), byLastUse) {
		if total > cacheBytesMax || len(r.entries) > cacheSize {
			total -= r.entries[ref].bytes
			delete(r.entries, ref)
		}
	}
}

// load fetches a schema and its references from the registry, and compiles them. size is the total size of their texts.
func (r *Registry) load(ctx context.Context, ref schemaRef) (_ loadedSchema, size int, err error) {
	var s sr.SubjectSchema
	name := cmp.Or(ref.guid, fmt.Sprint(ref.id))
	if ref.guid != "" {
		s, err = r.client.SchemaByGUID(ctx, ref.guid)
	} else {
		s.Schema, err = askByID(ctx, ref, r.client.SchemaByID)
	}
	if errors.As(err, new(*http.MaxBytesError)) {
		return loadedSchema{}, 0, unusableSchemaError{name, registryError(err, "it"), true}
	} else if err != nil {
		return loadedSchema{}, 0, registryError(err, "schema "+name)
	}
	if len(s.References) > 0 && s.Subject == "" { // the references are in the same registry context as the schema's subjects
		subjects, err := r.subjectsOf(ctx, ref)
		if err != nil {
			return loadedSchema{}, 0, err
		}
		s.Subject = cmp.Or(subjects...)
	}
	c, size, err := r.compile(ctx, s.Subject, s.Schema)
	if err != nil {
		return loadedSchema{}, 0, unusableSchemaError{name, err, s.Type == sr.TypeJSON}
	}
	return c, size, nil
}

// subjectVersion fetches one version of a subject. Version -1 means the latest.
func (r *Registry) subjectVersion(ctx context.Context, subject string, version int) (sr.SubjectSchema, error) {
	if subject == "" || subject == "." || subject == ".." {
		return sr.SubjectSchema{}, fmt.Errorf("%q is not a subject", subject)
	}
	if version >= 0 { // a reference may name a version that was deleted later
		ctx = sr.WithParams(ctx, sr.ShowDeleted)
	}
	s, err := r.client.SchemaByVersion(ctx, subject, version)
	return s, registryError(err, fmt.Sprintf("subject %.100q", subject))
}

// An Encoder writes records by one version of a subject's schema.
type Encoder struct {
	ID, Version int
	Format      Format

	codec   codec
	message string
}

// A Choice names a version of a subject, by at most one of ID, Version and Text. Without them, it is the latest.
type Choice struct {
	Subject     string
	ID, Version int
	Text        string // a schema, which is registered unless the subject has it
	Type        sr.SchemaType
	Message     string // of a Protobuf schema; "" means the first
}

func (r *Registry) choose(ctx context.Context, c Choice) (s sr.SubjectSchema, err error) {
	switch {
	case c.Text != "":
		s, err = r.client.CreateSchema(ctx, c.Subject, sr.Schema{Schema: c.Text, Type: c.Type})
		if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && refusal.StatusCode < http.StatusInternalServerError {
			return s, fmt.Errorf("the schema cannot be registered in subject %.100q: %w", c.Subject, refusal)
		}
	case c.ID != 0:
		var schema sr.Schema
		if schema, err = r.client.SchemaByID(ctx, c.ID); err == nil {
			s, err = r.client.LookupSchema(ctx, c.Subject, schema)
		}
	default:
		return r.subjectVersion(ctx, c.Subject, cmp.Or(c.Version, -1))
	}
	return s, registryError(err, fmt.Sprintf("such schema in subject %.100q", c.Subject))
}

// Encoder returns the Encoder of a subject's latest version. message names a message of a Protobuf schema; "" means the first.
func (r *Registry) Encoder(ctx context.Context, subject, message string) (*Encoder, error) {
	return r.EncoderOf(ctx, Choice{Subject: subject, Message: message})
}

// EncoderOf returns the Encoder of any version.
func (r *Registry) EncoderOf(ctx context.Context, choice Choice) (*Encoder, error) {
	if err := r.usable(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	subject, message := choice.Subject, choice.Message
	s, err := r.choose(ctx, choice)
	if err != nil {
		return nil, shorten(err)
	}
	// The cache is not used: it is keyed by id, and the same id names a different schema in each context of the registry.
	c, _, err := r.compile(ctx, subject, s.Schema)
	if err != nil {
		return nil, shorten(fmt.Errorf("schema %d cannot be used: %w", s.ID, err))
	}
	if message != "" && c.format() != Protobuf {
		return nil, fmt.Errorf("subject %q has no messages to choose from: its format is %s", subject, c.format())
	}
	return &Encoder{s.ID, s.Version, c.format(), c.codec, message}, nil
}

// Encode encodes a JSON text as a key or value in Confluent's wire format: a zero byte, the schema id and the payload.
func (e *Encoder) Encode(text []byte) ([]byte, error) {
	if !utf8.Valid(text) { // the JSON parsers would silently replace the invalid bytes
		return nil, errors.New("it is not UTF-8: convert it, for example with iconv")
	}
	prefix := binary.BigEndian.AppendUint32(make([]byte, 1, idPrefixBytes+len(text)), uint32(e.ID))
	out, err := e.codec.encode(prefix, text, e.message)
	if err != nil {
		const listMax = 2000 // the message may list missing fields
		return nil, shortenTo(listMax, fmt.Errorf("it does not fit schema %d: %w", e.ID, err))
	}
	return out, nil
}
