package logdir

import (
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/checkpoint"
)

// scrubPositionFile says where an unfinished pass of the scrub was. It lies in the metadata directory, and is an offset checkpoint
// with at most one entry. Kafka ignores it.
const scrubPositionFile = ".quire-scrub-position"

// A ScrubPosition is the next segment of a pass. The zero value is its beginning.
type ScrubPosition struct {
	Partition TopicPartition
	Offset    Offset
}

// ScrubPosition returns what StoreScrubPosition stored last, also in an earlier run.
func (ds *dirSet) ScrubPosition() (ScrubPosition, error) {
	entries, _, err := ds.metadataDir.readCheckpoint(scrubPositionFile)
	for tp, offset := range entries {
		return ScrubPosition{tp, offset}, nil
	}
	return ScrubPosition{}, err
}

// StoreScrubPosition is called by one goroutine.
func (ds *dirSet) StoreScrubPosition(at ScrubPosition) error {
	d := ds.metadataDir
	if err := d.checkMounted(); err != nil {
		return err
	}
	entries := map[TopicPartition]Offset{at.Partition: at.Offset}
	return vfs.WriteFile(d.fs, path.Join(d.path, scrubPositionFile), checkpoint.AppendOffsets(nil, entries))
}
