package serde

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
)

// A Description is a schema as the registry has it.
type Description struct {
	ID     int    `json:"schemaId,omitempty"`
	GUID   string `json:"guid,omitempty"`
	Format Format `json:"format"`
	// Subjects are the subjects that have the schema as one of their versions. It is empty if the registry cannot list them.
	Subjects   []string    `json:"subjects"`
	Text       string      `json:"text"`
	References []Reference `json:"references"`
}

// A Reference is a schema that another one uses, directly or not.
type Reference struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Describe returns the schema that a field names.
func (r *Registry) Describe(ctx context.Context, f Field) (*Description, error) {
	ref, _, err := schemaRefOf(f)
	if err != nil {
		return nil, err
	}
	s, err := r.schema(ctx, ref)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	root := len(s.sources) - 1
	d := &Description{
		ID: ref.id, GUID: ref.guid, Format: s.format(), Text: s.sources[root].Text, Subjects: []string{}, References: []Reference{},
	}
	for _, reference := range s.sources[:root] {
		d.References = append(d.References, Reference(reference))
	}
	subjects, err := r.subjectsOf(ctx, ref)
	d.Subjects = append(d.Subjects, subjects...)
	return d, err
}

// subjectsOf returns the subjects that have a schema. Not every registry supports this request,
// so it fails only if the registry is unavailable.
func (r *Registry) subjectsOf(ctx context.Context, ref schemaRef) ([]string, error) {
	if ref.guid != "" {
		return nil, nil
	}
	subjects, err := askByID(ctx, ref, r.client.SubjectsByID)
	if err = registryError(err, "subjects"); errors.Is(err, errUnavailable) {
		return nil, err
	}
	return subjects, nil
}

// Subjects lists the registry's subjects, sorted.
func (r *Registry) Subjects(ctx context.Context) ([]string, error) {
	if err := r.usable(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	subjects, err := r.client.Subjects(ctx)
	slices.Sort(subjects)
	return subjects, registryError(err, "list of subjects")
}

// Template returns JSON with a placeholder value for each field of the schema.
func (e *Encoder) Template() ([]byte, error) { return e.codec.template(e.message) }

// Messages lists the full names of a Protobuf schema's messages.
func (e *Encoder) Messages() []string {
	names := []string{}
	if s, ok := e.codec.(*protobufSchema); ok {
		for _, m := range s.messages() {
			names = append(names, string(m.descriptor.FullName()))
		}
	}
	return names
}

// askByID sends a request about a schema id. Like Confluent's deserializers, it adds the subject of the record's topic: each context of
// a registry has its own ids, and the subject selects the context. Some registries refuse that, so it then asks without the subject.
func askByID[T any](ctx context.Context, ref schemaRef, ask func(context.Context, int) (T, error)) (T, error) {
	if ref.subject != "" {
		answer, err := ask(sr.WithParams(ctx, sr.Subject(ref.subject)), ref.id)
		if refusal, refused := errors.AsType[*sr.ResponseError](err); !refused || refusal.StatusCode/100 != 4 {
			return answer, err
		}
	}
	return ask(ctx, ref.id)
}
