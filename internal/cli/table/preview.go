package table

import (
	"context"
	"fmt"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/tables"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// preview is --dry-run.
func (c *runCommand) preview(ctx context.Context, o tables.Options) error {
	if c.missingDirectory() != "" {
		o.Store = futureDirectory{o.Store}
	}
	changes, err := tables.Preview(ctx, o)
	if err != nil {
		return blameOptions(err)
	}
	var chosen []string
	stopped := 0
	for _, change := range changes {
		chosen = append(chosen, change.Topic)
		c.showChange(change)
		if change.Stop != nil {
			stopped++
		}
	}
	if stopped > 0 {
		return fmt.Errorf("%d of %s would not catch up", stopped, command.Count(int64(len(changes)), "table"))
	}
	return c.checkTopics(chosen)
}

func (c *runCommand) showChange(change tables.Change) {
	table := c.store.Location() + "/" + change.Topic
	switch {
	case change.Stop != nil:
		c.complain(change.Topic, change.Stop)
	case change.Creates:
		c.say("Would create table %s.", table)
	case change.Deleted:
		c.say("Would add nothing to table %s, because its topic was deleted.", table)
	default:
		c.say("Would add the new records to table %s, and apply any new erase requests.", table)
	}
	if change.LastStop != "" {
		c.say("Its last run had a problem: %s.", command.Printable(change.LastStop))
	}
	if change.Drops > 0 {
		c.say("Would drop %s of table %s with its damaged files.", command.Count(change.Drops, "row"), change.Topic)
	}
	if change.Removes != "" {
		c.say("Would remove %s.", change.Removes)
	}
}

// A futureDirectory is a store that a run would create, and so is empty.
type futureDirectory struct{ objectstore.Atomic }

func (futureDirectory) List(context.Context, string) ([]objectstore.Object, error) { return nil, nil }
