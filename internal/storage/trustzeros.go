package storage

import (
	"errors"
	"os"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Recovery takes a sector of zeros for one that never reached the disk. That would be wrong where a record has such zeros. So a flush
// that covers one stores its end offset before it counts, as each flush of the metadata log does. Without it, a replica whose
// last write is damaged would not be in doubt, and could be elected without acknowledged records that another replica has.

// zeroWrites tracks those records in a durable log.
type zeroWrites struct {
	// Log.mu guards these two.
	written   uint64 // writes with a sector of zeros
	endsBlank bool   // the last write has begun a sector with zeros, which the next write will fill

	mu      lock.Mutex // taken after the log's locks, and held while the offset is stored
	covered uint64     // the writes that the stored offset covers
	named   bool       // the file's name is durable
}

// noteZeros takes batches that lie at pos in a segment, and are not flushed yet. Log.mu is held.
func (t *endTrust) noteZeros(batches []byte, pos int64) {
	if t.metadata || !t.config.Load().Durable() {
		return
	}
	hasBlank, endsBlank := logfile.MayLookUnwritten(batches, pos)
	t.zeros.endsBlank = endsBlank
	if hasBlank {
		t.zeros.written++
	}
}

// countZeros returns the writes that an fsync must cover if it begins now. Log.mu is held.
func (t *endTrust) countZeros() uint64 {
	z := &t.zeros
	if z.endsBlank {
		z.written++
		z.endsBlank = false
	}
	return z.written
}

// coverAllZeros precedes the loss of the log's journal entries without a flush. Log.mu is held.
func (t *endTrust) coverAllZeros() error {
	return t.coverZeros(t.log.EndOffset(), t.countZeros(), true)
}

// coverZeros follows an fsync up to end, which began after that many writes and covered all of them or some.
// A full disk must not stop a flush, so the next one tries again.
func (t *endTrust) coverZeros(end Offset, written uint64, all bool) error {
	z := &t.zeros
	z.mu.Lock()
	defer z.mu.Unlock()
	if written <= z.covered {
		return nil
	}
	stored, err := z.store(t.dir, end)
	if vfs.Exhausted(err) && !vfs.NoDescriptor(err) {
		return nil
	}
	if err == nil && stored && all {
		z.covered = written
	}
	return err
}

// store leaves the file empty if the disk has no room for the offset. An empty file covers every offset.
func (z *zeroWrites) store(dir *logfile.Dir, end Offset) (stored bool, _ error) {
	f, err := dir.FS.OpenFile(dir.Path(syncedEndName), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return false, err
	}
	err = writeSyncedEnd(f, end)
	stored = err == nil
	if vfs.Exhausted(err) {
		err = cutDurably(f, 0)
	}
	if err := errors.Join(err, f.Close()); err != nil || z.named {
		return stored, err
	}
	err = dir.Sync()
	z.named = err == nil
	return stored, err
}

// mayHaveZeros reports whether the batch at a cut may have been fsynced with a sector of zeros.
func (t *endTrust) mayHaveZeros(c segmentCut) (bool, error) {
	if !c.hasSyncedEnd {
		return false, nil
	}
	end, err := readSyncedEnd(t.dir.FS, t.dir.Name())
	return c.next < end, err
}
