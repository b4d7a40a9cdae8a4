package tables

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/tables/columns"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// tidyInterval is how often a pass also deletes unused objects, and reads the erase requests although their stamp is the same.
const tidyInterval = 5 * time.Minute

// A table is the work on one topic. It belongs to one goroutine.
type table struct {
	*Options
	name string
	loaded
	// accepts means that the user has accepted what has stopped the table. The next pass takes the remedy.
	accepts bool
	// trustsRegistry is the remedy for schemas that are gone. It lasts until the table has caught up.
	trustsRegistry bool
	// isConfirmed means that Start has seen what the options' Keep removes.
	isConfirmed bool
	fields      fieldSearch
	done        Progress // by this process

	// The current pass goes on after these. Only the table can show its stop, while the topic shows the other problems.
	problems []error
	stop     stop
	damaged  []string // the keys of files
}

// loaded is what a table forgets after a failure. keeps I2
type loaded struct {
	stored  *iceberg.Table // nil if it is not loaded
	state   state
	schemas []iceberg.Schema

	tidied       time.Time
	erasureStamp string
	erased       *erasedkeys.Set // by offsets alone; it has the requests that may cover what the table has not read
	announced    string          // what the group has
}

// load returns iceberg.ErrNoTable if there is none yet.
func (t *table) load(ctx context.Context) error {
	if t.stored != nil {
		return nil
	}
	stored, err := iceberg.Load(ctx, t.Store, t.name)
	if err != nil {
		return err
	}
	s, err := stateOf(stored)
	if err == nil {
		t.loaded = loaded{stored: stored, state: s, schemas: stored.Schemas()}
	}
	return err
}

// commit stores the state and a change, unless there is nothing new.
func (t *table) commit(ctx context.Context, c iceberg.Change) error {
	text, err := json.Marshal(t.state)
	if err != nil {
		return err
	}
	c.Time, c.State, c.Schemas = t.Now(), string(text), t.schemas
	if c.State == t.stored.State() && len(c.Added)+len(c.Removed) == 0 && !c.ForgetsRows && !t.stored.HasExpiredSnapshots(c.Time) {
		return nil
	}
	return t.stored.Commit(ctx, c)
}

// pass does all that is due. It reads for about slice, and returns the topic as it found it.
func (t *table) pass(ctx context.Context, slice time.Duration) (*topic, error) {
	t.problems, t.stop, t.damaged = nil, stop{}, nil
	found, err := t.takeSteps(ctx, slice)
	if found != nil {
		t.done.Lag, t.done.Deleted = t.state.lag(found), !found.exists
	}
	err = errors.Join(append(t.problems, err)...)
	if err != nil {
		t.loaded = loaded{}
	}
	return found, err
}

// takeSteps ends at an error after which the state may differ from the stored one. What stops the rows does not stop their removal.
func (t *table) takeSteps(ctx context.Context, slice time.Duration) (*topic, error) {
	if err := t.load(ctx); err != nil && !errors.Is(err, iceberg.ErrNoTable) {
		return nil, err
	}
	found, err := describe(ctx, t.Cluster, t.name)
	if err != nil || (t.stored == nil && !found.exists) {
		return found, err
	}
	for _, step := range []func(context.Context, *topic) error{
		t.prepare, t.accept, t.confirmEnds, t.erase, t.expire,
		func(ctx context.Context, found *topic) error { return t.append(ctx, found, slice) },
		t.merge, t.finish, t.announce,
	} {
		if err := step(ctx, found); err != nil {
			return found, err
		}
	}
	return found, nil
}

// prepare creates the table, or stores what the options and the topic change of it.
func (t *table) prepare(ctx context.Context, found *topic) error {
	if err := t.checkOptions(); err != nil {
		return err
	}
	s := &t.state
	if t.stored == nil {
		t.stored, t.schemas = iceberg.New(t.Store, t.name), []iceberg.Schema{columns.FirstSchema()}
		*s = state{Format: stateFormat, ClusterID: found.clusterID, TopicID: found.id, CreatedMs: t.Now().UnixMilli()}
		s.CompleteMs = s.CreatedMs
		s.skipToStarts(found)
	}
	if t.Keep != 0 {
		s.setKeep(t.Keep)
	}
	if !t.Content.isZero() && t.Content.String() != s.Content.String() {
		s.Content, s.FieldsFound = t.Content, false
	}
	if s.isOf(found) {
		s.Compacted = s.Compacted || found.compacted
		s.Partitions = append(s.Partitions, make([]position, max(len(found.logs)-len(s.Partitions), 0))...)
	}
	if err := t.fields.follow(s.Content); err != nil {
		return err
	}
	return t.commit(ctx, iceberg.Change{})
}

// note lets the pass go on after a problem of the table's own. Unless that may pass by itself, the table stores it.
func (t *table) note(problem error) {
	if !client.IsTransient(problem) {
		problem = &StoppedError{problem.Error()}
		if t.stop.Text == "" {
			t.stop.Text = problem.Error()
		}
	}
	t.problems = append(t.problems, problem)
}

// finish stores why the table is stopped, and deletes what is no longer used.
func (t *table) finish(ctx context.Context, found *topic) error {
	if t.stop.Text != "" || len(t.problems) == 0 { // otherwise the pass has not shown whether the last stop still applies
		t.state.Stop = t.stop
	}
	if len(t.problems) == 0 && t.state.lag(found) == 0 {
		t.trustsRegistry = false
	}
	if err := t.commit(ctx, iceberg.Change{}); err != nil {
		return err
	}
	if !t.isTidyDue() && !t.Once {
		return nil
	}
	t.tidied, t.announced = t.Now(), "" // a group's offsets expire unless they are committed again
	return t.stored.Tidy(ctx)
}

func (t *table) isTidyDue() bool { return t.Now().Sub(t.tidied).Abs() >= tidyInterval }

// An OptionError means that the options do not go with a table.
type OptionError struct{ text string }

func (e *OptionError) Error() string { return e.text }

// NeedsKeep is the OptionError for a new table.
func NeedsKeep(store objectstore.Atomic) error {
	return &OptionError{"a new table needs a choice of how long its rows stay, such as --keep 30d or --keep forever. " +
		"It outlives its topic's retention, and whoever can read " + store.Location() + " can read it, whatever the ACLs say"}
}

func (t *table) checkOptions() error {
	had := t.state.Content.String()
	switch {
	case t.stored == nil && t.Keep == 0:
		return NeedsKeep(t.Store)
	case !t.isConfirmed && t.shortening() != "":
		return &OptionError{fmt.Sprintf("--keep would remove %s. Start the command again to confirm that", t.shortening())}
	case t.state.HasValues && !t.Content.isZero() && t.Content.String() != had:
		if had == "" {
			had = "all fields"
		}
		return &OptionError{fmt.Sprintf("table %s has rows that were written with %s, and not with %s. "+
			"Leave these flags out, or write a new table to another URL and delete this one", t.name, had, t.Content)}
	}
	return nil
}

// shortening returns what the options' Keep would remove at once, or "".
func (t *table) shortening() string {
	if t.stored == nil || t.Keep == 0 {
		return ""
	}
	files, now := t.stored.Files(), t.Now()
	rows, _ := iceberg.Totals(expiredFiles(files, t.Keep, now))
	anyway, _ := iceberg.Totals(expiredFiles(files, t.state.keep(), now))
	if rows <= anyway {
		return ""
	}
	return fmt.Sprintf("%s of table %s", units.Count(rows-anyway, "row"), t.name)
}

// noteIfDamaged follows a failure to read files. It returns that unless it finds a damaged one, which then stops only its own work.
func (t *table) noteIfDamaged(ctx context.Context, failure error, files ...iceberg.File) error {
	for _, f := range files {
		err := t.stored.CheckFile(ctx, f)
		if !objectstore.Damaged(err) {
			continue
		}
		if !slices.Contains(t.damaged, f.Key) {
			t.damaged = append(t.damaged, f.Key)
			t.note(withRemedy(t.name, err))
		}
		failure = nil
	}
	return failure
}

// withRemedy takes the result of checking files.
func withRemedy(table string, err error) error {
	if !objectstore.Damaged(err) {
		return err
	}
	return fmt.Errorf("%w. Restore the file, or add --continue %s to go on without the rows of all damaged files", err, table)
}
