package copying

import (
	"context"
	"math"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/transfer"
)

// examine compares the partitions that have marks, and removes or confirms the marks.
func (c *Copier) examine(ctx context.Context) error {
	var diverged, unchecked []*partition
	c.locked(func() {
		for p := range c.partitions {
			switch caughtUp := p.live() && p.end >= p.gapsEnd; {
			case p.topic.stopped() != "":
			case p.marks.Diverged != "":
				diverged = append(diverged, p)
			case p.marks.Unchecked && (caughtUp || (p.marks.Differs != "" && !p.compared)):
				unchecked = append(unchecked, p)
			}
		}
	})
	if len(diverged)+len(unchecked) == 0 {
		return nil
	}
	c.noteOutcome(copyingErasures, c.CopyErasures(ctx)) // or the erased records would be a difference
	source, target, err := c.Survey(ctx)
	if err != nil {
		return err
	}
	for _, p := range diverged {
		err = transfer.Worse(err, c.examineDiverged(ctx, p, source.View, target.View))
	}
	for _, p := range unchecked {
		err = transfer.Worse(err, c.examineUnchecked(ctx, p, source.View, target.View))
	}
	return err
}

// examineDiverged continues a partition whose source has the copy's last batch again, as after the answer of a deposed leader.
func (c *Copier) examineDiverged(ctx context.Context, p *partition, source, target *client.View) error {
	if v, err := comparing.JudgePartition(ctx, c.Link, p.TopicPartition, source, target); v != comparing.SameLog {
		return err
	}
	c.locked(func() {
		p.marks.Differs, p.marks.Diverged, p.compared = p.marks.Diverged, "", false // until all records are compared
		p.markUnchecked(0)
	})
	mirror.Signal(c.examineDue)
	return c.saveMarks(ctx, p)
}

// examineUnchecked looks for records that the copy has lost, or has kept because it missed a tombstone or a marker. keeps I3
func (c *Copier) examineUnchecked(ctx context.Context, p *partition, source, target *client.View) error {
	var gaps int
	rules := comparing.ComparisonRules{End: math.MaxInt64, Rate: c.rate}
	c.locked(func() {
		gaps = p.gaps
		rules.Compacted = p.marks.Loss == "" // a gap may be from an earlier cleanup.policy
		rules.OnlySurplus = p.marks.Loss == "" && p.topic.Erased > 0
	})
	noteCompaction := func(_ string, t transfer.TopicConfigs) { rules.Compacted = rules.Compacted || t.Compacted() }
	if err := c.Target.Quick.ReadConfigs(ctx, []string{p.Topic}, noteCompaction); err != nil {
		return c.Target.Blame(err)
	}
	result, err := comparing.ComparePartition(ctx, c.Link, p.TopicPartition, source, target, rules)
	if err != nil {
		return err
	}
	c.locked(func() {
		p.marks.Differs, p.compared = result.Difference, true
		p.marks.Unchecked = result.Difference != "" || p.gaps != gaps
		if p.stopped() {
			c.discardStream(p.stream, nil)
		}
	})
	mirror.Signal(c.refreshDue)
	return c.saveMarks(ctx, p)
}
