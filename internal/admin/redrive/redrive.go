package redrive

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/share/deadletter"
)

const (
	// seenMax bounds the dead letters that a run remembers, to pass over those that a failover has written twice.
	seenMax = 100_000
	// namedMax bounds the originals that a Report names.
	namedMax = 10
)

// A Redrive sends the dead letters of a group back.
type Redrive struct {
	// Admin needs only the methods of a client.CoordinatorAdmin, and must route a client.BrokerRequest.
	Admin *client.Admin
	Group string
	Topic string // the dead-letter topic
	// Copies sends the copy in a dead letter whose original is gone.
	Copies bool
	// Until, unless it is zero, is when no further dead letters are read.
	Until time.Time
}

// A Report counts the dead letters of a plan or a run.
type Report struct {
	// Records counts by topic those whose original is there.
	Records map[string]int64 `json:"records"`
	// Gone counts the others. Copies counts by topic those of them whose copy can be sent.
	Gone      int64            `json:"gone"`
	Copies    map[string]int64 `json:"copies"`
	FirstGone []string         `json:"firstGone"` // such as "jobs-0 at offset 7"
	// Sent counts the records that a run has written, also if it has failed.
	Sent int64 `json:"sent"`
	// Ends says for each partition of the dead-letter topic how far it was read. Unfinished means that Until was the reason.
	Ends       map[int32]int64 `json:"ends"`
	Unfinished bool            `json:"unfinished,omitempty"`
}

// Topics lists the topics that get records, if copies are sent too.
func (r Report) Topics() []string {
	topics := slices.AppendSeq(slices.Collect(maps.Keys(r.Records)), maps.Keys(r.Copies))
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Plan reads the dead letters that have not been sent back, and their originals. It changes nothing.
func (r Redrive) Plan(ctx context.Context) (Report, error) {
	w := r.newWalk(false)
	t, err := w.logs.topic(ctx, r.Topic)
	if err != nil {
		return w.report, err
	}
	ends := map[int32]int64{}
	for _, p := range t.Partitions {
		if ends[p.Partition], err = w.logs.bound(ctx, w.partition(p.Partition), client.HighWatermark); err != nil {
			return w.report, fmt.Errorf("finding the end of %s: %w", w.partition(p.Partition), err)
		}
	}
	err = w.run(ctx, ends)
	return w.report, err
}

// Send sends the dead letters back that lie between the present progress and the Ends of a plan. keeps I2
func (r Redrive) Send(ctx context.Context, ends map[int32]int64) (Report, error) {
	w := r.newWalk(true)
	err := w.run(ctx, ends)
	w.report.Sent = w.outbox.written
	return w.report, err
}

// A walk is one pass over the dead letters.
type walk struct {
	Redrive
	sends  bool
	logs   *logs
	outbox outbox
	seen   map[deadletter.Origin]bool
	report Report
}

func (r Redrive) newWalk(sends bool) *walk {
	return &walk{
		Redrive: r, sends: sends, seen: map[deadletter.Origin]bool{},
		logs:   &logs{admin: r.Admin, topics: map[string]*kmsg.MetadataResponseTopic{}},
		report: Report{Records: map[string]int64{}, Copies: map[string]int64{}, FirstGone: []string{}, Ends: map[int32]int64{}},
	}
}

func (w *walk) partition(n int32) client.TopicPartition {
	return client.TopicPartition{Topic: w.Topic, Partition: n}
}

func (w *walk) run(ctx context.Context, ends map[int32]int64) error {
	commits, err := w.Admin.CommittedOffsets(ctx, deadletter.ProgressGroup(w.Group))
	if err != nil {
		return client.Needs(err, "Read on group "+deadletter.ProgressGroup(w.Group))
	}
	progress := manage.OffsetsByPartition(commits)
	for _, n := range slices.Sorted(maps.Keys(ends)) {
		p := w.partition(n)
		if err := w.runPartition(ctx, p, progress[p], ends[n]); err != nil || w.report.Unfinished {
			return err
		}
	}
	return nil
}

func (w *walk) runPartition(ctx context.Context, p client.TopicPartition, from, end int64) error {
	if from >= end {
		return nil
	}
	start, err := w.logs.bound(ctx, p, client.LogStart)
	if err != nil {
		return fmt.Errorf("finding the start of %s: %w", p, err)
	}
	from = max(from, start)
	if err := w.commit(ctx, p, from); err != nil { // so that a run that cannot keep its progress sends nothing
		return err
	}
	for from < end {
		hasProgressed := len(w.report.Ends) > 0
		if w.report.Unfinished = hasProgressed && !w.Until.IsZero() && time.Now().After(w.Until); w.report.Unfinished {
			return nil
		}
		if from, err = w.step(ctx, p, from, end); err != nil {
			return err
		}
		w.report.Ends[p.Partition] = from
	}
	return nil
}

// step handles the dead letters of one fetch, and returns the offset after them. keeps I1
func (w *walk) step(ctx context.Context, p client.TopicPartition, from, end int64) (int64, error) {
	var letters []letter
	next, err := w.logs.read(ctx, p, from, end, func(r *record.Record, _ record.Codec) error {
		if origin, ok := deadletter.OriginOf(r); ok && origin.Group == w.Group && !w.repeats(origin) {
			letters = append(letters, letter{origin, deadletter.CopyIn(r), r.Timestamp})
		}
		return nil
	})
	if err != nil {
		return from, err
	}
	if next == from {
		return from, fmt.Errorf("%s ends at offset %d, and no longer at %d; try again", p, from, end)
	}
	if err := w.logs.findOriginals(ctx, letters, func(m match) error { return w.take(ctx, m) }); err != nil {
		return from, err
	}
	if err := w.outbox.flush(ctx, w.logs); err != nil {
		return from, err
	}
	return next, w.commit(ctx, p, next)
}

func (w *walk) repeats(o deadletter.Origin) bool {
	if w.seen[o] {
		return true
	}
	if len(w.seen) == seenMax {
		clear(w.seen)
	}
	w.seen[o] = true
	return false
}

// take counts a dead letter, and in a run sends its record. keeps I5
func (w *walk) take(ctx context.Context, m match) error {
	r := m.original
	if r != nil {
		w.report.Records[m.Topic]++
	} else if w.report.Gone++; w.report.Gone <= namedMax {
		w.report.FirstGone = append(w.report.FirstGone, fmt.Sprintf("%s at offset %d", m.source(), m.Offset))
	}
	if r == nil && m.hasCopy() && !m.withheld {
		w.report.Copies[m.Topic]++
		if w.Copies {
			r = &m.copied
		}
	}
	if r == nil || !w.sends {
		return nil
	}
	return w.outbox.add(ctx, w.logs, m, r)
}

func (w *walk) commit(ctx context.Context, p client.TopicPartition, offset int64) error {
	if !w.sends {
		return nil
	}
	group := deadletter.ProgressGroup(w.Group)
	err := client.Retry{}.Do(ctx, func() error {
		err := w.Admin.CommitGroupOffsets(ctx, group, []client.PartitionOffset{{TopicPartition: p, Offset: offset}})
		if client.Is(err, kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress) {
			return client.Transient(err)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("keeping the progress in group %s: %w", group, client.Needs(err, "Read on that group and on topic "+p.Topic))
	}
	return nil
}
