package redrive

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/writer"
)

// futureMs is how far Kafka lets a record's timestamp be ahead by default.
const futureMs = 3600 * 1000

// A target is a topic that dead letters go back to.
type target struct {
	*writer.Writer
	futureMs     int64
	policyUnseen bool
	counted      int64 // of the records that it has written, in the report
}

func (t *target) has(partition int32) bool { return int(partition) < t.Partitions() }

// target returns nil for a topic that does not exist.
func (w *walk) target(ctx context.Context, topic string) (*target, error) {
	if t := w.targets[topic]; t != nil {
		return t, nil
	}
	reject := func(r *writer.Refusal) error {
		w.letters[r.Position].leaveOut(Refused)
		w.letters[r.Position].refusal = r.Cause
		return nil
	}
	o := writer.Options{KeepPartitions: true, Timestamps: writer.NewTimestamps, Reject: reject, DryRun: !w.sends} // keeps I3
	opened, err := writer.Open(ctx, w.Admin, topic, o)
	if client.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	allowed := opened.Number("message.timestamp.after.max.ms", futureMs)
	w.targets[topic] = &target{Writer: opened, futureMs: max(allowed, futureMs), policyUnseen: !opened.SeesConfigs()}
	return w.targets[topic], nil
}

// A delivery decides on the letters of one step, and sends their records.
type delivery struct {
	*walk
	attempt attempt
	resumes bool
	begin   func(producer int64) error // sets attempt, before the first record of a new step is written
}

func (d *delivery) deliver(ctx context.Context) error {
	letters := slices.DeleteFunc(slices.Clone(d.letters), func(l *letter) bool { return l.repeats })
	slices.SortFunc(letters, compareLetters)
	for ofTopic := range runsOf(letters, func(l *letter) string { return l.Topic }) {
		t, err := d.target(ctx, ofTopic[0].Topic)
		if err != nil {
			return err
		}
		searchKeys := sync.OnceValue(func() error { return findLater(ctx, d.logs, t, ofTopic) })
		for ofPartition := range runsOf(ofTopic, (*letter).source) {
			p := &parcel{delivery: d, target: t, partition: ofPartition[0].source(), searchKeys: searchKeys}
			if err := p.send(ctx, ofPartition); err != nil {
				return err
			}
		}
	}
	return nil
}

// A parcel is the part of a delivery that goes to one partition.
type parcel struct {
	*delivery
	target     *target
	partition  client.TopicPartition
	sent       sentRecords  // by an interrupted attempt
	searchKeys func() error // runs findLater once for the topic's letters
	started    bool
}

func (p *parcel) send(ctx context.Context, letters []*letter) (err error) {
	t := p.target
	if t == nil || !t.has(p.partition.Partition) {
		for _, l := range letters {
			l.gone, l.held = true, true
		}
		return nil
	}
	if p.resumes {
		if p.sent, err = findSent(ctx, p.logs, p.partition, p.attempt); err != nil {
			return err
		}
	}
	s := search{logs: p.logs, letters: letters}
	s.visit = func(l *letter, r logs.Record, why absence) error { return p.take(ctx, l, r, why) }
	err = s.run(ctx)
	if err == nil {
		err = t.Flush(ctx)
	}
	if written := t.Result().Written; p.sends {
		p.report.Sent, t.counted = p.report.Sent+written-t.counted, written
	}
	return err
}

// take decides on a letter. keeps I6 and I7
func (p *parcel) take(ctx context.Context, l *letter, r logs.Record, why absence) error {
	t := p.target
	if why != present || !l.standsFor(r.Record, t.futureMs) {
		return p.takeCopy(ctx, l, why)
	}
	if r.Key != nil && (t.Compacted() || t.policyUnseen) {
		if err := p.searchKeys(); err != nil {
			return err
		}
	}
	switch {
	case r.Outcome == logs.Aborted:
		l.leaveOut(Aborted)
	case r.Outcome == logs.Undecided:
		l.leaveOut(Undecided)
	case p.sent.take(r.Record):
		l.leaveOut(SentBefore)
	case l.later != "" && t.policyUnseen:
		l.leaveOut(PolicyUnseen)
	case l.later != "":
		l.leaveOut(l.later)
	default:
		return p.write(ctx, l, r.Record, r.Codec)
	}
	return nil
}

// takeCopy decides on a letter whose original is gone. keeps I5
func (p *parcel) takeCopy(ctx context.Context, l *letter, why absence) error {
	l.gone, l.canSendCopy = true, l.hasCopy() && why != removed && why != noPartition && !p.target.Compacted()
	switch {
	case l.canSendCopy && p.sent.take(&l.copied):
		l.leaveOut(SentBefore)
	case !l.canSendCopy || !p.Copies:
		l.held = why != removed
	case p.target.policyUnseen && l.copied.Key != nil:
		l.leaveOut(PolicyUnseen)
	default:
		return p.write(ctx, l, &l.copied, record.None)
	}
	return nil
}

// write keeps the codec of the original, which may not fit its topic without it.
func (p *parcel) write(ctx context.Context, l *letter, r *record.Record, codec record.Codec) error {
	if !p.started && p.sends {
		if p.attempt == (attempt{}) {
			producer, err := p.target.NewProducerID(ctx)
			if err == nil {
				err = p.begin(producer)
			}
			if err != nil {
				return err
			}
		}
		p.target.WriteAs(p.attempt.producer, p.partition.Partition, p.sent.nextSequence)
	}
	p.started, p.target.Codec = true, codec
	again := writer.FromStored(r)
	again.Partition = p.partition.Partition
	return p.target.Write(ctx, again, int64(l.index))
}
