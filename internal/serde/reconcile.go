package serde

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/units"
)

// versionsTried is how many of a subject's latest versions may stand for the schema of a record from another registry.
const versionsTried = 20

var (
	// ErrDiffers means that the bytes and the decoded form of a field disagree, and either may have been edited.
	ErrDiffers = errors.New("its bytes and its decoded form differ")
	// ErrForeignID means that the id in a field's bytes cannot be trusted in this registry, which has no other schema for it either.
	ErrForeignID = errors.New("its schema id may be that of another cluster")
	// ErrUnverifiable means that there is no registry to tell whether the decoded form of a field was edited.
	ErrUnverifiable = errors.New("without a schema registry, its decoded form cannot be compared with its bytes")
)

// A Reconciler makes the keys or the values of a topic from exported ones, which have bytes, a decoded form, or both. An export may
// come from another registry, and may have been edited. What is written then decodes to what the export shows.
// A Reconciler is not safe for concurrent use.
type Reconciler struct {
	// Registry returns the target's, or nil if it has none. It is called only if a field needs it.
	Registry func(context.Context) (*Registry, error)
	Topic    string
	// Subject, unless it is "", is the subject that each field must have. Message chooses among the messages of Protobuf.
	Subject, Message string

	subjectsByID map[schemaRef][]string
	versions     map[string][]version // by subject, the latest first
}

// A version is a schema of the target's registry.
type version struct {
	id int
	codec
}

// FromDecoded encodes a field that has only its decoded form. Its subject is that of the target, or else that of f.Topic.
// If there is neither, the JSON itself is the field.
func (x *Reconciler) FromDecoded(ctx context.Context, f Field, decoded []byte) (Field, error) {
	r, err := x.Registry(ctx)
	if err != nil {
		return f, err
	}
	versions, err := x.versionsOf(ctx, r, x.subject(f))
	if err == nil && len(versions) == 0 && f.Topic != "" {
		versions, err = x.versionsOf(ctx, r, f.Subject(f.Topic))
	}
	switch {
	case err != nil:
		return f, err
	case len(versions) > 0:
		return versions[0].encodeAs(f, decoded, x.Message)
	case f.Header != nil:
		return f, fmt.Errorf("%w, and the registry has no subject %s", ErrForeignID, x.subject(f))
	}
	f.Data = decoded
	return f, nil
}

// FromBytes checks a field that has only its bytes. With a Subject, it encodes those that name no schema as JSON.
func (x *Reconciler) FromBytes(ctx context.Context, f Field) (Field, error) {
	if !f.NeedsRegistry(Auto) {
		if x.Subject != "" && f.Data != nil {
			return x.FromDecoded(ctx, f, f.Data)
		}
		return f, nil
	}
	ref, _, err := schemaRefOf(x.inTarget(f))
	if err != nil || ref.guid != "" || f.mayBeNumber() { // a GUID means the same everywhere
		return f, err
	}
	r, err := x.Registry(ctx)
	if err != nil || r == nil {
		return f, err
	}
	subjects, err := x.subjectsOf(ctx, r, ref)
	if err != nil || x.isRelated(f, subjects) {
		return f, err
	}
	own := r.Decode(ctx, x.inTarget(f), Schema)
	switch {
	case own.Unavailable():
		return f, own.Err
	case own.JSON == nil: // no reader takes it for other data
		return f, nil
	}
	return f, x.foreign(f, ref, subjects)
}

// FromBoth returns the bytes if they decode to the decoded form. Otherwise it gives them the id that makes them do so, or encodes
// the decoded form.
func (x *Reconciler) FromBoth(ctx context.Context, f Field, decoded []byte) (Field, error) {
	if !f.NeedsRegistry(Auto) {
		if !showsWithoutSchema(f, decoded) {
			return f, ErrDiffers
		}
		return x.FromBytes(ctx, f)
	}
	ref, payload, err := schemaRefOf(x.inTarget(f))
	if err != nil || showsWithoutSchema(f, decoded) { // the bytes only look as if they named a schema
		return f, err
	}
	r, err := x.Registry(ctx)
	if err != nil {
		return f, err
	}
	own := r.Decode(ctx, x.inTarget(f), Schema)
	unchanged := own.JSON != nil && compareJSON(own.JSON, decoded).same()
	isText := own.Format == JSON || own.Format == JSONSchema
	switch {
	case own.Unavailable():
		return f, own.Err
	case isText && own.JSON != nil && !unchanged:
		return f, ErrDiffers
	case r == nil && unchanged:
		return f, nil
	case r == nil:
		return f, ErrUnverifiable
	}
	subjects, err := x.subjectsOf(ctx, r, ref)
	if err != nil {
		return f, err
	}
	exists := own.Format != Schema && own.Format != JSON
	related := exists && x.isRelated(f, subjects)
	if related && unchanged {
		return f, nil
	}
	versions, err := x.versionsOf(ctx, r, x.subject(f))
	if err != nil {
		return f, err
	}
	for _, v := range versions {
		if v.reads(payload, decoded) {
			return f.withID(v.id), nil
		}
	}
	if unchanged && !isText && len(versions) == 0 { // any JSON Schema reads any JSON, but these formats need the same fields
		return f, nil
	}
	if related && (len(versions) == 0 || slices.Contains(subjects, x.subject(f))) {
		s, err := r.schema(ctx, ref)
		if err != nil {
			return f, err
		}
		return version{ref.id, s.codec}.replace(f, payload, decoded, x.Message)
	}
	if len(versions) > 0 {
		return versions[0].replace(f, payload, decoded, x.Message)
	}
	return f, x.foreign(f, ref, subjects)
}

func (x *Reconciler) subject(f Field) string { return cmp.Or(x.Subject, f.Subject(x.Topic)) }

func (x *Reconciler) inTarget(f Field) Field {
	f.Topic = x.Topic
	return f
}

// isRelated reports whether a schema with these subjects can be that of a field. Some registries list no subjects.
func (x *Reconciler) isRelated(f Field, subjects []string) bool {
	return len(subjects) == 0 || slices.ContainsFunc(subjects, func(subject string) bool {
		if x.Subject != "" {
			return subject == x.Subject
		}
		name := subject[strings.LastIndex(subject, ":")+1:] // without its context
		return name == f.Subject(x.Topic) || name == f.Subject(f.Topic) || !isOfTopic(name)
	})
}

func (x *Reconciler) foreign(f Field, ref schemaRef, subjects []string) error {
	name := cmp.Or(ref.guid, fmt.Sprint(ref.id))
	if len(subjects) == 0 {
		return fmt.Errorf("%w: this registry shows neither schema %s nor subject %s", ErrForeignID, name, x.subject(f))
	}
	return fmt.Errorf("%w: here, schema %s belongs to %s, and not to %s", ErrForeignID, name, units.Some(subjects), x.subject(f))
}

func (x *Reconciler) subjectsOf(ctx context.Context, r *Registry, ref schemaRef) ([]string, error) {
	if subjects, known := x.subjectsByID[ref]; known {
		return subjects, nil
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	subjects, err := r.subjectsOf(ctx, ref)
	if err != nil {
		return nil, err
	}
	if x.subjectsByID == nil || len(x.subjectsByID) == cacheSize {
		x.subjectsByID = map[schemaRef][]string{}
	}
	x.subjectsByID[ref] = subjects
	return subjects, nil
}

// versionsOf returns none for a subject that does not exist.
func (x *Reconciler) versionsOf(ctx context.Context, r *Registry, subject string) ([]version, error) {
	if known, ok := x.versions[subject]; ok || r == nil {
		return known, nil
	}
	versions, err := r.latestVersions(ctx, subject, versionsTried)
	if err != nil {
		return nil, err
	}
	const subjectsKept = 16
	if x.versions == nil || len(x.versions) == subjectsKept {
		x.versions = map[string][]version{}
	}
	x.versions[subject] = versions
	return versions, nil
}

// latestVersions returns the usable ones among the latest versions of a subject, the newest first.
func (r *Registry) latestVersions(ctx context.Context, subject string, most int) (versions []version, _ error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	numbers, err := r.client.SubjectVersions(ctx, subject)
	if err != nil && !isNotFound(err) {
		return nil, registryError(err, "subject "+subject)
	}
	slices.Sort(numbers)
	for _, number := range slices.Backward(numbers[max(len(numbers)-most, 0):]) {
		s, err := r.subjectVersion(ctx, subject, number)
		if err != nil {
			return nil, err
		}
		compiled, _, err := r.compile(ctx, subject, s.Schema)
		if err != nil && (len(versions) == 0 || IsUnavailable(err)) {
			return nil, shorten(fmt.Errorf("schema %d cannot be used: %w", s.ID, err))
		} else if err == nil {
			versions = append(versions, version{s.ID, compiled.codec})
		}
	}
	return versions, nil
}

// reads reports whether a payload is valid by a schema, and then has a decoded form.
func (v version) reads(payload, decoded []byte) bool {
	text, _, err := v.decode(payload)
	if err == nil && v.format() == JSONSchema {
		_, err = v.encode(nil, text, "")
	}
	return err == nil && compareJSON(text, decoded).same()
}

// replace encodes an edited decoded form in the place of a payload.
func (v version) replace(f Field, payload, decoded []byte, message string) (Field, error) {
	if original, itsMessage, err := v.decode(payload); err == nil {
		message = cmp.Or(message, itsMessage)
		if c := compareJSON(original, decoded); c.rounded != "" {
			return f, fmt.Errorf("the number %s was rounded, as jq before 1.7 does; use a tool that keeps all digits", c.rounded)
		}
	}
	if bytes.HasPrefix(payload, []byte("{")) && json.Valid(payload) && !compareJSON(payload, decoded).same() {
		return f, ErrDiffers // the text may be what was edited
	}
	return v.encodeAs(f, decoded, message)
}

// encodeAs names the schema in the same place as f does: in its header, or before the payload. The id 0 keeps f's GUID.
func (v version) encodeAs(f Field, decoded []byte, message string) (Field, error) {
	encoded, err := (&Encoder{ID: v.id, Format: v.format(), codec: v.codec, message: message}).Encode(decoded)
	if err != nil {
		return f, err
	}
	named := binary.BigEndian.AppendUint32([]byte{0}, uint32(v.id))
	ref, _, inHeader := readSchemaRef(f.Header)
	if !inHeader {
		if _, payload, inData := readSchemaRef(f.Data); inData && v.id == 0 { // by its GUID
			named = f.Data[:len(f.Data)-len(payload)]
		}
		f.Data = slices.Concat(named, encoded[idPrefixBytes:])
		return f, nil
	}
	if ref.guid != "" && v.id == 0 {
		named = f.Header[:guidPrefixBytes]
	}
	payload := encoded[idPrefixBytes:]
	data := payload
	if v.format() == Protobuf { // the message's indexes belong to the header
		if _, data, err = readIndexes(payload); err != nil {
			return f, err
		}
	}
	f.Header, f.Data = slices.Concat(named, payload[:len(payload)-len(data)]), data
	return f, nil
}

// showsWithoutSchema reports whether a field has a decoded form in one of the formats that need no registry.
func showsWithoutSchema(f Field, decoded []byte) bool {
	var none *Registry
	return f.Data != nil && slices.ContainsFunc([]Format{JSON, Int, Uint, Float, MsgPack, Protobuf, Internal}, func(format Format) bool {
		if _, internal := internalLog(f.Topic); format == Internal && !internal {
			return false
		}
		text := none.decodeAs(context.Background(), f, format).JSON
		return text != nil && compareJSON(text, decoded).same()
	})
}
