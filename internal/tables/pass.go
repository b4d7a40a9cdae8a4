package tables

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables/columns"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

// tidyInterval is how often a pass also deletes unused objects, and reads the erase requests although their stamp is the same.
const tidyInterval = 5 * time.Minute

// GroupPrefix begins the name of the consumer group that shows the offsets of a store's tables.
const GroupPrefix = "quire-table-"

// GroupOf returns the name of that group.
func GroupOf(store objectstore.Atomic) string {
	sum := sha256.Sum256([]byte(store.Location()))
	return fmt.Sprintf("%s%x", GroupPrefix, sum[:4])
}

// A table is the work on one topic. It belongs to one goroutine.
type table struct {
	*Options
	name string
	loaded
	// accepts means that the next pass that succeeds goes past a gap, or on with another copy of the topic.
	accepts bool
	// isConfirmed means that Start has seen what the options' Keep removes.
	isConfirmed bool
	done        Progress // by this process
}

// loaded is what a table forgets after a failure. keeps I2
type loaded struct {
	stored    *iceberg.Table // nil if it is not loaded
	state     state
	schemas   []iceberg.Schema
	redaction *serde.Redaction

	tidied       time.Time
	erasureStamp string
	erased       *erasedkeys.Set // by offsets alone; it has the requests that may cover what the table has not read
	announced    []int64         // the group's offsets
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
func (t *table) pass(ctx context.Context, slice time.Duration) (found *topic, err error) {
	defer func() {
		if err != nil {
			t.loaded = loaded{}
		}
	}()
	if err := t.load(ctx); err != nil && !errors.Is(err, iceberg.ErrNoTable) {
		return nil, err
	}
	if found, err = describe(ctx, t.Cluster, t.name); err != nil || (t.stored == nil && !found.exists) {
		return found, err
	}
	if err := t.prepare(ctx, found); err != nil {
		return found, err
	}
	if found.clusterID != t.state.ClusterID { // that cluster's erasures mean nothing here
		return found, errors.Join(t.state.check(found), t.keepUp(ctx))
	}
	if err := t.erase(ctx, found); err != nil {
		return found, err
	}
	if err := t.expire(ctx); err != nil {
		return found, err
	}
	failure := t.state.check(found)
	if failure == nil && found.exists {
		failure = t.append(ctx, found, slice)
	}
	if failure != nil && !IsStopped(failure) {
		return found, failure
	}
	if err := t.keepUp(ctx); err != nil {
		return found, err
	}
	if found.exists && t.state.checkIdentity(found) == nil {
		return found, errors.Join(failure, t.announce(ctx))
	}
	return found, failure
}

// prepare creates the table, or stores what the options and the topic change of it.
func (t *table) prepare(ctx context.Context, found *topic) (err error) {
	if err := t.checkOptions(); err != nil {
		return err
	}
	s := &t.state
	if t.stored == nil {
		t.stored, t.schemas = iceberg.New(t.Store, t.name), []iceberg.Schema{columns.FirstSchema()}
		*s = state{Format: stateFormat, ClusterID: found.clusterID, TopicID: found.id, CreatedMs: t.Now().UnixMilli()}
	}
	if t.Keep != 0 {
		s.setKeep(t.Keep)
	}
	if !t.Content.isZero() && t.Content.String() != s.Content.String() {
		s.Content, s.FieldsFound = t.Content, false
	}
	if t.redaction == nil && s.redacts() {
		if t.redaction, err = serde.ParseRedaction(s.Drop, s.Set); err != nil {
			return err
		}
		t.redaction.DropsRequired = true
	}
	if t.accepts && found.exists {
		if err := t.accept(ctx, found); err != nil {
			return err
		}
	}
	if found.exists && s.check(found) == nil {
		s.Compacted = s.Compacted || found.compacted
		s.skipToStarts(found)
	}
	if err := t.commit(ctx, iceberg.Change{}); err != nil {
		return err
	}
	t.accepts = false
	return nil
}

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
	case t.state.Started && !t.Content.isZero() && t.Content.String() != had:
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

// announce copies the table's offsets to its group. quire erase finds the table by them.
func (t *table) announce(ctx context.Context) error {
	g := transfer.Group{Name: GroupOf(t.Store)}
	var offsets []int64
	for i, p := range t.state.Partitions {
		offsets = append(offsets, p.Next)
		g.Offsets = append(g.Offsets, transfer.GroupOffset{Topic: t.name, Partition: int32(i), Offset: p.Next, Metadata: t.Store.Location()})
	}
	if slices.Equal(offsets, t.announced) {
		return nil
	}
	t.announced = offsets
	return client.Needs(t.Cluster.SetOffsets(ctx, g, ""), "Read on group "+g.Name)
}

// Find returns the stores that have a table of a topic, as far as the groups that the caller may describe show them.
func Find(ctx context.Context, direct *client.Direct, topic string) (locations []string, _ error) {
	c := &transfer.Cluster{Direct: direct, ChoosesGroup: func(name string) bool { return strings.HasPrefix(name, GroupPrefix) }}
	v, err := c.AnyBroker().View(ctx, topic)
	if err != nil {
		return nil, err
	}
	groups, err := c.GroupOffsets(ctx, v.Addresses(), []transfer.Log{{TopicPartition: client.TopicPartition{Topic: topic}}}, false)
	for _, g := range groups {
		locations = append(locations, g.Offsets[0].Metadata)
	}
	return locations, err
}
