package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/testing/must"
)

var (
	anyJSON   = &version{content: content{language: jsonSchema, text: "{}"}}
	jsonValue = &record.SchemaField{Data: []byte("\x00\x00\x00\x00\x01{}"), ID: []byte("\x00\x00\x00\x00\x01{}")}
)

// A checkRig has a registry without a topic, and so every schema id must have passed before.
type checkRig struct {
	*Registry
	log strings.Builder
}

func newCheckRig() *checkRig {
	r := &checkRig{}
	r.Registry = New(Options{
		Image: watch.New(&metadata.Image{}), Memory: memory.NewBudget(1 << 30), Log: slog.New(slog.NewTextHandler(&r.log, nil)),
	})
	return r
}

func newCheckedTopic(v serde.Validator) *checkedTopic {
	topic := &checkedTopic{
		name: "t", all: &checkedTopics{}, turn: make(semaphore, 2), compiling: make(semaphore, 1), validators: map[*version]*validator{},
	}
	if topic.warnings.First = 1; v != nil {
		topic.validators[anyJSON] = &validator{Validator: v, isJSON: true}
	}
	return topic
}

// produce checks a batch as the handler of a produce request does, and releases nothing.
func (r *checkRig) produce(t *testing.T, topic *checkedTopic, rule record.DataRule, values ...*record.SchemaField) (*Validation, error) {
	v := r.newValidation("t", topic, record.SchemaRule{}, record.SchemaRule{Strategy: "any", Data: rule})
	v.value.passed, v.value.version = jsonValue.ID[:idBytes], anyJSON
	ctx, cancel := context.WithTimeout(t.Context(), ValidationPatience)
	defer cancel()
	for again := true; again; again = v.NeedsLookup() && v.Learn(ctx) {
		for i, value := range values {
			v.Check(int32(i), &record.SchemaField{}, value)
		}
	}
	if err := v.Finish(acl.Session{}, !v.refusal.isRaised()); err != nil || !v.refusal.isRaised() {
		return v, err
	}
	return v, errors.New(v.refusal.toProducer)
}

type validatorFunc func([]byte) error

func (f validatorFunc) Validate(payload []byte) error { return f(payload) }

func taking(d time.Duration) validatorFunc {
	return func([]byte) error {
		time.Sleep(d)
		return nil
	}
}

// keeps I11, I13
func TestCostlyChecksRunSideBySideAndDelayOnlyTheirTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, costly, began := newCheckRig(), newCheckedTopic(nil), time.Now()
		running := must.Get(r.produce(t, costly, record.RefuseData, jsonValue))
		must.Get(r.produce(t, costly, record.RefuseData, jsonValue))
		must.Get(r.produce(t, costly, record.CountData, jsonValue))
		if must.Get(r.produce(t, newCheckedTopic(nil), record.RefuseData, jsonValue)); time.Since(began) > 0 {
			t.Error("a batch has waited")
		}
		for range 3 {
			_, err := r.produce(t, costly, record.RefuseData, jsonValue)
			if unavailable, ok := errors.AsType[*UnavailableError](err); !ok || !unavailable.IsBusy {
				t.Errorf("a batch without a turn gets %v", err)
			}
		}
		if strings.Count(r.log.String(), "other batches") != 1 || costly.count.LastUnchecked == nil {
			t.Errorf("the log has %q, and the status %+v", r.log.String(), costly.count)
		}
		running.Release()
		must.Get(r.produce(t, costly, record.RefuseData, jsonValue))
	})
}

// keeps I11
func TestALargeRecordNeedsATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &dataCheck{topic: &checkedTopic{turn: make(semaphore)}, began: time.Now()}
		f := &validatedField{version: &version{}, validator: &validator{Validator: taking(0)}}
		for bytes, want := range map[int]outcome{fieldBytesFree: fits, fieldBytesFree + 1: postponed} {
			d.unprepared = false
			if got, err := d.check(f, &record.SchemaField{Data: make([]byte, bytes)}); got != want {
				t.Errorf("%d bytes give the outcome %v (%v), want %v", bytes, got, err, want)
			}
		}
	})
}

// keeps I13
func TestASlowBatchCanBeRetriedAndAStalledOnePasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, slow := newCheckRig(), newCheckedTopic(taking(time.Second))
		_, err := r.produce(t, slow, record.RefuseData, slices.Repeat([]*record.SchemaField{jsonValue}, 100)...)
		unavailable, isRetriable := errors.AsType[*UnavailableError](err)
		if !isRetriable || !unavailable.IsBusy || !strings.Contains(fmt.Sprint(err), "smaller batches") || slow.count.LastUnchecked == nil {
			t.Errorf("got %v, and the status %+v", err, slow.count)
		}
		must.Get(r.produce(t, newCheckedTopic(taking(time.Minute)), record.RefuseData, jsonValue, jsonValue))
	})
}

// keeps I12
func TestCountingSkipsWhatItHasNoTimeFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const batches, records, checkTime = 1000, 1000, time.Millisecond
		r := newCheckRig()
		var checked atomic.Int64
		busy, quiet := newCheckedTopic(nil), newCheckedTopic(nil)
		ctx, cancel := context.WithCancel(t.Context())
		var counting sync.WaitGroup
		counting.Go(func() {
			r.countSamples(ctx, func(_ context.Context, s *sample) tally {
				time.Sleep(time.Duration(len(s.fields)) * checkTime)
				checked.Add(int64(len(s.fields)))
				return tally{valid: int64(len(s.fields))}
			})
		})
		began := time.Now()
		for i := range batches {
			v, err := r.produce(t, busy, record.CountData, slices.Repeat([]*record.SchemaField{jsonValue}, records)...)
			must.Succeed(t, err)
			if v.Release(); i == batches/2 {
				must.Get(r.produce(t, quiet, record.CountData, jsonValue)).Release()
			}
		}
		if time.Since(began) > 0 {
			t.Error("a producer has waited")
		}
		time.Sleep(20 * time.Second)
		spent := time.Duration(checked.Load()) * checkTime
		if spent > 20*time.Second/countingShare+time.Second || quiet.counted().Valid != 1 {
			t.Errorf("counting has taken %v, and found %+v in the quiet topic", spent, quiet.counted())
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if count := busy.counted(); count.Skipped == 0 || count.Valid+count.Skipped != batches*records || r.samples.bytes != 0 {
			t.Errorf("the count is %+v, and the queue holds %d bytes", count, r.samples.bytes)
		}
		cancel()
		counting.Wait()
	})
}

func TestAPanicInTheCheckOfASampleGivesNoVerdict(t *testing.T) {
	rule := record.SchemaRule{Data: record.RefuseData}
	v := newCheckRig().newValidation("t", newCheckedTopic(validatorFunc(func([]byte) error { panic("a bug") })), rule, rule)
	defer v.Release()
	v.value.passed, v.value.version = jsonValue.ID[:idBytes], anyJSON
	found, isVerdict := v.checkAlone(t.Context(), &v.value, jsonValue)
	if isVerdict || !strings.Contains(found.toProducer, "a bug") || v.unchecked != "Reading the value caused a panic with a string." {
		t.Errorf("got %q, %v, and %q for the operator", found, isVerdict, v.unchecked)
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
