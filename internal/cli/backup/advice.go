package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// This file finds the commands that are valid but unlikely to be meant, and the backup to try after a failure.

func topicNames(m *backup.Manifest) (names []string) {
	for _, t := range m.Topics {
		names = append(names, t.Name)
	}
	return names
}

func without(names, others []string) []string {
	others = slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, found := slices.BinarySearch(others, name)
		return found
	})
}

// checkChoice refuses a backup of fewer topics than the newest one has. Restore and prune would take it for that one's successor.
func (c *storeCommand) checkChoice(ctx context.Context, a *client.Admin, topics []string) error {
	m, err := c.store.Load(ctx, "")
	if objectstore.Damaged(err) { // also if there is none
		return nil
	} else if err != nil {
		return err
	}
	existing, err := a.TopicNames(ctx)
	if err != nil {
		return err
	}
	left := without(topicNames(m), topics)
	if left = without(left, without(left, existing)); len(left) > 0 {
		return fmt.Errorf("the newest backup in this store also has %s, and prune would remove it in favour of one that has not. "+
			"Give this choice of topics a URL of its own, or add --full to stop backing up the others", units.Some(left))
	}
	return nil
}

// suggestOlder adds an older backup with all the topics to err, if the chosen backup is damaged or lacks one of them.
// Advice is optional, so a failure to find it leaves err as it is.
func (c *storeCommand) suggestOlder(ctx context.Context, err error, id string, topics []string) error {
	if !objectstore.Damaged(err) {
		if m, loadErr := c.store.Load(ctx, id); loadErr != nil || len(without(topics, topicNames(m))) == 0 {
			return err
		}
	}
	all, listErr := c.store.Backups(ctx)
	if listErr != nil {
		return err
	}
	older := false
	for _, b := range slices.Backward(all) {
		if !older {
			isDefault := id == "" && b.State != backup.Unfinished // the newest finished one
			older = b.ID == id || isDefault
		} else if m, loadErr := c.store.Load(ctx, b.ID); b.State == backup.Good && loadErr == nil && len(without(topics, topicNames(m))) == 0 {
			return fmt.Errorf("%w\nTo use the backup of %s instead, add --backup %s", err, formatTime(b.Time), b.ID)
		}
	}
	return err
}

// localStateWarning is for every restore, since a backup does not show which applications keep state.
const localStateWarning = "Before you start an application that keeps local state, delete that state on every instance: " +
	"for Kafka Streams, its state.dir. The state is ahead of the restored topics, so records would be counted twice, " +
	"even with exactly-once."

// planWarnings are the plan's warnings, and those about its options.
func planWarnings(p *backup.Plan, until time.Time) (warnings []string) {
	for _, w := range p.Warnings {
		if slices.Contains(p.Backup.Warnings, w) {
			w = "When the backup was made: " + w
		}
		warnings = append(warnings, w)
	}
	sizes, renamed := map[string]int64{}, map[string]bool{}
	for _, t := range p.Backup.Topics {
		sizes[t.Name] = t.Bytes()
	}
	var emptied, groups []string
	for _, t := range p.Topics {
		renamed[t.Name] = t.Name != t.From.Name
		if t.From.Bytes() == 0 && sizes[t.From.Name] > 0 {
			emptied = append(emptied, t.Name)
		}
	}
	for _, g := range p.Groups {
		if slices.ContainsFunc(g.Offsets, func(o backup.GroupOffset) bool { return renamed[o.Topic] }) {
			groups = append(groups, g.Name)
		}
	}
	if len(p.Topics) > 0 {
		warnings = append(warnings, localStateWarning)
	}
	if len(emptied) > 0 {
		warnings = append(warnings, fmt.Sprintf("--until %s leaves no record in %s. An older --backup may reach further back.",
			formatTime(until), units.Some(emptied)))
	}
	if until.After(p.Backup.Time) {
		warnings = append(warnings, fmt.Sprintf("The backup ends at %s, before --until %s.", formatTime(p.Backup.Time), formatTime(until)))
	}
	if len(groups) > 0 {
		warnings = append(warnings, fmt.Sprintf("These groups get offsets in a renamed topic, which count towards their lag: %s. "+
			"For a copy to look at, add --no-groups.", units.Some(groups)))
	}
	return warnings
}

// lostTopics returns the topics that a good backup has before a prune, and none afterwards.
func (c *storeCommand) lostTopics(ctx context.Context, all, expired []backup.Summary) ([]string, error) {
	type identity struct{ name, id string } // if the source has no topic ids, all ids are equal
	kept := map[identity]bool{}
	for _, b := range all {
		if b.State != backup.Good {
			continue
		}
		m, err := c.store.Load(ctx, b.ID)
		if objectstore.Damaged(err) { // another prune has removed it
			continue
		} else if err != nil {
			return nil, err
		}
		stays := !slices.Contains(expired, b)
		for _, t := range m.Topics {
			topic := identity{t.Name, t.ID}
			kept[topic] = kept[topic] || stays
		}
	}
	lost := map[string]bool{}
	for topic, stays := range kept {
		if !stays {
			lost[topic.name] = true
		}
	}
	return slices.Sorted(maps.Keys(lost)), nil
}
