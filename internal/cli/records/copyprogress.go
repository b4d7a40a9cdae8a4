package records

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/writer"
)

const (
	// copyJobPrefix begins the transactional id and the group of a copy.
	copyJobPrefix = "quire-copy-"
	copyFormat    = 1
)

// A copyProgress is what the writer commits with each chunk, as JSON.
type copyProgress struct {
	Format int `json:"format"`
	// Positions has the first offset that is not settled, for each partition of the source. It is 0 for one that is not selected.
	Positions []int64 `json:"positions"`
	// Window is that of the first run, so that an age such as 1h means the same in all runs.
	Window serde.Window `json:"window"`
	// The first run also decides where records go. If neither of these is set, the writer asks the target.
	KeepPartitions bool   `json:"keep_partitions,omitempty"`
	Partitioner    string `json:"partitioner,omitempty"`
	// Partitions is the target's count, on which the places by Partitioner depend. Appended means that it had records before.
	Partitions int  `json:"partitions"`
	Appended   bool `json:"appended,omitempty"`
	// SourcePartitioner is the one that explained the source's keys then.
	SourcePartitioner string `json:"source_partitioner,omitempty"`
	// FieldsFound means that each field of --drop and --set has occurred.
	FieldsFound bool `json:"fields_found,omitempty"`
	// CheckedMs is a time before which the source has removed no tombstone that the copy lacks.
	CheckedMs int64 `json:"checked_ms"`

	Copied  int64 `json:"copied"`
	Refused int64 `json:"refused,omitempty"`
	Erased  int64 `json:"erased,omitempty"`
}

func (p copyProgress) taken() int64 { return p.Copied + p.Refused + p.Erased }

func positionsOf(e *extent) []int64 {
	positions := make([]int64, len(e.topic.Partitions))
	for p, s := range e.spans {
		positions[p] = s.next
	}
	return positions
}

// jobName is the same for two runs only if they copy the same records between the same topics in the same way.
func (c *copier) jobName() string {
	digest := sha256.Sum256(fmt.Appendf(nil, "%q %q %x %x %s",
		c.source.clusterID, c.source.name, c.source.topic.TopicID, c.target.topic.TopicID, c.identity))
	return fmt.Sprintf("%s%s-%x", copyJobPrefix, c.target.name, digest[:8])
}

// openWriter takes the copy over from earlier runs, or begins it. It commits the progress before any record is written, so that
// the aborted records of an interrupted run never make the target look like another's. keeps I2
func (c *copier) openWriter(ctx context.Context, o writer.Options) (err error) {
	c.to.describe = func(r *writer.Refusal) (serde.JSONRecord, error) { return c.describe(ctx, c.chunk[r.Position]) }
	o.Job, o.Patience, o.Schemas = c.jobName(), c.timeout, &serde.Translator{From: c.source.registry, To: c.target.registry}
	if c.writer, err = writer.Open(ctx, c.target.admin, c.target.name, o); err != nil {
		return err
	}
	c.meter = newCopyMeter(c.env.Stderr)
	if stored := c.writer.Progress(); stored != "" {
		err = c.resume(stored)
	} else {
		err = c.begin(ctx)
	}
	if err == nil && !c.progress.FieldsFound {
		c.progress.FieldsFound, err = c.findFields(ctx)
	}
	if err == nil && c.sameCluster {
		err = client.Step(ctx, c.timeout, "marking topic "+c.target.name+" as a copy", func(ctx context.Context) error {
			mark := transfer.MarkCopy
			if c.progress.Appended {
				mark = transfer.MarkSharedCopy
			}
			_, err := mark(ctx, c.target.admin.Client, c.source.name, c.target.name)
			return err
		})
		err = client.Needs(err, "Read on topic "+c.source.name+" and AlterConfigs on topic "+c.target.name)
	}
	if err != nil {
		return err
	}
	c.writer.PlaceBy(c.progress.KeepPartitions, partitioner.Named(c.progress.Partitioner))
	if !c.anyOrder {
		c.source.partitioner = partitioner.Named(c.progress.SourcePartitioner)
	}
	c.began = c.progress
	return c.store(ctx, c.progress)
}

func (c *copier) store(ctx context.Context, p copyProgress) error {
	text, err := json.Marshal(p)
	if err == nil {
		err = c.writer.Commit(ctx, string(text))
	}
	if err == nil {
		c.progress = p
	}
	return err
}

// begin decides where the records go. Into an empty topic of the same shape they keep their partitions, which suits any partitioner.
// Into another empty one, the source's partitioner places them.
func (c *copier) begin(ctx context.Context) error {
	used, err := c.target.hasOffsets(ctx)
	if err != nil {
		return err
	}
	if used && !c.appends {
		return fmt.Errorf("topic %s has records, and no progress of a copy with these flags, so this one might double them. "+
			"To continue a copy, give the flags of its first run. To add all selected records, whatever it has, add --append",
			c.target.name)
	}
	p := &c.progress
	*p = copyProgress{
		Format: copyFormat, Positions: positionsOf(c.extent), Window: c.extent.window, CheckedMs: c.meter.started.UnixMilli(),
		KeepPartitions: c.keepPartitions, Partitioner: c.to.partitioner, Partitions: len(c.target.topic.Partitions), Appended: used,
	}
	isFree := !used && p.Partitioner == ""
	keysChange := !c.sameCluster && c.source.registry.HasSubject(ctx, c.source.name+"-key") // their schema ids do, and so their hashes
	if p.KeepPartitions || (isFree && !keysChange && len(c.target.topic.Partitions) == len(c.source.topic.Partitions)) {
		p.KeepPartitions = true
		return nil
	}
	rule, err := c.sourcePartitioner(ctx)
	if err != nil {
		return err
	}
	if isFree {
		p.Partitioner = rule.Name
	}
	if len(c.extent.spans) > 1 {
		p.SourcePartitioner = rule.Name
	}
	return nil
}

// sourcePartitioner returns the one that explains the source's keys best.
func (c *copier) sourcePartitioner(ctx context.Context) (*partitioner.Partitioner, error) {
	w, err := writer.Open(ctx, c.source.admin, c.source.name, writer.Options{DryRun: true, Patience: c.timeout})
	if err != nil {
		return nil, err
	}
	placement, err := w.Place(ctx, &kgo.Record{Key: []byte("any"), Value: []byte{}})
	if errors.Is(err, writer.ErrPlaceUnknown) {
		err = nil
	}
	return placement.Partitioner, err
}

// resume checks that the source still has what follows the stored positions.
func (c *copier) resume(stored string) error {
	p := &c.progress
	if err := json.Unmarshal([]byte(stored), p); err != nil || p.Format != copyFormat {
		return fmt.Errorf("group %s has progress that this release cannot read; upgrade quire", c.jobName())
	}
	if p.Partitioner != "" && p.Partitions != len(c.target.topic.Partitions) && p.Copied > 0 {
		return fmt.Errorf("%s has gained partitions, so keys would go to others than their earlier copies. Copy to a new topic",
			c.target.name)
	}
	c.extent.window, p.Partitions = p.Window, len(c.target.topic.Partitions)
	p.Positions = append(p.Positions, make([]int64, max(len(c.source.topic.Partitions)-len(p.Positions), 0))...)
	if err := c.checkTombstones(); err != nil {
		return err
	}
	for _, partition := range slices.Sorted(maps.Keys(c.extent.spans)) {
		s, position := c.extent.spans[partition], &p.Positions[partition]
		switch {
		case *position > s.logEnd:
			return fmt.Errorf("partition %d of %s has lost records that were copied, as after an unclean election. Copy to a new topic",
				partition, c.source.name)
		case p.KeepPartitions && int(partition) >= len(c.target.topic.Partitions) && s.logEnd > s.logStart:
			return fmt.Errorf("%s has gained partitions, and this copy keeps each record's. "+
				"First run quire topic add-partitions %s --total %d", c.source.name, c.target.name, len(c.source.topic.Partitions))
		case *position < s.logStart:
			c.say("Warning: offsets %d to %d of partition %d were deleted from %s before they were copied.",
				*position, s.logStart-1, partition, c.source.name)
			*position = s.logStart
		}
	}
	return nil
}

// checkTombstones refuses to continue if a compacted source may have removed, unread, the tombstone of a key that was copied. keeps I7
func (c *copier) checkTombstones() error {
	if !c.source.configs.Compacted() || c.progress.Copied == 0 {
		return nil
	}
	keptMs, err := strconv.ParseInt(c.source.configs.Effective["delete.retention.ms"], 10, 64)
	if err != nil {
		return err
	}
	hasPaused := time.Now().UnixMilli()-c.progress.CheckedMs > keptMs
	for partition, s := range c.extent.spans {
		if position := c.progress.Positions[partition]; position < s.logStart || (hasPaused && position < s.end) {
			return fmt.Errorf("%s has deleted records before they were copied, or the copy has paused for longer than the %s for which "+
				"it keeps tombstones. So %s might keep deleted keys. Copy to a new topic",
				c.source.name, units.FormatDuration(time.Duration(keptMs)*time.Millisecond), c.target.name)
		}
	}
	return nil
}
