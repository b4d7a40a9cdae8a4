package rest

import (
	"math"
	"slices"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// log returns the log of the path.
func (c *call) log() (ledLog, error) {
	t, n, err := c.partition()
	if err != nil {
		return ledLog{}, err
	}
	l, ok := c.ledLog(t, n)
	if !ok {
		return l, unavailable("broker %d does not serve %s-%d at the moment", c.node.ID, t.Name, n)
	}
	return l, nil
}

type segment struct {
	BaseOffset       storage.Offset `json:"baseOffset"`
	EndOffset        storage.Offset `json:"endOffset"`
	Bytes            int64          `json:"bytes"`
	LargestTimestamp int64          `json:"largestTimestamp"`
	Active           bool           `json:"active"`
}

type partitionDetail struct {
	Leader        int32               `json:"leader"`
	LogStart      storage.Offset      `json:"logStartOffset"`
	LastStable    storage.Offset      `json:"lastStableOffset"`
	HighWatermark storage.Offset      `json:"highWatermark"`
	LogEnd        storage.Offset      `json:"logEndOffset"`
	Compacted     bool                `json:"compacted"` // false without DescribeConfigs
	Segments      []segment           `json:"segments"`
	Replication   *admin.LeaderReport `json:"replication,omitempty"`
	Allowed       []string            `json:"allowed"` // on the topic
}

func describePartition(c *call) (any, error) {
	l, err := c.log()
	if err != nil {
		return nil, err
	}
	tp, b := l.Partition(), l.bounds
	v := partitionDetail{Leader: c.node.ID, LogStart: b.Start, LastStable: b.Stable, HighWatermark: b.HighWatermark, LogEnd: b.End, Allowed: c.allowed(acl.Topic, tp.Topic)}
	for i, s := range l.Segments() {
		if i > 0 {
			v.Segments[i-1].EndOffset = s.BaseOffset
		}
		v.Segments = append(v.Segments, segment{s.BaseOffset, max(b.End, s.BaseOffset), s.Bytes, s.LargestTimestamp, s.Active})
	}
	if c.session.Has(acl.DescribeConfigs, acl.Topic, tp.Topic) {
		v.Compacted = l.Config().Compact
		v.Replication = new(c.node.Admin.LeaderReport(c.img, c.img.Topic(tp.Topic), tp))
	}
	return v, nil
}

// electionsListed bounds the partitions of one response.
const electionsListed = 20

// listElections describes a topic's partitions without a leader, or the one that the query names.
func listElections(c *call) (any, error) {
	t, err := c.topic()
	if err != nil {
		return nil, err
	}
	partition := c.number("partition", -1, 0, math.MaxInt32)
	if c.invalid != nil {
		return nil, c.invalid
	}
	if partition < 0 {
		return c.node.Admin.Elections(c.ctx, t.Name, electionsListed), nil
	}
	report := c.node.Admin.Elections(c.ctx, t.Name, math.MaxInt)
	report.Elections = slices.DeleteFunc(report.Elections, func(e logelection.Status) bool { return int64(e.Partition) != partition })
	report.Total = len(report.Elections)
	return report, nil
}

func traceLookup(c *call) (any, error) {
	if err := c.reserveAbout(inflatedBytesMax); err != nil {
		return nil, err
	}
	l, err := c.log()
	if err != nil {
		return nil, err
	}
	var trace *inspect.LookupTrace
	switch offset, ms := c.number("offset", -1, 0, math.MaxInt64), c.number("timestamp", -1, 0, math.MaxInt64); {
	case c.invalid != nil:
		return nil, c.invalid
	case (offset < 0) == (ms < 0):
		return nil, badRequest("give either offset or timestamp")
	case ms >= 0:
		trace, err = inspect.TraceTime(l.Log, ms, l.bounds.HighWatermark)
	default:
		trace, err = inspect.TraceOffset(l.Log, storage.Offset(offset), l.bounds.HighWatermark)
	}
	if trace == nil && err == nil {
		err = notFound("no record is at or after that position; the high watermark is %d", l.bounds.HighWatermark)
	}
	return trace, err
}

type retention struct {
	inspect.RetentionReport
	RetentionMs int64 `json:"retentionMs"`
	SegmentMs   int64 `json:"segmentMs"`
	CheckMs     int64 `json:"checkIntervalMs"`
	Oldest      int64 `json:"oldestTimestamp"`     // 0: there is no record
	OldestKept  int64 `json:"oldestKeptTimestamp"` // after the next retention check
}

func explainRetention(c *call) (any, error) {
	l, err := c.log()
	if err != nil {
		return nil, err
	}
	cfg, checkMs := l.Config(), c.node.Config(c.img).Of("log.retention.check.interval.ms").Int64()
	cfg.RetentionMs = c.number("retention.ms", cfg.RetentionMs, -1, math.MaxInt64)
	if cfg.SegmentMs = c.number("segment.ms", cfg.SegmentMs, 1, math.MaxInt64); c.invalid != nil {
		return nil, c.invalid
	}
	report := inspect.Retention(l.Log, remotelog.Tiers(l.Log), cfg, l.bounds.HighWatermark, checkMs)
	v := retention{RetentionReport: report, RetentionMs: cfg.RetentionMs, SegmentMs: cfg.SegmentMs, CheckMs: checkMs}
	if v.Oldest, err = firstTimestampFrom(l.Log, 0); err != nil {
		return nil, err
	}
	if v.Exact != nil && l.StartOffset() >= l.FirstBaseOffset() {
		if v.Oldest, err = timestampAt(l.Log, l.StartOffset()); err == nil {
			v.OldestKept, err = timestampAt(l.Log, v.Exact.NextStart)
		}
		return v, err
	}
	for _, s := range v.Segments {
		if s.DeletedBy == nil {
			v.OldestKept, err = firstTimestampFrom(l.Log, s.BaseOffset)
			break
		}
	}
	return v, err
}

func (c *call) cleanerReport() (ledLog, *cleaner.Report, error) {
	l, err := c.log()
	if err != nil {
		return l, nil, err
	}
	if !l.Config().Compact {
		return l, nil, conflict("the cleaner skips this topic, because its cleanup.policy does not include compact")
	}
	report, err := c.node.Logs.ExplainCompaction(l.Partition())
	if report == nil && err == nil {
		err = unavailable("the log of %s was closed", l.Partition())
	}
	return l, report, err
}

func explainCleaner(c *call) (any, error) {
	_, report, err := c.cleanerReport()
	return report, err
}

func runCleaner(c *call) (any, error) {
	switch l, report, err := c.cleanerReport(); {
	case err != nil:
		return nil, err
	case report.DirtyBytes == 0 || report.Limit <= report.FirstDirty || !c.node.Logs.RequestCleaning(l.Partition()):
		return nil, conflict("%s", report.Says)
	}
	return done{}, nil
}

func previewCleaner(c *call) (any, error) {
	select {
	case c.previewing <- struct{}{}:
		defer func() { <-c.previewing }()
	case <-c.ctx.Done():
		return nil, c.ctx.Err()
	}
	l, report, err := c.cleanerReport()
	if err != nil {
		return nil, err
	}
	from, count := storage.Offset(c.number("from", 0, 0, math.MaxInt64)), c.number("limit", 300, 1, 2000)
	if c.invalid != nil {
		return nil, c.invalid
	}
	return cleaner.PreviewOf(c.ctx, l.Log, report, l.clamp(from), l.bounds.HighWatermark, int(count))
}

// clamp moves an offset into the range that consumers see.
func (l ledLog) clamp(o storage.Offset) storage.Offset {
	return min(max(o, l.bounds.Start), l.bounds.HighWatermark)
}

// timestampAt returns the timestamp of the first local record at or after an offset, or 0 if there is none.
func timestampAt(l *storage.Log, offset storage.Offset) (int64, error) {
	for e, err := range storage.Entries(l, offset, l.EndOffset()) {
		if err != nil {
			return 0, err
		}
		if at, ms, err := e.FindTime(offset, -1, record.DefaultDecompressMax); err != nil || at >= 0 {
			return max(ms, 0), err
		}
	}
	return 0, nil
}

// firstTimestampFrom returns the first timestamp of the first segment at or after base, or 0 if there is none.
// For a remote segment, its largest timestamp stands in.
func firstTimestampFrom(l *storage.Log, base storage.Offset) (int64, error) {
	if ms, ok := remotelog.Of(l).MaxTimestampAt(max(base, l.StartOffset())); ok {
		return ms, nil
	}
	return inspect.FirstTimestampFrom(l, base)
}
