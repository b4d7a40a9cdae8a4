package copying

import (
	"context"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// CopyOriginals tells the target which of the copies have records of which other topics.
func (c *Copier) CopyOriginals(ctx context.Context) error {
	source, target, err := c.Survey(ctx)
	if err == nil {
		_, err = c.copyOriginals(ctx, source, target)
	}
	return err
}

// copyOriginals returns the copies that lack an original if it fails. It removes none, since a source of 0.8.0 lists none. keeps I20
func (c *Copier) copyOriginals(ctx context.Context, source, target mirror.Survey) (lacking []string, _ error) {
	wanted := map[string]string{}
	c.locked(func() {
		for name, copied := range target.Described {
			if copied.Mirror.State != c.origin || !c.chooses(name) || !isCopyOf(copied, source.Described[name].ID) {
				continue
			}
			for _, o := range source.Described[name].Originals {
				o = inTarget(o, copied, source, target)
				config := metadata.Original{Name: o.Name, ID: o.ID, DeadLetters: o.DeadLetters, Shared: o.Shared}.Config(copied.ID)
				if !slices.Contains(copied.Originals, o) && c.originals[config.Key] != config.Value {
					wanted[config.Key], lacking = config.Value, append(lacking, name)
				}
			}
		}
	})
	if len(wanted) == 0 {
		return nil, nil
	}
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(wanted)), transfer.ItemsPerRequest) {
		changes := map[string]*string{}
		for _, key := range keys {
			changes[key] = new(wanted[key])
		}
		if err := c.Target.Quick.SetState(ctx, changes); err != nil {
			return mirror.Sorted(lacking), c.Target.Blame(err)
		}
	}
	c.Target.AwaitBrokers(ctx)
	c.locked(func() { maps.Copy(c.originals, wanted) })
	return nil, nil
}

// inTarget gives an original of the source the id of the same topic in the target. Without such a topic, the id matches none there.
func inTarget(o private.Original, copied private.BackupTopic, source, target mirror.Survey) private.Original {
	here, there := target.Described[o.Name], source.Described[o.Name]
	isInBoth := isCopyOf(here, o.ID) || (there.ID == o.ID && isCopyOf(there, here.ID))
	if at := slices.IndexFunc(copied.Originals, func(known private.Original) bool { return known.Name == o.Name }); at >= 0 {
		o.ID, o.DeadLetters = copied.Originals[at].ID, o.DeadLetters || copied.Originals[at].DeadLetters
	}
	if isInBoth {
		o.ID = here.ID
	}
	return o
}

// isCopyOf reports whether a mirror has made a topic from the other cluster's topic with an id.
func isCopyOf(t private.BackupTopic, id [16]byte) bool {
	return t.Mirror.TopicID != "" && t.Mirror.TopicID == mirror.IDText(id)
}
