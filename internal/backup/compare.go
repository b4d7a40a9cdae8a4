package backup

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
)

// A Verdict is the result of comparing a partition of a backup with the cluster.
type Verdict string

const (
	Equal     Verdict = "equal"     // the log has every record of the backup or its replacement, and no other below its end
	Removed   Verdict = "removed"   // what the log still has is equal, but it has removed records or the topic since
	Different Verdict = "different" // a restore would not give what the log has
	Unknown   Verdict = "unknown"   // the cluster did not answer
	Absent    Verdict = "absent"    // only the cluster has the partition or topic
)

// A Comparison is the verdict on one partition, or on a topic that is Absent.
type Comparison struct {
	Topic     string
	Partition int32 // -1 for a whole topic
	Verdict   Verdict
	Detail    string // unless Equal
	Records   int64  // found equal, transaction markers included
	Replaced  int64  // records of a compacted topic that the log has dropped for a later one of their key
}

// Compare compares the records of a backup with the logs of its source, or of a cluster that it was restored into.
func (s Store) Compare(ctx context.Context, cluster *Cluster, m *Manifest, t Transfer) (all []Comparison, _ error) {
	c := &comparer{store: s, cluster: cluster, backup: m, transfer: t, limit: t.limiter(), silent: map[string]bool{}}
	if err := cluster.retry(ctx, nil, func() error { return c.refresh(ctx) }); err != nil {
		return nil, err
	}
	done, failed := int64(0), false
	for _, topic := range m.Topics {
		for n := range max(len(topic.Partitions), c.livePartitions(topic)) {
			var result Comparison
			unanswered := cluster.Unanswered()
			try := func() (err error) {
				result, err = c.partition(ctx, topic, int32(n))
				if client.IsTransient(err) && !failed {
					_ = c.refresh(ctx) // the next attempt fails in its turn
				}
				return err
			}
			var err error
			if failed { // one wait for the cluster is enough
				err = try()
			} else {
				err = cluster.retry(ctx, nil, try)
			}
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			if err != nil {
				result, failed = Comparison{Verdict: Unknown, Detail: err.Error()}, true
			}
			if err != nil && cluster.Unanswered() != unanswered {
				address, _, _ := c.view.Leader(topic.Name, int32(n)) // "" if it has none
				c.silent[address] = true
			}
			result.Topic, result.Partition = topic.Name, int32(n)
			all = append(all, result)
			if n < len(topic.Partitions) {
				done += topic.Partitions[n].bytes()
			}
			t.report(done, m.Bytes())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.view.Topics)) {
		if m.topic(name) == nil && !isInternal(name) && !c.view.Topics[name].IsInternal {
			all = append(all, Comparison{Topic: name, Partition: -1, Verdict: Absent})
		}
	}
	return all, nil
}

type comparer struct {
	store    Store
	cluster  *Cluster
	backup   *Manifest
	transfer Transfer
	limit    *ratelimit.Limiter
	view     *client.View
	silent   map[string]bool // the leaders that are not asked again
}

func (c *comparer) refresh(ctx context.Context) error {
	v, err := c.cluster.view(ctx)
	if err == nil {
		c.view = v
	}
	return err
}

func verdict(v Verdict, format string, args ...any) Comparison {
	return Comparison{Verdict: v, Detail: fmt.Sprintf(format, args...)}
}

// recreated reports whether the cluster is the backup's source, and its topic with the name of t is another one.
func (c *comparer) recreated(t *Topic) bool {
	return c.view.ClusterID == c.backup.ClusterID && kmeta.UUID(c.view.Topics[t.Name].TopicID).String() != t.ID
}

// livePartitions returns how many partitions a topic of the backup has in the cluster.
func (c *comparer) livePartitions(t *Topic) int {
	if c.view.Topics[t.Name] == nil || c.recreated(t) {
		return 0
	}
	return len(c.view.Topics[t.Name].Partitions)
}

func (c *comparer) partition(ctx context.Context, t *Topic, number int32) (Comparison, error) {
	said := c.view.Topics[t.Name]
	switch {
	case said == nil:
		return verdict(Removed, "the cluster has no such topic, or the client lacks Describe on it"), nil
	case c.recreated(t):
		return verdict(Removed, "the topic was deleted, and the one with its name has another id"), nil
	case said.ErrorCode != 0:
		return Comparison{}, refusal(said.ErrorCode, nil, "describing topic %s", t.Name)
	case int(number) >= len(said.Partitions):
		return verdict(Different, "the topic has no such partition"), nil
	}
	s := &source{topic: &sourceTopic{Topic: t, id: said.TopicID}, number: number}
	var err error
	s.leader, s.epoch, err = c.view.Leader(t.Name, number)
	if err != nil {
		return Comparison{}, err
	}
	if c.silent[s.leader] {
		return Comparison{}, fmt.Errorf("its leader %s did not answer", s.leader)
	}
	start, err := c.cluster.listOffset(ctx, s, client.LogStart)
	if err != nil {
		return Comparison{}, err
	}
	end, err := c.cluster.listOffset(ctx, s, client.HighWatermark)
	if err != nil {
		return Comparison{}, err
	}
	if int(number) >= len(t.Partitions) {
		return c.absentPartition(ctx, s, start, end)
	}
	p := t.Partitions[number]
	switch {
	case end < p.End:
		return verdict(Different, "the log ends at offset %d, and the backup at %d", end, p.End), nil
	case start < p.Start:
		return verdict(Different, "the log starts at offset %d, and the backup at %d", start, p.Start), nil
	}
	backup := &recordReader{from: start, batches: c.batchesOf(p, start)}
	log := c.cluster.readLog(s, start, end, c.transfer, c.limit)
	compacted := strings.Contains(t.Configs["cleanup.policy"], "compact")
	result, err := compareRecords(ctx, backup, &recordReader{from: start, batches: log.next}, p.End, compacted, func() (_ int64, err error) {
		log.end, err = c.cluster.listOffset(ctx, s, client.HighWatermark)
		return log.end, err
	})
	if result.Verdict != Different && start > p.Start && p.End > p.Start {
		if result.Detail != "" {
			result.Detail += ", and "
		}
		result.Verdict = Removed
		result.Detail += fmt.Sprintf("the log has deleted offsets %d to %d", p.Start, min(start, p.End)-1)
	}
	return result, err
}

// absentPartition judges a partition that only the cluster has. A transaction marker has a broker's timestamp, unlike a record,
// so one from before the backup's point shows that the partition existed then.
func (c *comparer) absentPartition(ctx context.Context, s *source, start, end int64) (Comparison, error) {
	log := c.cluster.readLog(s, start, end, c.transfer, c.limit)
	for {
		e, err := log.next(ctx)
		if err != nil {
			return Comparison{}, err
		}
		if e == nil || e.MaxTimestamp() > c.backup.Time.UnixMilli() {
			return verdict(Absent, "the backup has no such partition"), nil
		}
		if e.Magic() == 2 && e.Batch().IsControl() {
			return verdict(Different, "the backup lacks this partition, in which a transaction ended before the backup's point"), nil
		}
	}
}

// batchesOf returns a function that returns the next batch of a partition in the backup, or nil at its end.
func (c *comparer) batchesOf(p *Partition, from int64) func(context.Context) (record.Entry, error) {
	extents := slices.DeleteFunc(slices.Clone(p.Extents), func(e Extent) bool { return e.End <= from })
	var batches []byte
	return func(ctx context.Context) (_ record.Entry, err error) {
		if len(batches) == 0 {
			if len(extents) == 0 {
				return nil, nil
			}
			batches, err = c.store.extent(ctx, c.backup.Packs[extents[0].Pack], extents[0], c.limit)
			if err != nil {
				return nil, err
			}
			extents = extents[1:]
		}
		e, err := record.FirstEntry(batches)
		batches = batches[len(e):]
		return e, err
	}
}

// A recordReader turns batches into records.
type recordReader struct {
	from    int64
	batches func(context.Context) (record.Entry, error)
	reader  record.Reader
	started bool
	// Of the current record's batch:
	control  bool
	producer int64 // -1 unless it is transactional
}

// next returns the next record, which is valid until the next call, or nil at the end.
func (r *recordReader) next(ctx context.Context) (*record.Record, error) {
	for {
		for r.started && r.reader.Next() {
			if int64(r.reader.Record().Offset) >= r.from {
				return r.reader.Record(), nil
			}
		}
		if err := r.reader.Err(); err != nil {
			return nil, err
		}
		e, err := r.batches(ctx)
		if err != nil || e == nil {
			return nil, err
		}
		r.started, r.control, r.producer = true, e.Magic() == 2 && e.Batch().IsControl(), -1
		if e.Magic() == 2 && e.Batch().IsTransactional() {
			r.producer = e.Batch().ProducerID()
		}
		if err := r.reader.ResetEntry(e, record.DefaultDecompressMax); err != nil {
			return nil, err
		}
	}
}

func sameRecord(a, b *record.Record) bool {
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	sameHeader := func(a, b record.Header) bool { return a.Key == b.Key && same(a.Value, b.Value) }
	return a.Timestamp == b.Timestamp && same(a.Key, b.Key) && same(a.Value, b.Value) && slices.EqualFunc(a.Headers, b.Headers, sameHeader)
}

// compareRecords compares the records below backupEnd. To explain those that only the backup has, it reads on to the
// log's end at that time, which extend returns.
func compareRecords(
	ctx context.Context, backup, log *recordReader, backupEnd int64, compacted bool, extend func() (int64, error),
) (Comparison, error) {
	result, removed := Comparison{Verdict: Equal}, int64(0)
	only := leftovers{offsets: map[string]record.Offset{}, open: map[int64][]leftover{}}
	replaced := newReplacements()
	live, err := log.next(ctx)
	for err == nil {
		var saved *record.Record
		saved, err = backup.next(ctx)
		if saved == nil {
			break
		}
		if live != nil && live.Offset < saved.Offset {
			break
		}
		inLog := live != nil && live.Offset == saved.Offset
		only.see(backup, saved, inLog)
		if !inLog {
			removed++
			if compacted {
				replaced.onlyInBackup(backup, saved)
			}
			continue
		}
		if !sameRecord(saved, live) || backup.control != log.control || (backup.producer < 0) != (log.producer < 0) {
			return verdict(Different, "the log has another record at offset %d", live.Offset), nil
		}
		result.Records++
		replaced.inLog(log, live)
		live, err = log.next(ctx)
	}
	if err != nil {
		return Comparison{}, err
	}
	if live != nil && int64(live.Offset) < backupEnd {
		return verdict(Different, "the backup lacks the record at offset %d", live.Offset), nil
	}
	only.abortOpen()
	logEnd, err := extend()
	if err == nil && live == nil {
		live, err = log.next(ctx)
	}
	if err != nil {
		return Comparison{}, err
	}
	// A later record explains a value that the log has removed. So may one that was itself removed, and has left a gap.
	next := backupEnd
	for len(only.offsets) > 0 && live != nil && int64(live.Offset) == next {
		if !log.control {
			delete(only.offsets, string(live.Key))
		}
		replaced.inLog(log, live)
		next++
		live, err = log.next(ctx)
		if err != nil {
			return Comparison{}, err
		}
	}
	if len(only.offsets) > 0 && next == logEnd {
		return verdict(Different, "a restore would bring back values that the log has deleted, aborted or erased, such as that at offset %d",
			slices.Min(slices.Collect(maps.Values(only.offsets)))), nil
	}
	for live != nil && replaced.undecided() {
		replaced.inLog(log, live)
		live, err = log.next(ctx)
		if err != nil {
			return Comparison{}, err
		}
	}
	result.Replaced = replaced.count
	if unexplained := removed - replaced.count; unexplained > 0 {
		result.Verdict, result.Detail = Removed, fmt.Sprintf("compaction or erasure has removed %d of its records from the log", unexplained)
	}
	return result, nil
}

// leftoverBytesMax bounds the memory of leftovers. Beyond it, records count as removed without being explained.
const leftoverBytesMax = 256 << 20

// leftovers are the values that only the backup has, and that no later record of the backup replaces or aborts.
type leftovers struct {
	offsets map[string]record.Offset // by key
	open    map[int64][]leftover     // by producer, until its marker
	bytes   int
}

type leftover struct {
	key    string
	offset record.Offset
}

const leftoverOverhead = 64

// see takes each record of the backup in order.
func (l *leftovers) see(in *recordReader, r *record.Record, inLog bool) {
	if in.control {
		kind, err := record.ParseControlKey(r.Key)
		for _, o := range l.open[in.producer] {
			committed := err == nil && kind == record.ControlCommit
			if at, current := l.offsets[o.key]; current && at == o.offset && !committed {
				l.forget(o.key)
			}
			l.bytes -= leftoverOverhead
		}
		delete(l.open, in.producer)
		return
	}
	l.forget(string(r.Key))
	if inLog || r.Key == nil || r.Value == nil || l.bytes > leftoverBytesMax {
		return
	}
	key := string(r.Key)
	l.offsets[key] = r.Offset
	l.bytes += len(key) + leftoverOverhead
	if in.producer >= 0 {
		l.open[in.producer] = append(l.open[in.producer], leftover{key, r.Offset})
		l.bytes += leftoverOverhead
	}
}

func (l *leftovers) forget(key string) {
	if _, known := l.offsets[key]; known {
		delete(l.offsets, key)
		l.bytes -= len(key) + leftoverOverhead
	}
}

// abortOpen forgets the transactions that have no marker in the backup, since a restore aborts them.
func (l *leftovers) abortOpen() {
	for _, records := range l.open {
		for _, o := range records {
			if l.offsets[o.key] == o.offset {
				l.forget(o.key)
			}
		}
	}
}
