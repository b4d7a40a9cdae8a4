package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/backup/lostrecords"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/writer"
)

// LossOptions say where RestoreLoss finds the records.
type LossOptions struct {
	Store  Store
	Backup *Manifest // nil: in the stray directories of the brokers
	DryRun bool
	// Uncertain decides on the transactions whose outcome no marker proves.
	Uncertain lostrecords.Choice
	// Show, unless it is nil, gets each record of a dry run.
	Show func(*record.Record)

	tail *transfer.Tail // see TailRestorer
}

// A lossRestore is one attempt of RestoreLoss, in one leader epoch.
type lossRestore struct {
	cluster   *Cluster
	inventory *Inventory
	o         LossOptions
	loss      metadata.Incident
	from      record.Offset
	live      *source
	liveFrom  int64         // where the reading of the partition begins
	copiedMs  int64         // the time of the oldest copy
	found     bool          // a copy reaches the loss
	reached   record.Offset // the end of the longest copy
	result    *LossResult
}

// A LossResult says what RestoreLoss has done with the records that it found.
type LossResult struct {
	Counts lostrecords.Counts
	// AwaitsMarker means that a transaction with an uncertain outcome may still be open.
	AwaitsMarker bool
	// Refused counts the records that the topic does not take as it is configured. Counts lacks them. Refusal says what to change.
	Refused int64
	Refusal error
	// Warnings are sentences on why records may still be missing.
	Warnings []string
	// Unavailable means that the cluster has failed for longer than its Patience.
	Unavailable bool

	written     int64 // records, by all attempts
	bytesNeeded int   // the max.message.bytes that all records fit
}

func (r *lossRestore) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.result.Warnings, text) {
		r.result.Warnings = append(r.result.Warnings, text)
	}
}

// RestoreLoss appends the lost records to their partition. Package lostrecords chooses them, so a second call writes nothing.
// loss is one of inv.Incidents. Calls for different partitions may run at the same time.
func RestoreLoss(ctx context.Context, c *Cluster, inv *Inventory, loss metadata.Incident, o LossOptions) (result LossResult, err error) {
	if loss.Topic == "" {
		return result, errors.New("the loss is not of one partition")
	}
	err = c.Retry(ctx, func() int64 { return result.written }, func() (err error) {
		defer func() {
			if result.Unavailable = client.IsTransient(err); result.Unavailable {
				inv.routes.Store(nil)
			}
		}()
		r := &lossRestore{cluster: c, inventory: inv, o: o, loss: loss, from: max(loss.FirstOffset(), 0), result: &result}
		r.copiedMs, result.Warnings = loss.TimeMs, nil
		selection, copies, err := r.choose(ctx)
		if err != nil {
			return err
		}
		if decided := selection.Decide(); result.written == 0 { // a later attempt finds this call's own records
			result.Counts, result.AwaitsMarker = decided, selection.AwaitsMarker()
		}
		return r.write(ctx, selection, copies)
	})
	result.Counts[lostrecords.Restored] -= result.Refused
	return result, err
}

// findPartition sets r.live.
func (r *lossRestore) findPartition(ctx context.Context, v *client.View) (err error) {
	name := r.loss.Topic
	t := v.Topics[name]
	if t == nil || kmeta.UUID(t.TopicID).String() != r.loss.TopicID {
		return fmt.Errorf("the topic %s was deleted, or the client lacks Describe on it", name)
	}
	if t.IsInternal || name == schemasTopic {
		return fmt.Errorf("only the brokers write to %s; quire backup restore brings back group offsets and schemas", name)
	}
	topic := &sourceTopic{Topic: &Topic{Name: name}, id: t.TopicID, effective: map[string]string{}}
	r.live = &source{topic: topic, number: r.loss.Partition}
	if r.live.leader, r.live.epoch, err = v.Leader(name, r.live.number); err != nil {
		return err
	}
	return readConfigs(ctx, r.cluster, map[string]*sourceTopic{name: r.live.topic})
}

// choose reads the copies and the partition.
func (r *lossRestore) choose(ctx context.Context) (_ *lostrecords.Selection, copies []lostCopy, err error) {
	v := r.inventory.routes.Load()
	if v == nil {
		v, err = r.cluster.View(ctx)
		r.inventory.routes.Store(v)
	}
	if err == nil {
		err = r.findPartition(ctx, v)
	}
	if err != nil {
		return nil, nil, err
	}
	switch {
	case r.o.Backup != nil:
		copies, err = r.backupCopy()
	case r.o.tail != nil:
		copies = []lostCopy{{read: r.readTail}}
	default:
		copies = r.brokerCopies(v)
	}
	if err != nil {
		return nil, nil, err
	}
	start, err := r.cluster.ListOffset(ctx, r.live.log(), client.LogStart)
	if err != nil {
		return nil, nil, err
	}
	if r.liveFrom, err = r.firstUncommitted(ctx, start, max(start, int64(r.loss.FirstOffset()))); err != nil {
		return nil, nil, err
	}
	selection := lostrecords.New(r.selectionOptions(record.Offset(start)))
	for _, c := range copies {
		if err := r.addCopy(ctx, selection, c); err != nil {
			return nil, nil, err
		}
	}
	if !r.found && r.o.Backup == nil && r.o.tail == nil {
		return nil, nil, ErrNoCopy
	}
	if missing := max(r.reached, r.loss.From, record.Offset(start)); r.loss.Certain && missing < r.loss.To {
		r.warn("No copy has the offsets %d to %d of %s.", missing, r.loss.To-1, r.live)
	}
	return selection, copies, r.readLive(ctx, selection, r.liveFrom)
}

func (r *lossRestore) addCopy(ctx context.Context, selection *lostrecords.Selection, c lostCopy) error {
	var newestMs int64
	err := r.readCopy(ctx, c, func(b record.Batch) error {
		if b == nil {
			selection.AddGap()
			return nil
		}
		if b.LastOffset() >= r.from {
			newestMs, r.found = max(newestMs, b.MaxTimestamp()), true
		}
		r.reached = max(r.reached, b.LastOffset()+1)
		return selection.AddCopy(b)
	})
	selection.EndCopy(c.isTail)
	if c.isStray && newestMs > 0 {
		r.copiedMs = min(r.copiedMs, newestMs)
	}
	return err
}

// selectionOptions leaves the end open if a log has lost its end: the known one is a high watermark, which can lag.
func (r *lossRestore) selectionOptions(logStart record.Offset) lostrecords.Options {
	o := lostrecords.Options{
		LossID: r.loss.ID, From: r.from, To: math.MaxInt64, Before: math.MaxInt32, LogStart: logStart, Compacted: r.live.topic.compacted,
		Lookback: max(r.from-record.Offset(r.liveFrom), 0), Uncertain: r.o.Uncertain,
	}
	switch l := r.loss; {
	case l.Cause == metadata.LossElection:
		o.Before = l.Epoch
	case (l.Cause == metadata.LossGap || l.Cause == metadata.LossCorruption) && l.To >= 0:
		o.To = l.To
	}
	return o
}

// readLive reads the partition up to its high watermark, and then what was written meanwhile.
func (r *lossRestore) readLive(ctx context.Context, selection *lostrecords.Selection, from int64) (err error) {
	log := r.cluster.ReadLog(r.live.log(), from, from, nil)
	var records int64
	for range 2 {
		if log.End, err = r.cluster.ListOffset(ctx, r.live.log(), client.HighWatermark); err != nil {
			return err
		}
		for log.Offset < log.End {
			e, err := log.Next(ctx)
			if err == nil {
				r.markCommon(e)
				err = eachBatch(e, selection.AddLive)
			}
			if err != nil {
				return err
			}
			records += int64(e.Batch().Count())
		}
	}
	if r.live.topic.compacted && records < log.Offset-from {
		return r.checkTombstones()
	}
	return nil
}

// checkTombstones fails if compaction may have removed a tombstone that is newer than the copy.
func (r *lossRestore) checkTombstones() error {
	retentionMs, err := strconv.ParseInt(r.live.topic.effective["delete.retention.ms"], 10, 64)
	if err != nil {
		return fmt.Errorf("delete.retention.ms of %s: %w", r.loss.Topic, err)
	}
	copiedMs := r.copiedMs
	if r.o.Backup != nil {
		copiedMs = min(copiedMs, r.o.Backup.Time.UnixMilli())
	}
	if time.Now().UnixMilli()-copiedMs > retentionMs {
		return fmt.Errorf("the records are older than the delete.retention.ms of %s, so they could bring back keys that were deleted "+
			"since; to accept that, raise the setting", r.loss.Topic)
	}
	return nil
}

// write leaves the repetition of a failed write to RestoreLoss, which first reads what the partition has then.
func (r *lossRestore) write(ctx context.Context, selection *lostrecords.Selection, copies []lostCopy) (err error) {
	r.result.Refused, r.result.Refusal, r.result.bytesNeeded = 0, nil, 0
	o := writer.Options{KeepPartitions: true, Once: true, DryRun: r.o.DryRun, Reject: r.reject, Patience: r.cluster.Patience}
	if r.o.tail != nil { // retention has the same claim on these records in both clusters
		o.Timestamps = writer.KeepTimestamps
	}
	defer func() {
		if client.MayPass(err) || errors.Is(err, writer.ErrStalled) {
			err = client.Transient(err)
		}
		err = transfer.RequestError(err, "writing to %s", r.live)
	}()
	w, err := writer.Open(ctx, r.cluster.AdminAt(r.live.leader), r.loss.Topic, o)
	if err != nil {
		return err
	}
	if w.TopicID() != r.live.topic.id {
		return client.Transientf("the topic %s has changed", r.loss.Topic)
	}
	if !r.o.DryRun {
		defer func() { r.result.written += w.Result().Written }()
	}
	producer, sequence := selection.Producer()
	w.WriteAs(producer, r.live.number, sequence)
	take := func(b record.Batch) error {
		if b == nil {
			return nil
		}
		w.Codec = b.Codec()
		return selection.Take(b, func(lost *record.Record) error {
			if r.o.Show != nil {
				r.o.Show(lost)
			}
			again := writer.FromStored(lost)
			again.Partition = r.live.number
			return w.Write(ctx, again, again.Offset)
		})
	}
	for _, c := range copies {
		if err := r.readCopy(ctx, c, take); err != nil {
			return err
		}
	}
	return w.Flush(ctx)
}

func (r *lossRestore) reject(refusal *writer.Refusal) error {
	result, topic := r.result, r.loss.Topic
	result.Refused++
	advice := "; turn its schema validation off"
	switch size, tooLarge := errors.AsType[*writer.SizeError](refusal.Cause); {
	case tooLarge:
		result.bytesNeeded = max(result.bytesNeeded, size.Bytes)
		result.Refusal = fmt.Errorf("a record with the header %s is above the size limit; run quire topic config %s max.message.bytes=%d",
			lostrecords.Header, topic, result.bytesNeeded)
		return nil
	case errors.Is(refusal.Cause, writer.ErrExpired):
		advice = "; raise its retention.ms"
	case client.Is(refusal.Cause, kerr.InvalidTimestamp):
		advice = "; raise message.timestamp.before.max.ms above the records' age"
	case !r.validatesSchemas():
		advice = ""
	}
	result.Refusal = cmp.Or(result.Refusal, fmt.Errorf("%s refuses a record: %w%s", topic, refusal.Cause, advice))
	return nil
}

func (r *lossRestore) validatesSchemas() bool {
	return slices.ContainsFunc(config.ValidationKeys, func(key string) bool { return metadata.IsTrue(r.live.topic.effective[key]) })
}

// LoadBefore returns the manifest of the newest finished backup whose point is before a time.
func (s Store) LoadBefore(ctx context.Context, limit time.Time) (*Manifest, error) {
	runs, err := s.runs(ctx, 1)
	if err != nil {
		return nil, err
	}
	for _, r := range slices.Backward(runs) {
		if !r.finished() {
			continue
		}
		if m, err := s.Load(ctx, r.id); err != nil || m.Time.Before(limit) {
			return m, err
		}
	}
	return nil, fmt.Errorf("the store has no backup from before %s", limit.UTC().Format(time.RFC3339))
}
