package stray

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// tailAgeMin is how long the records that a replica truncated after an election are kept at least.
const tailAgeMin = 7 * 24 * time.Hour

// tailListedMin is how long this process must have listed them. Their age also passes while the node is down, or its clock jumps.
const tailListedMin = 24 * time.Hour

var errTailKept = errors.New("it has records that an election dropped; it is removed after 7 days, " +
	"unless its partition has a loss that is not acknowledged")

// sweepTail is sweep for the directory of such records.
func (s *Sweeper) sweepTail(ctx context.Context, img *metadata.Image, l logdir.Leftover, d *content) error {
	info, err := l.Dir.FS.Stat(l.Dir.Path(logfile.PartitionMetadata))
	if err != nil {
		return err
	}
	if time.Since(info.ModTime()) >= tailAgeMin && time.Since(d.found) >= tailListedMin && !isHeld(img, l) {
		return s.removeUnasked(l, "an election dropped its records more than 7 days ago")
	}
	if err := s.eraseFromTail(ctx, img, l, d); err != nil {
		return fmt.Errorf("erased keys cannot be removed from it: %w", err)
	}
	return errTailKept
}

// isHeld reports whether a directory may have the records of a loss that is not acknowledged.
func isHeld(img *metadata.Image, l logdir.Leftover) bool {
	t := img.TopicByID(l.TopicID)
	return l.Kind == logfile.DirStray && t != nil && img.HasNewLoss(t.ID.String(), l.Partition.Partition)
}

// eraseFromTail applies the topic's erasures, as a replica does. keeps I7
func (s *Sweeper) eraseFromTail(ctx context.Context, img *metadata.Image, l logdir.Leftover, d *content) error {
	t := img.TopicByID(l.TopicID)
	if t == nil {
		return nil
	}
	filter := s.o.ConfigFor(img, t.Name).Filter
	if filter == nil || filter.Fingerprint() == d.filtered {
		return nil
	}
	pace := func(bytes int) error { return cmp.Or(ctx.Err(), s.o.Logs.PaceLikeCleaner(ctx, bytes)) }
	for _, segment := range d.segments {
		if err := l.FilterSegment(segment.name, filter.Files(l.Partition.Partition, pace)); err != nil {
			return err
		}
	}
	d.filtered = filter.Fingerprint()
	return nil
}
