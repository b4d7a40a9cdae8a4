package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// recordOverhead bounds what a record takes in a batch besides its key and value.
const recordOverhead = 36

// write stores a decision, as the leader of the topic. It decides again if the topic has changed since.
func (r *Registry) write(ctx context.Context, c *call, d decision) (Response, error) {
	if err := r.writing.acquire(ctx); err != nil {
		return Response{}, err
	}
	defer r.writing.release()
	if err := r.checkOtherRegistries(ctx); err != nil { // in turn, because the lists of groups can be large
		return Response{}, err
	}
	s, err := r.catchUp(ctx)
	if err != nil {
		return Response{}, err
	}
	if s != d.state || s.position() != d.from {
		if d, err = r.decide(ctx, c, s); err != nil || len(d.changes) == 0 {
			return d.response, err
		}
	}
	written, err := r.append(ctx, d)
	if !written {
		return Response{}, err
	}
	r.options.Audit.SchemaChange(c.session, c.request.Method+" "+c.request.URL, err == nil)
	if err != nil {
		return Response{}, c.outcomeUnknown(err)
	}
	return d.response, nil
}

// outcomeUnknown returns the error of a request that may or may not have been stored. The request runs again, and then finds what it
// has stored. A deletion does not, since it could delete the next "latest" version.
func (c *call) outcomeUnknown(cause error) error {
	c.unknownOutcome = errorf(codeOutcomeUnknown, "The change may or may not have been stored in the topic %s: %v", Topic, cause)
	if c.request.Method == http.MethodDelete {
		return c.unknownOutcome
	}
	return cause
}

// append returns when the changes are committed. written tells whether some may be in the log, also if it fails. keeps I1, I2
func (r *Registry) append(ctx context.Context, d decision) (written bool, _ error) {
	defer panics.EndProcess() // the callers would recover, and leave the log locked
	p, log, err := r.ledPartition(d.from)
	if err != nil {
		return false, err
	}
	if state := p.Mirror(); state.ReadOnly() {
		return false, errorf(codeNotPermitted, "%v", &replica.ReadOnlyError{Topic: Topic, State: state})
	}
	if !r.options.Compacted() {
		return false, errorf(codeStoreFailed, "Retention would delete schemas from the topic %s: "+
			"run quire topic config %[1]s cleanup.policy=compact", Topic)
	}
	if err := checkLosses(r.options.Image.Load(), d.from.Topic); err != nil {
		return false, err
	}
	batches, err := encodeBatches(d, int(log.Config().MaxMessageBytes))
	if err != nil {
		return false, asError(err)
	}
	epoch, next := replica.Epoch(d.from.Epoch), storage.Offset(d.from.Offset)
	if log.EndOffset() != next {
		return false, errors.New("its last records are not committed yet; too few replicas may be in sync")
	}
	for _, batch := range batches {
		a, err := p.AppendInEpoch(epoch, batch, -1, storage.AppendOptions{Origin: storage.FromClient})
		if err != nil {
			return written, err
		}
		written = true
		if a.BaseOffset != next {
			return true, errorf(codeStoreFailed, "Another program wrote to the topic %s at the same time: "+
				"stop it, and check the subject", Topic)
		}
		next = a.LastOffset + 1
	}
	if err := p.AwaitCommit(ctx, epoch, next); err != nil {
		return true, fmt.Errorf("its replicas have not confirmed the change: %w", err)
	}
	return true, nil
}

// encodeBatches returns one batch, unless the changes are too many for one. Each is written under all spellings of its key. keeps I5
func encodeBatches(d decision, batchBytes int) (batches []record.Batch, _ error) {
	now := time.Now().UnixMilli()
	builder := record.NewBuilder()
	finish := func() error {
		batch, err := builder.Batch(nil)
		batches, builder = append(batches, batch), record.NewBuilder()
		return err
	}
	for _, c := range d.changes {
		own, value, err := c.encode()
		if err != nil {
			return nil, err
		}
		others, _ := lookUp(d.state, d.state.spellings, c.key)
		for _, spelling := range append([]string{string(own)}, others...) {
			size := recordOverhead + len(spelling) + len(value)
			if builder.Len() > 0 && builder.Size()+size > batchBytes {
				if err := finish(); err != nil {
					return nil, err
				}
			}
			builder.Add(record.Record{Timestamp: now, Key: []byte(spelling), Value: value})
			if builder.Size() > batchBytes {
				return nil, errorf(codeTooLarge, "The schema is too large: its record has %d bytes, "+
					"and max.message.bytes of the topic %s is %d", size, Topic, batchBytes)
			}
		}
	}
	invariants.Check(builder.Len() > 0, "schemaregistry: a write has no changes")
	err := finish()
	return batches, err
}

func (c change) encode() (key, value []byte, err error) {
	if key, err = marshal(c.key); err == nil && c.value != nil {
		value, err = marshal(c.value)
	}
	return key, value, err
}
