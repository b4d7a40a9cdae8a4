package mirror

import (
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/record"
)

// An Exporter durably stores the records that only the former source of a topic has, and says where. It returns "" if there were none.
// A record is valid until the next. After an error it can be called again for the same topic.
type Exporter func(topic string, records iter.Seq2[*kgo.Record, error]) (where string, _ error)

// ownRecords yields the records that the source has committed after its forks. That includes those of a transaction which the failover
// has aborted in the copy. keeps I12
func (l *link) ownRecords(ctx context.Context, forks []*fork, count *int64) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		*count = 0
		for _, f := range forks {
			from, commits, err := l.findCommits(ctx, f)
			c := newCursor(l.source, f.original.log, from, f.original.end, nil)
			for err = cmp.Or(err, c.advance(ctx)); err == nil && c.record != nil; err = c.advance(ctx) {
				pending := commits[c.Producer]
				switch inCommit := len(pending) > 0 && c.offset() >= pending[0]; {
				case c.Control && inCommit:
					commits[c.Producer] = pending[1:]
				case f.erased.Erases(c.log.Partition, erasedkeys.Position{Offset: c.record.Offset}, c.record.Key):
				case inCommit || (c.Producer < 0 && c.offset() >= f.at):
					*count++
					if !yield(c.consumed(), nil) {
						return
					}
				}
			}
			if err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

// olderRecords yields the committed records of one topic that its copy has got, and has deleted or will delete sooner.
func (l *link) olderRecords(ctx context.Context, forks []*fork) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		for _, f := range forks {
			for r, err := range l.ownRecords(ctx, []*fork{{original: f.original, erased: f.erased}}, new(int64)) {
				if err == nil && r.Offset >= f.keptFrom() {
					break
				}
				if !yield(r, err) {
					return
				}
			}
		}
	}
}

// findCommits returns, by producer, the first offsets of the transactions that were committed after a fork.
// No record below from counts.
func (l *link) findCommits(ctx context.Context, f *fork) (from int64, commits map[int64][]int64, _ error) {
	from = max(f.at, f.original.start)
	commits, err := l.scanCommits(ctx, f, from)
	if err == nil && len(commits) > 0 && from > f.original.start { // they may have begun at any time
		commits, err = l.scanCommits(ctx, f, f.original.start)
	}
	for _, own := range commits {
		from = min(from, own[0])
	}
	return from, commits, err
}

func (l *link) scanCommits(ctx context.Context, f *fork, from int64) (commits map[int64][]int64, err error) {
	commits, open := map[int64][]int64{}, map[int64]int64{}
	c := newCursor(l.source, f.original.log, from, f.original.end, nil)
	for err = c.advance(ctx); c.record != nil; err = c.advance(ctx) {
		if _, known := open[c.Producer]; !known {
			open[c.Producer] = c.offset()
		}
		if !c.Control {
			continue
		}
		if kind, err := record.ParseControlKey(c.record.Key); err == nil && kind == record.ControlCommit && c.offset() >= f.at {
			commits[c.Producer] = append(commits[c.Producer], open[c.Producer])
		}
		delete(open, c.Producer)
	}
	return commits, err
}

// consumed returns the cursor's record as a consumer would get it.
func (c *cursor) consumed() *kgo.Record {
	r := &kgo.Record{
		Topic: c.log.Topic, Partition: c.log.Partition, Offset: c.offset(),
		Timestamp: time.UnixMilli(c.record.Timestamp), Key: c.record.Key, Value: c.record.Value,
	}
	for _, h := range c.record.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return r
}
