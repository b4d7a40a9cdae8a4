package schemaregistry

import (
	"context"
	"errors"
	"iter"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/record"
)

// A refusedKey is the reason for an INVALID_RECORD.
type refusedKey string

func (e refusedKey) Error() string { return string(e) }

func (refusedKey) Unwrap() error { return kerr.InvalidRecord }

// CheckKeys returns an error if a topic's rule would refuse one of the keys, each of which comes with its KeySchemaHeader or nil.
// The error quotes no key.
func (r *Registry) CheckKeys(ctx context.Context, topic string, rule record.SchemaRule, keys iter.Seq2[[]byte, []byte]) error {
	if !rule.NeedsID {
		return nil
	}
	if rule.Data == record.CountData {
		rule.Data = record.IgnoreData
	}
	v := r.Validation(topic, rule, record.SchemaRule{})
	defer v.Release()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if v.Learn(ctx); v.err != nil { // the node's copy may still have a version that was just deleted
		return v.err
	}
	for key, header := range keys {
		field := &record.SchemaField{Data: key, ID: key}
		if header != nil {
			field.ID, field.InHeader = header, true
		}
		switch found, _ := v.checkAlone(ctx, &v.key, field); {
		case !found.isRaised() && ctx.Err() == nil:
		case v.err != nil:
			return v.err
		case !found.isRaised():
			return ctx.Err()
		case !v.key.hasPassed(field.ID):
			return refusedKey("a key names no schema of the topic's subject, and confluent.key.schema.validation is true")
		default:
			return refusedKey("a key does not fit its schema, and schema.key.data.validation is refuse")
		}
	}
	return nil
}

// checkAlone checks a field as if it were a batch.
func (v *Validation) checkAlone(ctx context.Context, f *validatedField, field *record.SchemaField) (found objection, isVerdict bool) {
	for {
		v.beginPass()
		err := panics.Contain(func() error { // as the log does for a batch
			found = v.check(f, field)
			return nil
		})
		if bug, ok := errors.AsType[*panics.Error](err); ok {
			found = panicObjection(f, bug.Value)
			v.unchecked = found.toOperator
			return found, false
		}
		if !v.NeedsLookup() {
			return found, v.unchecked == ""
		}
		if !v.Learn(ctx) {
			return found, v.err == nil
		}
	}
}
