package tables

import (
	"context"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/tables/iceberg"
)

// A Change is what a Writer would do to a table, beside adding the topic's new records and applying its erase requests.
type Change struct {
	Topic    string
	Creates  bool
	Deleted  bool   // the topic does not exist
	Removes  string // the rows that a shorter Keep removes, in words
	Drops    int64  // the rows of damaged files
	Stop     error  // why it would add no records
	LastStop string // what stopped the last run, if only a run can tell whether that still applies
}

// Preview fails where Start would, or where a table cannot be loaded. It writes nothing.
func Preview(ctx context.Context, o Options) (changes []Change, _ error) {
	w, err := find(ctx, o)
	if err != nil {
		return nil, err
	}
	for _, t := range w.tables {
		if err := t.load(ctx); err != nil && !errors.Is(err, iceberg.ErrNoTable) {
			return nil, fmt.Errorf("table %s: %w", t.name, err)
		}
		t.isConfirmed = true
		if err := t.checkOptions(); err != nil {
			return nil, err
		}
		change := Change{Topic: t.name, Creates: t.stored == nil, Removes: t.shortening()}
		if !change.Creates {
			if err := o.Cluster.Retry(ctx, nil, func() error { return t.previewStop(ctx, &change) }); err != nil {
				return nil, fmt.Errorf("table %s: %w", t.name, err)
			}
		}
		changes = append(changes, change)
	}
	return changes, nil
}

// previewStop adds what stops the table, and what the remedy costs if the user has accepted it.
func (t *table) previewStop(ctx context.Context, change *Change) error {
	found, err := describe(ctx, t.Cluster, t.name)
	if err != nil {
		return err
	}
	change.Deleted = !found.exists
	if t.accepts {
		dropped, err := t.remedy(ctx, found)
		if IsStopped(err) {
			change.Stop = err
			return nil
		} else if err != nil {
			return err
		}
		change.Drops, _ = iceberg.Totals(dropped)
	}
	change.Stop = t.state.check(found)
	if change.Stop == nil && !t.accepts {
		change.LastStop = t.state.Stop.Text
	}
	return nil
}
