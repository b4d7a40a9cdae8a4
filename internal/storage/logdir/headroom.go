package logdir

import (
	"cmp"
	"errors"
	"io/fs"
	"path"

	"github.com/quire-log/quire/internal/storage"
)

// A deletion is written to the metadata log before it frees any space. On a full disk, that log writes to the blocks that it has
// preallocated. When they are used up, or the file system cannot preallocate, it takes parts of the start reserve.
// Any change may take from the first half of the reserve. The second half waits until a deletion has failed.

const (
	// headroomBytes is how much the metadata log preallocates, capped at 1% of the volume.
	headroomBytes = 4 << 20
	// reservePartBytes is the least that is taken from the start reserve at a time. Another program may get what the write leaves.
	reservePartBytes = 32 << 10
)

func (m *Manager) metadataHeadroom() storage.Headroom {
	d, bytes := m.metadataDir, int64(headroomBytes)
	if usage, err := d.usage(); err == nil && usage.Known() { // Dirs logs the error
		bytes = min(bytes, usage.Total/100)
	}
	keep := cmp.Or(d.startReserveSize(), min(bytes, startReserveBytes)) / 2
	return storage.Headroom{Bytes: bytes, Borrow: func(n int64) bool { return d.takeFromStartReserve(n+reservePartBytes, keep) }}
}

// openedMetadataLog returns nil before MetadataLog.
func (m *Manager) openedMetadataLog() *storage.Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.metadataLog
}

// MetadataLacksSpace reports whether the metadata log has refused its last write, and its disk is still full.
func (m *Manager) MetadataLacksSpace() bool {
	l := m.openedMetadataLog()
	return l != nil && l.HeadroomExhausted() && m.metadataDir.disk.full.Load()
}

// MakeRoomForMetadata follows a failed attempt to delete. It reports whether it has freed space for another one.
func (m *Manager) MakeRoomForMetadata() bool {
	return m.MetadataLacksSpace() && m.metadataDir.takeFromStartReserve(reservePartBytes, 0)
}

// takeFromStartReserve frees up to n bytes, and leaves the reserve at least keep. It reports whether it freed any.
func (d *dataDir) takeFromStartReserve(n, keep int64) bool {
	d.disk.mu.Lock()
	defer d.disk.mu.Unlock()
	size := d.startReserveSize()
	left := max(size-n, keep)
	if left >= size || !d.shrinkReserve(path.Join(d.path, startReserveFile), left) {
		return false
	}
	d.disk.startReserved = left
	return true
}

// startReserveSize returns 0 if there is no start reserve.
func (d *dataDir) startReserveSize() int64 {
	info, err := d.fs.Stat(path.Join(d.path, startReserveFile))
	if err == nil {
		return info.Size()
	}
	if !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("the size of a reserve file is unknown", "directory", d.path, "error", err)
	}
	return 0
}
