package checkpoint

import (
	"errors"
	"hash/crc32"
	"io/fs"
	"maps"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// One wrong digit in LogStartFile would delete records, and its format has no checksum. So a copy with a checksum lies beside it.
// The copy has the name of the temporary file through which Kafka and older releases write that checkpoint. It is therefore gone
// as soon as one of them has changed the checkpoint.
const (
	LogStartCopy = LogStartFile + ".tmp"
	// LogStartDraft is the temporary file through which this release writes LogStartFile.
	LogStartDraft = LogStartFile + ".new.tmp"
)

// checksumEntry is the entry of the copy whose offset is the CRC-32 of the checkpoint. No topic can have this name.
var checksumEntry = TopicPartition{Topic: "#crc32"}

// WriteLogStarts durably replaces the LogStartFile in dir, and its copy.
func WriteLogStarts(fsys vfs.FS, dir string, offsets map[TopicPartition]Offset) error {
	content := AppendOffsets(nil, offsets)
	summed := map[TopicPartition]Offset{checksumEntry: Offset(crc32.ChecksumIEEE(content))}
	maps.Copy(summed, offsets)
	if err := vfs.ReplaceFile(fsys, path.Join(dir, LogStartCopy), AppendOffsets(nil, summed)); err != nil {
		return err
	}
	d := logfile.NewDir(fsys, dir)
	err := d.Write(LogStartDraft, content, true)
	if err == nil {
		err = fsys.Rename(d.Path(LogStartDraft), d.Path(LogStartFile))
	}
	if err != nil {
		return errors.Join(err, d.Remove(LogStartDraft))
	}
	return d.Sync()
}

// ReadLogStartCopy returns what WriteLogStarts last stored in dir. It returns nil if the copy is missing or damaged.
func ReadLogStartCopy(fsys vfs.FS, dir string) (map[TopicPartition]Offset, error) {
	offsets, err := ReadOffsets(fsys, path.Join(dir, LogStartCopy))
	if errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*Error)) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	sum, summed := offsets[checksumEntry]
	delete(offsets, checksumEntry)
	if !summed || sum != Offset(crc32.ChecksumIEEE(AppendOffsets(nil, offsets))) {
		return nil, nil
	}
	return offsets, nil
}
