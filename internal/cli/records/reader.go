package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
)

const (
	// pollMost is how many records are taken from the client at once.
	pollMost = 10000
	// idleAfter is how long a reader waits without a record before it checks whether any are left.
	idleAfter = 300 * time.Millisecond
)

// A receiver gets the records of a reader, those of each partition in their order.
type receiver interface {
	// take gets a selected record. value is its decoded value if a filter has needed that, and otherwise nil.
	take(ctx context.Context, r *kgo.Record, value *serde.Decoded) error
	// flush follows each poll, also one without records. A group commits only the records that were taken before a flush.
	flush(ctx context.Context) error
}

// A reader reads the records of a selection: either those of its extents, or those that a group gives it.
type reader struct {
	*selection
	admin   *client.Admin
	topics  []string
	extents map[string]*extent // by topic; empty in a group. The reader moves their spans forward
	group   string
	follow  bool          // read beyond the ends of the spans
	timeout time.Duration // of the wait for the next record

	read, taken int64 // records
	skips       bool  // it has passed over a record
	consumer    *client.Consumer
	unfinished  int // spans
}

// open starts to fetch. The caller must close the reader if it succeeds.
func (r *reader) open() error {
	props := maps.Clone(r.admin.Properties)
	props["allow.auto.create.topics"], props["enable.auto.commit"] = "false", "true"
	props["auto.offset.reset"], props["isolation.level"] = "earliest", "read_committed"
	if r.uncommitted {
		props["isolation.level"] = "read_uncommitted"
	}
	config, err := props.ConsumerConfig(client.Unobserved, "quire-consume")
	if err != nil {
		return err
	}
	// Transaction markers have offsets too, and a span may end with one.
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.ConsumeResetOffset(config.Reset), kgo.Dialer(r.admin.Dial)}
	if r.group != "" {
		opts = append(opts, kgo.ConsumeTopics(r.topics...), kgo.ConsumeStartOffset(r.from.offset()))
		opts = append(opts, config.GroupOptions(r.group)...)
	} else {
		opts = append(opts, kgo.ConsumePartitions(r.assign()))
	}
	r.consumer, err = config.NewConsumer(opts...)
	return err
}

// assign returns the offsets at which the consumer begins.
func (r *reader) assign() map[string]map[int32]kgo.Offset {
	offsets := map[string]map[int32]kgo.Offset{}
	r.unfinished = 0
	for topic, e := range r.extents {
		for p, s := range e.spans {
			if s.isFinished() && !r.follow {
				continue
			}
			if offsets[topic] == nil {
				offsets[topic] = map[int32]kgo.Offset{}
			}
			offsets[topic][p] = kgo.NewOffset().At(s.next)
			r.unfinished++
		}
	}
	return offsets
}

// close commits the offsets of a group.
func (r *reader) close() error {
	if err := r.consumer.CommitAndClose(client.CloseTimeout); err != nil {
		return fmt.Errorf("the offsets were not committed: %w", client.Needs(err, "Read on group "+r.group))
	}
	return nil
}

// readInto gives records to a receiver until there are enough, none are left, or ctx ends.
func (r *reader) readInto(ctx context.Context, to receiver) error {
	for heard := time.Now(); r.wantsMore() && ctx.Err() == nil; {
		fetches, err := r.poll(ctx)
		if err != nil {
			return err
		}
		handled, failure := r.handle(ctx, fetches, to)
		if err := to.flush(ctx); err != nil {
			return err
		}
		if r.group != "" {
			r.consumer.MarkCommitRecords(handled...)
		}
		switch {
		case failure != nil && ctx.Err() == nil:
			return failure
		case fetches.NumRecords() > 0:
			heard = time.Now()
		default:
			if err := r.idle(ctx, time.Since(heard)); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
	return nil
}

// readAll opens the reader, reads into a receiver, and closes it.
func (r *reader) readAll(ctx context.Context, to receiver) error {
	if err := r.open(); err != nil {
		return err
	}
	err := r.readInto(ctx, to)
	return cmp.Or(err, r.close())
}

// wantsMore reports whether --count and the end of the spans are both still ahead.
func (r *reader) wantsMore() bool { return r.taken != r.most && (r.follow || r.unfinished > 0) }

func (r *reader) poll(ctx context.Context) (kgo.Fetches, error) {
	ctx, cancel := context.WithTimeout(ctx, min(idleAfter, r.timeout))
	defer cancel()
	fetches := r.consumer.PollRecords(ctx, pollMost)
	if err := client.FetchFatal(r.group, fetches); client.Is(err, kerr.GroupAuthorizationFailed) {
		return nil, client.Needs(err, "Read on group "+r.group)
	} else if err != nil {
		return nil, client.Needs(err, "Read on topic "+strings.Join(r.topics, " and "))
	}
	if r.follow {
		return fetches, nil
	}
	for _, f := range fetches {
		for _, t := range f.Topics {
			e := r.extents[t.Topic]
			if e != nil && t.TopicID != [16]byte{} && t.TopicID != e.topic.TopicID {
				return nil, recreated(t.Topic)
			}
		}
	}
	return fetches, nil
}

// handle returns the records that it has given to the receiver or passed over. It moves the spans past exactly those.
func (r *reader) handle(ctx context.Context, fetches kgo.Fetches, to receiver) (handled []*kgo.Record, _ error) {
	for rec := range fetches.RecordsAll() {
		if r.taken == r.most {
			break
		}
		e := r.extents[rec.Topic]
		var s *span
		if !r.follow {
			s = e.spans[rec.Partition]
			if s.isFinished() || rec.Offset < s.next { // the consumer starts over in a log that was truncated
				continue
			}
			if rec.Offset >= s.end {
				r.finish(e, rec.Partition)
				continue
			}
		}
		if err := r.offer(ctx, e, rec, to); err != nil {
			return handled, err
		}
		if r.group != "" {
			handled = append(handled, rec)
		}
		if s != nil {
			if s.next = rec.Offset + 1; s.isFinished() {
				r.finish(e, rec.Partition)
			}
		}
	}
	return handled, nil
}

// offer gives a record to the receiver if it is in the window and passes the filters. e is nil in a group.
func (r *reader) offer(ctx context.Context, e *extent, rec *kgo.Record, to receiver) error {
	if rec.Attrs.IsControl() {
		return nil
	}
	r.read++
	ms := rec.Timestamp.UnixMilli()
	if e != nil && r.mustTake(rec) {
		ms = max(ms, e.window.From) // it follows records of the window, whatever its producer's clock said
	}
	if e != nil && !e.window.Contains(ms) {
		r.skips = true
		return nil
	}
	value, passes, err := r.passes(ctx, rec)
	if err != nil || !passes {
		r.skips = true
		return errors.Join(err, ctx.Err()) // a signal may have interrupted the wait for a schema
	}
	if err := to.take(ctx, rec, value); err != nil {
		return err
	}
	r.taken++
	return nil
}

func (r *reader) finish(e *extent, partition int32) {
	e.spans[partition].exhausted = true
	r.unfinished--
	r.consumer.PauseFetchPartitions(map[string][]int32{*e.topic.Topic: {partition}})
}

// idle follows a poll without records. It finishes the spans that have none left, and fails after the timeout.
func (r *reader) idle(ctx context.Context, waited time.Duration) error {
	switch {
	case r.follow && waited > r.timeout:
		return fmt.Errorf("no record arrived for %s", units.FormatDuration(r.timeout))
	case r.follow:
		r.hint()
		return nil
	}
	for _, topic := range slices.Sorted(maps.Keys(r.extents)) {
		e := r.extents[topic]
		unread := e.unread()
		switch {
		case len(unread) == 0:
		case waited > r.timeout:
			return fmt.Errorf("partitions %s gave no records for %s; see quire topic describe %s",
				command.JoinIDs(unread, ","), units.FormatDuration(r.timeout), topic)
		case waited >= idleAfter:
			exhausted, err := findExhausted(ctx, scanner{r.admin, e.topic, !r.uncommitted}, unread, e.spans)
			if err != nil {
				return err
			}
			for _, p := range exhausted {
				r.finish(e, p)
			}
		}
	}
	return nil
}
