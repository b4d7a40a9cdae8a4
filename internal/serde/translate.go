package serde

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/serde/schema"
)

// A Translator gives keys and values the ids that their schemas have in another registry. It registers the schemas that are missing
// there, with their references. It serves one Target, and is not safe for concurrent use.
type Translator struct {
	// From and To are nil for a cluster without a registry. They may be the same.
	From, To *Registry

	known map[schemaRef]*translation
}

// A Target is the topic that translated records go to.
type Target struct {
	Topic string
	// NeedsSubject means that the topic may refuse a schema which is not in its subject.
	NeedsSubject bool
	// DryRun registers nothing, and leaves the id of a schema that is missing.
	DryRun bool
}

// A translation is what is known of one id in the source.
type translation struct {
	exists   bool
	schema   sr.Schema
	subjects []string

	placed bool
	id     int // in the target; 0 if the reference stays as it is
	err    error
}

// Translate returns a field of the source as the target needs it. A field that names no schema stays as it is.
func (t *Translator) Translate(ctx context.Context, f Field, target Target) (_ Field, changed bool, _ error) {
	if !f.NeedsRegistry(Auto) {
		return f, false, nil
	}
	ref, _, err := schemaRefOf(f)
	if err != nil {
		return f, false, err
	}
	if ref.subject == "" { // keys and values are kept apart
		ref.subject = f.Subject(f.Topic)
	}
	s, err := t.source(ctx, ref, f)
	switch {
	case err != nil:
		return f, false, err
	case !s.exists:
		return f, false, t.checkUnknown(ctx, f, ref, target)
	case !t.isMeant(ctx, f, s):
		return f, false, nil
	}
	if !s.placed {
		if s.id, s.err = t.place(ctx, f, ref, s, target); IsUnavailable(s.err) {
			return f, false, s.err
		}
		s.placed = true
	}
	if s.err != nil || s.id == 0 || s.id == ref.id {
		return f, false, s.err
	}
	return f.withID(s.id), true, nil
}

// source looks a schema up in the source's registry.
func (t *Translator) source(ctx context.Context, ref schemaRef, f Field) (*translation, error) {
	if s := t.known[ref]; s != nil {
		return s, nil
	}
	s := &translation{}
	// Any bytes may begin as a GUID does. Where the topic has no subject, they are not worth a request each.
	if t.From != nil && (ref.guid == "" || f.Header != nil || t.hasSubject(ctx, ref.subject)) {
		var err error
		if s.schema, s.subjects, s.exists, err = t.From.find(ctx, ref); err != nil {
			return nil, fmt.Errorf("in the source, %w", err)
		}
	}
	if t.known == nil || len(t.known) >= 10*cacheSize {
		t.known = map[schemaRef]*translation{}
	}
	t.known[ref] = s
	return s, nil
}

// hasSubject remembers its answer under a reference without an id.
func (t *Translator) hasSubject(ctx context.Context, subject string) bool {
	s := t.known[schemaRef{subject: subject}]
	if s == nil {
		s = &translation{exists: t.From.HasSubject(ctx, subject)}
		if t.known == nil {
			t.known = map[schemaRef]*translation{}
		}
		t.known[schemaRef{subject: subject}] = s
	}
	return s.exists
}

// find returns a schema as the registry has it, with its subjects.
func (r *Registry) find(ctx context.Context, ref schemaRef) (_ sr.Schema, subjects []string, exists bool, err error) {
	if err := r.usable(); err != nil {
		return sr.Schema{}, nil, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	var s sr.SubjectSchema
	if ref.guid != "" {
		s, err = r.client.SchemaByGUID(ctx, ref.guid)
	} else {
		s.Schema, err = askByID(ctx, ref, r.client.SchemaByID)
	}
	if isNotFound(err) {
		return sr.Schema{}, nil, false, nil
	} else if err != nil {
		return sr.Schema{}, nil, false, registryError(err, "schema "+cmp.Or(ref.guid, fmt.Sprint(ref.id)))
	}
	if s.Subject != "" {
		return s.Schema, []string{s.Subject}, true, nil
	}
	subjects, err = r.subjectsOf(ctx, ref)
	return s.Schema, subjects, true, err
}

// isMeant tells the id of a schema from other bytes that begin like one.
func (t *Translator) isMeant(ctx context.Context, f Field, s *translation) bool {
	if f.Header != nil || slices.Contains(s.subjects, f.Subject(f.Topic)) {
		return true
	}
	ofOtherSide := func(subject string) bool { return isOfTopic(subject) && !strings.HasSuffix(subject, f.Subject("")) }
	if f.mayBeNumber() && len(s.subjects) > 0 && !slices.ContainsFunc(s.subjects, func(s string) bool { return !ofOtherSide(s) }) {
		return false
	}
	d := t.From.Decode(ctx, f, Schema)
	return d.JSON != nil || d.Unavailable() || errors.Is(d.Err, errTooLarge)
}

// isOfTopic reports whether a subject is named after a topic, and not after a type of record.
func isOfTopic(subject string) bool {
	return strings.HasSuffix(subject, "-key") || strings.HasSuffix(subject, "-value")
}

// checkUnknown refuses bytes that name no schema of the source, if the target's readers would decode them by one.
func (t *Translator) checkUnknown(ctx context.Context, f Field, ref schemaRef, target Target) error {
	if t.To == nil || t.To == t.From || ref.guid != "" || f.mayBeNumber() {
		return nil
	}
	f.Topic = target.Topic
	if d := t.To.Decode(ctx, f, Schema); IsUnavailable(d.Err) {
		return d.Err
	} else if d.Format == Schema || d.Format == JSON || d.JSON == nil {
		return nil
	}
	return fmt.Errorf("the source has no schema %d, and the target would read it by its own schema %[1]d; name the source's registry",
		ref.id)
}

// place returns the id of a source's schema in the target.
func (t *Translator) place(ctx context.Context, f Field, ref schemaRef, s *translation, target Target) (id int, _ error) {
	name := cmp.Or(ref.guid, fmt.Sprint(ref.id))
	if t.To == nil {
		return 0, fmt.Errorf("it needs schema %s, and the target has no schema registry", name)
	}
	there := ref
	there.subject = f.Subject(target.Topic)
	same, err := t.meansTheSame(ctx, ref, there)
	if err != nil || (same && !target.NeedsSubject) {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	subject := targetSubject(f, s.subjects, target.Topic)
	move := move{Translator: t, dryRun: target.DryRun, done: map[sr.SchemaReference]int{}}
	found, err := move.schema(ctx, s.schema, cmp.Or(s.subjects...), subject)
	switch {
	case errors.Is(err, errWouldRegister), same && !IsUnavailable(err): // the broker says whether it needs the subject
		return 0, nil
	case err != nil:
		return 0, shortenTo(600, fmt.Errorf("schema %s of the source cannot be registered in the target: %w", name, err))
	}
	return found.ID, nil
}

// meansTheSame reports whether two references name schemas with the same texts.
func (t *Translator) meansTheSame(ctx context.Context, here, there schemaRef) (bool, error) {
	original, err := t.From.schema(ctx, here)
	if err == nil {
		var other loadedSchema
		if other, err = t.To.schema(ctx, there); err == nil {
			return original.format() == other.format() && slices.Equal(original.sources, other.sources), nil
		}
	}
	if IsUnavailable(err) {
		return false, err
	}
	return false, nil
}

// targetSubject follows the strategy by which the source's subject was named.
func targetSubject(f Field, subjects []string, topic string) string {
	if len(subjects) == 0 || slices.ContainsFunc(subjects, isOfTopic) {
		return f.Subject(topic)
	}
	for _, subject := range subjects {
		if recordName, ok := strings.CutPrefix(subject, f.Topic+"-"); ok {
			return topic + "-" + recordName
		}
	}
	return subjects[0]
}

var errWouldRegister = errors.New("the target lacks the schema")

// A move brings one schema and its references into the target.
type move struct {
	*Translator
	dryRun bool
	done   map[sr.SchemaReference]int // the versions in the target; 0 while it is under way
	bytes  int
}

// schema finds or registers a schema of the subject from under the subject to. Its references keep their subjects.
func (m *move) schema(ctx context.Context, s sr.Schema, from, to string) (found sr.SubjectSchema, err error) {
	s.References = slices.Clone(s.References)
	for i, ref := range s.References {
		if s.References[i].Version, err = m.reference(ctx, ref, from); err != nil {
			return found, err
		}
	}
	if err := m.To.usable(); err != nil {
		return found, err
	}
	found, err = m.To.client.LookupSchema(ctx, to, s)
	if isNotFound(err) && m.dryRun {
		return found, errWouldRegister
	} else if isNotFound(err) {
		if _, err = m.To.client.RegisterSchema(ctx, to, s, -1, -1); err == nil {
			found, err = m.To.client.LookupSchema(ctx, to, s)
		}
	}
	if refusal, refused := errors.AsType[*sr.ResponseError](err); refused && refusal.StatusCode/100 == 4 {
		return found, fmt.Errorf("subject %s: %s", to, strings.TrimSuffix(refusal.Message, "."))
	}
	return found, registryError(err, "subject "+to)
}

func (m *move) reference(ctx context.Context, ref sr.SchemaReference, parent string) (version int, _ error) {
	if version, seen := m.done[ref]; seen && version == 0 {
		return 0, fmt.Errorf("subject %s refers to itself", ref.Subject)
	} else if seen {
		return version, nil
	}
	m.done[ref] = 0
	subject := inContextOf(parent, ref.Subject)
	referred, err := m.From.subjectVersion(ctx, subject, ref.Version)
	if err != nil {
		return 0, err
	}
	m.bytes += len(referred.Schema.Schema)
	if err := schema.CheckReferences(len(m.done), m.bytes); err != nil {
		return 0, err
	}
	found, err := m.schema(ctx, referred.Schema, subject, ref.Subject)
	m.done[ref] = found.Version
	return found.Version, err
}
