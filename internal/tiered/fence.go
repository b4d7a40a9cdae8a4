package tiered

import (
	"bytes"
	"context"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/quire-log/quire/internal/metadata"
)

// A topic that stops being tiered and becomes tiered again may still have remote segments, and its logs count them as copies.
// Meanwhile a sweeper with older cluster metadata may still be deleting them. __remote_log_metadata resolves that race (I7).
// A locator has an offset of the cluster metadata at which the topic was tiered. A sweeper's deletion has an offset at which it
// was not. The deletion is ignored if a locator with a later offset precedes it. Such a locator fences the sweeper.

const untieredMagic = "quire-untiered"

// untieredAt returns the custom metadata of a sweeper's deleteStarted update.
func untieredAt(offset metadata.Offset) []byte {
	return kbin.AppendInt64([]byte(untieredMagic), int64(offset))
}

// ignoresDeletion reports whether the deletion of a finished segment has no effect, given its custom metadata.
// That is so if it comes from a fenced sweeper, or was meant for an unfinished upload.
func (p *remotePartition) ignoresDeletion(custom []byte) bool {
	if rest, ok := bytes.CutPrefix(custom, []byte(untieredMagic)); ok {
		return metadata.Offset((&kbin.Reader{Src: rest}).Int64()) < p.tieredAt
	}
	return string(custom) == onlyIfUnfinished
}

// fenced reports whether a partition's tieredAt fences all sweepers whose cluster metadata is from before the topic became tiered.
func fenced(img *metadata.Image, id namedPartition, tieredAt metadata.Offset) bool {
	since, tiered := img.TieredSince(id.topicID)
	return tiered && since <= tieredAt
}

// fence fences the outdated sweepers of a partition, unless an upload already has. It does so by recording the last finished segment
// as finished once more, with a newer locator.
func (c *catalog) fence(ctx context.Context, img *metadata.Image, id namedPartition) error {
	var finished []segment
	c.lock()
	if p := c.partition(id); img.Tiered(id.topicID) && !fenced(img, id, p.tieredAt) {
		finished = p.list(segment.isFinished)
	}
	c.unlock()
	if len(finished) == 0 {
		return nil
	}
	s := finished[len(finished)-1]
	l, _ := locatorOf(s.Segment)
	l.tieredAt = img.Offset()
	_, err := c.update(ctx, id, s.ID, copyFinished, l.encode())
	return err
}
