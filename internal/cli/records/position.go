package records

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
)

// A position is a place in each partition of a topic. The zero position is the start.
type position struct {
	kind int
	n    int64
}

const (
	atOffset = iota
	fromEnd  // n is 0 or negative, and counts records
	atTime   // n is in ms since 1970
)

func parsePosition(text string) (position, error) {
	n, notNumber := strconv.ParseInt(text, 10, 64)
	at, notTime := units.ParseTime(text)
	age, notAge := units.ParseDuration(text)
	switch {
	case text == "start" || text == "earliest":
		return position{}, nil
	case text == "end" || text == "latest":
		return position{kind: fromEnd}, nil
	case notNumber == nil && n < 0:
		return position{fromEnd, n}, nil
	case notNumber == nil:
		return position{atOffset, n}, nil
	case notAge == nil:
		at = time.Now().Add(-age)
	case notTime != nil:
		return position{}, fmt.Errorf("%q is not a position: write start, end, 42, -10, 1h or 2026-01-31T12:00:00Z", text)
	}
	return position{atTime, max(at.UnixMilli(), 0)}, nil
}

// timestampHint returns a remark in parentheses if an offset looks like a time since 1970, or "".
// The range leaves out what scripts give for "no limit", such as 1000000000 and 2147483647.
func timestampHint(offset int64) string {
	const earliest, latest = 1_100_000_000, 2_100_000_000 // 2004 to 2036, in seconds
	for _, unit := range []time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond} {
		if seconds := offset / int64(time.Second/unit); seconds >= earliest && seconds < latest {
			return " (for a time, write " + time.Unix(0, offset*int64(unit)).UTC().Format(time.RFC3339Nano) + ")"
		}
	}
	return ""
}

// looksLikeTime reports whether an offset is in the range of timestamps, and is too far beyond the ends to be meant as an offset.
func (p position) looksLikeTime(spans map[int32]*span) bool {
	for _, s := range spans {
		if p.n/2 <= s.logEnd {
			return false
		}
	}
	return p.kind == atOffset && timestampHint(p.n) != ""
}

// resolveTimestamp turns an offset that looks like a time in milliseconds, which is Kafka's unit, into that time.
func (p position) resolveTimestamp(spans map[int32]*span) position {
	if inMilliseconds := p.n >= 1e12 && p.n < 1e13; inMilliseconds && p.looksLikeTime(spans) {
		p.kind = atTime
	}
	return p
}

func isNegative(partition int32) bool { return partition < 0 }

// offset returns where a group without a committed offset begins: at the start, at the end or at a time.
func (p position) offset() kgo.Offset {
	switch p.kind {
	case atTime:
		return kgo.NewOffset().AfterMilli(p.n)
	case fromEnd:
		return kgo.NewOffset().AtEnd()
	}
	return kgo.NewOffset().AtStart()
}

// A span is the offsets of a partition from next up to end, which is excluded.
type span struct {
	next, end        int64
	logStart, logEnd int64 // of the partition
	exhausted        bool  // a consumer gets no more records before end
}

func (s *span) isFinished() bool { return s.exhausted || s.next >= s.end }

// spansOf finds two positions in some partitions of a topic, or in all. A position outside a log moves to its nearest end.
// If committed is set, a position does not count the records of open and aborted transactions.
func spansOf(
	ctx context.Context, a *client.Admin, t *kmsg.MetadataResponseTopic, only []int32, from, until position, committed bool,
) (map[int32]*span, error) {
	for _, p := range only {
		if err := checkPartition(t, p); err != nil {
			return nil, err
		}
	}
	chosen := *t
	chosen.Partitions = nil
	for _, p := range t.Partitions {
		if only != nil && !slices.Contains(only, p.Partition) {
			continue
		}
		if p.Leader < 0 {
			return nil, fmt.Errorf("partition %d of %s has no leader; --partition selects the others", p.Partition, *t.Topic)
		}
		chosen.Partitions = append(chosen.Partitions, p)
	}
	var starts, ends map[client.TopicPartition]int64
	err := client.Retry{}.Do(ctx, func() (err error) {
		if starts, ends, err = a.Offsets(ctx, &chosen); errors.Is(err, kerr.LeaderNotAvailable) { // it had one just now, and may return
			return client.Transient(err)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	var found [2]map[client.TopicPartition]int64
	for i, at := range []position{from, until} {
		found[i] = map[client.TopicPartition]int64{}
		switch at.kind {
		case atTime:
			found[i], err = a.ListOffsets(ctx, client.SortedPartitions(ends), at.n)
		case fromEnd:
			found[i], err = scanner{a, t, committed}.countBackAll(ctx, starts, ends, -max(at.n, -math.MaxInt64))
		}
		if err != nil {
			return nil, err
		}
		for p, end := range ends {
			offset := found[i][p]
			switch {
			case at.kind == atOffset:
				offset = at.n
			case offset < 0: // no record is that late
				offset = end
			}
			found[i][p] = min(max(offset, starts[p]), end)
		}
	}
	spans := map[int32]*span{}
	for p := range ends {
		spans[p.Partition] = &span{next: found[0][p], end: found[1][p], logStart: starts[p], logEnd: ends[p]}
	}
	return spans, nil
}

// findExhausted returns those of some partitions whose spans have no record left for a consumer. franz-go does not tell when it has
// passed aborted records or emptied batches, waits behind an open transaction, or finds its records deleted.
func findExhausted(ctx context.Context, sc scanner, partitions []int32, spans map[int32]*span) (exhausted []int32, _ error) {
	if err := sc.refresh(ctx); err != nil {
		return nil, err
	}
	for _, p := range partitions {
		rest, hasRecord := *spans[p], false
		err := sc.scan(ctx, p, &rest, 64<<10, func(int64) bool {
			hasRecord = true
			return false
		})
		if errors.As(err, new(*unreadError)) {
			break // the consumer gets the same answer, and retries or fails
		}
		if err != nil || hasRecord {
			return exhausted, err // one partition with records is reason enough to wait
		}
		exhausted = append(exhausted, p)
	}
	return exhausted, nil
}
