package tiered

import (
	"bytes"
	"context"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/quire-log/quire/internal/metadata"
)

// A topic that leaves tiering and returns may still have segments, and its logs count them as copies. Meanwhile a sweeper
// with older cluster metadata may still be deleting them. The remote metadata decides between the two (I7): a locator carries a
// metadata offset at which the topic was tiered, a sweeper's deletion one at which it was not, and a deletion has no
// effect after a locator with a later offset.

const untieredMagic = "quire-untiered"

// untieredAt is the custom metadata of a sweeper's deleteStarted update.
func untieredAt(offset metadata.Offset) []byte {
	return kbin.AppendInt64([]byte(untieredMagic), int64(offset))
}

// spares reports whether an update's custom metadata is a condition that keeps it from deleting a finished segment.
func (p *remotePartition) spares(custom []byte) bool {
	if rest, ok := bytes.CutPrefix(custom, []byte(untieredMagic)); ok {
		return metadata.Offset((&kbin.Reader{Src: rest}).Int64()) < p.tieredAt
	}
	return string(custom) == onlyIfUnfinished
}

// fenced reports whether the remote metadata's tieredAt stops all sweepers that are behind img.
func fenced(img *metadata.Image, id namedPartition, tieredAt metadata.Offset) bool {
	since, tiered := img.TieredSince(id.topicID)
	return tiered && since <= tieredAt
}

// fence stops those sweepers, if no upload has yet, by recording a segment as finished once more.
func (c *catalog) fence(ctx context.Context, img *metadata.Image, id namedPartition) error {
	var finished []segment
	c.lock()
	if p := c.partition(id); img.Tiered(id.topicID) && !fenced(img, id, p.tieredAt) {
		finished = p.list(func(s segment) bool { return s.state == copyFinished })
	}
	c.unlock()
	if len(finished) == 0 {
		return nil
	}
	s := finished[len(finished)-1]
	l, _ := locatorOf(s.Segment)
	l.seen = img.Offset()
	_, err := c.update(ctx, id, s.ID, copyFinished, l.encode())
	return err
}
