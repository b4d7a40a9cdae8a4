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
	verifications map[int64]*Verification // by producer id: transactions about to open
	at            *logfile.Dir
	byID          map[int64]*entry
	txns          txnSet
	end           Offset   // the state is that of the log below end
	snapshots     []Offset // of the .snapshot files that exist, ascending
	snapped       Offset   // the state at this offset was written to a file, or needs none
	windows       []Offset // of the .window files that exist
	windowed      Offset   // the .window file of this offset is of this state when that is at the same; -1: none is
	reader        record.Reader
}

// New returns an empty State for a log whose directory has .snapshot and .window files at these offsets, ascending.
func New(dir *logfile.Dir, snapshots, windows []Offset) *State {
	return &State{at: dir, byID: map[int64]*entry{}, snapshots: snapshots, windows: windows, windowed: -1}
}

// Apply records a batch that is in the log, without checks. The header is enough, except of a control batch. If the batch aborts
// a transaction, Apply returns its index entry. newEpochs is Rules.NewEpochPerTransaction.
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
	m, ok, _ := readMarker(b, &ps.reader) // a malformed marker that some leader accepted is skipped
	if !ok {
		return index.AbortedTxn{}, false
	}
	ps.RevokeVerification(id, b.ProducerEpoch(), newEpochs)
	done, ok := ps.entryOf(id).addMarker(b, m)
	if !ok {
		return index.AbortedTxn{}, false
	}
	a := index.AbortedTxn{ProducerID: id, FirstOffset: done.first, LastOffset: done.last, LastStableOffset: ps.txns.stableAfter(done)}
	ps.txns.complete(done)
	return a, done.aborted
}

func (ps *State) entryOf(id int64) *entry {
	p := ps.byID[id]
	if p == nil {
		p = newEntry(id)
		ps.byID[id] = p
	}
	return p
}

// EndOffset is the offset below which the state reflects the log.
func (ps *State) EndOffset() Offset { return ps.end }

// SetEndOffset records that every batch below end was applied.
func (ps *State) SetEndOffset(end Offset) { ps.end = end }

// LastStableOffset is the first offset of the earliest transaction that is open or whose marker is not below hw; at most hw.
func (ps *State) LastStableOffset(hw Offset) Offset { return ps.txns.lastStable(hw) }

// AdvanceLogStart records a new log start offset. No snapshot is needed there.
func (ps *State) AdvanceLogStart(start Offset) {
	ps.txns.forgetBelow(start)
	if len(ps.snapshots) == 0 {
		ps.snapped = max(ps.snapped, start)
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
	before := ps.snapped
	if err := ps.TakeSnapshot(true); err != nil {
		return false, err
	}
	return ps.snapped != before, ps.saveWindow()
}

// Expire forgets the producers without an open transaction, and the verifications, that were last active at or before cutoff (ms).
func (ps *State) Expire(cutoff int64) {
	maps.DeleteFunc(ps.byID, func(_ int64, p *entry) bool { return p.expired(cutoff) })
	maps.DeleteFunc(ps.verifications, func(_ int64, v *Verification) bool { return v.began <= cutoff })
}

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
	ps.end, ps.snapped, ps.windowed = end, 0, -1
}

// adopt takes producers from a snapshot, but those that now are expired.
func (ps *State) adopt(all []*entry, cutoff int64) {
	for _, p := range all {
		if p.expired(cutoff) {
			continue
		}
		ps.byID[p.id] = p
		if p.txnStart >= 0 {
			ps.txns.begin(p.id, p.txnStart)
		}
	}
}

// LoadSnapshot makes the state that of the newest usable snapshot at or below end and above start, or the empty one. Unusable
// snapshots are removed. It returns a note of what was wrong with them, for an event.
func (ps *State) LoadSnapshot(start, end Offset, cutoff int64) (notes []string, err error) {
	ps.Reset(start)
	ps.snapped = start // a log without records needs no file that says so
	for i := len(ps.snapshots) - 1; i >= 0; i-- {
		offset := ps.snapshots[i]
		if offset > end || offset <= start {
			continue
		}
		name := logfile.Name(offset, logfile.SnapshotSuffix)
		b, err := vfs.ReadFile(ps.at.FS, ps.at.Path(name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return notes, err
		}
		all, err := parseSnapshot(b)
		if err != nil {
			notes = append(notes, name+": "+err.Error())
			if err := ps.RemoveSnapshots(func(o Offset) bool { return o == offset }); err != nil {
				return notes, err
			}
			continue
		}
		ps.adopt(all, cutoff)
		ps.end, ps.snapped = offset, offset
		return notes, nil
	}
	return notes, nil
}

// TakeSnapshot writes the state at end, unless a file has it. A full disk is no error: older snapshots and the log suffice.
func (ps *State) TakeSnapshot(sync bool) error {
	if ps.end <= ps.snapped {
		return nil
	}
	err := writeSnapshot(ps.at, ps.end, appendSnapshot(nil, ps.byID), sync)
	if err != nil {
		_ = ps.at.FS.Remove(ps.at.Path(logfile.Name(ps.end, logfile.SnapshotSuffix)))
		if vfs.Exhausted(err) {
			return nil
		}
		return err
	}
	if i, found := slices.BinarySearch(ps.snapshots, ps.end); !found {
		ps.snapshots = slices.Insert(ps.snapshots, i, ps.end)
	}
	ps.snapped = ps.end
	return nil
}

// RemoveSnapshots unlinks the files whose offset which picks.
func (ps *State) RemoveSnapshots(which func(Offset) bool) error {
	var errs error
	ps.snapshots = slices.DeleteFunc(ps.snapshots, func(o Offset) bool {
		if !which(o) {
			return false
		}
		if err := ps.at.FS.Remove(ps.at.Path(logfile.Name(o, logfile.SnapshotSuffix))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = errors.Join(errs, err)
		}
		if o == ps.snapped {
			ps.snapped = 0
		}
		return true
	})
	return errs
}

// A Info is what a log knows of a producer.
type Info struct {
	ProducerID       int64
	ProducerEpoch    int16
	LastSequence     int32
	LastTimestamp    int64
	CoordinatorEpoch int32
	CurrentTxnStart  Offset // -1: none open
}

// A LastRecord is where a producer that is known wrote last.
type LastRecord struct {
	LastDataOffset Offset // of its data; -1: its newest epoch has none
	ProducerEpoch  int16
}

// LastRecords says where each known producer wrote last: those batches keep what is known of it.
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

// Producer is what the log knows of one producer; false: nothing.
func (ps *State) Producer(id int64) (Info, bool) {
	p := ps.byID[id]
	if p == nil {
		return Info{}, false
	}
	return p.info(), true
}

// Install durably adopts another replica's snapshot, after Reset to its offset. A damaged one is skipped, as a local one would be.
func (ps *State) Install(snapshot []byte, cutoff int64) error {
	if all, err := parseSnapshot(snapshot); err == nil {
		ps.adopt(all, cutoff)
	}
	if err := ps.TakeSnapshot(true); err != nil {
		return err
	}
	return ps.at.Sync()
}
