package schemaregistry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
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

// An UnavailableError says that there is no verdict on a batch now, but may be one later.
type UnavailableError struct{ message string }

func (e *UnavailableError) Error() string { return e.message }

// A Validation checks the schema ids of one batch, and its data if the topic demands that. It is a record.SchemaCheck. keeps I10
//
// It begins with the node's copy of the topic, so a registered id costs no request. While NeedsLookup is true after a check, the caller
// calls Release and Learn, and checks the batch again.
type Validation struct {
	registry   *Registry
	topic      string
	key, value validatedField
	state      *state
	unparsed   []*version        // those whose record names Check has missed
	tried      map[*version]bool // those that were ever in unparsed
	data       *dataCheck        // nil if only ids are checked

	refusal     string // the first reason of the last check
	tally       tally  // of the last check
	needsLookup bool   // Learn may admit a record that was refused
	caughtUp    bool
	err         *UnavailableError // why the refusal is not final. Nothing more is learned then
}

// A tally has the keys and values that have passed only because of the mode count.
type tally struct {
	invalid, unchecked int64
	reason             string // of an invalid one
}

type validatedField struct {
	record.SchemaRule
	name      string     // "key" or "value"
	passed    []byte     // the last reference that has passed. Most batches have only one
	version   *version   // that passed names
	validator *validator // of version, once it is known
}

// Validation returns the check for a batch of a topic. The caller must release it.
func (r *Registry) Validation(topic string, key, value record.SchemaRule) *Validation {
	s, img := r.copy.current.Load(), r.options.Image.Load()
	if s != nil && img.TopicByID(s.position().Topic) == nil {
		s = nil // the topic was deleted, and its ids may name other schemas now
	}
	v := &Validation{
		registry: r, topic: topic, state: s,
		key: validatedField{name: "key", SchemaRule: key}, value: validatedField{name: "value", SchemaRule: value},
	}
	if key.Data != record.IgnoreData || value.Data != record.IgnoreData {
		v.data = &dataCheck{
			topic: r.checked.get(img, topic), validators: map[*version]*validator{}, claim: r.options.Memory.Schemas.Claim(),
		}
	}
	return v
}

// Release frees what the check of data holds.
func (v *Validation) Release() {
	if v.data != nil {
		v.data.release()
	}
}

// NeedsLookup reports whether a record was refused that may pass after Learn.
func (v *Validation) NeedsLookup() bool { return v.needsLookup }

// Learn takes the cheapest step that can end the doubt: it parses the schemas whose record names are needed, or else prepares the check of
// data, or else reads the topic to its end, or else makes sure of the topic's leader. It reports whether the batch must be checked again.
// keeps I3
func (v *Validation) Learn(ctx context.Context) (again bool) {
	v.needsLookup = false
	switch {
	case v.err != nil:
	case len(v.unparsed) > 0:
		v.failLookup(v.parse(ctx))
	case v.data != nil && v.data.unprepared:
		v.failData(v.data.prepare(ctx, v.state))
	case !v.caughtUp:
		v.registry.startRefreshing()
		s, err := v.registry.catchUp(ctx)
		v.failLookup(err)
		v.state, v.caughtUp = cmp.Or(s, v.state), true
	default:
		v.failLookup(v.registry.confirmLeader(ctx, v.state.position()))
		return false
	}
	if again = v.err == nil || v.key.Data == record.CountData || v.value.Data == record.CountData; again { // keeps I12
		v.refusal = ""
	}
	return again
}

func (v *Validation) failLookup(cause error) {
	if cause != nil {
		const format = "The schema ids cannot be validated now, because the topic %s is not available: %v"
		v.err = &UnavailableError{fmt.Sprintf(format, Topic, cause)}
	}
}

func (v *Validation) failData(cause error) {
	if cause != nil && v.err == nil {
		v.err = &UnavailableError{"The records' data cannot be validated now: " + cause.Error()}
	}
}

// Finish counts the outcome. It returns an *UnavailableError if a refusal is not final.
func (v *Validation) Finish(producer acl.Session, appended bool) error {
	example := func(reason string) Refusal {
		producer.ClientID = strings.Clone(producer.ClientID) // it points into the request
		return Refusal{Topic: v.topic, Reason: reason, Producer: producer, At: time.Now()}
	}
	if v.data != nil && v.err != nil { // clients retry without showing the cause
		v.data.topic.warnings.Do(func() {
			v.registry.options.Log.Warn("cannot check a batch's data: with refuse its producer retries, and with count it passes unchecked",
				"topic", v.topic, "client", strings.Clone(producer.ClientID), "error", v.err)
		})
	}
	switch {
	case v.refusal != "" && v.err != nil:
		v.registry.counts.deferredBatches.Add(1)
		return v.err
	case v.refusal != "":
		v.registry.counts.lastRefusal.Store(new(example(v.refusal)))
		v.registry.counts.refusedBatches.Add(1)
	case appended && v.tally != tally{}:
		v.data.topic.add(v.tally, example(v.tally.reason))
	}
	return nil
}

// Reserve implements record.SchemaCheck.
func (v *Validation) Reserve(bytes int) bool { return v.data != nil && v.data.reserveRecord(bytes) }

// Check implements record.SchemaCheck.
func (v *Validation) Check(index int32, key, value *record.SchemaField) (problem string) {
	if index == 0 {
		v.beginPass()
	}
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

func (v *Validation) beginPass() {
	v.refusal, v.tally, v.needsLookup = "", tally{}, false
	if v.data != nil {
		v.data.began = time.Now()
	}
}

func (f *validatedField) passesAgain(field *record.SchemaField) bool {
	return f.Strategy == "" || field.ID == nil || (f.Data == record.IgnoreData && f.hasPassed(field.ID))
}

func (f *validatedField) hasPassed(id []byte) bool {
	return f.passed != nil && bytes.HasPrefix(id, f.passed)
}

func (v *Validation) check(f *validatedField, field *record.SchemaField) (problem string) {
	if !f.hasPassed(field.ID) {
		if problem, isUnknown := v.checkID(f, field.ID); problem != "" {
			return v.judgeID(f, problem, isUnknown)
		}
	}
	if f.Data == record.IgnoreData {
		return ""
	}
	refuses := f.Data == record.RefuseData
	switch mismatch, err := v.data.check(f, field); {
	case errors.Is(err, errUnprepared):
		return v.doubt(refuses, err.Error())
	case err != nil:
		v.failData(err)
		return v.doubt(refuses, err.Error())
	case mismatch != nil:
		return v.invalid(refuses, fmt.Sprintf("The %s does not fit the schema with id %d: %.500v.", f.name, f.version.id, mismatch))
	}
	return ""
}

func (v *Validation) judgeID(f *validatedField, problem string, isUnknown bool) string {
	switch {
	case !isUnknown:
	case !f.NeedsID && v.registry.failure.Load() != nil: // a count does not make each batch wait for a registry that is down
		v.tally.unchecked++
		return ""
	case f.NeedsID || !v.caughtUp || len(v.unparsed) > 0 || v.err != nil:
		return v.doubt(f.NeedsID, problem)
	}
	return v.invalid(f.NeedsID, problem)
}

// doubt is the result of Check for a field without a verdict. keeps I12
func (v *Validation) doubt(refuses bool, problem string) string {
	if v.err == nil {
		v.needsLookup = true
	} else if !refuses {
		v.tally.unchecked++
		return ""
	}
	return problem
}

// invalid is the result of Check for a field that is wrong. keeps I12
func (v *Validation) invalid(refuses bool, problem string) string {
	if refuses {
		return problem
	}
	v.tally.invalid++
	v.tally.reason = problem
	return ""
}

// checkID reports as unknown an id that a newer copy of the topic may have.
func (v *Validation) checkID(f *validatedField, data []byte) (problem string, isUnknown bool) {
	switch {
	case len(data) >= idBytes && data[0] == 0:
		data = data[:idBytes]
	case len(data) >= record.SchemaIDBytesMax && data[0] == 1:
		data = data[:record.SchemaIDBytesMax]
	case !f.NeedsID:
		return "The " + f.name + " has no schema id.", false
	default:
		return fmt.Sprintf("The %s has no schema id, and topic %s has confluent.%[1]s.schema.validation=true. "+
			"Write it with a serializer that uses the schema registry.", f.name, v.topic), false
	}
	if found := v.versionOf(f, data); found != nil {
		f.passed, f.version, f.validator = append(f.passed[:0], data...), found, nil
		return "", false
	}
	name := fmt.Sprint("id ", int32(binary.BigEndian.Uint32(data[1:])))
	if len(data) > idBytes {
		name = guid(data[1:]).String()
	}
	return fmt.Sprintf("The %s names the schema %s, which is not registered under the subject %s, or was deleted there. "+
		"Check the serializer's schema.registry.url, and that it uses %s.",
		f.name, name, v.subject(f, "<its record name>"), f.Strategy), true
}

func (v *Validation) subject(f *validatedField, recordName string) string {
	switch f.Strategy {
	case config.RecordNameStrategy:
		return recordName
	case config.TopicRecordNameStrategy:
		return v.topic + "-" + recordName
	}
	return v.topic + "-" + f.name
}

// versionOf returns the version of the field's subject that a reference in the wire format names, or nil.
func (v *Validation) versionOf(f *validatedField, reference []byte) *version {
	if v.state == nil {
		return nil
	}
	subject := v.state.resolveAlias(v.subject(f, ""))
	versions := v.state.withID(contextOf(subject), int32(binary.BigEndian.Uint32(reference[1:])))
	if len(reference) > idBytes {
		versions = v.state.withGUID(guid(reference[1:]))
	}
	i := slices.IndexFunc(versions, func(found *version) bool {
		if f.Strategy == config.TopicNameStrategy {
			return !found.deleted && found.subject == subject
		}
		recordName, hasPrefix := strings.CutPrefix(found.subject, subject)
		return !found.deleted && hasPrefix && slices.Contains(v.recordNames(found), recordName)
	})
	if i < 0 {
		return nil
	}
	return versions[i]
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
