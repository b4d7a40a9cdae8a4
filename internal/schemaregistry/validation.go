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

	"github.com/quire-log/quire/internal/base/memory"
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
type UnavailableError struct {
	message string
	// IsBusy means that the check lacks time or memory. Otherwise the registry's topic is not available.
	IsBusy bool
}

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
	sample     *sample           // nil without the mode count

	refusal     objection // the first of the last check
	unchecked   string    // why the last check has refused a record without a verdict on it
	needsLookup bool      // Learn may admit a record that was refused
	caughtUp    bool
	confirmed   bool              // the copy is known to be that of the topic's leader
	err         *UnavailableError // why the refusal is not final. Nothing more is learned then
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
	var checked *checkedTopic
	if key.Data != record.IgnoreData || value.Data != record.IgnoreData {
		checked = r.checked.get(r.options.Image.Load(), topic)
	}
	return r.newValidation(topic, checked, key, value)
}

// newValidation takes nil for a topic that checks no data.
func (r *Registry) newValidation(topic string, checked *checkedTopic, key, value record.SchemaRule) *Validation {
	s := r.copy.current.Load()
	if s != nil && r.options.Image.Load().TopicByID(s.position().Topic) == nil {
		s = nil // the topic was deleted, and its ids may name other schemas now
	}
	v := &Validation{
		registry: r, topic: topic, state: s,
		key: validatedField{name: "key", SchemaRule: key}, value: validatedField{name: "value", SchemaRule: value},
	}
	if checked != nil {
		v.data = &dataCheck{topic: checked, validators: map[*version]*validator{}, claim: r.options.Memory.Schemas.Claim()}
	}
	if key.Data == record.CountData || value.Data == record.CountData {
		v.sample = &sample{topic: checked, key: key, value: value, queue: r.samples, claim: r.options.Memory.Schemas.Claim()}
	}
	return v
}

// Release frees what the check of data holds.
func (v *Validation) Release() {
	if v.data != nil {
		v.data.release()
	}
	if v.sample != nil {
		v.sample.empty()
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
		if !v.confirmed {
			v.failLookup(v.registry.confirmLeader(ctx, v.state.position()))
			v.confirmed = v.err == nil
		}
		return false
	}
	if v.err == nil {
		v.refusal = objection{}
	}
	return v.err == nil
}

func (v *Validation) failLookup(cause error) {
	if cause != nil {
		const format = "The schema ids cannot be validated now, because the topic %s is not available: %v"
		v.err = &UnavailableError{message: fmt.Sprintf(format, Topic, cause)}
	}
}

func (v *Validation) failData(cause error) {
	if cause != nil && v.err == nil {
		v.err = &UnavailableError{message: "The records' data cannot be validated now: " + cause.Error(), IsBusy: true}
	}
}

// Finish counts the outcome. It returns an *UnavailableError if a refusal is not final.
func (v *Validation) Finish(producer acl.Session, appended bool) error {
	if !v.refusal.isRaised() && v.sample == nil {
		return nil
	}
	producer.ClientID = strings.Clone(producer.ClientID) // it points into the request
	switch {
	case v.refusal.isRaised() && v.err != nil:
		v.registry.counts.deferredBatches.Add(1)
		v.noteDeferral(producer)
		return v.err
	case v.refusal.isRaised():
		v.registry.counts.refusedBatches.Add(1)
		if v.unchecked != "" {
			v.data.topic.noteUnchecked(v.unchecked, producer)
		} else {
			v.registry.counts.lastRefusal.Store(&Refusal{Topic: v.topic, Reason: v.refusal.toOperator, Producer: producer, At: time.Now()})
		}
	case appended:
		v.submitSample(producer)
	}
	return nil
}

// noteDeferral tells the operator, because clients retry without showing the cause.
func (v *Validation) noteDeferral(producer acl.Session) {
	if v.data == nil {
		return
	}
	if v.err.IsBusy {
		v.data.topic.noteUnchecked(v.err.Error()+".", producer)
	}
	v.data.topic.warnings.Do(func() {
		v.registry.options.Log.Warn("cannot check a batch now, so its producer retries",
			"topic", v.topic, "client", producer.ClientID, "error", v.err)
	})
}

func (v *Validation) submitSample(producer acl.Session) {
	s := v.sample
	if s.producer = producer; s.skipped > 0 {
		s.topic.add(tally{skipped: s.skipped}, producer)
		s.topic.skips.Do(func() {
			count := s.topic.counted()
			v.registry.options.Log.Info("the data validation count has no time for all keys and values, and checks a part",
				"topic", v.topic, "taken", count.Taken(), "skipped", count.Skipped)
		})
	}
	if len(s.fields) > 0 && s.queue.push(s) {
		v.sample = nil
	}
}

// Reserve implements record.SchemaCheck.
func (v *Validation) Reserve(bytes int) bool {
	if v.data == nil {
		return false
	}
	refuses := v.key.Data == record.RefuseData || v.value.Data == record.RefuseData
	if !refuses && bytes <= checkedBytesMax && !v.sample.makeRoom(bytes) {
		v.data.recordErr = memory.ErrBusy
		return false
	}
	return v.data.reserveRecord(bytes)
}

// Check implements record.SchemaCheck.
func (v *Validation) Check(index int32, key, value *record.SchemaField) (problem string) {
	if index == 0 {
		v.beginPass()
	}
	var found objection
	if !v.key.passesAgain(key) {
		found = v.check(&v.key, key)
	}
	if !found.isRaised() && !v.value.passesAgain(value) {
		found = v.check(&v.value, value)
	}
	if !v.refusal.isRaised() {
		v.refusal = found
	}
	return found.toProducer
}

func (v *Validation) beginPass() {
	v.refusal, v.unchecked, v.needsLookup = objection{}, "", false
	if v.data != nil {
		v.data.beginPass()
	}
	if v.sample != nil {
		v.sample.rewind()
	}
}

func (f *validatedField) passesAgain(field *record.SchemaField) bool {
	return f.Strategy == "" || field.ID == nil || (f.Data == record.IgnoreData && f.hasPassed(field.ID))
}

func (f *validatedField) hasPassed(id []byte) bool {
	return f.passed != nil && bytes.HasPrefix(id, f.passed)
}

func (v *Validation) check(f *validatedField, field *record.SchemaField) objection {
	if needsID := f.NeedsID || f.Data == record.RefuseData; needsID && !f.hasPassed(field.ID) {
		if found, isUnknown := v.checkID(f, field.ID); found.isRaised() {
			v.needsLookup = v.needsLookup || isUnknown
			return found
		}
	}
	switch f.Data {
	case record.CountData: // keeps I12
		v.sample.add(field, f == &v.key, v.data.isTooLarge(field))
	case record.RefuseData:
		return v.checkData(f, field)
	}
	return objection{}
}

// checkData spends no more time on a batch that is refused because of its cost. keeps I13
func (v *Validation) checkData(f *validatedField, field *record.SchemaField) objection {
	if v.unchecked != "" {
		return objection{}
	}
	switch outcome, cause := v.data.check(f, field); outcome {
	case misfits:
		return misfitObjection(f, cause)
	case uncheckable:
		found := plainObjection("The %s cannot be checked against the schema with id %d: %.500v.", f.name, f.version.id, cause)
		v.unchecked = found.toOperator
		return found
	case postponed:
		if !errors.Is(cause, errUnprepared) {
			v.failData(cause)
		}
		v.needsLookup = true
		return plainObjection("%v", cause)
	}
	return objection{}
}

// checkID reports as unknown an id that a newer copy of the topic may have.
func (v *Validation) checkID(f *validatedField, data []byte) (_ objection, isUnknown bool) {
	switch {
	case len(data) >= idBytes && data[0] == 0:
		data = data[:idBytes]
	case len(data) >= record.SchemaIDBytesMax && data[0] == 1:
		data = data[:record.SchemaIDBytesMax]
	case !f.NeedsID:
		return plainObjection("The %s has no schema id.", f.name), false
	default:
		return plainObjection("The %s has no schema id, and topic %s has confluent.%[1]s.schema.validation=true. "+
			"Write it with a serializer that uses the schema registry.", f.name, v.topic), false
	}
	if found := v.versionOf(f, data); found != nil {
		f.passed, f.version, f.validator = append(f.passed[:0], data...), found, nil
		return objection{}, false
	}
	name := fmt.Sprint("id ", int32(binary.BigEndian.Uint32(data[1:])))
	if len(data) > idBytes {
		name = guid(data[1:]).String()
	}
	rest := fmt.Sprintf("is not registered under the subject %s, or was deleted there. "+
		"Check the serializer's schema.registry.url, and that it uses %s.", v.subject(f, "<its record name>"), f.Strategy)
	return objection{
		toProducer: fmt.Sprintf("The %s names the schema %s, which %s", f.name, name, rest),
		toOperator: fmt.Sprintf("The %s names a schema that %s", f.name, rest), // what looks like an id may be the first bytes of any data
	}, true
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
