package serde

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/serde/schema"
)

// A source is the text of a schema, and the name by which others refer to it.
type source = schema.Source

// rootSource names the schema itself among its references.
const rootSource = "quire-root-schema"

// inContextOf qualifies the subject of a reference with the registry context of the subject that refers to it, as in ":.staging:address".
func inContextOf(parent, subject string) string {
	name, inContext := strings.CutPrefix(parent, ":.")
	if !inContext || strings.HasPrefix(subject, ":.") {
		return subject
	}
	name, _, _ = strings.Cut(name, ":")
	return ":." + name + ":" + subject
}

// compile fetches the references of the schema root, and compiles them with it. subject is root's subject, or "" if that is unknown.
func (r *Registry) compile(ctx context.Context, subject string, root sr.Schema) (_ loadedSchema, size int, err error) {
	references := referenceFetcher{registry: r, seen: map[string]bool{}}
	if err := references.fetch(ctx, subject, root); err != nil {
		return loadedSchema{}, 0, err
	}
	s := loadedSchema{sources: append(references.sources, source{Name: rootSource, Text: root.Schema})}

	claim := memory.Process().Schemas.Claim()
	defer claim.Release()
	if bytes := schema.ParsedBytes(root.Type.String(), s.sources...); bytes > schema.FreeBytes {
		err = claim.GrowTo(ctx, bytes)
	}
	switch {
	case errors.Is(err, memory.ErrBusy):
		err = fmt.Errorf("%w: %v", errUnavailable, err)
	case err != nil:
	case root.Type == sr.TypeAvro:
		s.codec, err = compileAvro(s.sources)
	case root.Type == sr.TypeProtobuf:
		var compiled *protobufSchema
		if compiled, err = compileProtobuf(ctx, s.sources); err == nil {
			s.codec = compiled
		}
	default:
		s.codec = compileJSONSchema(s.sources)
	}
	return s, references.bytes + len(root.Schema), err
}

// A referenceFetcher collects the texts that a schema needs. Each follows those that it needs itself.
type referenceFetcher struct {
	registry *Registry
	seen     map[string]bool
	sources  []source
	bytes    int
}

func (f *referenceFetcher) fetch(ctx context.Context, subject string, s sr.Schema) error {
	for _, ref := range s.References {
		if f.seen[ref.Name] {
			continue
		}
		f.seen[ref.Name] = true
		referred := inContextOf(subject, ref.Subject)
		found, err := f.registry.subjectVersion(ctx, referred, ref.Version)
		if err != nil {
			return err
		}
		f.bytes += len(found.Schema.Schema)
		if err := schema.CheckReferences(len(f.seen), f.bytes); err != nil {
			return err
		}
		if err := f.fetch(ctx, referred, found.Schema); err != nil {
			return err
		}
		f.sources = append(f.sources, source{Name: ref.Name, Text: found.Schema.Schema})
	}
	return nil
}
