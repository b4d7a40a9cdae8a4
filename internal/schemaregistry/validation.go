package schemaregistry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/security/acl"
)

// ValidationPatience is how long a produce request waits for the registry.
const ValidationPatience = 2 * time.Second

// idBytes is the length of a zero byte and a schema id.
const idBytes = 5

// An UnavailableError says that the registry cannot tell whether a schema id is registered.
type UnavailableError struct{ cause error }

func (e *UnavailableError) Error() string {
	return fmt.Sprintf("The schema ids cannot be validated now, because the topic %s is not available: %v", Topic, e.cause)
}

// A Validation checks the schema ids of one batch. It is a record.SchemaCheck. keeps I10
//
// It begins with the node's copy of the topic, so a registered id costs no request. While NeedsLookup is true after a check, the caller
// calls Learn and checks the batch again.
type Validation struct {
	registry   *Registry
	topic      string
	key, value validatedField
	state      *state
	unparsed   []*version        // those whose record names Check has missed
	tried      map[*version]bool // those that were ever in unparsed

	refusal     string // the first reason of the last check
	needsLookup bool   // a newer copy of the topic may admit a record that was refused
	caughtUp    bool
	err         error // why the refusal is not final
}

type validatedField struct {
	name     string // "key" or "value"
	strategy string // "" if the field is not validated
	passed   []byte // the last reference that has passed. Most batches have only one
}

// Validation returns the check for a batch of a topic. A strategy is a short name, or "" if that field is not validated.
func (r *Registry) Validation(topic, keyStrategy, valueStrategy string) *Validation {
	s := r.copy.current.Load()
	if s != nil && r.options.Image.Load().TopicByID(s.position().Topic) == nil {
		s = nil // the topic was deleted, and its ids may name other schemas now
	}
	return &Validation{
		registry: r, topic: topic, state: s,
		key: validatedField{name: "key", strategy: keyStrategy}, value: validatedField{name: "value", strategy: valueStrategy},
	}
}

// NeedsLookup reports whether a record was refused that a newer copy of the topic may admit.
func (v *Validation) NeedsLookup() bool { return v.needsLookup }

// Learn takes the cheapest step that can end the doubt: it parses the schemas whose record names are needed, or else reads the topic to
// its end, or else makes sure of the topic's leader. It reports whether the batch must be checked again. keeps I3
func (v *Validation) Learn(ctx context.Context) (again bool) {
	v.needsLookup = false
	switch {
	case len(v.unparsed) > 0:
		v.err = v.parse(ctx)
	case !v.caughtUp:
		v.registry.startRefreshing()
		v.state, v.err = v.registry.catchUp(ctx)
		v.caughtUp = true
	default:
		v.err = v.registry.confirmLeader(ctx, v.state.position())
		return false
	}
	v.refusal = ""
	return v.err == nil
}

// Finish counts the outcome. It returns an *UnavailableError if a refusal is not final.
func (v *Validation) Finish(producer acl.Session) error {
	switch {
	case v.err != nil:
		v.registry.counts.deferredBatches.Add(1)
		return &UnavailableError{v.err}
	case v.refusal != "":
		producer.ClientID = strings.Clone(producer.ClientID) // it points into the request
		v.registry.counts.lastRefusal.Store(&Refusal{Topic: v.topic, Reason: v.refusal, Producer: producer, At: time.Now()})
		v.registry.counts.refusedBatches.Add(1)
	}
	return nil
}

// Check implements record.SchemaCheck.
func (v *Validation) Check(key, value []byte) (problem string) {
	if !v.key.passesAgain(key) {
		problem = v.check(&v.key, key)
	}
	if problem == "" && !v.value.passesAgain(value) {
		problem = v.check(&v.value, value)
	}
	if problem != "" && v.refusal == "" {
		v.refusal = problem
	}
	return problem
}

func (f *validatedField) passesAgain(data []byte) bool {
	return f.strategy == "" || data == nil || (f.passed != nil && bytes.HasPrefix(data, f.passed))
}

func (v *Validation) check(f *validatedField, data []byte) (problem string) {
	switch {
	case len(data) >= idBytes && data[0] == 0:
		data = data[:idBytes]
	case len(data) >= record.SchemaIDBytesMax && data[0] == 1:
		data = data[:record.SchemaIDBytesMax]
	default:
		return fmt.Sprintf("The %s has no schema id, and topic %s has confluent.%[1]s.schema.validation=true. "+
			"Write it with a serializer that uses the schema registry.", f.name, v.topic)
	}
	if v.state != nil && v.admits(f, data) {
		f.passed = append(f.passed[:0], data...)
		return ""
	}
	v.needsLookup = true
	name := fmt.Sprint("id ", int32(binary.BigEndian.Uint32(data[1:])))
	if len(data) > idBytes {
		name = guid(data[1:]).String()
	}
	return fmt.Sprintf("The %s names the schema %s, which is not registered under the subject %s, or was deleted there. "+
		"Check the serializer's schema.registry.url, and that it uses %s.", f.name, name, v.subject(f, "<its record name>"), f.strategy)
}

func (v *Validation) subject(f *validatedField, recordName string) string {
	switch f.strategy {
	case config.RecordNameStrategy:
		return recordName
	case config.TopicRecordNameStrategy:
		return v.topic + "-" + recordName
	}
	return v.topic + "-" + f.name
}

// admits reports whether a reference in the wire format names a version of the field's subject.
func (v *Validation) admits(f *validatedField, reference []byte) bool {
	subject := v.state.resolveAlias(v.subject(f, ""))
	versions := v.state.withID(contextOf(subject), int32(binary.BigEndian.Uint32(reference[1:])))
	if len(reference) > idBytes {
		versions = v.state.withGUID(guid(reference[1:]))
	}
	return slices.ContainsFunc(versions, func(found *version) bool {
		if f.strategy == config.TopicNameStrategy {
			return !found.deleted && found.subject == subject
		}
		recordName, hasPrefix := strings.CutPrefix(found.subject, subject)
		return !found.deleted && hasPrefix && slices.Contains(v.recordNames(found), recordName)
	})
}

// recordNames returns nil for a version that is not parsed yet, since Check must not wait for memory.
func (v *Validation) recordNames(of *version) []string {
	if sums := of.texts.Load(); sums != nil {
		return sums.recordNames
	}
	if !v.tried[of] {
		if v.tried == nil {
			v.tried = map[*version]bool{}
		}
		v.tried[of], v.unparsed = true, append(v.unparsed, of)
	}
	return nil
}

func (v *Validation) parse(ctx context.Context) error {
	for _, of := range v.unparsed {
		c := &call{space: workspace{ctx: ctx, claim: v.registry.options.Memory.Schemas.Claim()}}
		c.begin(v.state, stepsMax)
		_, err := c.textsOf(of)
		c.space.claim.Release()
		guard.NoteMemoryRefusal(ctx, v.registry.options.Log, c.space.err)
		if err := cmp.Or(c.space.err, err); err != nil {
			return err
		}
	}
	v.unparsed = nil
	return nil
}
