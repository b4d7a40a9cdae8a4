package comparing

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/mirror"
)

// A Fork is a partition of the source whose copy was opened.
type Fork struct {
	Original, Copied Span            // copied is zero if there is no such partition
	At               int64           // the copy has had the source's records below it
	Expires          bool            // the copy deletes records sooner than the source; only a reversal sets it
	Erased           *erasedkeys.Set // what an export leaves out
}

// KeptFrom returns the offset from which a new copy in the other direction would surely get the common records again.
func (f *Fork) KeptFrom() int64 {
	if f.Expires {
		return f.At
	}
	return min(f.Copied.Start, f.At)
}

// Diverged reports whether the source has offsets of its own.
func (f *Fork) Diverged() bool { return f.Original.End > f.At }

// spansOf returns the spans of all partitions of some topics.
func spansOf(ctx context.Context, s *mirror.Site, v *client.View, topics []string) (map[client.TopicPartition]Span, error) {
	logs, err := mirror.LogsOf(v, topics...)
	starts, startsErr := s.Quick.ListOffsets(ctx, logs, client.LogStart)
	ends, endsErr := s.Quick.ListOffsets(ctx, logs, client.HighWatermark)
	spans := map[client.TopicPartition]Span{}
	for _, log := range logs {
		spans[log.TopicPartition] = Span{log, starts[log.TopicPartition], ends[log.TopicPartition]}
	}
	return spans, s.Blame(cmp.Or(err, startsErr, endsErr))
}

// FindForks returns the partitions of some topics, in order. A nil ending stands for a topic without a copy. The logs part where the copy
// was opened, unless the source had replaced records. If the last common batch cannot tell, only thorough compares all records.
func FindForks(
	ctx context.Context, l *mirror.Link, source, target mirror.Survey, endings map[string]mirror.Ending, thorough bool,
) (all []*Fork, _ error) {
	names := slices.Collect(maps.Keys(endings))
	originals, sourceErr := spansOf(ctx, l.Source, source.View, names)
	copied := slices.DeleteFunc(names, func(name string) bool { return endings[name] == nil })
	copies, targetErr := spansOf(ctx, l.Target, target.View, copied)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		return nil, err
	}
	var overlapping []*Fork
	for _, p := range client.SortedPartitions(originals) {
		f := &Fork{Original: originals[p], Copied: copies[p]}
		f.At = min(endings[p.Topic].Of(p.Partition), f.Original.End, f.Copied.End)
		if all = append(all, f); f.At > max(f.Original.Start, f.Copied.Start) {
			overlapping = append(overlapping, f)
		}
	}
	for forks := range slices.Chunk(overlapping, DigestsAtOnce) {
		var ofSource, ofTarget []*Probe
		for _, f := range forks {
			ofSource = append(ofSource, &Probe{Log: f.Original.Log, Offset: f.At - 1})
			ofTarget = append(ofTarget, &Probe{Log: f.Copied.Log, Offset: f.At - 1})
		}
		RunProbes(ctx, l, l.Source, ofSource)
		RunProbes(ctx, l, l.Target, ofTarget)
		for i, f := range forks {
			v, err := Judge(ofSource[i].Digest, ofTarget[i].Digest), cmp.Or(ofSource[i].Err, ofTarget[i].Err)
			hasLost := target.Described[f.Copied.Log.Topic].Losses[f.Copied.Log.Partition] != ""
			if err == nil && (v == OtherLog || (thorough && (v == NoEvidence || hasLost))) {
				f.At, err = firstDifference(ctx, l, f, hasLost)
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
func firstDifference(ctx context.Context, l *mirror.Link, f *Fork, hasLost bool) (common int64, _ error) {
	common = max(f.Original.Start, f.Copied.Start)
	a, b := NewCursor(l.Source, f.Original.Log, common, f.At, nil), NewCursor(l.Target, f.Copied.Log, common, f.At, nil)
	err := cmp.Or(a.Advance(ctx), b.Advance(ctx))
	for err == nil && a.Offset() < f.At {
		switch {
		case b.Offset() < a.Offset():
			err = b.Advance(ctx)
		case b.Offset() > a.Offset() && !hasLost:
			err = a.Advance(ctx)
		case b.Offset() == a.Offset() && a.equals(b):
			common = a.Offset() + 1
			err = a.Advance(ctx)
		default:
			return common, nil
		}
	}
	return f.At, err
}
