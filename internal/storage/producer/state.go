package producer

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// State is what one log knows of its producers: Kafka's ProducerStateManager. The caller serialises all calls except
// LastStableOffset, which has its own lock so that a fetch never waits for a write.
type State struct {
	verifications  map[int64]*Verification // by producer id: transactions about to open
	dir            *logfile.Dir
	byID           map[int64]*entry
	txns           txnSet
	end            Offset         // the state is that of the log below end
	snapshots      []Offset       // of the .snapshot files that exist, ascending
	snapshotOffset Offset         // the state at this offset has a snapshot, or needs none
	windows        []Offset       // of the .window files that exist
	reader         *record.Reader // for markers; see markerReader
}

// New returns an empty State for a log whose directory has .snapshot and .window files at these offsets, ascending.
func New(dir *logfile.Dir, snapshots, windows []Offset) *State {
	return &State{dir: dir, snapshots: snapshots, windows: slices.Compact(windows)}
}

// Apply records a batch that is in the log, without checks. Only a control batch must be whole; the header of any other
// is enough. If the batch aborts a transaction, Apply returns its index entry. newEpochs is
// Rules.NewEpochPerTransaction.
func (ps *State) Apply(b record.Batch, newEpochs bool) (_ index.AbortedTxn, aborted bool) {
	if !b.HasProducer() {
		return index.AbortedTxn{}, false
	}
	id := b.ProducerID()
	if !b.IsControl() {
		delete(ps.verifications, id)
		if p := ps.entryOf(id); p.addData(b) {
			ps.txns.begin(id, p.txnStart)
		}
		return index.AbortedTxn{}, false
	}
	m, ok, _ := readMarker(b, ps.markerReader()) // a malformed marker that some leader accepted is skipped
	if !ok {
		return index.AbortedTxn{}, false
	}
	ps.RevokeVerification(id, b.ProducerEpoch(), newEpochs)
	done, ok := ps.entryOf(id).addMarker(b, m)
	if !ok {
		return index.AbortedTxn{}, false
	}
	a := index.AbortedTxn{
		ProducerID: id, FirstOffset: done.first, LastOffset: done.last, LastStableOffset: ps.txns.stableAfter(done),
	}
	ps.txns.complete(done)
	return a, done.aborted
}

// markerReader is created on first use, because most logs have no transactions.
func (ps *State) markerReader() *record.Reader {
	if ps.reader == nil {
		ps.reader = new(record.Reader)
	}
	return ps.reader
}

func (ps *State) add(p *entry) {
	if ps.byID == nil {
		ps.byID = map[int64]*entry{}
	}
	ps.byID[p.id] = p
}

func (ps *State) entryOf(id int64) *entry {
	p := ps.byID[id]
	if p == nil {
		p = newEntry(id)
		ps.add(p)
	}
	return p
}

// EndOffset is the offset below which the state reflects the log.
func (ps *State) EndOffset() Offset { return ps.end }

// SetEndOffset records that every batch below end was applied.
func (ps *State) SetEndOffset(end Offset) { ps.end = end }

// LastStableOffset is the first offset of the earliest transaction that is open or whose marker is not below hw; at
// most hw.
func (ps *State) LastStableOffset(hw Offset) Offset { return ps.txns.lastStable(hw) }

// AdvanceLogStart records a new log start offset. No snapshot is needed there.
func (ps *State) AdvanceLogStart(start Offset) {
	ps.txns.forgetBelow(start)
	if len(ps.snapshots) == 0 {
		ps.snapshotOffset = max(ps.snapshotOffset, start)
	}
}

// Snapshots lists the offsets of the .snapshot files, ascending. The slice is valid until the next call that changes them.
func (ps *State) Snapshots() []Offset { return ps.snapshots }

// ForgetSnapshot reports whether there is a snapshot at offset, and leaves its file for the caller to delete.
func (ps *State) ForgetSnapshot(offset Offset) bool {
	i, found := slices.BinarySearch(ps.snapshots, offset)
	if found {
		ps.snapshots = slices.Delete(ps.snapshots, i, i+1)
	}
	return found
}

// Save writes the snapshot and the window of a clean shutdown. created means that the directory needs an fsync.
func (ps *State) Save() (created bool, err error) {
	before := ps.snapshotOffset
	if err := ps.TakeSnapshot(true); err != nil {
		return false, err
	}
	return ps.snapshotOffset != before, nil
}

// Expire forgets the producers without an open transaction, and the verifications, that were last active at or before
// cutoff (ms).
func (ps *State) Expire(cutoff int64) {
	maps.DeleteFunc(ps.byID, func(_ int64, p *entry) bool { return p.expired(cutoff) })
	maps.DeleteFunc(ps.verifications, func(_ int64, v *Verification) bool { return v.began <= cutoff })
}

// Len counts the producers.
func (ps *State) Len() int { return len(ps.byID) }

// All describes every producer, in no order.
func (ps *State) All() []Info {
	infos := make([]Info, 0, len(ps.byID))
	for _, p := range ps.byID {
		infos = append(infos, p.info())
	}
	return infos
}

// Reset forgets every producer.
func (ps *State) Reset(end Offset) {
	clear(ps.byID)
	ps.txns.clear()
	ps.end, ps.snapshotOffset = end, 0
}

// restore adds the producers of a snapshot, except those that have expired.
func (ps *State) restore(all []*entry, cutoff int64) {
	for _, p := range all {
		if p.expired(cutoff) {
			continue
		}
		ps.add(p)
		if p.txnStart >= 0 {
			ps.txns.begin(p.id, p.txnStart)
		}
	}
}

// LoadSnapshot resets the state to the newest valid snapshot in (start, end], or to the empty state. It removes invalid
// snapshots, and returns a note on each.
func (ps *State) LoadSnapshot(start, end Offset, cutoff int64) (notes []string, err error) {
	ps.Reset(start)
	ps.snapshotOffset = start // an empty log needs no snapshot
	for i := len(ps.snapshots) - 1; i >= 0; i-- {
		offset := ps.snapshots[i]
		if offset > end || offset <= start {
			continue
		}
		name := logfile.Name(offset, logfile.SnapshotSuffix)
		b, err := vfs.ReadFile(ps.dir.FS, ps.dir.Path(name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return notes, err
		}
		all, err := parseSnapshot(b)
		if err != nil {
			notes = append(notes, "snapshot removed, and producers are read from the batches: "+name+": "+err.Error())
			if err := ps.RemoveSnapshots(func(o Offset) bool { return o == offset }); err != nil {
				return notes, err
			}
			continue
		}
		ps.restore(all, cutoff)
		ps.end, ps.snapshotOffset = offset, offset
		ofWindow, err := ps.restoreWindow()
		return append(notes, ofWindow...), err
	}
	return notes, nil
}

// TakeSnapshot writes the state at end, unless a file has it. A full disk is no error: older snapshots and the log suffice.
func (ps *State) TakeSnapshot(sync bool) error {
	if ps.end <= ps.snapshotOffset {
		return nil
	}
	if err := ps.saveWindow(sync); err != nil {
		return err
	}
	// The write is not atomic: a torn file fails its checksum, and the previous snapshot is used.
	if ok, err := ps.writeOptional(logfile.SnapshotSuffix, appendSnapshot(nil, ps.byID), sync); !ok {
		return err
	}
	if i, found := slices.BinarySearch(ps.snapshots, ps.end); !found {
		ps.snapshots = slices.Insert(ps.snapshots, i, ps.end)
	}
	ps.snapshotOffset = ps.end
	return nil
}

// writeOptional writes the file of the end offset, and removes it again if that fails. A full disk is no error.
func (ps *State) writeOptional(suffix string, content []byte, sync bool) (written bool, _ error) {
	name := logfile.Name(ps.end, suffix)
	err := ps.dir.Write(name, content, sync)
	if err == nil {
		return true, nil
	}
	_ = ps.dir.Remove(name) // a torn file that stays fails its checksum
	if vfs.Exhausted(err) {
		return false, nil
	}
	return false, err
}

// RemoveSnapshots unlinks the snapshots whose offset which accepts.
func (ps *State) RemoveSnapshots(which func(Offset) bool) error {
	var errs error
	ps.snapshots = slices.DeleteFunc(ps.snapshots, func(o Offset) bool {
		if !which(o) {
			return false
		}
		errs = errors.Join(errs, ps.dir.Remove(logfile.Name(o, logfile.SnapshotSuffix)))
		if o == ps.snapshotOffset {
			ps.snapshotOffset = 0
		}
		return true
	})
	return errors.Join(errs, ps.removeWindows(ps.lacksSnapshot))
}

// Info describes a producer.
type Info struct {
	ProducerID       int64
	ProducerEpoch    int16
	LastSequence     int32
	LastTimestamp    int64
	CoordinatorEpoch int32
	CurrentTxnStart  Offset // -1: none open
}

// A LastRecord is a producer's latest write.
type LastRecord struct {
	LastDataOffset Offset // -1 if its latest epoch has no data
	ProducerEpoch  int16
}

// LastRecords returns the latest write of each producer. Compaction keeps those batches, so that the state can be
// rebuilt.
func (ps *State) LastRecords() map[int64]LastRecord {
	all := make(map[int64]LastRecord, len(ps.byID))
	for id, p := range ps.byID {
		last := LastRecord{-1, p.epoch}
		if n := len(p.sent); n > 0 {
			last.LastDataOffset = p.sent[n-1].lastOffset
		}
		all[id] = last
	}
	return all
}

// Producer describes one producer, if the log knows it.
func (ps *State) Producer(id int64) (Info, bool) {
	p := ps.byID[id]
	if p == nil {
		return Info{}, false
	}
	return p.info(), true
}

// Install durably adopts another replica's snapshot, after Reset to its offset. A damaged one is skipped, as a local
// one would be.
func (ps *State) Install(snapshot []byte, cutoff int64) error {
	if all, err := parseSnapshot(snapshot); err == nil {
		ps.restore(all, cutoff)
	}
	if err := ps.TakeSnapshot(true); err != nil {
		return err
	}
	return ps.dir.Sync()
}
