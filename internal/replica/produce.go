package replica

import (
	"context"
	"errors"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// A Write is a producer's batch for one partition.
type Write struct {
	Request Request
	Batch   record.Batch
	Acks    int16
	Schemas SchemaValidator // is used only if the topic demands schemas

	// Verification permits the batch to open a transaction, but only in the log VerifiedIn. Both are nil if no permission is needed.
	Verification          *storage.Verification
	VerifiedIn            *storage.Log
	VerifyUnknownProducer bool // see storage.AppendOptions
	// Overtakes means that an earlier batch of the producer was refused, and is still to be retried.
	Overtakes bool
}

// A SchemaValidator checks one batch at a time against the schema registry.
type SchemaValidator interface {
	// Begin returns the check for a batch. Release follows it.
	Begin(topic string, subjects storage.SubjectStrategies) record.SchemaCheck
	// LookUp waits for what the last check lacked, if anything, and reports whether the batch must be checked again.
	LookUp(ctx context.Context) (again bool)
	// Finish returns an error if a refusal is not final.
	Finish(appended bool) error
	Release()
}

// Produced is the result of a write that the log has taken.
type Produced struct {
	storage.AppendInfo
	// Ack is what the producer's acknowledgement waits for.
	Ack Ack
	// RetentionMs is the age at which retention deletes the batch, if that goes by the producer's timestamps. Otherwise it is negative.
	RetentionMs int64
}

var (
	// ErrInterrupted refuses a write because the log was closed or reopened, or a handover did not end in time. The producer retries.
	ErrInterrupted = errors.New("the partition is changing its log or its leader")
	// ErrOvertakes refuses a write that Overtakes, if the log does not know the producer and so would accept any sequence.
	ErrOvertakes = errors.New("an earlier batch of the producer was refused")
)

// Produce appends a producer's batch. It waits for a handover, the schema registry and a journal that is behind, but neither for
// followers nor for the batch's fsync: see Ack. keeps I27
func (p *Partition) Produce(ctx context.Context, w *Write) (Produced, error) {
	log, err := p.admitWrite(ctx, w)
	if err != nil {
		return Produced{}, err
	}
	_, epoch := p.Leader()
	cfg := log.Config()
	a, err := p.appendValidated(ctx, w, cfg.Subjects)
	if err != nil {
		return Produced{}, err
	}
	result := Produced{AppendInfo: a, RetentionMs: -1}
	if cfg.Delete && !cfg.LogAppendTime {
		result.RetentionMs = cfg.RetentionMs
	}
	end := a.LastOffset + 1
	if mustWait := p.finishProduce(w.Acks, end); mustWait {
		result.Ack = Ack{partition: p, epoch: epoch, end: end, leaderOnly: w.Acks == 1}
	}
	return result, nil
}

// admitWrite makes the checks that need no lock, and returns the log.
func (p *Partition) admitWrite(ctx context.Context, w *Write) (*storage.Log, error) {
	if w.VerifiedIn != nil && w.VerifiedIn != p.Log() {
		return nil, ErrInterrupted
	}
	if w.Acks == 1 && p.awaitHandover(ctx, w.Request) != nil {
		return nil, ErrInterrupted
	}
	if err := p.CheckLeader(-1); err != nil {
		return nil, err
	}
	log := p.Log()
	if log == nil { // closed since the check
		return nil, ErrInterrupted
	}
	if w.Overtakes {
		if _, known := log.Producers().Get(w.Batch.ProducerID()); !known {
			return nil, ErrOvertakes
		}
	}
	return log, nil
}

// appendValidated appends a batch, and checks it against its schemas if its topic demands that.
func (p *Partition) appendValidated(ctx context.Context, w *Write, subjects storage.SubjectStrategies) (storage.AppendInfo, error) {
	o := storage.AppendOptions{Origin: storage.FromClient, Verification: w.Verification, VerifyUnknownProducer: w.VerifyUnknownProducer}
	if subjects == (storage.SubjectStrategies{}) {
		o.NeedsNoSchemas = true
		return p.Append(w.Batch, w.Acks, o)
	}
	o.Schemas = w.Schemas.Begin(p.tp.Topic, subjects)
	defer w.Schemas.Release()
	a, err := p.Append(w.Batch, w.Acks, o)
	for w.Schemas.LookUp(ctx) {
		a, err = p.Append(w.Batch, w.Acks, o)
	}
	if unavailable := w.Schemas.Finish(err == nil); unavailable != nil && err != nil {
		return a, unavailable
	}
	return a, err
}

// finishProduce follows the append of a batch below end, and slows down a producer that is faster than the journal.
// It reports whether the acknowledgement must wait, for an fsync or for followers.
func (p *Partition) finishProduce(acks int16, end Offset) (mustWait bool) {
	log := p.Log()
	durable := log != nil && log.Durable()
	mustWait = acks == -1 || durable || (acks == 1 && !p.acknowledgesAlone(p.state.Load(), end))
	if durable {
		log.AwaitJournal()
	}
	return mustWait
}
