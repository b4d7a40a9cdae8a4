package backup

import (
	"context"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// originalsIn returns the originals that a broker has described for a topic.
func originalsIn(t private.BackupTopic) (all []metadata.Original) {
	for _, o := range t.Originals {
		all = append(all, metadata.Original{Name: o.Name, ID: o.ID, DeadLetters: o.DeadLetters, Shared: o.Shared})
	}
	return all
}

// readOriginals returns the originals of each topic.
func (c *creation) readOriginals(ctx context.Context, v *client.View) (map[string][]metadata.Original, error) {
	if !c.allQuire {
		return nil, nil
	}
	described, err := c.cluster.Describe(ctx, v.Addresses()[0])
	all := map[string][]metadata.Original{}
	for name, t := range described {
		all[name] = originalsIn(t)
	}
	return all, err
}

// storeOriginals tells the cluster which topics have records of which others, now that the restored ones have ids. keeps I17
func (p *Plan) storeOriginals(ctx context.Context) error {
	existing, err := p.describe(ctx)
	if err != nil {
		return err
	}
	v, err := p.cluster.View(ctx)
	if err != nil {
		return err
	}
	restored := map[string]*Target{} // by the id in the backup
	for _, t := range p.Topics {
		restored[t.From.ID] = t
	}
	wanted := map[string]*string{}
	want := func(copyID kmeta.UUID, o metadata.Original) {
		c := o.Config(copyID)
		wanted[c.Key] = &c.Value
	}
	for _, e := range existing { // a topic that is back under its name is again the original of the copies that have stayed
		for _, o := range originalsIn(e) {
			if t := restored[o.ID.String()]; t != nil && t.Name == o.Name {
				o.ID = t.id
				want(e.ID, o)
			}
		}
	}
	for _, t := range p.Topics {
		for _, o := range t.originals(restored, existing, v.ClusterID == p.Backup.ClusterID) {
			want(t.id, o)
		}
	}
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(wanted)), transfer.ItemsPerRequest) {
		changes := map[string]*string{}
		for _, key := range keys {
			changes[key] = wanted[key]
		}
		if err := p.cluster.SetState(ctx, changes); err != nil {
			return err
		}
	}
	return nil
}

// originals returns those that the topic had in the backup. In the backup's own cluster, a topic under a new name is also a copy of the
// topic that has its old name.
func (t *Target) originals(restored map[string]*Target, existing map[string]private.BackupTopic, sameCluster bool) []metadata.Original {
	var all []metadata.Original
	for _, o := range t.From.Originals {
		successor := restored[o.ID.String()]
		if successor == nil || sameCluster {
			all = metadata.WithOriginals(all, o)
		}
		if successor != nil {
			all = metadata.WithOriginals(all,
				metadata.Original{Name: successor.Name, ID: successor.id, DeadLetters: o.DeadLetters, Shared: o.Shared})
		}
	}
	if old, exists := existing[t.From.Name]; exists && sameCluster && t.Name != t.From.Name {
		all = metadata.WithOriginals(all, append(originalsIn(old), metadata.Original{Name: old.Name, ID: old.ID})...)
	}
	return slices.DeleteFunc(all, func(o metadata.Original) bool { return o.ID == t.id })
}
