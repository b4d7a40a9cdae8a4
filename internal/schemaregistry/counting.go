package schemaregistry

import (
	"cmp"
	"context"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/record"
)

const (
	// Counting takes one part in countingShare of one core's time. What it leaves unused is saved for countingCredit.
	countingShare  = 4
	countingCredit = time.Second
	restMin        = 10 * time.Millisecond
	// No field of a sample begins after sampleTimeMax, so that the other topics get their turns.
	sampleTimeMax = time.Second
)

// A tally is what the mode count has done with the keys and values of a batch.
type tally struct {
	valid, invalid, unchecked, skipped int64
	invalidReason, uncheckedReason     string // of the last such field
}

// CountSamples checks the records of the topics in the mode count, until ctx ends. keeps I12
func (r *Registry) CountSamples(ctx context.Context) { r.countSamples(ctx, r.checkSample) }

func (r *Registry) countSamples(ctx context.Context, check func(context.Context, *sample) tally) {
	defer r.samples.close()
	var paidUntil time.Time
	for s := r.samples.await(ctx); s != nil; s = r.samples.await(ctx) {
		began := time.Now()
		s.topic.add(check(ctx, s), s.producer)
		s.empty()
		if oldest := began.Add(-countingCredit); paidUntil.Before(oldest) {
			paidUntil = oldest
		}
		paidUntil = paidUntil.Add(countingShare * time.Since(began))
		if rest := time.Until(paidUntil); rest >= restMin {
			timing.Sleep(ctx, rest)
		}
	}
}

// checkSample finds what the mode refuse would do with each field.
func (r *Registry) checkSample(ctx context.Context, s *sample) (found tally) {
	key, value := s.key, s.value
	key.Data, value.Data = record.RefuseData, record.RefuseData
	v := r.newValidation(s.topic.name, s.topic, key, value)
	defer v.Release()
	v.data.recordErr = memory.ErrTooLarge // the only reason for a cut field in a sample
	ctx, cancel := context.WithTimeout(ctx, ValidationPatience)
	defer cancel()
	var took time.Duration
	for sampled, field := range s.all {
		if took > sampleTimeMax {
			found.skipped++
			continue
		}
		f := &v.value
		if sampled.isKey {
			f = &v.key
		}
		switch problem, isVerdict := v.checkAlone(ctx, f, field); {
		case !problem.isRaised():
			found.valid++
		case isVerdict:
			found.invalid, found.invalidReason = found.invalid+1, problem.toOperator
		default:
			found.unchecked, found.uncheckedReason = found.unchecked+1, cmp.Or(v.unchecked, found.uncheckedReason)
		}
		took += time.Since(v.data.began)
	}
	if v.err != nil {
		s.topic.warnings.Do(func() {
			r.options.Log.Warn("cannot check the records of a topic now", "topic", s.topic.name, "error", v.err)
		})
	}
	return found
}
