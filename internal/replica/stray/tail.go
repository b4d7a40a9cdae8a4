package stray

import (
	"errors"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// tailAgeMin is how long the records that a replica truncated after an election are kept at least.
const tailAgeMin = 7 * 24 * time.Hour

var errTailKept = errors.New("it has records that an election dropped; it is removed after 7 days, " +
	"unless its partition has a loss that is not acknowledged")

// sweepTail is sweep for the directory of such records.
func (s *Sweeper) sweepTail(img *metadata.Image, l logdir.Leftover) error {
	info, err := l.Dir.FS.Stat(l.Dir.Path(logfile.PartitionMetadata))
	if err != nil {
		return err
	}
	t := img.TopicByID(l.TopicID)
	if time.Since(info.ModTime()) < tailAgeMin || (t != nil && hasNewLoss(img, t, l.Partition.Partition)) {
		return errTailKept
	}
	return s.remove(l, "an election dropped its records more than 7 days ago")
}
