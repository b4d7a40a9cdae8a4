package switching

import (
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/record"
)

// An Exporter durably stores the records that only the former source of a topic has, and says where. It returns "" if there were none.
// A record is valid until the next. After an error it can be called again for the same topic.
type Exporter func(topic string, records iter.Seq2[*kgo.Record, error]) (where string, _ error)

// ownRecords yields the records that the source has committed after its forks. That includes those of a transaction which the failover
// has aborted in the copy. keeps I12
func ownRecords(ctx context.Context, l *mirror.Link, forks []*comparing.Fork, count *int64) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		*count = 0
		for _, f := range forks {
			from, commits, err := findCommits(ctx, l, f)
			c := comparing.NewCursor(l.Source, f.Original.Log, from, f.Original.End, nil)
			for err = cmp.Or(err, c.Advance(ctx)); err == nil && c.Record != nil; err = c.Advance(ctx) {
				pending := commits[c.Producer]
				switch inCommit := len(pending) > 0 && c.Offset() >= pending[0]; {
				case c.Control && inCommit:
					commits[c.Producer] = pending[1:]
				case f.Erased.Erases(c.Log.Partition, erasedkeys.Position{Offset: c.Record.Offset}, c.Record.Key):
				case inCommit || (c.Producer < 0 && c.Offset() >= f.At):
					*count++
					if !yield(consumed(c), nil) {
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
func olderRecords(ctx context.Context, l *mirror.Link, forks []*comparing.Fork) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		for _, f := range forks {
			for r, err := range ownRecords(ctx, l, []*comparing.Fork{{Original: f.Original, Erased: f.Erased}}, new(int64)) {
				if err == nil && r.Offset >= f.KeptFrom() {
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
func findCommits(ctx context.Context, l *mirror.Link, f *comparing.Fork) (from int64, commits map[int64][]int64, _ error) {
	from = max(f.At, f.Original.Start)
	commits, err := scanCommits(ctx, l, f, from)
	if err == nil && len(commits) > 0 && from > f.Original.Start { // they may have begun at any time
		commits, err = scanCommits(ctx, l, f, f.Original.Start)
	}
	for _, own := range commits {
		from = min(from, own[0])
	}
	return from, commits, err
}

func scanCommits(ctx context.Context, l *mirror.Link, f *comparing.Fork, from int64) (commits map[int64][]int64, err error) {
	commits, open := map[int64][]int64{}, map[int64]int64{}
	c := comparing.NewCursor(l.Source, f.Original.Log, from, f.Original.End, nil)
	for err = c.Advance(ctx); c.Record != nil; err = c.Advance(ctx) {
		if _, known := open[c.Producer]; !known {
			open[c.Producer] = c.Offset()
		}
		if !c.Control {
			continue
		}
		if kind, err := record.ParseControlKey(c.Record.Key); err == nil && kind == record.ControlCommit && c.Offset() >= f.At {
			commits[c.Producer] = append(commits[c.Producer], open[c.Producer])
		}
		delete(open, c.Producer)
	}
	return commits, err
}

// consumed returns the cursor's record as a consumer would get it.
func consumed(c *comparing.Cursor) *kgo.Record {
	r := &kgo.Record{
		Topic: c.Log.Topic, Partition: c.Log.Partition, Offset: c.Offset(),
		Timestamp: time.UnixMilli(c.Record.Timestamp), Key: c.Record.Key, Value: c.Record.Value,
	}
	for _, h := range c.Record.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return r
}
