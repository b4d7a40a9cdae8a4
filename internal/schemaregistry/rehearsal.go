package schemaregistry

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/base/memory"
)

// A Rehearsal gives the verdict on a schema that no registry can test yet, because its level or the schemas that it refers to are
// only planned. It stores nothing, and one goroutine uses it at a time.
type Rehearsal struct{ state *state }

// NewRehearsal returns one that has no schemas.
func NewRehearsal() *Rehearsal { return &Rehearsal{newState(position{})} }

// Add adds a version without any check. A subject's versions are added in the order of their numbers.
func (r *Rehearsal) Add(s sr.SubjectSchema) {
	request, subject := requestFor(s.Schema), nameIn(defaultContext, s.Subject)
	r.state.subjects[subject] = append(r.state.subjects[subject], &version{
		content: content{language: request.Language, text: request.Schema, references: request.References},
		subject: subject, number: int32(s.Version),
	})
}

// Test returns why a schema cannot follow the versions of a subject at a compatibility level, or nil.
func (r *Rehearsal) Test(ctx context.Context, subject, level string, s sr.Schema) error {
	c := &call{space: workspace{ctx: ctx, claim: memory.Process().Schemas.Claim()}}
	defer c.space.claim.Release()
	c.begin(r.state, stepsMax)
	subject = nameIn(defaultContext, subject)
	if err := checkSubject(subject); err != nil {
		return err
	}
	n, err := c.candidateOf(subject, subjectConfig{Level: level}, requestFor(s))
	if err != nil {
		return err
	}
	if err := c.validate(n); err != nil {
		return err
	}
	problems, err := c.checkCompatibility(n, r.state.versions(subject, false))
	if len(problems) > 0 {
		return errors.New(strings.Join(sentences(problems), " "))
	}
	return err
}

func requestFor(s sr.Schema) schemaRequest {
	request := schemaRequest{Schema: s.Schema, Language: s.Type.String()}
	for _, ref := range s.References {
		request.References = append(request.References, reference{ref.Name, ref.Subject, int32(ref.Version)})
	}
	return request
}
