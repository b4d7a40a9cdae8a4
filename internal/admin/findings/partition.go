package findings

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

const (
	minuteMs = 60_000
	hourMs   = 60 * minuteMs
	// uncompactedBytesMin is the size below which an uncompacted active segment is not worth a finding.
	uncompactedBytesMin = 1 << 20
)

// A Partition is a log that this broker leads, with the settings and state around it.
type Partition struct {
	Log              *storage.Log
	Bounds           storage.Bounds
	Now              int64 // ms
	RetentionCheckMs int64 // log.retention.check.interval.ms
	TransactionMaxMs int64 // transaction.max.timeout.ms
	CleanerOff       bool
	CleanerErr       error // of the last cleaning
	CleanedTo        storage.Offset
	Growth           history.Growth
	OlderReplicas    []int32 // on brokers that ignore retention.exact and holds
	StoredFor        StoredFor
}

// A StoredFor returns bounds on how long the record at an offset has been in a log.
// The record's timestamp cannot tell that, because the producer chooses it.
type StoredFor func(storage.Offset) (least, most time.Duration)

// A rule checks one aspect of a partition. It returns an empty text if it finds nothing.
type rule func(*Partition, *storage.Config) (text, fix string, err error)

var partitionRules = []struct {
	kind    Kind
	subject string
	check   rule
}{
	{RetentionOverdue, "retention", retentionOverdue},
	{RetentionIgnored, "retention", retentionIgnored},
	{FutureTimestamps, "retention", futureTimestamps},
	{CompactionStalled, "compaction", compactionStalled},
	{RecordsTooLarge, "sizes", recordsTooLarge},
	{KeysMoved, "keys", keysMoved},
	{HangingTransaction, "producers", hangingTransaction},
	{RemoteStorage, "tiering", remoteStorageFails},
}

// Check applies all partitionRules. A rule that cannot read the log does not stop the others.
func (p *Partition) Check() (all []Finding, failed error) {
	cfg := p.Log.Config()
	tp := p.Log.Partition()
	for _, r := range partitionRules {
		if text, fix, err := r.check(p, &cfg); err != nil {
			failed = errors.Join(failed, err)
		} else if text != "" {
			all = append(all, Finding{
				Kind: r.kind, Subject: r.subject, Text: tp.String() + ": " + text, Fix: fix, Topic: tp.Topic, Partition: new(tp.Partition),
			})
		}
	}
	return all, failed
}

// expiresByTime reports whether the log has records, and retention.ms applies to them.
func (p *Partition) expiresByTime(cfg *storage.Config) bool {
	return cfg.Delete && cfg.RetentionMs >= 0 && p.Bounds.Start < p.Bounds.End
}

// retentionOverdue finds records that are older than twice retention.ms. Kafka's default settings can keep a record that long.
func retentionOverdue(p *Partition, cfg *storage.Config) (text, fix string, err error) {
	if !p.expiresByTime(cfg) {
		return "", "", nil
	}
	if cfg.Exact() {
		return exactOverdue(p, cfg)
	}
	if cfg.Floor != nil || cfg.SegmentMs <= cfg.RetentionMs { // this spares most partitions the reads below
		return "", "", nil
	}
	oldest := p.Log.LogSegments()[0]
	first, err := oldest.OldestTimestamp()
	overdue := first > 0 && (p.Now-first)/2-p.RetentionCheckMs > cfg.RetentionMs
	if err != nil || !overdue {
		return "", "", err
	}
	newest, err := oldest.LargestTimestamp()
	if err != nil || p.Now-newest > cfg.RetentionMs { // the next retention check deletes the segment
		return "", "", err
	}
	text = fmt.Sprintf("records are %s old although retention.ms is %s, "+
		"because a segment is deleted only when its newest record expires, and segment.ms is %s",
		units.FormatAge(p.Now-first), units.FormatAge(cfg.RetentionMs), units.FormatAge(cfg.SegmentMs))
	return text, "set retention.exact=true, or segment.ms to a fraction of retention.ms", nil
}

// futureTimestamps finds a record whose timestamp is in the future, which delays retention.
func futureTimestamps(p *Partition, cfg *storage.Config) (text, fix string, err error) {
	if !p.expiresByTime(cfg) || cfg.Exact() {
		return "", "", nil
	}
	segments := p.Log.LogSegments()
	if taken, _ := p.Log.FutureBatches(); taken == 0 { // avoids loading the indexes of every segment
		segments = segments[:1]
	}
	for _, s := range segments {
		newest, err := s.LargestTimestamp()
		if err != nil {
			return "", "", err
		}
		if newest-p.Now > minuteMs {
			text = fmt.Sprintf("the segment at offset %d has a record dated %s ahead, and no later segment expires before that record does",
				s.BaseOffset(), units.FormatAge(newest-p.Now))
			return text,
				"correct the producer's clock, then lower message.timestamp.after.max.ms or set message.timestamp.type=LogAppendTime", nil
		}
	}
	return "", "", nil
}

// compactionStalled finds a compacted log whose cleaning fails or is off, or that has been mostly in its active segment for a day.
func compactionStalled(p *Partition, cfg *storage.Config) (text, fix string, err error) {
	segments := p.Log.LogSegments()
	active := segments[len(segments)-1]
	switch {
	case !cfg.Compact:
		return "", "", nil
	case p.CleanerErr != nil:
		return "compaction fails: " + p.CleanerErr.Error(),
			"remove that cause, and the cleaner retries by itself; quire verify finds corrupt batches", nil
	case p.CleanerOff && len(segments) > 1:
		return "the log is not compacted, because the cleaner is off",
			"set log.cleaner.enable=true and log.cleaner.threads to 1 or more", nil
	case p.cleaningOverdue(cfg):
		return "the log has been due for compaction for more than an hour",
			"run quire explain compaction, and raise log.cleaner.io.max.bytes.per.second or log.cleaner.threads if the cleaner is busy", nil
	case active.Size() < max(uncompactedBytesMin, p.Log.Size()/2) || strings.HasPrefix(p.Log.Partition().Topic, "__"):
		return "", "", nil
	}
	first, err := active.FirstBatchTimestamp()
	least, most := p.StoredFor(active.BaseOffset())
	openMs := least.Milliseconds()
	if first > 0 {
		openMs = min(max(p.Now-first, openMs), most.Milliseconds())
	}
	if err != nil || openMs < 24*hourMs {
		return "", "", err
	}
	return "most of the log is in the active segment, which is never compacted and has been open for " + units.FormatAge(openMs),
		"lower max.compaction.lag.ms or segment.ms; the next record then closes the segment", nil
}

// cleaningOverdue reports whether the segments that became cleanable an hour ago are enough by themselves to make the log due.
func (p *Partition) cleaningOverdue(cfg *storage.Config) bool {
	var overdue int64
	segments := p.Log.LogSegments()
	for i, s := range segments[:len(segments)-1] {
		closedFor, _ := p.StoredFor(segments[i+1].BaseOffset())
		if s.BaseOffset() >= p.CleanedTo && closedFor.Milliseconds()-hourMs >= cfg.MinCompactionLagMs {
			overdue += s.Size()
		}
	}
	return overdue >= uncompactedBytesMin && float64(overdue) > cfg.MinCleanableDirtyRatio*float64(p.Log.Size())
}

// recordsTooLarge finds a batch that was refused for its size within the last hour.
func recordsTooLarge(p *Partition, _ *storage.Config) (text, fix string, err error) {
	b := p.Log.LastOversized()
	if b == nil || p.Now-b.At > hourMs {
		return "", "", nil
	}
	text = fmt.Sprintf("a batch of %d bytes was refused %s ago under ", b.Bytes, units.FormatAge(max(p.Now-b.At, 0)))
	if b.Setting == "" {
		text += "the broker's memory limit of " + units.FormatSize(b.Limit)
		return text, "give the brokers more memory, or send smaller batches; with zstd, a lower compression level needs less", nil
	}
	text += fmt.Sprintf("%s=%d", b.Setting, b.Limit)
	return text, "raise the topic's " + b.Setting + ", or send smaller or compressed batches", nil
}

// keysMoved finds a topic with keyed records that got more partitions within the last day.
// It reads only the partition's first record, as a sample of whether the records had keys before that.
func keysMoved(p *Partition, _ *storage.Config) (text, fix string, err error) {
	g := p.Growth
	if int(p.Log.Partition().Partition) >= g.From || p.Now-g.At > 24*hourMs {
		return "", "", nil
	}
	batchesLeft := 100
	for e, err := range storage.Entries(p.Log, p.Bounds.Start, p.Bounds.HighWatermark) {
		batchesLeft--
		if err != nil || batchesLeft < 0 {
			return "", "", err
		}
		if e.Magic() == 2 && (e.Batch().IsControl() || e.Batch().Count() == 0) {
			continue
		}
		var r record.Reader
		err = r.ResetEntry(e, 16<<20)
		keyedBeforeGrowth := err == nil && r.Next() && r.Record().Key != nil && r.Record().Timestamp <= g.At
		if !keyedBeforeGrowth {
			return "", "", cmp.Or(err, r.Err())
		}
		text = fmt.Sprintf("the topic has keyed records and grew from %d to %d partitions %s ago, "+
			"so a key's old and new records may be in different partitions", g.From, g.To, units.FormatAge(max(p.Now-g.At, 0)))
		return text, "where order per key matters, let consumers finish the older records first, or copy the topic to a new one", nil
	}
	return "", "", nil
}

// hangingTransaction finds a transaction that has been open for longer than transaction.max.timeout.ms.
func hangingTransaction(p *Partition, _ *storage.Config) (text, fix string, err error) {
	if p.Bounds.Stable == p.Bounds.HighWatermark {
		return "", "", nil
	}
	tp := p.Log.Partition()
	for _, producer := range p.Log.Producers().All() {
		start := producer.CurrentTxnStart
		if start < 0 {
			continue
		}
		if open, _ := p.StoredFor(start); open.Milliseconds() > p.TransactionMaxMs {
			text = fmt.Sprintf("a transaction of producer %d has been open for %s, longer than transaction.max.timeout.ms, "+
				"and holds read_committed consumers at offset %d", producer.ProducerID, units.FormatAge(open.Milliseconds()), start)
			return text, fmt.Sprintf("confirm it with kafka-transactions find-hanging, "+
				"then run kafka-transactions abort --topic %s --partition %d --start-offset %d", tp.Topic, tp.Partition, start), nil
		}
	}
	return "", "", nil
}

// RemoteStorageFix is the fix of a RemoteStorage finding. damaged means that an object is missing or corrupt.
func RemoteStorageFix(damaged bool) string {
	if damaged {
		return "check that all brokers use the store that has the object; " +
			"if it is lost, restore it, or give its records up with kafka-delete-records"
	}
	return "check the store, remote.log.storage.url and the broker's credentials"
}

// UnconfirmedCopy reports a replica, leader or follower, that cannot find a recorded copy in its broker's store.
func UnconfirmedCopy(log *storage.Log, broker int32) []Finding {
	s := remotelog.Of(log).Status()
	tp := log.Partition()
	if s == nil || s.Unconfirmed == "" {
		return nil
	}
	return []Finding{{
		Problem: true, Kind: RemoteStorage, Subject: "tiering", Topic: tp.Topic, Partition: new(tp.Partition),
		Text: fmt.Sprintf("%s: broker %d keeps its local segments: %s", tp, broker, s.Unconfirmed),
		Fix: "check that the store works and that all brokers share it: the same bucket and prefix, or one shared directory. " +
			"If the object was deleted, restore it",
	}}
}

// remoteStorageFails finds an error of remote storage within the last two minutes.
func remoteStorageFails(p *Partition, _ *storage.Config) (text, fix string, err error) {
	s := remotelog.Of(p.Log).Status()
	failedRecently := s != nil && s.LastFailure != nil && p.Now-s.LastFailure.At <= 2*minuteMs
	if !failedRecently || s.Unconfirmed != "" { // UnconfirmedCopy reports an unconfirmed copy
		return "", "", nil
	}
	text = fmt.Sprintf("remote storage failed %s ago, and %d segments wait for their upload: %s",
		units.FormatAge(max(p.Now-s.LastFailure.At, 0)), s.LagSegments, s.LastFailure.Error)
	return text, RemoteStorageFix(s.LastFailure.Damaged), nil
}
