package localcluster

import (
	"context"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

// A Mark names the faults and the stopped nodes of one moment. Reset keeps these, because a fixture of several tests may have set
// them up. The zero Mark keeps nothing.
type Mark struct {
	LastFault int   `json:"lastFault"`
	Stopped   []int `json:"stopped"`
}

// Stopped returns the ids of the nodes that do not run.
func (c *Cluster) Stopped() []int {
	return slices.DeleteFunc(c.IDs(), func(id int) bool { return c.Node(id) != nil })
}

// Reset removes the faults and restarts the nodes that have stopped since a mark. It returns when the partitions have recovered.
func (c *Cluster) Reset(ctx context.Context, keep Mark) error {
	for _, set := range c.hooks.Faults {
		set.Reset(keep.LastFault)
	}
	ids := slices.DeleteFunc(c.Stopped(), func(id int) bool { return slices.Contains(keep.Stopped, id) })
	if !c.HasMajority(ids...) { // the mark is that of a cluster which cannot serve
		return nil
	}
	if len(ids) > 0 {
		if err := c.Restart(ctx, ids...); err != nil {
			return err
		}
	}
	if len(c.Stopped()) > 0 || !c.disturbed.Swap(false) {
		return nil
	}
	// Without this wait, the next test's kill could take the only replica that is in sync.
	return poll(ctx, func() error {
		for _, id := range c.Running() {
			if n := c.Node(id); n != nil {
				if err := checkInSync(n.Image()); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func checkInSync(img *metadata.Image) error {
	for t := range img.Topics() {
		for index, p := range t.Partitions {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				return notYet("%s-%d has not recovered: of its replicas %v, %v are in sync", t.Name, index, p.Replicas, p.ISR)
			}
		}
	}
	return nil
}
