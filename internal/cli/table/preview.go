package table

import (
	"context"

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
	for _, change := range changes {
		chosen = append(chosen, change.Topic)
		if change.Creates {
			c.say("Would create table %s/%s.", o.Store.Location(), change.Topic)
		} else {
			c.say("Would add the new records to table %s/%s.", o.Store.Location(), change.Topic)
		}
		if change.Removes != "" {
			c.say("Would remove %s.", change.Removes)
		}
	}
	return c.checkTopics(chosen)
}

// A futureDirectory is a store that a run would create, and so is empty.
type futureDirectory struct{ objectstore.Atomic }

func (futureDirectory) List(context.Context, string) ([]objectstore.Object, error) { return nil, nil }
