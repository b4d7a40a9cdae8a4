package stray

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

const (
	// compareFetchBytes is how much of the leader's log is fetched at a time.
	compareFetchBytes = 1 << 20
	// compareTimeMax bounds the comparison of one directory in one sweep. The next sweep continues it.
	compareTimeMax = 10 * time.Second

	noEpoch metadata.Epoch = -1
)

// A comparison checks that a leader can serve every batch of a directory. That the leader has the last one shows that both are
// the same log, but not that the leader's disk still has the earlier ones.
type comparison struct {
	sweeper   *Sweeper
	topic     *metadata.Topic
	partition int32
	content   *content
	// tailEpoch, unless it is noEpoch, is that of the last batch, which the leader need not have. The batches of that epoch must then
	// be the leader's, up to where the leader has a later epoch.
	tailEpoch metadata.Epoch
	// mayLack means that the leader may have removed whole batches on purpose.
	mayLack  bool
	end      record.Offset // the leader's high watermark when the comparison began
	deadline time.Time
	fetched  []byte // the leader's next batches
}

// compareAll returns nil if the leader has an intact copy of every committed batch of the directory that it has not deleted. keeps I5
func (s *Sweeper) compareAll(
	ctx context.Context, img *metadata.Image, t *metadata.Topic, partition int32, d *content, tailEpoch metadata.Epoch,
) error {
	first := int64(earliestOffset)
	if img.Tiered(t.ID) { // the remote store has the rest
		first = earliestLocalOffset
	}
	start, err := s.listOffset(ctx, t, partition, first)
	if err != nil {
		return notCompared(t, partition, err)
	}
	got, err := s.fetch(ctx, t, partition, start, 1)
	if err != nil {
		return notCompared(t, partition, err)
	}
	config := s.o.ConfigFor(img, t.Name)
	c := &comparison{
		sweeper: s, topic: t, partition: partition, content: d, tailEpoch: tailEpoch, mayLack: config.Compact || config.Filter != nil,
		end: record.Offset(got.HighWatermark), deadline: time.Now().Add(compareTimeMax),
	}
	d.comparedTo = max(d.comparedTo, record.Offset(start))
	for _, segment := range d.segments {
		deleted := strings.HasSuffix(segment.name, logfile.DeletedSuffix)
		if deleted || segment.last == nil || segment.last.LastOffset() < d.comparedTo {
			continue
		}
		if err := c.compareSegment(ctx, segment.name); err != nil {
			return err
		}
	}
	return nil
}

func notCompared(t *metadata.Topic, partition int32, cause error) error {
	return fmt.Errorf("broker %d, the leader of its partition, was not compared with it: %w", t.Partitions[partition].Leader, cause)
}

// compareSegment stops at a malformed batch, after which this copy is of no use.
func (c *comparison) compareSegment(ctx context.Context, name string) error {
	dir := c.content.dir
	f, err := dir.FS.OpenFile(dir.Path(name), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	scan := batchfile.ScanHeaders(f, 0, size, batchfile.LocateChunk)
	defer scan.Close()
	for ctx.Err() == nil && scan.Next() {
		offset := scan.Header.LastOffset()
		if offset < c.content.comparedTo || offset >= c.end {
			continue
		}
		if err := c.compareBatch(ctx, scan.Header); err != nil {
			return err
		}
		c.content.comparedTo = offset + 1
	}
	return cmp.Or(scan.Err, ctx.Err())
}

// compareBatch checks the leader's copy of the batch with that header.
func (c *comparison) compareBatch(ctx context.Context, own record.Entry) error {
	leader, offset := c.topic.Partitions[c.partition].Leader, own.LastOffset()
	e, err := c.leadersBatch(ctx, offset)
	if err != nil {
		return err
	}
	if e != nil {
		if err := e.Check(); err != nil {
			return fmt.Errorf("the batch at offset %d is corrupt on the leader, broker %d: %w", offset, leader, err)
		}
	}
	// The offset in the header of an old compressed message set is its last.
	lacks := e == nil || (e.Magic() >= 2 && e.BaseOffset() > offset)
	if lacks && !c.mayLack {
		return fmt.Errorf("the leader, broker %d, lacks its batch at offset %d", leader, offset)
	}
	if lacks || c.tailEpoch == noEpoch || epochOf(own) != c.tailEpoch || epochOf(e) > c.tailEpoch {
		return nil
	}
	if !sameBatch(own, e) && !sameBatch(e, own) { // either may have been compacted
		return fmt.Errorf("the leader, broker %d, has another batch at offset %d", leader, offset)
	}
	return nil
}

// epochOf returns a batch's leader epoch. Old message formats have none.
func epochOf(e record.Entry) metadata.Epoch {
	if e.Magic() < 2 {
		return noEpoch
	}
	return e.Batch().LeaderEpoch()
}

// leadersBatch returns the leader's first batch that ends at or after an offset, or nil if it sends none.
func (c *comparison) leadersBatch(ctx context.Context, offset record.Offset) (record.Entry, error) {
	if e := c.skipTo(offset); e != nil {
		return e, nil
	}
	if time.Now().After(c.deadline) {
		return nil, fmt.Errorf("its comparison with the leader has reached offset %d, and goes on", offset)
	}
	got, err := c.sweeper.fetch(ctx, c.topic, c.partition, int64(offset), compareFetchBytes)
	if err != nil {
		return nil, notCompared(c.topic, c.partition, err)
	}
	c.fetched = got.RecordBatches
	e := c.skipTo(offset)
	if e == nil && len(got.RecordBatches) > 0 {
		return nil, notCompared(c.topic, c.partition, fmt.Errorf("it sent no valid batch for offset %d", offset))
	}
	return e, nil
}

// skipTo drops the fetched batches that end before an offset. It returns the next one, or nil if no whole one is left.
func (c *comparison) skipTo(offset record.Offset) record.Entry {
	for {
		e, err := record.FirstEntry(c.fetched)
		if err != nil {
			return nil
		}
		if e.LastOffset() >= offset {
			return e
		}
		c.fetched = c.fetched[len(e):]
	}
}
