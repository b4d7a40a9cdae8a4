package tables

import (
	"context"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

// A Snapshot is a table as one commit has left it. Reading it changes nothing.
type Snapshot struct {
	name   string
	stored *iceberg.Table
	state  state
}

// Status describes a table.
type Status struct {
	Topic     string    `json:"topic"`
	Location  string    `json:"location"`
	Rows      int64     `json:"rows"`
	Files     int       `json:"files"`
	Bytes     int64     `json:"bytes"`
	Committed time.Time `json:"committed"`
	KeepMs    int64     `json:"keep_ms"` // -1 means forever
	Compacted bool      `json:"compacted"`
	Content
	// TombstonesMissed is a time after which compaction may have removed a tombstone before the table had read it.
	TombstonesMissed time.Time `json:"tombstones_missed,omitzero"`

	// The rest is from the cluster.
	Lag             *int64 `json:"lag"` // offsets; null if it is not known
	TopicDeleted    bool   `json:"topic_deleted"`
	PendingErasures int    `json:"pending_erasures"`
	Problem         string `json:"problem,omitempty"`
}

// Read loads the newest commit of a table.
func Read(ctx context.Context, store objectstore.Atomic, name string) (*Snapshot, error) {
	stored, err := iceberg.Load(ctx, store, name)
	if err != nil {
		return nil, err
	}
	s, err := stateOf(stored)
	return &Snapshot{name, stored, s}, err
}

// Status returns what the table itself says.
func (s *Snapshot) Status() Status {
	rows, size := iceberg.Totals(s.stored.Files())
	status := Status{
		Topic: s.name, Location: s.stored.Location(), Rows: rows, Files: len(s.stored.Files()), Bytes: size,
		Committed: s.stored.Committed().UTC(), KeepMs: s.state.KeepMs, Compacted: s.state.Compacted, Content: s.state.Content,
	}
	if s.state.MissedMs != 0 {
		status.TombstonesMissed = time.UnixMilli(s.state.MissedMs).UTC()
	}
	return status
}

// StatusIn adds what a cluster says. A table that is stopped or damaged, or has erase requests to apply, has a Problem.
func (s *Snapshot) StatusIn(ctx context.Context, c *transfer.Cluster) (Status, error) {
	status := s.Status()
	found, err := describe(ctx, c, s.name)
	if err != nil {
		return status, err
	}
	requests, err := requestsFor(ctx, c, &s.state, found)
	if err != nil {
		return status, err
	}
	if s.state.isOf(found) {
		status.Lag = new(s.state.lag(found))
	}
	status.TopicDeleted = !found.exists && found.clusterID == s.state.ClusterID
	status.PendingErasures = len(s.state.unapplied(requests))
	status.Problem = strings.Join(s.problems(found, requests), "; ")
	return status, withRemedy(s.name, s.stored.CheckSizes(ctx))
}

// problems returns those that show without reading the rows.
func (s *Snapshot) problems(found *topic, requests []*erasedkeys.Request) (all []string) {
	if err := s.state.check(found); err != nil {
		all = append(all, err.Error())
	}
	if s.state.Stop.Text != "" {
		all = append(all, s.state.Stop.Text)
	}
	if pending := s.state.unapplied(requests); len(pending) > 0 {
		all = append(all, "it has not applied "+units.Count(int64(len(pending)), "erase request")+": run quire table run")
	}
	return all
}
