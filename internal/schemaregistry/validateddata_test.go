package schemaregistry

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/serde/jsonschema"
	"github.com/quire-log/quire/internal/testing/must"
)

var (
	anyJSON   = &version{content: content{language: jsonSchema, text: "{}"}}
	jsonValue = &record.SchemaField{Data: []byte("\x00\x00\x00\x00\x01{}"), ID: []byte("\x00\x00\x00\x00\x01{}")}
)

// checkJSON checks a valid record as the handler of a produce request does, and releases nothing.
func checkJSON(t *testing.T, topic *checkedTopic, rule record.DataRule) (*Validation, error) {
	return checkAndLogJSON(t, topic, rule, io.Discard)
}

func checkAndLogJSON(t *testing.T, topic *checkedTopic, rule record.DataRule, log io.Writer) (*Validation, error) {
	v := &Validation{
		registry: &Registry{options: Options{Log: slog.New(slog.NewTextHandler(log, nil))}},
		value: validatedField{
			SchemaRule: record.SchemaRule{Strategy: "any", Data: rule}, passed: jsonValue.ID[:idBytes], version: anyJSON,
		},
		data: &dataCheck{topic: topic, validators: map[*version]*validator{}, claim: memory.NewBudget(1 << 30).Schemas.Claim()},
	}
	ctx, cancel := context.WithTimeout(t.Context(), ValidationPatience)
	defer cancel()
	problem := v.Check(0, &record.SchemaField{}, jsonValue)
	for v.NeedsLookup() && v.Learn(ctx) {
		problem = v.Check(0, &record.SchemaField{}, jsonValue)
	}
	return v, v.Finish(acl.Session{}, problem == "")
}

// keeps I11, I12
func TestACostlyCheckDelaysOnlyItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newTopic := func() *checkedTopic {
			return &checkedTopic{all: &checkedTopics{}, turn: make(semaphore, 1), validators: map[*version]*validator{}}
		}
		costly, began := newTopic(), time.Now()
		running := must.Get(checkJSON(t, costly, record.RefuseData))
		if must.Get(checkJSON(t, newTopic(), record.RefuseData)); time.Since(began) > 0 {
			t.Error("another topic has waited")
		}
		if _, err := checkJSON(t, costly, record.RefuseData); err == nil {
			t.Error("a topic runs two costly checks")
		}
		if must.Get(checkJSON(t, costly, record.CountData)); costly.count.Unchecked != 1 {
			t.Errorf("the mode count has found %+v", costly.count)
		}
		time.Sleep(batchTimeMax)
		if running.Check(1, &record.SchemaField{}, jsonValue) == "" || running.Finish(acl.Session{}, false) == nil {
			t.Error("a batch that takes too long gets no retriable error")
		}
		running.Release()
		must.Get(checkJSON(t, costly, record.RefuseData))
	})
}

var errSlow = &jsonschema.UncheckedError{Cause: errors.New("too slow")}

// slowValidator never reaches a verdict.
type slowValidator struct{}

func (slowValidator) Validate([]byte) error { return errSlow }

// keeps I11, I12
func TestALargeRecordNeedsTheTurnAndASlowOneIsNotInvalid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &dataCheck{topic: &checkedTopic{turn: make(semaphore, 1)}, began: time.Now()}
		d.topic.turn <- struct{}{}
		f := &validatedField{version: &version{}, validator: &validator{Validator: slowValidator{}}}
		for bytes, want := range map[int]error{fieldBytesFree: errSlow, fieldBytesFree + 1: errUnprepared} {
			d.unprepared = false
			if mismatch, err := d.check(f, &record.SchemaField{Data: make([]byte, bytes)}); mismatch != nil || !errors.Is(err, want) {
				t.Errorf("%d bytes: the mismatch is %v and the error %v, want only %v", bytes, mismatch, err, want)
			}
		}
	})
}

func TestTheLogSaysOnceWhyBatchesGetNoVerdict(t *testing.T) {
	for _, rule := range []record.DataRule{record.RefuseData, record.CountData} {
		topic := &checkedTopic{validators: map[*version]*validator{anyJSON: {Validator: slowValidator{}}}}
		var log strings.Builder
		for range 3 {
			if _, err := checkAndLogJSON(t, topic, rule, &log); (err == nil) != (rule == record.CountData) {
				t.Errorf("rule %v gives %v", rule, err)
			}
		}
		if strings.Count(log.String(), errSlow.Error()) != 1 {
			t.Errorf("rule %v logs %q", rule, log.String())
		}
	}
}

func TestTheTopicsWithTheMostCompiledSchemasMakeRoom(t *testing.T) {
	topics, v := &checkedTopics{byName: map[string]*checkedTopic{}}, &version{}
	for i, bytes := range []int64{1000, validatorBytesMax / 2, validatorBytesMax / 3, validatorBytesMax / 3} {
		topic := &checkedTopic{all: topics, validators: map[*version]*validator{}}
		topics.byName[strconv.Itoa(i)] = topic
		topic.keep(v, &validator{bytes: bytes})
	}
	for name, topic := range topics.byName {
		if kept := topic.cached(v) != nil; kept != (name != "1") {
			t.Errorf("topic %s keeps its validator: %v", name, kept)
		}
	}
}
