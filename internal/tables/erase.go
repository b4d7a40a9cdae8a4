package tables

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables/datafile"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/transfer"
)

// requestsFor returns the erase requests that concern a table, with ends that are offsets alone. An erasure from a later topic of the
// same name is meant for that name, and so covers all rows.
func requestsFor(ctx context.Context, c *transfer.Cluster, s *state, t *topic) (requests []*erasedkeys.Request, _ error) {
	if t.clusterID != s.ClusterID || (t.exists && t.erasureStamp == "") { // another cluster's erasures mean nothing here
		return nil, nil
	}
	all, err := c.Erasures(ctx, t.broker(), t.name)
	switch {
	case client.IsDenied(err):
		return nil, fmt.Errorf("listing the erase requests needs Read on topic %s", t.name)
	case err != nil && !t.exists && !isQuire(ctx, c, err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	isCurrent := t.exists && t.id == s.TopicID
	for _, r := range all {
		id := idText(r.TopicID)
		isOwn := id == s.TopicID || slices.Contains(s.FormerIDs, id)
		switch {
		case isOwn && s.Truncated == "":
			byOffsets, err := inOffsets(ctx, c, r, t.logs, isCurrent && id == t.id)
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

// erases compares a row's key in each form by which quire erase finds it. A request has its bytes only if the topic still had it.
func erases(ctx context.Context, keys *erasedkeys.Set, p datafile.Place) bool {
	covers := func(key []byte) bool {
		return keys.Erases(p.Partition, erasedkeys.Position{Offset: erasedkeys.Offset(p.Offset)}, key)
	}
	switch f := (serde.Field{Data: p.Key, IsKey: true}); {
	case keys == nil || covers(p.Key):
		return keys != nil
	case p.KeyText != nil && !bytes.Equal(p.KeyText, p.Key):
		return covers(p.KeyText) || covers(fmt.Appendf(nil, `"%s"`, p.KeyText))
	case f.IsEncoded():
		var none *serde.Registry
		return slices.ContainsFunc(none.Decode(ctx, f, serde.Auto).Texts(), covers)
	}
	return false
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
	if t.state.isOf(found) { // after a truncation, a request's offsets would miss rows
		_, err := t.compareLastRecords(ctx, found)
		if err := t.state.noteTruncation(err); err != nil {
			return err
		}
		if t.state.Truncated != "" {
			t.erasureStamp = ""
			return t.erase(ctx, found)
		}
	}
	change := iceberg.Change{ForgetsRows: true}
	keys := erasedkeys.NewSet(pending...)
	for _, f := range t.stored.Files() {
		if failure := t.eraseFrom(ctx, f, keys, &change); failure != nil {
			if err := t.noteIfDamaged(ctx, failure, f); err != nil {
				return err
			}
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
	if len(t.damaged) > 0 {
		return nil
	}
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
			leftOut[i][row] = erases(ctx, keys, p)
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
	if err == nil {
		change.Removed, change.Added = append(change.Removed, f), append(change.Added, rest...)
	}
	return err
}
