package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
)

// A fork is a partition of the source whose copy was opened.
type fork struct {
	original, copied span            // copied is zero if there is no such partition
	at               int64           // the copy has had the source's records below it
	expires          bool            // the copy deletes records sooner than the source; only a reversal sets it
	erased           *erasedkeys.Set // what an export leaves out
}

// keptFrom returns the offset from which a new copy in the other direction would surely get the common records again.
func (f *fork) keptFrom() int64 {
	if f.expires {
		return f.at
	}
	return min(f.copied.start, f.at)
}

// diverged reports whether the source has offsets of its own.
func (f *fork) diverged() bool { return f.original.end > f.at }

// spansOf returns the spans of all partitions of some topics.
func (s *site) spansOf(ctx context.Context, v *client.View, topics []string) (map[client.TopicPartition]span, error) {
	logs, err := logsOf(v, topics...)
	starts, startsErr := s.quick.ListOffsets(ctx, logs, client.LogStart)
	ends, endsErr := s.quick.ListOffsets(ctx, logs, client.HighWatermark)
	spans := map[client.TopicPartition]span{}
	for _, log := range logs {
		spans[log.TopicPartition] = span{log, starts[log.TopicPartition], ends[log.TopicPartition]}
	}
	return spans, s.blame(cmp.Or(err, startsErr, endsErr))
}

// findForks returns the partitions of some topics, in order. A nil ending stands for a topic without a copy. The logs part where the copy
// was opened, unless the source had replaced records. If the last common batch cannot tell, only thorough compares all records.
func (l *link) findForks(ctx context.Context, source, target survey, endings map[string]ending, thorough bool) (all []*fork, _ error) {
	names := slices.Collect(maps.Keys(endings))
	originals, sourceErr := l.source.spansOf(ctx, source.View, names)
	copied := slices.DeleteFunc(names, func(name string) bool { return endings[name] == nil })
	copies, targetErr := l.target.spansOf(ctx, target.View, copied)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		return nil, err
	}
	var overlapping []*fork
	for _, p := range client.SortedPartitions(originals) {
		f := &fork{original: originals[p], copied: copies[p]}
		f.at = min(endings[p.Topic].of(p.Partition), f.original.end, f.copied.end)
		if all = append(all, f); f.at > max(f.original.start, f.copied.start) {
			overlapping = append(overlapping, f)
		}
	}
	for forks := range slices.Chunk(overlapping, digestsAtOnce) {
		var ofSource, ofTarget []*probe
		for _, f := range forks {
			ofSource = append(ofSource, &probe{log: f.original.log, offset: f.at - 1})
			ofTarget = append(ofTarget, &probe{log: f.copied.log, offset: f.at - 1})
		}
		l.probe(ctx, l.source, ofSource)
		l.probe(ctx, l.target, ofTarget)
		for i, f := range forks {
			v, err := judge(ofSource[i].digest, ofTarget[i].digest), cmp.Or(ofSource[i].err, ofTarget[i].err)
			hasLost := target.described[f.copied.log.Topic].Losses[f.copied.log.Partition] != ""
			if err == nil && (v == otherLog || (thorough && (v == noEvidence || hasLost))) {
				f.at, err = l.firstDifference(ctx, f, hasLost)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// firstDifference returns the offset after the last common record, or f.at if there is no difference below it. A record that the copy
// lacks was compacted or erased there, unless the copy has lost some.
func (l *link) firstDifference(ctx context.Context, f *fork, hasLost bool) (common int64, _ error) {
	common = max(f.original.start, f.copied.start)
	a, b := newCursor(l.source, f.original.log, common, f.at, nil), newCursor(l.target, f.copied.log, common, f.at, nil)
	err := cmp.Or(a.advance(ctx), b.advance(ctx))
	for err == nil && a.offset() < f.at {
		switch {
		case b.offset() < a.offset():
			err = b.advance(ctx)
		case b.offset() > a.offset() && !hasLost:
			err = a.advance(ctx)
		case b.offset() == a.offset() && a.equals(b):
			common = a.offset() + 1
			err = a.advance(ctx)
		default:
			return common, nil
		}
	}
	return f.at, err
}
