package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

// Each backup has all erase requests of its cluster, and a restore applies the newest ones that the store has. So an older backup
// brings back no erased key, also in a cluster that has never heard of the erasure. keeps I16

// An Erasure is an erase request in a manifest.
type Erasure struct {
	ID      string             `json:"id"`
	Request erasedkeys.Request `json:"request"`
}

// readErasures leaves the manifest's Erasures nil if the source does not give them out.
func (c *creation) readErasures(ctx context.Context) error {
	if !c.allQuire {
		return nil
	}
	requests, err := c.cluster.Erasures(ctx, transfer.AnyAddress, "")
	if errors.Is(err, transfer.ErrErasuresStay) {
		return nil
	}
	c.Erasures = []Erasure{}
	for _, r := range requests {
		c.Erasures = append(c.Erasures, Erasure{r.ID, *r})
	}
	return err
}

// newestErasures returns the requests of the newest backup that has a list of them, and that is not older than chosen.
func (s Store) newestErasures(ctx context.Context, chosen *Manifest) (*erasedkeys.Registry, error) {
	runs, err := s.runs(ctx, 1)
	if err != nil {
		return nil, err
	}
	newest := chosen.Erasures
	for _, r := range slices.Backward(runs) {
		if r.id <= chosen.ID || !r.finished() {
			continue
		}
		m, err := s.manifest(ctx, r, manifestName)
		if objectstore.Damaged(err) { // an older backup is restored for that very reason
			continue
		}
		if err != nil {
			return nil, err
		}
		if m.Erasures != nil {
			newest = m.Erasures
			break
		}
	}
	var requests []*erasedkeys.Request
	for _, e := range newest {
		e.Request.ID = e.ID
		requests = append(requests, &e.Request)
	}
	return erasedkeys.NewRegistry(requests), nil
}
