package storage

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"math"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// syncedEndName is a file of the metadata log with the offset at which its last fsync ended: an int64 and its CRC-32, big-endian.
// Nothing from there on was acknowledged. Kafka and older releases would not keep it current, so it has a name that they remove.
// For the file of that name in other logs, see trustzeros.go.
const (
	syncedEndName  = "09223372036854775807.synced-end" + logfile.CleanedSuffix
	syncedEndBytes = 12
)

// A SyncedEnd stores where the fsyncs of the metadata log end, so that MetadataCheck can tell an unfinished write from corruption.
// One goroutine at a time uses it.
type SyncedEnd struct {
	log    *Log
	file   vfs.File // nil until the first Flush
	stored Offset
}

// NewSyncedEnd does no I/O.
func NewSyncedEnd(l *Log) *SyncedEnd { return &SyncedEnd{log: l, stored: -1} }

// Flush fsyncs the log, and then durably stores its end offset. On a full disk the log does without the file.
func (s *SyncedEnd) Flush() error {
	end := s.log.EndOffset()
	if err := s.log.Flush(); err != nil || end == s.stored {
		return err
	}
	err := s.store(end)
	if vfs.Exhausted(err) {
		return errors.Join(s.Close(), s.log.dir.Remove(syncedEndName), s.log.dir.Sync())
	}
	if err != nil {
		return s.log.fail(err)
	}
	s.stored = end
	return nil
}

// store overwrites the file in place. A crash can leave it invalid, but the log has no unfinished write at that time.
func (s *SyncedEnd) store(end Offset) error {
	if s.file == nil {
		f, err := s.log.dir.Create(syncedEndName)
		if err != nil {
			return err
		}
		s.file = f
		if err := s.log.dir.Sync(); err != nil {
			return err
		}
	}
	return writeSyncedEnd(s.file, end)
}

func writeSyncedEnd(f vfs.File, end Offset) error {
	content := binary.BigEndian.AppendUint64(nil, uint64(end))
	content = binary.BigEndian.AppendUint32(content, crc32.ChecksumIEEE(content))
	if _, err := f.WriteAt(content, 0); err != nil {
		return err
	}
	return vfs.SyncData(f)
}

// Close releases the file.
func (s *SyncedEnd) Close() error {
	f := s.file
	s.file, s.stored = nil, -1
	if f == nil {
		return nil
	}
	return f.Close()
}

// readSyncedEnd returns the stored offset. Without a valid one, any batch may have been fsynced.
func readSyncedEnd(fsys vfs.FS, dir string) (Offset, error) {
	content, err := vfs.ReadFile(fsys, path.Join(dir, syncedEndName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	if len(content) != syncedEndBytes || crc32.ChecksumIEEE(content[:8]) != binary.BigEndian.Uint32(content[8:]) {
		return math.MaxInt64, nil
	}
	return Offset(binary.BigEndian.Uint64(content)), nil
}
