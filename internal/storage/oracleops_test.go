package storage_test

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// An oracleOp gets its arguments from its seed and the log's state, so any subsequence of a sequence can run.
type oracleOp struct {
	kind string
	seed uint64
}

var oracleKinds = []string{
	"produce", "produce", "produce", "end-transaction", "retry", "replicate", "replicate", "lead", "commit", "commit",
	"truncate", "restart-at", "delete-records", "roll", "retain", "reopen",
}

// An oracleStep is a line for LogOracle.java, and the answer that Quire's log gave.
type oracleStep struct{ probes, command, batches, answer string }

// oracleTick separates timestamps, by more than the test's clock can move during a step.
const oracleTick = 600_000

const (
	metTruncation = "a truncation that removes a batch"
	metRefusal    = "a refused operation"
	metRecovery   = "a recovery"

	exceptTruncatedBelowStart = "exception: Kafka starts anew in place of a truncation below the log start"
	exceptTruncatedInside     = "exception: Kafka truncates at the end of the last whole batch"
	exceptNotReopened         = "exception: a log whose records are all deleted is not reopened"
	exceptNotRecovered        = "exception: a log is closed cleanly in place of a recovery"
)

var oracleBounds = seeds.Bounds{
	metTruncation: seeds.AtLeast(0.25),
	metRefusal:    seeds.AtLeast(0.4),
	metRecovery:   seeds.AtLeast(0.1),

	exceptTruncatedBelowStart: seeds.AtMost(0.45),
	exceptTruncatedInside:     seeds.AtMost(0.6),
	exceptNotReopened:         seeds.AtMost(0.04),
	exceptNotRecovered:        seeds.AtMost(0.7),
}

// A batchSpan is the offsets of a batch that the test has appended.
type batchSpan struct{ first, last storage.Offset }

type oracleRun struct {
	*testing.T
	*rand.Rand
	options   storage.LogOptions
	log       *storage.Log
	epoch     storage.Epoch // the highest so far
	committed storage.Offset
	ticks     int64
	retriable []sentBatch
	batches   string      // describes those of this step
	appended  []batchSpan // those that the segments must still have
	steps     []oracleStep
	happened  map[string]bool
}

func runOracleOps(t *testing.T, ops []oracleOp) *oracleRun {
	o := &oracleRun{T: t, happened: map[string]bool{}}
	defer func() { o.log.Abandon() }()
	for _, op := range ops {
		o.Rand, o.batches = rand.New(rand.NewPCG(op.seed, 0)), ""
		command, result, err := o.apply(op.kind)
		if err != nil {
			result = kafkaException(err)
			o.happened[metRefusal] = true
		}
		start, end := o.log.StartOffset(), o.log.EndOffset()
		// Kafka confirms both bounds in this step.
		o.appended = slices.DeleteFunc(o.appended, func(b batchSpan) bool { return b.last < o.log.FirstBaseOffset() || b.last >= end })
		o.committed = min(max(o.committed, start), end)
		probe, ms := o.between(max(start-1, 0), end+1), o.Int64N(o.ticks+2)*oracleTick
		answer := cmp.Or(result, "ok") + o.state(probe, ms)
		o.steps = append(o.steps, oracleStep{fmt.Sprint(o.committed, probe, ms, o.epoch+2), command, o.batches, answer})
	}
	return o
}

func kafkaException(err error) string {
	if e, ok := errors.AsType[*storage.SequenceError](err); ok {
		return map[storage.SequenceFault]string{
			storage.OutOfOrderSequence: "OutOfOrderSequenceException", storage.OldProducerEpoch: "InvalidProducerEpochException",
			storage.InvalidTxnState: "InvalidTxnStateException", storage.CoordinatorFenced: "TransactionCoordinatorFencedException",
		}[e.Fault]
	}
	switch {
	case errors.As(err, new(*storage.OutOfRangeError)):
		return "OffsetOutOfRangeException"
	case errors.As(err, new(*storage.UnexpectedOffsetError)):
		return "UnexpectedAppendOffsetException"
	case errors.As(err, new(*storage.RecordListTooLargeError)):
		return "RecordBatchTooLargeException"
	}
	return err.Error()
}

func (o *oracleRun) between(low, high storage.Offset) storage.Offset {
	return low + storage.Offset(o.Int64N(int64(high-low)+1))
}

func (o *oracleRun) note(what string, applies bool) { o.happened[what] = o.happened[what] || applies }

func (o *oracleRun) rarely() bool { return o.IntN(8) == 0 }

// boundary moves an offset inside a batch to that batch's base offset.
func (o *oracleRun) boundary(offset storage.Offset) storage.Offset {
	for _, b := range o.appended {
		if b.first < offset && offset <= b.last {
			return b.first
		}
	}
	return offset
}

// keptEnd moves an offset of the log back to the end of the batch before it, but not out of its segment.
func (o *oracleRun) keptEnd(offset storage.Offset) storage.Offset {
	if offset >= o.log.EndOffset() {
		return offset
	}
	segments := o.log.LogSegments()
	s := segments[storage.SegmentAt(segments, offset)]
	end := max(s.BaseOffset(), o.log.StartOffset())
	for _, b := range o.appended {
		if b.last < offset {
			end = max(end, b.last+1)
		}
	}
	return min(end, offset)
}

func (o *oracleRun) open() {
	var err error
	o.log, err = storage.OpenLog(o.options)
	storagetest.Must(o.T, err)
}

func (o *oracleRun) apply(kind string) (command, result string, err error) {
	if kind == "new" {
		c := storagetest.Config()
		c.SegmentBytes, c.SegmentMs = 400+o.Int32N(1000), []int64{5 * oracleTick, math.MaxInt64}[o.IntN(2)]
		c.IndexBytesMax, c.IndexInterval = []int32{48, 1200}[o.IntN(2)], o.Int32N(300)
		o.options = storagetest.Options(storagetest.NewMem(o.T), c)
		o.open()
		return fmt.Sprint("new ", c.SegmentBytes, c.SegmentMs, c.IndexBytesMax, c.IndexInterval), "", nil
	}
	start, end := o.log.StartOffset(), o.log.EndOffset()
	switch kind {
	case "produce":
		return o.append(o.data(true))
	case "end-transaction":
		return o.append(o.marker(true))
	case "retry":
		if len(o.retriable) > 0 {
			// A documented difference: Quire also recognizes the last five batches of earlier leader epochs.
			b := o.retriable[max(len(o.retriable)-1-o.IntN(7), 0)]
			if b.epoch == o.epoch || len(o.appended)-b.appended < 5 {
				return o.append(b.Batch)
			}
		}
	case "replicate":
		batches, spans := o.fetched()
		command = fmt.Sprintf("replicate %x", batches)
		if _, err = o.log.AppendAsFollower(batches); err == nil {
			o.appended = append(o.appended, spans...)
		}
		return command, "", err
	case "lead":
		o.epoch += 1 + storage.Epoch(o.IntN(2))
		return fmt.Sprint("lead ", o.epoch), "", o.log.AssignEpoch(o.epoch)
	case "commit":
		o.committed = max(o.committed, o.boundary(min(o.between(o.committed, end+3), end)))
	case "truncate":
		to := o.between(max(start-2, end-12, 0), end+1)
		o.retriable = nil
		if o.boundary(to) < start { // a known difference: Quire deletes the whole log, and Kafka may keep a segment
			o.note(exceptTruncatedBelowStart, true)
			return fmt.Sprint("restart-at ", min(to, start)), "", o.log.Truncate(to)
		}
		// A known difference: inside a batch or a gap, Kafka leaves a gap up to the offset.
		kafkaTo := o.keptEnd(o.boundary(to))
		o.note(metTruncation, to < end)
		o.note(exceptTruncatedInside, kafkaTo != to)
		return fmt.Sprint("truncate ", kafkaTo), "", o.log.Truncate(to)
	case "restart-at":
		if to := o.between(max(start-2, 0), end+5); o.IntN(3) == 0 {
			o.committed = to
			return fmt.Sprint("restart-at ", to), "", o.log.TruncateFullyAndStartAt(to)
		}
	case "delete-records":
		to := o.between(max(start-1, 0), o.committed)
		return fmt.Sprint("delete-records ", to), "", storagetest.ErrOf(o.log.DeleteRecords(to))
	case "roll":
		return "roll", "", o.log.Roll()
	case "retain":
		c, before := o.log.Config(), o.Int64N(o.ticks+2)*oracleTick-oracleTick/2
		c.RetentionBytes, c.RetentionMs = max(o.Int64N(3000)-1000, -1), time.Now().UnixMilli()-before
		o.log.SetConfig(c)
		n, err := o.log.DeleteOldSegments(o.committed)
		return fmt.Sprint("retain ", c.RetentionBytes, before), fmt.Sprint(n), err
	case "reopen":
		if start == end && o.log.Size() > 0 {
			o.note(exceptNotReopened, true)
			break // a known difference: Kafka forgets the producers and the epoch of a log whose records are all deleted
		}
		// A documented difference: after a restart, Kafka recognizes only the retry of a producer's last batch.
		o.retriable = slices.DeleteFunc(o.retriable, func(b sentBatch) bool {
			p, _ := o.log.Producers().Get(b.ProducerID())
			return p.LastSequence != b.BaseSequence()+int32(b.Count())-1
		})
		for i := range o.retriable {
			o.retriable[i].epoch = -1 // a snapshot does not say in which epoch its batch came
		}
		o.committed = end // and it forgets which markers are above the high watermark
		drawn := []string{"clean", "killed", "rescan"}[o.IntN(3)]
		how := drawn
		switch {
		case o.options.Config.IndexBytesMax < 100:
			how = "clean" // Kafka's recovery fails if a tiny index fills up
		case start > o.log.FirstBaseOffset() || start > 0 && how == "rescan":
			how = "clean" // a known difference: recovery may keep producers of deleted records, which Kafka's forgets
		}
		o.note(metRecovery, how != "clean")
		o.note(exceptNotRecovered, how != drawn)
		err = o.log.Flush()
		o.options.Clean, o.options.LogStart, o.options.RecoveryPoint = how == "clean", start, o.log.RecoveryPoint()
		if how == "rescan" {
			o.options.RecoveryPoint = 0
		}
		if o.options.Clean {
			err = errors.Join(err, o.log.Close())
		} else {
			o.log.Abandon()
		}
		o.open()
		return "reopen " + how, "", err
	}
	return "commit", "", nil
}

// A sentBatch is a producer's batch, with the leader epoch and the number of batches in the log once it was appended.
type sentBatch struct {
	record.Batch
	epoch    storage.Epoch
	appended int
}

func (o *oracleRun) append(b record.Batch) (command, result string, err error) {
	options, origin, version := storage.AppendOptions{LeaderEpoch: o.epoch}, "CLIENT", 0
	if b.IsControl() {
		version = 1 + o.IntN(2)
		options.Origin, options.NewEpochPerTransaction, origin = storage.FromCoordinator, version == 2, "COORDINATOR"
	}
	if o.describe(b); o.log.Epochs().Latest() != o.epoch {
		storagetest.Must(o.T, o.log.AssignEpoch(o.epoch))
	}
	first := o.log.EndOffset()
	info, err := o.log.Append(slices.Clone(b), options)
	if err == nil && !info.Duplicate {
		o.appended = append(o.appended, batchSpan{first, first + storage.Offset(b.Count()) - 1})
	}
	if err == nil && !info.Duplicate && !b.IsControl() && b.ProducerID() >= 0 {
		o.retriable = append(o.retriable, sentBatch{b, o.epoch, len(o.appended)})
	}
	return fmt.Sprintf("append %d %s %d %x", o.epoch, origin, version, []byte(b)), fmt.Sprintf("%d-%d", info.BaseOffset, info.LastOffset), err
}

func (o *oracleRun) describe(b record.Batch) {
	o.batches += fmt.Sprintf(" [%d records, %d bytes, time %d", b.Count(), len(b), b.MaxTimestamp())
	if b.ProducerID() >= 0 {
		o.batches += fmt.Sprintf(", producer %d epoch %d sequence %d attributes %#x", b.ProducerID(), b.ProducerEpoch(), b.BaseSequence(), b.Attributes())
	}
	o.batches += "]"
}

func (o *oracleRun) timestamp() int64 {
	o.ticks++
	return max(o.ticks-o.Int64N(4), 1) * oracleTick
}

// producer picks one of three, and the epoch that it writes in. Only a client can be wrong; a leader has checked what it sends.
func (o *oracleRun) producer(mayBeWrong bool) (p storage.ProducerInfo, epoch int16) {
	id := o.Int64N(3)
	p, known := o.log.Producers().Get(id)
	if !known {
		p = storage.ProducerInfo{ProducerID: id, ProducerEpoch: 1, LastSequence: -1, CurrentTxnStart: -1}
	}
	if epoch = p.ProducerEpoch; o.rarely() {
		epoch++
	} else if mayBeWrong && o.rarely() {
		epoch = max(epoch-1, 0)
	}
	return p, epoch
}

func (o *oracleRun) data(mayBeWrong bool) record.Batch {
	b := record.NewBuilder()
	if p, epoch := o.producer(mayBeWrong); o.IntN(4) > 0 {
		if b.ProducerID, b.ProducerEpoch, b.BaseSequence = p.ProducerID, epoch, p.LastSequence+1; epoch != p.ProducerEpoch {
			b.BaseSequence = 0
		}
		if mayBeWrong && o.rarely() {
			b.BaseSequence += 1 + o.Int32N(3)
		}
		if transactional := p.ProducerID > 0; transactional != (mayBeWrong && o.rarely()) || !mayBeWrong && p.CurrentTxnStart >= 0 {
			b.Attributes = record.AttrTransactional
		}
	}
	size := o.IntN(20)
	if mayBeWrong && o.rarely() {
		size = o.IntN(250)
	}
	for range 1 + o.IntN(3) {
		b.Add(record.Record{Timestamp: o.timestamp(), Value: make([]byte, size)})
	}
	batch, err := b.Batch(nil)
	storagetest.Must(o.T, err)
	return batch
}

func (o *oracleRun) marker(mayBeWrong bool) record.Batch {
	p, epoch := o.producer(mayBeWrong)
	coordinator := max(p.CoordinatorEpoch, 1) + o.Int32N(2)
	if mayBeWrong && o.rarely() {
		coordinator--
	}
	return record.AppendEndTxnMarker(nil, p.ProducerID, epoch+int16(o.IntN(2)), o.IntN(3) == 0, coordinator, o.timestamp())
}

// fetched returns one or two batches of a leader. Their epoch can be below one in which this replica led and wrote nothing.
func (o *oracleRun) fetched() (batches []byte, spans []batchSpan) {
	next, epoch := o.log.EndOffset(), o.epoch // Quire would drop the files of deleted batches with a later one
	for e, err := range storage.Entries(o.log, o.log.StartOffset(), next) {
		storagetest.Must(o.T, err)
		epoch = record.Batch(e).LeaderEpoch()
	}
	switch {
	case o.rarely():
		next += o.between(1, 3) // compaction has left a gap
	case o.rarely() && o.boundary(next-1) > o.log.StartOffset():
		next, epoch = next-1, o.epoch
	}
	for range 1 + o.IntN(2) {
		b := o.data(false)
		if o.IntN(4) == 0 {
			b = o.marker(false)
		}
		if len(batches) > 0 && o.options.Config.IndexBytesMax < 100 {
			break // Kafka fails if a tiny index fills up within one append
		}
		if len(batches) > 0 && b.ProducerID() >= 0 && b.ProducerID() == record.Batch(batches).ProducerID() {
			break // it was made without knowing the first
		}
		if o.IntN(3) == 0 {
			epoch += storage.Epoch(o.IntN(int(o.epoch-epoch) + 2))
		}
		b.SetBaseOffset(next)
		b.SetLeaderEpoch(epoch)
		o.batches += fmt.Sprintf(" at %d in epoch %d", next, epoch)
		o.describe(b)
		spans = append(spans, batchSpan{next, b.LastOffset()})
		batches, next, o.epoch = append(batches, b...), b.LastOffset()+1, max(o.epoch, epoch)
	}
	return batches, spans
}

// state is what LogOracle.java prints for Kafka's log.
func (o *oracleRun) state(probe storage.Offset, ms int64) string {
	var s strings.Builder
	show := func(values ...any) {
		for _, v := range values {
			if err, failed := v.(error); failed {
				v = kafkaException(err)
			}
			if v != nil {
				fmt.Fprint(&s, " ", v)
			}
		}
	}
	l, start, end := o.log, o.log.StartOffset(), o.log.EndOffset()
	show("| offsets", start, end, "| stable", l.LastStableOffset(o.committed), "| segments")
	for _, segment := range l.Segments() {
		show(fmt.Sprint(segment.BaseOffset, ":", segment.Bytes))
	}
	show("| epoch ends", l.Epochs().Latest())
	for epoch := range o.epoch + 2 {
		found, offset := l.EndOffsetForEpoch(epoch)
		show(fmt.Sprint(found, ":", offset))
	}
	show("| epochs")
	for offset := start; offset < end; offset++ {
		show(l.Epochs().At(offset))
	}
	show("| producers")
	for _, p := range slices.SortedFunc(slices.Values(l.Producers().All()), func(a, b storage.ProducerInfo) int { return cmp.Compare(a.ProducerID, b.ProducerID) }) {
		show(p)
	}
	for _, r := range [][2]storage.Offset{{start, probe}, {probe, end}} {
		if show("| aborted"); start <= r[0] && r[0] < r[1] && r[1] <= end {
			aborted, err := l.AbortedTransactions(r[0], r[1])
			for _, a := range aborted {
				show(a)
			}
			show(err)
		}
	}
	at, err := l.OffsetForTime(ms)
	show("| time", at, err, "| read")
	d, err := l.Read(probe, storage.ReadOptions{MaxBytes: 1, Limit: end, MinOneBatch: true})
	defer d.Release()
	for _, region := range d.Regions {
		var bytes strings.Builder
		show(storagetest.ErrOf(region.WriteTo(&bytes)))
		b := record.Batch(bytes.String())
		show(fmt.Sprint(b.BaseOffset(), "-", b.LastOffset()), b.LeaderEpoch(), b.CRC())
	}
	show(err)
	return s.String()
}
