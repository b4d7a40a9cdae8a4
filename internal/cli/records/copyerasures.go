package records

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/transfer"
)

// errErased means that the records which were read must be read again.
var errErased = errors.New("keys were erased during the copy")

// An erasureWatch keeps a copy from bringing erased keys back. The source serves no erased record, but one may be erased after it was
// read. An erasure covers what the target has at that time, so it is enough to see no new request once the record is written.
// The source may also still have records that were erased only from the target.
type erasureWatch struct {
	stamps   [2]string // of the source and the target, from before the reading
	ofTarget []targetErasure
	keys     serde.Translator // the target's requests have its own schema ids
	target   string
}

type targetErasure struct {
	timeMs int64
	keys   *erasedkeys.Set
}

func (c *copier) erasureStamps(ctx context.Context) (stamps [2]string, _ error) {
	for i, end := range []*copyEnd{&c.source, &c.target} {
		err := client.Step(ctx, c.timeout, "looking for erasures from topic "+end.name, func(ctx context.Context) (err error) {
			stamps[i], err = transfer.ErasureStamp(ctx, end.admin.Client, end.name)
			return err
		})
		if err != nil {
			return stamps, err
		}
	}
	return stamps, nil
}

// watchErasures must come before the reading.
func (c *copier) watchErasures(ctx context.Context) error {
	stamps, err := c.erasureStamps(ctx)
	c.erasures = erasureWatch{stamps: stamps, keys: serde.Translator{From: c.source.registry, To: c.target.registry}, target: c.target.name}
	if err != nil || stamps[1] == "" {
		return err
	}
	var requests []*erasedkeys.Request
	err = client.Step(ctx, c.timeout, "reading the erasures from topic "+c.target.name, func(ctx context.Context) (err error) {
		requests, err = c.target.cluster.Erasures(ctx, transfer.AnyAddress, c.target.name)
		return err
	})
	if client.IsDenied(err) {
		return fmt.Errorf("keys were erased from %s, and leaving them out needs Alter on its cluster", c.target.name)
	}
	for _, r := range requests {
		c.erasures.ofTarget = append(c.erasures.ofTarget, targetErasure{r.Time, erasedkeys.NewSet(r.Unbounded())})
	}
	return err
}

// checkErasures returns errErased if the chunk may have records that are erased by now.
func (c *copier) checkErasures(ctx context.Context) error {
	if len(c.chunk) == 0 {
		return nil
	}
	stamps, err := c.erasureStamps(ctx)
	if err == nil && stamps != c.erasures.stamps {
		return errErased
	}
	return err
}

// covers reports whether a record is older than an erasure of its key from the target. A tombstone is let through.
func (w *erasureWatch) covers(ctx context.Context, r *kgo.Record) (bool, error) {
	if len(w.ofTarget) == 0 || r.Key == nil || r.Value == nil {
		return false, nil
	}
	key, _, err := w.keys.Translate(ctx, serde.FieldOf(r, true), serde.Target{Topic: w.target, DryRun: true})
	if serde.IsUnavailable(err) { // the writer refuses the record for any other error
		return false, err
	}
	return slices.ContainsFunc(w.ofTarget, func(e targetErasure) bool {
		return r.Timestamp.UnixMilli() <= e.timeMs && e.keys.Erases(0, erasedkeys.Position{}, key.Data)
	}), nil
}
