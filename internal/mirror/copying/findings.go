package copying

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
)

const (
	// reportAfter is how long a failure must last to be reported. Shorter ones are normal while leadership moves.
	reportAfter = 3 * time.Second
	// failureFindingAfter is how long it must last to become a finding of the target.
	failureFindingAfter = time.Minute
	// missedReportedFor is how long offsets that were never copied stay a finding.
	missedReportedFor = 7 * 24 * time.Hour
)

// stopped says why a whole topic is not copied.
func (t *topic) stopped() string {
	switch {
	case t.recreated:
		return "the source's topic was deleted and recreated"
	case t.deleted:
		return "the source's topic was deleted, or the client has lost Describe on it"
	}
	return ""
}

// describe returns the text of the first partition that has one, and counts the others.
func (t *topic) describe(textOf func(*partition) string) (text string) {
	affected := 0
	for _, p := range t.partitions {
		if own := textOf(p); own != "" {
			text = cmp.Or(text, fmt.Sprintf("partition %d: %s", p.Partition, own))
			affected++
		}
	}
	if affected > 1 {
		text += fmt.Sprintf(" (%d partitions are affected)", affected)
	}
	return text
}

// withFinding returns the topic's private.Mirror with what the brokers should report now. mu is held.
func (t *topic) withFinding() private.Mirror {
	var texts, fixes []string
	add := func(text, fix string) {
		if text != "" {
			texts, fixes = append(texts, text), append(fixes, fix)
		}
	}
	stopped := cmp.Or(t.stopped(), t.describe(func(p *partition) string { return p.marks.Stopped() }))
	add(stopped, "the copy is kept. In the target, open it with `quire mirror failover "+t.Name+"`, "+
		"or delete it: the mirror then copies what the source has now")
	add(t.describe(func(p *partition) string {
		if p.stopped() || p.failure == nil || time.Since(p.failedSince) < failureFindingAfter {
			return ""
		}
		return "copying keeps failing"
	}), "quire mirror status shows the cause")
	add(t.describe(func(p *partition) string {
		purged := strings.HasSuffix(t.Name, "-repartition") // Kafka Streams deletes what it has processed
		if m := p.marks.Missed; m.To > 0 && !purged && time.Since(time.UnixMilli(m.Time)) < missedReportedFor {
			return fmt.Sprintf("the copy has a gap, because the source deleted %s before they were copied", m)
		}
		return ""
	}), "keep the mirror's lag below the source's retention")
	if t.unerased {
		add("keys were erased at the source, and the copy may still have them", "quire mirror status shows why they are not erased here")
	}
	if len(t.refused) > 0 {
		add(fmt.Sprintf("this cluster does not accept the source's %.500s", units.Some(t.refused)), "change those configs at the source")
	}
	m := t.Mirror
	m.Finding, m.Fix, m.Stopped = strings.Join(texts, "; "), strings.Join(fixes, "; "), stopped != ""
	return m
}

// publishFindings stores the findings that have changed in the target's metadata.
func (c *Copier) publishFindings(ctx context.Context) error {
	var changed []private.BackupTopic
	c.locked(func() {
		for _, t := range c.topics {
			undecided := !t.missingSince.IsZero() && t.stopped() == ""
			if m := t.withFinding(); m != t.Mirror && !undecided {
				changed = append(changed, private.BackupTopic{Name: t.Name, ID: t.ID, Mirror: m})
			}
		}
	})
	if err := c.Target.StoreMirrors(ctx, changed); err != nil {
		mirror.Signal(c.refreshDue)
		return err
	}
	for _, stored := range changed {
		stored.Mirror.Revision++
		c.locked(func() {
			if t := c.topics[stored.Name]; t != nil && t.ID == stored.ID && t.Mirror.Revision < stored.Mirror.Revision {
				t.Mirror = stored.Mirror
			}
		})
	}
	return nil
}

// A warning is about the mirror as a whole.
type warning struct {
	texts   []string
	failure bool
	from    time.Time // it is not shown before
}

// warn replaces the warnings of a subject.
func (c *Copier) warn(subject string, texts ...string) {
	c.locked(func() { c.warnings[subject] = warning{texts: texts} })
}

// noteOutcome makes the failure of a task a warning, if it lasts.
func (c *Copier) noteOutcome(task string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		delete(c.warnings, task)
		return
	}
	w, known := c.warnings[task]
	if !known && client.IsTransient(err) {
		w.from = time.Now().Add(2 * reportAfter)
	}
	w.texts, w.failure = []string{fmt.Sprintf("%s fails: %v", task, err)}, true
	c.warnings[task] = w
}

// currentWarnings returns them in order. mu is held.
func (c *Copier) currentWarnings() (all []string) {
	for _, w := range c.warnings {
		if time.Now().After(w.from) {
			all = append(all, w.texts...)
		}
	}
	slices.Sort(all)
	return all
}
