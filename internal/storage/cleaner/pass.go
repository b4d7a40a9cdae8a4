package cleaner

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/producer"
)

// A copyPass copies the retained records of a group of segments:
//
//	data of an aborted transaction   is removed
//	a transaction marker             is removed once its transaction has no data left and its delete horizon has passed
//	other data                       is removed if it has no key, if the map has a later offset for its key, or if it
//	                                 is a tombstone whose delete horizon has passed
//
// A batch gets its delete horizon (KIP-534) when it first survives a cleaning with a tombstone, or with a marker that
// has no data left. The horizon is delete.retention.ms later, so a consumer that reads the whole log within that time
// sees both.
//
// A batch without retained records is removed, unless it is the last of a known producer or of the round. Its header
// then stays, to preserve the sequence number and the offset. A batch that retains all its records is copied unchanged.
type copyPass struct {
	*cleanRound
	group []*storage.Segment
	txns  *txnTracker
	end   Offset // records from this offset on are retained
	last  map[int64]producer.LastRecord
	outs  []*storage.CleanedSegment

	// Used by the reader:
	keepsLegacyTombstones bool // in the current segment
	markers               record.Reader
	// Used while writing:
	pacer      pacer
	seen, kept int64 // records
	before     int64 // bytes of the group
	after      int64 // bytes of the outputs, once they are sealed
	modified   int64 // modification time of the group's last segment, in ms
	// Used by the committer:
	queuedBytes int64 // its share of commitQueueBytes
	failed      error
}

// begin starts the next output segment.
func (p *copyPass) begin(base Offset) error {
	o, err := p.compaction.NewSegment(base, p.out)
	if err != nil {
		return err
	}
	p.outs = append(p.outs, o)
	return nil
}

// add writes a batch to the output. It starts another segment if the group turns out not to fit into one.
func (p *copyPass) add(b []byte) error {
	o := p.outs[len(p.outs)-1]
	overLimit := p.outputLimit > 0 && o.Size() > 0 && o.Size()+int64(len(b)) > p.outputLimit
	if e := record.Entry(b); overLimit || !o.Fits(len(b), e.LastOffset()) {
		if err := o.Flush(); err != nil {
			return err
		}
		if err := p.begin(e.BaseOffset()); err != nil {
			return err
		}
		o = p.outs[len(p.outs)-1]
	}
	if err := p.pacer.count(p.cleanRound, len(b)); err != nil {
		return err
	}
	return o.Append(b)
}

// classify decides what can be decided from an entry's header. It is called in log order.
func (p *copyPass) classify(e record.Entry, v *treatment) (bool, error) {
	if e.Magic() < 2 {
		v.keepLegacyTombstones = p.keepsLegacyTombstones || e.LastOffset() >= p.purgeLimit()
		return true, nil
	}
	b := e.Batch()
	if b.IsControl() {
		var err error
		if v.orphanMarker, v.abortedTxn, err = p.txns.marker(b, &p.markers); err != nil {
			return false, err
		}
		v.drop = v.orphanMarker && p.expired(b)
	} else {
		v.drop = p.txns.data(b)
	}
	v.keepHeader = p.isLast(b) || b.LastOffset()+1 == p.end
	return true, nil
}

// work filters an entry's records, and rebuilds the batch if it changes.
func (p *copyPass) work(w *worker, u *chunk, e *chunkEntry, decompressMax int) {
	if e.large && decompressMax < decompressedBatchMax {
		return
	}
	e.outcome = outcome{outAt: len(u.out)}
	entry := u.entry(e)
	switch {
	case entry.Magic() < 2:
		e.err = p.legacy(w, u, e, decompressMax)
	case e.drop:
		e.seen = int64(entry.Batch().Count())
		p.empty(u, e)
	case entry.Batch().IsControl():
		e.err = p.control(w, u, e)
	default:
		e.err = p.data(w, u, e, decompressMax)
	}
	e.outBytes = len(u.out) - e.outAt
	if decompressMax < decompressedBatchMax && isTooLarge(e.err) {
		e.err, e.large = nil, true
	}
}

// write writes the retained batches of a chunk.
func (p *copyPass) write(w *worker, u *chunk) error {
	for i := range u.entries {
		e := &u.entries[i]
		if e.large && e.err == nil {
			p.work(w, u, e, decompressedBatchMax)
		}
		if e.err != nil {
			return p.entryError(u, e, e.err)
		}
		p.seen += e.seen
		p.kept += e.kept
		b := []byte(u.entry(e))
		switch e.action {
		case removeBatch:
			continue
		case copyRebuilt:
			b = u.out[e.outAt : e.outAt+e.outBytes]
		}
		if err := p.add(b); err != nil {
			return err
		}
		if e.abortedTxn != nil {
			o := p.outs[len(p.outs)-1]
			o.AppendAborted(*e.abortedTxn)
		}
	}
	return nil
}

// empty removes a batch, but keeps its header if that is needed.
func (p *copyPass) empty(u *chunk, e *chunkEntry) {
	if e.keepHeader {
		u.out = record.AppendEmpty(u.out, u.entry(e).Batch())
		e.action = copyRebuilt
	}
}

// A batchFilter says which records of a batch are removed.
type batchFilter struct {
	removed, tombstones int  // removed records, and retained tombstones
	expired             bool // the batch's delete horizon has passed
	setsHorizon         bool // the batch gets a delete horizon now
}

// choose decides about a batch that lies wholly in the round, given its numbers of dead records and live tombstones.
func (c *cleanRound) choose(b record.Batch, dead, tombs int) batchFilter {
	ch := batchFilter{removed: dead, tombstones: tombs, expired: c.expired(b)}
	if ch.expired {
		ch.removed, ch.tombstones = dead+tombs, 0
	}
	ch.setsHorizon = ch.tombstones > 0 && !b.HasDeleteHorizon()
	return ch
}

// rebuilds reports whether the batch is neither removed nor copied unchanged.
func (ch *batchFilter) rebuilds(b record.Batch) bool {
	return ch.removed != int(b.Count()) && (ch.removed > 0 || ch.setsHorizon)
}

// data filters a data batch that was not aborted.
func (p *copyPass) data(w *worker, u *chunk, e *chunkEntry, decompressMax int) (err error) {
	b := u.entry(e).Batch()
	count := int(b.Count())
	marked := p.marks.covers(b.BaseOffset(), b.LastOffset()) && b.LastOffset() < p.end
	var ch batchFilter
	var keep func(s *record.Scanner) bool
	if marked {
		dead, tombs := p.marks.tally(b.BaseOffset(), b.LastOffset())
		ch = p.choose(b, dead, tombs)
		keep = func(s *record.Scanner) bool {
			o := s.Offset()
			return o < b.BaseOffset() || o > b.LastOffset() || !p.marks.isDead(o) && !(ch.expired && p.marks.isTomb(o))
		}
	} else {
		defer w.scanner.Close()
		if err := w.scanKeys(&p.m, b, decompressMax); err != nil {
			return err
		}
		if ch, err = p.lookUp(w, b); err != nil {
			return err
		}
		keep = func(s *record.Scanner) bool { return w.keeps[s.Index()/64]&(1<<(s.Index()%64)) != 0 }
	}
	e.seen, e.kept = int64(count), int64(count-ch.removed)
	switch {
	case ch.removed == count:
		p.empty(u, e)
		return nil
	case !ch.rebuilds(b):
		e.action = copyBatch
		return nil
	}
	if marked {
		defer w.scanner.Close()
		if err := w.scanner.Reset(b, decompressMax); err != nil {
			return err
		}
	}
	w.scanner.Level = p.level(b)
	switch u.out, err = w.scanner.Rewrite(u.out, ch.setsHorizon, p.horizon(), keep); {
	case err == nil:
		e.action = copyRebuilt
	case errors.Is(err, record.ErrStrayOffset):
		e.action, e.kept, err = copyBatch, e.seen, nil
	}
	return err
}

// lookUp filters the batch in w.scanner by looking up each key, and sets the bits of w.keeps. If the round ends inside the
// batch, tombstones beyond that point are retained even after the delete horizon.
func (p *copyPass) lookUp(w *worker, b record.Batch) (ch batchFilter, err error) {
	ch.expired = p.expired(b)
	w.keeps = w.keeps[:0]
	n := 0 // records decided about
	decide := func(keys []hashedKey) {
		w.prefetched += p.m.prefetch(keys)
		for i := range keys {
			if n%64 == 0 {
				w.keeps = append(w.keeps, 0)
			}
			switch k := &keys[i]; {
			case k.offset >= b.BaseOffset() && k.offset <= b.LastOffset() && !p.retains(k, !ch.expired):
				ch.removed++
			default:
				w.keeps[n/64] |= 1 << (n % 64)
				if k.kind == tombstone {
					ch.tombstones++
				}
			}
			n++
		}
	}
	keys := w.keys[:0]
	for w.scanner.Next() {
		if keys = append(keys, w.scannedKey(&p.m)); len(keys) == prefetchKeys {
			decide(keys)
			keys = keys[:0]
		}
	}
	decide(keys)
	ch.setsHorizon = ch.tombstones > 0 && !b.HasDeleteHorizon()
	return ch, w.scanner.Err()
}

// control copies a control batch, and gives it a delete horizon if it needs one.
func (p *copyPass) control(w *worker, u *chunk, e *chunkEntry) error {
	b := u.entry(e).Batch()
	if err := w.reader.Reset(b, wholeEntryMax()); err != nil {
		return err
	}
	setsHorizon := e.orphanMarker
	w.records, w.headers = w.records[:0], w.headers[:0]
	for w.reader.Next() {
		r := w.reader.Record()
		setsHorizon = setsHorizon || r.Value == nil
		w.take(r)
	}
	if err := w.reader.Err(); err != nil {
		return err
	}
	e.seen, e.kept = int64(b.Count()), int64(len(w.records))
	switch {
	case len(w.records) == 0:
		p.empty(u, e)
		return nil
	case !setsHorizon || b.HasDeleteHorizon():
		e.action = copyBatch
		return nil
	}
	bld := w.builder
	bld.BaseOffset, bld.LeaderEpoch, bld.Codec = b.BaseOffset(), b.LeaderEpoch(), b.Codec()
	bld.ProducerID, bld.ProducerEpoch, bld.BaseSequence = b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()
	bld.LastOffsetDelta = b.LastOffsetDelta()
	const kept = record.AttrLogAppendTime | record.AttrTransactional | record.AttrControl
	bld.Attributes = b.Attributes()&kept | record.AttrDeleteHorizon
	bld.DeleteHorizon = p.horizon()
	return w.build(u, e)
}

// isLast reports whether a batch is the last one of a known producer.
func (p *copyPass) isLast(b record.Batch) bool {
	if !b.HasProducer() {
		return false
	}
	last, known := p.last[b.ProducerID()]
	switch {
	case !known:
		return false
	case last.LastDataOffset >= 0:
		return b.LastOffset() == last.LastDataOffset
	}
	return b.IsControl() && b.ProducerEpoch() == last.ProducerEpoch
}

// retains reports whether a data record is retained. A tombstone also needs keepsTombstone.
func (p *copyPass) retains(k *hashedKey, keepsTombstone bool) bool {
	if k.offset >= p.end {
		return true
	}
	if k.kind == withoutKey || k.kind == tombstone && !keepsTombstone {
		return false
	}
	return k.offset >= p.m.get(k)
}

// take holds a record until build. Its key and value are not copied, but its header list is, because the reader reuses
// that.
func (w *worker) take(r *record.Record) {
	kept := *r
	if n := len(r.Headers); n > 0 {
		w.headers = append(w.headers, r.Headers...)
		kept.Headers = w.headers[len(w.headers)-n:]
	}
	w.records = append(w.records, kept)
}

// build encodes the records from take. The caller has set the builder's header fields.
func (w *worker) build(u *chunk, e *chunkEntry) (err error) {
	for i := range w.records {
		w.builder.AddAt(int32(w.records[i].Offset-w.builder.BaseOffset), w.records[i])
	}
	if u.out, err = w.builder.Batch(u.out); err == nil {
		e.action = copyRebuilt
	}
	return err
}

// legacy filters a message of format 0 or 1, or the messages that it wraps. The retained ones become a format 2 batch.
func (p *copyPass) legacy(w *worker, u *chunk, e *chunkEntry, decompressMax int) error {
	entry := u.entry(e)
	if err := w.reader.ResetEntry(entry, min(decompressMax, wholeEntryMax())); err != nil {
		return err
	}
	tombstones := false
	w.records, w.headers = w.records[:0], w.headers[:0]
	for w.reader.Next() {
		r := w.reader.Record()
		e.seen++
		if k := p.m.hashed(r.Key, r.Offset, r.Value == nil); p.retains(&k, e.treatment.keepLegacyTombstones) {
			tombstones = tombstones || r.Value == nil
			w.take(r)
		}
	}
	if err := w.reader.Err(); err != nil || len(w.records) == 0 {
		return err
	}
	e.kept = int64(len(w.records))
	slices.SortStableFunc(w.records, func(a, b record.Record) int { return cmp.Compare(a.Offset, b.Offset) })
	for i := range w.records[1:] {
		if w.records[i].Offset == w.records[i+1].Offset { // a batch cannot repeat an offset
			e.action, e.kept = copyBatch, e.seen
			return nil
		}
	}
	bld := w.builder
	bld.BaseOffset, bld.LeaderEpoch, bld.Codec = w.records[0].Offset, -1, entry.Codec()
	bld.ProducerID, bld.ProducerEpoch, bld.BaseSequence = -1, -1, -1
	bld.LastOffsetDelta, bld.Attributes = 0, 0
	if entry.IsLogAppendTime() {
		bld.Attributes |= record.AttrLogAppendTime
	}
	if tombstones {
		bld.Attributes |= record.AttrDeleteHorizon
		bld.DeleteHorizon = p.horizon()
	}
	return w.build(u, e)
}

// seal completes and fsyncs the outputs.
func (p *copyPass) seal() error {
	for _, o := range p.outs {
		if err := o.Seal(p.modified, p.workers > 0); err != nil {
			return err
		}
		p.after += o.Size()
	}
	return nil
}

// swap replaces the group with the sealed outputs.
func (p *copyPass) swap() error {
	return p.compaction.Replace(p.group, p.outs, fmt.Sprintf("%d segments of %d bytes became %d of %d, %d of %d records (cleaned up to %d)",
		len(p.group), p.before, len(p.outs), p.after, p.kept, p.seen, p.end))
}

// remove deletes the outputs that were not swapped into the log.
func (p *copyPass) remove() {
	for _, o := range p.outs {
		o.Discard()
	}
}
