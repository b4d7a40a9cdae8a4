package tables

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/tables/datafile"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/transfer"
)

// requestsFor returns the erase requests that concern a table, with ends that are offsets alone. An erasure from a later topic of the
// same name is meant for that name, and so covers all rows.
func requestsFor(ctx context.Context, c *transfer.Cluster, s *state, t *topic) (requests []*erasedkeys.Request, _ error) {
	if t.exists && t.erasureStamp == "" {
		return nil, nil
	}
	all, err := c.Erasures(ctx, t.broker(), t.name)
	if !t.exists && err != nil && !isQuire(ctx, c, err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	isCurrent := t.exists && t.id == s.TopicID
	for _, r := range all {
		isOwn := idText(r.TopicID) == s.TopicID
		switch {
		case isOwn && s.Truncated == "":
			byOffsets, err := inOffsets(ctx, c, r, t.logs, isCurrent)
			if err != nil {
				return nil, err
			}
			requests = append(requests, byOffsets)
		case isOwn || (!isCurrent && r.Time >= s.CreatedMs):
			requests = append(requests, r.Unbounded())
		}
	}
	return requests, nil
}

// isQuire reports whether the cluster may have erase requests, although asking for them has failed.
func isQuire(ctx context.Context, c *transfer.Cluster, failure error) bool {
	if errors.Is(failure, transfer.ErrErasuresStay) {
		return false
	}
	if !client.IsTransient(failure) {
		return true
	}
	v, err := c.View(ctx)
	if err != nil {
		return true
	}
	unsupported, err := c.FindUnsupportedBroker(ctx, v)
	return err != nil || unsupported == ""
}

// inOffsets asks the logs what a request's leader epochs mean, if they are its topic's.
func inOffsets(
	ctx context.Context, c *transfer.Cluster, r *erasedkeys.Request, logs []transfer.Log, isCurrent bool,
) (_ *erasedkeys.Request, err error) {
	converted := *r
	converted.Ends = nil
	for i, end := range r.Ends {
		below := int64(end.Offset)
		if isCurrent && i < len(logs) {
			if below, err = c.ErasedBelow(ctx, logs[i], r); err != nil {
				return nil, err
			}
		} else if below == 0 && end.Epoch > 0 { // the partition had no leader to tell its end
			below = math.MaxInt64
		}
		converted.Ends = append(converted.Ends, erasedkeys.Position{Offset: erasedkeys.Offset(below)})
	}
	return &converted, nil
}

func (s *state) unapplied(requests []*erasedkeys.Request) []*erasedkeys.Request {
	return slices.DeleteFunc(slices.Clone(requests), func(r *erasedkeys.Request) bool { return slices.Contains(s.Erased, r.ID) })
}

func erases(keys *erasedkeys.Set, p datafile.Place) bool {
	return keys.Erases(p.Partition, erasedkeys.Position{Offset: erasedkeys.Offset(p.Offset)}, p.Key)
}

// erase applies the topic's new requests. keeps I6
func (t *table) erase(ctx context.Context, found *topic) error {
	if found.erasureStamp == t.erasureStamp && !t.isTidyDue() {
		return nil
	}
	requests, err := requestsFor(ctx, t.Cluster, &t.state, found)
	if err != nil {
		return err
	}
	t.erasureStamp = found.erasureStamp
	t.erased = erasedkeys.NewSet(slices.DeleteFunc(slices.Clone(requests), t.state.isPast)...)
	pending := t.state.unapplied(requests)
	if len(pending) == 0 {
		return nil
	}
	change := iceberg.Change{ForgetsRows: true}
	keys := erasedkeys.NewSet(pending...)
	for _, f := range t.stored.Files() {
		if err := t.eraseFrom(ctx, f, keys, &change); err != nil {
			return err
		}
	}
	// It is needed even without a change: what a failed commit has uploaded can be deleted only after a later one.
	if err := t.commit(ctx, change); err != nil {
		return err
	}
	if err := t.stored.Tidy(ctx); err != nil {
		return err
	}
	if err := t.stored.DeleteOldVersions(ctx); err != nil {
		return err
	}
	before, _ := iceberg.Totals(change.Removed)
	after, _ := iceberg.Totals(change.Added)
	t.done.Erased += before - after
	t.state.Erased = nil
	for _, r := range requests {
		t.state.Erased = append(t.state.Erased, r.ID)
	}
	return t.commit(ctx, iceberg.Change{})
}

// isPast reports whether a request covers nothing that the table will still read.
func (s *state) isPast(r *erasedkeys.Request) bool {
	for i, end := range r.Ends {
		if int64(end.Offset) > s.position(i).Last.End {
			return false
		}
	}
	return true
}

func (t *table) eraseFrom(ctx context.Context, f iceberg.File, keys *erasedkeys.Set, change *iceberg.Change) error {
	groups, err := datafile.Open(ctx, t.stored, f)
	if err != nil {
		return err
	}
	leftOut, isHit := make([][]bool, len(groups)), false
	for i, g := range groups {
		places, err := g.Places()
		if err != nil {
			return err
		}
		leftOut[i] = make([]bool, len(places))
		for row, p := range places {
			leftOut[i][row] = erases(keys, p)
			isHit = isHit || leftOut[i][row]
		}
	}
	if !isHit {
		return nil
	}
	rest, err := t.rewrite(ctx, f, func(w *datafile.Writer) error {
		for i, g := range groups {
			if err := w.Copy(g, leftOut[i]); err != nil {
				return err
			}
		}
		return nil
	})
	change.Removed, change.Added = append(change.Removed, f), append(change.Added, rest...)
	return err
}
