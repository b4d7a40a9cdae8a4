package tables

import (
	"context"
	"time"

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
	return Status{
		Topic: s.name, Location: s.stored.Location(), Rows: rows, Files: len(s.stored.Files()), Bytes: size,
		Committed: s.stored.Committed().UTC(), KeepMs: s.state.KeepMs, Compacted: s.state.Compacted, Content: s.state.Content,
	}
}

// StatusIn adds what a cluster says. A table that is stopped has a Problem.
func (s *Snapshot) StatusIn(ctx context.Context, c *transfer.Cluster) (Status, error) {
	status := s.Status()
	found, err := describe(ctx, c, s.name)
	if err != nil {
		return status, err
	}
	if err := s.state.check(found); err != nil {
		status.Problem = err.Error()
	} else if found.exists {
		status.Lag = new(s.state.lag(found))
	}
	if found.clusterID != s.state.ClusterID {
		return status, nil
	}
	requests, err := requestsFor(ctx, c, &s.state, found)
	status.TopicDeleted, status.PendingErasures = !found.exists, len(s.state.unapplied(requests))
	return status, err
}
